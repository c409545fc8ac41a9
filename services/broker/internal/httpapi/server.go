package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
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
	tls  *serverTLS // nil without TLS
	ln   net.Listener
}

// NewServer builds the server; Start opens its port.
func NewServer(addr string, api *API, log *slog.Logger) *Server {
	return &Server{addr: addr, log: log, api: api}
}

// newHTTPServer sets no deadline for a whole request, because that would end long polls.
// Headers, bodies and responses each have their own.
func (a *API) newHTTPServer() *fastpath.Server {
	return fastpath.New(fastpath.Config{
		Handler: a, Takes: a.takesFastPath, Context: connContext, ConnContext: withConn, GiveBack: a.resume,
		ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: newErrorLog(a.deps.Log),
	})
}

// Start opens the port.
func (s *Server) Start(ctx context.Context) error {
	ln, err := lifecycle.Listen(ctx, s.addr, addrVariables)
	if err != nil {
		return err
	}
	s.ln = ln
	s.log.InfoContext(ctx, "listening for clients", slog.String(logging.KeyAddr, ln.Addr().String()))
	return nil
}

// Addr returns the address that the server listens on. Call it after Start.
func (s *Server) Addr() string { return s.ln.Addr().String() }

// Run serves until Stop.
func (s *Server) Run(ctx context.Context) error {
	if err := s.serve(ctx); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve: %w", err)
	}
	<-ctx.Done() // Serve returns when the stop begins
	return nil
}

func (s *Server) serve(ctx context.Context) error {
	if s.tls == nil {
		return s.api.fast.Serve(clientListener{s.ln})
	}
	var reloading sync.WaitGroup
	defer reloading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reloading.Go(func() { s.tls.files.watch(ctx) })
	return s.api.fast.ServeTLS(s.ln, s.tls.config(), s.tls.http2)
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
	s.api.parking.close()
	var errs []error
	if err := s.api.fast.Shutdown(ctx); err != nil { // first, because running pops may still be parked
		errs = append(errs, fmt.Errorf("drain: %w", err))
	}
	if err := s.api.parking.wait(ctx); err != nil {
		errs = append(errs, fmt.Errorf("drain parked pops: %w", err))
	}
	return errors.Join(errs...)
}
