package httpapi

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/socket"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

// A deadline that is farDeadline away or more may end deadlineSlack late.
const (
	farDeadline   = 20 * time.Second
	deadlineSlack = time.Second
)

// clientConn is the connection of a client, as net/http is given it. For a small request the
// server moves deadlines nine times, and starts a read that it interrupts again: a tenth of
// what a push of one message costs. Here a deadline is set when somebody reads or writes
// under it, and the read is left out where nobody cares for it.
type clientConn struct {
	net.Conn
	first []byte // of the next request, where the lot has begun to read it

	mu          sync.Mutex
	read, write deadline
	unwatched   bool // until the answer is written
}

// deadline is that of one direction.
type deadline struct {
	wanted, armed time.Time
	busy          bool // somebody reads, or writes
}

// arm makes the wanted deadline that of the connection, while somebody is under it.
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

// Read returns what was read ahead first. Of a client that is not watched it reads nothing
// for whoever asks for one byte, which is how net/http watches; anybody else asks again.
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
	return c.under(&c.read, c.Conn.SetReadDeadline, c.Conn.Read, p)
}

// Write implements net.Conn.
func (c *clientConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwatched = false
	return c.under(&c.write, c.Conn.SetWriteDeadline, c.Conn.Write, p)
}

// under reads or writes under a deadline, and lets go of the lock meanwhile.
func (c *clientConn) under(d *deadline, set func(time.Time) error, move func([]byte) (int, error), p []byte) (int, error) {
	d.busy = true
	_ = d.arm(set) // it fails on a closed connection, and so does what follows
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

// SetDeadline acts at once: it is how a connection is cleared that goes to the lot.
func (c *clientConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read.wanted, c.read.armed, c.write.wanted, c.write.armed = t, t, t, t
	return c.Conn.SetDeadline(t)
}

// CloseWrite lets a refusal reach a client that is still sending.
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

// withConn lets requests find their connection.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(fastpath.Track(ctx, conn), connKey{}, conn)
}

// connContext does the same on the fast path.
func connContext(conn net.Conn) context.Context {
	return context.WithValue(context.Background(), connKey{}, conn)
}

// unwatch says of a request whose body is yet to be read that it is carried out whether or
// not its client stays: its context need not end when he leaves.
func unwatch(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*clientConn); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unwatched = true
	}
}

// outliveClient keeps a request that changes something running when its client closes
// the connection. The server cannot tell a client that has left from one that closed
// only its sending half and waits for the response. Reads and pops are given up, since
// a pop would lease messages to nobody.
func outliveClient(c echo.Context) {
	switch r := c.Request(); {
	case r.Method == http.MethodGet, r.Method == http.MethodHead:
	case c.Path() == pushPath, c.Path() == ackPath, c.Path() == ackBatchPath:
		// These call unwatch, which has the same effect without copying the request.
	default:
		c.SetRequest(r.WithContext(context.WithoutCancel(r.Context())))
	}
}

// serverBuffer is how much of an answer net/http writes first, before all the rest.
const serverBuffer = 4 << 10

// announce has the two writes of a longer answer travel together.
func announce(r *http.Request, size int) {
	if size <= serverBuffer || r.Method == http.MethodHead {
		return
	}
	if c, ok := r.Context().Value(connKey{}).(*clientConn); ok {
		socket.Announce(c.Conn, size)
	}
}
