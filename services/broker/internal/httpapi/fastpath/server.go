package fastpath

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Streak is the number of consecutive plain requests after which a connection moves to the fast
// path. A move costs about as much as six requests save, so a client that often mixes in other
// requests should stay with net/http.
const Streak = 16

// Config configures a Server. All fields are required.
type Config struct {
	// Handler serves all requests, on either path.
	Handler http.Handler
	// Takes reports, from the head alone, whether the handler of a request follows the rules of
	// this package.
	Takes func(*http.Request) bool
	// Context creates the context of a connection on the fast path. It does not derive from
	// net/http's long context chain, because every request searches the chain several times for its
	// span.
	Context func(net.Conn) context.Context
	// GiveBack returns a connection to net/http, together with its unread bytes.
	GiveBack func(conn net.Conn, unread []byte)
	// IdleTimeout limits the wait for a request, and for the rest of a body that the handler did
	// not read.
	IdleTimeout time.Duration
}

// Server is the handler for an http.Server without TLS whose ConnContext calls Track. That server's
// Shutdown does not cover connections on the fast path; use Close and Wait for them.
type Server struct {
	cfg     Config
	closing atomic.Bool
	empty   chan struct{} // closed after Close, when no connection is left

	mu    sync.Mutex // protects conns and the closing of empty
	conns map[*conn]struct{}
}

// New builds a Server.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, empty: make(chan struct{}), conns: make(map[*conn]struct{})}
}

// candidate is a connection that net/http serves.
type candidate struct {
	net    net.Conn
	streak int
}

type candidateKey struct{}

// Track returns the context for a new connection, which makes it eligible for the fast path.
func Track(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, candidateKey{}, &candidate{net: conn})
}

// ServeHTTP serves a request. If the request completes a streak, it also serves all plain requests
// that follow.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c := s.admit(r); c != nil {
		defer s.leave(c)
		if _, buffers, err := http.NewResponseController(w).Hijack(); err == nil {
			c.serve(buffers, r)
			return
		}
	}
	s.cfg.Handler.ServeHTTP(w, r)
}

// admit counts a request and returns its connection if that should move to the fast path. The
// connection is registered before the hijack, so that a shutdown always finds it on one of the two
// paths.
func (s *Server) admit(r *http.Request) *conn {
	from, ok := r.Context().Value(candidateKey{}).(*candidate)
	if !ok {
		return nil
	}
	if from.streak++; !s.plain(r) {
		from.streak = 0
	}
	if from.streak < Streak {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing.Load() {
		return nil
	}
	c := &conn{server: s, net: from.net}
	s.conns[c] = struct{}{}
	return c
}

func (s *Server) leave(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	if s.closing.Load() && len(s.conns) == 0 {
		close(s.empty)
	}
}

// Connections returns the number of connections on the fast path.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Close stops taking over connections and closes the idle ones. The others close after their
// current response.
func (s *Server) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closing.Swap(true) && len(s.conns) == 0 {
		close(s.empty)
	}
	for c := range s.conns {
		if c.idle.Swap(false) {
			_ = c.net.Close()
		}
	}
}

// Wait blocks, after Close, until no connection is left. When ctx expires it closes the remaining
// ones and, if there were any, returns the error of ctx.
func (s *Server) Wait(ctx context.Context) (err error) {
	select {
	case <-s.empty:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		_ = c.net.Close()
		err = ctx.Err()
	}
	return err
}
