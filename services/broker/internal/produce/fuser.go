package produce

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/shares"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// These limit one database call.
const (
	// MaxBundleBytes limits the blobs of a bundle (invariant byte-bounds). Parts are admitted by
	// their uncompressed size. A larger part is written alone, and in pieces if its blob is also
	// larger. Only the blob of a single message can exceed the limit.
	MaxBundleBytes = 8 << 20
	// MaxSegmentMessages is the size at which a segment accepts no further part.
	MaxSegmentMessages = 10_000
)

// largeBundle is the size, before compression, from which a bundle is written beside the rounds, whose acks and
// claims it would delay.
const largeBundle = 256 << 10

// partsAtOnce limits the parts of one request that wait in the queue. Partitions are written in
// order of arrival, so other requests wait behind at most that many.
const partsAtOnce = 1024

// rememberedPartitions bounds the partition ids that are remembered: about 5 MB.
const rememberedPartitions = 32 << 10

// FuserStore is the part of the store that fusion needs.
type FuserStore interface {
	PushBundle(ctx context.Context, segments []store.PushSegment, wait store.LockWait) ([]store.PushVerdict, error)
	SegmentAt(ctx context.Context, partition uuid.UUID, offset int64) (store.Segment, bool, error)
}

// Announcer is notified of committed messages, and of the groups that claimed in the same round.
type Announcer interface {
	Pushed(tenant uuid.UUID, queue, partition string, count int, claimedBy ...string)
}

// Watermarks provides dedup watermarks. dedup.Cache implements it.
type Watermarks interface {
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

// FuserDeps holds the dependencies of a Fuser.
type FuserDeps struct {
	Rounds    *round.Runner
	Store     FuserStore
	Finder    LostFinder
	Settings  *queues.Settings
	Packer    *segment.Packer
	Reader    *segment.Reader
	Admission *limits.Admission
	Announcer Announcer
	// LocalAnnouncer gets the forwarded messages. The broker that forwarded them tells the other brokers.
	LocalAnnouncer Announcer
	// Stored is told of each transaction whose messages go to the announcers.
	Stored func(store.KnownPush)
	// Watch is called before each attempt to store messages, and its result afterwards. It may be nil.
	Watch      func(ctx context.Context) func(err error)
	Watermarks Watermarks
	// BundleMax limits the partitions of one transaction (default BundleMaxDefault).
	BundleMax int
	Calls     *dbcall.Recorder
	Meter     metric.Meter
	Logger    *slog.Logger
}

// BundleMaxDefault keeps a round short, because its pushes, acks and claims all wait for its commit.
const BundleMaxDefault = 128

// Fuser stores parts. It is safe for concurrent use.
type Fuser struct {
	FuserDeps
	seed    maphash.Seed
	queue   queue
	held    *shares.Set // one token per locked partition that is written alone, by queue
	apart   *shares.Set // the same for cold or rejected ones, which must not wait behind those
	blocked sync.Map    // the results of queueKey for which writeBlocked runs
	seen    *lru.Cache[partitionHash, uuid.UUID]
	metrics *fuserMetrics
	frames  framePool
	// failures keeps an outage from filling the log; the metrics count them all.
	failures rate.Sometimes
}

// NewFuser builds a Fuser.
func NewFuser(deps FuserDeps) *Fuser {
	f := &Fuser{
		FuserDeps: deps, seed: maphash.MakeSeed(), queue: queue{rounds: deps.Rounds, partitions: make(map[Key]*partition)},
		held: shares.New(maxAlone), apart: shares.New(maxAlone),
		failures: rate.Sometimes{Interval: time.Second}, metrics: newFuserMetrics(deps.Meter),
	}
	f.seen, _ = lru.New[partitionHash, uuid.UUID](rememberedPartitions) // it fails only for a size below 1
	return f
}

// maxAlone limits the locked partitions that are written outside bundles. The same number may be written
// alone for other reasons. One queue gets 8 of each.
const maxAlone = 14

// Part is the messages that one request adds to one partition, in order.
type Part struct {
	Key
	Messages []Message
	// GeneratedIDs means that every transaction id was generated for this request.
	GeneratedIDs bool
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
	// At is where the message is stored or, for a duplicate, its original.
	At wire.Position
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
}

// finish counts one part as finished.
func (b *request) finish() {
	if b.left.Add(-1) == 0 {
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
				some[i].fail(limits.ErrOverloaded)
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
	b := &request{ctx: ctx, span: dbcall.RecordedSpan(ctx), done: make(chan struct{}), origin: parts[0].Origin}
	b.left.Store(int32(len(parts)))
	f.enqueue(b, parts)
	f.await(b, parts)
	return b.stored.Load() > 0
}

// enqueue adds the parts of a request at once, so that they share a round.
func (f *Fuser) enqueue(b *request, parts []Part) {
	for i := range parts {
		p := &parts[i]
		p.owner = b
		for m := range p.Messages {
			p.Messages[m].owner = b
			p.bytes += p.Messages[m].Frame.Size()
		}
	}
	f.queue.mu.Lock()
	for i := range parts {
		f.queue.add(&parts[i])
	}
	f.queue.mu.Unlock()
	f.queue.start()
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
		if p := &parts[i]; f.queue.withdraw(p) {
			p.fail(limits.ErrOverloaded)
			b.finish()
		}
	}
}

// WritePushes is round.Deps.WritePushes.
func (f *Fuser) WritePushes(r *round.Round) {
	bundle, size := f.queue.take(r.Runner(), cmp.Or(f.BundleMax, BundleMaxDefault))
	if len(bundle) == 0 {
		return
	}
	f.queue.start()
	w := &writer{Fuser: f, ctx: bundle[0].ctx(), splits: new(atomic.Int32)}
	if size < largeBundle {
		w.round = r
	} else {
		r.Runner().StartBeside() // for the acks and claims
	}
	w.write(bundle)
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

var errAbandoned = errors.New("the broker that forwarded the push has abandoned it")

// Origin is the connection over which another broker has forwarded a request.
type Origin struct {
	// Fence must not have been revoked when the request commits (invariant forwarded-pushes).
	Fence int64
	// Closed withdraws the request, whose fence would otherwise fail its bundle.
	Closed <-chan struct{}
}

// abandoned reports whether the origin of a message has closed.
func (m *Message) abandoned() bool {
	o := m.owner.origin
	if o == nil {
		return false
	}
	select {
	case <-o.Closed:
		return true
	default:
		return false
	}
}

func (pb *pendingSegment) hasAbandoned() bool {
	return slices.ContainsFunc(pb.messages, (*Message).abandoned)
}

// dropAbandoned fails the abandoned messages. The next message with the same transaction id, if there is
// one, is stored instead.
func (pb *pendingSegment) dropAbandoned() {
	listed, successors := map[*Message]bool{}, map[*Message]*Message{}
	for _, m := range pb.messages {
		listed[m] = true
	}
	pb.messages, pb.packed, pb.marked = nil, false, false
	for _, p := range pb.parts {
		for i := range p.Messages {
			switch m := &p.Messages[i]; {
			case listed[m] && m.abandoned():
				m.fail(errAbandoned)
			case listed[m]:
				pb.messages = append(pb.messages, m)
			case !listed[m.follows] || m.follows.Outcome != Failed || m.abandoned():
			case successors[m.follows] != nil:
				m.follows = successors[m.follows]
			default:
				successors[m.follows], m.follows = m, nil
				pb.messages = append(pb.messages, m)
			}
		}
	}
}

// fences returns the fences of the messages that are left.
func (pb *pendingSegment) fences() (fences []int64) {
	for _, m := range pb.messages {
		if o := m.owner.origin; o != nil && !slices.Contains(fences, o.Fence) {
			fences = append(fences, o.Fence)
		}
	}
	return fences
}

// announce announces the messages of a segment that have just been queued.
func (w *writer) announce(pb *pendingSegment) {
	own, forwarded := 0, 0
	for _, m := range pb.messages {
		switch {
		case m.Outcome != Queued:
		case m.owner.origin == nil:
			own++
		default:
			forwarded++
		}
	}
	p := pb.partition
	if own > 0 {
		w.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, own, pb.claimedBy...)
	}
	if forwarded > 0 {
		w.LocalAnnouncer.Pushed(p.Tenant, p.Queue, p.Partition, forwarded, pb.claimedBy...)
	}
}
