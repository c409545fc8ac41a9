package watch_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/watch"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func setup(t *testing.T) (*sqltest.Bench, watch.Database) {
	t.Helper()
	b := sqltest.New(t)
	return b, watch.Database{DB: b.DB}
}

// Queues with the same name count as one. A queue that is named "other" is summed with the others.
func TestOldestQueuesHaveTheirOwnBacklog(t *testing.T) {
	t.Parallel()
	b, db := setup(t)
	backlogs, err := db.QueueBacklogs(t.Context(), 3)
	require.NoError(t, err)
	require.Empty(t, backlogs)

	b.Exec(`INSERT INTO queen.queues (name, created_at)
		SELECT name, now() + n * interval '1 second' FROM unnest('{z,b,other,a,y}'::text[]) WITH ORDINALITY AS u (name, n)`)
	b.Exec(`INSERT INTO queen.queues (tenant_id, name) VALUES (gen_random_uuid(), 'z')`)
	b.Push(sqltest.Fresh("z", "p", 1), sqltest.Fresh("a", "p", 1), sqltest.Fresh("y", "p", 1))
	b.Exec(`SELECT queen.log_refresh_all_stats_v1()`)
	backlogs, err = db.QueueBacklogs(t.Context(), 3)
	require.NoError(t, err)
	require.ElementsMatch(t, []watch.QueueBacklog{
		{Queue: "z", Partitions: 1, Pending: 1}, {Queue: "b"}, {Queue: "other", Partitions: 2, Pending: 2},
	}, withoutAges(backlogs))
}

func withoutAges(backlogs []watch.QueueBacklog) []watch.QueueBacklog {
	for i := range backlogs {
		backlogs[i].OldestPendingSeconds = 0
	}
	return backlogs
}

func TestBacklogsReportAgeOfOldestMessage(t *testing.T) {
	t.Parallel()
	b, db := setup(t)
	b.InsertStatsFixture("q")
	b.Exec(`UPDATE queen.log_segments SET created_at = created_at - interval '90 seconds'`)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - interval '90 seconds'`)
	b.Exec(`SELECT queen.log_refresh_all_stats_v1()`)
	b.Exec(`UPDATE queen.stats SET retained_bytes = 17 WHERE stat_type = 'queue'`)
	backlogs, err := db.QueueBacklogs(t.Context(), 1)
	require.NoError(t, err)
	require.Len(t, backlogs, 1)
	require.InDelta(t, 110, backlogs[0].OldestPendingSeconds, 20)
	require.Equal(t, []watch.QueueBacklog{{Queue: "q", Partitions: 2, Pending: 6, Processing: 2, RetainedBytes: 17}}, withoutAges(backlogs))
}

func TestTheLagOfGroups(t *testing.T) {
	t.Parallel()
	b, db := setup(t)
	b.InsertStatsFixture("q") // busy retains offsets 2 to 9; idle has one message, consumed in queue mode
	for id := range 3 {
		b.Queued(sqltest.Fresh("q", fmt.Sprint("new-", id), 2))
	}
	b.Queued(sqltest.Fresh("hidden", "p", 1))
	b.Exec(`UPDATE queen.queues SET created_at = now() + interval '1 hour' WHERE name = 'hidden'`)
	subscribe := func(group, mode string) {
		b.Exec(`INSERT INTO queen.consumer_groups_metadata (consumer_group, queue_id, subscription_mode, subscription_timestamp)
			SELECT $1, id, $2, CASE $2 WHEN 'all' THEN 'epoch' ELSE now() + interval '2 seconds' END FROM queen.queues`, group, mode)
	}
	subscribe("slow", "all")  // has no cursor in new partitions
	subscribe("late", "new")  // has never popped
	subscribe("whole", "all") // has never popped
	want := []watch.GroupLag{
		{"q", "slow", 6 + 1 + 6, 5, 0},
		{"q", "fast", 3, 1, 0}, // pops only that partition
		{"q", "__QUEUE_MODE__", 8, 1, 0},
		{"q", "whole", 8 + 1 + 6, 5, 0},
		{"q", "late", 0, 0, 0},
		{"other", "slow", 1, 1, 0}, {"other", "whole", 1, 1, 0}, {"other", "late", 0, 0, 0},
	}
	for _, partitions := range []int{1, 2, 100} {
		got, err := db.GroupLagsPaged(t.Context(), 1, partitions)
		require.NoError(t, err)
		require.ElementsMatch(t, want, got, "pages of %d", partitions)
	}
	got, err := db.GroupLags(t.Context(), 1)
	require.NoError(t, err)
	require.ElementsMatch(t, want, got)

	b.Exec(`UPDATE queen.log_consumers SET halted_offset = committed + 1 WHERE consumer_group = 'fast'`)
	b.Exec(`UPDATE queen.log_consumers SET retry_at = now() + interval '1 hour' WHERE consumer_group = '__QUEUE_MODE__'`)
	b.Exec(`WITH p AS (UPDATE queen.log_partitions SET last_write_at = now() + interval '1 hour' WHERE name = 'new-0' RETURNING id, last_write_at)
		UPDATE queen.log_segments SET created_at = p.last_write_at FROM p WHERE partition_id = p.id`)
	b.Pause("q", "whole", "", nil)
	b.Pause("q", "slow", "busy", nil)
	b.Pause("q", "slow", "new-1", nil)
	want[0].Partitions, want[1].Partitions, want[1].Halted, want[2].Partitions, want[3].Partitions = 3, 0, 1, 0, 0
	want[4].Partitions, want[4].Messages = 1, 2 // written after the subscription
	got, err = db.GroupLagsPaged(t.Context(), 1, 2)
	require.NoError(t, err)
	require.ElementsMatch(t, want, got, "held partitions are no work")

	b.Exec(`DELETE FROM queen.consumer_groups_metadata`)
	b.Exec(`DELETE FROM queen.log_consumers`)
	got, err = db.GroupLagsPaged(t.Context(), 1, 1)
	require.NoError(t, err)
	require.Empty(t, got)
}

func TestTheHealthOfTheDatabase(t *testing.T) {
	t.Parallel()
	b, db := setup(t)
	quiet, err := db.DatabaseHealth(t.Context())
	require.NoError(t, err)
	require.Zero(t, quiet.IdleInTransaction)
	require.Zero(t, quiet.LongestTransaction)
	require.Positive(t, quiet.MaxConnections)
	require.Positive(t, quiet.Connections)
	require.Less(t, quiet.Connections, quiet.MaxConnections)
	require.Greater(t, quiet.DatabaseBytes, int64(1<<20))
	require.Positive(t, quiet.WALWritten)
	require.Positive(t, quiet.FreezeAge)
	require.NotNil(t, quiet.WALBytes, "a superuser may look")
	require.Contains(t, quiet.Horizons, "slot")
	require.Contains(t, quiet.Horizons, "prepared")
	names := map[string]bool{}
	for _, table := range quiet.Tables {
		names[table.Table] = true
	}
	for _, hot := range []string{"log_partitions", "log_consumers", "log_segments", "log_txns", "kv", "log_timers"} {
		require.Contains(t, names, hot)
	}

	// This session holds a snapshot while it is idle.
	conn := b.Session()
	tx, err := conn.BeginTx(t.Context(), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	require.NoError(t, err)
	var one int
	require.NoError(t, tx.QueryRow(t.Context(), `SELECT 1 FROM pg_sleep(0.01)`).Scan(&one))
	held, err := db.DatabaseHealth(t.Context())
	require.NoError(t, err)
	require.Equal(t, int64(1), held.IdleInTransaction)
	require.Zero(t, held.LongTransactions)
	require.GreaterOrEqual(t, held.LongestTransaction, 0.01)
	require.GreaterOrEqual(t, held.OldestSnapshot, held.LongestTransaction)
	require.Less(t, held.LongestIdle, held.LongestTransaction)
	require.Greater(t, held.Connections, int64(1))
}

// Retention periods without retentionEnabled delete nothing, which is usually a mistake.
func TestQueuesWhoseRetentionIsSwitchedOff(t *testing.T) {
	t.Parallel()
	b, db := setup(t)
	off := func() int64 {
		n, err := db.RetentionSwitchedOff(t.Context())
		require.NoError(t, err)
		return n
	}
	b.Configure("none", `{}`)
	b.Configure("evicts", `{"maxWaitTimeSeconds": 60}`)
	b.Configure("on", `{"retentionEnabled": true, "retentionSeconds": 60, "completedRetentionSeconds": 60}`)
	require.Zero(t, off())
	b.Configure("time", `{"retentionSeconds": 60}`)
	require.EqualValues(t, 1, off())
	b.Configure("completed", `{"completedRetentionSeconds": 60}`)
	require.EqualValues(t, 2, off())
	b.Configure("time", `{"retentionSeconds": 60, "retentionEnabled": true}`)
	require.EqualValues(t, 1, off())
}
