package deliver

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/services/broker/internal/round"
)

// idleGroups limits the groups without pops whose state is kept.
const idleGroups = 16384

// queueKey identifies a queue, and groupKey one of its consumer groups.
type (
	queueKey struct {
		tenant uuid.UUID
		queue  string
	}
	groupKey struct {
		queueKey
		name string
	}
)

// groups holds the state of every consumer group that pops whole queues here.
type groups struct {
	// mu protects the fields below, and users and due of each group. It may be taken under group.mu, and no lock
	// is taken under it.
	mu     sync.Mutex
	active map[queueKey]map[string]*group // those that have pops
	idle   *simplelru.LRU[groupKey, *group]
	due    map[*round.Runner][]*group // to be served by its next round
}

func newGroups() *groups {
	idle, _ := simplelru.NewLRU[groupKey, *group](idleGroups, nil) // it fails only for a size below 1
	return &groups{active: map[queueKey]map[string]*group{}, idle: idle, due: map[*round.Runner][]*group{}}
}

// joinGroup gives the request its group, if it pops a whole queue. The caller must call leaveGroup.
func (p *popState) joinGroup() {
	if p.req.Route != Wildcard {
		return
	}
	gs, k := p.groups, groupKey{queueKey{p.req.Tenant, p.req.Queue}, p.req.Query.Group}
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.active[k.queueKey][k.name]
	if g == nil {
		if g, _ = gs.idle.Peek(k); g == nil {
			k.queue, k.name = strings.Clone(k.queue), strings.Clone(k.name)
			g = &group{Service: p.Service, groupKey: k}
		}
		gs.idle.Remove(k)
		if gs.active[g.queueKey] == nil {
			gs.active[g.queueKey] = map[string]*group{}
		}
		gs.active[g.queueKey][g.name] = g
	}
	g.users.Add(1)
	p.group = g
}

// leaveGroup undoes joinGroup, and gives up a turn that the request has not used.
func (p *popState) leaveGroup() {
	g, gs := p.group, p.groups
	if g == nil {
		return
	}
	p.dropTurn()
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if g.users.Add(-1) > 0 {
		return
	}
	if delete(gs.active[g.queueKey], g.name); len(gs.active[g.queueKey]) == 0 {
		delete(gs.active, g.queueKey)
	}
	gs.idle.Add(g.groupKey, g)
}

// announce tells the groups of a queue, or only the named one, that there may be messages for them.
func (s *Service) announce(tenant uuid.UUID, queue, name string) {
	gs, r := s.groups, s.Rounds.For(tenant, queue)
	gs.mu.Lock()
	of, some := gs.active[queueKey{tenant, queue}], false
	for _, g := range of {
		if name == "" || g.name == name {
			g.announced.Store(true)
			some = gs.list(r, g) || some
		}
	}
	gs.mu.Unlock()
	if some {
		r.Start()
	}
}

// schedule asks for a round that serves the group. The caller holds g.mu.
func (g *group) schedule() {
	r := g.Rounds.For(g.tenant, g.queue)
	g.groups.mu.Lock()
	g.groups.list(r, g)
	g.groups.mu.Unlock()
	if g.fillsRound() {
		r.StartBeside()
	} else {
		r.Start()
	}
}

// fillsRound reports whether the group's next claims are enough for a round of their own. The caller holds g.mu.
func (g *group) fillsRound() bool {
	first := cmp.Or(head(&g.parked), head(&g.asking))
	return first != nil && !time.Now().Before(g.throttle.until) &&
		min(g.HotList.Ready(g.tenant, g.queue, g.name), (g.parked.Len()+g.asking.Len())*min(first.maxPartitions(), first.budget())) >= round.Full
}

// list makes a group due, and reports whether it was not. The caller holds gs.mu.
func (gs *groups) list(r *round.Runner, g *group) bool {
	if g.due {
		return false
	}
	g.due, gs.due[r] = true, append(gs.due[r], g)
	return true
}

// takeDue returns the groups that are due, followed by the others of some queues.
func (gs *groups) takeDue(r *round.Runner, queues []queueKey) []*group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for _, q := range queues {
		for _, g := range gs.active[q] {
			gs.list(r, g)
		}
	}
	due := gs.due[r]
	for _, g := range due {
		g.due = false
	}
	gs.due[r] = nil
	return due
}

// all returns the groups that have pops.
func (gs *groups) all() (all []*group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	for _, of := range gs.active {
		all = slices.AppendSeq(all, maps.Values(of))
	}
	return all
}

// reset drops what the groups remember of the database.
func (gs *groups) reset() {
	gs.mu.Lock()
	gs.idle.Purge()
	gs.mu.Unlock()
	for _, g := range gs.all() {
		g.conflates.Store(false)
		g.confirmedAt.Store(nil)
	}
}
