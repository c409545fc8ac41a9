package pop

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
)

const (
	// pollSpan is how far back a poll reads. The hot list uses the same span.
	pollSpan = 3 * time.Second
	// pollBatch and pollPartitions limit one statement: the number of consumer groups, and the
	// partitions returned for each.
	pollBatch      = 256
	pollPartitions = 1000
	// pollMemory is how long the result of a poll is remembered.
	pollMemory = time.Second
	// pollWakes limits how many pops of one topic a poll wakes.
	pollWakes = 64
)

// ring is one consumer group of a queue, with the topics that wait in it.
type ring struct {
	store.HotlistRing
	watches []*watch
}

// Poll wakes the parked pops for which messages were written in the last few seconds, except those
// that the hot list serves. It is an extra re-check for a caller that expects new messages. The
// regular re-check finds whatever it misses.
func (s *Service) Poll(ctx context.Context) error {
	rings, discoveries := s.rechecks.rings()
	for some := range slices.Chunk(rings, pollBatch) {
		if err := s.pollRecent(ctx, some); err != nil {
			return err
		}
	}
	for _, w := range discoveries {
		pending, err := s.Store.DiscoverHasPending(ctx, w.topic.Tenant, w.query[1], w.query[2], w.query[0])
		if err != nil {
			return fmt.Errorf("poll for messages by labels: %w", err)
		}
		var seen map[uuid.UUID]struct{}
		if pending {
			seen = map[uuid.UUID]struct{}{{}: {}} // the partition is not known
		}
		s.wakeForNew(w, seen)
	}
	return nil
}

// pollRecent reads the recently written partitions of the given groups.
func (s *Service) pollRecent(ctx context.Context, rings []ring) error {
	queried := make([]store.HotlistRing, len(rings))
	for i := range rings {
		queried[i] = rings[i].HotlistRing
	}
	rows, err := s.Store.HotlistRecent(ctx, queried, pollSpan, pollPartitions)
	if err != nil {
		return fmt.Errorf("poll for recent messages: %w", err)
	}
	partitions := make([][]store.PartitionRef, len(rings))
	for _, r := range rows {
		partitions[r.Ring] = append(partitions[r.Ring], r.PartitionRef)
	}
	for i := range rings {
		for _, w := range rings[i].watches {
			s.wakeForNew(w, w.among(partitions[i]))
		}
	}
	return nil
}

// wakeForNew wakes one pop for each partition that the previous poll did not return.
func (s *Service) wakeForNew(w *watch, seen map[uuid.UUID]struct{}) {
	for range min(s.rechecks.countNew(w, seen), pollWakes) {
		s.Hub.Found(w.topic)
	}
}

// among returns the partitions that belong to the topic.
func (w *watch) among(partitions []store.PartitionRef) map[uuid.UUID]struct{} {
	ids := make(map[uuid.UUID]struct{})
	for i := range partitions {
		if w.route == Wildcard || partitions[i].Name == w.topic.Partition {
			ids[partitions[i].ID] = struct{}{}
		}
	}
	return ids
}

// rings lists the topics that the hot list does not serve. Queue topics are grouped by consumer
// group, and discovery topics are returned one by one.
func (r *rechecks) rings() (rings []ring, discoveries []*watch) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	outdated := now.Sub(r.polled) > pollMemory
	r.polled = now
	places := make(map[store.HotlistRing]int)
	for _, w := range r.watches {
		if outdated {
			w.seen = nil
		}
		switch {
		case w.memory:
		case w.route == Discover:
			discoveries = append(discoveries, w)
		default:
			key := store.HotlistRing{Tenant: w.topic.Tenant, Queue: w.topic.Queue, Group: w.query[0]}
			i, ok := places[key]
			if !ok {
				i = len(rings)
				places[key] = i
				rings = append(rings, ring{HotlistRing: key})
			}
			rings[i].watches = append(rings[i].watches, w)
		}
	}
	return rings, discoveries
}

// countNew counts the partitions that the previous poll did not return. Messages that remain are leased
// or delayed, and are not worth a claim at every poll.
func (r *rechecks) countNew(w *watch, seen map[uuid.UUID]struct{}) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range seen {
		if _, ok := w.seen[id]; !ok {
			n++
		}
	}
	w.seen = seen
	return n
}
