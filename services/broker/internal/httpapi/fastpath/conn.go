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

// conn is a connection on the fast path. One goroutine owns all fields, except that idle is shared
// with Shutdown and that the watch goroutine uses in while it runs.
type conn struct {
	server *Server
	net    net.Conn
	idle   atomic.Bool // cleared either by the next request or by Shutdown; the first one wins

	ctx      context.Context
	cancel   context.CancelFunc
	remote   string
	in       *bufio.Reader
	out      *bufio.Writer
	watching bool
	watched  chan error // result of watch; nil means that the next request has begun
	passedOn bool       // the connection has a new owner, which closes it

	heads    [keptHeads]head // most recently used first
	current  requestCopy
	body     body
	response response
	header   http.Header
	date     date
}

// serve handles a request whose head net/http has already read, and the plain requests that follow
// it.
func (c *conn) serve(buffers *bufio.ReadWriter, first *http.Request) {
	c.ctx, c.cancel = context.WithCancel(c.server.cfg.Context(c.net))
	defer c.end() // also runs on a panic, which net/http recovers
	c.remote, c.header, c.watched = first.RemoteAddr, make(http.Header), make(chan error, 1)
	c.takeOver(buffers)
	for r := c.adopt(first); r != nil; r = c.request() {
		if !c.exchange(r) || !c.await() || r.Method == http.MethodPost && !c.skipLineEnds() {
			return
		}
	}
	c.server.cfg.GiveBack(c.passOn(), bytes.Clone(buffered(c.in)))
}

// takeOver makes net/http's buffers read directly from the connection, keeping their contents.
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

// exchange serves one request and reports whether another one may follow.
func (c *conn) exchange(r *http.Request) bool {
	_ = c.net.SetReadDeadline(time.Time{})
	_ = c.net.SetWriteDeadline(time.Time{})
	clear(c.header)
	c.body, c.response = body{conn: c, left: r.ContentLength}, response{conn: c}
	if c.watching = r.ContentLength == 0; c.watching {
		go c.watch()
	}
	c.server.cfg.Handler.ServeHTTP(&c.response, c.current.of(r))
	if c.passedOn {
		return false
	}
	stays := c.response.finish()
	_ = c.net.SetReadDeadline(time.Now().Add(c.server.cfg.IdleTimeout))
	if c.body.left > 0 { // drain even before a close, because unread data would reset the connection and lose the response
		_, _ = io.Copy(io.Discard, &c.body)
	}
	return stays && c.body.left == 0
}

// watch reads ahead while a request is served, to detect a disconnect.
func (c *conn) watch() {
	_, err := c.in.Peek(1)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.cancel()
	}
	c.watched <- err
}

// await waits for the next request and reports whether it should be served.
func (c *conn) await() bool {
	c.idle.Store(true)
	if c.server.closing.Load() { // a later Shutdown sees idle and closes the connection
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

// skipLineEnds skips the empty lines that some clients send after a body (RFC 9112, 2.2), up to the
// number that net/http allows. Its result is that of await.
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

// passOn gives up the connection, after stopping any read and clearing its deadlines.
func (c *conn) passOn() net.Conn {
	if c.watching {
		_ = c.net.SetReadDeadline(time.Unix(1, 0))
		<-c.watched //nolint:errcheck // the next reader sees any lasting error
	}
	c.watching, c.passedOn = false, true
	_ = c.net.SetDeadline(time.Time{})
	return c.net
}
