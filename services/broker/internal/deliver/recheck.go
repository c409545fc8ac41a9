package deliver

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// recheckTick is how often the topics are checked for a due re-check.
	recheckTick = 100 * time.Millisecond
	// groupTick is how often a group looks at its ring without an announcement. That needs no query
	// (invariant lost-hints).
	groupTick = time.Second
	// quickRechecks is the number of empty re-checks at the first interval. Each later one adds twice that interval.
	quickRechecks = 3
	// recheckShare limits the re-checks of a route to a part of the time.
	recheckShare = 4
	// recheckBatch is how many topics one statement asks about.
	recheckBatch = 1024
	// recheckTimeout bounds one statement of a re-check.
	recheckTimeout = 5 * time.Second
)

// watch is the re-check that the parked pops of one topic share. It finds messages that nothing
// announces, as after a lost hint or an expired lease.
type watch struct {
	topic       signal.Topic
	route       Route
	target      store.PollTarget
	users       int
	due         time.Time
	emptyChecks int // re-checks since the topic was last announced
	// timer wakes the pops at wakeAt, when a hold, a window or a delay ends. It may be nil.
	timer  *time.Timer
	wakeAt time.Time
	// held means that the last probe found the whole topic held, so that writes cause no claims.
	held atomic.Bool
}

// rechecks holds the topics that have parked pops.
type rechecks struct {
	cfg     config.Flow
	hub     *signal.Hub
	mu      sync.Mutex // protects the fields below and the mutable fields of each watch
	watches [routes]map[signal.Topic]*watch
}

func newRechecks(cfg config.Flow, hub *signal.Hub) *rechecks {
	return &rechecks{cfg: cfg, hub: hub, watches: [routes]map[signal.Topic]*watch{Specific: {}, Discover: {}}}
}

// join adds a parked pop to its topic. The pop's first attempt counts as a re-check.
func (r *rechecks) join(t signal.Topic, req *Request) *watch {
	r.mu.Lock()
	defer r.mu.Unlock()
	w := r.watches[req.Route][t]
	if w == nil {
		w = &watch{topic: t, route: req.Route, target: req.pollTarget()}
		w.due = time.Now().Add(recheckInterval(r.cfg, w.emptyChecks))
		r.watches[req.Route][t] = w
	}
	w.users++
	return w
}

// leave undoes join.
func (r *rechecks) leave(w *watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w.users--; w.users == 0 {
		delete(r.watches[w.route], w.topic)
		if w.timer != nil {
			w.timer.Stop()
		}
	}
}

// Topics returns the number of topics whose pops wait without a group.
func (s *Service) Topics() (n int) {
	s.rechecks.mu.Lock()
	defer s.rechecks.mu.Unlock()
	for _, watches := range s.rechecks.watches {
		n += len(watches)
	}
	return n
}

// resetBackoff resets the back-off of a topic.
func (r *rechecks) resetBackoff(w *watch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.emptyChecks = 0
	if soon := time.Now().Add(recheckInterval(r.cfg, w.emptyChecks)); soon.Before(w.due) {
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

// scheduleRecheck follows an attempt of a parked pop. Nothing announces the end of a window, a delay,
// a pause or another transaction, so the topic is checked again at that time.
func (p *Parked) scheduleRecheck() {
	switch {
	case p.result != nil, p.group != nil: // a ring has its own timers
	case p.miss.Contended:
		p.rechecks.advance(p.watch)
	default:
		p.rechecks.wakeIn(p.watch, p.miss.Due)
	}
}

// take returns the topics of a route that are due now, and sets their next time.
func (r *rechecks) take(route Route) (due []*watch) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range r.watches[route] {
		if now.Before(w.due) {
			continue
		}
		due = append(due, w)
		w.emptyChecks++
		w.due = now.Add(recheckInterval(r.cfg, w.emptyChecks))
	}
	return due
}

// Polls returns the re-checks of the parked pops, for signal.RunPolls.
func (s *Service) Polls() []signal.Poll {
	polls := []signal.Poll{{Name: "groups", Every: groupTick, Run: func(context.Context) error { s.recheckGroups(); return nil }}}
	for _, route := range []Route{Specific, Discover} {
		polls = append(polls, signal.Poll{
			Name: route.String() + " pops", Every: recheckTick, Share: recheckShare,
			Run: func(ctx context.Context) error { return s.recheck(ctx, route) },
		})
	}
	return append(polls, signal.Poll{Name: "leases", Kicks: s.HotList.LeaseChecks(), Run: s.HotList.RunLeaseCheck})
}

// recheckGroups has each group look at its ring. That also tells the hot list which groups have waiting pops, and it
// then polls for recent writes.
func (s *Service) recheckGroups() {
	for _, g := range s.groups.all() {
		g.mu.Lock()
		parked := g.parked.Len() > 0
		if parked {
			g.announced.Store(true)
			g.schedule()
		}
		g.mu.Unlock()
		if _, reason := s.Forwarder.Route(g.tenant, g.queue); parked && reason != peers.Preferred {
			s.Forwarder.NeedHints()
		}
	}
}

// recheck wakes one pop of every due topic of a route that may have messages. A failed probe wakes none, and the next
// re-check repeats it.
func (s *Service) recheck(ctx context.Context, route Route) error {
	due := s.rechecks.take(route)
	if len(due) > 0 || s.extra.Load() > 0 { // fetches count there
		s.Forwarder.NeedHints()
	}
	for some := range slices.Chunk(due, recheckBatch) {
		results, err := s.probe(ctx, route, some)
		if s.metrics.rechecked(err); err != nil {
			return err
		}
		for i := range results {
			s.applyProbe(some[i], results[i])
		}
	}
	return nil
}

// probe asks about topics of one route in one statement.
func (s *Service) probe(ctx context.Context, route Route, watches []*watch) ([]store.Probe, error) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	var partitions []store.LaneGroup
	var targets []store.PollTarget
	for _, w := range watches {
		if t := w.target; route == Specific {
			partitions = append(partitions, store.LaneGroup{Tenant: t.Tenant, Queue: t.Queue, Partition: w.topic.Partition, Group: t.Group})
		} else {
			targets = append(targets, t)
		}
	}
	if route == Specific {
		return s.Store.ProbePartitions(ctx, partitions)
	}
	return s.Store.ProbeLabels(ctx, targets)
}

// applyProbe wakes a pop of the topic now or when a hold ends, as the probe calls for.
func (s *Service) applyProbe(w *watch, p store.Probe) {
	w.held.Store(p.Held)
	s.rechecks.wakeIn(w, p.Due)
	if p.Pending {
		s.Hub.Found(w.topic)
	}
}
