// Package suspension knows which tenants are suspended, so that a broker can reject what the database never
// checks: reads, waiting pops, ephemeral queues and pushes into the spool. The database rejects all other
// writes itself (invariant suspended-tenants).
//
// The set is polled every second. A call of a tenant in the set waits for another read, so a resumption
// takes effect on all brokers at once.
package suspension

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

const (
	pollEvery = time.Second
	// KnownAfter is the time after which every broker that reaches the database knows of a suspension.
	KnownAfter = pollEvery + 250*time.Millisecond
	// readPause bounds the queries that the calls of suspended tenants cause.
	readPause = 20 * time.Millisecond
	// maxReadWait bounds how long such a call waits for a slow database.
	maxReadWait = time.Second
)

// Store reads the suspended tenants.
type Store interface {
	Suspensions(ctx context.Context, known string) (version string, tenants, erased []uuid.UUID, err error)
}

// Set is the suspended tenants at one time. It is never modified.
type Set struct {
	Version string
	Tenants map[uuid.UUID]bool
	// Erased holds those among them whose erasure has begun or ended.
	Erased map[uuid.UUID]bool
}

// NewSet returns the Set of some tenants.
func NewSet(version string, tenants []uuid.UUID) *Set {
	return &Set{Version: version, Tenants: setOf(tenants)}
}

func setOf(tenants []uuid.UUID) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(tenants))
	for _, tenant := range tenants {
		set[tenant] = true
	}
	return set
}

// Watch follows the suspended tenants. Check, Known and WhileActive treat a nil Watch as one without any.
type Watch struct {
	store     Store
	log       *slog.Logger
	listeners []func(was, is *Set)
	set       atomic.Pointer[Set]
	nextRead  atomic.Pointer[chan struct{}] // closed after the next read that has not begun yet
	kick      chan struct{}
	failing   atomic.Bool
	waits     sync.Map // the keys are *wait
}

// New returns a Watch in which no tenant is suspended.
func New(db Store, log *slog.Logger) *Watch {
	w := &Watch{store: db, log: log, kick: make(chan struct{}, 1)}
	w.set.Store(&Set{})
	w.nextRead.Store(new(make(chan struct{})))
	return w
}

// OnChange registers a function that runs after the set has changed. Call it before Start.
func (w *Watch) OnChange(fn func(was, is *Set)) { w.listeners = append(w.listeners, fn) }

// Assume supplies the set that holds until the first read. Call it before Start.
func (w *Watch) Assume(s *Set) {
	w.set.Store(s)
	w.failing.Store(true) // no call must wait for a read before the database is reached
}

// Current returns the set of the last read.
func (w *Watch) Current() *Set { return w.set.Load() }

// Known returns store.SuspendedError if the tenant was suspended at the last read. It does not block.
func (w *Watch) Known(tenant uuid.UUID) error {
	if w != nil && w.Current().Tenants[tenant] {
		return store.SuspendedError(tenant)
	}
	return nil
}

// Check is Known, but first asks the database whether a suspended tenant has been resumed.
func (w *Watch) Check(tenant uuid.UUID) error {
	if w.Known(tenant) == nil {
		return nil
	}
	w.Refresh()
	return w.Known(tenant)
}

// Refresh returns after a new read, or without one if the database is slow or away.
func (w *Watch) Refresh() {
	if w.failing.Load() {
		return
	}
	read := *w.nextRead.Load()
	select {
	case w.kick <- struct{}{}:
	default: // a read is already pending
	}
	select {
	case <-read:
	case <-time.After(maxReadWait):
	}
}

// Start reads the set before the first request. It ignores an error, because Run retries.
func (w *Watch) Start(ctx context.Context) error {
	w.read(ctx)
	return nil
}

// Run reads the set every second and for each Refresh, until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	every := time.NewTicker(pollEvery)
	defer every.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-every.C:
		case <-w.kick:
		}
		w.read(ctx)
		time.Sleep(readPause)
	}
}

func (w *Watch) read(ctx context.Context) {
	defer close(*w.nextRead.Swap(new(make(chan struct{}))))
	was := w.Current()
	version, tenants, erased, err := w.store.Suspensions(ctx, was.Version)
	if !w.failing.Swap(err != nil) && err != nil && ctx.Err() == nil {
		w.log.WarnContext(ctx, "suspended tenants cannot be read, keeping the previous ones", logging.Err(err))
	}
	if err != nil || version == was.Version {
		return
	}
	is := NewSet(version, tenants)
	is.Erased = setOf(erased)
	w.set.Store(is)
	w.endWaits()
	for _, changed := range w.listeners {
		changed(was, is)
	}
}
