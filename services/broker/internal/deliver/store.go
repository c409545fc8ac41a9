package deliver

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// probeQueries has, for the routes that name no partition, a statement that probes many targets. The arrays are those
// of their tenants, groups, queues, namespaces and tasks.
var probeQueries = [routes]string{
	Wildcard: probeEach + `queen.log_probe_queue_v1(t.queue, t.grp, t.tenant) AS p ORDER BY t.n`,
	Discover: probeEach + `queen.log_probe_discovery_v1(t.namespace, t.task, t.grp, t.tenant) AS p ORDER BY t.n`,
}

const probeEach = `SELECT p.r_pending, p.r_held, COALESCE(p.r_due_us, 0) * interval '1 microsecond'
	FROM unnest($1::uuid[], $2::text[], $3::text[], $4::text[], $5::text[]) WITH ORDINALITY AS t (tenant, grp, queue, namespace, task, n)
	CROSS JOIN LATERAL `

// DB is the Store of a broker.
type DB struct {
	*store.Store
	Pool *pgdb.DB
}

// Probe implements Store.
func (db DB) Probe(ctx context.Context, route Route, targets []store.PollTarget) ([]store.Probe, error) {
	var tenants []uuid.UUID
	var groups, queues, namespaces, tasks []string
	for _, t := range targets {
		tenants, groups, queues = append(tenants, t.Tenant), append(groups, t.Group), append(queues, t.Queue)
		namespaces, tasks = append(namespaces, t.Namespace), append(tasks, t.Task)
	}
	return sqlcall.Rows[store.Probe](ctx, sqlcall.ForAll(db.Pool), "probe "+route.String(), probeQueries[route], tenants, groups, queues, namespaces, tasks)
}
