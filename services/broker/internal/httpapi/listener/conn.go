package listener

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/socket"
)

// A deadline that is at least farDeadline away may expire up to deadlineSlack late.
const (
	farDeadline   = 20 * time.Second
	deadlineSlack = time.Second
)

// clientConn wraps the connections without TLS that net/http serves. For each small request, net/http
// changes deadlines nine times and starts a background read that it then interrupts, which is a
// noticeable part of the cost of a push. clientConn applies a deadline only while a read or write
// is in progress, and skips the background read if the handler does not need it.
type clientConn struct {
	net.Conn
	first []byte // bytes of the next request that were read while the connection was parked

	mu          sync.Mutex // protects the fields below; not held during I/O
	read, write deadline
	unwatched   bool // skip the background read; reset when the response is written
}

// deadline is the read or the write deadline of a connection.
type deadline struct {
	wanted, armed time.Time
	busy          bool // a read or write is in progress
}

// arm applies the wanted deadline to the connection if a read or write is in progress.
func (d *deadline) arm(set func(time.Time) error) error {
	if !d.busy || d.armed.Equal(d.wanted) {
		return nil
	}
	at := d.wanted
	if !at.IsZero() && time.Until(at) >= farDeadline {
		if late := d.armed.Sub(at); late >= 0 && late <= deadlineSlack {
			return nil
		}
		at = at.Add(deadlineSlack)
	}
	d.armed = at
	return set(at)
}

// Read first returns any bytes that were read ahead. net/http detects disconnects with a one-byte
// read, so on an unwatched connection such a read returns 0 bytes. Any other caller simply retries.
func (c *clientConn) Read(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unwatched && len(p) == 1 {
		c.unwatched = false
		return 0, nil
	}
	return c.transfer(&c.read, c.Conn.SetReadDeadline, c.Conn.Read, p)
}

// Write implements net.Conn.
func (c *clientConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwatched = false
	return c.transfer(&c.write, c.Conn.SetWriteDeadline, c.Conn.Write, p)
}

// transfer reads or writes under a deadline. The caller holds mu, which is released during the I/O.
func (c *clientConn) transfer(d *deadline, set func(time.Time) error, move func([]byte) (int, error), p []byte) (int, error) {
	d.busy = true
	_ = d.arm(set) // fails only on a closed connection, where the I/O fails too
	c.mu.Unlock()
	n, err := move(p)
	c.mu.Lock()
	d.busy = false
	return n, err
}

// SetReadDeadline implements net.Conn.
func (c *clientConn) SetReadDeadline(t time.Time) error {
	return c.want(&c.read, c.Conn.SetReadDeadline, t)
}

// SetWriteDeadline implements net.Conn.
func (c *clientConn) SetWriteDeadline(t time.Time) error {
	return c.want(&c.write, c.Conn.SetWriteDeadline, t)
}

func (c *clientConn) want(d *deadline, set func(time.Time) error, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	d.wanted = t
	return d.arm(set)
}

// SetDeadline takes effect immediately. It clears the deadlines of a connection that is being
// parked.
func (c *clientConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read.wanted, c.read.armed, c.write.wanted, c.write.armed = t, t, t, t
	return c.Conn.SetDeadline(t)
}

// CloseWrite lets an error response reach a client that is still sending.
func (c *clientConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// clientListener accepts clientConns.
type clientListener struct{ net.Listener }

// Accept implements net.Listener.
func (l clientListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &clientConn{Conn: socket.Direct(conn)}, nil
}

type connKey struct{}

// withConn stores the connection in the context of its requests.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// connContext is like withConn for the fast path.
func connContext(conn net.Conn) context.Context {
	return context.WithValue(context.Background(), connKey{}, conn)
}

// Unwatch turns off disconnect detection for the current request, which then runs to completion
// even if its client leaves. Call it before the body is read.
func Unwatch(r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*clientConn); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unwatched = true
	}
}

// Abandon closes the connection after the response to a request that broke off. Under HTTP/2 only the
// stream has failed, and the header would end the connection that others share.
func Abandon(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
}
