package system

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

const (
	// retentionSeconds is short, so that a run deletes the messages that it wrote.
	retentionSeconds = 60
	// windowSeconds is the shortest time for which the maintainer keeps sidecar rows. The default
	// window would take four times as long to fill, and to reach its first vacuum.
	windowSeconds = 900
	// purgeDelaySeconds is how much longer it lets them stay.
	purgeDelaySeconds = windowSeconds / 4
)

// retentionOptions are the queue's options under Load.Retention.
var retentionOptions = fmt.Sprintf(`,"retentionEnabled":true,"completedRetentionSeconds":%d,"dedupWindowSeconds":%d`, retentionSeconds, windowSeconds)

// readBlob returns a segment of one message, as the broker packed it.
const readBlob = `SELECT blob FROM queen.log_segments LIMIT 1`

// emptyLog deletes the messages that created the partitions, because no older ones may follow them.
const emptyLog = `DELETE FROM queen.log_segments; DELETE FROM queen.log_txns;
	UPDATE queen.log_partitions SET log_start = last_offset + 1, txns_start = last_offset + 1, oldest_live_at = NULL, oldest_txn_at = NULL`

// appendHistory appends $3 consumed messages a second, from $1 to $2 seconds ago, to the partitions in
// turn. Each has the segment $4. If that is NULL, only their sidecar rows remain. The rows are inserted in
// the order of their age, as pushes leave them. The statement names only columns that every release has.
const appendHistory = `WITH partitions AS MATERIALIZED (
		SELECT array_agg(id ORDER BY length(name), name) AS ids, array_agg(last_offset ORDER BY length(name), name) AS ends, count(*)::int AS n
		FROM queen.log_partitions
	), messages AS MATERIALIZED (
		SELECT ids[1 + i % n] AS id, ends[1 + i % n] + 1 + i / n AS position, now() - make_interval(secs => $1::int - i::float8 / $3::int) AS at
		FROM (SELECT ids, ends, n, generate_series(0, ($1::int - $2::int) * $3::int - 1) AS i FROM partitions) AS numbered
	), sidecars AS (
		INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		SELECT id, position, position, at, decode(md5(uuid_send(id) || int8send(position)), 'hex') FROM messages
	), segments AS (
		INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT id, position, position, at, $4::bytea FROM messages WHERE $4::bytea IS NOT NULL
	), added AS (
		SELECT id, count(*) AS n, min(at) AS oldest, max(at) AS newest FROM messages GROUP BY id
	), cursors AS (
		UPDATE queen.log_consumers AS c SET committed = c.committed + a.n, total_consumed = c.total_consumed + a.n
		FROM added AS a WHERE c.partition_id = a.id
	)
	UPDATE queen.log_partitions AS p
	SET last_offset = p.last_offset + a.n, last_write_at = greatest(p.last_write_at, a.newest),
		oldest_txn_at = COALESCE(p.oldest_txn_at, a.oldest),
		log_start = p.log_start + CASE WHEN $4::bytea IS NULL THEN a.n ELSE 0 END,
		oldest_live_at = CASE WHEN $4::bytea IS NOT NULL THEN a.oldest END
	FROM added AS a WHERE p.id = a.id`

// countInconsistent counts the partitions whose offsets, cursor or age watermarks disagree with their rows.
const countInconsistent = `SELECT count(*) FROM queen.log_partitions AS p
	JOIN queen.log_consumers AS c ON c.partition_id = p.id
	CROSS JOIN LATERAL (SELECT count(*) AS n, min(created_at) AS oldest FROM queen.log_segments
		WHERE partition_id = p.id AND base_offset BETWEEN p.log_start AND p.last_offset) AS s
	LEFT JOIN queen.log_txns AS t ON t.partition_id = p.id AND t.base_offset = p.txns_start
	WHERE (c.committed, s.n, s.oldest, t.created_at) IS DISTINCT FROM (p.last_offset, p.last_offset + 1 - p.log_start, p.oldest_live_at, p.oldest_txn_at)`

// addHistory gives the old partitions the rows that the load would have left after a whole dedup window,
// so that they fall due at the rate at which it writes.
func (q *queenClient) addHistory(ctx context.Context) error {
	var blob []byte
	if err := q.db.QueryRow(ctx, readBlob).Scan(&blob); err != nil {
		return err
	}
	if _, err := q.db.Exec(ctx, emptyLog); err != nil {
		return err
	}
	// The time until the load starts is a gap in the history. The segments' part is therefore written
	// last, and dated after the slow part is on disk.
	if err := q.appendHistory(ctx, windowSeconds+purgeDelaySeconds, retentionSeconds, nil); err != nil {
		return err
	}
	if err := q.vacuum(ctx); err != nil {
		return err
	}
	if err := q.appendHistory(ctx, retentionSeconds, 0, blob); err != nil {
		return err
	}
	var wrong int
	if err := q.db.QueryRow(ctx, countInconsistent).Scan(&wrong); err != nil || wrong == 0 {
		return err
	}
	return fmt.Errorf("%d partitions disagree with their rows", wrong)
}

func (q *queenClient) appendHistory(ctx context.Context, fromAge, toAge int, blob []byte) error {
	return pgx.BeginFunc(ctx, q.db, func(tx pgx.Tx) error {
		// The replica role skips the foreign key checks.
		if _, err := tx.Exec(ctx, "SET LOCAL session_replication_role = replica; SET LOCAL work_mem = '512MB'"); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, appendHistory, fromAge, toAge, q.load.Rate, blob)
		return err
	})
}
