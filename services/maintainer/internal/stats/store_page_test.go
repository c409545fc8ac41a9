package stats_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// requireStatsAreExact compares every queue's stored statistics with the live statistics of its
// partitions and with a scan of all segments.
func (b *bench) requireStatsAreExact() {
	b.T.Helper()
	var wrong, queues int64
	b.One([]any{&queues, &wrong}, `
		SELECT count(*), count(*) FILTER (WHERE (s.child_count, s.total_messages, s.pending_messages, s.dead_letter_messages,
				s.processing_messages, s.completed_messages, s.oldest_pending_at) IS DISTINCT FROM
			(l.partitions, l.total, l.pending, l.dead, least(l.leased, l.pending), greatest(l.total - l.pending - l.dead, 0), l.oldest))
		FROM queen.queues AS q
		LEFT JOIN queen.stats AS s ON s.queue_id = q.id AND s.stat_type = 'queue'
		CROSS JOIN LATERAL (
			SELECT count(*) AS partitions, coalesce(sum(f.r_total), 0)::bigint AS total, coalesce(sum(f.r_pending), 0)::bigint AS pending,
				coalesce(sum(f.r_dead_letter), 0)::bigint AS dead,
				min(queen.log_oldest_pending_at_v1(f.r_id, f.r_wanted)) FILTER (WHERE f.r_pending > 0) AS oldest,
				coalesce(sum((SELECT sum(k.batch_end - k.committed) FROM queen.log_consumers AS k
					WHERE k.partition_id = f.r_id AND k.lease_expires_at > now())), 0)::bigint AS leased
			FROM queen.log_partition_stats_v1(q.id) AS f
		) AS l`)
	require.Positive(b.T, queues)
	require.Zero(b.T, wrong, "of %d queues", queues)
}

func TestPagesAddUpExactly(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.InsertRandomPartitions(longtest.Pick(6, 12), longtest.Pick(40, 120))
	for _, page := range []int{1, 7, 100, 100_000} {
		b.Exec(`DELETE FROM queen.stats`)
		_, _, err := b.calls.RefreshStatsPaged(t.Context(), 0, page, max(page/10, 1))
		require.NoError(t, err)
		b.requireStatsAreExact()
	}
	b.Exec(`DELETE FROM queen.stats`)
	err := b.Try(refreshNow)
	require.NoError(t, err)
	b.requireStatsAreExact()
}

// This counts the segments that a page reads, on a session that first called the function while the
// tables were empty.
func TestAPageReadsFewSegments(t *testing.T) {
	t.Parallel()
	b := setup(t)
	session := b.Session()
	const call = `SELECT r_oldest FROM queen.log_stats_page_v1('00000000-0000-0000-0000-000000000000', 10000)`
	b.Exec(`ANALYZE queen.log_segments, queen.log_consumers, queen.log_partitions, queen.log_dlq`)
	for range 3 {
		_, err := session.Exec(t.Context(), call)
		require.NoError(t, err)
	}

	// There are a thousand partitions of ten segments, created an hour apart.
	b.Configure("q", `{}`)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, oldest_live_at)
		SELECT q.id, 'p' || n, 9, now() - n * interval '1 hour' FROM queen.queues AS q, generate_series(1, 1000) AS n`)
	b.Exec(`INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT p.id, n, n, p.oldest_live_at + n * interval '1 minute', '1' FROM queen.log_partitions AS p, generate_series(0, 9) AS n`)
	oldestOf := func(base int) (at *time.Time) {
		b.One([]any{&at}, `SELECT min(created_at) FROM queen.log_segments WHERE base_offset = $1`, base)
		return at
	}
	for _, c := range []struct {
		name, cursors string
		oldest        *time.Time
		rows          int64
	}{
		{"no cursor", `DELETE FROM queen.log_consumers`, oldestOf(0), 0},
		{"all consumed", `INSERT INTO queen.log_consumers (partition_id, committed) SELECT id, 9 FROM queen.log_partitions`, nil, 0},
		{"half consumed", `UPDATE queen.log_consumers SET committed = 4`, oldestOf(5), 16 + 1}, // one more partition has a watermark below the best result
		{"nothing consumed", `UPDATE queen.log_consumers SET committed = -1`, oldestOf(0), 0},
	} {
		b.Exec(c.cursors)
		var oldest *time.Time
		require.NoError(t, session.QueryRow(t.Context(), call).Scan(&oldest))
		require.Equal(t, c.oldest, oldest, c.name)
		require.Equal(t, sqltest.Reads{Rows: c.rows}, b.ReadsOf(session, []string{"log_segments"}, call)["log_segments"], c.name)
	}
}

// Any of 2500 partly consumed partitions could hold the oldest pending message.
func TestAPageLooksUpABoundedNumberOfSegments(t *testing.T) {
	t.Parallel()
	const looks = 1000
	b := setup(t)
	b.Configure("q", `{}`)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, oldest_live_at)
		SELECT q.id, n, 1, now() - interval '1 day' + n * interval '1 second' FROM queen.queues AS q, generate_series(1, 2500) AS n`)
	b.Exec(`INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT p.id, n, n, CASE WHEN n = 0 THEN p.oldest_live_at ELSE now() - p.name::int * interval '1 second' END, '1'
		FROM queen.log_partitions AS p, generate_series(0, 1) AS n`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, committed) SELECT id, 0 FROM queen.log_partitions`)
	b.Exec(`ANALYZE queen.log_segments, queen.log_consumers, queen.log_partitions, queen.log_dlq`)
	_, _, err := b.calls.RefreshStats(t.Context(), 0)
	require.NoError(t, err)
	var want time.Time
	b.One([]any{&want}, `SELECT s.created_at FROM queen.log_segments AS s JOIN queen.log_partitions AS p ON p.id = s.partition_id
		WHERE s.base_offset = 1 AND p.name = $1::text`, strconv.Itoa(looks))
	require.Equal(t, &want, b.lag("queue", b.queueID("q")).Oldest, "of those that were looked up")
}

// Of thirty partly consumed partitions, the one with the latest watermark holds the oldest pending
// message.
func TestTheOldestMayHaveAHighWatermark(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("q", `{}`)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, oldest_live_at)
		SELECT q.id, n, 1, now() - interval '1 day' + n * interval '1 second' FROM queen.queues AS q, generate_series(1, 30) AS n`)
	b.Exec(`INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT p.id, n, n, p.oldest_live_at + n * (30 - p.name::int) * interval '1 hour', '1' FROM queen.log_partitions AS p, generate_series(0, 1) AS n`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, committed) SELECT id, 0 FROM queen.log_partitions`)
	_, _, err := b.calls.RefreshStats(t.Context(), 0)
	require.NoError(t, err)
	var want time.Time
	b.One([]any{&want}, `SELECT max(oldest_live_at) FROM queen.log_partitions`)
	require.Equal(t, &want, b.lag("queue", b.queueID("q")).Oldest)
	b.requireStatsAreExact()
}

// This counts the statistics rows read while writing ten queues out of a thousand, on a session
// whose plans were made when there was one queue.
func TestAWriteReadsTheRowsItWrites(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Configure("first", `{}`)
	b.refresh() // retained bytes are written only to existing rows
	session := b.Session()
	const queues, chunk, reading = 1000, 10, 5 // checking, locking and writing a row may read it five times
	for name, call := range map[string]string{
		"counts": `SELECT queen.log_stats_write_v1($1, $2, $2, $2, $2, $2, array_fill(NULL::timestamptz, ARRAY[cardinality($1::uuid[])]))`,
		"bytes":  `SELECT queen.log_stats_bytes_write_v1($1, $2, $2)`,
	} {
		write := func() (read int64) {
			var ids []uuid.UUID
			b.One([]any{&ids}, `SELECT array_agg(id) FROM (SELECT id FROM queen.queues ORDER BY id LIMIT $1) AS q`, chunk)
			zeros := make([]int64, len(ids))
			reads := b.ReadsOf(session, []string{"stats"}, call, ids, zeros)["stats"]
			require.Zero(t, reads.Scans, name)
			require.EqualValues(t, len(ids), b.Count(call, ids, zeros), name)
			return reads.Rows
		}
		b.Exec(`DELETE FROM queen.queues WHERE name <> 'first'`)
		for range 3 { // cache the plans while there is one row
			write()
		}
		b.Exec(`INSERT INTO queen.queues (name) SELECT 'q' || n FROM generate_series(1, $1) AS n`, queues)
		b.refresh()
		require.LessOrEqual(t, write(), int64(reading*chunk), name)
	}
}
