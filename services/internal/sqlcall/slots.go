package sqlcall

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
)

// Acquire waits for a slot, which permits one database call at a time.
type Acquire func(context.Context) (release func(), err error)

// slotKey holds a *slot from Holding or an Acquire from Admitting. The innermost one counts.
type slotKey struct{}

type slot struct {
	acquire Acquire
	release func() // nil while the slot is not held
}

func (s *slot) leave() {
	if s.release != nil {
		s.release()
		s.release = nil
	}
}

// Holding runs call in a slot that it takes with acquire. Yielding calls give the slot up during their
// pauses, so call must make them one at a time.
func Holding(ctx context.Context, acquire Acquire, call func(context.Context) error) (err error) {
	s := &slot{acquire: acquire}
	if s.release, err = acquire(ctx); err != nil {
		return err
	}
	defer s.leave()
	return call(context.WithValue(ctx, slotKey{}, s))
}

// Admitting returns a context in which each database call takes a slot for as long as it runs. It suits work that
// seldom reaches the database, or that waits between its calls. Do not use it while holding a slot, except through Holding.
func Admitting(ctx context.Context, acquire Acquire) context.Context {
	return context.WithValue(ctx, slotKey{}, acquire)
}

// yield pauses without the slot of Holding, and reports whether another attempt can start before the deadline.
func yield(ctx context.Context, pause time.Duration, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	s, _ := ctx.Value(slotKey{}).(*slot)
	if s == nil || ctx.Err() != nil {
		return lifecycle.Sleep(ctx, pause)
	}
	if s.leave(); lifecycle.Sleep(ctx, pause) {
		s.release, _ = s.acquire(ctx) // the caller reports the lock instead
	}
	return s.release != nil
}
