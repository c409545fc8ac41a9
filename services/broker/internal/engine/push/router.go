package push

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/singleflight"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/peers/forward"
)

// fallbackTime is the least time for the retries that follow a failure of the preferred broker.
const fallbackTime = time.Second

// ForwardAnnouncer is notified of the messages that a peer has stored for this broker.
type ForwardAnnouncer interface {
	Forwarded(to string, tenant uuid.UUID, queue, partition string, count int)
}

// Router is a Writer that sends small requests to the preferred brokers of their queues. It passes
// everything else to the Fuser, including what those brokers did not store.
type Router struct {
	Fuser     *pushfusion.Fuser
	Forwarder *forward.Forwarder
	Announcer ForwardAnnouncer

	revoking singleflight.Group // by fence
}

// Push implements Writer.
func (r *Router) Push(ctx context.Context, parts []pushfusion.Part) {
	r.PushUntil(context.WithoutCancel(ctx), parts)
}

// PushUntil is like pushfusion.Fuser.PushUntil.
func (r *Router) PushUntil(ctx context.Context, parts []pushfusion.Part) {
	link, reason := r.Forwarder.Route(parts[0].Tenant, parts[0].Queue)
	switch {
	case reason != forward.Off && large(parts):
		r.pushTo(ctx, destination{reason: forward.Large}, parts)
	case reason != forward.Off && slices.ContainsFunc(parts, func(p pushfusion.Part) bool { return p.Queue != parts[0].Queue }):
		r.pushToSeveral(ctx, parts)
	default:
		r.pushTo(ctx, destination{link, reason}, parts)
	}
}

func large(parts []pushfusion.Part) bool {
	messages, bytes := 0, 0
	for i := range parts {
		if messages += len(parts[i].Messages); messages > forward.MaxMessages {
			return true
		}
		for n := range parts[i].Messages {
			f := &parts[i].Messages[n].Frame
			bytes += len(f.Payload) + len(f.Headers)
		}
	}
	return bytes > forward.MaxBytes
}

// destination is a link, or the reason for storing messages here.
type destination struct {
	link   *forward.Link
	reason forward.Reason
}

// pushToSeveral divides a request among the brokers of its queues. A copy of a part shares its messages.
func (r *Router) pushToSeveral(ctx context.Context, parts []pushfusion.Part) {
	shares := map[destination][]pushfusion.Part{}
	for i := range parts {
		var to destination
		to.link, to.reason = r.Forwarder.Route(parts[i].Tenant, parts[i].Queue)
		shares[to] = append(shares[to], parts[i])
	}
	var pushes sync.WaitGroup
	for to, share := range shares {
		pushes.Go(func() { r.pushTo(ctx, to, share) })
	}
	pushes.Wait()
}

func (r *Router) pushTo(ctx context.Context, to destination, parts []pushfusion.Part) {
	if to.link == nil {
		r.Forwarder.CountLocal(forward.PushCall, to.reason)
		r.Fuser.PushUntil(ctx, parts)
		return
	}
	began := time.Now()
	results, err := to.link.Push(ctx, callOf(parts))
	if err == nil && r.apply(to.link, parts, results) {
		r.Forwarder.CountForwarded(forward.PushCall)
		return
	}
	r.Forwarder.CountLocal(forward.PushCall, forward.ReasonOf(err))
	deadline := time.Now().Add(max(time.Until(parts[0].Deadline), fallbackTime))
	if errors.Is(err, forward.ErrLost) {
		r.resolve(ctx, pushfusion.Attempt{Fence: to.link.Fence, Began: began}, deadline, parts)
	}
	r.pushPending(ctx, parts, deadline)
}

func callOf(parts []pushfusion.Part) *forward.Push {
	call := &forward.Push{Tenant: parts[0].Tenant, Timeout: time.Until(parts[0].Deadline), Parts: make([]forward.Part, len(parts))}
	for i := range parts {
		p := &parts[i]
		frames := make([]segment.Frame, len(p.Messages))
		for n := range frames {
			frames[n] = p.Messages[n].Frame
		}
		call.Parts[i] = forward.Part{Queue: p.Queue, Partition: p.Partition, Minted: p.Minted, Messages: frames}
	}
	return call
}

// apply copies the results of a peer to the messages, and reports whether none is left pending.
func (r *Router) apply(from *forward.Link, parts []pushfusion.Part, results []forward.Pushed) (done bool) {
	done = true
	for i := range parts {
		p, queued := &parts[i], 0
		for n := range p.Messages {
			switch m := &p.Messages[n]; {
			case results[n].Queued:
				m.Outcome = pushfusion.Queued
				queued++
			case results[n].Original != nil:
				m.Outcome, m.Original = pushfusion.Duplicate, *results[n].Original
			default:
				done = false
			}
		}
		if results = results[len(p.Messages):]; queued > 0 {
			r.Announcer.Forwarded(from.Addr, p.Tenant, p.Queue, p.Partition, queued)
		}
	}
	return done
}

// pushPending stores the messages that have no outcome. Errors do not cross a link, so a message that
// the database rejects gets its error here.
func (r *Router) pushPending(ctx context.Context, parts []pushfusion.Part, deadline time.Time) {
	var rest []pushfusion.Part
	var originals []*pushfusion.Message
	for i := range parts {
		p := pushfusion.Part{Key: parts[i].Key, Deadline: deadline}
		for n := range parts[i].Messages {
			if m := &parts[i].Messages[n]; m.Outcome == pushfusion.Pending {
				p.Messages, originals = append(p.Messages, *m), append(originals, m)
			}
		}
		if len(p.Messages) > 0 {
			rest = append(rest, p)
		}
	}
	r.Fuser.PushUntil(ctx, rest)
	for i := range rest {
		for n := range rest[i].Messages {
			*originals[0], originals = rest[i].Messages[n], originals[1:]
		}
	}
}
