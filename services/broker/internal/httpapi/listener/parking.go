package listener

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
)

// Pending is a response that is still to come.
type Pending interface {
	Memory
	// OnReady calls f once, when Response may be called.
	OnReady(f func())
	// Cancel makes it ready soon, because the client has disconnected.
	Cancel()
	// Response completes the header and returns the rest. Status 0 closes the connection instead.
	Response(header http.Header) (status int, body []byte)
	// End is called last, with the status that was sent or 0.
	End(status int)
}

// parkedConns holds the connections of waiting pops. For each waiting request net/http would keep
// two goroutines and three buffers, about 27 KiB in total. A parked connection needs one small
// goroutine.
//
// A connection is hijacked from net/http and gets its response here. When its client starts the
// next request, it is returned to the server as a new connection.
type parkedConns struct {
	mu        sync.Mutex // protects the fields below; taken before parkedConn.mu
	conns     map[*parkedConn]struct{}
	hijacking int // connections being hijacked, not yet in conns
	closing   bool
	empty     chan struct{} // set by wait; closed when no connection is left
}

// CanPark reports whether the connection of a request can be parked. It must be an HTTP/1 connection
// of a Server. One with TLS stays with net/http, which alone sets Request.TLS.
func CanPark(r *http.Request) bool {
	return r.Context().Value(connKey{}) != nil && r.TLS == nil && r.ProtoMajor == 1 && r.ContentLength == 0
}

// Parked returns the number of parked connections.
func (s *Server) Parked() int {
	s.parking.mu.Lock()
	defer s.parking.mu.Unlock()
	return len(s.parking.conns)
}

// Park takes over the connection of a request and writes its response when that is ready. It returns
// false if the connection cannot be hijacked.
func (s *Server) Park(w http.ResponseWriter, r *http.Request, pending Pending) bool {
	l := s.parking
	l.mu.Lock()
	l.hijacking++
	l.mu.Unlock()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		l.admit(nil)
		return false
	}
	p := &parkedConn{server: s, conn: conn, pending: pending, completed: make(chan struct{})}
	if r.Close || r.ProtoMinor == 0 {
		w.Header().Set("Connection", "close")
	}
	if header := w.Header(); len(header) > 0 {
		p.header = header.Clone()
	}
	if r, ok := conn.(*clientConn); ok && len(r.first) == 0 {
		p.conn = r.Conn
	}
	if n := buffered.Reader.Buffered(); n > 0 {
		p.early = make([]byte, n)
		_, _ = io.ReadFull(buffered, p.early) // already buffered, so this cannot fail
	}
	l.admit(p)
	pending.OnReady(p.complete)
	go p.run()
	return true
}

// admit completes a call of Park. s is nil if the hijack failed.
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
func (s *Server) resume(conn net.Conn, first []byte) {
	if c, ok := conn.(*clientConn); ok {
		conn, first = c.Conn, append(first, c.first...)
	}
	ln := &oneConnListener{conn: &clientConn{Conn: conn, first: first}, addr: conn.LocalAddr()}
	if _ = s.fast.Serve(ln); ln.conn != nil { // the server is stopping
		_ = conn.Close()
	}
}
