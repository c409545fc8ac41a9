package fastpath

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// MaxBody is the largest body of a plain request, in bytes. It equals the amount of unread body
// that net/http discards to keep a connection alive.
const MaxBody = 256 << 10

// MaxHeaders is the maximum number of header names in a plain request. Parsed heads are cached, the
// first for the life of the connection, and even a one-byte name costs a map entry and a slice.
const MaxHeaders = 64

// keptHeads is the size of the cache of parsed heads. It covers a pop, an ack and two pushes.
const keptHeads = 4

const endOfHead = "\r\n\r\n"

// plain reports whether the fast path can serve a request.
func (s *Server) plain(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodPost) && r.Proto == "HTTP/1.1" && !r.Close &&
		r.ContentLength >= 0 && r.ContentLength <= MaxBody && len(r.Header) <= MaxHeaders && r.Header["Expect"] == nil &&
		r.Host != "" && strings.HasPrefix(r.RequestURI, "/") && s.cfg.Takes(r)
}

// head is the text of a request line and its headers, with the parsed request. Handlers get only
// copies of that request.
type head struct {
	text    []byte
	request *http.Request
}

// request consumes the head of a plain request from the buffer. For any other input it consumes
// nothing and returns nil.
func (c *conn) request() *http.Request {
	arrived := buffered(c.in)
	at := slices.IndexFunc(c.heads[:], func(h head) bool { return h.request != nil && bytes.HasPrefix(arrived, h.text) })
	if at < 0 {
		r, size := parse(arrived)
		if r == nil || !c.server.plain(r) {
			return nil
		}
		at = len(c.heads) - 1
		c.heads[at] = head{text: append(c.heads[at].text[:0], arrived[:size]...), request: c.adopt(r)}
	}
	h := c.heads[at]
	copy(c.heads[1:], c.heads[:at])
	c.heads[0] = h
	_, _ = c.in.Discard(len(h.text)) // already buffered, so this cannot fail
	return h.request
}

// adopt binds a request to this connection's context and body.
func (c *conn) adopt(r *http.Request) *http.Request {
	r = r.WithContext(c.ctx)
	r.RemoteAddr, r.Body = c.remote, &c.body
	return r
}

// requestCopy is the request that a handler gets. It shares nothing mutable with the parsed head, so
// the changes of one handler cannot reach a later request. Its memory is reused.
type requestCopy struct {
	request http.Request
	url     url.URL
	header  http.Header
	values  []string // backs the values of header
}

// of overwrites the copy with r and returns it.
func (c *requestCopy) of(r *http.Request) *http.Request {
	if c.header == nil {
		c.header = make(http.Header, len(r.Header))
	}
	clear(c.header)
	c.values = c.values[:0]
	for name, values := range r.Header {
		from := len(c.values)
		c.values = append(c.values, values...)
		c.header[name] = slices.Clip(c.values[from:])
	}
	c.request, c.url = *r, *r.URL
	c.request.URL, c.request.Header = &c.url, c.header
	return &c.request
}

// parse reads the head at the start of arrived and returns its size. It returns nil unless the head
// is complete and net/http's server would accept it.
func parse(arrived []byte) (r *http.Request, size int) {
	if size = bytes.Index(arrived, []byte(endOfHead)); size < 0 {
		return nil, 0
	}
	size += len(endOfHead)
	in := bufio.NewReaderSize(bytes.NewReader(arrived[:size]), size)
	r, err := http.ReadRequest(in)
	if err != nil || in.Buffered() > 0 { // bare line feeds may have ended the head earlier
		return nil, 0
	}
	// net/http's server makes these checks, but http.ReadRequest does not.
	for name := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return nil, 0
		}
	}
	if !httpguts.ValidHostHeader(r.Host) {
		return nil, 0
	}
	return r, size
}

// buffered returns the bytes that can be read without blocking. They are valid until the next read.
func buffered(in *bufio.Reader) []byte {
	there, _ := in.Peek(in.Buffered())
	return there
}

// body is the body of the current request.
type body struct {
	conn *conn
	left int64
	err  error // the error that ended it early
}

// Arrived reports whether the whole body of a request can be read without blocking. It is always
// false for requests that net/http serves.
func Arrived(r *http.Request) bool {
	b, ok := r.Body.(*body)
	return ok && b.left <= int64(b.conn.in.Buffered())
}

// Watch makes a disconnect cancel the context of a request whose body has been read to its end, as
// net/http does by itself.
func Watch(r *http.Request) {
	if b, ok := r.Body.(*body); ok && b.left == 0 && !b.conn.watching {
		b.conn.watching = true
		go b.conn.watch()
	}
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (n int, _ error) {
	switch {
	case b.err != nil:
		return 0, b.err
	case b.left == 0:
		return 0, io.EOF
	}
	n, b.err = b.conn.in.Read(p[:min(int64(len(p)), b.left)])
	b.left -= int64(n)
	if b.err != nil {
		b.conn.cancel()
		if errors.Is(b.err, io.EOF) {
			b.err = io.ErrUnexpectedEOF
		}
	}
	return n, b.err
}

// Close does nothing. Unread bytes are discarded after the response.
func (*body) Close() error { return nil }
