package timers

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/codes"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

// fireAll fires batches in order. On shutdown or a database failure it fires no further
// batch and returns false.
func (d *drain) fireAll(ctx context.Context, batches []fireBatch) bool {
	for len(batches) > 0 {
		d.yield()
		if d.stopped() {
			d.unclaim(ctx, timersOf(batches), stopping)
			return false
		}
		if d.interrupted.Load() {
			return false // resume releases the timers
		}
		var v fireBatch
		if v, batches = next(batches, d.partitions()); !d.fire(ctx, v) {
			if left := timersOf(batches); len(left) > 0 {
				d.unclaim(ctx, left, unclaimReason{text: "released after a database failure", backoff: d.cfg.TransientBackoff})
			}
			return false
		}
	}
	return true
}

// next splits off the segments for one call, at most the given number of partitions.
func next(batches []fireBatch, partitions int) (v fireBatch, left []fireBatch) {
	if v = batches[0]; len(v) <= partitions {
		return v, batches[1:]
	}
	return v[:partitions], append([]fireBatch{v[partitions:]}, batches[1:]...)
}

// fire fires one batch. It returns false if no further batch should be attempted.
func (d *drain) fire(ctx context.Context, v fireBatch) bool {
	ctx, span := d.startFire(ctx, v)
	defer span.End()
	var results []FireResult
	var err error
	took := d.call(true, func() { results, err = d.db.TimersFire(ctx, v.segments()) })
	d.metrics.durations.Record(ctx, took.Seconds())
	if err == nil {
		d.fired(ctx, v, results)
		return true
	}
	span.SetStatus(codes.Error, err.Error())
	class := sqlcall.Classify(err)
	switch {
	case sqlcall.Ambiguous(err):
		d.lost(ctx, v, err)
		return false
	case class == sqlcall.Transient:
		d.transient(ctx, v.timers(), err)
		return false
	case class == sqlcall.RetryLater:
		d.misconfigured(ctx, v.timers(), err)
		return false
	case len(v) > 1 || len(v[0].timers) > 1:
		return d.isolate(ctx, v)
	}
	d.rejected(ctx, v.timers(), err)
	return true
}

// fired records the results of a batch. The database has released the timers of a stale segment,
// except those that another transaction had locked.
func (d *drain) fired(ctx context.Context, v fireBatch, results []FireResult) {
	now := time.Now()
	var stale []*claimedTimer
	for i := range v {
		s := &v[i]
		if !results[i].Fired {
			stale = append(stale, s.timers...)
			continue
		}
		for _, h := range s.timers {
			d.metrics.lag(ctx, s.Tenant, h.late(now))
		}
		d.delivered(ctx, len(s.timers))
		d.count(func(sum *Report) { sum.Segments++ })
		d.announce(s.Tenant, s.Queue, s.Partition, len(s.timers))
		d.counters.Add(collector.Queue(s.Tenant, s.Queue), &collector.Counts{PushMessages: int64(len(s.timers))})
	}
	if len(stale) == 0 {
		return
	}
	d.metrics.stale.Add(ctx, int64(len(stale)))
	d.count(func(sum *Report) {
		sum.Stale += len(stale)
		d.contended = true
	})
	d.unclaim(ctx, stale, unclaimReason{text: "a timer of its segment was held by another sweeper"})
}

func (d *drain) delivered(ctx context.Context, n int) {
	d.metrics.fired.Add(ctx, int64(n))
	d.metrics.phases.Rows(ctx, phases.Fire, n)
	d.count(func(sum *Report) { sum.Fired += n })
}

// lost handles a fire whose response was lost (invariant ambiguous-commits). The fire is not
// retried. Instead, the release shows the result: a timer that is gone was delivered, because only
// its fire removes it during the lease. The partitions are announced in any case, which costs
// consumers one poll at worst.
func (d *drain) lost(ctx context.Context, v fireBatch, err error) {
	for i := range v {
		d.announce(v[i].Tenant, v[i].Queue, v[i].Partition, len(v[i].timers))
	}
	timers := v.timers()
	d.fail(err)
	d.logFailure(ctx, "response to a fire was lost; releasing the timers shows whether it committed", timers, err)
	out, known := d.release(ctx, timers, TimerFailure{
		Backoff: d.cfg.TransientBackoff, Error: err.Error(), Transient: true, MaxAttempts: d.cfg.MaxAttempts,
	})
	if !known {
		d.countFailed(ctx, classLost, len(timers))
		return
	}
	d.countFailed(ctx, classLost, out.Failed)
	if gone := len(timers) - out.Failed; gone > 0 {
		d.delivered(ctx, gone)
	}
}

// isolate retries a permanently failed fire in parts: one segment per call, and a segment that fails
// alone in halves. The timers behind the faulty one are stale, so one call for each would be wasted.
func (d *drain) isolate(ctx context.Context, v fireBatch) bool {
	d.metrics.isolations.Add(ctx, 1)
	var parts []fireBatch
	if len(v) > 1 {
		for i := range v {
			parts = append(parts, v[i:i+1])
		}
		return d.fireAll(ctx, parts)
	}
	for half := range slices.Chunk(v[0].timers, (len(v[0].timers)+1)/2) {
		batches, unpackable, left := d.builder.build(half)
		for _, m := range unpackable {
			d.rejected(ctx, []*claimedTimer{m.timer}, m.err)
		}
		if len(left) > 0 {
			d.unclaim(ctx, left, notPacked)
		}
		parts = append(parts, batches...)
	}
	return d.fireAll(ctx, parts)
}
