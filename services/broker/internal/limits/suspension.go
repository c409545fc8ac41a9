package limits

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	pollEvery = time.Second
	// SuspensionKnownAfter is the time after which every broker that reaches the database knows of a suspension.
	SuspensionKnownAfter = pollEvery + 250*time.Millisecond
	// readPause bounds the queries that the calls of suspended tenants cause.
	readPause = 20 * time.Millisecond
	// maxReadWait bounds how long such a call waits for a slow database.
	maxReadWait = time.Second
)

// Suspended is the suspended tenants at one time. It is never modified.
type Suspended struct {
	Version string
	Tenants map[uuid.UUID]bool
	// Erased holds those among them whose erasure has begun or ended.
	Erased map[uuid.UUID]bool
}

// NewSuspended returns a set of suspended tenants.
func NewSuspended(version string, tenants []uuid.UUID) *Suspended {
	return &Suspended{Version: version, Tenants: setOf(tenants)}
}

func setOf(tenants []uuid.UUID) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(tenants))
	for _, tenant := range tenants {
		set[tenant] = true
	}
	return set
}

// Suspensions follows the suspended tenants. Check, Known and WhileActive treat a nil Suspensions as one without any.
type Suspensions struct {
	store     Database
	log       *slog.Logger
	listeners []func(was, is *Suspended)
	set       atomic.Pointer[Suspended]
	poll      *wakeup.Poll
	failing   atomic.Bool
	waits     sync.Map // the keys are *wait
}

// NewSuspensions returns Suspensions in which no tenant is suspended.
func NewSuspensions(db Database, log *slog.Logger) *Suspensions {
	w := &Suspensions{store: db, log: log, poll: wakeup.NewPoll()}
	w.set.Store(&Suspended{})
	return w
}

// OnChange registers a function that runs after the set has changed. Call it before Start.
func (w *Suspensions) OnChange(fn func(was, is *Suspended)) { w.listeners = append(w.listeners, fn) }

// Assume supplies the set that holds until the first read. Call it before Start.
func (w *Suspensions) Assume(s *Suspended) {
	w.set.Store(s)
	w.failing.Store(true) // no call must wait for a read before the database is reached
}

// Current returns the set of the last read.
func (w *Suspensions) Current() *Suspended { return w.set.Load() }

// Known returns sqlcall.SuspendedError if the tenant was suspended at the last read. It does not block.
func (w *Suspensions) Known(tenant uuid.UUID) error {
	if w != nil && w.Current().Tenants[tenant] {
		return sqlcall.SuspendedError(tenant)
	}
	return nil
}

// Check is Known, but first asks the database whether a suspended tenant has been resumed.
func (w *Suspensions) Check(tenant uuid.UUID) error {
	if w.Known(tenant) == nil {
		return nil
	}
	w.Refresh()
	return w.Known(tenant)
}

// Refresh returns after a new read, or without one if the database is slow or away.
func (w *Suspensions) Refresh() {
	if w.failing.Load() {
		return
	}
	read := w.poll.Next()
	w.poll.Kick()
	select {
	case <-read:
	case <-time.After(maxReadWait):
	}
}

// Start reads the set before the first request.
func (w *Suspensions) Start(ctx context.Context) error { return w.read(ctx) }

// Run reads the set every second and for each Refresh, until ctx ends.
func (w *Suspensions) Run(ctx context.Context) error {
	w.poll.Run(ctx, pollEvery, func(ctx context.Context) time.Duration {
		_ = w.read(ctx)
		return readPause
	})
	return nil
}

func (w *Suspensions) read(ctx context.Context) error {
	was := w.Current()
	version, tenants, erased, err := w.store.Suspensions(ctx, was.Version)
	if !w.failing.Swap(err != nil) && err != nil && ctx.Err() == nil {
		w.log.WarnContext(ctx, "suspended tenants cannot be read, keeping the previous ones", logging.Err(err))
	}
	if err != nil || version == was.Version {
		return err
	}
	is := NewSuspended(version, tenants)
	is.Erased = setOf(erased)
	w.set.Store(is)
	w.endWaits()
	for _, changed := range w.listeners {
		changed(was, is)
	}
	return nil
}

// wait is a request that waits for messages. It must end with its tenant's suspension, so that its client
// follows the tenant to another cell.
type wait struct {
	tenant uuid.UUID
	cancel context.CancelCauseFunc
}

// WhileActive returns a context that also ends when the tenant is suspended, with sqlcall.SuspendedError as its cause.
func (w *Suspensions) WhileActive(ctx context.Context, tenant uuid.UUID) (context.Context, context.CancelFunc) {
	if w == nil {
		return context.WithCancel(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	one := &wait{tenant, cancel}
	w.waits.Store(one, nil)
	w.endIfSuspended(one)
	return ctx, func() {
		w.waits.Delete(one)
		cancel(nil)
	}
}

func (w *Suspensions) endWaits() {
	for one := range w.waits.Range {
		w.endIfSuspended(one.(*wait))
	}
}

func (w *Suspensions) endIfSuspended(one *wait) {
	if err := w.Known(one.tenant); err != nil {
		one.cancel(err)
	}
}
