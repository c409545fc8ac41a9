package sqltest

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Configure replaces the options of a queue of the default tenant, and creates the queue if it is missing.
func (b *Bench) Configure(queue, options string) {
	b.T.Helper()
	b.Exec(ConfigureQueue, queue, options, store.DefaultTenant())
}

// ConfigureQueue is the statement of Configure. It takes the queue, the options and the tenant.
const ConfigureQueue = `SELECT queen.configure_queue_v3($1, $2::JSONB || '{"_merge": false}', $3, NULL)`

// Pause pauses a group in a partition, or in the whole queue if partition is empty. A nil until means no end.
func (b *Bench) Pause(queue, group, partition string, until *time.Time) {
	b.T.Helper()
	b.Exec(`SELECT queen.log_pause_v1($1, $2, NULLIF($3, ''), $4, $5)`, group, queue, partition, until, store.DefaultTenant())
}

// Fresh builds a segment of n frames with random ids.
func Fresh(queue, partition string, n int) store.PushSegment {
	s := store.PushSegment{
		Tenant: store.DefaultTenant(), Queue: queue, Partition: partition,
		Count: n, Hashes: make([]byte, 16*n), Blob: []byte{1}, Verified: store.VerifiedNone,
	}
	_, _ = rand.Read(s.Hashes) // never fails
	return s
}

// PushRepeating pushes segments of which several may have the same partition, as transactions, stream cycles and the spool do.
func (b *Bench) PushRepeating(ctx context.Context, segs ...store.PushSegment) ([]store.PushVerdict, error) {
	const call = `SELECT queen.log_push_multi_v1($2, $3, $4, $5, $7, $6, $1, $8, $9, $10, $11)`
	results, err := sqlcall.ForAll(b.DB).JSON(ctx, "push", call, store.PushArrays(segs)...)
	if err != nil {
		return nil, err
	}
	return store.PushResults(results, len(segs))
}

// Push pushes segments of distinct partitions in one call, which must succeed.
func (b *Bench) Push(segs ...store.PushSegment) []store.PushVerdict {
	b.T.Helper()
	results, err := b.Store.PushBundle(b.T.Context(), segs, store.WaitForLocks)
	require.NoError(b.T, err)
	require.Len(b.T, results, len(segs))
	return results
}

// Queued pushes one segment that must be stored, and returns its result.
func (b *Bench) Queued(seg store.PushSegment) store.PushVerdict {
	b.T.Helper()
	v := b.Push(seg)[0]
	require.Equal(b.T, store.PushQueued, v.Status)
	return v
}

// Fill pushes one segment of the given number of frames per age, and backdates the segments, their
// sidecar rows and the partition's watermarks.
func (b *Bench) Fill(queue, partition string, frames int, ages ...time.Duration) uuid.UUID {
	b.T.Helper()
	var pid uuid.UUID
	for _, age := range ages {
		v := b.Queued(Fresh(queue, partition, frames))
		pid = v.PartitionID
		for _, table := range []string{"log_segments", "log_txns"} {
			b.Exec(`UPDATE queen.`+table+` SET created_at = now() - $3::float8 * interval '1 s'
				WHERE partition_id = $1 AND base_offset = $2`, pid, v.BaseOffset, age.Seconds())
		}
	}
	b.RecomputeWatermarks(pid)
	return pid
}

// RecomputeWatermarks recomputes a partition's watermarks from its rows.
func (b *Bench) RecomputeWatermarks(pid uuid.UUID) {
	b.T.Helper()
	b.Exec(`UPDATE queen.log_partitions AS p SET
		oldest_live_at = (SELECT min(s.created_at) FROM queen.log_segments AS s WHERE s.partition_id = p.id),
		oldest_txn_at = (SELECT min(t.created_at) FROM queen.log_txns AS t WHERE t.partition_id = p.id) WHERE p.id = $1`, pid)
}

// Cursor sets a group's position in a partition.
func (b *Bench) Cursor(pid uuid.UUID, group string, committed int64) {
	b.T.Helper()
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) VALUES ($1, $2, $3)
		ON CONFLICT (partition_id, consumer_group) DO UPDATE SET committed = excluded.committed`, pid, group, committed)
}

// Bases returns the base offsets of a partition's segments.
func (b *Bench) Bases(pid uuid.UUID) []int64 {
	b.T.Helper()
	var bases []int64
	b.One([]any{&bases}, `SELECT coalesce(array_agg(base_offset ORDER BY base_offset), '{}') FROM queen.log_segments WHERE partition_id = $1`, pid)
	return bases
}

// WrongWatermarks counts the partitions whose start offsets or watermarks disagree with their rows.
func (b *Bench) WrongWatermarks() int64 {
	b.T.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_partitions AS p
		LEFT JOIN LATERAL (SELECT base_offset, created_at FROM queen.log_segments WHERE partition_id = p.id ORDER BY base_offset LIMIT 1) AS s ON TRUE
		LEFT JOIN LATERAL (SELECT base_offset, created_at FROM queen.log_txns WHERE partition_id = p.id ORDER BY base_offset LIMIT 1) AS t ON TRUE
		WHERE p.log_start <> coalesce(s.base_offset, p.last_offset + 1) OR p.oldest_live_at IS DISTINCT FROM s.created_at
		   OR p.txns_start <> coalesce(t.base_offset, p.last_offset + 1) OR p.oldest_txn_at IS DISTINCT FROM t.created_at`)
}

// InsertStatsFixture creates a queue with the partitions busy and idle. idle is fully consumed. busy has
// ten messages, of which two are deleted, and one dead letter. It has three cursors: one at 3 with
// a lease of two, one at 6 with an expired lease, and a stray queue-mode cursor.
func (b *Bench) InsertStatsFixture(queue string) (busy uuid.UUID) {
	b.T.Helper()
	for range 5 {
		busy = b.Queued(Fresh(queue, "busy", 2)).PartitionID
	}
	b.Exec(`DELETE FROM queen.log_segments WHERE partition_id = $1 AND base_offset = 0`, busy)
	b.Exec(`UPDATE queen.log_partitions SET log_start = 2 WHERE id = $1`, busy)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, batch_end, lease_expires_at) VALUES
		($1, 'slow', 3, 5, now() + interval '1 hour'), ($1, 'fast', 6, 8, now() - interval '1 hour'), ($1, '__QUEUE_MODE__', -1, NULL, NULL)`, busy)
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") VALUES ($1, 'slow', 2)`, busy)
	idle := b.Queued(Fresh(queue, "idle", 1)).PartitionID
	b.Cursor(idle, store.QueueModeGroup, 0)
	return busy
}

// Suspend begins the suspension of a tenant.
func (b *Bench) Suspend(tenant uuid.UUID) {
	b.T.Helper()
	require.EqualValues(b.T, 1, b.Count(`SELECT queen.tenant_suspend_v1($1)::INT`, tenant))
}

// AwaitWriters completes the suspension of a tenant. It returns false if a transaction that may still write
// for the tenant is open after wait.
func (b *Bench) AwaitWriters(tenant uuid.UUID, wait time.Duration) bool {
	b.T.Helper()
	var open []int
	b.One([]any{&open}, `SELECT queen.tenants_await_writers_v1(ARRAY[$1::UUID], $2)`, tenant, wait.Milliseconds())
	return len(open) == 0
}

// InsertRandomPartitions creates partitions in random states across several queues: fully or partly consumed,
// with gaps at the start, and with or without watermarks and groups.
func (b *Bench) InsertRandomPartitions(queues, partitions int) {
	b.T.Helper()
	for q := range queues {
		queue := "q" + strconv.Itoa(q)
		b.Configure(queue, `{}`)
		b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start)
			SELECT q.id, 'p' || n, 19, 2 * (random() * 5)::bigint FROM queen.queues AS q, generate_series(1, $2::int) AS n WHERE q.name = $1`,
			queue, mathrand.IntN(partitions))
	}
	b.Exec(`INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT p.id, 2 * n, 2 * n + 1, now() - p.age - (10 - n) * interval '1 minute', '1'
		FROM (SELECT p.*, random() * interval '2 hours' AS age FROM queen.log_partitions AS p) AS p, generate_series(0, 9) AS n
		WHERE 2 * n >= p.log_start AND random() < 0.9`)
	b.Exec(`UPDATE queen.log_partitions AS p SET
			oldest_live_at = (SELECT s.created_at FROM queen.log_segments AS s WHERE s.partition_id = p.id ORDER BY s.base_offset LIMIT 1)
		WHERE random() < 0.95`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, batch_end, lease_expires_at)
		SELECT p.id, g, (random() * 20 - 1)::bigint, 19, now() + (CASE WHEN random() < 0.5 THEN 1 ELSE -1 END) * interval '1 hour'
		FROM queen.log_partitions AS p, unnest(ARRAY['a', 'b', '__QUEUE_MODE__']) AS g WHERE random() < 0.5`)
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset")
		SELECT p.id, 'a', 0 FROM queen.log_partitions AS p, generate_series(1, 3) WHERE random() < 0.1`)
}
