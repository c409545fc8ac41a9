package httpapi

import (
	_ "embed"
	"log/slog"
	"net/http"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/web"
	"github.com/queenmq/queen/services/internal/crosssite"
	"github.com/queenmq/queen/services/internal/wire"
)

// outageLogInterval limits logging during a database outage, when every request fails in the same
// way.
const outageLogInterval = time.Second

// Paths that this package treats specially.
const (
	PushPath      = "/api/v1/push"
	PopPath       = "/api/v1/pop"
	AckPath       = "/api/v1/ack"
	FetchPath     = "/api/v1/fetch"
	EphemeralPath = "/api/v1/ephemeral"
	IdentityPath  = "/auth/me"
)

// Config holds the settings of an API.
type Config struct {
	Addr string
	// FastPath lets package fastpath serve connections that only push, pop and acknowledge.
	FastPath bool
	// PropagateTrace copies the trace context of a push or a transaction into the headers of its items.
	PropagateTrace bool
	// BodyTimeout and StallTimeout are passed to BodyReader and listener.Config.
	BodyTimeout, StallTimeout time.Duration
	// PopDefaults supplies the parameters that a pop omits.
	PopDefaults wire.PopDefaults
}

// Deps holds the dependencies of an API.
type Deps struct {
	Auth     *auth.Authenticator
	Sites    *crosssite.Guard // nil if callers need a token
	Origins  crosssite.Origins
	Gate     *entry.Gate
	Messages *core.Messages
	// PopMaintenance reports whether the operator has paused pops.
	PopMaintenance func() bool
	Dashboard      web.Dashboard // nil if it is switched off
	// Replies is the buffer pool for response bodies. If it is nil, they are allocated.
	Replies *deliver.BufferPool

	Log   *slog.Logger
	Meter metric.Meter
	// Tracers is nil when no spans are exported, so that tracing costs nothing.
	Tracers    trace.TracerProvider
	Propagator propagation.TextMapPropagator
}

// API is the broker's HTTP handler. Once its routes are added, it is safe for concurrent use.
type API struct {
	Config
	Deps
	Server *listener.Server

	echo       *echo.Echo
	routes     map[routeKey]*Route
	bodies     BodyReader
	pops       *lru.Cache[string, wire.Pop] // parsed pop queries, by query string
	metrics    *metrics
	warningLog *rate.Limiter
	outage     rate.Sometimes
}

// New builds an API with the routes of messages and of the caller's identity. Features add theirs.
func New(cfg Config, deps Deps) *API {
	a := &API{
		Config: cfg, Deps: deps, echo: echo.New(), routes: map[routeKey]*Route{}, bodies: BodyReader{Timeout: cfg.BodyTimeout},
		outage: rate.Sometimes{First: 1, Interval: outageLogInterval}, warningLog: rate.NewLimiter(rate.Every(warningLogInterval), warningLogBurst),
	}
	a.Server = listener.New(listener.Config{
		Addr: cfg.Addr, Handler: a, TakesFastPath: a.takesFastPath, StallTimeout: cfg.StallTimeout, Log: deps.Log, Meter: deps.Meter,
	})
	a.pops, _ = lru.New[string, wire.Pop](keptQueries) // it fails only for a size below 1
	a.metrics = newMetrics(deps.Meter, deps.Gate.Memory, a.Server)
	if deps.Tracers != nil {
		a.echo.Use(a.traced)
	}
	a.echo.Use(a.observe)
	a.addMessageRoutes()
	a.addAuthRoutes()
	a.Read("/openapi.yaml", entry.ReadPublic, Describe).Size = limits.Precharged
	return a
}

// ServeHTTP routes on the path as it was sent: an escaped slash inside a name
// must not separate segments. Names are decoded by the handlers, once.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.URL.RawPath = r.URL.EscapedPath()
	a.Server.CloseIfLeaving(w)
	if !a.Origins.ServeCORS(w, r) && !a.serveDashboard(w, r) {
		a.echo.ServeHTTP(w, r)
	}
}

// takesFastPath selects the per-message requests: pops, and pushes and acks, which run to
// completion even if their client disconnects.
func (a *API) takesFastPath(r *http.Request) bool {
	if r.Method == http.MethodGet {
		return a.FastPath && r.ContentLength == 0 && (strings.HasPrefix(r.URL.Path, PopPath) || r.URL.Path == EphemeralPath+"/pop")
	}
	switch r.URL.Path {
	case PushPath, AckPath, AckPath + "/batch", EphemeralPath + "/push", EphemeralPath + "/ack":
		return a.FastPath
	}
	return false
}

// serveDashboard responds if the request reads a file of the dashboard, and reports whether it did.
// The files hold no data, so they need no token, and other sites may link to them. Any other request is left to the router.
func (a *API) serveDashboard(w http.ResponseWriter, r *http.Request) bool {
	file := a.Dashboard[r.URL.RawPath]
	if file == nil || r.Method != http.MethodGet && r.Method != http.MethodHead || a.Sites.CheckHost(r) != nil {
		return false
	}
	listener.ExpectWrite(w, file.Size())
	file.ServeHTTP(w, r)
	return true
}

//go:embed openapi.yaml
var description []byte

// yamlType is the media type of RFC 9512.
const yamlType = "application/yaml"

// Describe responds with the OpenAPI description of every route.
func Describe(c *Exchange) error { return c.RespondAs(http.StatusOK, yamlType, description) }
