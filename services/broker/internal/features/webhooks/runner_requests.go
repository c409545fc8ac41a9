package webhooks

import (
	"context"
	"slices"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

// advance completes the filtered messages at the front of a batch. It then makes the batch ready, or finishes it.
func (r *runner) advance(b *batch) {
	for b.next < b.end && b.messages[b.next].filtered {
		r.bytes -= b.complete()
		r.metrics.filtered.Add(1)
	}
	if b.next == b.end {
		r.finish(b, handBack)
		return
	}
	r.waiting += b.end - b.next
	if b.next > 0 { // finishing a batch that has begun saves an ack and a pop
		r.ready = slices.Insert(r.ready, 0, b)
	} else {
		r.ready = append(r.ready, b)
	}
}

// takeReady removes the first ready batch.
func (r *runner) takeReady() *batch {
	b := r.ready[0]
	r.ready = slices.Delete(r.ready, 0, 1)
	r.waiting -= b.end - b.next
	return b
}

func (r *runner) handBackReady() {
	for len(r.ready) > 0 {
		r.finish(r.takeReady(), handBack)
	}
}

// abort ends a batch whose lease is lost.
func (r *runner) abort(b *batch) {
	b.deadline, r.checkAt = time.Time{}, time.Time{}
	if b.cancel != nil {
		b.cancel()
	}
}

// trimOverdue hands back the overdue batches that are ready. One with a request under way keeps only that
// message, and has the earlier ones acknowledged.
func (r *runner) trimOverdue(now time.Time) {
	r.ready = slices.DeleteFunc(r.ready, func(b *batch) bool { return now.After(b.deadline) })
	for _, b := range r.batches {
		switch {
		case !now.After(b.deadline):
		case b.cancel == nil:
			r.waiting -= b.end - b.next
			r.finish(b, handBack)
		default:
			r.bytes -= b.truncate(b.next + 1)
			b.ackCompleted(&r.acks, r.key.Group)
		}
	}
}

// sendReady begins the requests that the limits allow.
func (r *runner) sendReady(ctx context.Context, now time.Time) {
	for len(r.ready) > 0 && r.inFlight < r.endpoint.Concurrency {
		if next := r.throttle.next(); next.After(now) {
			r.wakeBy(next)
			return
		}
		if b := r.takeReady(); now.After(b.deadline) {
			r.finish(b, handBack)
		} else {
			r.throttle.begin(now)
			r.send(ctx, b)
		}
	}
}

func (r *runner) send(ctx context.Context, b *batch) {
	request, cancel := context.WithCancel(ctx)
	e, d := r.endpoint, b.messages[b.next].delivery
	b.cancel = cancel
	r.inFlight++
	r.report(nil)
	r.async(func() func() {
		defer cancel()
		res := r.Sender.send(request, e, &d)
		r.metrics.attempted(ctx, &res)
		return func() {
			b.cancel = nil
			r.inFlight--
			r.settle(ctx, b, e, &res)
		}
	})
}

// settle applies the result of the request that e got for the next message of a batch.
func (r *runner) settle(ctx context.Context, b *batch, e *endpoint, res *result) {
	now := time.Now()
	r.demand.responded(now, res.elapsed, res.outcome == outcomeSuccess)
	if res.repeated {
		r.throttle.repeat()
	}
	switch {
	case res.outcome == outcomeSuccess:
		r.throttle.forgetFailures()
		r.report(func(p *progress) { p.Failing, p.LastSuccessAt = false, timestamp{now} })
		r.bytes -= b.complete()
		r.advance(b)
	case res.outcome == outcomeCancelled && ctx.Err() != nil:
		// The endpoint may still be at work, so the next broker waits for the timeout, or as long as after a crash.
		ack := handBack
		ack.HasDelay, ack.DelayMs = true, int32(min(max(int64(e.TimeoutMs)-res.elapsed.Milliseconds(), 0), messageLeaseSeconds*1000))
		r.report(nil)
		r.finish(b, ack)
	case res.outcome == outcomeCancelled, r.endpoint == nil, r.endpoint.URL != e.URL: // a former URL must not pause or delay the new one
		r.report(nil)
		r.finish(b, handBack)
	default:
		r.fail(ctx, b, res, now)
	}
}

func (r *runner) fail(ctx context.Context, b *batch, res *result, now time.Time) {
	ack := wire.AckItem{Status: wire.AckFailed, Error: res.failure}
	switch {
	case res.outcome == outcomeGone:
		ack.Status = wire.AckRetry
		r.pause(ctx)
	case res.endpointDown():
		r.throttle.fail(b.partitionID)
	default:
		r.throttle.forgetFailures()
	}
	if res.outcome == outcomeRetryAfter { // the database takes the webhook's own delay if that is longer
		ack.HasDelay, ack.DelayMs = true, int32(min(res.retryAfter.Milliseconds(), wire.MaxAckDelayMs))
		r.throttle.waitUntil(now.Add(min(res.retryAfter, maxWait)))
	}
	m := &b.messages[b.next]
	e := errorEntry{Error: res.failure, Response: res.response, Offset: new(m.offset), Attempt: new(m.attempt)}
	e.Partition, e.Ordered = new(wire.UserName(m.partition)), wire.OrderedMember(m.partition)
	if res.status != 0 {
		e.Status = new(res.status)
	}
	r.reportError(ctx, e)
	r.finish(b, ack)
}

// pause pauses the group. If that fails, the next request gets another 410.
func (r *runner) pause(ctx context.Context) {
	if r.pausing {
		return
	}
	r.pausing = true
	r.async(func() func() {
		call := r.Gate.Begin(r.caller)
		_, err := r.Admin.Pause(ctx, call, admin.Scope{Queue: r.key.Queue, Group: r.key.Group}, time.Time{})
		call.End(ctx, logging.Err(err))
		return func() {
			r.pausing = false
			r.pops.pausedAt = time.Now()
			if err != nil && ctx.Err() == nil {
				r.throttle.waitUntil(time.Now().Add(slowInterval))
				r.reportError(ctx, errorEntry{Error: "cannot pause the group: " + dbcall.ErrorText(err)})
			}
		}
	})
}
