package push

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
	"github.com/queenmq/queen/services/broker/internal/peers/forward"
)

// Receiver stores the pushes that peers forward. The peer has validated them, applied maxSize and push
// maintenance, and counts them. It also spools them, if that becomes necessary.
type Receiver struct {
	Fuser *pushfusion.Fuser
	// Direct is spool.Spool.Direct.
	Direct func(ctx context.Context, push func(context.Context)) bool
}

// Push is forward.Engine.Push.
func (r Receiver) Push(ctx context.Context, from forward.Origin, call *forward.Push) ([]forward.Pushed, forward.Reason) {
	leave, err := r.Fuser.Admission.Enter(ctx, admission.ClassPush)
	if err != nil {
		return nil, forward.Overloaded
	}
	defer leave()
	parts := partsOf(from, call)
	if !r.Direct(ctx, func(ctx context.Context) { r.Fuser.PushUntil(ctx, parts) }) {
		return nil, forward.Unavailable
	}
	if every(parts, overloaded) {
		return nil, forward.Overloaded
	}
	var results []forward.Pushed
	for i := range parts {
		for n := range parts[i].Messages {
			m := &parts[i].Messages[n]
			result := forward.Pushed{Queued: m.Outcome == pushfusion.Queued, Unsure: m.Outcome == pushfusion.Failed && m.Unsure()}
			if m.Outcome == pushfusion.Duplicate {
				result.Original = &m.Original
			}
			results = append(results, result)
		}
	}
	return results, ""
}

func partsOf(from forward.Origin, call *forward.Push) []pushfusion.Part {
	parts, origin, deadline := make([]pushfusion.Part, len(call.Parts)), pushfusion.Origin(from), time.Now().Add(call.Timeout)
	for i, p := range call.Parts {
		messages := make([]pushfusion.Message, len(p.Messages))
		for n := range messages {
			messages[n].Frame = p.Messages[n]
		}
		parts[i] = pushfusion.Part{
			Key:      pushfusion.Key{Tenant: call.Tenant, Queue: p.Queue, Partition: p.Partition},
			Messages: messages, Minted: p.Minted, Deadline: deadline, Origin: &origin,
		}
	}
	return parts
}
