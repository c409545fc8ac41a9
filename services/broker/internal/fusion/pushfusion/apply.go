package pushfusion

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

// apply applies the database's results to the batches of a bundle. It returns those to submit again
// without their duplicates, and those whose partition is locked.
func (w *writer) apply(batches []*batch, results []store.PushVerdict) (again, held []*batch) {
	over := batches[:0:0]
	if len(results) != len(batches) {
		for _, pb := range batches {
			w.reject(pb, fmt.Errorf("unexpected response from the database: %d results for %d segments", len(results), len(batches)))
		}
		w.complete(batches...)
		return nil, nil
	}
	for i, pb := range batches {
		v := &results[i]
		switch {
		case v.Status == store.PushQueued:
			w.stored(pb)
			over = append(over, pb)
		case v.Status == store.PushBusy:
			pb.submitted = false // the database skipped it
			held = append(held, pb)
		case v.Status == store.PushDuplicate && w.strip(pb, v):
			again = append(again, pb)
		default:
			if len(pb.messages) > 0 {
				w.reject(pb, fmt.Errorf("unexpected response from the database: status %q", v.Status))
			}
			over = append(over, pb)
		}
		w.seen.Add(w.hash(pb.partition.Key), v.PartitionID)
	}
	w.complete(over...)
	w.remember(batches, results)
	return again, held
}

// remember adds the stored segments to the dedup cache. It runs after the requests are finished,
// because sealing cache blocks takes time. A bundle that overtakes it merely gets an older
// watermark.
func (w *writer) remember(batches []*batch, results []store.PushVerdict) {
	for i, pb := range batches {
		if v := &results[i]; v.Status == store.PushQueued {
			w.Marks.Wrote(pb.partition.Key, v.PartitionID, v.BaseOffset, v.CreatedAt, pb.segment.Hashes)
		}
	}
}

// stored marks the messages of a committed segment as queued and announces them.
func (w *writer) stored(pb *batch) {
	for _, m := range pb.messages {
		m.Outcome = Queued
	}
	w.announce(pb)
	pb.messages = nil
}

// strip finishes the messages that are already in the dedup window, and reports whether others are
// left to submit.
func (w *writer) strip(pb *batch, v *store.PushVerdict) (left bool) {
	originals := w.originals(pb, v)
	for n, d := range v.Dups {
		if d.Index < 0 || d.Index >= len(pb.messages) {
			continue
		}
		m := pb.messages[d.Index]
		m.Outcome, m.Original = Duplicate, originals[n]
	}
	before := len(pb.messages)
	pb.messages = slices.DeleteFunc(pb.messages, func(m *Message) bool { return m.Outcome != Pending })
	pb.packed, pb.marked = false, false
	if len(pb.messages) == before {
		w.reject(pb, fmt.Errorf("unexpected response from the database: %q without usable duplicates", v.Status))
	}
	return len(pb.messages) > 0
}

// originals reads the message ids of the stored duplicates, fetching each segment once. An id is
// zero if its message is gone or could not be read.
func (w *writer) originals(pb *batch, v *store.PushVerdict) []uuid.UUID {
	ids := make([]uuid.UUID, len(v.Dups))
	order := make([]int, len(v.Dups))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(v.Dups[a].Offset, v.Dups[b].Offset) })
	for len(order) > 0 {
		first := v.Dups[order[0]].Offset
		seg, found, err := w.segmentAt(pb, v.PartitionID, first)
		n := 1
		if found {
			for n < len(order) && v.Dups[order[n]].Offset <= seg.End {
				n++
			}
			err = w.idsOf(seg, v.Dups, order[:n], ids)
		}
		if err != nil {
			w.Logger.ErrorContext(w.ctx, "original of a duplicate not readable",
				slog.String(logging.KeyTenant, pb.partition.Tenant.String()), slog.String(logging.KeyQueue, pb.partition.Queue),
				slog.String(logging.KeyPartition, pb.partition.Partition), slog.Int64(logging.KeyOffset, first), logging.Err(err))
		}
		order = order[n:]
	}
	return ids
}

// idsOf reads the ids of the duplicates that one segment covers, which order
// lists by ascending offset.
func (w *writer) idsOf(seg store.Segment, dups []store.Dup, order []int, ids []uuid.UUID) error {
	start := int(dups[order[0]].Offset - seg.Base)
	take := int(dups[order[len(order)-1]].Offset-seg.Base) - start + 1
	next := 0
	return w.Reader.Unpack(seg.Blob, start, take, func(i int, f segment.Frame) error {
		for next < len(order) && dups[order[next]].Offset == seg.Base+int64(i) {
			ids[order[next]] = f.MessageID
			next++
		}
		return nil
	})
}

func (w *writer) segmentAt(pb *batch, partition uuid.UUID, offset int64) (seg store.Segment, found bool, err error) {
	err = w.reads.Read(w.ctx, pb.deadline(), func(ctx context.Context) error {
		var err error
		seg, found, err = w.Store.SegmentAt(ctx, partition, offset)
		return err
	})
	return seg, found && err == nil, err
}
