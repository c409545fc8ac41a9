package boot

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/logging"
)

// checkConditions reads the conditions, and logs those that have changed. A failed read keeps the last
// result, because a service must run in spite of them.
func (d *Database) checkConditions(ctx context.Context) {
	now, err := d.readConditions(ctx)
	if err != nil {
		return
	}
	var before conditions
	if last := d.conditions.Swap(&now); last != nil {
		before = *last
	}
	if now.diskFull && !before.diskFull {
		d.log.ErrorContext(ctx, "the disk of the database is full")
	} else if before.diskFull && !now.diskFull {
		d.log.InfoContext(ctx, "the disk of the database has space again")
	}
	if len(now.rowSecurity) > 0 && !slices.Equal(now.rowSecurity, before.rowSecurity) {
		d.log.WarnContext(ctx, "tables of Queen have row-level security, which can hide their rows from the services; disable it",
			slog.Any(logging.KeyObjects, now.rowSecurity))
	}
}

// observeConditions exports the conditions as last read.
func (d *Database) observeConditions(meter metric.Meter) error {
	gauge := func(name, help string, value func(*conditions) int) error {
		_, err := meter.Int64ObservableGauge(name, metric.WithDescription(help),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				if c := d.conditions.Load(); c != nil {
					o.Observe(int64(value(c)))
				}
				return nil
			}))
		return err
	}
	return errors.Join(
		gauge("queen.db_disk_full", "1 while the disk of the database has no space for a small file.", func(c *conditions) int {
			if c.diskFull {
				return 1
			}
			return 0
		}),
		gauge("queen.db_row_security_tables", "Tables of Queen that have row-level security.", func(c *conditions) int { return len(c.rowSecurity) }))
}
