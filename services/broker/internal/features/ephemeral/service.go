package ephemeral

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
)

// Config holds the limits of ephemeral queues on this broker.
type Config struct {
	MaxBytes int64
	// QueueMaxBytes and QueueMaxLength are both the defaults and the ceilings of the options.
	QueueMaxBytes            int64
	QueueMaxLength           int
	LeaseSeconds, RetryLimit int
	Idle                     time.Duration
	// RequireGrant rejects tenants without a quota row, except the default one if ExemptDefault is set.
	RequireGrant, ExemptDefault bool
	Rate, Burst                 int // pushed messages of each tenant
	// ParkedPopBytes is the memory that one place of Parking stands for.
	ParkedPopBytes int64
}

// Store is the part of the store that ephemeral queues need.
type Store interface {
	limits.FlagStore
	DeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage) (store.RawJSON, error)
	EphemeralOptions(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error)
	UndeclareEphemeral(ctx context.Context, tenant uuid.UUID, queue string) (bool, error)
	EphemeralDeclarations(ctx context.Context, after store.EphemeralPosition, limit int) ([]store.EphemeralDeclaration, store.EphemeralPosition, error)
	EphemeralQuotas(ctx context.Context, tenants int) ([]store.EphemeralQuota, error)
}

// Parking is the limit on waiting pops, which durable queues share.
type Parking interface {
	CountAsParked(n int) bool
	UncountAsParked(n int)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Store   Store
	Cluster *peers.Cluster
	Parking Parking
	// Suspensions ends the waiting pops of a suspended tenant. It may be nil.
	Suspensions *limits.Suspensions
	// Replies lends the buffers of pops.
	Replies *deliver.BufferPool
	Meter   metric.Meter
	Logger  *slog.Logger
}

// Caller is the authenticated sender of a request.
type Caller struct {
	Tenant  uuid.UUID
	Subject string
}

// Service serves ephemeral queues. Its errors are *wire.EphemeralError. It is safe for concurrent use.
type Service struct {
	Deps
	cfg       Config
	queues    *memqueue.Store
	gate      *gate
	forwarded atomic.Int64
	deletions deletions
	// declaring is held from reading a declaration until it is applied, so that an older one cannot
	// replace a newer one.
	declaring *semaphore.Weighted
	reloaded  atomic.Pointer[time.Time] // when the declarations were last read; nil if they are due

	serving context.Context // ends with Leave
	stop    context.CancelFunc
}

// New builds a Service. It fails only when an instrument cannot be created.
func New(cfg Config, deps Deps) (*Service, error) {
	s := &Service{Deps: deps, cfg: cfg, declaring: semaphore.NewWeighted(1)}
	s.deletions.watches = map[memqueue.Key]*deletionWatch{}
	s.serving, s.stop = context.WithCancel(context.Background())
	s.queues = memqueue.New(memqueue.Config{
		MaxBytes: cfg.MaxBytes, Defaults: cfg.inForce(wire.EphemeralOptions{}), Idle: cfg.Idle,
		Owns: func(key memqueue.Key) bool { return s.owner(key).Self },
		Park: func() error { return s.park(ownerWaitBytes) }, Unpark: func() { s.unpark(ownerWaitBytes) },
	})
	var err error
	if s.gate, err = newGate(cfg, deps.Store, deps.Logger); err != nil {
		return nil, err
	}
	if err := s.observe(); err != nil {
		return nil, fmt.Errorf("create the metrics of ephemeral queues: %w", err)
	}
	return s, nil
}

func (s *Service) owner(key memqueue.Key) *peers.Member {
	return s.Cluster.Owner(key.Tenant, key.Queue)
}

// Component returns the lifecycle component, which must start after the mesh and before the client
// listener.
func (s *Service) Component() lifecycle.Component {
	return lifecycle.Component{Name: "ephemeral queues", Start: s.start, Run: s.run, Stop: func(ctx context.Context) error {
		s.Cluster.Close(ctx)
		return nil
	}}
}

// start reads the stored state before this broker takes over any queue. A failure does not keep the
// broker from serving durable queues, and run tries again.
func (s *Service) start(ctx context.Context) error {
	for _, read := range []func(context.Context) error{s.gate.readSwitch, s.gate.readGrants, s.reload} {
		if err := read(ctx); err != nil && ctx.Err() == nil {
			s.Logger.WarnContext(ctx, "the settings of ephemeral queues cannot be loaded", logging.Err(err))
		}
	}
	s.Cluster.Handle(protocol, s.serveCall)
	s.Cluster.Join(ctx)
	return nil
}

func (s *Service) run(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { s.queues.Run(ctx) })
	loops.Go(func() { _ = s.gate.switches.Run(ctx) })
	for _, loop := range []lifecycle.Loop{
		{Name: "ephemeral grants", Interval: grantsInterval, RunOnce: s.gate.readGrants, Log: s.Logger},
		{Name: "ephemeral declarations", Interval: time.Second, RunOnce: s.reloadIfDue, Log: s.Logger},
	} {
		loops.Go(func() {
			lifecycle.Sleep(ctx, grantsInterval) // start has just read them
			_ = loop.Run(ctx)
		})
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.Cluster.Changed():
		}
		if wiped := s.queues.Disown(); wiped > 0 {
			s.Logger.InfoContext(ctx, "ephemeral queues moved to other brokers and were emptied", slog.Int(logging.KeyQueues, wiped))
		}
	}
}

// Leave hands the queues to the other brokers, and ends the waiting pops of this broker's clients
// with an empty response.
func (s *Service) Leave() {
	s.Cluster.Leave()
	s.stop()
}

// DeleteTenants removes the queues of some tenants from this broker.
func (s *Service) DeleteTenants(tenants map[uuid.UUID]bool) { s.queues.DeleteTenants(tenants) }
