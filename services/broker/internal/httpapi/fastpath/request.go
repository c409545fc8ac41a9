package fastpath

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// MaxBody is the largest body of a plain request, in bytes: as much as net/http reads
// in vain to keep a connection.
const MaxBody = 256 << 10

// MaxHeaders is the most header names of a plain request. Heads are kept, the first one for as
// long as the connection, and a name of one byte takes a slot of a map and a slice.
const MaxHeaders = 64

// keptHeads are enough for a consumer that pushes: its pop, its ack, and two more.
const keptHeads = 4

const endOfHead = "\r\n\r\n"

// plain says whether a request may be served here.
func (s *Server) plain(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodPost) && r.Proto == "HTTP/1.1" && !r.Close &&
		r.ContentLength >= 0 && r.ContentLength <= MaxBody && len(r.Header) <= MaxHeaders && r.Header["Expect"] == nil &&
		r.Host != "" && strings.HasPrefix(r.RequestURI, "/") && s.cfg.Takes(r)
}

// head is a request line with its headers, and what it was parsed into.
type head struct {
	text    []byte
	request *http.Request
}

// request takes the head of a plain request from what has arrived. If it is anything else,
// nothing is taken and the result is nil.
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
	_, _ = c.in.Discard(len(h.text)) // they are there
	return h.request
}

// adopt makes a request one of this connection.
func (c *conn) adopt(r *http.Request) *http.Request {
	r = r.WithContext(c.ctx)
	r.RemoteAddr, r.Body = c.remote, &c.body
	return r
}

// parse reads the head with which the bytes begin, and tells its size. It returns nil unless
// the head is whole and net/http's server would accept it.
func parse(arrived []byte) (r *http.Request, size int) {
	if size = bytes.Index(arrived, []byte(endOfHead)); size < 0 {
		return nil, 0
	}
	size += len(endOfHead)
	in := bufio.NewReaderSize(bytes.NewReader(arrived[:size]), size)
	r, err := http.ReadRequest(in)
	if err != nil || in.Buffered() > 0 { // bare line feeds may have ended it sooner
		return nil, 0
	}
	// What the server checks, and the parser does not.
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

// buffered is what can be read without waiting. It is valid until the next read.
func buffered(in *bufio.Reader) []byte {
	there, _ := in.Peek(in.Buffered())
	return there
}

// body is that of the request at hand.
type body struct {
	conn *conn
	left int64
	err  error // that has ended it early
}

// Arrived says of the body of a request that all of it can be read without waiting. It does
// not know that of those which net/http serves.
func Arrived(r *http.Request) bool {
	b, ok := r.Body.(*body)
	return ok && b.left <= int64(b.conn.in.Buffered())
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

// Close does nothing: what is left is skipped after the answer.
func (*body) Close() error { return nil }
