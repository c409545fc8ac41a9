package popfusion

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// Key identifies the pops that may share a transaction.
type Key struct {
	Tenant       uuid.UUID
	Queue, Group string
	AutoAck      bool
}

// Claim is one pop of one partition.
type Claim struct {
	// Want is how many messages it asks for.
	Want int
	// Age is how long the oldest partition of the group has been ready.
	Age time.Duration
	// Choose names the partition, or reports false when there is none left. It is called
	// at most once, before Do returns, from another goroutine.
	Choose func() (store.PopClaim, bool)
	// MaxStoredBytes is read after Choose and added to the call's store.MultiPop.MaxStoredBytes. It
	// may be nil.
	MaxStoredBytes *int64
}

// State is the result of a claim.
type State int

// The states.
const (
	NoPartition State = iota // Choose had no partition
	Missed                   // the shared claim returned nothing for the partition
	Served
)

// Outcome is a State, with the claimed messages if it is Served.
type Outcome struct {
	State  State
	Served store.PopServed
}

// ErrOverloaded rejects a pop before it claims anything.
var ErrOverloaded = admission.ErrOverloaded

// Store is the part of the store that fusion needs.
type Store interface {
	PopMulti(ctx context.Context, m store.MultiPop) ([]store.PopServed, error)
}

// Config holds the settings of a Fuser. Zero values take the defaults.
type Config struct {
	// MaxClaims limits the pops of one batch (default 64).
	MaxClaims int
	// MaxPace limits the interval between calls (default 20 ms). A negative value switches the
	// throttle off.
	MaxPace time.Duration
}

// Defaults of Config.
const (
	MaxClaimsDefault = 64
	MaxPaceDefault   = 20 * time.Millisecond

	// paceFactor is the interval between calls, in durations of a call. A group with small batches
	// thus has a call running for at most a tenth of the time. A lower factor costs processor time
	// and gains little latency.
	paceFactor = 10
	// After settled calls without a full batch, one full batch does not end the throttle, because
	// it usually leaves only a few messages.
	settled = 2
	// A group is behind, and not throttled, once a partition has been ready for behindPaces times
	// MaxPace. Its batches are small, but there are many of them.
	behindPaces = 4
	// stuckAfter is several times the slowest ordinary commit.
	stuckAfter = 100 * time.Millisecond
	// timeout limits the retries of an aborted claim.
	timeout = 2 * time.Second
	// maxBytes limits the decoded bytes of one batch, which are in memory at once (invariant
	// byte-bounds).
	maxBytes = 32 << 20
	// After backoffAfter batches in a row have missed, a group claims without sharing for between
	// minBackoff and maxBackoff.
	minBackoff   = 10 * time.Millisecond
	maxBackoff   = time.Second
	backoffAfter = 4
	// maxGroups limits the groups whose throttle is remembered.
	maxGroups = 16384
)

// Deps holds the dependencies of a Fuser.
type Deps struct {
	Store     Store
	Admission *admission.Gate
	Batches   *dbcall.Recorder
	Meter     metric.Meter
}

// Fuser lets pops share transactions. It is safe for concurrent use.
type Fuser struct {
	Deps
	cfg     Config
	metrics *metrics
	groups  *lru.Cache[Key, *group]
}

// New builds a Fuser. It fails only when an instrument cannot be created.
func New(cfg Config, deps Deps) (*Fuser, error) {
	f := &Fuser{Deps: deps, cfg: Config{
		MaxClaims: cmp.Or(cfg.MaxClaims, MaxClaimsDefault), MaxPace: max(cmp.Or(cfg.MaxPace, MaxPaceDefault), 0),
	}}
	var err error
	if f.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, fmt.Errorf("create pop fusion metrics: %w", err)
	}
	if f.groups, err = lru.New[Key, *group](maxGroups); err != nil {
		return nil, fmt.Errorf("create the groups of pop fusion: %w", err)
	}
	return f, nil
}

// group returns the state of a consumer group. If it is evicted while in use, its pops merely share
// fewer calls.
func (f *Fuser) group(k Key) *group {
	if s, ok := f.groups.Get(k); ok {
		return s
	}
	k.Queue, k.Group = strings.Clone(k.Queue), strings.Clone(k.Group)
	s := newGroup(f, k)
	if other, existed, _ := f.groups.PeekOrAdd(k, s); existed {
		return other
	}
	return s
}

// Fuses reports whether the group's claims are currently worth sharing.
func (f *Fuser) Fuses(k Key) bool {
	if f == nil {
		return false
	}
	s := f.group(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	return !time.Now().Before(s.aloneUntil)
}

// Throttles reports whether the group's claims are currently delayed.
func (f *Fuser) Throttles(k Key) bool {
	if f == nil {
		return false
	}
	s := f.group(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	return f.Admission.Delay(s.interval) > 0
}

// Do claims one partition together with others. An error means that nothing was claimed,
// unless it is ambiguous.
func (f *Fuser) Do(ctx context.Context, k Key, c Claim) (Outcome, error) {
	leave, err := f.Admission.Enter(ctx, admission.Pop)
	if err != nil {
		return Outcome{}, err
	}
	defer leave()
	return f.group(k).shared.Do(ctx, c, f.Admission.Timeout())
}

// Pace throttles a pop that claims alone. Of c, it reads only Age. Call done exactly once,
// with the number of messages that the pop delivered and that it wanted. A call with 0 and 0 is ignored.
func (f *Fuser) Pace(ctx context.Context, k Key, c Claim) (done func(took, want int), err error) {
	if f == nil {
		return func(int, int) {}, nil
	}
	g := f.group(k)
	if _, err := g.alone.Do(ctx, c, nil); err != nil {
		return nil, err
	}
	started := time.Now()
	return func(took, want int) {
		if want > 0 {
			g.throttle(time.Since(started), took >= want)
		}
	}, nil
}
