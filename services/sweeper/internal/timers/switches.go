package timers

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

// switchEvery is how often the operator's switches are read.
const switchEvery = time.Second

// switches tracks the operator's switch that enables firing. If it cannot be read, the last known
// value applies.
type switches struct {
	read     func(ctx context.Context) (store.KVSwitches, error)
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
	now, err := s.read(ctx)
	if err != nil {
		return err
	}
	if s.off.Swap(!now.TimersFire) == now.TimersFire {
		s.log.InfoContext(ctx, "switch was flipped", slog.String(logging.KeySwitch, "timersFire"), slog.Bool(logging.KeyEnabled, now.TimersFire))
		s.onChange(now.TimersFire)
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
