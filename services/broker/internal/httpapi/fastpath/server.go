package fastpath

import (
	"context"
	"crypto/tls"
	"errors"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Streak is the number of consecutive plain requests after which a connection moves to the fast
// path. A move costs about as much as six requests save, so a client that often mixes in other
// requests should stay with net/http.
const Streak = 4

// Config configures a Server. All fields are required.
type Config struct {
	// Handler serves all requests, on either path. Middleware goes around it.
	Handler http.Handler
	// Takes reports, from the head alone, whether the handler of a request follows the rules of
	// this package.
	Takes func(*http.Request) bool
	// Context creates the context of a connection on the fast path. It does not derive from
	// net/http's long context chain, because every request searches the chain several times for its
	// span.
	Context func(net.Conn) context.Context
	// ConnContext extends the context of a connection that net/http serves.
	ConnContext func(context.Context, net.Conn) context.Context
	// GiveBack returns a connection to net/http, together with its unread bytes.
	GiveBack func(conn net.Conn, unread []byte)
	// IdleTimeout limits the wait for a request, and for the rest of a body that the handler did
	// not read.
	IdleTimeout time.Duration

	// These are passed to net/http.
	ReadHeaderTimeout time.Duration
	MaxHeaderBytes    int
	ErrorLog          *log.Logger
}

// Server is an HTTP server with a fast path. It keeps its http.Server private and is not an
// http.Handler, because a handler between the two would miss the requests on the fast path.
type Server struct {
	cfg     Config
	http    *http.Server
	closing atomic.Bool
	empty   chan struct{} // closed after Close, when no connection is left

	mu    sync.Mutex // protects conns and the closing of empty
	conns map[*conn]struct{}
}

// New builds a Server.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, empty: make(chan struct{}), conns: make(map[*conn]struct{})}
	s.http = &http.Server{
		Handler: http.HandlerFunc(s.handle), ConnContext: s.track, ErrorLog: cfg.ErrorLog,
		ReadHeaderTimeout: cfg.ReadHeaderTimeout, IdleTimeout: cfg.IdleTimeout, MaxHeaderBytes: cfg.MaxHeaderBytes,
	}
	return s
}

// Serve serves the connections of ln, like http.Server.Serve.
func (s *Server) Serve(ln net.Listener) error { return s.http.Serve(ln) }

// ServeTLS serves the connections of ln over TLS. They never move to the fast path. It must be the
// only call that serves.
func (s *Server) ServeTLS(ln net.Listener, config *tls.Config, http2 *http.HTTP2Config) error {
	s.http.HTTP2 = http2
	return s.http.Serve(tls.NewListener(ln, config))
}

// candidate is a connection that net/http serves.
type candidate struct {
	net    net.Conn
	streak int
}

type candidateKey struct{}

// track returns the context of a new connection. Only a connection without TLS becomes a candidate,
// because Request.TLS and HTTP/2 exist only in net/http.
func (s *Server) track(ctx context.Context, conn net.Conn) context.Context {
	ctx = s.cfg.ConnContext(ctx, conn)
	if _, secure := conn.(*tls.Conn); secure {
		return ctx
	}
	return context.WithValue(ctx, candidateKey{}, &candidate{net: conn})
}

// handle serves a request from net/http. If the request completes a streak, it also serves all
// plain requests that follow.
func (s *Server) handle(w http.ResponseWriter, r *http.Request) {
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

// Shutdown closes the listeners and the idle connections of both paths, and waits for running
// requests. When ctx expires it closes their connections.
func (s *Server) Shutdown(ctx context.Context) error {
	s.closeIdle()
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	return errors.Join(err, s.wait(ctx))
}

// closeIdle stops taking over connections and closes the idle ones. The others close after their
// current response.
func (s *Server) closeIdle() {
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

// wait blocks, after closeIdle, until no connection is left. When ctx expires it closes the remaining
// ones and, if there were any, returns the error of ctx.
func (s *Server) wait(ctx context.Context) (err error) {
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
