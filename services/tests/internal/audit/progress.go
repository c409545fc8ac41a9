package audit

import (
	"slices"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// latest holds the latest time that was noted under each name.
type latest struct {
	mu    sync.Mutex // protects times
	times map[string]time.Time
}

// expect adds a name for which nothing is noted yet.
func (l *latest) expect(name string) { l.note(name, time.Time{}) }

func (l *latest) note(name string, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.times == nil {
		l.times = map[string]time.Time{}
	}
	if !at.Before(l.times[name]) {
		l.times[name] = at
	}
}

// names returns the names whose time matches.
func (l *latest) names(match func(time.Time) bool) (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, at := range l.times {
		if match(at) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// AwaitProgress waits until every part of the load has completed work that began after the call. A
// message is complete when its ack is confirmed.
func (l *Load) AwaitProgress() {
	l.t.Helper()
	began := time.Now()
	require.EventuallyWithT(l.t, func(t *assert.CollectT) {
		assert.Empty(t, l.completed.names(began.After), "these make no progress")
	}, timeout, pause)
}

// ConfirmedSince names the clients that began a write after a time and were told that it has
// committed. A buffered push does not count.
func (l *Load) ConfirmedSince(since time.Time) []string { return l.confirmed.names(since.Before) }

// Buffered returns the number of pushes that went to a spool.
func (l *Load) Buffered() int64 { return l.buffered.Load() }

// arrivals lists the deliveries in the order of their arrival.
type arrivals struct {
	mu   sync.Mutex // protects list
	list []arrival
}

type arrival struct{ stored, delivered time.Time }

func (a *arrivals) note(stored time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.list = append(a.list, arrival{stored: stored, delivered: time.Now()})
}

// FirstDelivery returns how long after a time a consumer first received a message that was stored
// after it. Call AwaitProgress first.
func (l *Load) FirstDelivery(since time.Time) time.Duration {
	l.t.Helper()
	l.arrivals.mu.Lock()
	defer l.arrivals.mu.Unlock()
	i := slices.IndexFunc(l.arrivals.list, func(a arrival) bool { return a.stored.After(since) })
	require.NotEqual(l.t, -1, i, "nothing was delivered")
	return l.arrivals.list[i].delivered.Sub(since)
}
