package limits

import (
	"context"
	"log/slog"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/internal/meters"
)

// Positions of the flags of Modes in its Flags.
const (
	pushFlag = iota
	popFlag
)

// ModesDeps are the dependencies of Modes.
type ModesDeps struct {
	Store  FlagStore
	Meter  metric.Meter
	Logger *slog.Logger
	// PopsHeld is called when pop maintenance starts. It must not block, and may be nil.
	PopsHeld func()
}

// Modes holds the push and pop maintenance flags. It is safe for concurrent use.
type Modes struct{ *Flags }

// NewModes returns Modes with both flags off until they are first read.
func NewModes(deps ModesDeps) *Modes {
	m := &Modes{NewFlags(deps.Store, deps.Logger,
		Flag{Key: store.FlagPushMaintenance, Name: "pushMaintenance"}, Flag{Key: store.FlagPopMaintenance, Name: "popMaintenance"})}
	m.flipped = func(_, is FlagBits) {
		if is.On(popFlag) && deps.PopsHeld != nil {
			deps.PopsHeld()
		}
	}
	meters.Flag(deps.Meter, "queen.maintenance_mode_enabled", "1 while push maintenance is on.", m.PushMaintenance)
	meters.Flag(deps.Meter, "queen.pop_maintenance_mode_enabled", "1 while pop maintenance is on.", m.PopMaintenance)
	return m
}

// Start reads the flags once before the first request. It ignores an error, because Run retries.
func (m *Modes) Start(ctx context.Context) error {
	_ = m.Read(ctx)
	return nil
}

// PushMaintenance reports whether pushes must be kept from the database.
func (m *Modes) PushMaintenance() bool { return m.InForce().On(pushFlag) }

// PopMaintenance reports whether every pop must return an empty response.
func (m *Modes) PopMaintenance() bool { return m.InForce().On(popFlag) }

// SetPush turns push maintenance on or off, and reports whether the change was stored.
func (m *Modes) SetPush(ctx context.Context, on bool) (mirrored bool) {
	return m.Change(ctx, map[store.Flag]bool{store.FlagPushMaintenance: on})
}

// SetPop turns pop maintenance on or off, and reports whether the change was stored.
func (m *Modes) SetPop(ctx context.Context, on bool) (mirrored bool) {
	return m.Change(ctx, map[store.Flag]bool{store.FlagPopMaintenance: on})
}
