package produce

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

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
		switch m.Fence = 0; outcomes[m.Frame.MessageID] {
		case WasStored:
			m.Outcome = Queued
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
