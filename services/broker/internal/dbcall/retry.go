package dbcall

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
)

// Bounds of the pause between two attempts.
const (
	FirstPause = 5 * time.Millisecond
	LastPause  = 500 * time.Millisecond
)

// Definite says that a failed call changed nothing and may succeed when
// repeated: its transaction was aborted, or it never started.
func Definite(err error) bool {
	switch store.Classify(err) {
	case store.RetryLater:
		return true
	case store.Transient:
		return !store.Ambiguous(err)
	default:
		return false
	}
}

// Retry calls op until it succeeds, fails in a way that repeating cannot mend, or
// the deadline passes; it returns the last error. No attempt starts after the
// deadline; one that has started is bounded by pgdb.Until and the statement deadline.
func Retry(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	ctx = pgdb.Until(ctx, deadline)
	for attempt := 0; ; attempt++ {
		err := op(ctx)
		if err == nil || !Definite(err) || !Pause(ctx, attempt, deadline) {
			return err
		}
	}
}

// RetryRead is Retry for a call that changes nothing: a lost answer is no reason to stop.
func RetryRead(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	ctx = pgdb.Until(ctx, deadline)
	for attempt := 0; ; attempt++ {
		err := op(ctx)
		if err == nil || store.Classify(err) == store.Permanent || !Pause(ctx, attempt, deadline) {
			return err
		}
	}
}

// RetrySeries are calls that one goroutine makes one after the other, for each partition of a
// request. Each has its first attempt, even behind its deadline, unless the one before has
// found no connection: an outage must not take the time to notice it once for each partition.
type RetrySeries struct{ outage error }

// Do is the function Retry as a part of the series.
func (s *RetrySeries) Do(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	return Retry(ctx, deadline, s.guard(deadline, op))
}

// Read is the function RetryRead as a part of the series.
func (s *RetrySeries) Read(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	return RetryRead(ctx, deadline, s.guard(deadline, op))
}

// Outage is the error of the last call, if that has found no connection for as long as it
// could be repeated.
func (s *RetrySeries) Outage() error { return s.outage }

func (s *RetrySeries) guard(deadline time.Time, op func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if s.outage != nil && time.Until(deadline) <= 0 {
			return s.outage
		}
		err := op(ctx)
		if s.outage = nil; errors.Is(err, pgdb.ErrPool) {
			s.outage = err
		}
		return err
	}
}

// Pause waits before the attempt after attempt (counted from 0), with jitter so
// that transactions that collided do not collide again. It reports false, without
// waiting, when the pause would outlast the deadline, and when ctx ends.
func Pause(ctx context.Context, attempt int, deadline time.Time) bool {
	d := pause(attempt)
	if time.Until(deadline) <= d {
		return false
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// pause doubles from FirstPause to LastPause and takes a random part of the
// upper half of it.
func pause(attempt int) time.Duration {
	d := LastPause
	if attempt < 7 { // 5 ms << 7 is beyond LastPause
		d = min(FirstPause<<attempt, LastPause)
	}
	return d/2 + rand.N(d/2)
}
