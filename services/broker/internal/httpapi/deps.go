package httpapi

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/ephemeral"
	"github.com/queenmq/queen/services/broker/internal/engine/grouplist"
	"github.com/queenmq/queen/services/broker/internal/engine/kv"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
	"github.com/queenmq/queen/services/broker/internal/engine/spool"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/limits/quota"
	"github.com/queenmq/queen/services/broker/web"
)

// Pusher stores messages. It must not read the items' payloads after it returns, because the next
// request reuses their buffer. It returns results along with push.ErrHeld and push.ErrUnavailable.
type Pusher interface {
	Push(ctx context.Context, tenant uuid.UUID, producerSub string, items []wire.PushItem) ([]wire.PushResult, error)
}

// Popper serves pops. A nil result means that there is nothing to deliver.
type Popper interface {
	Pop(ctx context.Context, req pop.Request) (*pop.Result, error)
}

// Parker is a Popper whose waiting pops need no goroutine. Begin returns either the response or a
// handle to the waiting pop.
type Parker interface {
	Begin(ctx context.Context, req pop.Request) (*pop.Result, *pop.Parked, error)
}

// Acker acknowledges delivered messages and extends leases.
type Acker interface {
	Ack(ctx context.Context, tenant uuid.UUID, req wire.AckRequest) ([]wire.AckResult, error)
	Extend(ctx context.Context, tenant uuid.UUID, leaseID string, seconds int) (wire.ExtendResult, error)
}

// Transactor runs transactions. Like a Pusher, it must not read payloads after it returns.
type Transactor interface {
	Run(ctx context.Context, tenant uuid.UUID, producerSub string, req wire.TxRequest) (wire.TxResponse, error)
}

// Keys runs operations on keys. Its errors are *wire.Refusal.
type Keys interface {
	Apply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (kv.Outcome, error)
	List(ctx context.Context, tenant uuid.UUID, p store.KVPage) (store.RawJSON, error)
	Namespaces(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error)
}

// Switches gives access to the operator's switches for keys and timers, and to a summary of the
// quotas.
type Switches interface {
	Switches() store.KVSwitches
	RefreshSwitches(ctx context.Context) store.KVSwitches
	SetSwitches(ctx context.Context, c store.KVSwitchChange) (mirrored bool)
	Summary() quota.Summary
}

// Store is the part of the store behind the management routes.
type Store interface {
	Configure(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage, merge bool) (store.RawJSON, error)
	DeleteQueue(ctx context.Context, tenant uuid.UUID, queue string) (store.RawJSON, error)
	ListQueues(ctx context.Context, tenant uuid.UUID, cached bool) (store.RawJSON, error)
	GetQueue(ctx context.Context, tenant uuid.UUID, queue string) (store.RawJSON, error)
}

// Database is the connection pool, as GET /health and GET /metrics use it.
type Database interface {
	Health(ctx context.Context) error
	Stat() pgdb.Stat
}

// Deps holds the dependencies of an API.
type Deps struct {
	Auth          *auth.Authenticator
	Push          Pusher
	Pop           Popper
	Fetch         Fetcher
	Ack           Acker
	Transaction   Transactor
	Streams       Streams
	Keys          Keys
	Switches      Switches
	Modes         Modes
	Spool         *spool.Spool // nil without one
	Timers        Timers
	Schedules     Schedules
	ScheduleLists ScheduleLists
	Ephemeral     *ephemeral.Service
	Store         Store
	TimerOverview TimerOverview
	Staging       Staging
	Browser       Browser
	DeadLetters   DeadLetters
	Mover         Mover
	Purger        Purger
	Traces        Traces
	Groups        Groups
	GroupList     *grouplist.List
	GroupListener GroupListener
	Pauses        Pauses
	Holds         Holds
	Analytics     Analytics
	Database      Database
	Dashboard     web.Dashboard // nil if it is switched off
	// Connected reports whether the broker has reached its database since it started. Until then it
	// serves only what a spool can. It may be nil.
	Connected func() bool
	// Admit waits until a management call may use the database, and returns a function that
	// releases the slot. If Admit is nil, calls are admitted at once.
	Admit func(ctx context.Context) (release func(), err error)
	// QueueChanged is called after a queue is configured or deleted. It may be nil.
	QueueChanged func(tenant uuid.UUID, queue string, deleted bool)
	// FlagsChanged is called after a switch or a maintenance mode changes. It may be nil.
	FlagsChanged func()
	// Notify is called when another process reports that it wrote messages. The partition is empty
	// if it is unknown.
	Notify func(tenant uuid.UUID, queue, partition string)
	// MeshStats returns the statistics of the mesh, ready for JSON encoding.
	MeshStats func() any
	// Replies is the buffer pool for response bodies. If it is nil, they are allocated.
	Replies *pop.BufferPool

	Log        *slog.Logger
	Meter      metric.Meter
	Prometheus http.Handler
	// Tracers is nil when no spans are exported, so that tracing costs nothing.
	Tracers    trace.TracerProvider
	Propagator propagation.TextMapPropagator
}

// Config holds the settings and limits of an API.
type Config struct {
	// FastPath lets package fastpath serve connections that only push, pop and acknowledge.
	FastPath     bool
	Version      string
	MaxBodyBytes int64 // of one request body
	// MaxInflightBytes limits the total size of the bodies being processed.
	MaxInflightBytes int64
	// MaxItemBytes limits the memory reserved for their items (default MaxInflightBytes).
	MaxItemBytes int64
	// MaxWaiting is how many requests may wait for memory (default 4096). It applies once to pushes
	// and transactions, and once to all other requests.
	MaxWaiting int
	// InflightWait is how long a request waits for its share of MaxInflightBytes
	// (default 10 s).
	InflightWait time.Duration
	// BodyTimeout is how long a client may pause while it sends a body, in addition to the transfer
	// time at the slowest accepted rate (default 30 s).
	BodyTimeout time.Duration
	// ResponseWait is how long a request waits for the memory of its response (default 15 s).
	ResponseWait time.Duration
	// StallTimeout is how long a client may stop reading a response while other requests wait for
	// memory (default 3 s).
	StallTimeout time.Duration
	// MaxKVValueBytes and MaxKVReadBytes are the limits on one value, and on the values in one response.
	MaxKVValueBytes, MaxKVReadBytes int64
	// FetchSafeFloor is how old a change to a partition must be to count as settled when the start
	// times of other sessions' transactions are not visible (default 30 s).
	FetchSafeFloor time.Duration
	// PropagateTrace copies the trace context of a push or a transaction into the headers of its items.
	PropagateTrace bool
	// PopDefaults supplies the parameters that a pop omits.
	PopDefaults wire.PopDefaults
}

// Defaults of Config.
const (
	MaxWaitingDefault   = 4096
	InflightWaitDefault = 10 * time.Second
	StallTimeoutDefault = 3 * time.Second
	BodyTimeoutDefault  = 30 * time.Second

	FetchSafeFloorDefault = 30 * time.Second
)
