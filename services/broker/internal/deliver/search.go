package deliver

import (
	"context"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

// This file has the database search a queue whose ring is missing or in doubt, and creates the ring.

const (
	// trustEmptyFor is how long a pop that does not wait trusts an empty ring. Only parked pops get the
	// polls that make up for a lost hint.
	trustEmptyFor = time.Second
	// seedTimeout limits one rescan of a queue, seeders the concurrent rescans, and maxSeeding the
	// queued ones.
	seedTimeout = 2 * time.Minute
	seeders     = 2
	maxSeeding  = 4096
)

// mustConfirm reports whether the database should confirm an empty ring.
func (p *popState) mustConfirm(how mode) bool {
	switch {
	case p.group.barred():
		return false
	case p.mustSearch:
		return true
	case how != first || !p.deadline.IsZero() || p.HotList.SparesSearch(p.req.Tenant, p.req.Queue, p.req.Query.Group):
		return false
	}
	at := p.group.confirmedAt.Load()
	return at == nil || time.Since(*at) >= trustEmptyFor
}

// searchQueue uses a turn to search, which also registers a new group.
func (p *popState) searchQueue(ctx context.Context) error {
	g, empty := p.group, p.turn.state == hotlist.Empty
	defer p.dropTurn()
	if err := p.admitClaim(ctx); err != nil {
		return err
	}
	defer p.leaveSlot()
	p.chooseShare()
	err := p.take(ctx, func(ctx context.Context, args store.Pop) (store.PopResult, error) {
		r, err := p.search(ctx, args)
		for i := range r.Claimed { // the ring does not know about this claim, so it has to check them again
			p.HotList.MarkGroup(g.tenant, g.queue, r.Claimed[i].Partition, g.name)
		}
		if r.Limit.Limited {
			g.limited.Store(true)
		}
		return r, err
	})
	if err != nil {
		return err
	}
	// A search that met a lock, or found a partition that the ring lacks, does not confirm the ring.
	if !p.locked() && (!empty || p.result == nil) {
		g.confirmedAt.Store(new(time.Now()))
	}
	// An empty ring would keep a new pop from creating the queue and registering the group.
	if !empty && !p.miss.Unregistered {
		g.seed()
	}
	return nil
}

// seed requests one background rescan of the queue, however many pops find the ring missing. Until
// the rescan has begun, pops search the database.
func (g *group) seed() {
	if g.seeding.Swap(true) {
		return
	}
	select {
	case g.unscanned <- g:
	default: // the next pop asks again
		g.seeding.Store(false)
	}
}

// runSeeds runs the requested rescans until ctx ends.
func (s *Service) runSeeds(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case g := <-s.unscanned:
			g.reseed(ctx)
		}
	}
}

func (g *group) reseed(ctx context.Context) {
	defer g.seeding.Store(false)
	limited, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	if err := g.HotList.Reseed(limited, g.tenant, g.queue, g.name); err != nil && ctx.Err() == nil {
		g.Logger.WarnContext(ctx, "hot list could not be loaded for a group", slog.String(logging.KeyTenant, g.tenant.String()), slog.String(logging.KeyQueue, g.queue),
			slog.String(logging.KeyGroup, g.name), logging.Err(err))
	}
}
