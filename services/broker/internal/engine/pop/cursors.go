package pop

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// seedResume is how often a broker looks for cursors that another one has left unmade.
const seedResume = time.Minute

// seedSoon has the cursors that a first contact has left made in the background: for a
// million partitions that takes longer than a client's patience (design rule 12).
func (s *Service) seedSoon() {
	select {
	case s.unseeded <- struct{}{}:
	default:
	}
}

// runCursors makes the cursors that the database says are owed, until ctx ends.
func (s *Service) runCursors(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.unseeded:
		case <-time.After(seedResume):
		}
		if err := s.seedCursors(ctx); err != nil && ctx.Err() == nil {
			s.Logger.WarnContext(ctx, "could not seed the cursors of new groups and will try again", logging.Err(err))
		}
	}
}

func (s *Service) seedCursors(ctx context.Context) error {
	for {
		release, err := s.Admission.Acquire(ctx, admission.Maint)
		if err != nil {
			return err
		}
		more, err := s.Store.SeedNext(ctx)
		release()
		if err != nil || !more {
			return err
		}
	}
}
