package boot

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

// risk describes a server setting that can be harmful, and that a session cannot or must not
// override.
type risk struct {
	setting string
	harmful func(value string, all map[string]string) bool
	harm    string
	durable bool // the setting decides whether commits survive a crash or a failover
}

const standbyNames = "synchronous_standby_names"

func off(value string, _ map[string]string) bool { return value == "off" }

// unconfirmed reports whether synchronous_commit lets a commit return before the disk or the named standbys have it.
func unconfirmed(value string, all map[string]string) bool {
	return value == "off" || value == "local" && all[standbyNames] != ""
}

func risks() []risk {
	return []risk{
		{"synchronous_commit", unconfirmed, "a failover or a crash of PostgreSQL can lose messages that were confirmed; unset QUEEN_KEEP_SYNCHRONOUS_COMMIT", true},
		{"fsync", off, "a crash of the machine can lose confirmed messages and corrupt the database; set it to on", true},
		{
			"server_encoding", func(value string, _ map[string]string) bool { return value != "UTF8" },
			"keys and dead letters with text beyond ASCII can fail or come back garbled; move to a UTF8 database", false,
		},
		{
			"default_transaction_read_only", func(value string, _ map[string]string) bool { return value == "on" },
			"every write fails until it is reset", false,
		},
		{"track_activities", off, "open transactions are not seen, so a listing of changed partitions can miss a write; set it to on", false},
		{"track_counts", off, "autovacuum does not run, so Queen's tables grow and slow down; set it to on", false},
		{"autovacuum", off, "Queen's tables grow and slow down; set it to on", false},
	}
}

// checkSettings reads the risky settings, and warns once when one becomes harmful.
func (d *Database) checkSettings(ctx context.Context) error {
	names := []string{standbyNames}
	for _, r := range risks() {
		names = append(names, r.setting)
	}
	values, err := store.New(d.DB).Settings(ctx, names...)
	if err != nil {
		return err
	}
	before := d.settings.Swap(&values)
	for _, r := range risks() {
		value := values[r.setting]
		known := before != nil && (*before)[r.setting] == value && r.harmful(value, *before)
		if r.harmful(value, values) && !known {
			d.log.WarnContext(ctx, "a setting of PostgreSQL is unsafe", slog.String(logging.KeySetting, r.setting),
				slog.String(logging.KeyValue, value), slog.String(logging.KeyReason, r.harm))
		}
	}
	return nil
}

// observeSettings exports the durability settings as last read.
func (d *Database) observeSettings(meter metric.Meter) error {
	_, err := meter.Int64ObservableGauge("queen.db_durability_off",
		metric.WithDescription("1 while the setting of PostgreSQL lets a crash or a failover lose confirmed messages."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			values := d.settings.Load()
			for _, r := range risks() {
				if values == nil || !r.durable {
					continue
				}
				var isOff int64
				if r.harmful((*values)[r.setting], *values) {
					isOff = 1
				}
				o.Observe(isOff, metric.WithAttributes(attribute.String("setting", r.setting)))
			}
			return nil
		}))
	return err
}
