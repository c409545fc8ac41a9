package stats_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/stats"
)

// refreshNow is the refresh that an operator requests from a broker.
const refreshNow = `SELECT queen.log_refresh_all_stats_v1()`

type bench struct {
	*sqltest.Bench
	calls stats.Database
}

func setup(t *testing.T) *bench {
	t.Helper()
	b := sqltest.New(t)
	return &bench{b, stats.Database{DB: b.DB}}
}

// counts holds the message counts of a queen.stats row.
type counts struct {
	Children, Total, Pending, Processing, Completed, DeadLetter int64
}

func (b *bench) counts(kind, key string) (f counts) {
	b.T.Helper()
	b.One([]any{&f.Children, &f.Total, &f.Pending, &f.Processing, &f.Completed, &f.DeadLetter},
		`SELECT child_count, total_messages, pending_messages, processing_messages, completed_messages, dead_letter_messages
		FROM queen.stats WHERE stat_type = $1 AND stat_key = $2`, kind, key)
	return f
}

// lag holds the lag columns of a queen.stats row.
type lag struct {
	AvgSeconds, MaxSeconds float64
	AvgOffsets, MaxOffsets int64
	Oldest, Newest         *time.Time
}

func (b *bench) lag(kind, key string) (l lag) {
	b.T.Helper()
	b.One([]any{&l.AvgSeconds, &l.MaxSeconds, &l.AvgOffsets, &l.MaxOffsets, &l.Oldest, &l.Newest},
		`SELECT avg_lag_seconds, max_lag_seconds, avg_offset_lag, max_offset_lag, oldest_pending_at, newest_message_at
		FROM queen.stats WHERE stat_type = $1 AND stat_key = $2`, kind, key)
	return l
}

func (b *bench) queueID(queue string) (id string) {
	b.T.Helper()
	b.One([]any{&id}, `SELECT id::text FROM queen.queues WHERE name = $1`, queue)
	return id
}

// eightMessages stores segments at the offsets 0, 2, 3 and 6 of one partition of the queue q.
func (b *bench) eightMessages() (pid uuid.UUID) {
	b.T.Helper()
	for _, messages := range []int{2, 1, 3, 2} {
		pid = b.Queued(sqltest.Fresh("q", "p", messages)).PartitionID
	}
	return pid
}

// refresh refreshes the statistics with pages small enough that there are always several.
func (b *bench) refresh() stats.Summary {
	b.T.Helper()
	turn, sum, err := b.calls.RefreshStatsPaged(b.T.Context(), 0, 2, 2)
	require.NoError(b.T, err)
	require.Equal(b.T, stats.Turn{State: stats.Done}, turn)
	return sum
}

func TestRefreshCountsByWatermarks(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.InsertStatsFixture("q")
	b.Configure("empty", `{}`)

	sum := b.refresh()
	require.WithinDuration(t, time.Now(), sum.RefreshedAt, time.Hour)
	sum.RefreshedAt = time.Time{}
	require.Equal(t, stats.Summary{Queues: 2, Partitions: 2, Namespaces: 2, Tasks: 1}, sum)
	// busy retains 8 messages, of which offsets 4 to 9 are pending. idle retains 1, which is
	// consumed.
	want := counts{Children: 2, Total: 9, Pending: 6, Processing: 2, Completed: 2, DeadLetter: 1}
	require.Equal(t, want, b.counts("queue", b.queueID("q")))
	require.Equal(t, counts{}, b.counts("queue", b.queueID("empty")))
	require.Equal(t, want, b.counts("system", "global"))
}

func TestRefreshNowIsTheSameInOneCall(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Equal(t, 0.0, b.Document(refreshNow)["namespaces"], "nothing is no error")
	require.Equal(t, counts{}, b.counts("system", "global"))

	b.InsertStatsFixture("q")
	out := b.Document(refreshNow)
	at, err := time.Parse("2006-01-02T15:04:05.000Z", out["refreshedAt"].(string))
	require.NoError(t, err)
	require.WithinDuration(t, time.Now(), at, time.Hour)
	delete(out, "refreshedAt")
	require.Equal(t, map[string]any{
		"engine": "segments", "queuesUpdated": 1.0, "segPartitions": 2.0, "namespaces": 1.0, "tasks": 1.0, "system": 1.0,
	}, out)
	require.Equal(t, counts{Children: 2, Total: 9, Pending: 6, Processing: 2, Completed: 2, DeadLetter: 1}, b.counts("queue", b.queueID("q")))
}

// Both limits apply to the queue as a whole. Partition a has a lease of six but two pending
// messages, and c has more dead letters than consumed messages.
func TestProcessingIsCappedAndCompletedFlooredPerQueue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.Queued(sqltest.Fresh("q", "a", 4)).PartitionID
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, batch_end, lease_expires_at)
		VALUES ($1, 'g', 1, 7, now() + interval '1 hour')`, a)
	b.Queued(sqltest.Fresh("q", "b", 3))
	c := b.Queued(sqltest.Fresh("q", "c", 1)).PartitionID
	b.Cursor(c, "g", 0)
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT $1, 'g', n FROM generate_series(1, 2) AS n`, c)
	b.refresh()
	// Completed is 2 from a plus 1 from c minus 2 dead letters. Per partition it would be 2.
	require.Equal(t, counts{Children: 3, Total: 8, Pending: 5, Processing: 5, Completed: 1, DeadLetter: 2}, b.counts("queue", b.queueID("q")))

	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT $1, 'g', n FROM generate_series(3, 6) AS n`, c)
	b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE partition_id = $1`, a)
	b.refresh()
	require.Equal(t, counts{Children: 3, Total: 8, Pending: 5, DeadLetter: 6}, b.counts("queue", b.queueID("q")))
}

func TestRefreshMeasuresTheLag(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.eightMessages()
	for base, age := range map[int64]string{0: "50 s", 2: "40.9 s", 3: "30 s", 6: "20 s"} {
		b.Exec(`UPDATE queen.log_segments SET created_at = now() - $3::text::interval WHERE partition_id = $1 AND base_offset = $2`, pid, base, age)
	}
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = (SELECT min(created_at) FROM queen.log_segments) WHERE id = $1`, pid)
	stamp := func(base int64) (at *time.Time) {
		b.One([]any{&at}, `SELECT created_at FROM queen.log_segments WHERE base_offset = $1`, base)
		return at
	}
	check := func(pending int64, oldest *time.Time, why string) {
		t.Helper()
		b.refresh()
		l := b.lag("queue", b.queueID("q"))
		require.Nil(t, l.Newest)
		require.Equal(t, []int64{pending, pending}, []int64{l.AvgOffsets, l.MaxOffsets}, why)
		require.Equal(t, oldest, l.Oldest, why)
		var seconds float64
		b.One([]any{&seconds}, `SELECT coalesce(floor(extract(epoch from last_computed_at - $1::timestamptz)), 0)::float8
			FROM queen.stats WHERE stat_type = 'queue'`, oldest)
		require.Equal(t, []float64{seconds, seconds}, []float64{l.AvgSeconds, l.MaxSeconds}, "whole seconds: %s", why)
	}
	check(8, stamp(0), "no cursor")
	b.Cursor(pid, "g", -1)
	check(8, stamp(0), "nothing consumed")
	b.Exec(`UPDATE queen.log_consumers SET committed = 1`)
	check(6, stamp(2), "the next segment")
	b.Exec(`UPDATE queen.log_consumers SET committed = 3`)
	check(4, stamp(3), "in the middle of a segment")
	b.Exec(`DELETE FROM queen.log_segments WHERE base_offset = 3`)
	check(4, stamp(6), "the next one after a gap")
	b.Exec(`UPDATE queen.log_consumers SET committed = 7`)
	check(0, nil, "all consumed")
}

// A database that was just upgraded has no watermarks yet.
func TestRefreshFindsTheOldestWithoutAWatermark(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.eightMessages()
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = NULL`)
	b.refresh()
	var want time.Time
	b.One([]any{&want}, `SELECT created_at FROM queen.log_segments WHERE partition_id = $1 AND base_offset = 0`, pid)
	require.Equal(t, &want, b.lag("queue", b.queueID("q")).Oldest)
}

func TestRatesCountFromTheLastRefresh(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.Queued(sqltest.Fresh("q", "p", 4)).PartitionID
	b.Cursor(pid, "g", 0)
	rates := func() (in, out float64) {
		b.refresh()
		per := b.Document(`SELECT queen.get_stats_overview_v1($1)`, store.DefaultTenant())["throughput"].(map[string]any)
		return per["ingestedPerSecond"].(float64), per["processedPerSecond"].(float64)
	}
	in, out := rates()
	require.Equal(t, []float64{0, 0}, []float64{in, out}, "there is none before")

	aged := func(interval string) {
		b.Exec(`UPDATE queen.stats SET last_computed_at = last_computed_at - $1::text::interval`, interval)
	}
	b.Queued(sqltest.Fresh("q", "p", 6))
	b.Exec(`UPDATE queen.log_consumers SET committed = 3`)
	aged("1000 s")
	in, out = rates()
	require.InDelta(t, 6.0/1000, in, 1e-4)
	require.InDelta(t, 3.0/1000, out, 1e-4)
	var total, completed int64
	var elapsed float64
	b.One([]any{&total, &completed, &elapsed}, `SELECT prev_total, prev_completed, extract(epoch FROM last_computed_at - prev_at)::float8
		FROM queen.stats WHERE stat_type = 'namespace'`)
	require.Equal(t, []int64{4, 1}, []int64{total, completed}, "the rollups have previous values as well")
	require.InDelta(t, 1000, elapsed, 60)

	b.Exec(`UPDATE queen.log_partitions SET log_start = 4`)
	aged("10 s")
	in, out = rates()
	require.Equal(t, []float64{0, 0}, []float64{in, out}, "a sweep is no negative rate")
}

func TestRateNeedsThreeSeconds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	cases := []struct {
		now, before int64
		elapsed     *string
		want        float64
	}{
		{40, 10, new("3 s"), 10},
		{40, 10, new("2.999 s"), 0},
		{40, 10, new("-10 s"), 0},
		{10, 40, new("10 s"), 0},
		{40, 10, nil, 0},
	}
	for _, c := range cases {
		var got float64
		b.One([]any{&got}, `SELECT queen.stats_rate_v1($1, $2, now(), now() - $3::text::interval)`, c.now, c.before, c.elapsed)
		require.Equal(t, c.want, got, "%v", c)
	}
}
