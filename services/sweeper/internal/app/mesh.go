package app

import (
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/hints"
)

// loop receives the hints that concern a sweeper. Its methods must not block.
type loop interface {
	// Due reports that a timer is due at the given database time.
	Due(at time.Time)
	// Kick reports that a switch has changed.
	Kick()
}

// mesh is this sweeper's membership in the hint pool. A lost hint needs no recovery: the sweeper probes
// the database every second, and brokers poll while pops are waiting (invariant lost-hints).
type mesh struct{ *hints.Pool }

// newMesh joins the pool only once its component starts, and never if no peers are configured.
func newMesh(cfg hints.Config, deps hints.Deps, to loop) (mesh, error) {
	deps.Role = hints.Sweeper
	deps.Receive = func(h hints.Hint) {
		switch h.Kind {
		case hints.TimerDue:
			to.Due(h.At)
		case hints.FlagsChanged:
			to.Kick()
		}
	}
	pool, err := hints.New(cfg, deps)
	if err != nil {
		return mesh{}, fmt.Errorf("build the hint pool: %w", err)
	}
	return mesh{pool}, nil
}

// pushed sends the brokers a hint that a partition has count new messages. It never blocks.
func (m mesh) pushed(tenant uuid.UUID, queue, partition string, count int) {
	m.Send(hints.Hint{Kind: hints.Pushed, Tenant: tenant, Queue: queue, Partition: partition, Count: count})
}
