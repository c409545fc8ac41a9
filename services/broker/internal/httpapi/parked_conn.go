package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/labstack/echo/v4"
	"golang.org/x/net/http/httpguts"

	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// parkedConn is one parked connection. Its goroutine blocks in a read to detect a disconnect, and
// the result of the pop interrupts that read.
type parkedConn struct {
	owner    *parkedConns
	conn     net.Conn
	parked   waitingPop
	logAttrs func() []slog.Attr
	began    time.Time
	route    string
	early    []byte // bytes of a pipelined next request
	byte     [1]byte

	header http.Header // of the response, as middleware and the handler left it; nil if empty

	completed chan struct{}
	body      pop.Buffer
	err       error

	mu   sync.Mutex // protects idle and the read deadline while idle; taken after parkedConns.mu
	idle bool       // the response is written and the next request has not begun
}

// longAgo is a deadline in the past, which interrupts a blocked read.
var longAgo = time.Unix(1, 0)

func (s *parkedConn) run() {
	defer s.owner.leave(s)
	if !s.watch() {
		s.body.Release()
		s.account(statusClientGone)
		_ = s.conn.Close()
		return
	}
	if !s.reply() || !s.next() {
		_ = s.conn.Close()
		return
	}
	s.owner.api.resume(s.conn, s.early)
}

// complete receives the result of the pop. It runs on the goroutine that produced the result.
func (s *parkedConn) complete(body pop.Buffer, err error) {
	s.body, s.err = body, err
	_ = s.conn.SetReadDeadline(longAgo) // before the close, or it could interrupt the read of the next request
	close(s.completed)
}

// watch waits for the result of the pop. It returns false if the client disconnects first.
func (s *parkedConn) watch() bool {
	if len(s.early) == 0 {
		n, err := s.conn.Read(s.byte[:])
		switch {
		case n > 0: // a pipelined request; stop reading, although a disconnect is then noticed late
			s.early = s.byte[:n]
		case !errors.Is(err, os.ErrDeadlineExceeded):
			s.parked.Cancel()
			<-s.completed
			return false
		}
	}
	<-s.completed
	return true
}

// reply writes the response and reports whether the connection stays open.
func (s *parkedConn) reply() bool {
	if s.header == nil {
		s.header = make(http.Header)
	}
	status, body := s.outcome()
	defer s.account(status)
	defer s.body.Release()
	if status == statusClientGone {
		return false
	}
	stays := !s.owner.api.leaving.Load() && !httpguts.HeaderValuesContainsToken(s.header[echo.HeaderConnection], "close")
	_ = s.conn.SetReadDeadline(time.Time{})
	_ = s.conn.SetWriteDeadline(time.Now().Add(responseTimeout + transferTime(int64(len(body)))))
	err := s.write(responseHead(status, s.header, len(body), stays), body)
	_ = s.conn.SetWriteDeadline(time.Time{})
	return stays && err == nil
}

// write sends the head together with the start of the body.
func (s *parkedConn) write(head, body []byte) error {
	parts := net.Buffers{head}
	send := func(chunk []byte) (int, error) {
		parts = append(parts, chunk)
		n, err := parts.WriteTo(s.conn) // empties parts
		return int(n), err
	}
	if len(body) <= serverBuffer {
		_, err := send(body)
		return err
	}
	watch := &stallWatch{api: s.owner.api, interrupt: func() { _ = s.conn.SetWriteDeadline(longAgo) }}
	return watch.write(body, send)
}

// outcome returns the status and body of the response, and sets Retry-After if it applies.
func (s *parkedConn) outcome() (status int, body []byte) {
	switch {
	case s.err != nil:
		ctx := context.Background()
		f := failureOf(ctx, s.err)
		if errors.Is(s.err, context.Canceled) {
			return statusClientGone, nil
		}
		s.owner.api.logFailure(ctx, http.MethodGet, s.route, s.logAttrs, f, s.err)
		if f.retryLater() {
			s.header.Set(echo.HeaderRetryAfter, retryAfter())
		}
		return f.status, errorJSON(f)
	case s.body.Bytes == nil:
		return http.StatusNoContent, nil
	}
	return http.StatusOK, s.body.Bytes
}

// responseHead completes header and returns it with the status line.
func responseHead(status int, header http.Header, size int, stays bool) []byte {
	header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	if status != http.StatusNoContent {
		header.Set(echo.HeaderContentType, jsonType)
		header.Set(echo.HeaderContentLength, strconv.Itoa(size))
	}
	if !stays {
		header.Set(echo.HeaderConnection, "close")
	}
	var head bytes.Buffer
	fmt.Fprintf(&head, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	_ = header.Write(&head) // writing to a buffer cannot fail
	head.WriteString("\r\n")
	return head.Bytes()
}

// next waits for the client to begin its next request.
func (s *parkedConn) next() bool {
	s.parked, s.logAttrs, s.header = nil, nil, nil
	if len(s.early) > 0 {
		return true
	}
	if !s.markIdle() {
		return false
	}
	n, err := s.conn.Read(s.byte[:])
	s.early = s.byte[:n]
	return n > 0 && err == nil && s.conn.SetReadDeadline(time.Time{}) == nil
}

// markIdle starts the idle timeout. It returns false if the connection should be closed instead.
func (s *parkedConn) markIdle() bool {
	s.mu.Lock()
	s.idle = true
	err := s.conn.SetReadDeadline(time.Now().Add(idleTimeout))
	s.mu.Unlock()
	return err == nil && !s.owner.isClosing() // a later close sees s.idle and interrupts the read
}

// interruptIdle ends the wait for a next request.
func (s *parkedConn) interruptIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle {
		_ = s.conn.SetReadDeadline(longAgo)
	}
}

func (s *parkedConn) account(status int) {
	a := s.owner.api
	a.account(context.Background(), s.route, http.MethodGet, status, time.Since(s.began))
	a.metrics.active.Add(-1)
}
