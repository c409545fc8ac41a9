package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/socket"
)

// requestTimeout bounds one request. Long polls use a shorter timeout.
const requestTimeout = 30 * time.Second

const (
	readBuffer      = 32 << 10
	smallReadBuffer = 512
	maxResponse     = 64 << 20
)

// conn is one worker's persistent HTTP/1.1 connection to a broker. It writes prebuilt requests and
// reads each response into one reused buffer. The net/http client would cost several times as much
// processor time, which the driver shares with the servers.
type conn struct {
	addr  string
	small bool // use a small read buffer, for rows with thousands of connections
	nc    net.Conn
	r     *bufio.Reader
	body  []byte
}

// response is an HTTP response. Its body is valid until the next request on the connection.
type response struct {
	status int
	body   []byte
}

// appendHead appends the request line and headers for a body of the given length.
func appendHead(dst []byte, method, path string, length int) []byte {
	dst = append(dst, method...)
	dst = append(dst, ' ')
	dst = append(dst, path...)
	dst = append(dst, " HTTP/1.1\r\nHost: queen\r\n"...)
	if length > 0 {
		dst = append(dst, "Content-Type: application/json\r\nContent-Length: "...)
		dst = strconv.AppendInt(dst, int64(length), 10)
		dst = append(dst, "\r\n"...)
	}
	return append(dst, "\r\n"...)
}

// newRequest returns a complete HTTP request.
func newRequest(method, path, body string) []byte {
	return append(appendHead(nil, method, path, len(body)), body...)
}

// do sends a request and reads its response. After an error, the next call opens a new connection.
func (c *conn) do(ctx context.Context, request []byte) (response, error) {
	if err := c.send(ctx, request); err != nil {
		return response{}, err
	}
	return c.receive()
}

func (c *conn) send(ctx context.Context, request []byte) error {
	if c.nc == nil {
		var d net.Dialer
		nc, err := d.DialContext(ctx, "tcp", c.addr)
		if err != nil {
			return err
		}
		nc = socket.Direct(nc)
		c.nc = nc
		if c.r == nil {
			size := readBuffer
			if c.small {
				size = smallReadBuffer
			}
			c.r = bufio.NewReaderSize(nc, size)
		}
		c.r.Reset(nc)
	}
	if err := c.nc.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return c.failed(err)
	}
	if _, err := c.nc.Write(request); err != nil {
		return c.failed(err)
	}
	return nil
}

func (c *conn) receive() (response, error) {
	r, keep, err := c.read()
	if err != nil {
		return r, c.failed(err)
	}
	if !keep {
		c.close()
	}
	return r, nil
}

func (c *conn) failed(err error) error {
	c.close()
	return err
}

func (c *conn) close() {
	if c.nc != nil {
		_ = c.nc.Close()
		c.nc = nil
	}
}

var errResponse = errors.New("malformed response")

// head holds the status and the headers that are needed to read the body.
type head struct {
	status  int
	length  int // -1: unknown
	chunked bool
	closing bool
}

func (c *conn) read() (_ response, keep bool, err error) {
	h, err := c.readHead()
	if err != nil {
		return response{}, false, err
	}
	c.body = c.body[:0]
	switch {
	case h.status == http.StatusNoContent:
	case h.chunked:
		err = c.readChunks()
	case h.length < 0:
		err = fmt.Errorf("%w: no length", errResponse)
	default:
		err = c.readBody(h.length)
	}
	return response{h.status, c.body}, !h.closing, err
}

func (c *conn) readHead() (head, error) {
	h := head{length: -1}
	line, err := c.line()
	if err != nil {
		return h, err
	}
	const version, digits = "HTTP/1.1 ", 3
	if len(line) < len(version)+digits || string(line[:len(version)]) != version {
		return h, fmt.Errorf("%w: %.60q", errResponse, line)
	}
	h.status = number(line[len(version) : len(version)+digits])
	for {
		line, err = c.line()
		if err != nil || len(line) == 0 {
			return h, err
		}
		h.take(line)
	}
}

func (h *head) take(line []byte) {
	name, value, _ := bytes.Cut(line, []byte(":"))
	value = bytes.TrimSpace(value)
	switch {
	case bytes.EqualFold(name, []byte("Content-Length")):
		h.length = number(value)
	case bytes.EqualFold(name, []byte("Transfer-Encoding")):
		h.chunked = bytes.EqualFold(value, []byte("chunked"))
	case bytes.EqualFold(name, []byte("Connection")):
		h.closing = bytes.EqualFold(value, []byte("close"))
	}
}

// line reads one line and strips the line ending.
func (c *conn) line() ([]byte, error) {
	line, err := c.r.ReadSlice('\n')
	return bytes.TrimRight(line, "\r\n"), err
}

// readBody appends n bytes to the body.
func (c *conn) readBody(n int) error {
	at := len(c.body)
	if at+n > maxResponse {
		return fmt.Errorf("%w: more than %d bytes", errResponse, maxResponse)
	}
	if cap(c.body) < at+n {
		c.body = append(make([]byte, 0, max(at+n, 2*cap(c.body))), c.body...)
	}
	c.body = c.body[:at+n]
	_, err := io.ReadFull(c.r, c.body[at:])
	return err
}

func (c *conn) readChunks() error {
	for {
		line, err := c.line()
		if err != nil {
			return err
		}
		n, err := strconv.ParseUint(string(line), 16, 31)
		if err != nil {
			return fmt.Errorf("%w: chunk of length %.20q", errResponse, line)
		}
		if err := c.readBody(int(n)); err != nil {
			return err
		}
		if line, err = c.line(); err != nil || len(line) != 0 {
			return errors.Join(errResponse, err)
		}
		if n == 0 {
			return nil
		}
	}
}

// number parses a non-negative decimal number. It returns -1 for any other text.
func number(text []byte) int {
	if len(text) == 0 || len(text) > 18 {
		return -1
	}
	n := 0
	for _, b := range text {
		if b < '0' || b > '9' {
			return -1
		}
		n = n*10 + int(b-'0')
	}
	return n
}

// client sends a worker's requests to the brokers in round-robin order, over one connection per
// broker.
type client struct {
	conns []*conn
	next  *atomic.Int64 // round-robin counter; all workers share one when a balancer is simulated

	header  string // a line, with its line ending, that is added to every request; may be empty
	request []byte // the current request with that line
}

// newClient starts each worker at a different broker.
func newClient(addrs []string, worker int) *client {
	c := &client{next: new(atomic.Int64)}
	c.next.Store(int64(worker))
	for _, a := range addrs {
		c.conns = append(c.conns, &conn{addr: a})
	}
	return c
}

func (c *client) do(ctx context.Context, request []byte) (response, error) {
	if c.header != "" {
		at := bytes.IndexByte(request, '\n') + 1
		c.request = append(append(append(c.request[:0], request[:at]...), c.header...), request[at:]...)
		request = c.request
	}
	return c.conns[int(c.next.Add(1)-1)%len(c.conns)].do(ctx, request)
}

func (c *client) close() {
	for _, n := range c.conns {
		n.close()
	}
}

// expect calls do and returns an error unless the response has the given status.
func (c *client) expect(ctx context.Context, request []byte, status int) (response, error) {
	r, err := c.do(ctx, request)
	if err == nil && r.status != status {
		err = unexpected(request, r)
	}
	return r, err
}

// unexpected returns an error that describes a wrong response.
func unexpected(request []byte, r response) error {
	line, _, _ := bytes.Cut(request, []byte(" HTTP"))
	return fmt.Errorf("%s returned %d: %.200s", line, r.status, r.body)
}
