package fastpath

import (
	"bufio"
	"math"
	"net"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/net/http/httpguts"
)

// response is the http.ResponseWriter of the current request.
type response struct {
	conn  *conn
	begun bool  // the head has been written
	last  bool  // the connection closes after this response
	left  int64 // body bytes still to be written
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.conn.header }

// WriteHeader implements http.ResponseWriter. The buffer keeps any write error, and finish reports
// it.
func (w *response) WriteHeader(status int) {
	c := w.conn
	if w.begun || c.passedOn {
		return
	}
	w.begun = true
	length, declared := contentLength(c.header)
	w.frame(status, length, declared)
	line := append(c.out.AvailableBuffer(), "HTTP/1.1 "...)
	line = append(strconv.AppendInt(line, int64(status), 10), ' ')
	line = append(line, http.StatusText(status)...)
	line = append(append(line, "\r\nDate: "...), c.date.now()...)
	line = append(line, "\r\n"...)
	// Nearly all responses have only these two headers, so skip the sorting in Header.Write.
	if kind := c.header["Content-Type"]; declared && len(c.header) == 2 && len(kind) == 1 && httpguts.ValidHeaderFieldValue(kind[0]) {
		line = strconv.AppendInt(append(line, "Content-Length: "...), length, 10)
		line = append(append(line, "\r\nContent-Type: "...), kind[0]...)
		_, _ = c.out.Write(append(line, endOfHead...))
		return
	}
	_, _ = c.out.Write(line)
	_ = c.header.Write(c.out)
	_, _ = c.out.WriteString("\r\n")
}

// frame determines the length of the response (RFC 9112, 6.3) and whether the connection closes
// after it.
func (w *response) frame(status int, length int64, declared bool) {
	c := w.conn
	w.last = c.body.err != nil || c.server.closing.Load() || httpguts.HeaderValuesContainsToken(c.header["Connection"], "close")
	switch {
	case status == http.StatusNoContent, status == http.StatusNotModified:
	case declared:
		w.left = length
	default:
		w.left, w.last = math.MaxInt64, true
	}
	if w.last {
		c.header.Set("Connection", "close")
	}
}

func contentLength(h http.Header) (length int64, declared bool) {
	values := h["Content-Length"]
	if len(values) != 1 {
		return 0, false
	}
	length, err := strconv.ParseInt(values[0], 10, 64)
	return length, err == nil && length >= 0
}

// Write implements http.ResponseWriter.
func (w *response) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	switch {
	case w.conn.passedOn:
		return 0, http.ErrHijacked
	case int64(len(p)) > w.left:
		return 0, http.ErrContentLength
	}
	n, err := w.conn.out.Write(p)
	if w.left -= int64(n); err != nil {
		w.conn.cancel()
	}
	return n, err
}

// finish flushes the response and reports whether the connection stays open.
func (w *response) finish() bool {
	w.WriteHeader(http.StatusOK)
	return w.conn.out.Flush() == nil && w.left == 0 && !w.last
}

// SetReadDeadline supports http.ResponseController.
func (w *response) SetReadDeadline(t time.Time) error { return w.conn.net.SetReadDeadline(t) }

// SetWriteDeadline supports http.ResponseController.
func (w *response) SetWriteDeadline(t time.Time) error { return w.conn.net.SetWriteDeadline(t) }

// Hijack implements http.Hijacker.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c := w.conn
	if c.passedOn {
		return nil, nil, http.ErrHijacked
	}
	return c.passOn(), bufio.NewReadWriter(c.in, c.out), nil
}

// date is the value of the header Date, formatted once a second.
type date struct {
	second int64
	text   []byte
}

func (d *date) now() []byte {
	if now := time.Now(); now.Unix() != d.second {
		d.second, d.text = now.Unix(), now.UTC().AppendFormat(d.text[:0], http.TimeFormat)
	}
	return d.text
}
