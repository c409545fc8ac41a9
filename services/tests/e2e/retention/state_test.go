package retention_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// pid returns the id of a partition of the test's queue.
func (c *fixture) pid(t *testing.T, partition string) string {
	t.Helper()
	return c.DB.PartitionID(t, c.queue, partition)
}

// segments and sidecar each name a table of a partition's rows, and the partition column that
// tracks the oldest of them.
var segments, sidecar = side{"queen.log_segments", "oldest_live_at"}, side{"queen.log_txns", "oldest_txn_at"}

type side struct{ table, note string }

// age moves the segments and sidecar rows of the test's partition up to an offset
// into the past.
func (c *fixture) age(t *testing.T, upTo int, by time.Duration) {
	t.Helper()
	agePartitions(t, c.DB, []string{c.pid(t, partition)}, upTo, by, segments, sidecar)
}

// ageAll moves everything that a queue holds into the past.
func ageAll(t *testing.T, db *harness.Database, queue string) {
	t.Helper()
	pids := harness.Value[[]string](t, db, `SELECT array_agg(p.id::text) FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, queue)
	agePartitions(t, db, pids, math.MaxInt32, longAgo, segments, sidecar)
}

// agePartitions backdates rows under the partition lock, like any writer, so that the rows and
// their watermark change together.
func agePartitions(t *testing.T, db *harness.Database, pids []string, upTo int, by time.Duration, sides ...side) {
	t.Helper()
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	run := func(sql string, args ...any) {
		_, err := tx.Exec(t.Context(), sql, args...)
		require.NoError(t, err, sql)
	}
	run(`SELECT FROM queen.log_partitions WHERE id = ANY ($1::uuid[]) ORDER BY id FOR NO KEY UPDATE`, pids)
	for _, s := range sides {
		run(`UPDATE `+s.table+` SET created_at = created_at - $3::interval
			WHERE partition_id = ANY ($1::uuid[]) AND base_offset <= $2`, pids, upTo, by)
		run(`UPDATE queen.log_partitions AS p SET `+s.note+` = (
				SELECT x.created_at FROM `+s.table+` AS x WHERE x.partition_id = p.id ORDER BY x.base_offset LIMIT 1)
			WHERE p.id = ANY ($1::uuid[])`, pids)
	}
	require.NoError(t, tx.Commit(t.Context()))
}

// watermarks holds both ends of a partition's log and the start of its sidecar.
type watermarks struct{ start, last, txns int64 }

func (c *fixture) watermarks(t *testing.T) watermarks {
	t.Helper()
	var m watermarks
	c.DB.Row(t, `SELECT log_start, last_offset, txns_start FROM queen.log_partitions WHERE id = $1`,
		[]any{c.pid(t, partition)}, []any{&m.start, &m.last, &m.txns})
	return m
}

// requireStart requires that everything below an offset is gone and the rest is
// there.
func (c *fixture) requireStart(t *testing.T, want int) {
	t.Helper()
	require.EqualValues(t, want, c.watermarks(t).start, "log_start")
	requireSound(t, c.DB)
}

// removed sums the messages that each rule removed from the test's partition.
func (c *fixture) removed(t *testing.T) map[string]int64 {
	t.Helper()
	return harness.Value[map[string]int64](t, c.DB, `SELECT COALESCE(jsonb_object_agg(retention_type, n), '{}') FROM (
		SELECT retention_type, sum(messages_deleted) AS n FROM queen.retention_history WHERE partition_id = $1 GROUP BY 1) AS h`, c.pid(t, partition))
}

// unsound lists the partitions whose watermarks and rows disagree. It is one statement with one
// snapshot, so it can run under load.
const unsound = `
WITH partition AS (
	SELECT p.id, p.name, p.log_start, p.txns_start, p.last_offset, p.oldest_live_at, p.oldest_txn_at,
	       s.base, s.born, s.rows, s.frames, s.last, x.base AS tbase, x.born AS tborn, x.rows AS trows, x.frames AS tframes, x.last AS tlast,
	       COALESCE(h.frames, 0) AS removed
	FROM queen.log_partitions AS p
	CROSS JOIN LATERAL (
		SELECT min(base_offset) AS base, max(end_offset) AS last, count(*) AS rows, sum(end_offset - base_offset + 1) AS frames,
		       (array_agg(created_at ORDER BY base_offset))[1] AS born
		FROM queen.log_segments WHERE partition_id = p.id) AS s
	CROSS JOIN LATERAL (
		SELECT min(base_offset) AS base, max(end_offset) AS last, count(*) AS rows, sum(end_offset - base_offset + 1) AS frames,
		       (array_agg(created_at ORDER BY base_offset))[1] AS born
		FROM queen.log_txns WHERE partition_id = p.id) AS x
	CROSS JOIN LATERAL (
		SELECT sum(messages_deleted) AS frames FROM queen.retention_history WHERE partition_id = p.id) AS h
)
SELECT l.name || ': ' || v.what || ' ' || to_jsonb(l)
FROM partition AS l
CROSS JOIN LATERAL (VALUES
	('log_start is not the first segment', log_start IS DISTINCT FROM COALESCE(base, last_offset + 1)),
	('txns_start is not the first sidecar row', txns_start IS DISTINCT FROM COALESCE(tbase, last_offset + 1)),
	('a hole among the segments', rows > 0 AND (last <> last_offset OR frames <> last - base + 1)),
	('a hole among the sidecar rows', trows > 0 AND (tlast <> last_offset OR tframes <> tlast - tbase + 1)),
	('oldest_live_at is wrong', oldest_live_at IS DISTINCT FROM born),
	('oldest_txn_at is wrong', oldest_txn_at IS DISTINCT FROM tborn),
	('the history says that more is missing', removed > log_start)
) AS v (what, holds)
WHERE v.holds
UNION ALL
-- A shared step records only its queue, whose history also counts the partitions that were cleaned up.
SELECT format('%s: %s messages are missing, and the history has %s', q.name, p.missing, h.removed)
FROM queen.queues AS q
CROSS JOIN LATERAL (SELECT COALESCE(sum(log_start), 0) AS missing FROM queen.log_partitions WHERE queue_id = q.id) AS p
CROSS JOIN LATERAL (SELECT COALESCE(sum(messages_deleted), 0) AS removed FROM queen.retention_history WHERE queue_id = q.id) AS h
WHERE h.removed < p.missing
   OR h.removed > p.missing AND NOT EXISTS (SELECT FROM queen.retention_history WHERE retention_type = '__partition_deleted__')
UNION ALL
SELECT 'sidecar rows of no partition: ' || t.partition_id
FROM (SELECT DISTINCT partition_id FROM queen.log_txns) AS t
WHERE NOT EXISTS (SELECT 1 FROM queen.log_partitions AS p WHERE p.id = t.partition_id)
LIMIT 10`

// requireSound requires, for every partition of a database, that its watermarks are exact, its rows
// have no gap, and the history accounts for what is missing.
func requireSound(t *testing.T, db *harness.Database) {
	t.Helper()
	require.Empty(t, harness.Value[[]string](t, db, `SELECT ARRAY(`+unsound+`)`))
}
