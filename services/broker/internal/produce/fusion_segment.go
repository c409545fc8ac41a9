package produce

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// pendingSegment is the parts that are written to one partition as one segment. One goroutine owns it.
type pendingSegment struct {
	partition *partition
	parts     []*Part
	bytes     int
	// A rejected or oversize segment is split. Its pieces point to it as their root, which is
	// complete when all of them are.
	root *pendingSegment
	open int
	// messages are still to be stored, in order. Transaction ids repeat only without a dedup window.
	messages []*Message
	listed   bool
	// generatedIDs means that every transaction id was generated for its request and has not been
	// submitted yet.
	generatedIDs bool
	submitted    bool
	packed       bool
	recheck      bool      // SQL has rejected plaintext, so the cached option must not be used
	marked       bool      // the segment has a watermark that no submission has used
	markedAt     time.Time // before the cache was asked for that watermark
	segment      store.PushSegment
	claimedBy    []string // the groups that claimed from the partition in the round that stored it
}

// ctx carries the trace of the first request.
func (seg *pendingSegment) ctx() context.Context { return seg.parts[0].owner.ctx }

// deadline returns the latest deadline of the parts.
func (seg *pendingSegment) deadline() time.Time {
	var last time.Time
	for _, p := range seg.parts {
		if p.Deadline.After(last) {
			last = p.Deadline
		}
	}
	return last
}

func lastDeadline(bundle []*pendingSegment) (last time.Time) {
	for _, seg := range bundle {
		if d := seg.deadline(); d.After(last) {
			last = d
		}
	}
	return last
}

// listMessages lists the messages of the parts. If several have the same transaction id, the
// first is stored and the others take its result. Without a dedup window all are stored.
func (w *writer) listMessages(seg *pendingSegment) error {
	if seg.listed {
		return nil
	}
	// The requests are concurrent, so any order is valid. In that of their ids, a pop has no
	// createdAt to raise within the segment (invariant sortable-segments).
	slices.SortStableFunc(seg.parts, func(a, b *Part) int { return bytes.Compare(a.firstID(), b.firstID()) })
	n := 0
	for _, p := range seg.parts {
		n += len(p.Messages)
	}
	seg.messages = make([]*Message, 0, n)
	var first map[string]*Message
	if n > 1 && !seg.generatedIDs {
		first = make(map[string]*Message, n)
	}
	repeats := 0
	for _, p := range seg.parts {
		for i := range p.Messages {
			m := &p.Messages[i]
			seg.messages = append(seg.messages, m)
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
		open, err := w.windowOpen(seg)
		if err != nil {
			return err
		}
		seg.fold(open)
	}
	seg.listed = true
	return nil
}

func (p *Part) firstID() []byte {
	if len(p.Messages) == 0 {
		return nil
	}
	return p.Messages[0].Frame.MessageID[:]
}

// fold removes the repeated messages from the list or, without a window, makes them independent.
func (seg *pendingSegment) fold(open bool) {
	kept := seg.messages[:0]
	for _, m := range seg.messages {
		if !open {
			m.follows = nil
		}
		if m.follows == nil {
			kept = append(kept, m)
		}
	}
	seg.messages = kept
}

// windowOpen reports whether the segment's queue has a dedup window.
func (w *writer) windowOpen(seg *pendingSegment) (open bool, err error) {
	err = w.reads.Read(w.ctx, seg.deadline(), func(ctx context.Context) (err error) {
		open, err = w.Settings.Deduplicates(ctx, seg.partition.Tenant, seg.partition.Queue)
		return err
	})
	return open, err
}

// pack builds the segment of the messages that are left.
func (w *writer) pack(seg *pendingSegment) error {
	if err := w.listMessages(seg); err != nil {
		return err
	}
	if seg.hasAbandoned() {
		seg.dropAbandoned()
	}
	if seg.packed || len(seg.messages) == 0 {
		return nil
	}
	frames := w.frames.get(len(seg.messages))
	defer w.frames.put(frames)
	for _, m := range seg.messages {
		*frames = append(*frames, m.Frame)
	}
	to := segment.Destination{Tenant: seg.partition.Tenant, Queue: seg.partition.Queue, Partition: seg.partition.Partition}
	if w.Settings.HasKey() {
		to.Key, seg.recheck = w.Settings.Key(pgdb.Until(w.ctx, seg.deadline()), to.Tenant, to.Queue, seg.recheck), false
	}
	packed, err := w.Packer.Build(to, *frames)
	if err != nil {
		return err
	}
	seg.segment = store.PushSegment{
		Tenant: seg.partition.Tenant, Queue: seg.partition.Queue, Partition: seg.partition.Partition,
		Count: packed.Count, Hashes: packed.Hashes, Blob: packed.Blob, Fences: seg.fences(),
	}
	seg.packed = true
	return nil
}

// tryWatermark attaches the dedup watermark if it is available without a query. Every submission needs a
// new one.
func (f *Fuser) tryWatermark(seg *pendingSegment) bool {
	if seg.marked {
		return true
	}
	seg.markedAt = time.Now()
	if seg.generatedIDs && !seg.submitted {
		seg.setWatermark(dedup.Mark{PartitionID: f.known(seg.partition.Key), Verified: store.VerifiedMinted})
		return true
	}
	m, ok := f.Watermarks.TryMark(seg.partition.Key, seg.segment.Hashes)
	if ok {
		f.setWatermark(seg, m)
	}
	return ok
}

// loadWatermark attaches the dedup watermark, loading the window if necessary.
func (f *Fuser) loadWatermark(ctx context.Context, seg *pendingSegment) {
	f.setWatermark(seg, f.Watermarks.Mark(ctx, seg.partition.Key, seg.segment.Hashes))
}

func (f *Fuser) setWatermark(seg *pendingSegment, m dedup.Mark) {
	if m.PartitionID == uuid.Nil {
		m.PartitionID = f.known(seg.partition.Key)
	}
	seg.setWatermark(m)
}

// setWatermark sets the watermark of the next submission.
func (seg *pendingSegment) setWatermark(m dedup.Mark) {
	s := &seg.segment
	s.PartitionID, s.Window, s.Verified, s.Suspects = m.PartitionID, m.Window, m.Verified, m.Suspects
	seg.marked = true
}

// split cuts a segment into consecutive pieces before the given message indexes.
func (seg *pendingSegment) split(before ...int) []*pendingSegment {
	pieces, from := make([]*pendingSegment, 0, len(before)+1), 0
	for _, to := range append(before, len(seg.messages)) {
		piece := *seg
		piece.messages, piece.packed, piece.marked = seg.messages[from:to:to], false, false
		pieces, from = append(pieces, &piece), to
	}
	seg.root.open += len(before)
	return pieces
}

// oversize reports whether a packed segment is too large for a bundle and can be split.
func (seg *pendingSegment) oversize() bool {
	return len(seg.segment.Blob) > MaxBundleBytes && len(seg.messages) > 1
}

// bounds returns where to split an oversize segment, so that each piece nearly fills a bundle if it
// compresses like the whole. A piece that compresses worse is split again.
func (seg *pendingSegment) bounds() (before []int) {
	whole := 0
	for _, m := range seg.messages {
		whole += m.Frame.Size()
	}
	const fill = MaxBundleBytes / 16 * 15
	room, size := int(int64(whole)*fill/int64(len(seg.segment.Blob))), 0
	for i, m := range seg.messages {
		if size += m.Frame.Size(); size > room && i > 0 {
			before, size = append(before, i), m.Frame.Size()
		}
	}
	return before
}

// middle returns where to halve a rejected segment: between two requests, if it has several.
func (seg *pendingSegment) middle() int {
	half := len(seg.messages) / 2
	for away := range half + 1 {
		for _, n := range [...]int{half - away, half + away} {
			if n > 0 && n < len(seg.messages) && seg.messages[n-1].owner != seg.messages[n].owner {
				return n
			}
		}
	}
	return half
}

// oneRequest reports whether all messages of the packed segments belong to one request.
func oneRequest(bundle []*pendingSegment) bool {
	owner := bundle[0].messages[0].owner
	return !slices.ContainsFunc(bundle, func(seg *pendingSegment) bool {
		return seg.messages[0].owner != owner || seg.messages[len(seg.messages)-1].owner != owner
	})
}

// fail fails the remaining messages of the segment.
func (seg *pendingSegment) fail(err error) {
	if !seg.listed {
		for _, p := range seg.parts {
			p.fail(err)
		}
	}
	for _, m := range seg.messages {
		m.fail(err)
	}
	seg.messages = nil
}

// expire fails the messages of parts whose deadline has passed, and reports whether any are left.
func (seg *pendingSegment) expire(now time.Time, err error) (left bool) {
	if !seg.listed {
		return true
	}
	for _, p := range seg.parts {
		if now.Before(p.Deadline) {
			continue
		}
		for i := range p.Messages {
			if p.Messages[i].follows == nil {
				p.Messages[i].fail(err)
			}
		}
	}
	kept := seg.messages[:0]
	for _, m := range seg.messages {
		if m.Outcome == Pending {
			kept = append(kept, m)
		}
	}
	if len(kept) < len(seg.messages) {
		seg.packed, seg.marked = false, false
	}
	seg.messages = kept
	return len(kept) > 0
}

// settle finishes the parts of a segment. A repeated message takes its result from the first one.
func (seg *pendingSegment) settle() {
	for _, p := range seg.parts {
		for i := range p.Messages {
			p.Messages[i].follow()
		}
	}
	for _, p := range seg.parts {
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
		m.Outcome, m.Original, m.At = Duplicate, l.Frame.MessageID, l.At
	case Duplicate:
		m.Outcome, m.Original, m.At = Duplicate, l.Original, l.At
	default:
		m.Outcome, m.Err, m.Fence = l.Outcome, l.Err, l.Fence
	}
}
