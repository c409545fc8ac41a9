// Package routes holds the handlers of the HTTP API, in one file for each area. A handler parses its
// request with pkg/wire, makes one call to the engine or the store, and renders the result.
package routes

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/messages"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/features/findings"
	"github.com/queenmq/queen/services/broker/internal/features/spool"
	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/broker/internal/features/tenants"
	"github.com/queenmq/queen/services/broker/internal/features/timers"
	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

const fetchSafeFloorDefault = 30 * time.Second

// Config holds the settings of the routes.
type Config struct {
	Version string
	// FetchSafeFloor is how old a change to a partition must be to count as settled when the start
	// times of other sessions' transactions are not visible (default 30 s).
	FetchSafeFloor time.Duration
	// PropagateTrace copies the trace context of a push or a transaction into the headers of its items.
	PropagateTrace bool
}

// Deps holds what the handlers call.
type Deps struct {
	Messages  *messages.Service
	Admin     *admin.Service
	Keys      Keys
	Timers    Timers
	Schedules *timers.Schedules
	Webhooks  *webhooks.Admin
	Streams   *streams.Service
	Ephemeral *ephemeral.Service
	Traces    Traces
	Tenants   *tenants.Service
	// Notify is called when another process reports that it wrote messages. The partition is empty
	// if it is unknown.
	Notify func(tenant uuid.UUID, queue, partition string)

	// The rest is only read.
	Store       *store.Store
	Queues      Queues
	Groups      Groups
	DeadLetters DeadLetters
	Analytics   Analytics
	Browser     Browser
	GroupList   *admin.GroupList
	Holds       *admin.Holds
	Findings    *findings.Service
	Modes       Modes
	Switches    *limits.Quotas
	Spool       *spool.Spool // nil without one
	Database    Database
	DigestKeys  *entry.DigestKeys
	MeshStats   func() any // ready for JSON encoding
	Prometheus  http.Handler
}

// api is the receiver of the handlers.
type api struct {
	*httpapi.API
	Config
	Deps
	began  time.Time
	pushed atomic.Int64 // messages since then
}

// Add registers all routes.
func Add(to *httpapi.API, cfg Config, deps Deps) {
	a := &api{API: to, Config: cfg, Deps: deps, began: time.Now()}
	a.addMessageRoutes()
	a.addQueueRoutes()
	a.addResourceRoutes()
	a.addPageRoutes()
	a.addAnalyticsRoutes()
	a.addBrowseRoutes()
	a.addDeadLetterRoutes()
	a.addTraceRoutes()
	a.addGroupRoutes()
	a.addCursorRoutes()
	a.addTimerRoutes()
	a.addScheduleRoutes()
	a.addWebhookRoutes()
	a.addKVRoutes()
	a.addStreamRoutes()
	a.addEphemeralRoutes()
	a.addInternalRoutes()
	a.addModeRoutes()
	a.addTenantRoutes()
	a.addAuthRoutes()
	a.addHealthRoutes()
	a.addFindingRoutes()
	a.read("/openapi.yaml", entry.ReadPublic, httpapi.Describe).Size = limits.Precharged
}

func (a *api) addMessageRoutes() {
	a.route(http.MethodPost, httpapi.PushPath, entry.Push, a.push)
	// Pops do not serve HEAD, which would lease messages without delivering them.
	a.Add(http.MethodGet, httpapi.PopPath, entry.Pop, a.popping(a.popDiscover)).Size = limits.Precharged
	a.Add(http.MethodGet, httpapi.PopPath+"/queue/:queue", entry.Pop, a.popping(a.popQueue)).Size = limits.Precharged
	// A client that does not escape the slashes of a partition sends more segments.
	a.Add(http.MethodGet, httpapi.PopPath+"/queue/:queue/partition/*", entry.Pop, a.popping(a.popPartition)).Size = limits.Precharged
	a.route(http.MethodPost, httpapi.FetchPath, entry.Read, a.fetch).Size = limits.Precharged
	a.route(http.MethodPost, httpapi.AckPath, entry.Ack, a.ack)
	a.route(http.MethodPost, httpapi.AckPath+"/batch", entry.Ack, a.ackBatch)
	a.route(http.MethodPost, "/api/v1/lease/:leaseId/extend", entry.Extend, a.extend)
	a.route(http.MethodPost, "/api/v1/leases/check", entry.CheckLeases, a.checkLeases)
	a.route(http.MethodPost, "/api/v1/leases/isolate", entry.Isolate, a.isolateLease)
	a.route(http.MethodPost, "/api/v1/transaction", entry.Transact, a.transaction)
}

// route adds a route without parameters.
func (a *api) route(method, path string, op *entry.Operation, h httpapi.Handler) *httpapi.Route {
	return a.Add(method, path, op, ignoringQuery(h))
}

// read adds a GET route that has no parameters and no side effects.
func (a *api) read(path string, op *entry.Operation, h httpapi.Handler) *httpapi.Route {
	return a.AddRead(path, op, ignoringQuery(h))
}

// readWith is read for a route with parameters.
func (a *api) readWith(path string, op *entry.Operation, names *wire.Names, h queryHandler) *httpapi.Route {
	return a.AddRead(path, op, withQuery(names, h))
}
