package retention_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// sharedKind is one of the three shared steps, with everything older than a minute due.
type sharedKind struct {
	table   string
	shallow int // the most due rows of a partition
	step    func(b *bench, pids []uuid.UUID, rows int) (retention.SharedStep, error)
}

var sharedKinds = map[string]sharedKind{
	"retention": {"queen.log_segments", 50, func(b *bench, pids []uuid.UUID, rows int) (retention.SharedStep, error) {
		return b.m.SharedRetentionStep(b.T.Context(), b.idOfQueue("q"), pids, ago(time.Minute), nil, rows)
	}},
	"eviction": {"queen.log_segments", 50, func(b *bench, pids []uuid.UUID, rows int) (retention.SharedStep, error) {
		return b.m.SharedEvictStep(b.T.Context(), b.idOfQueue("q"), pids, *ago(time.Minute), rows)
	}},
	"sidecar": {"queen.log_txns", 350, func(b *bench, pids []uuid.UUID, rows int) (retention.SharedStep, error) {
		return b.m.SharedTxnsStep(b.T.Context(), pids, *ago(time.Minute), rows)
	}},
}

func (b *bench) idOfQueue(name string) (id uuid.UUID) {
	b.T.Helper()
	b.One([]any{&id}, `SELECT id FROM queen.queues WHERE name = $1`, name)
	return id
}

// due creates a partition of queue q for each list of sizes, in id order. Each size is that of an old
// segment and its sidecar row, and a new one of each follows them.
func (b *bench) due(partitions ...[]int) (pids []uuid.UUID) {
	b.T.Helper()
	b.policy("q", true, 60, 0, 0, 3600)
	for i, sizes := range partitions {
		pid := uuid.UUID{15: byte(i + 1)}
		b.Exec(`INSERT INTO queen.log_partitions (id, queue_id, name, last_offset) VALUES ($1, $2, $3, $4)`, pid, b.idOfQueue("q"), fmt.Sprint(i), len(sizes))
		for _, table := range []string{"queen.log_segments", "queen.log_txns"} {
			b.Exec(`INSERT INTO `+table+` SELECT $1, n - 1, n - 1, now() + CASE WHEN size > 0 THEN interval '-1 hour' ELSE '1 hour' END,
				convert_to(repeat('x', size), 'UTF8') FROM unnest($2::INT[] || 0) WITH ORDINALITY AS u (size, n)`, pid, sizes)
		}
		b.RecomputeWatermarks(pid)
		pids = append(pids, pid)
	}
	return pids
}

func TestSharedStepsAreBounded(t *testing.T) { //nolint:tparallel // the cases share a database
	t.Parallel()
	const mib = 1 << 20
	small := func(n int) []int { return slices.Repeat([]int{1}, n) }
	b := setupLeader(t)
	for kind, k := range sharedKinds {
		for name, c := range map[string]struct {
			partitions [][]int
			rows       int
			want       string // a letter for each partition: deleted, kept, later or alone
		}{
			"shallow rows":           {[][]int{small(k.shallow), small(k.shallow + 1), small(1), {}}, 1000, "dadk"},
			"shallow bytes":          {[][]int{{mib - 1, 1}, {mib, 1}, {1}}, 1000, "dad"},
			"rows of the step":       {[][]int{small(4), small(6)}, 10, "dd"},
			"one more row":           {[][]int{small(4), small(7), {}, small(1)}, 10, "dlkl"},
			"more rows than a step":  {[][]int{small(11), small(10)}, 10, "ad"},
			"bytes of the step":      {[][]int{{mib}, {mib}, {mib}, {mib}, {1}}, 1000, "ddddl"},
			"a limit of 0 means one": {[][]int{small(1), small(1)}, 0, "dl"},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				b := b.reset(t)
				pids := b.due(c.partitions...)
				got, err := k.step(b, pids, c.rows)
				require.NoError(t, err)
				var want retention.SharedStep
				for i, pid := range pids {
					left := len(c.partitions[i]) + 1
					switch c.want[i] {
					case 'd':
						for _, size := range c.partitions[i] {
							want.Deleted, want.Messages, want.Bytes, left = want.Deleted+1, want.Messages+1, want.Bytes+int64(size), left-1
						}
					case 'k':
						want.Kept = append(want.Kept, pid)
					case 'l':
						want.Later = append(want.Later, pid)
					case 'a':
						want.Alone = append(want.Alone, pid)
					}
					require.EqualValues(t, left, b.Count(`SELECT count(*) FROM `+k.table+` WHERE partition_id = $1`, pid), "partition %d", i)
				}
				require.Equal(t, want, got)
				require.Zero(t, b.WrongWatermarks())
			})
		}
	}
}

// A push that has not committed holds one partition, and another one is gone.
func TestSharedStepsSkipLockedPartitions(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	for kind, k := range sharedKinds {
		b := b.reset(t)
		pids := []uuid.UUID{b.Fill("q", "locked", 1, time.Hour), b.Fill("q", "free", 1, time.Hour), uuid.New()}
		b.InTx(func(ctx context.Context, tx pgx.Tx) {
			require.NoError(t, pushIn(ctx, tx, "locked"))
			got, err := k.step(b, pids, 10)
			require.NoError(t, err, kind)
			require.Equal(t, []uuid.UUID{pids[0], pids[2]}, got.Alone, kind)
			require.EqualValues(t, 1, got.Deleted, kind)
		})
		require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM `+k.table), kind)
		require.Zero(t, b.WrongWatermarks(), kind)
	}
}

// The step's statement begins before a push commits, and takes its locks afterwards. If it read the
// rows with that first snapshot, it would take the partition for empty.
func TestSharedStepsSeeAPushThatPrecedesTheirLocks(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.disableLockTimeout()
	for _, call := range []string{
		`queen.log_retention_shared_step_v1((SELECT id FROM queen.queues), %s, now() - interval '1 minute', NULL, 10, NULL)`,
		`queen.log_txns_shared_step_v1(%s, now() - interval '1 minute', 10)`,
	} {
		b := b.reset(t)
		b.Fill("q", "p", 1, time.Hour)
		done := make(chan error, 1)
		b.InTx(func(ctx context.Context, tx pgx.Tx) {
			require.NoError(t, pushIn(ctx, tx, "p"))
			go func() {
				done <- b.onLeader(`SELECT ` + fmt.Sprintf(call, `ARRAY(SELECT id FROM queen.log_partitions FOR SHARE)`))
			}()
			require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
		})
		require.NoError(t, <-done)
		require.EqualValues(t, 1, b.Count(`SELECT log_start + txns_start FROM queen.log_partitions`))
		require.Zero(t, b.WrongWatermarks())
	}
}

func TestHistoryOfSharedSteps(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	tenant := uuid.New()
	var pids []uuid.UUID
	for i, age := range []time.Duration{3 * time.Hour, 3 * time.Hour, time.Hour, time.Hour, time.Hour, 10 * time.Minute, 10 * time.Minute} {
		pids = append(pids, b.Fill("q", fmt.Sprint(i), 10, age, age))
		b.Cursor(pids[i], "g", 19)
	}
	queue, foreign := b.idOfQueue("q"), b.Fill("other", "p", 1, 3*time.Hour)
	b.Exec(`UPDATE queen.queues SET tenant_id = $1`, tenant)
	b.step(pids[0], ago(2*time.Hour), nil, 10)
	got, err := b.m.SharedRetentionStep(t.Context(), queue, append(pids, foreign), ago(2*time.Hour), ago(30*time.Minute), 100)
	require.NoError(t, err)
	require.Equal(t, []uuid.UUID{foreign}, got.Alone, "its history belongs to another queue")
	require.NoError(t, failure(b.m.SharedEvictStep(t.Context(), queue, pids, time.Now(), 100)))
	require.NoError(t, failure(b.m.SharedEvictStep(t.Context(), queue, pids, time.Now(), 100)))
	var rows []string
	b.One([]any{&rows}, `SELECT array_agg(concat_ws(' ', retention_type, messages_deleted, partitions)) FROM queen.retention_history
		WHERE queue_id = $1 AND tenant_id = $2 AND partition_id IS NULL`, queue, tenant)
	require.ElementsMatch(t, []string{"retention 20 1", "completed_retention 60 3", "max_wait_time_eviction 40 2"}, rows)

	const (
		deleted = `{"retentionMsgs": 40, "completedRetentionMsgs": 60, "evictionMsgs": 40, "totalMsgs": 140, "eventCount": 7}`
		none    = `{"retentionMsgs": 0, "completedRetentionMsgs": 0, "evictionMsgs": 0, "totalMsgs": 0, "eventCount": 0}`
	)
	requireTotals := func(tenant uuid.UUID, queue, want string) {
		t.Helper()
		var totals string
		b.One([]any{&totals}, `SELECT queen.get_retention_timeseries_v1(jsonb_build_object('_tenant', $1::UUID, 'queue', $2::TEXT)) ->> 'totals'`, tenant, queue)
		require.JSONEq(t, want, totals)
	}
	for range 2 {
		requireTotals(tenant, "", deleted)
		requireTotals(tenant, "q", deleted)
		requireTotals(tenant, "other", none)
		requireTotals(store.DefaultTenant(), "", none)
		require.NoError(t, failure(b.m.CleanupStep(t.Context(), time.Now().Add(time.Hour), retention.PartitionKey{}, 100)))
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE queue_id = $1`, queue))
	}
	b.Exec(`SELECT queen.delete_queue_v1('q', $1)`, tenant)
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.retention_history WHERE messages_deleted > 0`))
}

// afterSteps describes all that a step may change.
const afterSteps = `SELECT concat_ws(E'\n',
	(SELECT string_agg(concat_ws(' ', name, log_start, txns_start, oldest_live_at, '/', oldest_txn_at,
		ARRAY(SELECT base_offset FROM queen.log_segments WHERE partition_id = p.id ORDER BY 1),
		ARRAY(SELECT base_offset FROM queen.log_txns WHERE partition_id = p.id ORDER BY 1),
		ARRAY(SELECT base_offset FROM queen.log_segment_keys WHERE partition_id = p.id)), E'\n' ORDER BY name) FROM queen.log_partitions AS p),
	queen.get_retention_timeseries_v1('{"queue": "q", "from": "2000-01-01", "to": "2100-01-01"}') -> 'totals')`

// The partitions have random segments, keys, cursors and watermarks, and groups subscribe at random
// times. A shared step must change and report exactly what a step on each partition does.
func TestSharedStepsEqualSingleSteps(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.policy("q", true, 60, 0, 0, 3600)
	queue := b.idOfQueue("q")
	session := b.Session()
	ctx := t.Context()
	rapid.Check(t, func(t *rapid.T) {
		tx, err := session.Begin(ctx)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback(ctx) }()
		pids := randomPartitions(t, queue, func(sql string, args ...any) { require.NoError(t, failure(tx.Exec(ctx, sql, args...)), sql) })
		outcome := func(call string, args ...any) string {
			savepoint, err := tx.Begin(ctx)
			require.NoError(t, err)
			var result, state string
			require.NoError(t, tx.QueryRow(ctx, call, args...).Scan(&result))
			require.NoError(t, tx.QueryRow(ctx, afterSteps).Scan(&state))
			require.NoError(t, savepoint.Rollback(ctx))
			return result + "\n" + state
		}
		compare := func(single, shared string, args ...any) {
			want := outcome(`SELECT concat_ws(' ', sum((r ->> 'deleted')::INT), sum((r ->> 'messages')::INT), sum((r ->> 'bytes')::INT),
				array_agg(id ORDER BY id) FILTER (WHERE r ->> 'deleted' = '0')) FROM unnest($1::UUID[]) AS id, queen.`+single+` AS r`, args...)
			require.Equal(t, want, outcome(`SELECT concat_ws(' ', r_deleted, r_messages, r_bytes, r_kept, r_later, r_alone) FROM queen.`+shared, args...), single)
		}
		cutoff := rapid.OneOf(rapid.Just[*time.Time](nil), rapid.Ptr(rapid.Map(rapid.IntRange(0, 9), instant), false), rapid.Ptr(rapid.Map(rapid.IntRange(1, 4), instant), false))
		step := fmt.Sprintf(`log_retention_shared_step_v1('%s', $1, $2, `, queue)
		for range 3 {
			compare(`log_retention_step_v1(id, $2, $3, 1000)`, step+`$3, 1000, NULL)`, pids, cutoff.Draw(t, "all"), cutoff.Draw(t, "completed"))
		}
		compare(`log_retention_step_v1(id, $2, $3, 1000)`, step+`$3, 1000, NULL)`, pids, nil, instant(9))
		both := cutoff.Draw(t, "both") // the rules tie, which decides the name in the history
		compare(`log_retention_step_v1(id, $2, $2, 1000)`, step+`$2, 1000, NULL)`, pids, both)
		compare(`log_evict_max_wait_step_v1(id, $2, 1000)`, step+`NULL, 1000, 'max_wait_time_eviction')`, pids, cutoff.Draw(t, "wait"))
		compare(`log_txns_purge_step_v1(id, $2, 1000)`, `log_txns_shared_step_v1($1, $2, 1000)`, pids, cutoff.Draw(t, "sidecar"))
	})
}

// instant returns one of a few times, so that segments, subscriptions and cutoffs often coincide.
func instant(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }

func randomPartitions(t *rapid.T, queue uuid.UUID, exec func(sql string, args ...any)) (pids []uuid.UUID) {
	groups := []string{"g", "h", "__QUEUE_MODE__"}
	for _, group := range groups {
		if rapid.Bool().Draw(t, "subscribed") {
			exec(`INSERT INTO queen.consumer_groups_metadata (queue_id, consumer_group, subscription_mode, subscription_timestamp)
				VALUES ($1, $2, 'timestamp', $3)`, queue, group, instant(rapid.IntRange(0, 9).Draw(t, "since")))
		}
	}
	for i := range 6 {
		pid, start := uuid.UUID{15: byte(i + 1)}, rapid.IntRange(0, 2).Draw(t, "start")
		watermark := rapid.Ptr(rapid.Map(rapid.IntRange(0, 2), instant), true).Draw(t, "watermark")
		exec(`INSERT INTO queen.log_partitions (id, queue_id, name, log_start, txns_start, oldest_live_at, oldest_txn_at)
			VALUES ($1, $2, $3, $4, $4, $5, $5)`, pid, queue, fmt.Sprint(i), start, watermark)
		next, hour := start+rapid.IntRange(0, 1).Draw(t, "gap"), 0
		for range rapid.IntRange(0, 5).Draw(t, "segments") {
			end := next + rapid.IntRange(0, 2).Draw(t, "messages")
			hour += rapid.IntRange(0, 2).Draw(t, "hours")
			exec(`WITH s AS (
					INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob, key_id) VALUES ($1, $2, $3, $4, $5, $6)
				), t AS (INSERT INTO queen.log_txns VALUES ($1, $2, $3, $4, $5))
				INSERT INTO queen.log_segment_keys SELECT $6, $1, $2 WHERE $6 IS NOT NULL
				ON CONFLICT (key_id, partition_id) DO UPDATE SET base_offset = excluded.base_offset`,
				pid, next, end, instant(hour), make([]byte, end+1), rapid.Ptr(rapid.Just("key"), true).Draw(t, "key"))
			next = end + 1
		}
		exec(`UPDATE queen.log_partitions SET last_offset = $2 WHERE id = $1`, pid, next-1)
		for _, group := range groups {
			if rapid.Bool().Draw(t, "has a cursor") {
				exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) VALUES ($1, $2, $3)`,
					pid, group, next-1-rapid.IntRange(0, next).Draw(t, "unread"))
			}
		}
		pids = append(pids, pid)
	}
	return pids
}
