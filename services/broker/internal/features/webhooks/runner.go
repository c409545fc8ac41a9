package webhooks

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wakeup"
)

// checkEvery is how often a runner that holds messages looks for overdue batches and leases to renew.
const checkEvery = 250 * time.Millisecond

// runner delivers the messages of one webhook.
type runner struct {
	*Deps
	key     Key
	caller  *entry.Caller
	metrics *metrics
	log     *slog.Logger
	// lastAckTimeout is how long acks may go on after cancel.
	lastAckTimeout time.Duration

	// The Service uses these.
	started         time.Time
	revision        uuid.UUID
	definitionBytes int
	latest          atomic.Pointer[endpoint] // nil if its definition cannot be read
	stopping        atomic.Bool
	// displaced is set if it stops for lack of memory. Others then get their turn at the next periodic call, and no sooner.
	displaced atomic.Bool
	cancel    context.CancelFunc // ends the requests
	wake      chan struct{}
	status    status

	// The rest belongs to the goroutine of run.
	endpoint *endpoint
	results  chan func()
	tasks    int       // goroutines that have yet to send to results
	wakeAt   time.Time // zero if only a result can change anything
	checkAt  time.Time
	batches  map[string]*batch // by partition id
	ready    []*batch          // those without a request, oldest first
	waiting  int               // the messages that these have left
	inFlight int
	pausing  bool
	bytes    int64 // of the messages in all batches
	memory   *share
	throttle throttle
	demand   demand
	pops     pops
	acks     acks
	leases   map[string]*messageLease
	warnings logging.Quiet
}

// newRunner continues from the last report of the webhook's previous broker.
func newRunner(s *Service, w *AssignedWebhook) *runner {
	r := &runner{
		Deps: &s.deps, key: w.Key, caller: &entry.Caller{Subject: "webhook", Roles: entry.ReadWrite, Tenant: w.Tenant}, metrics: s.metrics,
		log: s.deps.Logger.With(
			slog.String(logging.KeyTenant, w.Tenant.String()), slog.String(logging.KeyQueue, w.Queue), slog.String(logging.KeyGroup, w.Group)),
		lastAckTimeout: s.stopReserve() / 2, wake: make(chan struct{}, 1), results: make(chan func(), 64), batches: map[string]*batch{},
		memory: s.memory.openShare(w.Tenant), started: time.Now(), leases: map[string]*messageLease{}, warnings: logging.Quiet{Every: time.Minute},
	}
	_ = json.Unmarshal(w.Status, &r.status.progress) // the next report replaces one that cannot be read
	r.status.adoptResponses(r.Sender.showResponses)
	r.throttle.slow = r.status.progress.Throttled
	r.throttle.waitUntil(time.Now().Add(time.Duration(w.WaitMs) * time.Millisecond))
	return r
}

// configure applies a revision to the requests that have not begun.
func (r *runner) configure(ctx context.Context, w *Webhook) {
	e, err := newEndpoint(w, r.Keys)
	if err != nil {
		r.log.ErrorContext(ctx, "the webhook cannot be read, and delivers nothing until a PUT replaces its secret and headers", logging.Err(err))
		r.status.update(func(p *progress) {
			p.Failing = true
			p.addError(errorEntry{Error: err.Error()})
		})
	}
	r.revision, r.definitionBytes = w.Revision, len(w.Settings)+len(w.Secrets)
	r.latest.Store(e)
	wakeup.Send(r.wake)
}

// stop lets no more requests begin, and cancels those that are still under way after grace.
func (r *runner) stop(grace time.Duration) {
	r.stopping.Store(true)
	time.AfterFunc(grace, r.cancel)
	wakeup.Send(r.wake)
}

// run delivers until the runner is stopped or the broker's lease ends, and then hands its messages back.
func (r *runner) run(ctx context.Context, leaseEnded <-chan struct{}) {
	defer r.cancel()
	defer r.memory.close()
	ackCtx, cancelAcks := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelAcks()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(r.lastAckTimeout, cancelAcks) })()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for r.step(ctx, ackCtx) {
		if timer.Stop(); !r.wakeAt.IsZero() {
			timer.Reset(time.Until(r.wakeAt))
		}
		select {
		case apply := <-r.results:
			r.tasks--
			r.follow()
			apply()
		case <-leaseEnded:
			leaseEnded = nil
			r.stop(0)
		case <-r.wake:
		case <-timer.C:
		}
	}
	r.report(func(p *progress) { p.stopped = true })
}

// step starts whatever is due, and returns false when the runner has stopped.
func (r *runner) step(ctx, ackCtx context.Context) bool {
	now, stopping := time.Now(), r.stopping.Load()
	r.wakeAt = time.Time{}
	r.follow()
	if stopping || r.pausing || r.endpoint == nil || !r.acks.failedAt.IsZero() {
		r.pops.endWait()
		r.handBackReady()
	} else {
		r.sendReady(ctx, now)
		r.popIfNeeded(ctx, now)
	}
	if len(r.leases) > 0 {
		if !now.Before(r.checkAt) {
			r.checkAt = now.Add(checkEvery)
			r.trimOverdue(now)
			r.renewLeases(ctx, now)
		}
		r.wakeBy(r.checkAt)
	}
	r.flushAcks(ackCtx, now)
	r.memory.set(r.memoryFor(0))
	return !stopping || r.tasks > 0 || len(r.acks.items) > 0 && ackCtx.Err() == nil
}

// follow switches to the latest revision. That may have repaired the webhook, so earlier failures no longer slow it down.
func (r *runner) follow() {
	was, is := r.endpoint, r.latest.Load()
	if r.endpoint = is; is == was || is == nil {
		return
	}
	r.throttle.setRate(is.RatePerSecond, time.Now())
	if was != nil {
		if was.URL != is.URL {
			r.throttle.notBefore = time.Time{} // the Retry-After of another endpoint
		}
		r.throttle.forgetFailures()
		r.pops.endWait()
		r.report(nil)
	}
}

// async runs work in a goroutine, and then the function that it returns in the goroutine of run.
func (r *runner) async(work func() (apply func())) {
	r.tasks++
	go func() { r.results <- work() }()
}

// wakeBy has step run again no later than t.
func (r *runner) wakeBy(t time.Time) {
	if r.wakeAt.IsZero() || t.Before(r.wakeAt) {
		r.wakeAt = t
	}
}

// memoryFor returns the bytes that the runner needs with some more batches.
func (r *runner) memoryFor(more int) int64 {
	requests := r.inFlight
	if r.endpoint != nil {
		requests = max(requests, min(len(r.batches)+more, r.endpoint.Concurrency))
	}
	return r.bytes + r.acks.bytes + r.acks.runningBytes + int64(requests)*requestBytes
}

// idleBytes returns the memory that the runner takes without messages.
func (r *runner) idleBytes() int64 {
	return int64(runnerBytes + decodedBytes*r.definitionBytes + r.status.size())
}

// report brings the status up to date, with one further change unless that is nil.
func (r *runner) report(change func(*progress)) {
	r.status.update(func(p *progress) {
		p.InFlight, p.Throttled, p.nextRequest = r.inFlight, r.throttle.slow, r.throttle.next()
		if change != nil {
			change(p)
		}
	})
}

// reportError adds to the recent errors, and logs one a minute.
func (r *runner) reportError(ctx context.Context, e errorEntry) {
	r.report(func(p *progress) {
		p.Failing = p.Failing || e.Attempt != nil
		p.addError(e)
	})
	if suppressed, ok := r.warnings.Speak(); ok {
		r.log.WarnContext(ctx, "webhook delivery failed", slog.String(logging.KeyError, e.Error), slog.Int(logging.KeyNotLogged, suppressed))
	}
}
