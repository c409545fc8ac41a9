package pushfusion

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/dbcall/ambiguous"
)

// Finder tells what became of a push whose response was lost. ambiguous.Finder implements it.
type Finder interface {
	Revoke(ctx context.Context, fence int64) error
	Find(ctx context.Context, in Key, began time.Time, messages []*segment.Frame) (map[uuid.UUID]ambiguous.Outcome, error)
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
		case ambiguous.Stored:
			m.Outcome = Queued
			stored++
		case ambiguous.Unknown:
			m.Outcome, m.Err, m.Fence = Failed, ambiguous.ErrUnknown, lost.Fence
		case ambiguous.Missing:
		}
	}
	return stored, nil
}

// resolve finishes the messages that a bundle without a response has stored, and returns the batches that have others
// (invariant ambiguous-commits). If the database cannot tell in time, the messages fail with cause and stay unsure.
func (w *writer) resolve(batches []*batch, lost Attempt, cause error) (left []*batch) {
	unrevoked := dbcall.RetryRead(w.ctx, lastDeadline(batches), func(ctx context.Context) error { return w.Finder.Revoke(ctx, lost.Fence) })
	for _, pb := range batches {
		if unrevoked != nil || w.reads.Read(w.ctx, pb.deadline(), func(ctx context.Context) error {
			_, err := w.Resolve(ctx, lost, pb.partition.Key, pb.messages)
			return err
		}) != nil {
			w.reject(pb, cause)
		}
		w.announce(pb)
		pb.messages = slices.DeleteFunc(pb.messages, func(m *Message) bool { return m.Outcome != Pending })
		if pb.packed = false; len(pb.messages) > 0 {
			left = append(left, pb)
		} else {
			w.complete(pb)
		}
	}
	return left
}
