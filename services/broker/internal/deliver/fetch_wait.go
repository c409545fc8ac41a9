package deliver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// classPrefix starts the class of a watch in the hub. No consumer group has a control character.
const classPrefix = "\x1ffetch "

// positionWatch is a position at which fetches wait. watches.mu protects its waiter and its fetches.
type positionWatch struct {
	position store.FetchPosition
	topic    signal.Topic
	waiter   *signal.Waiter
	fetches  map[chan struct{}]struct{}
}

// watches holds the positions at which fetches wait.
type watches struct {
	hub    *signal.Hub
	kicked chan struct{} // holds a token while announced may have elements

	mu  sync.Mutex // protects all and each watch; taken before the lock of the hub
	all map[store.FetchPosition]*positionWatch

	announcedMu sync.Mutex // protects announced; taken after the lock of the hub
	announced   map[*positionWatch]struct{}
}

func newWatches(hub *signal.Hub) *watches {
	return &watches{hub: hub, kicked: make(chan struct{}, 1), all: map[store.FetchPosition]*positionWatch{}, announced: map[*positionWatch]struct{}{}}
}

// join adds a fetch to the watches of its entries. found receives a token when one of them has
// something to read.
func (ws *watches) join(tenant uuid.UUID, entries []store.FetchEntry) (found <-chan struct{}, leave func()) {
	fetch, joined := make(chan struct{}, 1), make([]*positionWatch, 0, len(entries))
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, e := range entries {
		w := ws.watchAt(store.FetchPosition{Tenant: tenant, Queue: e.Queue, Partition: e.Partition, Offset: e.Offset, PartitionID: e.PartitionID})
		if _, twice := w.fetches[fetch]; !twice {
			w.fetches[fetch] = struct{}{}
			joined = append(joined, w)
		}
		// A write may have been announced and probed between the fetch's read and now (invariant lost-hints).
		ws.hub.Found(w.topic)
	}
	return fetch, func() { ws.leave(fetch, joined) }
}

// watchAt returns the watch of a position, and creates it if necessary. The caller holds ws.mu.
func (ws *watches) watchAt(p store.FetchPosition) *positionWatch {
	w := ws.all[p]
	if w != nil {
		return w
	}
	w = &positionWatch{position: p, fetches: map[chan struct{}]struct{}{}}
	// The hub wakes one waiter of a class, so each watch has its own.
	w.topic = signal.Topic{Tenant: p.Tenant, Queue: p.Queue, Partition: p.Partition, Class: fmt.Sprint(classPrefix, p.Offset, p.PartitionID)}
	w.waiter = ws.hub.Register(w.topic, signal.SleeperFunc(func() { ws.announce(w) }))
	ws.all[p] = w
	ws.announce(w) // take makes the waiter idle
	return w
}

func (ws *watches) leave(fetch chan struct{}, joined []*positionWatch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range joined {
		if delete(w.fetches, fetch); len(w.fetches) == 0 {
			w.waiter.Close()
			delete(ws.all, w.position)
		}
	}
}

// announce asks for a probe of a watch whose waiter is busy. It does not block.
func (ws *watches) announce(w *positionWatch) {
	ws.announcedMu.Lock()
	ws.announced[w] = struct{}{}
	ws.announcedMu.Unlock()
	wakeup.Send(ws.kicked)
}

// take returns the announced watches, or all of them. Their waiters become idle before the probe, so
// that an announcement during it causes another.
func (ws *watches) take(all bool) (due []*positionWatch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.announcedMu.Lock()
	announced := ws.announced
	ws.announced = map[*positionWatch]struct{}{}
	ws.announcedMu.Unlock()
	for w := range announced {
		if len(w.fetches) == 0 {
			continue
		}
		// Rest reports an announcement that arrived while the waiter was busy, which this probe covers.
		// One that arrives between the two calls leaves the waiter busy, so it gets the next probe.
		if covered := w.waiter.Rest(); covered && w.waiter.Rest() {
			ws.announce(w)
		}
		due = append(due, w)
	}
	if all {
		return slices.Collect(maps.Values(ws.all))
	}
	return due
}

// signal makes the fetches of a watch read again.
func (ws *watches) signal(w *positionWatch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for fetch := range w.fetches {
		wakeup.Send(fetch)
	}
}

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
