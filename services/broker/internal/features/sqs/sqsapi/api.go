package sqsapi

import (
	"context"
	"log/slog"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/internal/crosssite"
	"github.com/queenmq/queen/services/internal/store"
)

// Engine is the part of *sqs.Service that serves requests.
type Engine interface {
	CreateQueue(ctx context.Context, call *entry.Call, name string, attributes, tags map[string]string) error
	FindQueue(ctx context.Context, call *entry.Call, name string) error
	ListQueues(ctx context.Context, call *entry.Call, prefix string, page sqs.Page) (names []string, next string, err error)
	ListSourceQueues(ctx context.Context, call *entry.Call, queue string, page sqs.Page) (names []string, next string, err error)
	DeleteQueue(ctx context.Context, call *entry.Call, queue string) error
	PurgeQueue(ctx context.Context, call *entry.Call, queue string) error
	Attributes(ctx context.Context, call *entry.Call, queue string, names []string) (map[string]string, error)
	SetAttributes(ctx context.Context, call *entry.Call, queue string, attributes map[string]string) error
	Tag(ctx context.Context, call *entry.Call, queue string, tags map[string]string) error
	Untag(ctx context.Context, call *entry.Call, queue string, keys []string) error
	Tags(ctx context.Context, call *entry.Call, queue string) (map[string]string, error)
	AddPermission(ctx context.Context, call *entry.Call, queue, label string, accounts, actions []string) error
	RemovePermission(ctx context.Context, call *entry.Call, queue, label string) error

	Send(ctx context.Context, call *entry.Call, queue string, message sqs.Outgoing) (sqs.Sent, error)
	SendBatch(ctx context.Context, call *entry.Call, queue string, messages []sqs.Outgoing) ([]sqs.Sent, error)
	Receive(ctx context.Context, call *entry.Call, queue string, request sqs.ReceiveRequest) ([]sqs.Received, error)
	Delete(ctx context.Context, call *entry.Call, queue string, handles []string) ([]error, error)
	ChangeVisibility(ctx context.Context, call *entry.Call, queue string, changes []sqs.VisibilityChange) ([]error, error)

	StartMove(ctx context.Context, call *entry.Call, request sqs.MoveRequest) (handle string, err error)
	CancelMove(ctx context.Context, call *entry.Call, handle string) (moved int64, err error)
	MoveTasks(ctx context.Context, call *entry.Call, sourceARN string, maxResults *int) ([]sqs.MoveTask, error)
}

// Config holds the settings of an API.
type Config struct {
	Addr string
	// Origin begins every queue URL. If it is empty, the origin of the request does.
	Origin string
	// FastPath lets package fastpath serve the connections.
	FastPath bool
}

// Deps holds the dependencies of an API.
type Deps struct {
	Engine Engine
	Gate   *entry.Gate
	// Keys is nil if signatures are not checked. Every caller is then an admin of the default tenant.
	Keys *Keys
	// Sites keeps web pages away if there are no keys.
	Sites *crosssite.Guard

	Log   *slog.Logger
	Meter metric.Meter
	// Tracer is nil when no spans are exported, so that tracing costs nothing.
	Tracer     trace.Tracer
	Propagator propagation.TextMapPropagator
}

// API is the handler of the SQS port. It is safe for concurrent use.
type API struct {
	Deps
	Server *listener.Server

	origin    string
	anonymous *entry.Caller
	bodies    httpapi.BodyReader
	metrics   *metrics
	outage    rate.Sometimes
}

// New builds an API.
func New(cfg Config, deps Deps) *API {
	a := &API{
		Deps: deps, origin: strings.TrimSuffix(cfg.Origin, "/"), anonymous: &entry.Caller{Roles: entry.Admin, Tenant: store.DefaultTenant()},
		outage: rate.Sometimes{First: 1, Interval: outageLogInterval}, metrics: newMetrics(deps.Meter),
	}
	a.Server = listener.New(listener.Config{
		Addr: cfg.Addr, PortVariable: "QUEEN_SQS_PORT", Handler: a, TakesFastPath: func(*http.Request) bool { return cfg.FastPath },
		Log: deps.Log, Meter: deps.Meter,
	})
	return a
}

// Build returns the API of a broker, whose listener shares the TLS settings of main.
func Build(c *core.Core, engine *sqs.Service, main *listener.Server) (_ *API, err error) {
	cfg := c.Config
	deps := Deps{Engine: engine, Gate: c.Gate, Sites: cfg.SQSGuard(), Log: c.Logger, Meter: c.Meter("sqsapi"), Propagator: c.Telemetry.Propagator}
	if c.Telemetry.Tracing {
		deps.Tracer = c.Telemetry.Tracers.Tracer(traceScope)
	}
	if cfg.SQS.KeysFile != "" {
		if deps.Keys, err = LoadKeys(cfg.SQS.KeysFile, cfg.Security.Tenancy(), c.Logger); err != nil {
			return nil, err
		}
	}
	a := New(Config{Addr: cfg.SQSAddr(), Origin: cfg.SQS.URL, FastPath: true}, deps)
	a.Server.ShareTLS(main)
	return a, nil
}
