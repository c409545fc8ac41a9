package pushfusion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/settings"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// ErrOverloaded is the error of a part that waited too long for a bundle. None of its messages were
// stored.
var ErrOverloaded = admission.ErrOverloaded

// These limit one database call.
const (
	// MaxBundleBytes limits the blobs of a bundle (invariant byte-bounds). Parts are admitted by
	// their uncompressed size. A larger part is written alone, and in pieces if its blob is also
	// larger. Only the blob of a single message can exceed the limit.
	MaxBundleBytes = 8 << 20
	// MaxSegmentMessages is the size at which a segment accepts no further part.
	MaxSegmentMessages = 10_000
)

// Defaults of Config.
const (
	ShardsDefault    = 8
	BundleMaxDefault = 128
	AloneDefault     = 8
)

// slowBundle is how long ready partitions wait for a running bundle. A bundle that is being retried
// or split must not hold them up.
const slowBundle = 50 * time.Millisecond

// partsAtOnce limits the parts of one request that wait in the shards. A shard writes partitions in
// order of arrival, so other requests wait behind at most that many.
const partsAtOnce = 1024

// rememberedPartitions bounds the partition ids that are remembered: about 5 MB.
const rememberedPartitions = 32 << 10

// Store is the part of the store that fusion needs.
type Store interface {
	PushBundle(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
}

// Announcer is notified of committed messages.
type Announcer interface {
	Pushed(tenant uuid.UUID, queue, partition string, count int)
}

// Marks provides dedup watermarks. dedup.Cache implements it.
type Marks interface {
	// TryMark returns the watermark for the hashes of one segment, if it is in memory.
	TryMark(partition Key, hashes []byte) (dedup.Mark, bool)
	// Refresh reads the states of several partitions at once, after which most need no further read.
	Refresh(ctx context.Context, partitions []Key)
	// Mark also loads the window if necessary, which can take seconds.
	Mark(ctx context.Context, partition Key, hashes []byte) dedup.Mark
	// Wrote records a committed segment.
	Wrote(partition Key, id uuid.UUID, base int64, createdAt time.Time, hashes []byte)
}

// Key names one partition.
type Key = dedup.Partition

// Config holds the settings of a Fuser. Zero values take the defaults.
type Config struct {
	// Shards divides the queues (default 8, QUEEN_V2_FUSION_SHARDS).
	Shards int
	// MaxInflight limits the concurrent bundles of one shard (default: the number of processors,
	// QUEEN_V2_FUSION_MAX_INFLIGHT).
	MaxInflight int
	// BundleMax limits the partitions of one bundle (default 128, QUEEN_V2_BUNDLE_MAX).
	BundleMax int
	// Alone limits the locked partitions that are written outside bundles (default 8). The same
	// number may be written alone for other reasons.
	Alone int
	// MaxGather is how long a busy shard may linger for more requests after a bundle
	// (QUEEN_V2_FUSION_GATHER_MS). 0 switches lingering off.
	MaxGather time.Duration
}

// Deps holds the dependencies of a Fuser.
type Deps struct {
	Store     Store
	Finder    Finder
	Settings  *settings.Cache
	Packer    *segment.Packer
	Reader    *segment.Reader
	Admission *admission.Gate
	Announcer Announcer
	// LocalAnnouncer gets the forwarded messages. The broker that forwarded them tells the other brokers.
	LocalAnnouncer Announcer
	// Stored is told of each transaction whose messages go to the announcers. It may be nil.
	Stored func(store.KnownPush)
	// Peers returns the number of other brokers that share the queues. It may be nil.
	Peers   func() int
	Marks   Marks // if nil, the database checks the whole window
	Batches *dbcall.Recorder
	Meter   metric.Meter
	Logger  *slog.Logger
}

// Fuser stores parts. It is safe for concurrent use.
type Fuser struct {
	Deps
	cfg     Config
	seed    maphash.Seed
	shards  []shard
	held    chan struct{} // one token per locked partition that is written alone
	apart   chan struct{} // the same for cold or rejected ones, which must not wait behind those
	seen    *lru.Cache[partitionHash, uuid.UUID]
	metrics *metrics
	frames  framePool
	// failures keeps an outage from filling the log; the metrics count them all.
	failures rate.Sometimes
	summary  summary
}

// New builds a Fuser.
func New(cfg Config, deps Deps) (*Fuser, error) {
	cfg.Shards = cmp.Or(cfg.Shards, ShardsDefault)
	cfg.MaxInflight = cmp.Or(cfg.MaxInflight, runtime.GOMAXPROCS(0))
	cfg.BundleMax = cmp.Or(cfg.BundleMax, BundleMaxDefault)
	cfg.Alone = cmp.Or(cfg.Alone, AloneDefault)
	f := &Fuser{
		Deps: deps, cfg: cfg, seed: maphash.MakeSeed(), shards: make([]shard, cfg.Shards),
		held: make(chan struct{}, cfg.Alone), apart: make(chan struct{}, cfg.Alone),
		failures: rate.Sometimes{Interval: time.Second},
		summary:  summary{every: rate.Sometimes{Interval: summaryInterval}},
	}
	if f.Marks == nil {
		f.Marks = (*dedup.Cache)(nil)
	}
	for i := range f.shards {
		f.shards[i].partitions = make(map[Key]*partition)
	}
	var err error
	if f.seen, err = lru.New[partitionHash, uuid.UUID](rememberedPartitions); err != nil {
		return nil, fmt.Errorf("create the cache of partition ids: %w", err)
	}
	if f.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, fmt.Errorf("create fusion metrics: %w", err)
	}
	return f, nil
}

// Part is the messages that one request adds to one partition, in order.
type Part struct {
	Key
	Messages []Message
	// Minted means that every transaction id was generated for this request.
	Minted bool
	// Deadline is the time after which no retry starts.
	Deadline time.Time
	// Origin is set on all parts of a request that another broker has forwarded.
	Origin *Origin

	bytes int
	owner *request
}

// Outcome is the result of pushing a message.
type Outcome uint8

// The outcomes.
const (
	Pending Outcome = iota
	Queued
	Duplicate
	Failed
	// Buffered is set by the disk spool, never by a Fuser.
	Buffered
)

// Message is one message and, once Push has returned, its result.
type Message struct {
	Frame   segment.Frame
	Outcome Outcome
	// Original is the message id that a duplicate repeats, or zero if that message can no longer be
	// read.
	Original uuid.UUID
	Err      error // set if the outcome is Failed
	// Fence is the fence of an attempt that may have stored the message, or 0.
	Fence int64

	owner   *request
	follows *Message // has the same transaction id and came first
}

// Unsure reports whether the message may be stored although it has failed.
func (m *Message) Unsure() bool { return m.Fence != 0 }

// request tracks the parts of one request.
type request struct {
	ctx    context.Context // has the values of the request's context, and ends only if the push is abandoned
	span   trace.Span      // the request's span; nil if it is not recorded
	left   atomic.Int32    // parts without an outcome
	stored atomic.Int32    // parts that have not failed
	done   chan struct{}
	origin *Origin
	shards int // in use when it arrived
}

// finish counts one part of shard s as finished.
func (b *request) finish(s *shard) {
	if b.left.Add(-1) == 0 {
		s.responding()
		close(b.done)
	}
}

// Push stores the parts of one request and returns when every message has an outcome. The parts
// must have distinct partitions. Cancelling ctx has no effect.
func (f *Fuser) Push(ctx context.Context, parts []Part) {
	f.PushUntil(context.WithoutCancel(ctx), parts)
}

// PushUntil is Push, but stops waiting and retrying and interrupts its statements when ctx ends.
// Requests share transactions, so the contexts of all concurrent calls must end together.
func (f *Fuser) PushUntil(ctx context.Context, parts []Part) {
	if len(parts) <= partsAtOnce {
		f.pushTogether(ctx, parts)
		return
	}
	timeout := f.Admission.Timeout()
	for some := range slices.Chunk(parts, partsAtOnce) {
		select {
		case <-timeout: // nothing was stored for that long: see await
			for i := range some {
				some[i].fail(ErrOverloaded)
			}
		default:
			if f.pushTogether(ctx, some) {
				timeout = f.Admission.Timeout()
			}
		}
	}
}

// pushTogether enqueues parts at once, waits for their outcomes and reports whether any
// was stored.
func (f *Fuser) pushTogether(ctx context.Context, parts []Part) (stored bool) {
	if len(parts) == 0 {
		return false
	}
	// A client that batches keeps the database busy with a few requests.
	if others := len(parts) - 1; others > 0 {
		f.Admission.AddLoad(others)
		defer f.Admission.AddLoad(-others)
	}
	b := &request{ctx: ctx, span: dbcall.RecordedSpan(ctx), done: make(chan struct{}), origin: parts[0].Origin, shards: f.shardsInUse()}
	b.left.Store(int32(len(parts)))
	for rest := parts; len(rest) > 0; {
		rest = f.enqueue(b, rest)
	}
	f.await(b, parts)
	return b.stored.Load() > 0
}

// enqueue adds the leading parts that belong to one shard, and returns the rest.
func (f *Fuser) enqueue(b *request, parts []Part) (rest []Part) {
	s := f.shardOf(b, parts[0].Queue)
	for ; len(parts) > 0 && f.shardOf(b, parts[0].Queue) == s; parts = parts[1:] {
		p := &parts[0]
		p.owner = b
		for m := range p.Messages {
			p.Messages[m].owner = b
			p.bytes += p.Messages[m].Frame.Size()
		}
		s.add(p)
	}
	s.arrive()
	f.start(s)
	return parts
}

// await waits for the outcomes. If nothing was stored for admission's MaxWait, it withdraws the
// parts that no bundle has taken, so that an outage does not fail them one bundle at a time.
func (f *Fuser) await(b *request, parts []Part) {
	for stored := b.stored.Load(); ; {
		select {
		case <-b.done:
			return
		case <-f.Admission.Timeout():
		case <-b.ctx.Done():
		}
		now := b.stored.Load()
		if now == stored {
			f.withdraw(b, parts)
			<-b.done
			return
		}
		stored = now
	}
}

func (f *Fuser) withdraw(b *request, parts []Part) {
	for i := range parts {
		p := &parts[i]
		if s := f.shardOf(b, p.Queue); s.withdraw(p) {
			p.fail(ErrOverloaded)
			b.finish(s)
		}
	}
}

// shardOf keeps the partitions of a queue together, so that one request's partitions share
// a transaction.
func (f *Fuser) shardOf(b *request, queue string) *shard {
	return &f.shards[maphash.String(f.seed, queue)%uint64(b.shards)]
}

// shardsInUse divides Config.Shards among the brokers. Each has only its share of the queues, whose bundles
// would otherwise shrink with every further broker. Just after a change, a partition may be in two shards,
// as it may be on two brokers.
func (f *Fuser) shardsInUse() int {
	if f.Peers == nil {
		return len(f.shards)
	}
	return max(len(f.shards)/(1+f.Peers()), 1)
}

// start runs one more bundle of a shard, if there is work and room for it.
func (f *Fuser) start(s *shard) {
	if s.begin(f.cfg.MaxInflight, false) {
		go f.drain(s)
	}
}

// startBeside is start for when the running bundles will not finish soon.
func (f *Fuser) startBeside(s *shard) {
	if s.begin(f.cfg.MaxInflight, true) {
		go f.drain(s)
	}
}

// drain writes bundles until the shard has no ready partition.
func (f *Fuser) drain(s *shard) {
	for s.linger(f.Admission.Delay(f.cfg.MaxGather)) {
		release, err := f.Admission.AcquireShared(context.Background(), admission.Push)
		if err != nil {
			// Requests that have waited that long withdraw their parts themselves.
			if errors.Is(err, ErrOverloaded) && s.retry() {
				continue
			}
			return
		}
		bundle := s.take(f.cfg.BundleMax)
		if len(bundle) > 0 {
			f.write(s, bundle)
		}
		release()
		if len(bundle) == 0 {
			return
		}
	}
}

// write writes one bundle.
func (f *Fuser) write(s *shard, bundle []*batch) {
	ctx, span := startFlush(bundle)
	defer span.End()
	w, began := &writer{Fuser: f, shard: s, ctx: ctx, splits: new(atomic.Int32)}, time.Now()
	slow := time.AfterFunc(slowBundle, func() {
		s.countSlow(1)
		f.startBeside(s)
	})
	w.bundle(bundle)
	if !slow.Stop() {
		s.countSlow(-1)
	}
	s.ended(time.Since(began))
}

// fail fails the messages that are still pending.
func (p *Part) fail(err error) {
	for i := range p.Messages {
		p.Messages[i].fail(err)
	}
}

func (m *Message) fail(err error) {
	if m.Outcome == Pending {
		m.Outcome, m.Err = Failed, err
	}
}
