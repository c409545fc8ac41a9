package produce

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// TxDeps are the dependencies of TxPushes.
type TxDeps struct {
	Packer   *segment.Packer
	Settings *queues.Settings // nil disables encryption, and gives every queue a dedup window
	Dedup    *dedup.Cache
	Backlog  *queues.Backlog // nil disables maxSize
}

// TxPushes holds the pushes of one request, and one goroutine owns it. The caller adds the messages, calls
// Admit, Pack and SetWatermarks, and then Submit for each attempt. After the commit it calls Remember, Count
// and Announce.
type TxPushes struct {
	deps   TxDeps
	tenant uuid.UUID
	until  time.Time // deadline for reads from the database

	partitions []*txPartition // in order of first appearance
	byName     map[txKey]*txPartition
	first      map[idKey]uuid.UUID // the id of the first message with each transaction id
	windows    map[string]bool     // whether a queue deduplicates; read when one of its ids repeats

	segments  []store.PushSegment
	markedAt  time.Time           // before the cache was asked for their watermarks
	submitted bool                // the database may have seen the segments
	stored    []store.PushSegment // the segments that the commit stored
}

type txKey struct{ queue, partition string }

type idKey struct {
	txKey
	id string
}

// txPartition collects the frames of one segment.
type txPartition struct {
	txKey
	frames []segment.Frame
	given  bool // the client supplied at least one of the transaction ids
}

// TxMessage describes a message that was added to TxPushes.
type TxMessage struct {
	MessageID     uuid.UUID
	TransactionID string
	// Repeated is set if an earlier message for the partition has the same transaction id, and the
	// queue has a dedup window. Only that message is stored, and MessageID is its id.
	Repeated bool
}

// NewTxPushes returns an empty TxPushes.
func NewTxPushes(deps TxDeps, tenant uuid.UUID, until time.Time) *TxPushes {
	return &TxPushes{deps: deps, tenant: tenant, until: until, byName: make(map[txKey]*txPartition), first: make(map[idKey]uuid.UUID)}
}

// Add appends a message to the segment of its partition. If the push has no transaction id, id must be
// newly generated, and serves as both. Its error is that of a read from the database.
func (b *TxPushes) Add(ctx context.Context, op *wire.TxOp, id uuid.UUID, producerSub string) (TxMessage, error) {
	m := TxMessage{MessageID: id, TransactionID: op.Push.TransactionID}
	if m.TransactionID == "" {
		m.TransactionID = id.String()
	}
	key := txKey{op.Push.Queue, op.Push.Partition}
	if first, repeated := b.first[idKey{key, m.TransactionID}]; repeated {
		drop, err := b.deduplicates(ctx, key.queue)
		if err != nil {
			return TxMessage{}, err
		}
		if drop {
			m.MessageID, m.Repeated = first, true
			return m, nil
		}
	}
	b.first[idKey{key, m.TransactionID}] = id
	p := b.byName[key]
	if p == nil {
		p = &txPartition{txKey: key}
		b.byName[key] = p
		b.partitions = append(b.partitions, p)
	}
	p.given = p.given || op.Push.TransactionID != ""
	p.frames = append(p.frames, segment.Frame{
		MessageID: id, TransactionID: m.TransactionID, ProducerSub: producerSub, Payload: op.Push.Payload,
		Headers: op.Push.Headers, TraceID: op.Push.TraceID, HasTrace: op.Push.HasTrace,
	})
	return m, nil
}

// deduplicates reports whether a queue has a dedup window. It reads each queue once, so that all
// messages of the batch are treated alike.
func (b *TxPushes) deduplicates(ctx context.Context, queue string) (bool, error) {
	on, known := b.windows[queue]
	if known {
		return on, nil
	}
	err := dbcall.RetryRead(ctx, b.until, func(ctx context.Context) (err error) {
		on, err = b.deps.Settings.Deduplicates(ctx, b.tenant, queue)
		return err
	})
	if err != nil {
		return false, err
	}
	if b.windows == nil {
		b.windows = make(map[string]bool)
	}
	b.windows[queue] = on
	return on, nil
}

// Admit returns a *wire.RejectionError if a queue of the batch has reached its maxSize. acked is as for
// queues.Backlog.Admit.
func (b *TxPushes) Admit(ctx context.Context, acked ...uuid.UUID) error {
	if len(b.partitions) == 0 {
		return nil
	}
	return b.deps.Backlog.Admit(ctx, b.tenant, func(yield func(string, int) bool) {
		for _, p := range b.partitions {
			if !yield(p.queue, len(p.frames)) {
				return
			}
		}
	}, acked)
}

// Pack builds the segments, and encrypts those of the queues that ask for it. exact is as for
// queues.Settings.Key.
func (b *TxPushes) Pack(ctx context.Context, exact bool) error {
	ctx = pgdb.Until(ctx, b.until)
	b.segments = nil
	for _, p := range b.partitions {
		packed, err := b.deps.Packer.Build(segment.Destination{
			Tenant: b.tenant, Queue: p.queue, Partition: p.partition, Key: b.deps.Settings.Key(ctx, b.tenant, p.queue, exact),
		}, p.frames)
		if err != nil {
			return fmt.Errorf("pack segment: %w", err)
		}
		verified := store.VerifiedMinted
		if p.given {
			verified = store.VerifiedNone
		}
		b.segments = append(b.segments, store.PushSegment{
			Queue: p.queue, Partition: p.partition, Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob, Verified: verified,
		})
	}
	return nil
}

// SetWatermarks gives every segment its partition's dedup watermark, so that the database does not
// scan a dedup window while it holds a partition lock (invariant no-dedup-scan-under-lock).
// Generated ids skip the check on their first submission only (invariant generated-ids).
//
// If a read times out after the deadline, it returns limits.ErrOverloaded, so that the request does
// not wait for an unresponsive database once per partition.
func (b *TxPushes) SetWatermarks(ctx context.Context) error {
	b.markedAt = time.Now()
	segments := slices.Clone(b.segments) // a slice that was passed to the store must not change
	for i := range segments {
		p := &segments[i]
		if p.Verified == store.VerifiedMinted && !b.submitted {
			continue
		}
		began := time.Now()
		m := b.deps.Dedup.Mark(ctx, b.partitionOf(p), p.Hashes)
		if time.Since(began) >= dedup.WaitDefault && time.Until(b.until) <= 0 {
			return limits.ErrOverloaded
		}
		p.PartitionID, p.Window, p.Verified, p.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
	}
	b.segments = segments
	return nil
}

func (b *TxPushes) partitionOf(p *store.PushSegment) dedup.Partition {
	return dedup.Partition{Tenant: b.tenant, Queue: p.Queue, Partition: p.Partition}
}

// Submit returns the segments for one attempt. From the second attempt on, it renews their watermarks.
func (b *TxPushes) Submit(ctx context.Context) ([]store.PushSegment, error) {
	if b.submitted {
		if err := b.SetWatermarks(ctx); err != nil {
			return nil, err
		}
	}
	b.submitted = true
	return b.segments, nil
}

// Context returns the context for the call that stores the segments from Submit. The call fails, and
// can be repeated, if their watermarks describe another database.
func (b *TxPushes) Context(ctx context.Context) context.Context {
	return pgdb.UnchangedSince(ctx, b.markedAt)
}

// Remember records which segments a commit has stored, and adds them to the dedup cache.
func (b *TxPushes) Remember(results []store.PushVerdict) {
	for i := range b.segments {
		if p, v := &b.segments[i], &results[i]; v.Status != store.PushDuplicate {
			b.deps.Dedup.Wrote(b.partitionOf(p), v.PartitionID, v.BaseOffset, v.CreatedAt, p.Hashes)
			b.stored = append(b.stored, *p)
		}
	}
}

// Count adds the stored messages to the counts of their queues.
func (b *TxPushes) Count(tally *collector.Tally) {
	for i := range b.stored {
		tally.Add(collector.Queue(b.tenant, b.stored[i].Queue), &collector.Counts{PushMessages: int64(b.stored[i].Count)})
	}
}

// Announce calls wake for every partition that received messages.
func (b *TxPushes) Announce(wake func(tenant uuid.UUID, queue, partition string)) {
	for i := range b.stored {
		wake(b.tenant, b.stored[i].Queue, b.stored[i].Partition)
	}
}
