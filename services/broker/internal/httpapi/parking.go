package httpapi

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// parkAfter is how long a pop waits in its handler before its connection is parked. On a busy queue
// most pops finish sooner.
const parkAfter = 50 * time.Millisecond

// handlerPlaces is how many further parked pops a pop counts as while it waits in its handler. With
// TLS the memory formula already allows for that.
const handlerPlaces = 3

// errParked means that the connection was parked and the response will be written later.
var errParked = errors.New("parked")

// waitingPop is a pop whose result is still to come.
type waitingPop interface {
	// OnResult calls f once with the result, at once if it is available.
	OnResult(f func(body pop.Buffer, err error))
	// Cancel ends the wait because the client has disconnected.
	Cancel()
}

// parkedConns holds the connections of waiting pops. For each waiting request net/http would keep
// two goroutines and three buffers, about 27 KiB in total. A parked connection needs one small
// goroutine.
//
// A connection is hijacked from net/http and gets its response here. When its client starts the
// next request, it is returned to the server as a new connection.
type parkedConns struct {
	api *API

	mu        sync.Mutex // protects the fields below; taken before parkedConn.mu
	conns     map[*parkedConn]struct{}
	hijacking int // connections being hijacked, not yet in conns
	closing   bool
	empty     chan struct{} // set by wait; closed when no connection is left
}

func newParkedConns(a *API) *parkedConns {
	return &parkedConns{api: a, conns: make(map[*parkedConn]struct{})}
}

// canPark reports whether the connection of a request can be parked. It must be an
// HTTP/1 connection of the Server, and the request must have no span that has to stay open until
// the response. A connection with TLS stays with net/http, which alone sets Request.TLS.
func (l *parkedConns) canPark(r *http.Request) bool {
	return r.Context().Value(connKey{}) != nil && !trace.SpanFromContext(r.Context()).IsRecording() && r.TLS == nil && r.ProtoMajor == 1 && r.ContentLength == 0
}

// park takes over the connection of a waiting pop. It returns false if the connection cannot be
// hijacked.
func (l *parkedConns) park(c echo.Context, parked waitingPop, logAttrs func() []slog.Attr, began time.Time) bool {
	l.mu.Lock()
	l.hijacking++
	l.mu.Unlock()
	conn, buffered, err := http.NewResponseController(c.Response()).Hijack()
	if err != nil {
		l.admit(nil)
		return false
	}
	c.Response().Committed = true // parkedConn writes the response
	s := &parkedConn{owner: l, conn: conn, parked: parked, logAttrs: logAttrs, began: began, route: c.Path(), completed: make(chan struct{})}
	if r := c.Request(); r.Close || r.ProtoMinor == 0 {
		c.Response().Header().Set(echo.HeaderConnection, "close")
	}
	if header := c.Response().Header(); len(header) > 0 {
		s.header = header.Clone()
	}
	if r, ok := conn.(*clientConn); ok && len(r.first) == 0 {
		s.conn = r.Conn
	}
	if n := buffered.Reader.Buffered(); n > 0 {
		s.early = make([]byte, n)
		_, _ = io.ReadFull(buffered, s.early) // already buffered, so this cannot fail
	}
	l.admit(s)
	parked.OnResult(s.complete)
	go s.run()
	return true
}

// admit completes a call of park. s is nil if the hijack failed.
func (l *parkedConns) admit(s *parkedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hijacking--
	if s != nil {
		l.conns[s] = struct{}{}
	}
	l.signalIfEmpty()
}

func (l *parkedConns) leave(s *parkedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, s)
	l.signalIfEmpty()
}

func (l *parkedConns) signalIfEmpty() {
	if l.empty != nil && l.hijacking == 0 && len(l.conns) == 0 {
		close(l.empty)
		l.empty = nil
	}
}

func (l *parkedConns) isClosing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closing
}

// close closes the idle connections now, and the others after their response.
func (l *parkedConns) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing = true
	for s := range l.conns {
		s.interruptIdle()
	}
}

// wait returns when no parked connection is left. The server must have no running request that
// could still park one. When ctx expires, wait closes the remaining connections.
func (l *parkedConns) wait(ctx context.Context) error {
	empty := make(chan struct{})
	l.mu.Lock()
	l.empty = empty
	l.signalIfEmpty()
	l.mu.Unlock()
	select {
	case <-empty:
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	for s := range l.conns {
		_ = s.conn.Close()
	}
	l.mu.Unlock()
	return ctx.Err()
}

// oneConnListener is a listener that yields a single connection.
type oneConnListener struct {
	conn net.Conn
	addr net.Addr
}

// Accept returns the connection, once.
func (s *oneConnListener) Accept() (net.Conn, error) {
	conn := s.conn
	if s.conn = nil; conn == nil {
		return nil, io.EOF
	}
	return conn, nil
}

// Close does nothing, because the connection stays in use.
func (s *oneConnListener) Close() error { return nil }

// Addr returns the local address of the connection.
func (s *oneConnListener) Addr() net.Addr { return s.addr }

// resume returns a hijacked connection to net/http. first holds the bytes already read from it.
func (a *API) resume(conn net.Conn, first []byte) {
	if c, ok := conn.(*clientConn); ok {
		conn, first = c.Conn, append(first, c.first...)
	}
	ln := &oneConnListener{conn: &clientConn{Conn: conn, first: first}, addr: conn.LocalAddr()}
	if _ = a.fast.Serve(ln); ln.conn != nil { // the server is stopping
		_ = conn.Close()
	}
}
