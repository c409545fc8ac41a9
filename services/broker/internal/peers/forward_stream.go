package peers

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/gob"
	"errors"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/wakeup"
)

const (
	heartbeat = 500 * time.Millisecond
	// silenceLimit is how long a peer may send nothing, or read nothing, before its link is closed.
	silenceLimit = 2 * time.Second
	// bufferBytes is the amount of unsent frames at which senders wait.
	bufferBytes = 256 << 10
)

var errStalled = errors.New("this broker has sent nothing for " + silenceLimit.String())

// stream sends frames of type Out and receives frames of type In. It is safe for concurrent use.
type stream[Out, In any] struct {
	conn   *tls.Conn
	open   context.Context // ends when the stream is closed
	cancel context.CancelCauseFunc
	ready  chan struct{} // signals unsent frames

	mu      sync.Mutex // protects the fields below; no other lock is taken under it
	room    sync.Cond  // signals that unsent has shrunk, or that the stream is closed
	encoder *gob.Encoder
	unsent  bytes.Buffer
	written time.Time // when the last write began
	ending  bool      // the stream closes after the next write
}

func newStream[Out, In any](conn *tls.Conn) *stream[Out, In] {
	s := &stream[Out, In]{conn: conn, ready: make(chan struct{}, 1), written: time.Now()}
	s.open, s.cancel = context.WithCancelCause(context.Background())
	s.room.L, s.encoder = &s.mu, gob.NewEncoder(&s.unsent)
	return s
}

// run passes the peer's frames to receive, which must not block, and returns why the stream closed.
func (s *stream[Out, In]) run(receive func(*In)) error {
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() { s.close(s.write()) })
	decoder := gob.NewDecoder(bufio.NewReader(timedReader{s.conn}))
	for {
		frame := new(In)
		if err := decoder.Decode(frame); err != nil {
			s.close(err)
			return context.Cause(s.open)
		}
		receive(frame)
	}
}

// timedReader applies silenceLimit to each read.
type timedReader struct{ conn net.Conn }

func (r timedReader) Read(p []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(silenceLimit))
	return r.conn.Read(p)
}

// send copies a frame for the next write, after waiting for room. If it returns false, the peer will
// not get the frame.
func (s *stream[Out, In]) send(frame *Out) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.unsent.Len() >= bufferBytes && s.open.Err() == nil {
		s.room.Wait()
	}
	return s.add(frame)
}

// trySend is like send, but fails if there is no room.
func (s *stream[Out, In]) trySend(frame *Out) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unsent.Len() < bufferBytes && s.add(frame)
}

// add encodes a frame. The caller holds s.mu.
func (s *stream[Out, In]) add(frame *Out) bool {
	if time.Since(s.written) > silenceLimit { // this process was frozen, so the peer has given up
		s.cancel(errStalled)
	}
	if s.open.Err() != nil || s.ending {
		return false
	}
	if err := s.encoder.Encode(frame); err != nil {
		s.cancel(err)
		return false
	}
	s.signal()
	return true
}

func (s *stream[Out, In]) signal() {
	wakeup.Send(s.ready)
}

// write writes frames and heartbeats until the stream has to be closed.
func (s *stream[Out, In]) write() error {
	beats := time.NewTicker(heartbeat)
	defer beats.Stop()
	var batch bytes.Buffer
	for ending := false; !ending; {
		select {
		case <-s.open.Done():
			return nil
		case <-beats.C:
			s.trySend(new(Out))
			continue
		case <-s.ready:
		}
		runtime.Gosched() // the other requests of a transaction add their frames first
		now := time.Now()
		s.mu.Lock()
		batch, s.unsent, s.written, ending = s.unsent, batch, now, s.ending
		s.room.Broadcast()
		s.mu.Unlock()
		_ = s.conn.SetWriteDeadline(now.Add(silenceLimit))
		if _, err := batch.WriteTo(s.conn); err != nil {
			return err
		}
		if batch.Cap() > bufferBytes {
			batch = bytes.Buffer{}
		}
	}
	return nil
}

// end closes the stream once its frames are written.
func (s *stream[Out, In]) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ending = true
	s.signal()
}

// close closes the stream at once.
func (s *stream[Out, In]) close(cause error) {
	s.cancel(cause)
	_ = s.conn.NetConn().Close() // closing the TLS layer would wait to write an alert
	s.mu.Lock()
	defer s.mu.Unlock()
	s.room.Broadcast()
}
