package core

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

type queueOfID struct {
	ID               uuid.UUID
	Queue, Partition string
}

// queuesOf is entry.Gate.QueuesOf. A partition that this broker has recently seen needs no call, which covers most acks.
func (c *Core) queuesOf(ctx context.Context, tenant uuid.UUID, ids []uuid.UUID) (map[uuid.UUID]string, error) {
	names := map[uuid.UUID]string{}
	var unknown []uuid.UUID
	for _, id := range ids {
		if p, ok := c.Partitions.Get(id); ok && p.Tenant == tenant && p.Queue != "" {
			names[id] = p.Queue
		} else {
			unknown = append(unknown, id)
		}
	}
	if len(unknown) == 0 {
		return names, nil
	}
	release, err := c.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer release()
	var found []queueOfID
	err = dbcall.RetryRead(ctx, time.Now().Add(settle.DeadlineDefault), func(ctx context.Context) (err error) {
		found, err = sqlcall.Rows[queueOfID](ctx, sqlcall.For(c.DB.DB, tenant), "find the queues of ids",
			`SELECT r_id, r_queue, r_partition FROM queen.queues_of_ids_v1($1, $2)`, tenant, unknown)
		return err
	})
	for _, f := range found {
		if names[f.ID] = f.Queue; f.Partition != "" {
			c.Partitions.Put(f.ID, queues.Partition{Tenant: tenant, Queue: f.Queue, Partition: f.Partition})
		}
	}
	return names, dbcall.Failed("queue lookup", err)
}
