package procedures_test

import (
	"context"
	"encoding/json"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file calls the procedures that have no method, such as those kept from the original Queen.

func (b *bench) scan(ctx context.Context, call string, args []any, dest ...any) error {
	return b.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, call, args...).Scan(dest...)
	})
}

// ackByHash acknowledges items without offsets. worker "" skips the lease check, and nil statuses mean completed.
func (b *bench) ackByHash(ctx context.Context, pid uuid.UUID, group, worker string, hashes [][16]byte, statuses []store.AckStatus) (hashAck, error) {
	report, err := b.store.AckItems(ctx, store.AckItems{CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Worker: worker, Hashes: hashes, Statuses: statuses}, 0)
	return hashAckOf(report), err
}

// positionalAck is the result of an ack by offset, which ends the lease when it is accepted.
type positionalAck struct {
	OK        bool
	Error     string
	Code      wire.AckCode
	Acked     int64
	Conflated *int64
}

func (a positionalAck) outcome() store.AckOutcome {
	out := store.AckOutcome{OK: a.OK, Error: a.Error, Code: a.Code, Acked: a.Acked, Released: a.OK}
	if a.Conflated != nil {
		out.Conflated, out.Skipped = true, *a.Conflated
	}
	return out
}

func (b *bench) ackAt(ctx context.Context, pid uuid.UUID, group, worker string, upto int64, ok bool, count int) (store.AckOutcome, error) {
	var a positionalAck
	err := b.scan(ctx, `SELECT queen.log_ack_at_v1($1, $2, $3, $4, $5, $6)`, []any{pid, group, worker, upto, ok, count}, &a)
	return a.outcome(), err
}

func (b *bench) ackByName(ctx context.Context, tenant uuid.UUID, queue, partition, group, worker string, upto int64, ok bool, count int) (store.AckOutcome, error) {
	var a positionalAck
	err := b.scan(ctx, `SELECT queen.log_ack_v1($1, $2, $3, $4, $5, $6, $7, $8)`, []any{queue, partition, group, worker, upto, ok, count, tenant}, &a)
	return a.outcome(), err
}

func (b *bench) ackMulti(ctx context.Context, rows []store.AckRow) (out []store.AckOutcome, err error) {
	var pids, groups, workers []string
	var ends []int64
	var counts []int
	for _, r := range rows {
		pids, groups, workers = append(pids, r.PartitionID.String()), append(groups, r.Group), append(workers, r.Worker)
		ends, counts = append(ends, r.End), append(counts, r.Count)
	}
	var results []positionalAck
	err = b.scan(ctx, `SELECT queen.log_ack_multi_v1($1, $2, $3, $4, $5) -> 'results'`, []any{pids, groups, ends, workers, counts}, &results)
	for _, a := range results {
		out = append(out, a.outcome())
	}
	return out, err
}

func (b *bench) renewLease(ctx context.Context, worker string, seconds int32) (renewed int, expiresAt string, err error) {
	var r store.Renewal
	err = b.scan(ctx, `SELECT queen.log_renew_lease_v1($1, $2)`, []any{worker, seconds}, &r)
	return r.Renewed, r.ExpiresAt, err
}

func (b *bench) renewCursors(ctx context.Context, worker string, seconds int, at []store.CursorKey) (renewed int, expiresAt string, err error) {
	r, err := b.store.RenewCursors(ctx, worker, seconds, at, true)
	return r.Renewed, r.ExpiresAt, err
}

func (b *bench) hotlistReseed(ctx context.Context, tenant uuid.UUID, queue, group string, after uuid.UUID, limit int) (refs []store.PartitionRef, err error) {
	err = b.scan(ctx, `SELECT jsonb_agg(jsonb_build_object('id', r_id, 'name', r_name) ORDER BY r_id) FROM queen.log_hotlist_reseed_v1($1, $2, $3, $4, $5)`,
		[]any{queue, group, after, limit, tenant}, &refs)
	return refs, err
}

// recentPartition is a partition that log_hotlist_recent_v2 returns for the ring with that index.
type recentPartition struct {
	Ring int
	store.PartitionRef
}

func (b *bench) recentPartitions(rings []store.HotlistRing, seconds, limit int) (found []recentPartition) {
	b.t.Helper()
	var tenants []uuid.UUID
	var queues, groups []string
	for _, r := range rings {
		tenants, queues, groups = append(tenants, r.Tenant), append(queues, r.Queue), append(groups, r.Group)
	}
	b.One([]any{&found}, `SELECT jsonb_agg(jsonb_build_object('ring', r_ring, 'id', r_id, 'name', r_name))
		FROM queen.log_hotlist_recent_v2($1, $2, $3, $4, $5, 0)`, tenants, queues, groups, seconds, limit)
	return found
}

// probe returns a boolean expression of SQL.
func (b *bench) probe(expression string, args ...any) (is bool) {
	b.t.Helper()
	b.One([]any{&is}, `SELECT `+expression, args...)
	return is
}

func (b *bench) statsOverview(ctx context.Context, tenant uuid.UUID) (doc json.RawMessage, err error) {
	err = b.scan(ctx, `SELECT queen.get_stats_overview_v1($1)`, []any{tenant}, &doc)
	return doc, err
}

// replayed moves a dead letter into the partition p of a queue.
func (b *bench) replayed(ctx context.Context, tenant, id uuid.UUID, queue string, hash []byte) (out store.Replayed, err error) {
	err = b.scan(ctx, `SELECT queen.log_dlq_replay_v1($1, $2, 'p', $3, 'frames', $4)`, []any{id, queue, hash, tenant}, &out)
	return out, err
}
