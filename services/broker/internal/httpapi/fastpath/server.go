package fastpath

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Streak is with which plain request in a row a connection is taken. Changing sides costs
// about what six requests save, which a client that keeps mixing in others would lose.
const Streak = 16

// Config says what a Server serves. All of it is required.
type Config struct {
	// Handler serves all requests, on either path.
	Handler http.Handler
	// Takes says, by its head alone, whether the handler of a request keeps the rules of
	// this package.
	Takes func(*http.Request) bool
	// Context makes that of a connection which is taken. Every request searches it several times
	// for its span, so the long chain of net/http is not built upon.
	Context func(net.Conn) context.Context
	// GiveBack has net/http serve a connection again, beginning with the unread bytes.
	GiveBack func(conn net.Conn, unread []byte)
	// IdleTimeout bounds the wait for a request, and for a body that nobody has asked for.
	IdleTimeout time.Duration
}

// Server is the handler of an http.Server without TLS, whose ConnContext calls Track. That
// server's Shutdown does not know of the connections that are taken: see Close and Wait.
type Server struct {
	cfg     Config
	closing atomic.Bool
	empty   chan struct{} // closed when it is closing and has no connection

	mu    sync.Mutex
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

// Track returns the context for a connection that may be taken.
func Track(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, candidateKey{}, &candidate{net: conn})
}

// ServeHTTP serves a request, and where it completes a streak all plain ones that follow.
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

// admit counts a request, and returns its connection if that is to be taken. It is listed
// before net/http lets go of it, so that a stop finds it on one side or the other.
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

// Connections is how many are taken now.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Close takes no more connections, closes the idle ones, and has the others end with their
// answers.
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

// Wait returns, after Close, when no connection is left. At the end of ctx it cuts them, and
// returns the error of ctx if there were any.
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
