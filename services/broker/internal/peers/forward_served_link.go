package peers

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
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
	stream *stream[response, request]
	fence  int64
	calls  sync.WaitGroup
	held   atomic.Int32 // empty claims that have no response yet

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
			l.calls.Go(p.cancel)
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
	l.mu.Lock()
	l.running[r] = time.Now()
	l.mu.Unlock()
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
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.running, r)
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
