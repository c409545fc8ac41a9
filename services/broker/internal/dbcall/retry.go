package dbcall

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Bounds of the pause between two attempts.
const (
	FirstPause = 4 * time.Millisecond
	LastPause  = 400 * time.Millisecond
)

// Definite reports whether a failed call is safe to retry and may then succeed, because its
// transaction was aborted or never started.
func Definite(err error) bool {
	switch sqlcall.Classify(err) {
	case sqlcall.RetryLater:
		return true
	case sqlcall.Transient:
		return !sqlcall.Ambiguous(err)
	default:
		return false
	}
}

// Rejected reports whether a failed call changed nothing and would fail again with the same arguments.
func Rejected(err error) bool {
	return err != nil && sqlcall.Classify(err) == sqlcall.Permanent && !sqlcall.Ambiguous(err)
}

// Retry calls op until it succeeds, fails with an error that is not Definite, or runs out of time,
// and returns the last error. No retry starts after the deadline. A running attempt is bounded by
// pgdb.Until and the statement timeout. sqlcall.ErrLocked is left to WhileLocked.
func Retry(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	ctx = pgdb.Until(ctx, deadline)
	for attempt := 0; ; attempt++ {
		err := op(ctx)
		if err == nil || !Definite(err) || errors.Is(err, sqlcall.ErrLocked) || !Pause(ctx, attempt, deadline) {
			return err
		}
	}
}

// RetryRead is Retry for a read-only call, which is also safe to retry after a lost response.
func RetryRead(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	ctx = pgdb.Until(ctx, deadline)
	for attempt := 0; ; attempt++ {
		err := op(ctx)
		if err == nil || sqlcall.Classify(err) == sqlcall.Permanent || !Pause(ctx, attempt, deadline) {
			return err
		}
	}
}

// RetrySeries retries the calls that one goroutine makes in sequence, one for each partition of a
// request. Each call gets a first attempt even after the deadline, unless the previous call could
// not get a connection. A request thus waits for a connection timeout once, not once per partition.
type RetrySeries struct{ outage error }

// Do is Retry for one call of the series.
func (s *RetrySeries) Do(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	return Retry(ctx, deadline, s.guard(deadline, op))
}

// Read is RetryRead for one call of the series.
func (s *RetrySeries) Read(ctx context.Context, deadline time.Time, op func(context.Context) error) error {
	return RetryRead(ctx, deadline, s.guard(deadline, op))
}

// Outage returns the error of the last call if its final attempt could not get a connection, and
// nil otherwise.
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

// Pause waits after the given attempt, counted from 0. The wait has jitter, so that transactions
// that collided do not collide again. Pause returns false if ctx ends, or at once if the wait would
// outlast the deadline.
func Pause(ctx context.Context, attempt int, deadline time.Time) bool {
	d := lifecycle.Backoff(attempt, FirstPause, LastPause)
	return d < time.Until(deadline) && lifecycle.Sleep(ctx, d)
}

// Halved calls run for each half of a batch if the database has rejected it, and reports whether it did. Repeated
// halving finds the element that caused the error, so that only that one fails.
func Halved[T any](batch []T, err error, run func(half []T)) bool {
	if len(batch) < 2 || !Rejected(err) {
		return false
	}
	run(batch[:len(batch)/2])
	run(batch[len(batch)/2:])
	return true
}

// The waits for a cursor (invariant application-delays-one-cursor).
const (
	// CursorWait is the wait of a first attempt. It exceeds the time for which brokers lock a cursor.
	CursorWait = 100 * time.Millisecond
	// cursorRetryWait is the wait of later attempts. It is short because the holder is probably an
	// application, and a waiting call occupies a slot and a connection.
	cursorRetryWait = 10 * time.Millisecond
)

// WhileLocked calls op with a limit on its waits for cursors, and repeats it until the deadline while
// it fails with sqlcall.ErrLocked. op must acquire its admission slot itself, so that the pauses hold none.
func WhileLocked(ctx context.Context, deadline time.Time, op func(cursorWait time.Duration) error) error {
	wait := CursorWait
	for attempt := 0; ; attempt++ {
		err := op(wait)
		if !errors.Is(err, sqlcall.ErrLocked) || !Pause(ctx, attempt, deadline) {
			return err
		}
		wait = cursorRetryWait
	}
}

// SegmentStore is the part of the store that ReadSegments needs.
type SegmentStore interface {
	SpanSegments(ctx context.Context, spans []store.PartitionSpan) ([][]store.Segment, error)
}

// ReadSegments calls use once for each span, in order, with its segments or the error of reading them.
// It reads many spans in one call, and retries until the deadline. A permanent error fails only the
// span that caused it.
func ReadSegments(ctx context.Context, deadline time.Time, s SegmentStore, spans []store.PartitionSpan, use func(i int, segments []store.Segment, err error)) {
	for next := 0; next < len(spans); {
		var found [][]store.Segment
		var err error
		for n := len(spans) - next; n > 0; n /= 2 {
			err = RetryRead(ctx, deadline, func(ctx context.Context) (err error) {
				found, err = s.SpanSegments(ctx, spans[next:next+n])
				return err
			})
			if err == nil {
				break
			}
			if found = make([][]store.Segment, n); sqlcall.Classify(err) != sqlcall.Permanent {
				break
			}
		}
		for _, segments := range found {
			use(next, segments, err)
			next++
		}
	}
}
