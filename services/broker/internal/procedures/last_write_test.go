package procedures_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/browse"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// These tests cover the invariant last-write: last_write_at lags, and nothing that a user sees does.

// idle makes the last write of every partition older.
func (b *bench) idle(by time.Duration) {
	b.t.Helper()
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = last_write_at - $1::interval, written_at = written_at - $1,
		oldest_live_at = oldest_live_at - $1, oldest_txn_at = oldest_txn_at - $1`, by)
	b.Exec(`UPDATE queen.log_segments SET created_at = created_at - $1::interval`, by)
	b.Exec(`UPDATE queen.log_txns SET created_at = created_at - $1::interval`, by)
	b.Exec(`UPDATE queen.log_writes SET written_at = written_at - $1::interval`, by)
}

// partitionRows returns the number of partitions that a statement has "updated" or "hot_updated".
func (b *popBench) partitionRows(how, statement string, args ...any) int {
	b.t.Helper()
	count := `SELECT pg_stat_get_xact_tuples_` + how + `('queen.log_partitions'::regclass)`
	var before, after int
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		require.NoError(b.t, tx.QueryRow(ctx, count).Scan(&before))
		_, err := tx.Exec(ctx, statement, args...)
		require.NoError(b.t, err)
		return tx.QueryRow(ctx, count).Scan(&after)
	})
	return after - before
}

func TestPushesToIdlePartitionsAreHeapOnlyUpdates(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const partitions = 10 // all their versions fit one page
	for i := range partitions {
		b.Queued(segment("q", fmt.Sprint(i), 1))
	}
	const push = `SELECT queen.log_push_one_v1('q', name, 1, $1, -2, 'x') FROM queen.log_partitions`
	b.idle(5 * time.Second)
	b.Exec(`VACUUM FULL queen.log_partitions`)
	require.Equal(t, partitions, b.partitionRows("hot_updated", push, hash(2)))
	b.idle(time.Minute)
	require.Zero(t, b.partitionRows("hot_updated", push, hash(2)))
}

func TestThePushThatCreatesAPartitionUpdatesNoRow(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const push = `SELECT queen.log_push_multi_v2('{q}', ARRAY[$1], '{1}', ARRAY[$2::bytea], '{-1}', '{x}', ARRAY[$3::uuid], '{NULL}', NULL, NULL, NULL, 0)`
	// A push that stalls dates its segment again, so one in many is enough.
	for try := 0; b.partitionRows("updated", push, fmt.Sprint(try), hash(1), store.DefaultTenant()) > 0; try++ {
		require.Less(t, try, 200)
	}
	b.Exec(`SELECT queen.log_provision_v1(ARRAY[$1, $1]::uuid[], '{q,q}', '{empty,later}')`, store.DefaultTenant())
	b.Push(segment("q", "new", 1), segment("q", "later", 1), segment("q", "0", 1))
	require.Zero(t, b.Count(countMisdated))
}

// countMisdated counts the partitions whose times are not those of their only segment.
const countMisdated = `SELECT count(*) FROM queen.log_partitions AS p LEFT JOIN queen.log_segments AS s ON s.partition_id = p.id
	WHERE (p.oldest_live_at, p.oldest_txn_at, p.written_at) IS DISTINCT FROM (s.created_at, s.created_at, s.created_at) OR s.clock_at IS NOT NULL`

func TestTheSegmentOfANewPartitionIsDatedAfterAWait(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.configure("q", `{}`, false)
	release := b.hold(`SELECT queen.log_provision_v1(ARRAY[$1::uuid], '{q}', '{b}')`, store.DefaultTenant())
	pushed := make(chan error, 1)
	go func() {
		_, err := b.store.PushBundle(t.Context(), []store.PushSegment{segment("q", "a", 1), segment("q", "b", 1)}, store.SkipLocked)
		pushed <- err
	}()
	b.waiting(1)
	var released time.Time
	b.One([]any{&released}, `SELECT clock_timestamp() FROM pg_sleep(0.021)`)
	release()
	require.NoError(t, <-pushed)
	require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM queen.log_segments WHERE created_at > $1`, released))
	require.Zero(t, b.Count(countMisdated))
}

func TestLastWriteAtLagsByAtMostAMinute(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(minted(1))
	// A time in the future makes the previous write, not the clock, decide the timestamp.
	at := time.Now().Add(time.Hour).Truncate(time.Second)
	for lag, moves := range map[time.Duration]bool{0: false, time.Minute: false, time.Minute + time.Millisecond: true} {
		b.Exec(`UPDATE queen.log_partitions SET last_write_at = $1, written_at = $2`, at, at.Add(lag))
		require.WithinDuration(t, at.Add(lag), b.Queued(minted(2)).CreatedAt, 0)
		require.Equal(t, moves, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE last_write_at <> $1`, at) == 1, "%s", lag)
	}
}

func TestAWriteThatLeavesTheIndexAloneIsFound(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	ctx, tenant := t.Context(), store.DefaultTenant()
	b.Push(segment("q", "written", 1), segment("q", "idle", 1))
	require.Len(t, b.wildcard("q", store.Pop{Tenant: tenant, Group: "g", Budget: 9, AutoAck: true, SubMode: "all"}), 2)
	b.idle(30 * time.Second)
	written := b.Queued(segment("q", "written", 2))
	before := written.CreatedAt.Add(-time.Second)

	recent := b.recentPartitions([]store.HotlistRing{{Tenant: tenant, Queue: "q", Group: "g"}}, 20, 10)
	require.Equal(t, []recentPartition{{PartitionRef: store.PartitionRef{ID: written.PartitionID, Name: "written"}}}, recent, "a lost hint")

	require.Equal(t, []string{"written"}, b.sweep("q", &before, 5), "changed partitions")
	listed := b.bench.list(browse.MessageFilter{Scope: sqlcall.WholeTenant(tenant), From: before, Limit: 5})
	require.Equal(t, []string{written.PartitionID.String() + "/1/0"}, listed.places())
	detail := read[struct{ LastWriteAt time.Time }](t)(b.store.PartitionDetail(ctx, tenant, "q", "written"))
	require.WithinDuration(t, written.CreatedAt, detail.LastWriteAt, time.Millisecond)

	require.EqualValues(t, 1, b.Count(`SELECT n.r_next FROM queen.log_partitions AS p, queen.log_next_at_v1(p, $1) AS n WHERE p.name = 'written'`, before),
		"the start of a subscription")

	// The search of a wildcard pop begins two minutes before its watermark.
	b.Exec(`INSERT INTO queen.consumer_watermarks (queue_id, consumer_group, last_empty_scan_at, updated_at) SELECT id, 'g', $1, now() FROM queen.queues
		ON CONFLICT (queue_id, consumer_group) DO UPDATE SET last_empty_scan_at = $1`, before.Add(2*time.Minute))
	require.Equal(t, []span{{"written", 1, 1}}, b.wildcard("q", store.Pop{Tenant: tenant, Group: "g", Budget: 9, AutoAck: true}))

	b.Exec(`DELETE FROM queen.log_segments`)
	b.Exec(`DELETE FROM queen.log_consumers`)
	b.Exec(`UPDATE queen.log_partitions SET created_at = 'epoch'`)
	var unused []string
	b.One([]any{&unused}, `SELECT array_agg(name) FROM queen.log_partitions WHERE queen.log_partition_dead_v1(id, $1)`, before)
	require.Equal(t, []string{"idle"}, unused, "the cleanup")
}

func TestChangedPartitionsAreOrderedByTheirExactTimes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{}`, false)
	r := rand.New(rand.NewPCG(1, 2))
	start := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	var names []string
	for i := range 30 {
		names = append(names, fmt.Sprint(99-i))
		written := start.Add(time.Duration(i) * 7 * time.Second)
		b.partitionAt("q", names[i], written.Add(-time.Duration(r.IntN(61))*time.Second))
		b.Exec(`UPDATE queen.log_partitions SET written_at = $2 WHERE name = $1`, names[i], written)
	}
	since := start.Add(70 * time.Second)
	for _, limit := range []int{1, 2, 7, 20, 21} {
		require.Equal(t, names[10:], b.sweep("q", &since, limit), limit)
	}
}

func TestTheRecordOfPushesIsPurgedAfterAMinute(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, age := range []time.Duration{-time.Hour, 0, 30 * time.Second, 61 * time.Second} {
		b.Exec(`INSERT INTO queen.log_writes VALUES (now() - $1::interval, '{}', '{}', '{}')`, age)
	}
	require.EqualValues(t, 2, b.Count(`SELECT queen.metrics_purge_v1(now() - interval '1 day', 10) + queen.system_metrics_purge_v1(now() - interval '1 day', 10)`))
	require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM queen.log_writes WHERE written_at BETWEEN now() - interval '1 minute' AND now()`))
}

func TestTheWatchQueryLeavesOutOnlyKnownPushes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first := b.Push(segment("q", "a", 1, 2), segment("q", "b", 1))
	second := b.Push(segment("q", "a", 3), segment("q", "c", 1))
	watch := func(known ...store.KnownPush) (names []string) {
		rings := []store.HotlistRing{{Tenant: store.DefaultTenant(), Queue: "q", Group: "g"}}
		states, err := b.store.HotlistWatch(t.Context(), rings, known, time.Minute, 10, 0)
		require.NoError(t, err)
		for _, p := range states[0].Lanes {
			names = append(names, p.Name)
		}
		return names
	}
	a := first[0].PartitionID
	require.Equal(t, a, second[0].PartitionID)
	require.ElementsMatch(t, []string{"a", "b", "c"}, watch())
	require.ElementsMatch(t, []string{"a", "b", "c"}, watch(store.KnownPush{PartitionID: a}, store.KnownPush{PartitionID: first[1].PartitionID, LastOffset: 1}))
	require.ElementsMatch(t, []string{"a", "c"}, watch(store.KnownPush{PartitionID: a, LastOffset: 1}))
	require.Empty(t, watch(store.KnownPush{PartitionID: a, LastOffset: 1}, store.KnownPush{PartitionID: a, LastOffset: 2}))
}
