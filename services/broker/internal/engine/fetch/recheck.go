package fetch

import (
	"context"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/notify/wake"
)

const (
	// All positions are probed every recheckMin, or less often if that is slow, down to every recheckMax.
	// This finds what nothing announces: the end of a delay or of pop maintenance, and lost hints.
	recheckMin = 250 * time.Millisecond
	recheckMax = time.Second
	// recheckShare limits the re-checks of all positions to 1/recheckShare of the time, and hintShare
	// does the same for the probes after announcements.
	recheckShare = 20
	hintShare    = 4
	// probeBatch is how many positions one statement asks about.
	probeBatch = 4096
	// probeTimeout bounds one statement.
	probeTimeout = 5 * time.Second
)

// Run probes the positions of waiting fetches until ctx ends. Without such
// fetches it runs no statement.
func (s *Service) Run(ctx context.Context) error {
	recheck := time.NewTimer(recheckMin)
	defer recheck.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-recheck.C:
			recheck.Reset(min(max(recheckShare*s.probe(ctx, true), recheckMin), recheckMax))
		case <-s.watches.kicked:
			// The announcements during this pause share the next probe.
			pause := min(max((hintShare-1)*s.probe(ctx, false), wake.Tick), recheckMin)
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	}
}

// probe signals the fetches that have something to read, and returns how long that took. After a
// failure they keep waiting, and the next re-check repeats it.
func (s *Service) probe(ctx context.Context, all bool) time.Duration {
	began := time.Now()
	due := s.watches.take(all)
	if s.Maintenance() {
		return 0
	}
	for some := range slices.Chunk(due, probeBatch) {
		if err := s.probeSome(ctx, some); err != nil {
			s.Logger.DebugContext(ctx, "re-check of waiting fetches failed", logging.Err(err))
			break
		}
	}
	return time.Since(began)
}

func (s *Service) probeSome(ctx context.Context, watches []*watch) error {
	positions := make([]store.FetchPosition, len(watches))
	for i, w := range watches {
		positions[i] = w.position
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	s.metrics.probes.Add(1)
	found, err := s.Store.ProbeFetches(ctx, positions)
	if err != nil {
		return err
	}
	for _, i := range found {
		s.watches.signal(watches[i])
	}
	return nil
}
