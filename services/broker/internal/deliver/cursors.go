package deliver

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// seedResume is how often a broker checks for seeding that another broker left unfinished.
const seedResume = time.Minute

// seedSoon starts creating a new group's remaining cursors in the background. For a million
// partitions that takes longer than a client waits (invariant seeding-in-sql).
func (s *Service) seedSoon() {
	wakeup.Send(s.unseeded)
}

// runCursors creates the cursors that the database lists as pending, until ctx ends.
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
		release, err := s.Admission.Acquire(ctx, limits.ClassMaint)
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
