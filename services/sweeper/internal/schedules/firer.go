package schedules

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

// Limits of one step. A step takes at least one schedule, whatever its size.
const (
	stepRows  = 1000
	stepBytes = 16 << 20
)

// Store is the part of the store that a Firer needs.
type Store interface {
	FireSchedules(ctx context.Context, now time.Time, limit int, plan func([]store.DueSchedule) []store.ScheduleFire) error
}

// Deps are the dependencies of a Firer.
type Deps struct {
	Store Store
	Log   *slog.Logger
	Meter metric.Meter
}

// Firer fires schedules. Any number of them may run on one database.
type Firer struct {
	store   Store
	log     *slog.Logger
	metrics *metrics
	quiet   logging.Quiet
}

// New builds a Firer.
func New(deps Deps) *Firer {
	return &Firer{store: deps.Store, log: deps.Log, metrics: newMetrics(deps.Meter)}
}

// FireDue runs one bounded step and returns how many schedules it fired, and how many it could not fire
// and postponed. More may be due afterwards. It skips those that another sweeper holds.
func (f *Firer) FireDue(ctx context.Context) (fired, postponed int, err error) {
	var (
		due   []store.DueSchedule
		fires []store.ScheduleFire
	)
	err = f.store.FireSchedules(ctx, time.Time{}, stepRows, func(locked []store.DueSchedule) []store.ScheduleFire {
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

func (f *Firer) reportFailure(ctx context.Context, d *store.DueSchedule, reason string) {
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
