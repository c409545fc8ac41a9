package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/labstack/echo/v4"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
)

// outageLogInterval limits logging during a database outage, when every request fails in the same
// way.
const outageLogInterval = time.Second

// Paths of the push, pop and ack routes.
const (
	pushPath     = "/api/v1/push"
	popPath      = "/api/v1/pop"
	ackPath      = "/api/v1/ack"
	ackBatchPath = ackPath + "/batch"
)

// API is the broker's HTTP handler. It is safe for concurrent use.
type API struct {
	cfg     Config
	deps    Deps
	echo    *echo.Echo
	bodies  *bodies
	parking *parkedConns
	fast    *fastpath.Server
	slots   *managementSlots
	metrics *metrics
	routes  []Route
	rules   map[routeKey]*rule
	outage  rate.Sometimes
	began   time.Time
	leaving atomic.Bool // the broker is shutting down, so responses close their connections

	responses *responseMemory
	warnings  warnings
	pops      *lru.Cache[string, wire.Pop] // parsed pop queries, by query string
}

// New builds the API. It fails only if a metric instrument cannot be created.
func New(cfg Config, deps Deps) (*API, error) {
	if deps.QueueChanged == nil {
		deps.QueueChanged = func(uuid.UUID, string, bool) {}
	}
	if deps.FlagsChanged == nil {
		deps.FlagsChanged = func() {}
	}
	if deps.Connected == nil {
		deps.Connected = func() bool { return true }
	}
	a := &API{
		cfg: cfg, deps: deps, echo: echo.New(), bodies: newBodies(cfg), began: time.Now(), rules: map[routeKey]*rule{},
		outage: rate.Sometimes{First: 1, Interval: outageLogInterval}, slots: newManagementSlots(deps.Admit),
	}
	a.responses = newResponseMemory(cfg, deps.Replies.Budget())
	a.parking = newParkedConns(a)
	a.fast = a.newHTTPServer()
	var err error
	if a.pops, err = lru.New[string, wire.Pop](keptQueries); err != nil {
		return nil, fmt.Errorf("create the cache of pop queries: %w", err)
	}
	if a.warnings, err = newWarnings(deps.Meter); err != nil {
		return nil, err
	}
	if a.metrics, err = newMetrics(deps.Meter, a.bodies); err != nil {
		return nil, err
	}
	if err := countConnections(deps.Meter, a.fast); err != nil {
		return nil, err
	}
	if deps.Tracers != nil {
		a.echo.Use(a.traced)
	}
	a.echo.Use(a.observe)
	a.addRoutes()
	return a, nil
}

func (a *API) addRoutes() {
	a.route(http.MethodPost, pushPath, WriteOnly, a.push)
	// Pops do not serve HEAD, which would lease messages without delivering them.
	a.add(http.MethodGet, popPath, ReadWrite, a.popping(a.popDiscover))
	a.add(http.MethodGet, popPath+"/queue/:queue", ReadWrite, a.popping(a.popQueue))
	// A client that does not escape the slashes of a partition sends more segments.
	a.add(http.MethodGet, popPath+"/queue/:queue/partition/*", ReadWrite, a.popping(a.popPartition))
	a.route(http.MethodPost, fetchPath, ReadOnly, a.fetch)
	a.route(http.MethodPost, ackPath, ReadWrite, a.ack)
	a.route(http.MethodPost, ackBatchPath, ReadWrite, a.ackBatch)
	a.route(http.MethodPost, "/api/v1/lease/:leaseId/extend", ReadWrite, a.extend)
	a.route(http.MethodPost, "/api/v1/transaction", ReadWrite, a.transaction)

	a.route(http.MethodPost, "/api/v1/configure", ReadWrite, a.configure)
	a.addResourceRoutes()
	a.read("/api/v1/staging", ReadOnly, a.stagingBacklog)
	a.addAnalyticsRoutes()
	a.add(http.MethodDelete, "/api/v1/resources/queues/:queue", Admin, a.rejectingQuery(a.rejectingBody(a.deleteQueue)))
	a.add(http.MethodPost, "/api/v1/resources/queues/:queue/purge", Admin, a.rejectingQuery(a.purgeQueue))
	a.addBrowseRoutes()
	a.addDeadLetterRoutes()
	a.addTraceRoutes()
	a.addGroupRoutes()
	a.addHoldRoutes()
	a.addTimerRoutes()
	a.addScheduleRoutes()
	a.addKVRoutes()
	a.addStreamRoutes()
	a.addEphemeralRoutes()

	a.route(http.MethodPost, "/internal/api/notify", Admin, a.notify)
	a.read("/internal/api/shared-state/stats", Admin, a.meshStats)
	a.read("/internal/api/inter-instance/stats", Admin, a.meshStats)
	a.addModeRoutes()
	a.addAuthRoutes()

	a.read("/health", Public, a.health)
	a.read("/status", ReadOnly, a.status)
	a.read("/metrics", Public, a.counters)
	a.read("/metrics/prometheus", Public, a.prometheus)
	a.read("/openapi.yaml", Public, a.openapi)
}

func (a *API) addKVRoutes() {
	a.route(http.MethodPost, "/api/v1/kv", ReadWrite, a.kvBatch)
	// Never add a literal segment in the position of the key: it would hide the key with that name.
	a.addRead("/api/v1/kv/:ns/*", ReadOnly, a.kvGet)
	a.add(http.MethodPut, "/api/v1/kv/:ns/*", ReadWrite, a.kvPut)
	a.add(http.MethodDelete, "/api/v1/kv/:ns/*", ReadWrite, a.kvDelete)
	a.read("/api/v1/resources/kv/namespaces", ReadOnly, a.kvNamespaces)
	a.route(http.MethodPost, "/api/v1/resources/kv/list", ReadOnly, a.kvList)
	a.read("/api/v1/system/kv-timers", Admin, a.getSwitches)
	a.route(http.MethodPost, "/api/v1/system/kv-timers", Admin, a.setSwitches)
}

// ServeHTTP routes on the path as it was sent: an escaped slash inside a name
// must not separate segments. Names are decoded by the handlers, once.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.URL.RawPath = r.URL.EscapedPath()
	a.closeIfLeaving(w)
	if !a.serveDashboard(w, r) {
		a.echo.ServeHTTP(w, r)
	}
}

// takesFastPath selects the per-message requests: pops, and pushes and acks, which run to
// completion even if their client disconnects.
func (a *API) takesFastPath(r *http.Request) bool {
	if !a.cfg.FastPath {
		return false
	}
	if r.Method == http.MethodGet {
		return r.ContentLength == 0 && (strings.HasPrefix(r.URL.Path, popPath) || r.URL.Path == ephemeralPopPath)
	}
	return r.URL.Path == pushPath || r.URL.Path == ackPath || r.URL.Path == ackBatchPath ||
		r.URL.Path == ephemeralPushPath || r.URL.Path == ephemeralAckPath
}

// closeIfLeaving makes the response close its connection if the broker is shutting down.
func (a *API) closeIfLeaving(w http.ResponseWriter) {
	if a.leaving.Load() {
		w.Header().Set(echo.HeaderConnection, "close")
	}
}

// name decodes and checks a name in the path.
func name(c echo.Context, param, kind string) (string, error) {
	decoded, err := unescape(c.Param(param), kind)
	if err != nil {
		return "", err
	}
	if err := wire.CheckName(kind, decoded); err != nil {
		return "", err
	}
	return decoded, nil
}

func unescape(raw, kind string) (string, error) {
	decoded, err := url.PathUnescape(raw)
	if err != nil {
		return "", badRequest(fmt.Sprintf("bad %s in the path: %v", kind, err))
	}
	if len(decoded) > wire.MaxTextBytes {
		return "", badRequest(fmt.Sprintf("bad %s in the path: no text may have more than %d bytes", kind, wire.MaxTextBytes))
	}
	return decoded, nil
}

// withBody reads the request body and passes it to use. The bytes are valid until use returns.
func (a *API) withBody(c echo.Context, use func(body []byte) error) error {
	b, err := a.bodies.read(c.Response(), c.Request(), classOther)
	if err != nil {
		return err
	}
	defer b.release()
	return use(b.bytes())
}

// withItems is like withBody for a body that may hold very many items. It also reserves memory for
// them. use should call haveItems as soon as it knows their number.
func (a *API) withItems(c echo.Context, l requestClass, use func(b *body) error) error {
	b, err := a.bodies.read(c.Response(), c.Request(), l)
	if err != nil {
		return err
	}
	defer b.release()
	if a.cfg.PropagateTrace && l == classPush {
		b.trace = readTraceContext(c.Request().Header)
	}
	if err := b.expectItems(c.Request().Context()); err != nil {
		return err
	}
	return use(b)
}
