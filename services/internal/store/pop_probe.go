package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// PopEstimate counts, up to limit, the messages that one wildcard pop could take now from the
// given number of partitions (0: all) (log_pop_estimate_v1).
func (s *Store) PopEstimate(ctx context.Context, tenant uuid.UUID, queue, group string, partitions, limit int) (n int, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "estimate pop", `SELECT queen.log_pop_estimate_v1($1, $2, $3, $4, $5)`,
		[]any{queue, group, partitions, limit, tenant}, &n)
	return n, err
}

// PartitionHasPending reports whether a pop of the partition may find messages
// (log_partition_has_pending_v1). It can return a false positive.
func (s *Store) PartitionHasPending(ctx context.Context, tenant uuid.UUID, queue, partition, group string) (pending bool, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "probe partition", `SELECT queen.log_partition_has_pending_v1($1, $2, $3, $4)`,
		[]any{queue, partition, group, tenant}, &pending)
	return pending, err
}

// DiscoverHasPending is PartitionHasPending for the queues that carry the labels
// (log_discover_has_pending_v1).
func (s *Store) DiscoverHasPending(ctx context.Context, tenant uuid.UUID, namespace, task, group string) (pending bool, err error) {
	err = sqlcall.For(s.db, tenant).Row(ctx, "probe discovery", `SELECT queen.log_discover_has_pending_v1($1, $2, $3, $4)`,
		[]any{namespace, task, group, tenant}, &pending)
	return pending, err
}

// Probe tells a waiting pop whether and when a claim is worth trying.
type Probe struct {
	// Pending means that a claim may find messages now.
	Pending bool
	// Held means that all that the pop waits for is held, so that writes make no difference.
	Held bool
	// Due is the time until a hold ends, or 0 if none ends soon.
	Due time.Duration
}

const probeColumns = `r_pending, r_held, COALESCE(r_due_us, 0) * interval '1 microsecond'`

// ProbePartitions returns a probe for each key (log_probe_partitions_v1). That of a partition that
// does not exist is zero.
func (s *Store) ProbePartitions(ctx context.Context, keys []LaneGroup) ([]Probe, error) {
	tenants, queues, partitions, groups := keyColumns(keys)
	probes := make([]Probe, len(keys))
	err := sqlcall.For(s.db, tenants...).Do(ctx, "probe partitions", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_ord - 1, `+probeColumns+` FROM queen.log_probe_partitions_v1($1, $2, $3, $4)`,
			tenants, queues, partitions, groups)
		if err != nil {
			return err
		}
		var i int
		var p Probe
		_, err = pgx.ForEachRow(rows, []any{&i, &p.Pending, &p.Held, &p.Due}, func() error { probes[i] = p; return nil })
		return err
	})
	if err != nil {
		return nil, err
	}
	return probes, nil
}

func keyColumns(keys []LaneGroup) (tenants []uuid.UUID, queues, partitions, groups []string) {
	tenants, queues = make([]uuid.UUID, len(keys)), make([]string, len(keys))
	partitions, groups = make([]string, len(keys)), make([]string, len(keys))
	for i, l := range keys {
		tenants[i], queues[i], partitions[i], groups[i] = l.Tenant, l.Queue, l.Partition, l.Group
	}
	return tenants, queues, partitions, groups
}
