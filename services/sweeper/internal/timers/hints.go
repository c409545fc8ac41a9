package timers

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

// Hints carries hints from the mesh to a Sweeper. It is a separate value so that the
// mesh can be built before the Sweeper, which announces through the mesh.
type Hints struct {
	wakeup *wakeup
	kick   chan struct{}
}

// NewHints returns the Hints for one Sweeper.
func NewHints() *Hints { return &Hints{wakeup: newWakeup(), kick: make(chan struct{}, 1)} }

// Due reports that a timer is due at the given database time. It never blocks.
func (h *Hints) Due(at time.Time) { h.wakeup.due(at) }

// Kick requests an immediate read of the operator's switches. It never blocks.
func (h *Hints) Kick() {
	select {
	case h.kick <- struct{}{}:
	default:
	}
}

// maxHintDistance bounds how far in the past or future a hint can be. Hints arrive over the network
// and may hold any value.
const maxHintDistance = 24 * time.Hour

// wakeup ends the sleep between passes early when a hint reports an earlier timer. Hints carry
// database time. Each probe also returns the database time, which is used to convert hints to local
// time, so clock skew between the hosts has no effect.
type wakeup struct {
	changed chan struct{} // signals that the sleep's end must be recomputed

	// mu protects the fields below.
	mu       sync.Mutex
	base     time.Time // database time at the last probe
	local    time.Time // local time at the last probe
	hint     time.Time // earliest hint since that probe, in local time; zero if none
	sleepEnd time.Time // end of the current sleep; zero when not sleeping
}

func newWakeup() *wakeup { return &wakeup{changed: make(chan struct{}, 1)} }

// due records a hint. It interrupts the sleep only if the timer is due before the sleep ends.
func (b *wakeup) due(at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	local := time.Now()
	if !b.base.IsZero() {
		local = b.local.Add(min(max(at.Sub(b.base), -maxHintDistance), maxHintDistance))
	}
	b.wake(local)
}

// now ends the sleep immediately.
func (b *wakeup) now() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wake(time.Now())
}

func (b *wakeup) wake(at time.Time) {
	if !b.hint.IsZero() && !at.Before(b.hint) {
		return
	}
	b.hint = at
	if !b.sleepEnd.IsZero() && at.Before(b.sleepEnd) {
		select {
		case b.changed <- struct{}{}:
		default:
		}
	}
}

// probing discards earlier hints, because the probe that follows sees their timers.
func (b *wakeup) probing() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hint, b.sleepEnd = time.Time{}, time.Time{}
}

// probed records the database time that a probe has just returned. Because of the response latency,
// converted hints are slightly late and never early.
func (b *wakeup) probed(database time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.base, b.local = database, time.Now()
}

// until returns the end of the sleep: wake, or an earlier hint, but not before least.
func (b *wakeup) until(wake, least time.Time) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hint.IsZero() && b.hint.Before(wake) {
		wake = b.hint
	}
	if wake.Before(least) {
		wake = least
	}
	b.sleepEnd = wake
	return wake
}

// switchEvery is how often the operator's switches are read.
const switchEvery = time.Second

// switches tracks the operator's switch that enables firing. If it cannot be read, the last known
// value applies.
type switches struct {
	read     func(ctx context.Context) (bool, error)
	onChange func(fire bool)
	log      *slog.Logger
	errors   logging.Quiet

	off  atomic.Bool   // firing is disabled
	kick chan struct{} // requests an immediate refresh
}

// fire reports whether timers may be claimed.
func (s *switches) fire() bool { return !s.off.Load() }

// refresh reads the switches and reports a change to the log and to onChange.
func (s *switches) refresh(ctx context.Context) error {
	fire, err := s.read(ctx)
	if err != nil {
		return err
	}
	if s.off.Swap(!fire) == fire {
		s.log.InfoContext(ctx, "an operator changed a switch", slog.String(logging.KeySwitch, "timersFire"), slog.Bool(logging.KeyEnabled, fire))
		s.onChange(fire)
	}
	return nil
}

// run refreshes the switches every second and on request, until ctx ends.
func (s *switches) run(ctx context.Context) {
	ticker := time.NewTicker(switchEvery)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-s.kick:
			// Wait briefly, so that a burst of requests causes few reads.
			lifecycle.Sleep(ctx, kickPause)
		}
		s.refreshOrLog(ctx)
	}
}

// kickPause limits how often hints can cause the switches to be read.
const kickPause = 10 * time.Millisecond

func (s *switches) refreshOrLog(ctx context.Context) {
	err := s.refresh(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	if left, ok := s.errors.Speak(); ok {
		s.log.WarnContext(ctx, "switches could not be read; keeping their last values", slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
}
