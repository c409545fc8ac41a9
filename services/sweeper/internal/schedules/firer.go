// Package schedules fires due schedules. It stages one message for each and advances it to its first
// instant after the database's time, in one commit. The messages then reach the log like those of
// queen.send.
package schedules

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/cron"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// Limits of one step. A step takes at least one schedule, whatever its size.
const (
	stepRows  = 1000
	stepBytes = 16 << 20
)

// Deps are the dependencies of a Firer.
type Deps struct {
	DB    *pgdb.DB
	Log   *slog.Logger
	Meter metric.Meter
}

// Firer fires schedules. Any number of them may run on one database.
type Firer struct {
	db      Database
	now     time.Time // zero for the database's time, except in tests
	log     *slog.Logger
	metrics *metrics
	quiet   logging.Quiet
}

// New builds a Firer.
func New(deps Deps) *Firer {
	return &Firer{db: Database{deps.DB}, log: deps.Log, metrics: newMetrics(deps.Meter)}
}

// FireDue runs one bounded step and returns how many schedules it fired, and how many it could not fire
// and postponed. More may be due afterwards. It skips those that another sweeper holds.
func (f *Firer) FireDue(ctx context.Context) (fired, postponed int, err error) {
	var (
		due   []DueSchedule
		fires []ScheduleFire
	)
	err = f.db.FireSchedules(ctx, f.now, stepRows, func(locked []DueSchedule) []ScheduleFire {
		due, fires = locked, plan(locked)
		return fires
	})
	if err != nil {
		return 0, 0, err
	}
	for i, fire := range fires {
		if fire.Error != "" {
			f.reportFailure(ctx, &due[i], fire.Error)
			continue
		}
		fired++
		f.metrics.lag.Record(ctx, due[i].Now.Sub(due[i].DueAt).Seconds())
	}
	f.metrics.fired.Add(int64(fired))
	return fired, len(fires) - fired, nil
}

func (f *Firer) reportFailure(ctx context.Context, d *DueSchedule, reason string) {
	if d.MissingKey != "" {
		f.metrics.keyMissing.Add(1)
	} else {
		f.metrics.badTiming.Add(1)
	}
	if left, ok := f.quiet.Speak(); ok {
		f.log.WarnContext(ctx, "a schedule cannot be fired; it is kept and tried again",
			slog.String(logging.KeyTenant, d.Tenant.String()), slog.String(logging.KeyQueue, d.Queue), slog.String(logging.KeyScheduleKey, d.Key),
			slog.String(logging.KeyReason, reason), slog.Int(logging.KeyNotLogged, left))
	}
}

type metrics struct {
	fired, keyMissing, badTiming *telemetry.Counter
	lag                          meters.Histogram[float64]
}

func newMetrics(meter metric.Meter) *metrics {
	failed := meters.NewAtomic(meter, "queen.schedules.failed", "Attempts at which a due schedule could not be fired, by reason: key_missing or timing.")
	return &metrics{
		fired:      meters.NewAtomic(meter, "queen.schedules.fired", "Messages that schedules have staged.").With(),
		keyMissing: failed.With("reason", "key_missing"),
		badTiming:  failed.With("reason", "timing"),
		lag: meters.NewSeconds(meter, "queen.schedules.fire.lag", "Time from the instant of a schedule until its message is staged.",
			.01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300),
	}
}

// A schedule that cannot be fired is tried again after half the time that it has been due, within
// these bounds.
const (
	minRetry = time.Second
	maxRetry = time.Minute
)

// plan decides what becomes of the first due schedules whose payloads fit into a step.
func plan(due []DueSchedule) []ScheduleFire {
	fires := make([]ScheduleFire, 0, len(due))
	known, size := instants{}, 0
	for i := range due {
		d := &due[i]
		next, err := known.next(d)
		if d.MissingKey != "" {
			err = fmt.Errorf("the payload needs the encryption key %s, which the sweeper does not have", d.MissingKey)
		}
		if err != nil {
			wait := min(max(d.Now.Sub(d.DueAt)/2, minRetry), maxRetry)
			fires = append(fires, ScheduleFire{At: d.Now.Add(wait), Error: err.Error()})
			continue
		}
		if size += d.Bytes; size > stepBytes && i > 0 {
			break
		}
		id := uuid.Must(uuid.NewV7()) // crypto/rand never fails
		fires = append(fires, ScheduleFire{At: next, MessageID: id, TransactionID: transactionID(d.Key, d.DueAt)})
	}
	return fires
}

// instants holds the next instant by cron expression and zone for one step, because schedules that are
// due together tend to share both.
type instants map[[2]string]time.Time

// next returns a schedule's first instant after the database's time.
func (known instants) next(d *DueSchedule) (time.Time, error) {
	if d.EveryMs > 0 {
		// Counting from the due instant keeps lateness from accumulating.
		every := time.Duration(d.EveryMs) * time.Millisecond
		return d.Now.Add(every - d.Now.Sub(d.DueAt)%every), nil
	}
	timing := [2]string{d.Cron, d.Timezone}
	if at, ok := known[timing]; ok {
		return at, nil
	}
	expression, err := cron.Parse(d.Cron)
	if err != nil {
		return time.Time{}, fmt.Errorf("cron: %w", err)
	}
	zone, err := cron.Zone(d.Timezone)
	if err != nil {
		return time.Time{}, err
	}
	known[timing] = expression.Next(d.Now, zone)
	return known[timing], nil
}

// transactionID names the message of an instant. Consumers ack with it, so a key that would make it
// invalid is replaced by its SHA-256.
func transactionID(key string, at time.Time) string {
	instant := at.UTC().Format("2006-01-02T15:04:05.000Z")
	id := "schedule:" + key + ":" + instant
	if wire.CheckName(wire.KindTransactionID, id) != nil {
		return fmt.Sprintf("schedule:%x:%s", sha256.Sum256([]byte(key)), instant)
	}
	return id
}
