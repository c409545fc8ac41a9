package ephemeral

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/peers"
)

// Caller is the authenticated sender of a request.
type Caller struct {
	Tenant  uuid.UUID
	Subject string
}

// Service serves ephemeral queues. Its errors are *wire.EphemeralError. It is safe for concurrent use.
type Service struct {
	*core.Core
	cfg       config.Ephemeral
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

func newService(c *core.Core) *Service {
	cfg := c.Config.Ephemeral
	s := &Service{Core: c, cfg: cfg, gate: newGate(cfg, c.Store, c.Logger), declaring: semaphore.NewWeighted(1)}
	s.deletions.watches = map[memqueue.Key]*deletionWatch{}
	s.serving, s.stop = context.WithCancel(context.Background())
	s.queues = memqueue.New(memqueue.Config{
		MaxBytes: cfg.MaxBytes, Defaults: inForce(cfg, wire.EphemeralOptions{}), Idle: time.Duration(cfg.ImplicitIdleS) * time.Second,
		Owns: func(key memqueue.Key) bool { return s.owner(key).Self },
		Park: func() error { return s.park(ownerWaitBytes) }, Unpark: func() { s.unpark(ownerWaitBytes) },
	})
	s.observe(c.Meter("ephemeral"))
	return s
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
