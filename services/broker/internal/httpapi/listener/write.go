package listener

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/socket"
)

const (
	// BufferBytes is the size of net/http's write buffer. A longer response takes two writes.
	BufferBytes = 4 << 10
	// responseTimeout is how long a client may pause while it reads a response, in addition to the
	// transfer time at the slowest accepted rate.
	responseTimeout = 30 * time.Second
	slowestRate     = 128 << 10 // bytes per second

	stallTimeoutDefault = 3 * time.Second
	// writeChunk is the unit in which the progress of a response is seen.
	writeChunk = 256 << 10
	// stallChecks is the number of checks within Config.StallTimeout. Counting them, instead of
	// reading the clock, keeps a pause of the broker from being taken for one of its clients.
	stallChecks = 6
)

// TransferTime returns how long n bytes take at the slowest accepted rate.
func TransferTime(n int64) time.Duration { return time.Duration(n/slowestRate) * time.Second }

func writeDeadline(size int) time.Time {
	return time.Now().Add(responseTimeout + TransferTime(int64(size)))
}

// ExpectWrite sets the write deadline for a response of the given size. Every response must set it,
// because the connection may still have the deadline of an earlier one.
func ExpectWrite(w http.ResponseWriter, size int) {
	_ = http.NewResponseController(w).SetWriteDeadline(writeDeadline(size))
}

// Memory is what a response holds until it is written.
type Memory interface {
	// Reclaim reports whether other requests need it.
	Reclaim() bool
}

// Write sends a response, unless its client stalls while the memory is needed. An error would mean that
// the client is gone, so none is reported.
func (s *Server) Write(w http.ResponseWriter, r *http.Request, status int, body []byte, held Memory) {
	ExpectWrite(w, len(body))
	w.WriteHeader(status)
	if len(body) <= BufferBytes {
		_, _ = w.Write(body)
		return
	}
	watch := &stallWatch{server: s, held: held, interrupt: func() { _ = http.NewResponseController(w).SetWriteDeadline(longAgo) }}
	watch.conn, _ = r.Context().Value(connKey{}).(io.Closer)
	if c, ok := watch.conn.(*clientConn); ok && r.Method != http.MethodHead {
		socket.Announce(c.Conn, len(body)) // lets the socket combine the two writes
	}
	_ = watch.write(body, w.Write)
}

// Stalled returns the number of responses that were cut off.
func (s *Server) Stalled() int64 { return s.stalled.Load() }

// stallWatch interrupts the write of a response whose client has stopped reading, but only while
// other requests need its memory.
type stallWatch struct {
	server    *Server
	held      Memory
	interrupt func()
	conn      io.Closer // may be nil

	mu          sync.Mutex // protects the fields below; held during interrupt, which must not follow the write
	timer       *time.Timer
	idle        int // checks without progress
	interrupted bool
	done        bool
}

// write passes body to send in chunks.
func (w *stallWatch) write(body []byte, send func(chunk []byte) (int, error)) error {
	w.mu.Lock()
	w.timer = time.AfterFunc(w.interval(), w.check)
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.done = true
		w.timer.Stop()
	}()
	for chunk := range slices.Chunk(body, writeChunk) {
		if _, err := send(chunk); err != nil {
			return err
		}
		w.mu.Lock()
		w.idle = 0
		w.mu.Unlock()
	}
	return nil
}

func (w *stallWatch) interval() time.Duration {
	return cmp.Or(w.server.cfg.StallTimeout, stallTimeoutDefault) / stallChecks
}

func (w *stallWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch w.idle++; {
	case w.done:
		return
	case w.idle < stallChecks:
	case w.interrupted && w.conn != nil: // an HTTP/2 stream cannot be reset while its whole connection is stalled
		_ = w.conn.Close()
		return
	case !w.interrupted && w.held.Reclaim():
		w.interrupted, w.idle = true, 0
		w.server.stalled.Add(1)
		w.interrupt()
	}
	w.timer.Reset(w.interval())
}
