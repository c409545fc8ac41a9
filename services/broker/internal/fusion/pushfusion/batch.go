package pushfusion

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/dedup"
	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

// batch is the parts that are written to one partition as one segment. One goroutine owns it.
type batch struct {
	partition *partition
	parts     []*Part
	bytes     int
	// A rejected or oversize batch is split. Its pieces point to it as their root, which is
	// complete when all of them are.
	root *batch
	open int
	// messages are still to be stored, in order. Transaction ids repeat only without a dedup window.
	messages []*Message
	listed   bool
	// minted means that every transaction id was generated for its request and has not been
	// submitted yet.
	minted    bool
	submitted bool
	packed    bool
	recheck   bool      // SQL has rejected plaintext, so the cached option must not be used
	marked    bool      // the segment has a watermark that no submission has used
	markedAt  time.Time // before the cache was asked for that watermark
	segment   store.PushSegment
	claimedBy []string // the groups that claimed from the partition in the round that stored it
}

// ctx carries the trace of the first request.
func (pb *batch) ctx() context.Context { return pb.parts[0].owner.ctx }

// deadline returns the latest deadline of the parts.
func (pb *batch) deadline() time.Time {
	var last time.Time
	for _, p := range pb.parts {
		if p.Deadline.After(last) {
			last = p.Deadline
		}
	}
	return last
}

func lastDeadline(batches []*batch) (last time.Time) {
	for _, pb := range batches {
		if d := pb.deadline(); d.After(last) {
			last = d
		}
	}
	return last
}

// listMessages lists the messages of the parts. If several have the same transaction id, the
// first is stored and the others take its result. Without a dedup window all are stored.
func (w *writer) listMessages(pb *batch) error {
	if pb.listed {
		return nil
	}
	// The requests are concurrent, so any order is valid. In that of their ids, a pop has no
	// createdAt to raise within the segment (invariant sortable-batches).
	slices.SortStableFunc(pb.parts, func(a, b *Part) int { return bytes.Compare(a.firstID(), b.firstID()) })
	n := 0
	for _, p := range pb.parts {
		n += len(p.Messages)
	}
	pb.messages = make([]*Message, 0, n)
	var first map[string]*Message
	if n > 1 && !pb.minted {
		first = make(map[string]*Message, n)
	}
	repeats := 0
	for _, p := range pb.parts {
		for i := range p.Messages {
			m := &p.Messages[i]
			pb.messages = append(pb.messages, m)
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
		open, err := w.windowOpen(pb)
		if err != nil {
			return err
		}
		pb.fold(open)
	}
	pb.listed = true
	return nil
}

func (p *Part) firstID() []byte {
	if len(p.Messages) == 0 {
		return nil
	}
	return p.Messages[0].Frame.MessageID[:]
}

// fold removes the repeated messages from the list or, without a window, makes them independent.
func (pb *batch) fold(open bool) {
	kept := pb.messages[:0]
	for _, m := range pb.messages {
		if !open {
			m.follows = nil
		}
		if m.follows == nil {
			kept = append(kept, m)
		}
	}
	pb.messages = kept
}

// windowOpen reports whether the batch's queue has a dedup window.
func (w *writer) windowOpen(pb *batch) (open bool, err error) {
	err = w.reads.Read(w.ctx, pb.deadline(), func(ctx context.Context) (err error) {
		open, err = w.Settings.Deduplicates(ctx, pb.partition.Tenant, pb.partition.Queue)
		return err
	})
	return open, err
}

// pack builds the segment of the messages that are left.
func (w *writer) pack(pb *batch) error {
	if err := w.listMessages(pb); err != nil {
		return err
	}
	if pb.hasAbandoned() {
		pb.dropAbandoned()
	}
	if pb.packed || len(pb.messages) == 0 {
		return nil
	}
	frames := w.frames.get(len(pb.messages))
	defer w.frames.put(frames)
	for _, m := range pb.messages {
		*frames = append(*frames, m.Frame)
	}
	to := segment.Destination{Tenant: pb.partition.Tenant, Queue: pb.partition.Queue, Partition: pb.partition.Partition}
	if w.Settings.HasKey() {
		to.Key, pb.recheck = w.Settings.Key(pgdb.Until(w.ctx, pb.deadline()), to.Tenant, to.Queue, pb.recheck), false
	}
	packed, err := w.Packer.Build(to, *frames)
	if err != nil {
		return err
	}
	pb.segment = store.PushSegment{
		Tenant: pb.partition.Tenant, Queue: pb.partition.Queue, Partition: pb.partition.Partition,
		Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob, Fences: pb.fences(),
	}
	pb.packed = true
	return nil
}

// tryWatermark attaches the dedup watermark if it is available without a query. Every submission needs a
// new one.
func (f *Fuser) tryWatermark(pb *batch) bool {
	if pb.marked {
		return true
	}
	pb.markedAt = time.Now()
	if pb.minted && !pb.submitted {
		pb.setWatermark(dedup.Mark{PartitionID: f.known(pb.partition.Key), Verified: store.VerifiedMinted})
		return true
	}
	m, ok := f.Marks.TryMark(pb.partition.Key, pb.segment.Hashes)
	if ok {
		f.setWatermark(pb, m)
	}
	return ok
}

// loadWatermark attaches the dedup watermark, loading the window if necessary.
func (f *Fuser) loadWatermark(ctx context.Context, pb *batch) {
	f.setWatermark(pb, f.Marks.Mark(ctx, pb.partition.Key, pb.segment.Hashes))
}

func (f *Fuser) setWatermark(pb *batch, m dedup.Mark) {
	if m.PartitionID == uuid.Nil {
		m.PartitionID = f.known(pb.partition.Key)
	}
	pb.setWatermark(m)
}

// setWatermark sets the watermark of the next submission.
func (pb *batch) setWatermark(m dedup.Mark) {
	s := &pb.segment
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
	pb.marked = true
}

// split cuts a batch into consecutive pieces before the given message indexes.
func (pb *batch) split(before ...int) []*batch {
	pieces, from := make([]*batch, 0, len(before)+1), 0
	for _, to := range append(before, len(pb.messages)) {
		piece := *pb
		piece.messages, piece.packed, piece.marked = pb.messages[from:to:to], false, false
		pieces, from = append(pieces, &piece), to
	}
	pb.root.open += len(before)
	return pieces
}

// oversize reports whether a packed batch is too large for a bundle and can be split.
func (pb *batch) oversize() bool {
	return len(pb.segment.Blob) > MaxBundleBytes && len(pb.messages) > 1
}

// bounds returns where to split an oversize batch, so that each piece nearly fills a bundle if it
// compresses like the whole. A piece that compresses worse is split again.
func (pb *batch) bounds() (before []int) {
	whole := 0
	for _, m := range pb.messages {
		whole += m.Frame.Size()
	}
	const fill = MaxBundleBytes / 16 * 15
	room, size := int(int64(whole)*fill/int64(len(pb.segment.Blob))), 0
	for i, m := range pb.messages {
		if size += m.Frame.Size(); size > room && i > 0 {
			before, size = append(before, i), m.Frame.Size()
		}
	}
	return before
}

// middle returns where to halve a rejected batch: between two requests, if it has several.
func (pb *batch) middle() int {
	half := len(pb.messages) / 2
	for away := range half + 1 {
		for _, n := range [...]int{half - away, half + away} {
			if n > 0 && n < len(pb.messages) && pb.messages[n-1].owner != pb.messages[n].owner {
				return n
			}
		}
	}
	return half
}

// oneRequest reports whether all messages of the packed batches belong to one request.
func oneRequest(batches []*batch) bool {
	owner := batches[0].messages[0].owner
	return !slices.ContainsFunc(batches, func(pb *batch) bool {
		return pb.messages[0].owner != owner || pb.messages[len(pb.messages)-1].owner != owner
	})
}

// fail fails the remaining messages of the batch.
func (pb *batch) fail(err error) {
	if !pb.listed {
		for _, p := range pb.parts {
			p.fail(err)
		}
	}
	for _, m := range pb.messages {
		m.fail(err)
	}
	pb.messages = nil
}

// expire fails the messages of parts whose deadline has passed, and reports whether any are left.
func (pb *batch) expire(now time.Time, err error) (left bool) {
	if !pb.listed {
		return true
	}
	for _, p := range pb.parts {
		if now.Before(p.Deadline) {
			continue
		}
		for i := range p.Messages {
			if p.Messages[i].follows == nil {
				p.Messages[i].fail(err)
			}
		}
	}
	kept := pb.messages[:0]
	for _, m := range pb.messages {
		if m.Outcome == Pending {
			kept = append(kept, m)
		}
	}
	if len(kept) < len(pb.messages) {
		pb.packed, pb.marked = false, false
	}
	pb.messages = kept
	return len(kept) > 0
}

// settle finishes the parts of a batch. A repeated message takes its result from the first one.
func (pb *batch) settle() {
	for _, p := range pb.parts {
		for i := range p.Messages {
			p.Messages[i].follow()
		}
	}
	for _, p := range pb.parts {
		if len(p.Messages) > 0 && p.Messages[0].Outcome != Failed {
			p.owner.stored.Add(1)
		}
		p.owner.finish()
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
		m.Outcome, m.Err, m.Fence = l.Outcome, l.Err, l.Fence
	}
}
