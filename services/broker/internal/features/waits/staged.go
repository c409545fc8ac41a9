package waits

import (
	"context"
	"math"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// The bounds of the pause between two polls for staged messages.
const (
	firstStagedPause = 20 * time.Millisecond
	lastStagedPause  = time.Second
)

// awaitStaged waits until the messages that queen.send has committed so far have their offsets. A wait would otherwise
// report a queue as completed whose messages have not reached it. It returns false if the time is up first.
func (s *Service) awaitStaged(ctx context.Context, tenant uuid.UUID, req Request, deadline time.Time) (bool, error) {
	last, err := s.lastStaged(ctx, tenant, req, math.MaxInt64)
	if err != nil || last == nil || req.Timeout <= 0 {
		return last == nil, err
	}
	if !s.Pops.CountAsParked(baseWeight) {
		return false, limits.ErrOverloaded
	}
	defer s.Pops.UncountAsParked(baseWeight)
	for polls := 0; err == nil && last != nil && time.Until(deadline) > 0; polls++ {
		select {
		case <-time.After(min(lifecycle.Backoff(polls, firstStagedPause, lastStagedPause), time.Until(deadline))):
			last, err = s.lastStaged(ctx, tenant, req, *last)
		case <-s.Hub.Done():
			return false, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return last == nil, err
}

func (s *Service) lastStaged(ctx context.Context, tenant uuid.UUID, req Request, upTo int64) (id *int64, _ error) {
	err := s.admitted(ctx, func(ctx context.Context) error {
		return sqlcall.For(s.DB.DB, tenant).Row(ctx, "find staged messages", `SELECT queen.log_wait_staged_v1($1, $2, NULLIF($3, ''), $4)`,
			[]any{tenant, req.Queue, req.Partition, upTo}, &id)
	})
	return id, err
}
