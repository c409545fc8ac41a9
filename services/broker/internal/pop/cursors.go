package pop

import (
	"context"
	"log/slog"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/admission"
)

// maxUnseeded bounds the groups that wait for the rest of their cursors.
const maxUnseeded = 256

// unseeded is a group whose first contact has made cursors up to a partition id only.
type unseeded struct {
	groupKey
	after uuid.UUID
}

// seedLater leaves the rest of a first contact to the background: for a million lanes it
// takes longer than a lease, or a client's patience (design rule 12). Where it is not done,
// each lane gets the same cursor at its own first contact.
func (p *poll) seedLater(after uuid.UUID) {
	select {
	case p.unseeded <- unseeded{groupKey{p.req.Tenant, strings.Clone(p.req.Queue), strings.Clone(p.req.Query.Group)}, after}:
	default:
	}
}

// runCursors makes the cursors that first contacts have left until ctx ends.
func (s *Service) runCursors(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case u := <-s.unseeded:
			if err := s.seedCursors(ctx, u); err != nil && ctx.Err() == nil {
				s.Logger.WarnContext(ctx, "cursors of a new group are left to their first contacts",
					slog.String(logging.KeyQueue, u.queue), slog.String(logging.KeyGroup, u.group), logging.Err(err))
			}
		}
	}
}

func (s *Service) seedCursors(ctx context.Context, u unseeded) error {
	for after := (uuid.NullUUID{UUID: u.after, Valid: true}); after.Valid; {
		release, err := s.Admission.Acquire(ctx, admission.Maint)
		if err != nil {
			return err
		}
		after, err = s.Store.SeedGroup(ctx, u.tenant, u.queue, u.group, after.UUID)
		release()
		if err != nil {
			return err
		}
	}
	// A ring that was derived meanwhile lists every lane that had no cursor.
	s.HotList.DropGroup(u.tenant, u.queue, u.group)
	return nil
}
