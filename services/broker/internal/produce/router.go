package produce

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/wire"
)

// fallbackTime is the least time for the retries that follow a failure of the preferred broker.
const fallbackTime = time.Second

// Router is a Writer that sends small requests to the preferred brokers of their queues. It passes
// everything else to the Fuser, including what those brokers did not store.
type Router struct {
	Fuser     *Fuser
	Forwarder *peers.Forwarder
	Announcer *signal.Announcer

	revoking singleflight.Group // by fence
}

// Push implements Writer.
func (r *Router) Push(ctx context.Context, parts []Part) {
	r.PushUntil(context.WithoutCancel(ctx), parts)
}

// PushUntil is like Fuser.PushUntil.
func (r *Router) PushUntil(ctx context.Context, parts []Part) {
	link, reason := r.Forwarder.Route(parts[0].Tenant, parts[0].Queue)
	switch {
	case reason != peers.Off && large(parts):
		r.pushTo(ctx, destination{reason: peers.Large}, parts)
	case reason != peers.Off && slices.ContainsFunc(parts, func(p Part) bool { return p.Queue != parts[0].Queue }):
		r.pushToSeveral(ctx, parts)
	default:
		r.pushTo(ctx, destination{link, reason}, parts)
	}
}

func large(parts []Part) bool {
	messages, bytes := 0, 0
	for i := range parts {
		if messages += len(parts[i].Messages); messages > peers.MaxMessages {
			return true
		}
		for n := range parts[i].Messages {
			f := &parts[i].Messages[n].Frame
			bytes += len(f.Payload) + len(f.Headers)
		}
	}
	return bytes > peers.MaxBytes
}

// destination is a link, or the reason for storing messages here.
type destination struct {
	link   *peers.Link
	reason peers.Reason
}

// pushToSeveral divides a request among the brokers of its queues. A copy of a part shares its messages.
func (r *Router) pushToSeveral(ctx context.Context, parts []Part) {
	shares := map[destination][]Part{}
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

func (r *Router) pushTo(ctx context.Context, to destination, parts []Part) {
	if to.link == nil {
		r.Forwarder.CountLocal(peers.PushCall, to.reason)
		r.Fuser.PushUntil(ctx, parts)
		return
	}
	began := time.Now()
	results, err := to.link.Push(ctx, callOf(parts))
	if err == nil && r.apply(to.link, parts, results) {
		r.Forwarder.CountForwarded(peers.PushCall)
		return
	}
	r.Forwarder.CountLocal(peers.PushCall, peers.ReasonOf(err))
	deadline := time.Now().Add(max(time.Until(parts[0].Deadline), fallbackTime))
	if errors.Is(err, peers.ErrLost) {
		r.resolve(ctx, Attempt{Fence: to.link.Fence, Began: began}, deadline, parts)
	}
	r.pushPending(ctx, parts, deadline)
}

func callOf(parts []Part) *peers.Push {
	call := &peers.Push{Tenant: parts[0].Tenant, Timeout: time.Until(parts[0].Deadline), Parts: make([]peers.Part, len(parts))}
	for i := range parts {
		p := &parts[i]
		frames := make([]segment.Frame, len(p.Messages))
		for n := range frames {
			frames[n] = p.Messages[n].Frame
		}
		call.Parts[i] = peers.Part{Queue: p.Queue, Partition: p.Partition, GeneratedIDs: p.GeneratedIDs, Messages: frames}
	}
	return call
}

// apply copies the results of a peer to the messages, and reports whether none is left pending.
func (r *Router) apply(from *peers.Link, parts []Part, results []peers.Pushed) (done bool) {
	done = true
	for i := range parts {
		p, queued := &parts[i], 0
		for n := range p.Messages {
			m := &p.Messages[n]
			switch m.At = (wire.Position{PartitionID: results[n].PartitionID, Offset: results[n].Offset}); {
			case results[n].Queued:
				m.Outcome = Queued
				queued++
			case results[n].Original != nil:
				m.Outcome, m.Original = Duplicate, *results[n].Original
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
func (r *Router) pushPending(ctx context.Context, parts []Part, deadline time.Time) {
	var rest []Part
	var originals []*Message
	for i := range parts {
		p := Part{Key: parts[i].Key, Deadline: deadline}
		for n := range parts[i].Messages {
			if m := &parts[i].Messages[n]; m.Outcome == Pending {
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
			result := peers.Pushed{Queued: m.Outcome == Queued, Unsure: m.Outcome == Failed && m.Unsure(), PartitionID: m.At.PartitionID, Offset: m.At.Offset}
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
			Messages: messages, GeneratedIDs: p.GeneratedIDs, Deadline: deadline, Origin: &origin,
		}
	}
	return parts
}

// resolve marks the messages that a forwarded push without a response has stored, and leaves the missing ones pending
// (invariant forwarded-pushes). If the database cannot tell, they fail as unsure, and a spool can resolve them later.
func (r *Router) resolve(ctx context.Context, lost Attempt, deadline time.Time, parts []Part) {
	_, err, _ := r.revoking.Do(strconv.FormatInt(lost.Fence, 10), func() (any, error) {
		ctx := r.Fuser.Admission.Admitting(ctx, limits.ClassBackground)
		return nil, dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error { return r.Fuser.Finder.Revoke(ctx, lost.Fence) })
	})
	for i := range parts {
		if err == nil {
			err = r.resolvePart(ctx, lost, deadline, &parts[i])
		}
		for n := 0; err != nil && n < len(parts[i].Messages); n++ {
			m := &parts[i].Messages[n]
			m.Outcome, m.Err, m.Fence = Failed, err, lost.Fence
		}
	}
}

func (r *Router) resolvePart(ctx context.Context, lost Attempt, deadline time.Time, p *Part) error {
	release, err := r.Fuser.Admission.AcquireShared(ctx, limits.ClassPush)
	if errors.Is(err, ErrOverloaded) {
		err = context.DeadlineExceeded // ErrOverloaded would promise that nothing was stored
	}
	if err != nil {
		return err
	}
	defer release()
	messages := make([]*Message, len(p.Messages))
	for n := range messages {
		messages[n] = &p.Messages[n]
	}
	return dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error {
		stored, err := r.Fuser.Resolve(ctx, lost, p.Key, messages)
		if stored > 0 {
			r.Fuser.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, stored)
		}
		return err
	})
}
