package pop

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// trustEmptyFor is how long a pop that does not wait trusts an empty ring. Only parked pops get the
	// re-checks that make up for a lost hint.
	trustEmptyFor = time.Second
	// contactGroups limits the groups whose last database search is remembered.
	contactGroups = 16384
	// seedTimeout limits one rescan of a queue, seeders the concurrent rescans, and maxSeeding the
	// queued ones.
	seedTimeout = 2 * time.Minute
	seeders     = 2
	maxSeeding  = 4096
)

// groupKey identifies a consumer group of a queue.
type groupKey struct {
	tenant       uuid.UUID
	queue, group string
}

func (p *poll) groupKey() groupKey {
	return groupKey{p.req.Tenant, p.req.Queue, p.req.Query.Group}
}

// searchKey identifies the pops that take turns to search. A new pop cannot leave its search to one that has
// waited, which would not create the queue.
type searchKey struct {
	groupKey
	waited bool
}

func (p *poll) searchKey() searchKey { return searchKey{p.groupKey(), p.waited} }

// contacts tracks the database searches and rescans of consumer groups.
type contacts struct {
	searched *lru.Cache[groupKey, time.Time] // when the database last searched the queue
	wanted   chan groupKey                   // rings to rescan
	mu       sync.Mutex                      // protects the maps below
	seeding  map[groupKey]bool               // queued or running rescans
	// searching has the groups for which a waiting pop searches. It is true if others wait for that search.
	searching map[searchKey]bool
}

func newContacts() (*contacts, error) {
	searched, err := lru.New[groupKey, time.Time](contactGroups)
	if err != nil {
		return nil, fmt.Errorf("create contact cache: %w", err)
	}
	return &contacts{searched: searched, wanted: make(chan groupKey, maxSeeding), seeding: map[groupKey]bool{}, searching: map[searchKey]bool{}}, nil
}

// shouldRevalidate reports whether a pop that does not wait should have the database confirm an empty ring.
// Parked pops rely on the re-check that runs every second.
func (p *poll) shouldRevalidate(how mode) bool {
	if p.race.mustSearch {
		return true
	}
	if how != first || !p.deadline.IsZero() || p.HotList.SparesSearch(p.req.Tenant, p.req.Queue, p.req.Query.Group) {
		return false
	}
	at, ok := p.contacts.searched.Get(p.groupKey())
	return !ok || time.Since(at) >= trustEmptyFor
}

// beginSearch reports whether a waiting pop may search the database for its group. They take turns,
// because a search can read every partition, and all consumers need one when a broker has just started.
func (c *contacts) beginSearch(k searchKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, busy := c.searching[k]
	c.searching[k] = busy
	return !busy
}

// endSearch ends the turn of a waiting pop, and wakes the next one.
func (p *poll) endSearch() {
	c, k := p.contacts, p.searchKey()
	c.mu.Lock()
	others := c.searching[k]
	delete(c.searching, k)
	c.mu.Unlock()
	if others {
		p.Hub.Due(p.topic())
	}
}

// contact lets the database search the queue, which also registers a new group.
func (p *poll) contact(ctx context.Context) error {
	var served []string
	err := p.take(ctx, func(ctx context.Context, args store.Pop) ([]store.Popped, error) {
		claimed, err := p.search(ctx, args)
		for i := range claimed {
			served = append(served, claimed[i].Partition)
		}
		return claimed, err
	})
	if err != nil {
		return err
	}
	// The ring does not know about this claim, so it has to check these partitions again.
	for _, name := range served {
		p.HotList.MarkGroup(p.req.Tenant, p.req.Queue, name, p.req.Query.Group)
	}
	return nil
}

// seed requests one background rescan of the queue, however many pops find the ring missing. Until
// the rescan has begun, pops search the database.
func (c *contacts) seed(k groupKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seeding[k] {
		return
	}
	select {
	case c.wanted <- groupKey{k.tenant, strings.Clone(k.queue), strings.Clone(k.group)}:
		c.seeding[k] = true
	default: // the next pop asks again
	}
}

func (c *contacts) seeded(k groupKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.seeding, k)
}

// runSeeds runs the requested rescans until ctx ends.
func (s *Service) runSeeds(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case k := <-s.contacts.wanted:
			s.reseed(ctx, k)
		}
	}
}

func (s *Service) reseed(ctx context.Context, k groupKey) {
	defer s.contacts.seeded(k)
	limited, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	if err := s.HotList.Reseed(limited, k.tenant, k.queue, k.group); err != nil && ctx.Err() == nil {
		s.Logger.WarnContext(ctx, "hot list not seeded", slog.String(logging.KeyTenant, k.tenant.String()), slog.String(logging.KeyQueue, k.queue),
			slog.String(logging.KeyGroup, k.group), logging.Err(err))
	}
}
