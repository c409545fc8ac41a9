package deliver

import (
	"context"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/signal"
)

const (
	// All positions are probed every recheckEvery, or less often if that is slow. This finds what nothing
	// announces: the end of a delay or of pop maintenance, and lost hints.
	recheckEvery = 250 * time.Millisecond
	// fetchProbeShare limits the re-checks of all positions to 1/fetchProbeShare of the time, and hintShare
	// does the same for the probes after announcements.
	fetchProbeShare = 20
	hintShare       = 4
	// probeBatch is how many positions one statement asks about.
	probeBatch = 4096
	// probeTimeout bounds one statement.
	probeTimeout = 5 * time.Second
)

// Polls returns the probes of waiting fetches, for signal.RunPolls. Announcements during the pause after a probe share the next.
func (s *Fetcher) Polls() []signal.Poll {
	return []signal.Poll{
		{Name: "fetches", Every: recheckEvery, Share: fetchProbeShare, Run: func(ctx context.Context) error { return s.probe(ctx, true) }},
		{Name: "announced fetches", Kicks: s.watches.kicked, Share: hintShare, Rest: signal.Tick, Run: func(ctx context.Context) error { return s.probe(ctx, false) }},
	}
}

// probe signals the fetches that have something to read. After a failure they keep waiting.
func (s *Fetcher) probe(ctx context.Context, all bool) error {
	due := s.watches.take(all)
	if s.Maintenance() {
		return nil
	}
	for some := range slices.Chunk(due, probeBatch) {
		if err := s.probeSome(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

func (s *Fetcher) probeSome(ctx context.Context, watches []*positionWatch) error {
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
