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
	// glanceSpan is how far back a poll reads. The hot list uses the same span.
	glanceSpan = 3 * time.Second
	// glanceBatch and glancePartitions limit one statement: the number of consumer groups, and the
	// partitions returned for each.
	glanceBatch      = 256
	glancePartitions = 1000
	// glanceMemory is how long the result of a poll is remembered.
	glanceMemory = time.Second
	// glanceWakes limits how many pops of one topic a poll wakes.
	glanceWakes = 64
)

// ring is one consumer group of a queue, with the topics that wait in it.
type ring struct {
	store.HotlistRing
	watches []*watch
}

// Look wakes the parked pops for which messages were written in the last few seconds, except those
// that the hot list serves. It is an extra re-check for a caller that expects new messages. The
// regular re-check finds whatever it misses.
func (s *Service) Look(ctx context.Context) error {
	rings, discoveries := s.rechecks.rings()
	for some := range slices.Chunk(rings, glanceBatch) {
		if err := s.glance(ctx, some); err != nil {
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
		s.sight(w, seen)
	}
	return nil
}

// glance reads the recently written partitions of the given groups.
func (s *Service) glance(ctx context.Context, rings []ring) error {
	asked := make([]store.HotlistRing, len(rings))
	for i := range rings {
		asked[i] = rings[i].HotlistRing
	}
	rows, err := s.Store.HotlistRecent(ctx, asked, glanceSpan, glancePartitions)
	if err != nil {
		return fmt.Errorf("poll for recent messages: %w", err)
	}
	partitions := make([][]store.PartitionRef, len(rings))
	for _, r := range rows {
		partitions[r.Ring] = append(partitions[r.Ring], r.PartitionRef)
	}
	for i := range rings {
		for _, w := range rings[i].watches {
			s.sight(w, w.among(partitions[i]))
		}
	}
	return nil
}

// sight wakes one pop for each partition that the previous poll did not return.
func (s *Service) sight(w *watch, seen map[uuid.UUID]struct{}) {
	for range min(s.rechecks.news(w, seen), glanceWakes) {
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
	outdated := now.Sub(r.glanced) > glanceMemory
	r.glanced = now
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

// news counts the partitions that the previous poll did not return. Messages that remain are leased
// or delayed, and are not worth a claim at every poll.
func (r *rechecks) news(w *watch, seen map[uuid.UUID]struct{}) (n int) {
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
