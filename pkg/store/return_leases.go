package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// ReturnedLease names a cursor whose lease ReturnLeases has ended.
type ReturnedLease struct {
	Tenant           uuid.UUID
	Queue, Partition string
	PartitionID      uuid.UUID
	Group            string
}

// ReturnLeases ends leases whose messages reached no consumer, so that their next delivery has the same
// attempt number (log_return_leases_v1). leases maps lease ids to their cursors. A lease without cursors
// costs a search like FindLeases. The call is safe to repeat.
func (s *Store) ReturnLeases(ctx context.Context, leases map[string][]CursorKey) (returned []ReturnedLease, err error) {
	var workers, groups, lost []string
	var partitions []uuid.UUID
	for worker, cursors := range leases {
		if len(cursors) == 0 {
			lost = append(lost, worker)
		}
		for _, c := range cursors {
			workers, partitions, groups = append(workers, worker), append(partitions, c.PartitionID), append(groups, c.Group)
		}
	}
	err = s.db.Do(ctx, "return leases", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.log_return_leases_v1($1, $2, $3, $4)`, workers, partitions, groups, lost)
		if err == nil {
			returned, err = pgx.CollectRows(rows, pgx.RowToStructByPos[ReturnedLease])
		}
		return err
	})
	return returned, err
}
