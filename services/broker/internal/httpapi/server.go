package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
)

const (
	readHeaderTimeout = 10 * time.Second
	// idleTimeout is longer than the 60 s after which common load balancers drop idle connections,
	// so that they never send a request on a connection that the broker is closing.
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 128 << 10
	addrVariables  = "PORT or QUEEN_BIND_ADDR"
)

// Server listens for clients and serves an API.
type Server struct {
	addr string
	log  *slog.Logger
	api  *API
	ln   net.Listener
}

// NewServer builds the server; Start opens its port.
func NewServer(addr string, api *API, log *slog.Logger) *Server {
	return &Server{addr: addr, log: log, api: api}
}

// newHTTPServer sets no deadline for a whole request, because that would end long polls.
// Headers, bodies and responses each have their own.
func newHTTPServer(handler http.Handler, log *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ConnContext:       withConn,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
}

// Start opens the port.
func (s *Server) Start(ctx context.Context) error {
	ln, err := lifecycle.Listen(ctx, s.addr, addrVariables)
	if err != nil {
		return err
	}
	s.ln = clientListener{ln}
	s.log.InfoContext(ctx, "listening for clients", slog.String(logging.KeyAddr, ln.Addr().String()))
	return nil
}

// Addr returns the address that the server listens on. Call it after Start.
func (s *Server) Addr() string { return s.ln.Addr().String() }

// Run serves until Stop.
func (s *Server) Run(ctx context.Context) error {
	if err := s.api.http.Serve(s.ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve: %w", err)
	}
	<-ctx.Done() // Serve returns when the stop begins
	return nil
}

// Leave makes every further response close its connection, so that clients move to another broker.
// Idle connections stay open, because a request may already be in transit on them.
func (s *Server) Leave() {
	s.api.leaving.Store(true)
}

// Stop closes the port, calls Leave and waits for running requests. When ctx expires it closes
// their connections.
func (s *Server) Stop(ctx context.Context) error {
	s.Leave()
	s.api.fast.Close()
	s.api.parking.close()
	var errs []error
	if err := s.api.http.Shutdown(ctx); err != nil {
		errs = append(errs, fmt.Errorf("drain: %w", err), s.api.http.Close())
	}
	if err := s.api.fast.Wait(ctx); err != nil { // first, because its pops may still be parked
		errs = append(errs, fmt.Errorf("drain the fast path: %w", err))
	}
	if err := s.api.parking.wait(ctx); err != nil {
		errs = append(errs, fmt.Errorf("drain parked pops: %w", err))
	}
	return errors.Join(errs...)
}
