package signal

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	writesQuery = `SELECT r_tenant, COALESCE(r_queue, ''), array_remove(r_partitions, NULL) FROM queen.log_changes_v1($1, $2, $3, $4)`
	waitsQuery  = ` UNION ALL SELECT r_tenant, r_queue, NULL FROM queen.log_ending_waits_v1($1)`
)

// DB is the ChangeStore of a broker.
type DB struct{ Pool *pgdb.DB }

// Changes implements ChangeStore.
func (db DB) Changes(ctx context.Context, q Question) (changes []Change, err error) {
	ids, offsets := make([]uuid.UUID, 0, len(q.Known)), make([]int64, 0, len(q.Known))
	for _, k := range q.Known {
		ids, offsets = append(ids, k.PartitionID), append(offsets, k.LastOffset)
	}
	query := writesQuery
	if q.Waits {
		query += waitsQuery
	}
	err = sqlcall.ForAll(db.Pool).Do(ctx, "poll for changes", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, query, q.Window, ids, offsets, q.Names)
		if err != nil {
			return err
		}
		changes, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (c Change, err error) {
			var tenant *uuid.UUID
			if err = row.Scan(&tenant, &c.Queue, &c.Partitions); tenant != nil {
				c.Tenant = *tenant
			}
			return c, err
		})
		return err
	})
	return changes, err
}
