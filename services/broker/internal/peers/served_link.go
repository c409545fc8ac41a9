package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// These are charged to Engine.Memory, together with names and payloads.
const (
	callBytes    = 8 << 10 // mostly the stack of a goroutine
	messageBytes = 512
	popBytes     = 1 << 10
)

// servedLink is a link that a peer has opened.
type servedLink struct {
	*Server
	stream     *stream[response, request]
	fence      int64
	calls      sync.WaitGroup
	unanswered atomic.Int32 // empty claims that have no response yet

	mu      sync.Mutex // protects running and pops; no other lock is taken under it
	running map[*request]time.Time
	pops    map[uint64]*servedPop
}

// run serves the link until it has closed and its calls have ended.
func (l *servedLink) run() {
	_ = l.stream.run(l.receive) // the peer logs the cause
	l.mu.Lock()
	pops := l.pops
	l.pops = nil
	l.mu.Unlock()
	for _, p := range pops {
		p.cancel()
	}
	l.calls.Wait()
}

func (l *servedLink) receive(r *request) {
	switch {
	case r.Hint != nil:
		l.engine.Hint(*r.Hint)
	case r.Push != nil:
		l.calls.Go(func() { l.push(r) })
	case r.Ack != nil:
		l.calls.Go(func() { l.ack(r) })
	case r.Claim != nil:
		p := l.pop(r.ID, true)
		l.calls.Go(func() { p.claim(r) })
	case r.Cancel:
		if p := l.pop(r.ID, false); p != nil {
			l.calls.Go(func() {
				defer l.track(r)() // it may have to hand a lease back, which the peer does if the link closes
				p.cancel()
			})
		}
	case r.NeedsHints:
		l.forwarder.peerNeedsHints.set()
	case r.Hello != nil:
		l.fence = r.Hello.Fence
		l.calls.Go(func() { l.stream.send(&response{ID: r.ID, Rejected: l.accept(r.Hello)}) })
	}
}

// accept returns the reason why the link cannot be used, if there is one.
func (l *servedLink) accept(h *hello) Reason {
	switch {
	case h.Keys != l.forwarder.cfg.Keys:
		return Incompatible
	case l.engine.Ready() != nil, l.ping(l.stream.open) != nil:
		return Unavailable
	}
	return ""
}

// serve admits a call and runs it. The call sends its result, or returns the reason for a rejection.
func (l *servedLink) serve(ctx context.Context, r *request, name string, bytes int, call func(context.Context) Reason) {
	if r.Span != nil {
		parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: r.Span.Trace, SpanID: r.Span.Span, TraceFlags: trace.FlagsSampled})
		var span trace.Span
		ctx, span = l.engine.Tracer.Start(trace.ContextWithRemoteSpanContext(ctx, parent), name, trace.WithSpanKind(trace.SpanKindServer))
		defer span.End()
	}
	defer l.track(r)()
	memory, rejected := l.engine.Memory.Reservation(), Overloaded
	defer memory.Release()
	if l.engine.Ready() != nil || l.stream.open.Err() != nil {
		rejected = Unavailable
	} else if memory.TryGrow(int64(callBytes + bytes)) {
		rejected = call(ctx)
	}
	if rejected != "" {
		l.stream.send(&response{ID: r.ID, Rejected: rejected})
	}
}

// track counts a call as running until done is called.
func (l *servedLink) track(r *request) (done func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running[r] = time.Now()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.running, r)
	}
}

func (l *servedLink) runningFor(age time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, began := range l.running {
		if time.Since(began) >= age {
			return true
		}
	}
	return false
}

func (l *servedLink) push(r *request) {
	bytes := 0
	for _, part := range r.Push.Parts {
		bytes += len(part.Queue) + len(part.Partition)
		for i := range part.Messages {
			bytes += messageBytes + 2*part.Messages[i].Size() // once more in its segment
		}
	}
	l.serve(l.stream.open, r, "forwarded push", bytes, func(ctx context.Context) Reason {
		results, rejected := l.engine.Push(ctx, Origin{l.fence, l.stream.open.Done()}, r.Push)
		if rejected == "" {
			l.forwarder.metrics.countReceived(PushCall)
			l.stream.send(&response{ID: r.ID, Pushed: results})
		}
		return rejected
	})
}

func (l *servedLink) ack(r *request) {
	l.serve(l.stream.open, r, "forwarded ack", len(r.Ack.Batches)*messageBytes, func(ctx context.Context) Reason {
		results, rejected := l.engine.Ack(ctx, r.Ack)
		if rejected == "" {
			l.forwarder.metrics.countReceived(AckCall)
			l.stream.send(&response{ID: r.ID, Acked: results})
		}
		return rejected
	})
}

const (
	// emptyDelay is how long the response to an empty claim is delayed. On a busy queue, messages arrive
	// within that time, and the pop needs neither a wake-up nor a second claim.
	emptyDelay = 500 * time.Millisecond
	// maxUnanswered limits the unanswered claims of a link, because each keeps a goroutine of the peer waiting.
	maxUnanswered = 128
)

// servedPop serializes the claims, the wake-ups and the end of one pop of a peer. It holds no goroutine
// in between.
type servedPop struct {
	link *servedLink
	id   uint64
	open context.Context // ends with the pop or its link
	end  context.CancelFunc

	mu     sync.Mutex // protects the fields below; held during a claim, so it comes before all other locks
	engine ServedPop  // nil once the pop is closed
	// A pop that may wait holds the same bytes in both budgets.
	memory, waiting limits.Reservation
	// unanswered is the claim that has no response yet, and empty is its latest result.
	unanswered *request
	empty      *Claimed
	respondAt  time.Time
	release    *time.Timer
}

// pop returns the pop with an id. It is nil if there is none and create is false.
func (l *servedLink) pop(id uint64, create bool) *servedPop {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.pops[id]
	if p == nil && create {
		p = &servedPop{link: l, id: id, memory: l.engine.Memory.IdleReservation(), waiting: l.waiting.Reservation()}
		p.open, p.end = context.WithCancel(l.stream.open)
		p.engine = l.engine.Pop(func() { l.calls.Go(p.woken) })
		l.pops[id] = p
	}
	return p
}

func (p *servedPop) claim(r *request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.engine == nil { // its cancellation was quicker
		p.link.stream.send(&response{ID: p.id, Claimed: &Claimed{Failed: true}})
		return
	}
	if r.Claim.Wait > 0 && !p.waiting.TryGrow(bytesOf(r.Claim)) {
		p.link.stream.send(&response{ID: p.id, Rejected: Overloaded, NoPause: true})
		p.close()
		return
	}
	p.respondAt = time.Now().Add(min(emptyDelay, r.Claim.Wait))
	p.attempt(r)
	if p.wait(false); p.unanswered != nil {
		p.respondLater()
	}
}

func bytesOf(c *Claim) int64 { return int64(popBytes + len(c.Queue) + len(c.Query.Group)) }

// respondLater schedules the response to an empty claim. The caller holds p.mu.
func (p *servedPop) respondLater() {
	p.release = time.AfterFunc(time.Until(p.respondAt), func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.respondEmpty()
	})
	if p.link.unanswered.Add(1) > maxUnanswered {
		p.respondEmpty()
	}
}

// attempt claims once, and then either delays the response or closes the pop. The caller holds p.mu.
func (p *servedPop) attempt(r *request) {
	p.unanswered = nil
	p.link.serve(p.open, r, "forwarded claim", 0, func(ctx context.Context) Reason {
		if !p.memory.TryGrow(bytesOf(r.Claim)) {
			return Overloaded
		}
		return p.engine.Claim(ctx, r.Claim, func(c *Claimed) bool {
			if c.Waits {
				p.unanswered, p.empty = r, c
			}
			return c.Waits || p.respond(c)
		})
	})
	if p.unanswered == nil {
		p.close()
	}
}

func (p *servedPop) respond(c *Claimed) bool {
	p.link.forwarder.metrics.countReceived(ClaimCall)
	return p.link.stream.send(&response{ID: p.id, Claimed: c})
}

// respondEmpty ends an unanswered claim, if there is one. The caller holds p.mu.
func (p *servedPop) respondEmpty() {
	if p.unanswered != nil {
		p.respond(p.empty)
	}
	if p.release != nil {
		p.release.Stop()
		p.link.unanswered.Add(-1)
	}
	p.unanswered, p.empty, p.release = nil, nil, nil
}

func (p *servedPop) woken() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wait(true)
}

// wait repeats an unanswered claim, or sends the wake-up, if that is due. The caller holds p.mu.
func (p *servedPop) wait(woken bool) {
	for ; p.engine != nil && p.engine.Wait(woken); woken = false {
		if p.unanswered == nil || time.Now().After(p.respondAt) {
			p.respondEmpty()
			p.link.stream.send(&response{ID: p.id, Wake: true})
			return
		}
		p.unanswered.Claim.Waited = true // the wake-up may be for the deletion of the queue
		p.attempt(p.unanswered)
	}
}

func (p *servedPop) cancel() {
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.close()
}

// close may be called again. The caller holds p.mu.
func (p *servedPop) close() {
	if p.engine == nil {
		return
	}
	p.end()
	p.respondEmpty()
	p.engine.Close()
	p.engine = nil
	p.memory.Release()
	p.waiting.Release()
	p.link.mu.Lock()
	defer p.link.mu.Unlock()
	delete(p.link.pops, p.id)
}
