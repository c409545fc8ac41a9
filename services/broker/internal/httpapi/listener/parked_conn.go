package listener

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/queenmq/queen/services/internal/socket"
)

// parkedConn is one parked connection. Its goroutine blocks in a read to detect a disconnect, and
// the result of the pop interrupts that read.
type parkedConn struct {
	server  *Server
	conn    net.Conn
	pending Pending
	early   []byte // bytes of a pipelined next request
	byte    [1]byte

	header http.Header // of the response, as middleware and the handler left it; nil if empty

	completed chan struct{}

	mu   sync.Mutex // protects idle and the read deadline while idle; taken after parkedConns.mu
	idle bool       // the response is written and the next request has not begun
}

// longAgo is a deadline in the past, which interrupts a blocked read.
var longAgo = time.Unix(1, 0)

func (s *parkedConn) run() {
	defer s.server.parking.leave(s)
	if !s.watch() {
		s.pending.End(0)
		_ = s.conn.Close()
		return
	}
	if !s.reply() || !s.next() {
		_ = s.conn.Close()
		return
	}
	s.server.resume(s.conn, s.early)
}

// complete runs on the goroutine that produced the result of the pop.
func (s *parkedConn) complete() {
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
			s.pending.Cancel()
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
	status, body := s.pending.Response(s.header)
	defer s.pending.End(status)
	if status == 0 {
		return false
	}
	stays := !s.server.leaving.Load() && !httpguts.HeaderValuesContainsToken(s.header["Connection"], "close")
	_ = s.conn.SetReadDeadline(time.Time{})
	_ = s.conn.SetWriteDeadline(writeDeadline(len(body)))
	err := s.write(responseHead(status, s.header, stays), body)
	_ = s.conn.SetWriteDeadline(time.Time{})
	return stays && err == nil
}

// write sends the head together with the start of the body.
func (s *parkedConn) write(head, body []byte) error {
	if len(body) <= BufferBytes {
		_, err := s.conn.Write(append(head, body...))
		return err
	}
	socket.Announce(s.conn, len(head)+len(body))
	if _, err := s.conn.Write(head); err != nil {
		return err
	}
	watch := &stallWatch{server: s.server, held: s.pending, interrupt: func() { _ = s.conn.SetWriteDeadline(longAgo) }}
	return watch.write(body, s.conn.Write)
}

// responseHead completes header and returns it with the status line.
func responseHead(status int, header http.Header, stays bool) []byte {
	header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	if !stays {
		header.Set("Connection", "close")
	}
	var head bytes.Buffer
	fmt.Fprintf(&head, "HTTP/1.1 %d %s\r\n", status, http.StatusText(status))
	_ = header.Write(&head) // writing to a buffer cannot fail
	head.WriteString("\r\n")
	return head.Bytes()
}

// next waits for the client to begin its next request.
func (s *parkedConn) next() bool {
	s.pending, s.header = nil, nil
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
	return err == nil && !s.server.parking.isClosing() // a later close sees s.idle and interrupts the read
}

// interruptIdle ends the wait for a next request.
func (s *parkedConn) interruptIdle() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle {
		_ = s.conn.SetReadDeadline(longAgo)
	}
}
