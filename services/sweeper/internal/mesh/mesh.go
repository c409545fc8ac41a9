package mesh

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/hints"
	"github.com/queenmq/queen/pkg/lifecycle"
)

// Sweeper receives the hints. Its methods must not block.
type Sweeper interface {
	// Due reports that a timer is due at the given database time.
	Due(at time.Time)
	// Kick reports that a switch has changed.
	Kick()
}

// Deps are the dependencies of a Mesh.
type Deps struct {
	ServerID string
	// Installation identifies the database.
	Installation func(ctx context.Context) (uuid.UUID, error)
	Sweeper      Sweeper
	Log          *slog.Logger
	Meter        metric.Meter
}

// Mesh is this sweeper's membership in the pool. It is safe for concurrent use.
type Mesh struct {
	sweeper Sweeper
	pool    *hints.Pool
}

// New builds a Mesh. It listens only once its component starts, and never if no peers are
// configured.
func New(cfg hints.Config, deps Deps) (*Mesh, error) {
	m := &Mesh{sweeper: deps.Sweeper}
	var err error
	m.pool, err = hints.New(cfg, hints.Deps{
		ID: deps.ServerID, Role: hints.Sweeper, Installation: deps.Installation, Receive: m.receive, Log: deps.Log, Meter: deps.Meter,
	})
	if err != nil {
		return nil, fmt.Errorf("build the hint pool: %w", err)
	}
	return m, nil
}

// Component returns the lifecycle component that runs the mesh.
func (m *Mesh) Component() lifecycle.Component { return m.pool.Component() }

// Pushed sends the brokers a hint that a partition has count new messages. It never blocks.
func (m *Mesh) Pushed(tenant uuid.UUID, queue, partition string, count int) {
	m.pool.Send(hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: queue, Partition: partition, Count: count})
}

// receive passes on the hints that concern a sweeper and ignores the others.
func (m *Mesh) receive(h hints.Hint) {
	switch h.Kind {
	case hints.TimerDue:
		m.sweeper.Due(h.At)
	case hints.FlagsChanged:
		m.sweeper.Kick()
	}
}
