package admin

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// EndWaits ends the retry delays of a group in a queue, and leaves its halts and pauses. The caller has checked the call.
func (s *Service) EndWaits(ctx context.Context, at TenantScope) error {
	ended, err := s.endWaits(ctx, at)
	if err == nil && ended > 0 {
		s.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, "", at.Group)
	}
	return err
}

// endWaits returns the number of partitions that were waiting. It announces them only after an error.
func (s *Service) endWaits(ctx context.Context, at TenantScope) (ended int64, err error) {
	for after := new(uuid.UUID); after != nil && err == nil; {
		var n int64
		n, err = entry.InSlot(ctx, s.deps.Slots, "resume", func(ctx context.Context) (n int64, err error) {
			err = sqlcall.For(s.deps.DB, at.Tenant).Confirmed().Row(ctx, "end retry delays",
				`SELECT r_after, r_ended FROM queen.log_end_waits_step_v1($1, $2, $3, $4, $5)`,
				[]any{at.Group, at.Queue, at.Tenant, *after, GroupStepLanes}, &after, &n)
			return n, err
		})
		ended += n
	}
	if err != nil {
		s.deps.GroupListener.CursorMoved(at.Tenant, at.Queue, "", at.Group)
	}
	return ended, err
}

// withWaitsEnded adds the ended retry delays to the result of a resume.
func withWaitsEnded(result json.RawMessage, ended int64) (json.RawMessage, error) {
	var members map[string]any
	if err := json.Unmarshal(result, &members); err != nil {
		return nil, fmt.Errorf("read the result of a resume: %w", err)
	}
	members["waitsEnded"], members["resumed"] = ended, ended > 0 || members["resumed"] == true
	return json.Marshal(members)
}
