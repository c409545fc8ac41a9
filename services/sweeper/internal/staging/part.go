package staging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// windowsMax is the number of queues whose dedup windows a Mover remembers.
const windowsMax = 4096

// errDelayedDuplicate is the error of a dead letter.
var errDelayedDuplicate = errors.New("duplicate transaction id: the partition already had it when this delayed message was due; " +
	"redrive the message only if it is meant to be handled as well, and send such messages with new ids")

type queueKey struct {
	tenant uuid.UUID
	name   string
}

// part holds the rows of a batch for one partition.
type part struct {
	dedup.Partition
	shard int16
	queue StagedQueue
	rows  []*StagedRow    // those that are still staged, in order
	take  int             // how many of them the next segment is made from
	known map[string]bool // transaction ids that SQL has found in the dedup window

	// pack sets these fields.
	segment  store.PushSegment
	messages []*StagedRow // the rows of the segment, without duplicates
}

func (p *part) queueKey() queueKey { return queueKey{p.Tenant, p.Queue} }

func (p *part) skip() StagedSkip {
	return StagedSkip{Tenant: p.Tenant, Queue: p.Queue, Partition: p.Partition.Partition}
}

func (p *part) logAttrs() []slog.Attr {
	return []slog.Attr{
		slog.String(logging.KeyTenant, p.Tenant.String()), slog.String(logging.KeyQueue, p.Queue), slog.String(logging.KeyPartition, p.Partition.Partition),
	}
}

// group divides rows by partition. The parts of a queue are adjacent.
func group(rows []StagedRow) (parts []*part) {
	byName := map[dedup.Partition]*part{}
	for i := range rows {
		r := &rows[i]
		name := dedup.Partition{Tenant: r.Tenant, Queue: r.Queue, Partition: r.Partition}
		p := byName[name]
		if p == nil {
			p = &part{Partition: name, shard: r.Shard}
			byName[name], parts = p, append(parts, p)
		}
		p.rows = append(p.rows, r)
		p.take++
	}
	slices.SortStableFunc(parts, func(a, b *part) int {
		return cmp.Or(slices.Compare(a.Tenant[:], b.Tenant[:]), cmp.Compare(a.Queue, b.Queue))
	})
	return parts
}

// describe reads the options of the parts' queues. They are not cached, because a stale window would
// drop messages, and a sweeper gets no hints about queues.
func (m *Mover) describe(ctx context.Context, parts []*part) error {
	var tenants []uuid.UUID
	var names []string
	at := make([]int, len(parts))
	for i, p := range parts {
		if i == 0 || p.queueKey() != parts[i-1].queueKey() {
			tenants, names = append(tenants, p.Tenant), append(names, p.Queue)
		}
		at[i] = len(names) - 1
	}
	queues, err := m.db.StagedQueues(ctx, tenants, names)
	if err != nil {
		return err
	}
	for i, p := range parts {
		p.queue = queues[at[i]]
	}
	return nil
}

// key returns the key that a row's message or dead letter is encrypted with, or nil. A row that was
// staged encrypted stays so, even if its queue was deleted or changed since.
func (m *Mover) key(p *part, r *StagedRow) *envelope.Key {
	if p.queue.Encrypts || r.KeyID != "" {
		return m.Keys.Current()
	}
	return nil
}

// payload returns a row's payload, decrypted if necessary.
func (m *Mover) payload(r *StagedRow) ([]byte, error) {
	if r.KeyID == "" {
		return r.Payload, nil
	}
	payload, err := m.Keys.Open(nil, r.Payload)
	if err != nil {
		return nil, fmt.Errorf("decrypt the payload: %w", err)
	}
	return payload, nil
}

// transactionID returns the id that the sender gave, or else the message id.
func transactionID(r *StagedRow) string {
	if r.Txn == "" {
		return r.MessageID.String()
	}
	return r.Txn
}

// frame returns the message of a row.
func (m *Mover) frame(r *StagedRow) (f segment.Frame, err error) {
	f = segment.Frame{MessageID: r.MessageID, TransactionID: transactionID(r), ProducerSub: r.ProducerSub}
	if f.Payload, err = m.payload(r); err != nil {
		return f, err
	}
	if err = wire.CheckPayload(f.Payload); err != nil {
		return f, fmt.Errorf("check the payload: %w", err)
	}
	if r.Headers != nil {
		f.Headers, err = headers.Parse(r.Headers)
	}
	return f, err
}

// pack builds the segment of the next p.take rows, leaving out duplicates. Its errors are permanent.
func (m *Mover) pack(ctx context.Context, p *part) error {
	to := segment.Destination{Tenant: p.Tenant, Queue: p.Queue, Partition: p.Partition.Partition}
	windowed := p.queue.DedupWindow > 0 || !p.queue.Exists // a new queue gets the default window
	frames, seen := make([]segment.Frame, 0, p.take), map[string]bool{}
	p.messages = p.messages[:0]
	for _, r := range p.rows[:p.take] {
		if seen[r.Txn] || p.known != nil && p.known[transactionID(r)] {
			if r.ReportDuplicate {
				return errDelayedDuplicate
			}
			continue
		}
		if r.Txn != "" && windowed {
			seen[r.Txn] = true
		}
		f, err := m.frame(r)
		if err != nil {
			return err
		}
		to.Key = cmp.Or(to.Key, m.key(p, r)) // a segment is encrypted as a whole
		frames, p.messages = append(frames, f), append(p.messages, r)
	}
	// Generated ids need no probe even when a call is repeated, because its rows are gone if it committed.
	p.segment = store.PushSegment{Tenant: to.Tenant, Queue: to.Queue, Partition: to.Partition, Verified: store.VerifiedMinted}
	if len(frames) == 0 {
		return nil
	}
	packed, err := m.Packer.Build(to, frames)
	if err != nil {
		return fmt.Errorf("pack: %w", err)
	}
	s := &p.segment
	s.Count, s.Hashes, s.Blob = packed.Count, packed.Hashes, packed.Blob
	if len(seen) > 0 {
		watermark := m.watermark(ctx, p)
		s.PartitionID, s.Window, s.Verified, s.Suspects = watermark.PartitionID, watermark.Window, watermark.Verified, watermark.Suspects
	}
	return nil
}

// watermark returns the dedup watermark of a packed part (invariant no-dedup-scan-under-lock). SQL would
// ignore one that was made for a shorter window, so the cache forgets a queue whose window has changed.
func (m *Mover) watermark(ctx context.Context, p *part) dedup.Mark {
	m.mu.Lock()
	last, ok := m.windows[p.queueKey()]
	if len(m.windows) >= windowsMax {
		clear(m.windows)
	}
	m.windows[p.queueKey()] = p.queue.DedupWindow
	m.mu.Unlock()
	if ok && last != p.queue.DedupWindow {
		m.watermarks.ForgetQueue(p.Tenant, p.Queue)
	}
	return m.watermarks.Mark(ctx, p.Partition, p.segment.Hashes)
}
