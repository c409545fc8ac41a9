package produce

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
)

// Receiver stores the pushes that peers forward. The peer has validated them, applied maxSize and push
// maintenance, and counts them. It also spools them, if that becomes necessary.
type Receiver struct {
	Fuser *Fuser
	// Direct is spool.Spool.Direct.
	Direct func(ctx context.Context, push func(context.Context)) bool
}

// Push is peers.Engine.Push.
func (r Receiver) Push(ctx context.Context, from peers.Origin, call *peers.Push) ([]peers.Pushed, peers.Reason) {
	leave, err := r.Fuser.Admission.Enter(ctx, limits.ClassPush)
	if err != nil {
		return nil, peers.Overloaded
	}
	defer leave()
	parts := partsOf(from, call)
	if !r.Direct(ctx, func(ctx context.Context) { r.Fuser.PushUntil(ctx, parts) }) {
		return nil, peers.Unavailable
	}
	if every(parts, overloaded) {
		return nil, peers.Overloaded
	}
	var results []peers.Pushed
	for i := range parts {
		for n := range parts[i].Messages {
			m := &parts[i].Messages[n]
			result := peers.Pushed{Queued: m.Outcome == Queued, Unsure: m.Outcome == Failed && m.Unsure()}
			if m.Outcome == Duplicate {
				result.Original = &m.Original
			}
			results = append(results, result)
		}
	}
	return results, ""
}

func partsOf(from peers.Origin, call *peers.Push) []Part {
	parts, origin, deadline := make([]Part, len(call.Parts)), Origin(from), time.Now().Add(call.Timeout)
	for i, p := range call.Parts {
		messages := make([]Message, len(p.Messages))
		for n := range messages {
			messages[n].Frame = p.Messages[n]
		}
		parts[i] = Part{
			Key:      Key{Tenant: call.Tenant, Queue: p.Queue, Partition: p.Partition},
			Messages: messages, Minted: p.Minted, Deadline: deadline, Origin: &origin,
		}
	}
	return parts
}
