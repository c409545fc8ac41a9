package deliver

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// The errors of a pop.
var (
	// ErrPool means that no database connection was available.
	ErrPool = errors.New("pool")
	// ErrFailed means that the claim failed or its messages cannot be read. Any lease that it took
	// expires.
	ErrFailed = errors.New("pop failed")
	// ErrOverloaded rejects a request before it claims anything.
	ErrOverloaded = limits.ErrOverloaded
)

// Route is the scope of a pop.
type Route int

// The routes.
const (
	Wildcard Route = iota // any partition of one queue
	Specific              // one partition
	Discover              // queues by namespace and task
	routes
)

// String returns the name of the route in metrics and logs.
func (r Route) String() string {
	return [routes]string{"wildcard", "specific", "discover"}[r]
}

// Request is one pop.
type Request struct {
	Tenant    uuid.UUID
	Route     Route
	Queue     string // Wildcard and Specific
	Partition string // Specific
	Query     wire.PopQuery
	// Encoder receives the messages. If it is nil, they are in Result.Messages.
	Encoder Encoder
	// ExtraWeight is what a wait costs the caller, as a number of pops of QUEEN_MAX_PARKED_POPS, or Uncounted.
	ExtraWeight int
	// Recheck repeats a rule of the caller after each wake-up, and an error ends the pop empty. It may be nil, and
	// must not block for the route Wildcard.
	Recheck func(context.Context, *Request) error
}

// Uncounted is the ExtraWeight of a pop whose caller limits its waits and charges their memory itself. It takes no
// place from clients, and needs none.
const Uncounted = -1

// Store is the part of the store that popping needs. DB implements it.
type Store interface {
	PopWildcard(ctx context.Context, queue string, p store.Pop) (store.PopResult, error)
	SeedNext(ctx context.Context) (more bool, err error)
	PopSpecific(ctx context.Context, queue, partition string, p store.Pop) (store.PopResult, error)
	PopDiscover(ctx context.Context, namespace, task string, p store.Pop) (store.PopResult, error)
	PopList(ctx context.Context, queue string, partitions []string, skipWindow bool, p store.Pop) (store.PopResult, error)
	ResolveConflation(ctx context.Context, tenant uuid.UUID, queue, group string, autoAck, asked bool) (conflates bool, err error)
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
	Cursor(ctx context.Context, partition uuid.UUID, group string) (committed int64, found bool, err error)
	BatchEnd(ctx context.Context, at store.CursorKey, worker string, count int) (end int64, ok bool, err error)
	UndoAutoAck(ctx context.Context, partition uuid.UUID, group, worker string, first, last int64) (bool, error)
	ReturnLeases(ctx context.Context, leases map[string][]store.CursorKey) ([]store.ReturnedLease, error)
	ProbePartitions(ctx context.Context, partitions []store.LaneGroup) ([]store.Probe, error)
	ProbeLabels(ctx context.Context, targets []store.PollTarget) ([]store.Probe, error)
	PopEstimate(ctx context.Context, tenant uuid.UUID, queue, group string, partitions, limit int) (int, error)
	PartitionHasPending(ctx context.Context, tenant uuid.UUID, queue, partition, group string) (bool, error)
	DiscoverHasPending(ctx context.Context, tenant uuid.UUID, namespace, task, group string) (bool, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Store      Store
	Reader     *segment.Reader
	Keys       *envelope.Keyring // nil if the broker has no encryption keys
	Admission  *limits.Admission
	Hub        *signal.Hub
	Partitions *queues.Partitions
	Settings   *queues.Settings
	// DeadLetters stores the messages that reach maxDeliveries.
	DeadLetters *settle.Filer
	// HotList finds partitions for queue-wide pops in memory.
	HotList *hotlist.List
	Calls   *dbcall.Recorder
	// Rounds makes the claims of the pops that the hot list serves.
	Rounds *round.Runner
	// Forwarder sends claims to the preferred broker. If it is nil, Packer is not needed.
	Forwarder *peers.Forwarder
	Packer    *segment.Packer
	Announcer *signal.Announcer
	// Registry remembers leased batches for their acks.
	Registry Registry
	// Replies lends the buffers of results. If it is nil, they are allocated.
	Replies *BufferPool
	// Decoding limits the memory of large segments being fetched and decoded. It may be nil.
	Decoding  *limits.Budget
	Counters  *collector.Counters // nil counts nothing
	Consumers *Consumers
	// Maintenance reports pop maintenance mode, in which pops return empty without querying the
	// database. WakeAll ends the parked ones.
	Maintenance func() bool
	// Suspensions ends the parked pops of a suspended tenant, after WakeTenants. It may be nil.
	Suspensions *limits.Suspensions
	IDs         *produce.IDs
	Meter       metric.Meter
	Logger      *slog.Logger
}

// Registry records the batch that was delivered from a partition under a lease. hashes has 16 bytes
// for each frame in delivery order, end is the last offset and lease is the lease's duration. The
// registry must not retain group or hashes. Keep records all partitions of the lease, for its renewals.
type Registry interface {
	Delivered(partition uuid.UUID, group, worker string, end int64, hashes []byte, lease time.Duration)
	Keep(worker string, partitions []settle.LeasedPartition, lease time.Duration)
}

// Service serves pops. It is safe for concurrent use.
type Service struct {
	Deps
	cfg       config.Flow
	metrics   *metrics
	rechecks  *rechecks
	groups    *groups
	conflicts conflicts
	samples   chan *sample  // those whose progress is to be read
	unscanned chan *group   // those whose ring is to be rescanned
	unseeded  chan struct{} // signals that a group's cursors are still to be created
	segments  *segments
	sizes     *lru.Cache[source, sizes]
	scratch   sync.Pool // *decoding
	ends      batchEnds
	parked    atomic.Int64
	peerPops  atomic.Int64 // pops of other brokers that this one serves
	unused    *dbcall.Batcher[unusedLease, struct{}]
	extra     atomic.Int64 // what counts against QUEEN_MAX_PARKED_POPS besides the parked pops

	// crowded is closed and replaced whenever a request begins to wait beyond the roomy share.
	crowded atomic.Pointer[chan struct{}]
}

// New builds a Service.
func New(cfg config.Flow, deps Deps) *Service {
	s := &Service{
		Deps: deps, cfg: cfg, scratch: sync.Pool{New: func() any { return new(decoding) }},
		groups: newGroups(), segments: newSegments(int64(cfg.SegmentCacheMB) << 20), rechecks: newRechecks(cfg, deps.Hub),
		unseeded: make(chan struct{}, 1), samples: make(chan *sample, dueSamples), unscanned: make(chan *group, maxSeeding),
	}
	s.crowded.Store(new(make(chan struct{})))
	s.metrics, s.conflicts.Every = newMetrics(deps.Meter, s), conflictLogEvery
	s.sizes, _ = lru.New[source, sizes](sizedSources) // it fails only for a size below 1
	s.unused = dbcall.NewBatcher(dbcall.Policy[unusedLease, struct{}]{Flush: s.returnLeases})
	deps.Hub.Listen(s.announce)
	deps.Forwarder.OnLostLeases(s.returnLost)
	return s
}

// Waiting returns the number of parked pops.
func (s *Service) Waiting() int { return int(s.parked.Load()) }

// Waiters is like Waiting, but includes the pops of other brokers that this one has to wake.
func (s *Service) Waiters() int { return int(s.parked.Load() + s.peerPops.Load()) }

// Run does the background work of pops until ctx ends: the creation of missing rings and cursors, and the measurements
// of autopilot.
func (s *Service) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.runCursors(ctx) })
	wg.Go(func() { s.runSamples(ctx) })
	for range seeders {
		wg.Go(func() { s.runSeeds(ctx) })
	}
	wg.Wait()
	return nil
}

// Reset drops what the service remembers of the database.
func (s *Service) Reset() {
	s.segments.reset()
	s.groups.reset()
}

// Close ends every parked pop, present and future, with an empty response.
func (s *Service) Close() {
	s.Hub.Close()
	s.releaseGroups()
	s.Forwarder.WakeAll()
}

// WakeAll makes every parked pop check again.
func (s *Service) WakeAll() {
	s.Hub.WakeAll()
	s.releaseGroups()
	s.Forwarder.WakeAll()
}

// WakeTenants makes at least the parked pops of some tenants check again.
func (s *Service) WakeTenants(tenants map[uuid.UUID]bool) {
	s.Hub.WakeTenants(tenants)
	s.releaseGroups()
	s.Forwarder.WakeAll() // these ask a hot list, not the database
}

// releaseGroups ends the waits in the groups whose pops may no longer wait.
func (s *Service) releaseGroups() {
	for _, g := range s.groups.all() {
		g.mu.Lock()
		g.releaseClosed()
		g.mu.Unlock()
	}
}

// recheckInterval returns the wait before the next re-check after n empty ones.
func recheckInterval(c config.Flow, n int) time.Duration {
	if n < quickRechecks {
		return min(c.InitialInterval, c.MaxInterval)
	}
	grown := float64(c.InitialInterval) * float64(n+1) * 2
	return time.Duration(min(grown, float64(c.MaxInterval)))
}

// Some clients use the same 30 s for their own request timeout and for the wait that they ask for.
// Responding slightly early saves them a broken connection.
const (
	longPoll   = 20 * time.Second
	earlyReply = 250 * time.Millisecond
)

func waitFor(timeout time.Duration) time.Duration {
	if timeout >= longPoll {
		return timeout - earlyReply
	}
	return timeout
}

// Message is a delivered message. Its lease is that of its Result.
type Message struct {
	wire.PopMessage // ids, offset, headers and payload
	wire.PopTail    // partition, time and attempt
}

// Result is the outcome of a pop. It is nil if there is nothing to deliver or to report. A Result
// without messages reports the group's conflation policy, or Paused.
type Result struct {
	wire.PopHeader
	Paused bool   // pop maintenance ended a request for conflation
	Buffer Buffer // the output of Request.Encoder, or the memory of Messages

	messages []Message
}

// Messages returns the messages of a request without an Encoder, in the order of delivery. Their
// payloads and headers are valid until Release.
func (r *Result) Messages() []Message {
	if r == nil {
		return nil
	}
	return r.messages
}

// Release returns the memory of the result to the budget. It does not end the lease.
func (r *Result) Release() {
	if r != nil {
		r.Buffer.Release()
	}
}

// Encoder writes messages in the caller's format while their segment is decoded, so that no payload
// is copied on its way to the caller. It runs in an admission slot and must not block.
type Encoder interface {
	// Append appends a message, which is valid only during the call. If the partition then turns out
	// to be damaged, its output is removed from dst.
	Append(dst []byte, r *Result, m *Message) []byte
	// Finish follows the last message, when r is complete. It is not called if there is none.
	Finish(dst []byte, r *Result) []byte
}

// keepMessages is the default Encoder, which fills Result.Messages.
type keepMessages struct{}

func (keepMessages) Append(dst []byte, r *Result, m *Message) []byte {
	kept := *m
	kept.TransactionID, kept.ProducerSub = strings.Clone(m.TransactionID), strings.Clone(m.ProducerSub)
	dst = Keep(dst, &kept.Data, &kept.Headers)
	r.messages = append(r.messages, kept)
	return dst
}

// Finish points all messages at the final buffer, which may have moved as it grew.
func (keepMessages) Finish(dst []byte, r *Result) []byte {
	dst = dst[:0]
	for i := range r.messages {
		dst = Keep(dst, &r.messages[i].Data, &r.messages[i].Headers)
	}
	return dst
}

// CountAsParked counts a waiting fetch, or a waiting pop of an ephemeral queue, as n pops against
// QUEEN_MAX_PARKED_POPS. It returns false if they do not fit. One request can always wait alone. Waiting
// does not include such requests, because they need no poll.
func (s *Service) CountAsParked(n int) bool {
	if taken := s.extra.Add(int64(n)) + s.parked.Load(); taken > int64(max(s.cfg.MaxParked, n)) {
		s.UncountAsParked(n)
		return false
	}
	s.signalCrowded()
	return true
}

// RoomyShare is the part of QUEEN_MAX_PARKED_POPS, as a divisor, up to which waiting pops may keep their handlers. A
// handler takes about four times the memory of a parked pop, so they stay well within the allowance of all.
const RoomyShare = 8

// Crowded returns a channel that is closed once the waiting requests exceed the roomy share, which may be at once.
func (s *Service) Crowded() <-chan struct{} {
	defer s.signalCrowded()
	return *s.crowded.Load()
}

func (s *Service) signalCrowded() {
	if s.parked.Load()+s.extra.Load() > int64(s.cfg.MaxParked/RoomyShare) {
		close(*s.crowded.Swap(new(make(chan struct{}))))
	}
}

// UncountAsParked undoes a successful CountAsParked.
func (s *Service) UncountAsParked(n int) { s.extra.Add(-int64(n)) }

// DB is the Store of a broker.
type DB struct {
	*store.Store
	Pool *pgdb.DB
}

// ProbeLabels implements Store.
func (db DB) ProbeLabels(ctx context.Context, targets []store.PollTarget) ([]store.Probe, error) {
	const query = `SELECT p.r_pending, p.r_held, COALESCE(p.r_due_us, 0) * interval '1 microsecond'
		FROM unnest($1::uuid[], $2::text[], $3::text[], $4::text[]) WITH ORDINALITY AS t (tenant, grp, namespace, task, n)
		CROSS JOIN LATERAL queen.log_probe_discovery_v1(t.namespace, t.task, t.grp, t.tenant) AS p ORDER BY t.n`
	var tenants []uuid.UUID
	var groups, namespaces, tasks []string
	for _, t := range targets {
		tenants, groups = append(tenants, t.Tenant), append(groups, t.Group)
		namespaces, tasks = append(namespaces, t.Namespace), append(tasks, t.Task)
	}
	return sqlcall.Rows[store.Probe](ctx, sqlcall.ForAll(db.Pool), "probe "+Discover.String(), query, tenants, groups, namespaces, tasks)
}
