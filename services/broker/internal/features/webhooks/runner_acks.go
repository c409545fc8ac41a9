package webhooks

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

const (
	// messageLeaseSeconds equals the lease of a broker, so its successor gets the messages as it takes over.
	messageLeaseSeconds = 15
	renewEvery          = 5 * time.Second
	// While there are other messages to send, acks wait up to ackLinger for one call to have ackBatch of them.
	ackLinger = 50 * time.Millisecond
	ackBatch  = 500
	// maxWaitingAcks stops the pops while the database is slower than the endpoint.
	maxWaitingAcks = 2 * maxPopSize
	ackRetryPause  = 500 * time.Millisecond
)

// handBack ends a lease without using a retry.
var handBack = wire.AckItem{Status: wire.AckRetry}

// acks is the state of a runner's acks. One call runs at a time, which keeps them in order.
type acks struct {
	items   []wire.AckItem
	due     time.Time // zero without items
	running bool
	// The memory of the items, and of those in the running call.
	bytes, runningBytes int64
}

func (a *acks) add(item wire.AckItem) {
	a.items, a.bytes = append(a.items, item), a.bytes+int64(messageBytes+len(item.TransactionID))
}

// messageLease is the lease of one pop.
type messageLease struct {
	batches int // that are not finished
	renewAt time.Time
}

// finish acknowledges a batch that is neither ready nor being sent. rest applies to its first message that is
// not complete, if it has one.
func (r *runner) finish(b *batch, rest wire.AckItem) {
	b.ackCompleted(&r.acks, r.key.Group)
	if b.next < len(b.messages) {
		r.acks.add(b.ack(b.next, r.key.Group, rest))
	}
	r.bytes -= b.truncate(b.next)
	if r.batches[b.partitionID] == b {
		delete(r.batches, b.partitionID)
	}
	if r.leases[b.lease].batches--; r.leases[b.lease].batches == 0 {
		delete(r.leases, b.lease)
	}
}

func (r *runner) flushAcks(ctx context.Context, now time.Time) {
	items := r.acks.items
	if len(items) > 0 && r.acks.due.IsZero() {
		r.acks.due = now.Add(ackLinger)
	}
	switch {
	case len(items) == 0, r.acks.running:
	case len(r.ready) > 0 && len(items) < ackBatch && now.Before(r.acks.due):
		r.wakeBy(r.acks.due)
	default:
		r.acks = acks{running: true, runningBytes: r.acks.bytes}
		r.async(func() func() {
			r.ack(ctx, items)
			return func() { r.acks.running, r.acks.runningBytes = false, 0 }
		})
	}
}

// ack repeats a call that changed nothing for as long as its leases can last. The engine logs and counts the
// items that fail. Their messages are delivered again.
func (r *runner) ack(ctx context.Context, items []wire.AckItem) {
	ctx, cancel := context.WithTimeout(ctx, messageLeaseSeconds*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		call := r.Gate.Begin(r.caller)
		_, err := r.Consumer.Ack(ctx, call, wire.AckRequest{Items: items})
		call.End(ctx)
		if err == nil || store.Suspended(err) {
			return
		}
		time.Sleep(ackRetryPause)
	}
}

// renewLeases extends the leases of slow requests, and cancels the requests of a lease that has ended.
func (r *runner) renewLeases(ctx context.Context, now time.Time) {
	for id, lease := range r.leases {
		if now.Before(lease.renewAt) {
			continue
		}
		lease.renewAt = now.Add(renewEvery)
		r.async(func() func() {
			call := r.Gate.Begin(r.caller)
			defer call.End(ctx)
			res, err := r.Consumer.Extend(ctx, call, id, messageLeaseSeconds)
			return func() {
				if err == nil && res.Renewed == 0 {
					r.abortLease(id)
				}
			}
		})
	}
}

func (r *runner) abortLease(id string) {
	for _, b := range r.batches {
		if b.lease == id {
			r.abort(b)
		}
	}
}
