package pop

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/notify/wake"
)

const (
	// recheckTick is how often the topics are checked for a due re-check.
	recheckTick = 100 * time.Millisecond
	// recheckMax is the interval between re-checks of a topic that the hot list serves. These need
	// no query (invariant lost-hints).
	recheckMax = time.Second
	// recheckBatch is how many partitions one statement asks about.
	recheckBatch = 1024
	// recheckTimeout bounds one statement of a re-check.
	recheckTimeout = 5 * time.Second
)

// watch is the re-check that the parked pops of one topic share. It finds messages that nothing
// announces, as after a lost hint or an expired lease.
type watch struct {
	topic       wake.Topic
	route       Route
	query       [3]string // group, namespace and task
	memory      bool      // the hot list serves it: a re-check costs no statement
	users       int
	due         time.Time
	emptyChecks int // re-checks since the topic was last announced
	// seen holds the partitions of the last poll, unless a pop was served since.
	seen map[uuid.UUID]struct{}
}

// rechecks holds the topics that have parked pops.
type rechecks struct {
	cfg     Config
	hot     bool       // there is a hot list
	mu      sync.Mutex // protects the fields below and the mutable fields of each watch
	watches map[wake.Topic]*watch
	polled  time.Time // time of the last poll
}

func newRechecks(cfg Config, hot bool) *rechecks {
	return &rechecks{cfg: cfg, hot: hot, watches: make(map[wake.Topic]*watch)}
}

// pause returns the interval until the next re-check of a topic.
func (r *rechecks) pause(w *watch) time.Duration {
	if w.memory {
		return recheckMax
	}
	return r.cfg.interval(w.emptyChecks)
}

// join adds a parked pop to its topic. The pop's first attempt counts as a re-check.
func (r *rechecks) join(t wake.Topic, req *Request) *watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.watches[t]
	if w == nil {
		w = &watch{topic: t, route: req.Route, query: [3]string{req.Query.Group, req.Query.Namespace, req.Query.Task}}
		w.memory = r.hot && req.Route == Wildcard
		w.due = time.Now().Add(r.pause(w))
		r.watches[t] = w
	}
	w.users++
	return w
}

// leave undoes join. After a pop was served, the next poll treats every partition as new.
func (r *rechecks) leave(w *watch, served bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if served {
		w.seen = nil
	}
	if w.users--; w.users == 0 {
		delete(r.watches, w.topic)
	}
}

// resetBackoff resets the back-off of a topic.
func (r *rechecks) resetBackoff(w *watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.emptyChecks = 0
	if soon := time.Now().Add(r.pause(w)); soon.Before(w.due) {
		w.due = soon
	}
}

// advance moves the next re-check of a topic to at most d from now.
func (r *rechecks) advance(w *watch, d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at := time.Now().Add(d); at.Before(w.due) {
		w.due = at
	}
}

// attemptAndSchedule makes an attempt for a parked pop. Nothing announces the end of a window, a delay
// or another transaction, so the topic's re-check is moved forward to that time.
func (p *Parked) attemptAndSchedule(ctx context.Context, how mode) error {
	err := p.attemptPastRaces(ctx, how)
	if miss := &p.race.miss; p.body == nil && (miss.Due > 0 || miss.Contended) {
		p.rechecks.advance(p.watch, miss.Due)
	}
	return err
}

// take returns copies of the topics that are due now, and sets their next time.
func (r *rechecks) take() (due [routes][]watch) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.watches {
		if now.Before(w.due) {
			continue
		}
		due[w.route] = append(due[w.route], *w)
		w.emptyChecks++
		w.due = now.Add(r.pause(w))
	}
	return due
}

// Run does the background work of pops until ctx ends: one re-check for each topic of parked pops,
// and the creation of missing rings and cursors.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.runCursors(ctx) })
	for range seeders {
		wg.Go(func() { s.runSeeds(ctx) })
	}
	t := time.NewTicker(recheckTick)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
			s.recheck(ctx)
		}
	}
}

// recheck wakes one pop of every due topic that may have messages. A pop that the hot list serves
// checks in memory. That also tells the hot list that the group has a waiter, and the hot list then
// polls for recent writes.
func (s *Service) recheck(ctx context.Context) {
	due := s.rechecks.take()
	for i := range due[Wildcard] {
		if w := &due[Wildcard][i]; w.memory || s.runProbe(ctx, func(ctx context.Context) (bool, error) {
			return s.Store.HasPending(ctx, w.topic.Tenant, w.topic.Queue, w.query[0])
		}) {
			s.Hub.Found(w.topic)
		}
	}
	for i := range due[Discover] {
		if w := &due[Discover][i]; !s.cfg.PendingGate || s.runProbe(ctx, func(ctx context.Context) (bool, error) {
			return s.Store.DiscoverHasPending(ctx, w.topic.Tenant, w.query[1], w.query[2], w.query[0])
		}) {
			s.Hub.Found(w.topic)
		}
	}
	for partitions := due[Specific]; len(partitions) > 0; {
		n := min(len(partitions), recheckBatch)
		s.recheckPartitions(ctx, partitions[:n])
		partitions = partitions[n:]
	}
}

// runProbe runs a probe. A failed probe counts as false, and the next re-check repeats it.
func (s *Service) runProbe(ctx context.Context, probe func(context.Context) (bool, error)) bool {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	pending, err := probe(ctx)
	s.rechecked(ctx, err)
	return pending && err == nil
}

func (s *Service) recheckPartitions(ctx context.Context, watches []watch) {
	if !s.cfg.PendingGate {
		for i := range watches {
			s.Hub.Found(watches[i].topic)
		}
		return
	}
	partitions := make([]store.LaneGroup, len(watches))
	for i := range watches {
		t := &watches[i].topic
		partitions[i] = store.LaneGroup{Tenant: t.Tenant, Queue: t.Queue, Partition: t.Partition, Group: watches[i].query[0]}
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	found, err := s.Store.LanesPending(ctx, partitions)
	s.rechecked(ctx, err)
	for _, i := range found {
		s.Hub.Found(watches[i].topic)
	}
}

func (s *Service) rechecked(ctx context.Context, err error) {
	s.metrics.rechecked(err)
	if err != nil {
		s.Logger.DebugContext(ctx, "re-check failed", logging.Err(err))
	}
}
