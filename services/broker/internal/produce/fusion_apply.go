package produce

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// apply applies the database's results to the segments of a bundle. It returns those to submit again
// without their duplicates, and those whose partition is locked.
func (w *writer) apply(bundle []*pendingSegment, results []store.PushVerdict) (again, locked []*pendingSegment) {
	over := bundle[:0:0]
	if len(results) != len(bundle) {
		for _, seg := range bundle {
			w.reject(seg, fmt.Errorf("unexpected response from the database: %d results for %d segments", len(results), len(bundle)))
		}
		w.complete(bundle...)
		return nil, nil
	}
	for i, seg := range bundle {
		v := &results[i]
		switch {
		case v.Status == store.PushQueued:
			w.stored(seg, v)
			over = append(over, seg)
		case v.Status == store.PushBusy:
			seg.submitted = false // the database skipped it
			locked = append(locked, seg)
		case v.Status == store.PushDuplicate && w.strip(seg, v):
			again = append(again, seg)
		default:
			if len(seg.messages) > 0 {
				w.reject(seg, fmt.Errorf("unexpected response from the database: status %q", v.Status))
			}
			over = append(over, seg)
		}
		w.seen.Add(w.hash(seg.partition.Key), v.PartitionID)
	}
	w.complete(over...)
	w.remember(bundle, results)
	return again, locked
}

// remember adds the stored segments to the dedup cache. It runs after the requests are finished,
// because sealing cache blocks takes time. A bundle that overtakes it merely gets an older
// watermark.
func (w *writer) remember(bundle []*pendingSegment, results []store.PushVerdict) {
	for i, seg := range bundle {
		if v := &results[i]; v.Status == store.PushQueued {
			w.Watermarks.Wrote(seg.partition.Key, v.PartitionID, v.BaseOffset, v.CreatedAt, seg.segment.Hashes)
		}
	}
}

// stored marks the messages of a committed segment as queued and announces them.
func (w *writer) stored(seg *pendingSegment, v *store.PushVerdict) {
	for i, m := range seg.messages {
		m.Outcome, m.At = Queued, wire.Position{PartitionID: v.PartitionID, Offset: v.BaseOffset + int64(i)}
	}
	w.announce(seg)
	seg.messages = nil
}

// strip finishes the messages that are already in the dedup window, and reports whether others are
// left to submit.
func (w *writer) strip(seg *pendingSegment, v *store.PushVerdict) (left bool) {
	ids, err := originals(w.Reader, v.Dups, func(offset int64) (store.Segment, bool, error) { return w.segmentAt(seg, v.PartitionID, offset) })
	if err != nil {
		w.Logger.ErrorContext(w.ctx, "original of a duplicate not readable",
			slog.String(logging.KeyTenant, seg.partition.Tenant.String()), slog.String(logging.KeyQueue, seg.partition.Queue),
			slog.String(logging.KeyPartition, seg.partition.Partition), logging.Err(err))
	}
	for n, d := range v.Dups {
		if d.Index < 0 || d.Index >= len(seg.messages) {
			continue
		}
		m := seg.messages[d.Index]
		m.Outcome, m.Original, m.At = Duplicate, ids[n], wire.Position{PartitionID: v.PartitionID, Offset: d.Offset}
	}
	before := len(seg.messages)
	seg.messages = slices.DeleteFunc(seg.messages, func(m *Message) bool { return m.Outcome != Pending })
	seg.packed, seg.marked = false, false
	if len(seg.messages) == before {
		w.reject(seg, fmt.Errorf("unexpected response from the database: %q without usable duplicates", v.Status))
	}
	return len(seg.messages) > 0
}

// originals reads the message ids of the stored duplicates of one partition, fetching each segment once. An id is
// zero if its message is gone, or could not be read, which the error then explains.
func originals(r *segment.Reader, dups []store.Dup, segmentAt func(offset int64) (store.Segment, bool, error)) (ids []uuid.UUID, failure error) {
	ids = make([]uuid.UUID, len(dups))
	order := make([]int, len(dups))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(dups[a].Offset, dups[b].Offset) })
	for len(order) > 0 {
		first := dups[order[0]].Offset
		stored, found, err := segmentAt(first)
		n := 1
		if found {
			for n < len(order) && dups[order[n]].Offset <= stored.End {
				n++
			}
			err = idsOf(r, stored, dups, order[:n], ids)
		}
		if err != nil && failure == nil {
			failure = fmt.Errorf("offset %d: %w", first, err)
		}
		order = order[n:]
	}
	return ids, failure
}

// idsOf reads the ids of the duplicates that one segment covers, which order
// lists by ascending offset.
func idsOf(r *segment.Reader, stored store.Segment, dups []store.Dup, order []int, ids []uuid.UUID) error {
	start := int(dups[order[0]].Offset - stored.Base)
	take := int(dups[order[len(order)-1]].Offset-stored.Base) - start + 1
	next := 0
	return r.Unpack(stored.Blob, start, take, func(i int, f segment.Frame) error {
		for next < len(order) && dups[order[next]].Offset == stored.Base+int64(i) {
			ids[order[next]] = f.MessageID
			next++
		}
		return nil
	})
}

func (w *writer) segmentAt(seg *pendingSegment, partition uuid.UUID, offset int64) (stored store.Segment, found bool, err error) {
	err = w.reads.Read(w.ctx, seg.deadline(), func(ctx context.Context) error {
		var err error
		stored, found, err = w.Store.SegmentAt(ctx, partition, offset)
		return err
	})
	return stored, found && err == nil, err
}

// LostFinder tells what became of a push whose response was lost. Finder implements it.
type LostFinder interface {
	Revoke(ctx context.Context, fence int64) error
	Find(ctx context.Context, in Key, began time.Time, messages []*segment.Frame) (map[uuid.UUID]Found, error)
}

// Attempt is one submission of messages, to the database or to another broker.
type Attempt struct {
	Fence int64
	Began time.Time
}

// Resolve applies the outcome of an attempt whose fence is revoked to its messages in one partition. Those that were
// never stored stay pending. It returns how many were stored. After an error, the messages are unchanged.
func (f *Fuser) Resolve(ctx context.Context, lost Attempt, in Key, messages []*Message) (stored int, err error) {
	frames := make([]*segment.Frame, len(messages))
	for i, m := range messages {
		frames[i] = &m.Frame
	}
	outcomes, err := f.Finder.Find(ctx, in, lost.Began, frames)
	if err != nil {
		return 0, err
	}
	for _, m := range messages {
		found := outcomes[m.Frame.MessageID]
		switch m.Fence = 0; found.Fate {
		case WasStored:
			m.Outcome, m.At = Queued, found.At
			stored++
		case Undecided:
			m.Outcome, m.Err, m.Fence = Failed, ErrUndecided, lost.Fence
		case NotStored:
		}
	}
	return stored, nil
}

// resolve finishes the messages that a bundle without a response has stored, and returns the segments that have others
// (invariant ambiguous-commits). If the database cannot tell in time, the messages fail with cause and stay unsure.
func (w *writer) resolve(bundle []*pendingSegment, lost Attempt, cause error) (left []*pendingSegment) {
	unrevoked := dbcall.RetryRead(w.ctx, lastDeadline(bundle), func(ctx context.Context) error { return w.Finder.Revoke(ctx, lost.Fence) })
	for _, seg := range bundle {
		if unrevoked != nil || w.reads.Read(w.ctx, seg.deadline(), func(ctx context.Context) error {
			_, err := w.Resolve(ctx, lost, seg.partition.Key, seg.messages)
			return err
		}) != nil {
			w.reject(seg, cause)
		}
		w.announce(seg)
		seg.messages = slices.DeleteFunc(seg.messages, func(m *Message) bool { return m.Outcome != Pending })
		if seg.packed = false; len(seg.messages) > 0 {
			left = append(left, seg)
		} else {
			w.complete(seg)
		}
	}
	return left
}

// pooledFrames is the largest slice kept for reuse; a few huge requests must
// not pin their size for ever.
const pooledFrames = 4096

// framePool recycles the frame lists of packing: about 120 bytes a message.
type framePool struct{ pool sync.Pool }

func (p *framePool) get(n int) *[]segment.Frame {
	if f, ok := p.pool.Get().(*[]segment.Frame); ok && cap(*f) >= n {
		return f
	}
	f := make([]segment.Frame, 0, n)
	return &f
}

// put returns a list to the pool and drops its references to payloads.
func (p *framePool) put(f *[]segment.Frame) {
	if cap(*f) > pooledFrames {
		return
	}
	clear(*f)
	*f = (*f)[:0]
	p.pool.Put(f)
}
