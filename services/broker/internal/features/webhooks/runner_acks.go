package webhooks

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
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
	// failedAt is zero unless the last call has left items to repeat. Nothing is sent meanwhile.
	failedAt time.Time
	// The memory of the items, and of those in the running call.
	bytes, runningBytes int64
}

func (a *acks) add(item wire.AckItem) {
	a.items, a.bytes = append(a.items, item), a.bytes+int64(messageBytes+len(item.TransactionID))
}

// messageLease is the lease of one pop. It is renewed until its acks are stored, so that no message is sent twice.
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
	r.leases[b.lease].batches--
}

func (r *runner) flushAcks(ctx context.Context, now time.Time) {
	items := r.acks.items
	if len(items) > 0 && r.acks.due.IsZero() {
		r.acks.due = now.Add(ackLinger)
	}
	switch retryAt := r.acks.failedAt.Add(ackRetryPause); {
	case len(items) == 0, r.acks.running, ctx.Err() != nil:
	case now.Before(retryAt):
		r.wakeBy(retryAt)
	case len(r.ready) > 0 && len(items) < ackBatch && now.Before(r.acks.due):
		r.wakeBy(r.acks.due)
	default:
		r.acks = acks{running: true, runningBytes: r.acks.bytes, failedAt: r.acks.failedAt}
		r.async(func() func() {
			again, failure := r.ack(ctx, items)
			return func() { r.acked(ctx, again, failure) }
		})
	}
}

// ack returns the items that must be repeated, and the error of one of them or else of a rejected item.
func (r *runner) ack(ctx context.Context, items []wire.AckItem) (again []wire.AckItem, failure string) {
	call := r.Gate.Begin(r.caller)
	defer call.End(ctx)
	results, err := r.Consumer.Ack(ctx, call, wire.AckRequest{Items: items})
	switch {
	case sqlcall.Suspended(err):
		return nil, ""
	case err != nil:
		return items, dbcall.ErrorText(err)
	}
	for i, res := range results {
		switch {
		case res.Success:
		case res.Code == wire.CodeUnavailable:
			again, failure = append(again, items[i]), res.Error
		case failure == "" && items[i].Status == wire.AckCompleted:
			failure = res.Error // the endpoint may get this message again
		}
	}
	return again, failure
}

// acked applies the result of ack.
func (r *runner) acked(ctx context.Context, again []wire.AckItem, failure string) {
	items, repeats := slices.Concat(again, r.acks.items), !r.acks.failedAt.IsZero()
	r.acks = acks{due: r.acks.due}
	open := map[string]bool{}
	for _, item := range items {
		r.acks.add(item)
		open[item.LeaseID] = true
	}
	maps.DeleteFunc(r.leases, func(id string, l *messageLease) bool { return l.batches == 0 && !open[id] })
	fails := len(again) > 0
	if fails {
		r.acks.failedAt = time.Now()
	}
	if fails != repeats {
		r.report(func(p *progress) { p.acksFail = fails })
	}
	// The repetitions of one ack must not displace the other recent errors.
	if failure != "" && (!fails || !repeats) {
		r.reportError(ctx, errorEntry{Error: "cannot ack: " + failure, Ack: true})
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
