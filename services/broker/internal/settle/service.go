package settle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// ErrOverloaded rejects a request before it has changed anything.
var ErrOverloaded = limits.ErrOverloaded

// ErrUnavailable is returned, together with the results, if the database was unavailable and no
// item succeeded.
var ErrUnavailable = errors.New("database unavailable")

// DeadlineDefault is the default of Config.Deadline.
const DeadlineDefault = 10 * time.Second

// partialLeases is the capacity of Service.partial and Service.declined.
const partialLeases = 1024

// Store is the part of the store that a Service needs.
type Store interface {
	AckItems(ctx context.Context, a store.AckItems, wait time.Duration) (store.AckReport, error)
	AckShared(ctx context.Context, acks []store.AckItems, wait time.Duration) ([]store.AckReport, error)
	AckLate(ctx context.Context, at store.CursorKey, worker string, hashes [][16]byte, offsets []int64, wait time.Duration) (store.LateFailures, error)
	LeaseCompleted(ctx context.Context, at store.CursorKey, worker string, end *int64, hashes [][16]byte) (bool, error)
	FindLeases(ctx context.Context, workers []string) (map[string][]store.CursorKey, error)
	HasOtherTenants(ctx context.Context) (bool, error)
	OwnedPartitions(ctx context.Context, tenant uuid.UUID, partitions []uuid.UUID) ([]uuid.UUID, error)
	LeaseStates(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease) ([]string, error)
	ShortenLeases(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease, offsets []int64) ([]string, error)
	IsolateLease(ctx context.Context, tenant uuid.UUID, lease store.Isolation) (string, error)
	RenewCursors(ctx context.Context, worker string, seconds int, at []store.CursorKey, wait bool) (store.Renewal, error)
}

// Batches commits full batches. round.Runner implements it.
type Batches interface {
	Ack(ctx context.Context, batches []store.AckRow) ([]round.AckResult, error)
}

// Config holds the settings of a Service. Zero values take the defaults.
type Config struct {
	// Deadline is how long a request retries (default 10 s).
	Deadline time.Duration
	// Tenancy makes the service check that the partitions of a request belong to its tenant.
	Tenancy bool
	// Owners is the number of partitions whose tenant is cached (default 131,072).
	Owners int
}

// Deps are the dependencies of a Service.
type Deps struct {
	Store       Store
	Batches     Batches
	Registry    *Registry     // nil disables the registry
	Late        *LateResolver // if nil, only the registry can resolve messages older than the sidecar
	DeadLetters *Filer
	Admission   *limits.Admission
	Announcer   Announcer
	Forwarder   *peers.Forwarder    // may be nil
	Counters    *collector.Counters // nil disables counting
	Partitions  *queues.Partitions  // maps partitions to queues for Counters and Settings
	Settings    *queues.Settings    // nil disables encryption
	// Connected reports whether the broker has reached its database since it started. It may be nil.
	Connected func() bool
	Meter     metric.Meter
	Logger    *slog.Logger
}

// Service handles acknowledgements and lease renewals. It is safe for concurrent use.
type Service struct {
	Deps
	deadline time.Duration
	metrics  *metrics
	finder   *dbcall.Batcher[string, []store.CursorKey]
	sharer   *dbcall.Batcher[*attempt, struct{}]
	// partial holds the leases for which an ack was not a full batch. Their later acks cannot be
	// full batches either, so they skip that path.
	partial *lru.Cache[string, struct{}]
	// declined holds the leases for which forwarding an ack was useless.
	declined *lru.Cache[string, struct{}]
	// checksOwners is set if requests may name other tenants' partitions. owners maps partitions to
	// the tenants that the database has confirmed.
	checksOwners atomic.Bool
	owners       *lru.Cache[uuid.UUID, uuid.UUID]
	// failures limits the log rate during an outage. The metrics count every failure.
	failures rate.Sometimes
}

// New builds a Service.
func New(cfg Config, deps Deps) *Service {
	s := &Service{Deps: deps, deadline: cmp.Or(cfg.Deadline, DeadlineDefault), metrics: newMetrics(deps.Meter), failures: rate.Sometimes{Interval: time.Second}}
	s.partial, _ = lru.New[string, struct{}](partialLeases) // it fails only for a size below 1
	s.declined, _ = lru.New[string, struct{}](partialLeases)
	s.owners, _ = lru.New[uuid.UUID, uuid.UUID](cmp.Or(cfg.Owners, OwnersDefault))
	s.checksOwners.Store(cfg.Tenancy)
	s.finder = dbcall.NewBatcher(dbcall.Policy[string, []store.CursorKey]{Flush: s.findLeases})
	s.sharer = s.newSharer()
	return s
}

// Ack applies the acknowledgements of one request and returns one result for each, in request
// order. Groups of one partition, lease and consumer group succeed or fail independently. Once the
// request is admitted, a client that disconnects does not interrupt it.
//
// ErrOverloaded and the context's error come without results and mean that nothing was changed.
// ErrUnavailable comes with results.
func (s *Service) Ack(ctx context.Context, tenant uuid.UUID, req wire.AckRequest) ([]wire.AckResult, error) {
	results := make([]wire.AckResult, len(req.Items))
	for i := range req.Items {
		results[i].Index, results[i].TransactionID = i, req.Items[i].TransactionID
	}
	groups, err := s.ownGroups(ctx, tenant, results, join(split(req.Items, results), req.Items))
	switch {
	case err != nil && (errors.Is(err, ErrOverloaded) || ctx.Err() != nil):
		return nil, err
	case err != nil:
		s.logFailure(ctx, "check ownership", groups[0], err)
		for _, g := range groups {
			g.abort(results, err)
		}
		groups, err = nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	case len(groups) > 0:
		if err := s.forwardOrRun(ctx, tenant, req.Items, results, groups); err != nil {
			return nil, err
		}
		_, _ = s.keepFailed(ctx, tenant, req.Items, results) // the error is in the results
		err = unavailable(results, groups)
	}
	s.metrics.acknowledged(req.Items, results)
	s.count(results, groups)
	return results, err
}

// unavailable returns an error if the database failed a group and no item succeeded. That is the suspension
// of the tenant if nothing can have committed, and otherwise ErrUnavailable.
func unavailable(results []wire.AckResult, groups []*group) error {
	i := slices.IndexFunc(groups, func(g *group) bool { return g.err != nil && (dbcall.Unavailable(g.err) || sqlcall.Suspended(g.err)) })
	switch {
	case i < 0 || slices.ContainsFunc(results, func(r wire.AckResult) bool { return r.Success }):
		return nil
	case !slices.ContainsFunc(groups, func(g *group) bool { return g.unsure || dbcall.Unavailable(g.err) }):
		return groups[i].err
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, groups[i].err)
}

// request is the state of one call of Ack. Shared transactions write the results of their own groups.
type request struct {
	tenant   uuid.UUID
	items    []wire.AckItem
	results  []wire.AckResult
	deadline time.Time
	calls    dbcall.RetrySeries
	// cursorWait is how long a group in a transaction of its own waits for its cursor.
	cursorWait time.Duration
}

// forwardOrRun acknowledges the groups that no other broker takes. An error means that nothing was changed.
func (s *Service) forwardOrRun(ctx context.Context, tenant uuid.UUID, items []wire.AckItem, results []wire.AckResult, groups []*group) error {
	rest := s.forward(ctx, tenant, results, groups)
	if len(rest) == len(groups) && !anyUnsure(rest) {
		return s.run(ctx, tenant, items, results, rest)
	}
	if err := s.run(context.WithoutCancel(ctx), tenant, items, results, rest); err != nil {
		for _, g := range rest {
			g.abort(results, err)
		}
	}
	return nil
}

func anyUnsure(groups []*group) bool {
	return slices.ContainsFunc(groups, func(g *group) bool { return g.unsure })
}

// run acknowledges the groups in three steps: those that need hashes, the full batches, and then,
// by hash, the full batches that were rejected. Groups on the same cursor keep their order, because
// a group that shares its cursor is never treated as a full batch. The two steps by hash share a
// deadline, and an outage that lasts through the first step ends the request. Groups whose cursor is
// locked are repeated last, so that they do not delay the others.
func (s *Service) run(ctx context.Context, tenant uuid.UUID, items []wire.AckItem, results []wire.AckResult, groups []*group) error {
	full, rest := s.classify(groups)
	r := &request{tenant: tenant, items: items, results: results, deadline: time.Now().Add(s.deadline), cursorWait: dbcall.CursorWait}
	if err := s.byHash(ctx, r, rest); err != nil {
		s.putBack(full...)
		return err
	}
	defer s.repeatLocked(context.WithoutCancel(ctx), r, groups)
	if outage := r.calls.Outage(); outage != nil {
		for _, g := range full {
			s.fail(ctx, results, g, outage)
		}
		return nil
	}
	undone := full
	again, err := s.commit(ctx, tenant, results, full)
	if err == nil {
		undone = again
		err = s.byHash(context.WithoutCancel(ctx), r, again)
	}
	if err == nil || len(undone) == len(groups) && !anyUnsure(undone) {
		return err
	}
	for _, g := range undone {
		g.abort(results, err)
	}
	return nil
}

// byHash acknowledges groups, in shared transactions where it can. An error means that nothing was
// changed.
func (s *Service) byHash(ctx context.Context, r *request, groups []*group) error {
	together, alone := s.sharable(groups)
	left, err := s.share(ctx, r, together)
	if err != nil {
		return err
	}
	if alone = append(alone, left...); len(alone) == len(groups) {
		return s.oneByOne(ctx, r, alone)
	}
	if err := s.oneByOne(context.WithoutCancel(ctx), r, alone); err != nil {
		for _, g := range alone {
			g.abort(r.results, err)
		}
	}
	return nil
}

// oneByOne acknowledges each group in a transaction of its own, holding one admission slot.
func (s *Service) oneByOne(ctx context.Context, r *request, groups []*group) error {
	if len(groups) == 0 {
		return nil
	}
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return err
	}
	defer release()
	// A client that disconnects must not leave a group half done.
	work := context.WithoutCancel(ctx)
	var locked []*group
	for _, g := range groups {
		// Groups on the same cursor keep their order.
		if i := slices.IndexFunc(locked, g.sharesCursor); i >= 0 {
			g.abort(r.results, locked[i].err)
			continue
		}
		if s.runGroup(work, r, g); g.locked() {
			locked = append(locked, g)
		}
	}
	return nil
}

// repeatLocked repeats the groups whose cursor was locked, without a slot between the attempts. Those
// that remain at the deadline keep their error.
func (s *Service) repeatLocked(ctx context.Context, r *request, groups []*group) {
	if !slices.ContainsFunc(groups, (*group).locked) {
		return
	}
	_ = dbcall.WhileLocked(ctx, r.deadline, func(cursorWait time.Duration) error { // the errors are in the groups
		r.cursorWait = cursorWait
		locked := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return !g.locked() })
		if err := s.byHash(ctx, r, locked); err != nil || !slices.ContainsFunc(locked, (*group).locked) {
			return err
		}
		return sqlcall.ErrLocked
	})
}
