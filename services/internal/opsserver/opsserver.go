package opsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/crosssite"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
)

const (
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	checkTimeout      = 5 * time.Second
	variable          = "QUEEN_OPS_ADDR"
)

// Config configures the listener.
type Config struct {
	// Addr is host:port, or :port for the service's own address. An empty value disables the listener.
	Addr string `envconfig:"QUEEN_OPS_ADDR" default:":6640"`
	// Profiles enables Go's pprof routes. They are off by default because profiling slows the
	// process down and exposes its internals.
	Profiles bool `envconfig:"QUEEN_PPROF" default:"false"`
}

// Validate rejects an address without a port.
func (c Config) Validate() error {
	if c.Addr == "" {
		return nil
	}
	if _, _, err := net.SplitHostPort(c.Addr); err != nil {
		return &config.ValueError{Name: variable, Value: c.Addr, Allowed: "host:port, :port or nothing (off)"}
	}
	return nil
}

// Deps are the dependencies of a Server.
type Deps struct {
	// BindAddr is the service's own address. The default is loopback.
	BindAddr string
	// Sites lists who may read the metrics and profiles from a browser, or by a host name.
	Sites   crosssite.Config
	Log     *slog.Logger
	Metrics http.Handler
	// Ready returns nil if the service can do its work.
	Ready func(ctx context.Context) error
	// Health returns nil if the service's dependencies are reachable.
	Health func(ctx context.Context) error
}

// Server is the operations listener.
type Server struct {
	cfg   Config
	deps  Deps
	sites *crosssite.Guard
	http  *http.Server
	ln    net.Listener
}

// New builds the server; Start opens its port.
func New(cfg Config, deps Deps) *Server {
	host, port, err := net.SplitHostPort(cfg.Addr)
	if err == nil {
		host = cmp.Or(host, deps.BindAddr, config.Loopback)
		cfg.Addr = net.JoinHostPort(host, port)
	}
	s := &Server{cfg: cfg, deps: deps, sites: crosssite.New(deps.Sites, config.IsLoopback(host))}
	s.http = &http.Server{
		Handler:           s.routes(),
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       idleTimeout,
		ErrorLog:          slog.NewLogLogger(deps.Log.Handler(), slog.LevelWarn),
	}
	return s
}

// Component returns the server as a lifecycle component, which does nothing if the listener is
// disabled.
func (s *Server) Component() lifecycle.Component {
	c := lifecycle.Component{Name: "operations listener"}
	if s.cfg.Addr != "" {
		c.Start, c.Run, c.Stop = s.Start, s.Run, s.Stop
	}
	return c
}

// Start opens the port.
func (s *Server) Start(ctx context.Context) error {
	ln, err := lifecycle.Listen(ctx, s.cfg.Addr, variable)
	if err != nil {
		return err
	}
	s.ln = ln
	s.deps.Log.InfoContext(ctx, "operations listener started",
		slog.String(logging.KeyAddr, ln.Addr().String()), slog.Bool(logging.KeyProfiles, s.cfg.Profiles))
	return nil
}

// Addr returns the listening address. It is valid after Start.
func (s *Server) Addr() string { return s.ln.Addr().String() }

// Run serves until Stop.
func (s *Server) Run(ctx context.Context) error {
	if err := s.http.Serve(s.ln); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve: %w", err)
	}
	<-ctx.Done() // Serve returns when the stop begins
	return nil
}

// Stop closes the port and waits for running requests within the deadline.
func (s *Server) Stop(ctx context.Context) error {
	if err := s.http.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("drain: %w", err), s.http.Close())
	}
	return nil
}

func (s *Server) routes() http.Handler {
	e := echo.New()
	e.HTTPErrorHandler = func(err error, c echo.Context) {
		code := http.StatusInternalServerError
		var he *echo.HTTPError
		if errors.As(err, &he) {
			code = he.Code
		}
		_ = c.JSON(code, map[string]string{"error": http.StatusText(code)})
	}
	e.GET("/live", func(c echo.Context) error { return c.JSON(http.StatusOK, status("live", nil)) })
	e.GET("/ready", func(c echo.Context) error { return s.report(c, "ready", s.deps.Ready) })
	e.GET("/health", func(c echo.Context) error { return s.report(c, "healthy", s.deps.Health) })
	metrics := echo.WrapHandler(s.deps.Metrics)
	e.GET("/metrics", metrics, s.guard)
	e.GET("/metrics/prometheus", metrics, s.guard)
	if s.cfg.Profiles {
		addProfiles(e.Group("/debug/pprof", s.guard))
	}
	return e
}

// guard keeps web pages away from the routes that show data. Probes are left open, because load balancers
// send them with any host.
func (s *Server) guard(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if err := s.sites.Check(c.Request()); err != nil {
			return c.JSON(http.StatusForbidden, map[string]string{"error": err.Error()})
		}
		return next(c)
	}
}

func addProfiles(e *echo.Group) {
	e.GET("/cmdline", echo.WrapHandler(http.HandlerFunc(pprof.Cmdline)))
	e.GET("/profile", echo.WrapHandler(http.HandlerFunc(pprof.Profile)))
	e.GET("/symbol", echo.WrapHandler(http.HandlerFunc(pprof.Symbol)))
	e.GET("/trace", echo.WrapHandler(http.HandlerFunc(pprof.Trace)))
	e.GET("/*", echo.WrapHandler(http.HandlerFunc(pprof.Index)))
}

func (s *Server) report(c echo.Context, word string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.Request().Context(), checkTimeout)
	defer cancel()
	err := check(ctx)
	code := http.StatusOK
	if err != nil {
		code = http.StatusServiceUnavailable
	}
	return c.JSON(code, status(word, err))
}

func status(word string, err error) map[string]string {
	if err != nil {
		return map[string]string{"status": "not " + word, "reason": err.Error()}
	}
	return map[string]string{"status": word}
}
