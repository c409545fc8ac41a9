package peers

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/gob"
	"errors"
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/internal/wakeup"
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

	mu    sync.Mutex // protects the fields below; no other lock is taken under it
	calls map[uint64]chan *response
	pops  map[uint64]*Pop // those for which the peer may claim
	ended []endedPop      // oldest first
}

// endedPop is a pop that has left without a result. If the peer has claimed for it, the peer hands that back,
// unless it fails first.
type endedPop struct {
	lease string
	at    time.Time
}

// endedFor is how long an endedPop is kept. A failure of the peer closes the link well within that time.
const endedFor = 3 * silenceLimit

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
	if r.Claimed != nil && !r.Claimed.Waits { // now, because the link may close before the pop has seen its result
		delete(l.pops, r.ID)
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

// run receives responses until the link closes. It then ends its calls, wakes its pops, and gives lost the
// leases that the peer may have taken for them.
func (l *Link) run(lost func(leases []string)) error {
	err := l.stream.run(l.receive)
	var leases []string
	l.mu.Lock()
	for _, done := range l.calls {
		close(done)
	}
	clear(l.calls)
	for _, p := range l.pops {
		leases = append(leases, p.lease)
	}
	for _, p := range l.recentlyEnded() {
		leases = append(leases, p.lease)
	}
	l.mu.Unlock()
	if len(leases) > 0 {
		lost(leases)
	}
	l.wakeAll()
	return err
}

// recentlyEnded returns the pops that have ended within endedFor. The caller holds l.mu.
func (l *Link) recentlyEnded() []endedPop {
	ended := l.ended
	for len(ended) > 0 && time.Since(ended[0].at) > endedFor {
		ended = ended[1:]
	}
	return ended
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

// Pop forwards the claims of one request. One goroutine at a time may use it.
type Pop struct {
	woken func()
	link  *Link // nil unless a peer knows the pop
	id    uint64
	lease string      // under which that peer claims for it
	due   atomic.Bool // the peer has sent a wake-up and expects the next claim
}

// NewPop returns a Pop. woken is called when it should claim again, possibly before Claim has returned.
// It must not block.
func NewPop(woken func()) *Pop { return &Pop{woken: woken} }

// Waits reports whether a peer will wake the pop. p may be nil.
func (p *Pop) Waits() bool { return p != nil && p.link != nil }

// Claim sends a claim. It waits for the result even if ctx ends, so that the caller can hand it back.
// c.Lease must be an unused id. A claim that follows the peer's wake-up replaces it by the id of the
// previous one, because the peer may already have claimed under that.
func (p *Pop) Claim(ctx context.Context, l *Link, c *Claim) (*Claimed, error) {
	if !p.due.Swap(false) || p.link != l {
		p.Close()
		p.link, p.id, p.lease = l, l.ids.Add(1), c.Lease
		l.mu.Lock()
		l.pops[p.id] = p
		l.mu.Unlock()
	}
	c.Lease = p.lease
	r, err := l.call(ctx, &request{ID: p.id, Claim: c}, p.Close)
	if err != nil {
		p.forget()
		return nil, err
	}
	if !r.Claimed.Waits {
		p.forget()
	}
	return r.Claimed, nil
}

// Close gives up the place among the peer's waiters, which passes an unused wake-up on. The pop may claim
// again afterwards. p may be nil.
func (p *Pop) Close() {
	if p.Waits() {
		p.link.stream.send(&request{ID: p.id, Cancel: true})
		p.forget()
	}
}

func (p *Pop) forget() {
	if l := p.link; l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.pops[p.id] != nil {
			l.ended = append(l.recentlyEnded(), endedPop{p.lease, time.Now()})
		}
		delete(l.pops, p.id)
		p.link = nil
	}
}

func (l *Link) wakeAll() {
	l.mu.Lock()
	pops := slices.Collect(maps.Values(l.pops))
	l.mu.Unlock()
	for _, p := range pops {
		p.woken()
	}
}

const (
	heartbeat = 500 * time.Millisecond
	// silenceLimit is how long a peer may send nothing, or read nothing, before its link is closed.
	silenceLimit = 2 * time.Second
	// bufferBytes is the amount of unsent frames at which senders wait.
	bufferBytes = 256 << 10
)

var errStalled = errors.New("this broker has sent nothing for " + silenceLimit.String())

// stream sends frames of type Out and receives frames of type In. It is safe for concurrent use.
type stream[Out, In any] struct {
	conn   *tls.Conn
	open   context.Context // ends when the stream is closed
	cancel context.CancelCauseFunc
	ready  chan struct{} // signals unsent frames

	mu      sync.Mutex // protects the fields below; no other lock is taken under it
	room    sync.Cond  // signals that unsent has shrunk, or that the stream is closed
	encoder *gob.Encoder
	unsent  bytes.Buffer
	written time.Time // when the last write began
	ending  bool      // the stream closes after the next write
}

func newStream[Out, In any](conn *tls.Conn) *stream[Out, In] {
	s := &stream[Out, In]{conn: conn, ready: make(chan struct{}, 1), written: time.Now()}
	s.open, s.cancel = context.WithCancelCause(context.Background())
	s.room.L, s.encoder = &s.mu, gob.NewEncoder(&s.unsent)
	return s
}

// run passes the peer's frames to receive, which must not block, and returns why the stream closed.
func (s *stream[Out, In]) run(receive func(*In)) error {
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { s.close(s.write()) })
	decoder := gob.NewDecoder(bufio.NewReader(timedReader{s.conn}))
	for {
		frame := new(In)
		if err := decoder.Decode(frame); err != nil {
			s.close(err)
			return context.Cause(s.open)
		}
		receive(frame)
	}
}

// timedReader applies silenceLimit to each read.
type timedReader struct{ conn net.Conn }

func (r timedReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(silenceLimit))
	return r.conn.Read(p)
}

// send copies a frame for the next write, after waiting for room. If it returns false, the peer will
// not get the frame.
func (s *stream[Out, In]) send(frame *Out) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.unsent.Len() >= bufferBytes && s.open.Err() == nil {
		s.room.Wait()
	}
	return s.add(frame)
}

// trySend is like send, but fails if there is no room.
func (s *stream[Out, In]) trySend(frame *Out) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsent.Len() < bufferBytes && s.add(frame)
}

// add encodes a frame. The caller holds s.mu.
func (s *stream[Out, In]) add(frame *Out) bool {
	if time.Since(s.written) > silenceLimit { // this process was frozen, so the peer has given up
		s.cancel(errStalled)
	}
	if s.open.Err() != nil || s.ending {
		return false
	}
	if err := s.encoder.Encode(frame); err != nil {
		s.cancel(err)
		return false
	}
	s.signal()
	return true
}

func (s *stream[Out, In]) signal() {
	wakeup.Send(s.ready)
}

// write writes frames and heartbeats until the stream has to be closed.
func (s *stream[Out, In]) write() error {
	beats := time.NewTicker(heartbeat)
	defer beats.Stop()
	var batch bytes.Buffer
	for ending := false; !ending; {
		select {
		case <-s.open.Done():
			return nil
		case <-beats.C:
			s.trySend(new(Out))
			continue
		case <-s.ready:
		}
		runtime.Gosched() // the other requests of a transaction add their frames first
		now := time.Now()
		s.mu.Lock()
		batch, s.unsent, s.written, ending = s.unsent, batch, now, s.ending
		s.room.Broadcast()
		s.mu.Unlock()
		_ = s.conn.SetWriteDeadline(now.Add(silenceLimit))
		if _, err := batch.WriteTo(s.conn); err != nil {
			return err
		}
		if batch.Cap() > bufferBytes {
			batch = bytes.Buffer{}
		}
	}
	return nil
}

// end closes the stream once its frames are written.
func (s *stream[Out, In]) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ending = true
	s.signal()
}

// close closes the stream at once.
func (s *stream[Out, In]) close(cause error) {
	s.cancel(cause)
	_ = s.conn.NetConn().Close() // closing the TLS layer would wait to write an alert
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.Broadcast()
}
