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

// awaitStaged waits until the messages that queen.send has committed so far have their offsets. A wait would otherwise report a
// queue as completed whose messages have not reached it. It returns the state of a wait that ends before that, or else "".
func (s *Service) awaitStaged(ctx context.Context, tenant uuid.UUID, req Request, deadline time.Time) (state string, _ error) {
	parked := false
	defer func() {
		if parked {
			s.Pops.UncountAsParked(baseWeight)
		}
	}()
	for polls, last := 0, new(int64(math.MaxInt64)); ; polls++ {
		upTo := *last
		err := s.admitted(ctx, func(ctx context.Context) error {
			return sqlcall.For(s.DB.DB, tenant).Row(ctx, "find staged messages", `
				SELECT id, COALESCE(CASE WHEN id IS NOT NULL THEN queen.log_wait_stopped_state_v1($1, $2, $5, NULLIF($3, ''), $6) END, '')
				FROM queen.log_wait_staged_v1($1, $2, NULLIF($3, ''), $4) AS id`,
				[]any{tenant, req.Queue, req.Partition, upTo, req.Group, req.PartitionID}, &last, &state)
		})
		if err != nil || last == nil || state != "" { // no staged message can change a halt or a pause
			return state, err
		}
		if time.Until(deadline) <= 0 {
			return timedOut, nil
		}
		if !parked {
			if parked = s.Pops.CountAsParked(baseWeight); !parked {
				return "", limits.ErrOverloaded
			}
		}
		select {
		case <-time.After(min(lifecycle.Backoff(polls, firstStagedPause, lastStagedPause), time.Until(deadline))):
		case <-s.Hub.Done():
			return timedOut, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}
