package system

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// job reads its progress from the offsets of the partitions.
type job struct {
	*queenClient
	count  string // the query
	start  func(context.Context) error
	before int64 // the count at the start
}

const (
	countStored = `SELECT COALESCE(sum(last_offset + 1), 0)::bigint FROM queen.log_partitions`
	// The segment and the sidecar row each count half, so that whichever goes first starts the measurement.
	countDeleted = `SELECT sum(log_start + txns_start)::bigint / 2 FROM queen.log_partitions`

	// Sidecar rows stay for at least 15 minutes, whatever the options say.
	ageSidecars = `UPDATE queen.log_txns SET created_at = created_at - interval '2 hours';
		UPDATE queen.log_partitions SET oldest_txn_at = oldest_txn_at - interval '2 hours'`
)

func (j *job) Start(ctx context.Context) (err error) {
	if j.before, err = j.Done(ctx); err != nil {
		return err
	}
	return j.start(ctx)
}

func (j *job) Done(ctx context.Context) (n int64, err error) {
	err = j.db.QueryRow(ctx, j.count).Scan(&n)
	return n - j.before, err
}

// startDrain pushes Load.Stored messages into the spool, and ends push maintenance.
func startDrain(ctx context.Context, q *queenClient) (workload.Queue, error) {
	if _, err := startSpool(ctx, q); err != nil {
		return nil, err
	}
	if err := q.fill(ctx, q.load.Stored); err != nil {
		return nil, err
	}
	return &job{queenClient: q, count: countStored, start: func(ctx context.Context) error { return q.setMaintenance(ctx, false) }}, nil
}

// startExpired pushes Load.Stored messages. Once all of them are old enough, it turns retention on and
// shortens the dedup window, so that their segments and sidecar rows fall due together.
func startExpired(ctx context.Context, q *queenClient) (workload.Queue, error) {
	if err := q.fill(ctx, q.load.Stored); err != nil {
		return nil, err
	}
	if _, err := q.db.Exec(ctx, ageSidecars); err != nil {
		return nil, fmt.Errorf("back-date the sidecar rows: %w", err)
	}
	time.Sleep(time.Second)
	return &job{queenClient: q, count: countDeleted, start: func(ctx context.Context) error {
		return q.configure(ctx, `,"retentionEnabled":true,"retentionSeconds":1,"dedupWindowSeconds":3600`)
	}}, q.vacuum(ctx)
}

const (
	// distinctPayloads is a prime, so that no partition gets the same few, which would compress well.
	distinctPayloads = 1009

	withItems = `WITH items AS (
		SELECT q.tenant_id, q.name AS queue, i::text AS key, $1::text || i % $2::int AS part, p.payload
		FROM queen.queues AS q, generate_series(1, $3::int) AS i
		JOIN unnest($4::bytea[]) WITH ORDINALITY AS p (payload, n) ON p.n = 1 + i % cardinality($4::bytea[]) ORDER BY i) `
	sendAll      = `SELECT count(queen.send(queue, convert_from(payload, 'UTF8')::jsonb, part)) FROM items`
	insertTimers = `INSERT INTO queen.log_timers (queue, timer_key, "partition", deliver_at, txn, message_id, payload)
		SELECT queue, key, part, now(), key, gen_random_uuid(), payload FROM items`
	insertSchedules = `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, "partition", cron, timezone, payload, next_at)
		SELECT tenant_id, queue, key, part, '@yearly', 'Europe/Berlin', convert_from(payload, 'UTF8'), now() FROM items`
)

// startSweeperJob writes Load.Stored items to a table in one transaction. The sweeper turns each
// into a message.
func startSweeperJob(statement, table string) startFunc {
	return func(ctx context.Context, q *queenClient) (workload.Queue, error) {
		tx, err := q.db.Begin(ctx)
		if err != nil {
			return nil, err
		}
		q.onStop(func() { _ = tx.Rollback(ctx) })
		if _, err := tx.Exec(ctx, withItems+statement, partitionPrefix, q.load.Partitions, q.load.Stored, fillers(distinctPayloads)); err != nil {
			return nil, fmt.Errorf("fill %s: %w", table, err)
		}
		_, err = tx.Exec(ctx, "ANALYZE "+table+"; CHECKPOINT")
		return &job{queenClient: q, count: countStored, start: tx.Commit}, err
	}
}
