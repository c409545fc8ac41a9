package pushfusion

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/dedup"
)

// flight is the parts that are written to one partition as one segment. One goroutine owns it.
type flight struct {
	partition *partition
	parts     []*Part
	bytes     int
	// A rejected or oversize batch is split. Its pieces point to it as their root, which is
	// complete when all of them are.
	root *flight
	open int
	// messages are still to be stored, in order and without repeated transaction ids.
	messages []*Message
	gathered bool
	// minted means that every transaction id was generated for its request and has not been
	// submitted yet.
	minted    bool
	submitted bool
	unsure    error // the error of a submission that may have committed
	packed    bool
	marked    bool // the segment has a watermark that no submission has used
	segment   store.PushSegment
}

// ctx carries the trace of the first request.
func (fl *flight) ctx() context.Context { return fl.parts[0].owner.ctx }

// deadline returns the latest deadline of the parts.
func (fl *flight) deadline() time.Time {
	var last time.Time
	for _, p := range fl.parts {
		if p.Deadline.After(last) {
			last = p.Deadline
		}
	}
	return last
}

func lastDeadline(flights []*flight) (last time.Time) {
	for _, fl := range flights {
		if d := fl.deadline(); d.After(last) {
			last = d
		}
	}
	return last
}

// gather lists the messages of the parts. If several requests use the same transaction id, the
// first message is stored and the others take its result. Without a dedup window all are stored.
func (w *writer) gather(fl *flight) error {
	if fl.gathered {
		return nil
	}
	n := 0
	for _, p := range fl.parts {
		n += len(p.Messages)
	}
	fl.messages = make([]*Message, 0, n)
	var first map[string]*Message
	if len(fl.parts) > 1 && !fl.minted {
		first = make(map[string]*Message, n)
	}
	repeats := 0
	for _, p := range fl.parts {
		for i := range p.Messages {
			m := &p.Messages[i]
			fl.messages = append(fl.messages, m)
			if first == nil {
				continue
			}
			if m.follows = first[m.Frame.TransactionID]; m.follows == nil {
				first[m.Frame.TransactionID] = m
			} else {
				repeats++
			}
		}
	}
	if repeats > 0 {
		open, err := w.windowOpen(fl)
		if err != nil {
			return err
		}
		fl.fold(open)
	}
	fl.gathered = true
	return nil
}

// fold removes the repeated messages from the list or, without a window, makes them independent.
func (fl *flight) fold(open bool) {
	kept := fl.messages[:0]
	for _, m := range fl.messages {
		if !open {
			m.follows = nil
		}
		if m.follows == nil {
			kept = append(kept, m)
		}
	}
	fl.messages = kept
}

// windowOpen reports whether the batch's queue has a dedup window. A queue that does not exist yet
// will have the default one. This always reads the database, because a cached value would drop
// messages after the window was switched off on another broker.
func (w *writer) windowOpen(fl *flight) (open bool, err error) {
	err = w.reads.Read(w.ctx, fl.deadline(), func(ctx context.Context) error {
		q, err := w.Settings.Read(ctx, fl.partition.Tenant, fl.partition.Queue)
		open = !q.Exists || q.DedupWindow > 0
		return err
	})
	return open, err
}

// pack builds the segment of the messages that are left.
func (w *writer) pack(fl *flight) error {
	if fl.packed {
		return nil
	}
	if err := w.gather(fl); err != nil {
		return err
	}
	frames := w.frames.get(len(fl.messages))
	defer w.frames.put(frames)
	for _, m := range fl.messages {
		*frames = append(*frames, m.Frame)
	}
	packed, err := w.Packer.Build(segment.Destination(fl.partition.Key), *frames)
	if err != nil {
		return err
	}
	fl.segment = store.PushSegment{
		Tenant: fl.partition.Tenant, Queue: fl.partition.Queue, Partition: fl.partition.Partition,
		Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob,
	}
	fl.packed = true
	return nil
}

// tryMark attaches the dedup watermark if it is available without a query. Every submission needs a
// new one.
func (f *Fuser) tryMark(fl *flight) bool {
	if fl.marked {
		return true
	}
	if fl.minted && !fl.submitted {
		fl.carry(dedup.Mark{PartitionID: f.known(fl.partition.Key), Verified: store.VerifiedMinted})
		return true
	}
	m, ok := f.Marks.TryMark(fl.partition.Key, fl.segment.Hashes)
	if ok {
		f.carry(fl, m)
	}
	return ok
}

// mark attaches the dedup watermark, loading the window if necessary.
func (f *Fuser) mark(ctx context.Context, fl *flight) {
	f.carry(fl, f.Marks.Mark(ctx, fl.partition.Key, fl.segment.Hashes))
}

func (f *Fuser) carry(fl *flight, m dedup.Mark) {
	if m.PartitionID == uuid.Nil {
		m.PartitionID = f.known(fl.partition.Key)
	}
	fl.carry(m)
}

// carry sets the watermark of the next submission.
func (fl *flight) carry(m dedup.Mark) {
	s := &fl.segment
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
	fl.marked = true
}

// split cuts a batch into consecutive pieces before the given message indexes.
func (fl *flight) split(before ...int) []*flight {
	pieces, from := make([]*flight, 0, len(before)+1), 0
	for _, to := range append(before, len(fl.messages)) {
		piece := *fl
		piece.messages, piece.packed, piece.marked = fl.messages[from:to:to], false, false
		pieces, from = append(pieces, &piece), to
	}
	fl.root.open += len(before)
	return pieces
}

// oversize reports whether a packed batch is too large for a bundle and can be split.
func (fl *flight) oversize() bool {
	return len(fl.segment.Blob) > MaxBundleBytes && len(fl.messages) > 1
}

// bounds returns where to split an oversize batch, so that each piece nearly fills a bundle if it
// compresses like the whole. A piece that compresses worse is split again.
func (fl *flight) bounds() (before []int) {
	whole := 0
	for _, m := range fl.messages {
		whole += m.Frame.Size()
	}
	const fill = MaxBundleBytes / 16 * 15
	room, size := int(int64(whole)*fill/int64(len(fl.segment.Blob))), 0
	for i, m := range fl.messages {
		if size += m.Frame.Size(); size > room && i > 0 {
			before, size = append(before, i), m.Frame.Size()
		}
	}
	return before
}

// middle returns where to halve a rejected batch: between two requests, if it has several.
func (fl *flight) middle() int {
	half := len(fl.messages) / 2
	for away := range half + 1 {
		for _, n := range [...]int{half - away, half + away} {
			if n > 0 && n < len(fl.messages) && fl.messages[n-1].owner != fl.messages[n].owner {
				return n
			}
		}
	}
	return half
}

// oneRequest reports whether all messages of the packed batches belong to one request.
func oneRequest(flights []*flight) bool {
	owner := flights[0].messages[0].owner
	return !slices.ContainsFunc(flights, func(fl *flight) bool {
		return fl.messages[0].owner != owner || fl.messages[len(fl.messages)-1].owner != owner
	})
}

// fail fails the remaining messages of the batch.
func (fl *flight) fail(err error) {
	if !fl.gathered {
		for _, p := range fl.parts {
			p.fail(err)
		}
	}
	for _, m := range fl.messages {
		m.fail(err)
	}
	fl.messages = nil
}

// expire fails the messages of parts whose deadline has passed, and reports whether any are left.
func (fl *flight) expire(now time.Time, err error) (left bool) {
	if !fl.gathered {
		return true
	}
	for _, p := range fl.parts {
		if now.Before(p.Deadline) {
			continue
		}
		for i := range p.Messages {
			if p.Messages[i].follows == nil {
				p.Messages[i].fail(err)
			}
		}
	}
	kept := fl.messages[:0]
	for _, m := range fl.messages {
		if m.Outcome == Pending {
			kept = append(kept, m)
		}
	}
	if len(kept) < len(fl.messages) {
		fl.packed, fl.marked = false, false
	}
	fl.messages = kept
	return len(kept) > 0
}

// settle finishes the parts of a batch. A repeated message takes its result from the first one.
func (fl *flight) settle(s *shard) {
	for _, p := range fl.parts {
		for i := range p.Messages {
			p.Messages[i].follow()
		}
	}
	for _, p := range fl.parts {
		if len(p.Messages) > 0 && p.Messages[0].Outcome != Failed {
			p.owner.stored.Add(1)
		}
		p.owner.finish(s)
	}
}

func (m *Message) follow() {
	if m.follows == nil {
		return
	}
	switch l := m.follows; l.Outcome {
	case Queued:
		m.Outcome, m.Original = Duplicate, l.Frame.MessageID
	case Duplicate:
		m.Outcome, m.Original = Duplicate, l.Original
	default:
		m.Outcome, m.Err = l.Outcome, l.Err
	}
}
