package timers

import (
	"context"
	"errors"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
)

// DatabaseChanged ends the drain in progress, whose claims the new server may lack.
func (s *Sweeper) DatabaseChanged() { s.interrupted.Store(true) }

// isOutage reports whether a call failed for a reason that affects all timers alike. After any other
// failure, such as a locked partition, the other timers must be able to go ahead.
func isOutage(err error) bool { return store.Ambiguous(err) || errors.Is(err, pgdb.ErrPool) }

// resume ends the leases and backoffs that an outage has left, because their partitions wait for
// them. It does nothing if there was no outage.
func (s *Sweeper) resume(ctx context.Context) error {
	if !s.interrupted.Swap(false) {
		return nil
	}
	err := s.db.TimersResume(ctx, max(s.cfg.Lease, s.cfg.TransientBackoff))
	if isOutage(err) {
		s.interrupted.Store(true)
	}
	return err
}
