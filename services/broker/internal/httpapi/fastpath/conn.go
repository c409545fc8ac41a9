package fastpath

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"
)

// conn is a connection that is taken. One goroutine owns it, but for idle, and for in while
// the client is watched.
type conn struct {
	server *Server
	net    net.Conn
	idle   atomic.Bool // whoever clears it decides: another request, or the end

	ctx      context.Context
	cancel   context.CancelFunc
	remote   string
	in       *bufio.Reader
	out      *bufio.Writer
	watching bool
	watched  chan error // nil when the next request has begun
	passedOn bool       // somebody else has to close it

	heads    [keptHeads]head // the latest first
	body     body
	response response
	header   http.Header
	date     date
}

// serve answers a request whose head net/http has read, and those that follow it.
func (c *conn) serve(buffers *bufio.ReadWriter, first *http.Request) {
	c.ctx, c.cancel = context.WithCancel(c.server.cfg.Context(c.net))
	defer c.end() // also of a panic, which net/http recovers from
	c.remote, c.header, c.watched = first.RemoteAddr, make(http.Header), make(chan error, 1)
	c.takeOver(buffers)
	for r := c.adopt(first); r != nil; r = c.request() {
		if !c.exchange(r) || !c.await() || r.Method == http.MethodPost && !c.skipLineEnds() {
			return
		}
	}
	c.server.cfg.GiveBack(c.passOn(), bytes.Clone(buffered(c.in)))
}

// takeOver has the buffers, with what is in them, work on the connection itself.
func (c *conn) takeOver(buffers *bufio.ReadWriter) {
	c.in, c.out = buffers.Reader, buffers.Writer
	unread := bytes.Clone(buffered(c.in))
	c.in.Reset(io.MultiReader(bytes.NewReader(unread), c.net))
	_, _ = c.in.Peek(len(unread))
}

func (c *conn) end() {
	c.cancel()
	if !c.passedOn {
		_ = c.net.Close()
	}
}

// exchange answers a request, and reports whether another one may follow.
func (c *conn) exchange(r *http.Request) bool {
	_ = c.net.SetReadDeadline(time.Time{})
	_ = c.net.SetWriteDeadline(time.Time{})
	clear(c.header)
	c.body, c.response = body{conn: c, left: r.ContentLength}, response{conn: c}
	if c.watching = r.ContentLength == 0; c.watching {
		go c.watch()
	}
	c.server.cfg.Handler.ServeHTTP(&c.response, r)
	if c.passedOn {
		return false
	}
	stays := c.response.finish()
	_ = c.net.SetReadDeadline(time.Now().Add(c.server.cfg.IdleTimeout))
	if c.body.left > 0 { // even before closing, which would reset the connection under the answer
		_, _ = io.Copy(io.Discard, &c.body)
	}
	return stays && c.body.left == 0
}

// watch waits for the next request while this one is served, and so sees its client leave.
func (c *conn) watch() {
	_, err := c.in.Peek(1)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.cancel()
	}
	c.watched <- err
}

// await reports whether another request has begun, and is to be served.
func (c *conn) await() bool {
	c.idle.Store(true)
	if c.server.closing.Load() { // a later Close finds it idle
		return false
	}
	var err error
	if c.watching {
		err, c.watching = <-c.watched, false
	} else {
		_, err = c.in.Peek(1)
	}
	return c.idle.Swap(false) && err == nil
}

// skipLineEnds is await for what comes after the empty lines that some clients send behind
// a body (RFC 9112, 2.2), as many as net/http lets pass.
func (c *conn) skipLineEnds() bool {
	for range len(endOfHead) {
		if first := buffered(c.in)[0]; first != '\r' && first != '\n' {
			break
		}
		if _, _ = c.in.Discard(1); !c.await() {
			return false
		}
	}
	return true
}

// passOn lets go of the connection, which nobody reads then and has no deadline.
func (c *conn) passOn() net.Conn {
	if c.watching {
		_ = c.net.SetReadDeadline(time.Unix(1, 0))
		<-c.watched //nolint:errcheck // the next reader meets what lasts of it
	}
	c.watching, c.passedOn = false, true
	_ = c.net.SetDeadline(time.Time{})
	return c.net
}
