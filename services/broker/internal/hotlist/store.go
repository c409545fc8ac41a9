package hotlist

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// DB is the Store of a broker.
type DB struct {
	*store.Store
	Pool *pgdb.DB
}

// PendingRings implements Store (log_hotlist_pending_v1).
func (db DB) PendingRings(ctx context.Context, rings []store.HotlistRing, partitions int) (positions []int, err error) {
	var tenants []uuid.UUID
	var queues, groups []string
	for _, r := range rings {
		tenants, queues, groups = append(tenants, r.Tenant), append(queues, r.Queue), append(groups, r.Group)
	}
	err = sqlcall.ForAll(db.Pool).Row(ctx, "rescan small queues", `SELECT queen.log_hotlist_pending_v1($1, $2, $3, $4)`, []any{tenants, queues, groups, partitions}, &positions)
	return positions, err
}
