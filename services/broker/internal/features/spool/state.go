package spool

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// assumedVersion is the version of no set in a database, so the first read replaces the set from the folder.
const assumedVersion = "assumed"

var errOtherCell = errors.New("the spool holds messages for another cell")

// restore reads the folder's state, so that a broker that starts during an outage rejects the suspended tenants.
func (s *Spool) restore(ctx context.Context, log *disk.Log) (err error) {
	if s.state, err = log.ReadState(); err != nil {
		return err
	}
	s.Suspensions.Assume(limits.NewSuspended(assumedVersion, s.state.Suspended))
	s.Suspensions.OnChange(func(_, _ *limits.Suspended) {
		s.save(ctx)
		wakeup.Send(s.changed)
	})
	return nil
}

// save writes the folder's state if it has changed, and returns the version of the suspensions on disk. It only logs a
// failure, because a broker must run on a full disk in order to drain it.
func (s *Spool) save(ctx context.Context) string {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	set := s.Suspensions.Current()
	if s.saved == set {
		return set.Version
	}
	s.state.Suspended = slices.Collect(maps.Keys(set.Tenants))
	if err := s.log.Load().WriteState(s.state); err != nil {
		s.stateLog.Do(func() { s.Logger.WarnContext(ctx, "spool: cannot record the suspended tenants", logging.Err(err)) })
		return assumedVersion
	}
	s.saved = set
	return set.Version
}

// HasCell reports whether a broker has ever reached a database with this folder.
func (s *Spool) HasCell() bool {
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	return s.state.Installation != uuid.Nil
}

// checkCell makes the folder belong to the database, or returns errOtherCell. Another installation id alone is no
// obstacle, because a new database may have replaced a lost one.
func (s *Spool) checkCell(ctx context.Context) error {
	id, split, err := s.Store.SpoolCell(ctx)
	if err != nil {
		return err
	}
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	was := s.state.Installation
	if id == was || id == uuid.Nil {
		return nil
	}
	if was != uuid.Nil && s.Stats().Pending > 0 {
		if split {
			return fmt.Errorf("%w: FILE_BUFFER_DIR %s belongs to the installation %s, and the database is %s; "+
				"start a broker of that cell on the folder, or delete its %s to store the messages here", errOtherCell, s.cfg.Dir, was, id, disk.StateName)
		}
		s.Logger.WarnContext(ctx, "spool: the folder was written for another database, and is drained into this one", s.content()...)
	}
	s.state.Installation, s.saved = id, nil
	return nil
}
