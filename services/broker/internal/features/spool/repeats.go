package spool

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/produce"
)

// windowWait is how long a push that goes to disk waits for the dedup windows of its queues.
const windowWait = 2 * time.Second

// repeat is a message with the transaction id of an earlier one in its request and partition.
type repeat struct{ message, first *produce.Message }

// markRepeats makes duplicates of the repeats in queues with a dedup window, and returns them. If the
// database cannot tell, they stay pending and the drain decides, because a guess could lose messages.
func (s *Spool) markRepeats(ctx context.Context, parts []produce.Part) (marked []repeat) {
	if s.Away() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, windowWait)
	defer cancel()
	for i := range parts {
		repeats := repeatsOf(&parts[i])
		if len(repeats) == 0 {
			continue
		}
		if windowed, err := s.Settings.Deduplicates(ctx, parts[i].Tenant, parts[i].Queue); err == nil && windowed {
			marked = append(marked, repeats...)
		}
	}
	for _, r := range marked {
		r.message.Outcome, r.message.Original = produce.Duplicate, r.first.Frame.MessageID
	}
	return marked
}

func repeatsOf(p *produce.Part) (repeats []repeat) {
	if p.Minted || len(p.Messages) < 2 {
		return nil
	}
	seen := make(map[string]*produce.Message, len(p.Messages))
	for i := range p.Messages {
		m := &p.Messages[i]
		if first := seen[m.Frame.TransactionID]; first != nil {
			repeats = append(repeats, repeat{m, first})
		} else {
			seen[m.Frame.TransactionID] = m
		}
	}
	return repeats
}

// failRepeats fails the repeats whose first message could not be written.
func failRepeats(repeats []repeat) {
	for _, r := range repeats {
		if r.first.Outcome == produce.Failed {
			r.message.Outcome, r.message.Err = produce.Failed, r.first.Err
		}
	}
}
