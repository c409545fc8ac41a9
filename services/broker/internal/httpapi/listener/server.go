// Package listener serves the port for clients. It handles TLS, the deadlines of connections, clients
// that stop reading, the connections of waiting pops, and the drain at shutdown. It knows no routes.
package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	readHeaderTimeout = 10 * time.Second
	// idleTimeout is longer than the 60 s after which common load balancers drop idle connections,
	// so that they never send a request on a connection that the broker is closing.
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 128 << 10
)

// Config holds the settings and dependencies of a Server.
type Config struct {
	Addr string
	// PortVariable names the setting of the port in errors and in the log (default PORT).
	PortVariable string
	Handler      http.Handler
	// TakesFastPath selects the requests that package fastpath may serve.
	TakesFastPath func(*http.Request) bool
	// StallTimeout is how long a client may stop reading a response while other requests wait for
	// memory (default 3 s).
	StallTimeout time.Duration
	Log          *slog.Logger
	Meter        metric.Meter
}

// Server listens for clients.
type Server struct {
	cfg     Config
	fast    *fastpath.Server
	parking *parkedConns
	tls     *serverTLS // nil without TLS
	ln      net.Listener
	leaving atomic.Bool // the broker is shutting down, so responses close their connections
	stalled atomic.Int64
}

// New builds the server; Start opens its port. It sets no deadline for a whole request, because that
// would end long polls. Headers, bodies and responses each have their own.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, parking: &parkedConns{conns: map[*parkedConn]struct{}{}}}
	s.fast = fastpath.New(fastpath.Config{
		Handler: cfg.Handler, Takes: cfg.TakesFastPath, Context: connContext, ConnContext: withConn, GiveBack: s.resume,
		ReadHeaderTimeout: readHeaderTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes, ErrorLog: newErrorLog(cfg.Log),
	})
	return s
}

// FastConnections returns the number of connections on the fast path.
func (s *Server) FastConnections() int64 { return int64(s.fast.Connections()) }

// Start opens the port.
func (s *Server) Start(ctx context.Context) error {
	variable := cmp.Or(s.cfg.PortVariable, "PORT")
	ln, err := lifecycle.Listen(ctx, s.cfg.Addr, variable+" or QUEEN_BIND_ADDR")
	if err != nil {
		return err
	}
	s.ln = ln
	s.cfg.Log.InfoContext(ctx, "listening for clients", slog.String(logging.KeyAddr, ln.Addr().String()), slog.String(logging.KeyVariable, variable))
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
		return s.fast.Serve(clientListener{s.ln})
	}
	var reloading sync.WaitGroup
	defer reloading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !s.tls.shared {
		reloading.Go(func() { s.tls.files.watch(ctx) })
	}
	return s.fast.ServeTLS(s.ln, s.tls.config(), s.tls.http2)
}

// Leave makes every further response close its connection, so that clients move to another broker.
// Idle connections stay open, because a request may already be in transit on them.
func (s *Server) Leave() { s.leaving.Store(true) }

// CloseIfLeaving makes a response close its connection if Leave has been called.
func (s *Server) CloseIfLeaving(w http.ResponseWriter) {
	if s.leaving.Load() {
		w.Header().Set("Connection", "close")
	}
}

// Stop closes the port, calls Leave and waits for running requests. When ctx expires it closes
// their connections.
func (s *Server) Stop(ctx context.Context) error {
	s.Leave()
	s.parking.close()
	var errs []error
	if err := s.fast.Shutdown(ctx); err != nil { // first, because running pops may still be parked
		errs = append(errs, fmt.Errorf("drain: %w", err))
	}
	if err := s.parking.wait(ctx); err != nil {
		errs = append(errs, fmt.Errorf("drain parked pops: %w", err))
	}
	return errors.Join(errs...)
}
