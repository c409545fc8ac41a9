package peers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// rejectionPause is how long a peer that has rejected a call gets no further ones.
const rejectionPause = time.Second

// ErrLost means that a link closed during a call, which may have taken effect or may still do so. Any
// other error of a call means that it had no effect.
var ErrLost = errors.New("the response of the preferred broker was lost")

var errUnsure = errors.New("the outcome of a push is unknown")

// Link sends calls to one peer. It is safe for concurrent use.
type Link struct {
	Addr string // of the peer in the mesh
	// Fence guards the pushes of this link. It may be revoked once the link is closed.
	Fence int64

	suffix string // of the leases that the peer takes
	stream *stream[request, response]
	ids    atomic.Uint64
	paused atomic.Pointer[pause]

	mu    sync.Mutex // protects calls and pops; no other lock is taken under it
	calls map[uint64]chan *response
	pops  map[uint64]*Pop // those that may get a wake-up
}

type pause struct {
	reason Reason
	until  time.Time
}

func (l *Link) receive(r *response) {
	l.mu.Lock()
	call, pop := l.calls[r.ID], l.pops[r.ID]
	if !r.Wake {
		delete(l.calls, r.ID)
	}
	l.mu.Unlock()
	switch {
	case r.Wake && pop != nil:
		pop.due.Store(true)
		pop.woken()
	case !r.Wake && call != nil:
		call <- r
	}
}

// call sends a request and waits for its response. If ctx ends, it calls interrupt and keeps waiting.
func (l *Link) call(ctx context.Context, req *request, interrupt func()) (*response, error) {
	if span := trace.SpanContextFromContext(ctx); span.IsSampled() {
		req.Span = &parentSpan{span.TraceID(), span.SpanID()}
	}
	done := make(chan *response, 1)
	l.mu.Lock()
	l.calls[req.ID] = done
	l.mu.Unlock()
	if !l.stream.send(req) {
		return nil, rejectedError(Unavailable)
	}
	for ended := ctx.Done(); ; ended = nil {
		select {
		case r := <-done:
			switch {
			case r == nil:
				return nil, ErrLost
			case r.Rejected != "":
				if !r.NoPause {
					l.paused.Store(&pause{r.Rejected, time.Now().Add(rejectionPause)})
				}
				return nil, rejectedError(r.Rejected)
			}
			return r, nil
		case <-ended:
			interrupt()
		}
	}
}

// run receives responses until the link closes, and then ends its calls and wakes its pops.
func (l *Link) run() error {
	err := l.stream.run(l.receive)
	l.mu.Lock()
	for _, done := range l.calls {
		close(done)
	}
	clear(l.calls)
	l.mu.Unlock()
	l.wakeAll()
	return err
}

func (l *Link) busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.calls) > 0
}

// Push returns a result for each message, in order. It closes the link and returns ErrLost if ctx ends or
// the peer does not know the outcome, because the caller then has to revoke the fence.
func (l *Link) Push(ctx context.Context, p *Push) ([]Pushed, error) {
	r, err := l.call(ctx, &request{ID: l.ids.Add(1), Push: p}, func() { l.stream.close(context.Cause(ctx)) })
	if err != nil {
		return nil, err
	}
	for i := range r.Pushed {
		if r.Pushed[i].Unsure {
			l.stream.close(errUnsure)
			return nil, ErrLost
		}
	}
	return r.Pushed, nil
}
