package timers

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const (
	// FireClaims is the maximum number of claims that are collected and packed together. In a backlog a claim
	// covers few partitions, and one call can fire those of several claims.
	FireClaims = 5
	// CollectTimeout bounds the time spent on collecting claims, excluding sleeps, because the
	// first timers are already late.
	CollectTimeout = 100 * time.Millisecond
	// StopGrace is how long shutdown waits for the fire in progress.
	StopGrace = 5 * time.Second
	// ReleaseTimeout bounds the release of timers, including retries.
	ReleaseTimeout = 5 * time.Second
	// releaseRetryDelay is the delay between attempts to release timers.
	releaseRetryDelay = 100 * time.Millisecond
)

// drain is the state of one round of claiming and firing.
type drain struct {
	*Sweeper
	*throttle
	stop     <-chan struct{} // closed at shutdown
	began    time.Time
	taken    int  // timers claimed
	noneLeft bool // a claim returned nothing

	// mu protects the fields below, which the claiming goroutine and the workers share.
	mu        sync.Mutex
	sum       Report
	failed    bool // a database call failed
	contended bool // a fire was stale: another sweeper is working on the same timers
	lastErr   error
}

// drain claims and fires until nothing is due, PassMaxRows is reached, half of the lease has
// passed or ctx ends. The next timers are claimed while the previous ones are fired.
//
// The time limit keeps leases from expiring before their timers are fired. Without it, two sweepers
// on a slow database could keep taking over each other's timers and never fire any.
func (s *Sweeper) drain(ctx context.Context) *drain {
	d := &drain{Sweeper: s, stop: ctx.Done(), began: time.Now()}
	var wake context.CancelFunc
	d.throttle, wake = s.newThrottle(ctx)
	defer wake()
	work, cancel := withGrace(ctx, StopGrace)
	defer cancel()
	var workers sync.WaitGroup
	inboxes := make([]chan []fireBatch, s.cfg.Parallelism)
	for i := range inboxes {
		inboxes[i] = make(chan []fireBatch)
		workers.Go(func() {
			for batches := range inboxes[i] {
				d.fireAll(work, batches)
			}
		})
	}
	for !d.finished() {
		if timers := d.collect(work); len(timers) > 0 {
			d.dispatch(work, inboxes, timers)
		}
	}
	for _, h := range inboxes {
		close(h)
	}
	workers.Wait()
	return d
}

// withGrace returns a context that is cancelled a grace period after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	out, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		lifecycle.Sleep(out, grace)
		cancel()
	})
	return out, func() {
		stop()
		cancel()
	}
}

// finished reports whether the drain must stop claiming.
func (d *drain) finished() bool {
	return d.noneLeft || d.stopped() || d.taken >= d.cfg.PassMaxRows || time.Since(d.began) >= d.cfg.Lease/2 ||
		!d.switches.fire() || d.mustBackOff() || d.interrupted.Load()
}

// capped reports whether the drain reached its row or time limit.
func (d *drain) capped() bool {
	return d.taken >= d.cfg.PassMaxRows || time.Since(d.began) >= d.cfg.Lease/2
}

func (d *drain) stopped() bool {
	select {
	case <-d.stop:
		return true
	default:
		return false
	}
}

// mustBackOff reports whether a call failed or a fire was stale. The timers are released in both
// cases, and the drain would otherwise keep claiming them again.
func (d *drain) mustBackOff() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed || d.contended
}

// fail records an error that ends the drain.
func (d *drain) fail(err error) {
	if isOutage(err) {
		d.interrupted.Store(true)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failed, d.lastErr = true, err
}

// count updates the drain's report under its lock.
func (d *drain) count(add func(sum *Report)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	add(&d.sum)
}

// collect claims the timers to pack next. While more are due it adds further claims, which make the
// fire only slightly more expensive. A claim passes over the partitions of the earlier ones, so
// concatenating them keeps each partition's order.
func (d *drain) collect(ctx context.Context) (timers []*claimedTimer) {
	var bytes int64
	var took time.Duration
	for claims := 0; claims < FireClaims*d.claims() && bytes < d.cfg.MaxFireBytes && took < CollectTimeout; claims++ {
		if d.yield(); d.finished() {
			break
		}
		rows := d.claimSize()
		var claim []*claimedTimer
		var err error
		took += d.call(false, func() { claim, err = d.claim(ctx, rows) })
		if err != nil {
			d.claimFailed(ctx, err)
			break
		}
		if len(claim) == 0 {
			d.noneLeft = true
			break
		}
		timers = append(timers, claim...)
		bytes += d.measure(claim)
		if len(claim) < rows/ClaimPart {
			break
		}
	}
	return timers
}

// claimSize returns the number of timers to claim. It is reduced while payloads are large, because
// they are held in memory and the database returns at most 32 MiB of them.
func (d *drain) claimSize() int {
	rows := min(d.pressure.rows(max(d.cfg.ClaimBatch/d.claims(), 1)), d.cfg.PassMaxRows-d.taken)
	if d.avgPayload > 0 {
		rows = min(rows, int(max(d.cfg.MaxFireBytes/d.avgPayload, 1)))
	}
	return rows
}

// measure returns the payload bytes of a claim and records the average per timer.
func (d *drain) measure(claim []*claimedTimer) int64 {
	var bytes int64
	for _, h := range claim {
		bytes += int64(len(h.Payload))
	}
	d.avgPayload = bytes / int64(len(claim))
	return bytes
}

func (d *drain) claim(ctx context.Context, rows int) ([]*claimedTimer, error) {
	claimed, err := d.db.TimersClaim(ctx, TimerClaim{
		Shards: sharding.From(d.first), Lease: d.cfg.Lease, Rows: rows, PerTenant: d.perTenant,
	})
	if err != nil {
		return nil, err
	}
	now := time.Now()
	out := make([]*claimedTimer, len(claimed))
	for i := range claimed {
		out[i] = &claimedTimer{ClaimedTimer: claimed[i], at: now}
	}
	d.taken += len(out)
	d.metrics.claimed.Add(ctx, int64(len(out)))
	d.count(func(sum *Report) { sum.Claimed += len(out) })
	return out, nil
}

// dispatch packs timers and sends them to the workers. It blocks until those have fired the previous
// ones.
func (d *drain) dispatch(ctx context.Context, inboxes []chan []fireBatch, claimed []*claimedTimer) {
	for i, timers := range d.builder.distribute(claimed, len(inboxes)) {
		if len(timers) == 0 { // no partition of these timers belongs to this worker
			continue
		}
		batches, unpackable, left := d.builder.build(timers)
		for _, m := range unpackable {
			d.rejected(ctx, []*claimedTimer{m.timer}, m.err)
		}
		if len(batches) > 0 {
			select {
			case inboxes[i] <- batches:
			case <-d.stop:
				d.unclaim(ctx, timersOf(batches), stopping)
			}
		}
		if len(left) > 0 {
			d.unclaim(ctx, left, notPacked)
		}
	}
}

// These are the span attributes of fires and drains.
const (
	segmentsKey = attribute.Key("queen.segments")
	timersKey   = attribute.Key("queen.timers")
	claimedKey  = attribute.Key("queen.timers.claimed")
	firedKey    = attribute.Key("queen.timers.fired")
	staleKey    = attribute.Key("queen.timers.stale")
	failedKey   = attribute.Key("queen.timers.failed")
)

// startFire begins the span of a fire.
func (d *drain) startFire(ctx context.Context, v fireBatch) (context.Context, trace.Span) {
	ctx, span := d.tracer.Start(ctx, "timers fire")
	if span.IsRecording() {
		span.SetAttributes(segmentsKey.Int(len(v)), timersKey.Int(len(v.timers())))
	}
	return ctx, span
}

// endDrain records the results of a drain on its span and ends the span.
func endDrain(span trace.Span, d *drain) {
	defer span.End()
	span.SetAttributes(claimedKey.Int(d.sum.Claimed), firedKey.Int(d.sum.Fired), staleKey.Int(d.sum.Stale), failedKey.Int(d.sum.Failed))
	if d.lastErr != nil {
		span.SetStatus(codes.Error, d.lastErr.Error())
	}
}
