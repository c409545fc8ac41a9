package pop

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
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
	// timer wakes the pops at wakeAt, when a hold, a window or a delay ends. It may be nil.
	timer  *time.Timer
	wakeAt time.Time
	// held means that the last probe found the whole topic held, so that writes cause no claims.
	held atomic.Bool
}

// rechecks holds the topics that have parked pops.
type rechecks struct {
	cfg     Config
	hub     *wake.Hub
	hot     bool       // there is a hot list
	mu      sync.Mutex // protects the fields below and the mutable fields of each watch
	watches map[wake.Topic]*watch
	polled  time.Time // time of the last poll
}

func newRechecks(cfg Config, hub *wake.Hub, hot bool) *rechecks {
	return &rechecks{cfg: cfg, hub: hub, hot: hot, watches: make(map[wake.Topic]*watch)}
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
		if w.timer != nil {
			w.timer.Stop()
		}
	}
}

// waiting returns the number of parked pops of a topic.
func (r *rechecks) waiting(t wake.Topic) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.watches[t]; w != nil {
		return w.users
	}
	return 0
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

// advance makes the next re-check of a topic due now.
func (r *rechecks) advance(w *watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.due = time.Now()
}

// wakeIn wakes the pops of a topic in d, unless d is 0 or an earlier time is set. One timer is enough,
// because the pops are woken until one finds nothing, and its claim returns the next time.
func (r *rechecks) wakeIn(w *watch, d time.Duration) {
	if d <= 0 {
		return
	}
	now := time.Now()
	at := now.Add(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case w.users == 0, w.wakeAt.After(now) && !at.Before(w.wakeAt):
		return
	case w.timer != nil && w.wakeAt.After(now): // a timer that is due must still fire
		w.timer.Stop()
	}
	w.wakeAt, w.timer = at, time.AfterFunc(d, func() { r.hub.Due(w.topic) })
}

// attemptAndSchedule makes an attempt for a parked pop. Nothing announces the end of a window, a delay,
// a pause or another transaction, so the topic is checked again at that time.
func (p *poll) attemptAndSchedule(ctx context.Context, how mode, w *watch) error {
	err := p.attemptPastRaces(ctx, how)
	switch miss := &p.race.miss; {
	case p.result != nil:
	case miss.Contended:
		p.rechecks.advance(w)
	default:
		p.rechecks.wakeIn(w, miss.Due)
	}
	return err
}

// take returns the topics that are due now, and sets their next time.
func (r *rechecks) take() (due [routes][]*watch) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.watches {
		if now.Before(w.due) {
			continue
		}
		due[w.route] = append(due[w.route], w)
		w.emptyChecks++
		w.due = now.Add(r.pause(w))
	}
	return due
}

// Run does the background work of pops until ctx ends: one re-check for each topic of parked pops,
// the creation of missing rings and cursors, and the measurements of autopilot.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { s.runCursors(ctx) })
	wg.Go(func() { s.runSamples(ctx) })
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
	if s.HotList == nil || len(due[Specific])+len(due[Discover]) > 0 || s.places.Load() > 0 { // fetches take places
		s.Forwarder.NeedHints()
	}
	for _, w := range due[Wildcard] {
		s.recheckTopic(ctx, w, !w.memory, func(ctx context.Context) (store.Probe, error) {
			return s.Store.ProbeQueue(ctx, w.topic.Tenant, w.topic.Queue, w.query[0])
		})
	}
	for _, w := range due[Discover] {
		s.recheckTopic(ctx, w, s.cfg.PendingGate, func(ctx context.Context) (store.Probe, error) {
			return s.Store.ProbeDiscovery(ctx, w.topic.Tenant, w.query[1], w.query[2], w.query[0])
		})
	}
	for some := range slices.Chunk(due[Specific], recheckBatch) {
		s.recheckPartitions(ctx, some)
	}
}

// recheckTopic wakes a pop of the topic, after a probe if gated is true. A failed probe wakes none,
// and the next re-check repeats it.
func (s *Service) recheckTopic(ctx context.Context, w *watch, gated bool, probe func(context.Context) (store.Probe, error)) {
	if !gated {
		s.Hub.Found(w.topic)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	result, err := probe(ctx)
	s.rechecked(ctx, err)
	if err == nil {
		s.applyProbe(w, result)
	}
}

func (s *Service) recheckPartitions(ctx context.Context, watches []*watch) {
	if !s.cfg.PendingGate {
		for _, w := range watches {
			s.Hub.Found(w.topic)
		}
		return
	}
	partitions := make([]store.LaneGroup, len(watches))
	for i, w := range watches {
		partitions[i] = store.LaneGroup{Tenant: w.topic.Tenant, Queue: w.topic.Queue, Partition: w.topic.Partition, Group: w.query[0]}
	}
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	results, err := s.Store.ProbePartitions(ctx, partitions)
	s.rechecked(ctx, err)
	for i := range results {
		s.applyProbe(watches[i], results[i])
	}
}

// applyProbe wakes a pop of the topic now or when a hold ends, as the probe calls for.
func (s *Service) applyProbe(w *watch, p store.Probe) {
	w.held.Store(p.Held)
	s.rechecks.wakeIn(w, p.Due)
	if p.Pending {
		s.Hub.Found(w.topic)
	}
}

func (s *Service) rechecked(ctx context.Context, err error) {
	s.metrics.rechecked(err)
	if err != nil {
		s.Logger.DebugContext(ctx, "re-check failed", logging.Err(err))
	}
}
