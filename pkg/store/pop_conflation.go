package store

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
)

// Conflation holds what a pop asks for, and receives the policy of its group.
type Conflation struct {
	// Asked is the policy that the pop stores if it is the group's first on a queue.
	Asked bool
	// MaxPartitions replaces Pop.MaxPartitions if the group conflates.
	MaxPartitions int
	// Any and All report whether the group conflates on any and on all of the pop's queues. They
	// differ only for PopDiscover.
	Any, All bool
}

// popScope names the queues of a pop: one queue, or those with the labels if queue is nil.
type popScope struct {
	queue           *string
	namespace, task string
	// storePolicy is set for a call that does not register the group, which would store the policy.
	storePolicy bool
}

const popConflation = `SELECT r_any, r_all FROM queen.log_pop_conflation_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`

func (in popScope) conflationArgs(p *Pop) []any {
	c := p.Conflation
	return []any{p.Tenant, p.Group, in.queue, in.namespace, in.task, c.Asked, in.storePolicy, p.AutoAck, p.MaxPartitions, c.MaxPartitions}
}

// ResolveConflation fills in the policy of a group on a queue without popping
// (log_pop_conflation_v1). It stores c.Asked if the group has no policy yet.
func (s *Store) ResolveConflation(ctx context.Context, tenant uuid.UUID, queue, group string, autoAck bool, c *Conflation) error {
	args := popScope{queue: &queue, storePolicy: true}.conflationArgs(&Pop{Tenant: tenant, Group: group, AutoAck: autoAck, Conflation: c})
	return s.of(tenant).scanOne(ctx, "resolve conflation", popConflation, args, &c.Any, &c.All)
}

// AutoAckConflates reports whether the database rejected an autoAck pop because its group
// conflates. Nothing was claimed.
func AutoAckConflates(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "QP002"
}
