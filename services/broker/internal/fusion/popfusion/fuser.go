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

// Key says which pops may share a transaction.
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
	// Shared says that other brokers claim for the group, too.
	Shared bool
	// Waited is how long the request has been at this broker.
	Waited time.Duration
	// Board names the partition, or reports false when there is none left. It is called
	// at most once, before Do returns, from another goroutine.
	Board func() (store.PopClaim, bool)
	// MaxStoredBytes is read after Board. The claims of one call add theirs up to its
	// store.MultiPop.MaxStoredBytes. It may be nil.
	MaxStoredBytes *int64
}

// State is what became of a claim.
type State int

// The states.
const (
	NoPartition State = iota // Board knew none
	Missed                   // the shared claim had nothing to say about the partition
	Served
)

// Outcome is a State, with what was claimed when it is Served.
type Outcome struct {
	State  State
	Served store.PopServed
}

// ErrOverloaded refuses what claimed nothing.
var ErrOverloaded = admission.ErrOverloaded

// Store is the part of the store that fusion needs.
type Store interface {
	PopMulti(ctx context.Context, m store.MultiPop) ([]store.PopServed, error)
}

// Config holds the settings of a Fuser. Zero values take the defaults.
type Config struct {
	// MaxClaims is the most pops of one flight (default 64).
	MaxClaims int
	// MaxPace bounds the interval between departures (default 20 ms). Negative:
	// every departure is immediate.
	MaxPace time.Duration
}

// Defaults of Config.
const (
	MaxClaimsDefault = 64
	MaxPaceDefault   = 20 * time.Millisecond

	// paceFactor is the interval between departures in durations of a call: a group
	// that reads crumbs has a call under way for a tenth of the time at most. Measured
	// at 8,000 single messages a second over 8 partitions, 4 cost 9 us more of processor
	// time for each message, for a median latency of 14 in place of 16 ms.
	paceFactor = 10
	// settled is after how many calls without a full batch a single one does not end the
	// pace: it has mostly left a crumb.
	settled = 2
	// behindPaces is how many of the longest intervals a partition has to have been ready for its
	// group to be behind: what it reads are crumbs, but there are many.
	behindPaces = 4
	// stuckAfter is several times the slowest ordinary commit.
	stuckAfter = 100 * time.Millisecond
	// timeout bounds the repeats of an aborted claim.
	timeout = 2 * time.Second
	// maxBytes bounds the decoded bytes of one flight, which are in memory at once
	// (design rule 15).
	maxBytes = 32 << 20
	// A group of which backoffAfter flights in a row have missed goes alone, for minBackoff to
	// maxBackoff.
	minBackoff   = 10 * time.Millisecond
	maxBackoff   = time.Second
	backoffAfter = 4
	// maxGroups bounds the groups of which the pace is remembered.
	maxGroups = 16384
)

// Deps are what a Fuser works with.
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

// group finds the group. One that is forgotten while it is in use merely shares
// less.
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

// Fuses says whether claims of the group are worth sharing at the moment.
func (f *Fuser) Fuses(k Key) bool {
	if f == nil {
		return false
	}
	s := f.group(k)
	s.mu.Lock()
	defer s.mu.Unlock()
	return !time.Now().Before(s.aloneUntil)
}

// Do claims one partition together with others. An error means that nothing was claimed,
// unless it is ambiguous.
func (f *Fuser) Do(ctx context.Context, k Key, c Claim) (Outcome, error) {
	leave, err := f.Admission.Enter(ctx, admission.Pop)
	if err != nil {
		return Outcome{}, err
	}
	defer leave()
	return f.group(k).shared.Do(ctx, c, f.Admission.Patience())
}

// Pace waits for the departure of a pop that goes alone. Call landed, exactly once,
// with what it delivered and what it had asked for; 0 of 0 says nothing.
func (f *Fuser) Pace(ctx context.Context, k Key) (landed func(took, want int), err error) {
	if f == nil {
		return func(int, int) {}, nil
	}
	g := f.group(k)
	if _, err := g.alone.Do(ctx, Claim{}, nil); err != nil {
		return nil, err
	}
	started := time.Now()
	return func(took, want int) {
		if want > 0 {
			g.throttle(time.Since(started), took >= want)
		}
	}, nil
}
