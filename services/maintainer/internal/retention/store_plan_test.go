package retention_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

func (b *bench) plan() retention.Plan {
	b.T.Helper()
	p, err := b.m.Plan(b.T.Context())
	require.NoError(b.T, err)
	return p
}

// policy configures a queue with retention options in seconds.
func (b *bench) policy(queue string, enabled bool, all, completed, maxWait, dedup int) {
	b.T.Helper()
	b.Configure(queue, fmt.Sprintf(`{"retentionEnabled": %t, "retentionSeconds": %d, "completedRetentionSeconds": %d,
		"maxWaitTimeSeconds": %d, "dedupWindowSeconds": %d}`, enabled, all, completed, maxWait, dedup))
}

// The cutoffs are the queue's periods before a single now(), and nil for disabled rules.
func TestCutoffsOfThePlan(t *testing.T) {
	t.Parallel()
	const off = -1
	cases := map[string]struct {
		enabled                     bool
		all, completed, wait, dedup int
		want                        [4]int // seconds before now: all, completed, txns, max wait
	}{
		"nothing asked for":           {dedup: 3600, want: [4]int{off, off, 3600, off}},
		"windows without the switch":  {all: 100, completed: 100, want: [4]int{off, off, 900, off}},
		"the switch without a window": {enabled: true, want: [4]int{off, off, 900, off}},
		"age":                         {enabled: true, all: 100, want: [4]int{100, off, 900, off}},
		"consumed":                    {enabled: true, completed: 100, want: [4]int{off, 100, 900, off}},
		"both":                        {enabled: true, all: 200, completed: 100, want: [4]int{200, 100, 900, off}},
		"wait without the switch":     {wait: 10, want: [4]int{off, off, 900, 10}},
		"sidecar below the floor":     {dedup: 899, want: [4]int{off, off, 900, off}},
		"sidecar above the floor":     {dedup: 901, want: [4]int{off, off, 901, off}},
		"sidecar of late acks":        {completed: 5000, dedup: 3600, want: [4]int{off, off, 5000, off}},
	}
	b := setupLeader(t)
	for name, tc := range cases {
		b.policy(name, tc.enabled, tc.all, tc.completed, tc.wait, tc.dedup)
		b.Fill(name, "p", 1, 3*time.Hour)
	}
	p := b.plan()
	require.Len(t, p.Queues, len(cases), "every sidecar is due")
	require.True(t, slices.IsSortedFunc(p.Queues, func(x, y retention.QueuePlan) int { return slices.Compare(x.Queue[:], y.Queue[:]) }))
	for _, q := range p.Queues {
		tc := cases[q.Name]
		for i, cutoff := range []*time.Time{q.All, q.Completed, q.Txns, q.MaxWait} {
			if tc.want[i] == off {
				require.Nil(t, cutoff, "%s: cutoff %d", q.Name, i)
				continue
			}
			require.Equal(t, time.Duration(tc.want[i])*time.Second, p.Now.Sub(*cutoff), "%s: cutoff %d", q.Name, i)
		}
		require.Equal(t, tc.want[0] != off || tc.want[1] != off, q.LiveDue, q.Name)
		require.Equal(t, tc.want[3] != off, q.EvictDue, q.Name)
		require.True(t, q.TxnsDue, q.Name)
	}
}

// The plan lists only queues with something due, and by how much it is overdue.
func TestPlanListsQueuesWithDueWork(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	require.Empty(t, b.plan().Queues)
	require.WithinDuration(t, time.Now(), b.plan().Now, time.Minute)
	b.policy("q", true, 3600, 0, 0, 7200)
	b.Fill("q", "p", 1, 3590*time.Second)
	require.Empty(t, b.plan().Queues, "not old enough")
	b.Fill("q", "p2", 1, 3700*time.Second)
	q := b.plan().Queues
	require.Len(t, q, 1)
	require.True(t, q[0].LiveDue)
	require.False(t, q[0].TxnsDue)
	require.InDelta(t, 100, q[0].OldestDue.Seconds(), 30)
	b.Fill("q", "p3", 1, 7300*time.Second)
	require.True(t, b.plan().Queues[0].TxnsDue)

	b.policy("q", true, 0, 0, 0, 7200)
	q = b.plan().Queues
	require.Len(t, q, 1)
	require.False(t, q[0].LiveDue)
	require.Zero(t, q[0].OldestDue, "sidecar rows do not count as overdue")
}

// A statement fails on a closed session, so a page that succeeds there has run none.
func TestASidecarPageBeforeThePlansOldestRowIsNotRead(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.policy("q", false, 0, 0, 0, 3600)
	pid := b.Fill("q", "p", 1, 2*time.Hour)
	var oldest time.Time
	b.One([]any{&oldest}, `SELECT oldest_txn_at FROM queen.log_partitions WHERE id = $1`, pid)
	q := b.plan().Queues[0]
	page := func(cutoff time.Time) (retention.Page, error) {
		q.Txns = &cutoff
		return b.m.TxnsPage(t.Context(), q, retention.PartitionKey{}, 10)
	}
	p, err := page(oldest.Add(time.Microsecond))
	require.NoError(t, err)
	require.Equal(t, []uuid.UUID{pid}, p.Due)

	b.m.Close(t.Context())
	p, err = page(oldest)
	require.NoError(t, err)
	require.Zero(t, p)
	_, err = page(oldest.Add(time.Microsecond))
	require.Error(t, err)
}

// When two tenants use the same queue name, each queue keeps its own cutoffs.
func TestThePlanJoinsByIdAlone(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	other := uuid.New()
	b.policy("same", true, 60, 0, 0, 3600)
	b.Exec(sqltest.ConfigureQueue, "same", `{"retentionEnabled": false}`, other)
	mine := b.Fill("same", "p", 1, time.Minute*10)
	seg := sqltest.Fresh("same", "p", 1)
	seg.Tenant = other
	theirs := b.Queued(seg).PartitionID
	b.Exec(`UPDATE queen.log_segments SET created_at = now() - interval '10 minutes'`)
	b.RecomputeWatermarks(theirs)
	p := b.plan()
	require.Len(t, p.Queues, 1)
	page, err := b.m.RetentionPage(t.Context(), p.Queues[0], retention.PartitionKey{}, retention.PartitionKey{}, 10)
	require.NoError(t, err)
	require.Equal(t, []uuid.UUID{mine}, page.Due)

	var text string
	b.One([]any{&text}, `SELECT pg_get_functiondef('queen.log_retention_plan_v2'::regproc)`)
	require.Contains(t, text, "p.queue_id = q.id")
	require.NotContains(t, text, "q.name =")
	require.NotContains(t, text, "p.name")
}

// held creates a queue whose partition i is 10 * (i + 1) minutes old.
func (b *bench) held(partitions int) (retention.QueuePlan, []uuid.UUID) {
	b.policy("q", true, 0, 60, 0, 3600)
	ids := make([]uuid.UUID, partitions)
	for i := range ids {
		ids[i] = b.Fill("q", fmt.Sprint("partition", i), 10, time.Duration(i+1)*10*time.Minute)
	}
	return b.plan().Queues[0], ids
}

// A partition is held back if only the completed rule applies and either no group has read it or
// some group has not reached its first segment.
func TestHeldPartitionsAreExaminedAndNotDue(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	q, ids := b.held(6)
	b.Cursor(ids[1], "g", -1)
	b.Cursor(ids[2], "g", 0) // the first segment is only partly consumed, so a step will delete nothing
	b.Cursor(ids[3], "g", 9)
	b.Cursor(ids[4], "g", 9)
	b.Cursor(ids[4], "slow", -1)
	page := func(q retention.QueuePlan) retention.Page {
		p, err := b.m.RetentionPage(t.Context(), q, retention.PartitionKey{}, retention.PartitionKey{}, 10)
		require.NoError(t, err)
		return p
	}
	p := page(q)
	require.Equal(t, sorted(ids[2], ids[3]), p.Due)
	require.Equal(t, 6, p.Examined)
	require.Equal(t, ids[0], p.Last.ID, "the youngest is last")

	q.All = ago(55 * time.Minute)
	require.Equal(t, sorted(ids[2], ids[3], ids[5]), page(q).Due, "the age rule holds nothing")
	q.All, q.Completed = ago(35*time.Minute), ago(45*time.Minute)
	p = page(q)
	require.Equal(t, sorted(ids[3], ids[4], ids[5]), p.Due)
	require.Equal(t, 3, p.Examined, "the later cutoff ends the page")
}

func sorted(ids ...uuid.UUID) []uuid.UUID {
	slices.SortFunc(ids, func(x, y uuid.UUID) int { return slices.Compare(x[:], y[:]) })
	return ids
}

// Pages list each partition once, oldest first, and can stop at a given key.
func TestPagesFollowEachOther(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	q, ids := b.held(5)
	// Partitions with the same timestamp are ordered by id.
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = now() - interval '1 day', oldest_txn_at = now() - interval '1 day' WHERE id <> $1`, ids[0])
	q.All, q.MaxWait = ago(time.Minute), ago(time.Minute)
	pages := map[string]func(after retention.PartitionKey) (retention.Page, error){
		"retention": func(after retention.PartitionKey) (retention.Page, error) {
			return b.m.RetentionPage(t.Context(), q, after, retention.PartitionKey{}, 2)
		},
		"eviction": func(after retention.PartitionKey) (retention.Page, error) {
			return b.m.EvictPage(t.Context(), q, after, 2)
		},
		"sidecar": func(after retention.PartitionKey) (retention.Page, error) {
			all := q
			all.Txns = ago(time.Minute)
			return b.m.TxnsPage(t.Context(), all, after, 2)
		},
	}
	want := append(sorted(slices.Clone(ids[1:])...), ids[0])
	for name, next := range pages {
		var seen []uuid.UUID
		var key, third retention.PartitionKey
		for n := range 3 {
			p, err := next(key)
			require.NoError(t, err)
			require.Equal(t, min(2, 5-2*n), p.Examined, name)
			require.Equal(t, want[2*n:2*n+p.Examined], p.Due, name)
			seen, key = append(seen, p.Due...), p.Last
			if n == 1 {
				third = key
			}
		}
		require.Equal(t, want, seen, name)
		p, err := next(key)
		require.NoError(t, err)
		require.Equal(t, retention.Page{Due: []uuid.UUID{}}, p, "%s: behind the end", name)
		if name == "retention" {
			p, err = b.m.RetentionPage(t.Context(), q, retention.PartitionKey{}, third, 10)
			require.NoError(t, err)
			require.Equal(t, 4, p.Examined, "up to the key and with it")
			require.Equal(t, third, p.Last)
		}
	}
}

func TestTheNextEviction(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	next := func() *time.Duration {
		d, err := b.m.NextEviction(t.Context())
		require.NoError(t, err)
		return d
	}
	b.Fill("plain", "p", 1, time.Hour)
	require.Nil(t, next(), "no queue has a maximum")
	b.policy("empty", false, 0, 0, 10, 3600)
	require.Nil(t, next(), "and nothing waits in this one")
	b.policy("q", false, 0, 0, 3600, 3600)
	b.Fill("q", "p", 1, 50*time.Minute)
	require.InDelta(t, 600, next().Seconds(), 60)
	b.Fill("q", "older", 1, 2*time.Hour)
	require.Zero(t, *next())
}

// Even with plans made on empty tables, the work list reads no segment and no partition that is not
// due, and a step reads little more than it deletes. A backlog is therefore read once, not once per
// step.
func TestMaintenanceReadsLittleMoreThanItDeletes(t *testing.T) {
	t.Parallel()
	for _, analyzed := range []bool{true, false} {
		t.Run(fmt.Sprint("statistics ", analyzed), func(t *testing.T) {
			t.Parallel()
			testMaintenanceReads(t, analyzed)
		})
	}
}

func testMaintenanceReads(t *testing.T, analyzed bool) {
	t.Helper()
	b := setupLeader(t)
	b.policy("q", true, 3600, 60, 60, 3600)
	pid := b.Fill("q", "deep", 1, time.Minute)
	session := b.Session()
	queue := `(SELECT id FROM queen.queues WHERE name = 'q')`
	partition := "'" + pid.String() + "'"
	before := "'" + pid.String()[:24] + "000000000000'"
	several := partition + `::UUID || ARRAY(SELECT md5(g::TEXT)::UUID FROM generate_series(1, 10) AS g)`
	calls := []struct {
		name, call                           string
		partitions, segments, sidecar, toast int64
	}{
		{"plan", `SELECT count(*) FROM queen.log_retention_plan_v2()`, 2, 0, 0, 0}, // the first entry of each index
		{"next eviction", `SELECT queen.log_next_eviction_v1()`, 1, 0, 0, 0},
		{"page of held partitions", `SELECT queen.log_retention_page_v1(` + queue + `, NULL, now(), 'epoch', '00000000-0000-0000-0000-000000000000', NULL, NULL, 100)`, 110, 0, 0, 0},
		{"page of sidecars", `SELECT queen.log_txns_page_v1(` + queue + `, now(), 'epoch', '00000000-0000-0000-0000-000000000000', 100)`, 110, 0, 0, 0},
		{"walk", `SELECT queen.log_watermark_walk_step_v1('00000000-0000-0000-0000-000000000000', 100)`, 110, 0, 0, 0},
		{"deep walk", `SELECT queen.log_watermark_walk_step_v1('00000000-0000-0000-0000-000000000000', 100, TRUE)`, 110, 110, 110, 0},
		// The watermarks of the deep partition are wrong, and this page starts with it.
		{"deep walk that repairs", `SELECT queen.log_watermark_walk_step_v1(` + before + `, 100, TRUE)`, 110, 110, 110, 0},
		{"cleanup", `SELECT queen.log_partition_cleanup_step_v1(now() - interval '1 day', 100, '-infinity')`, 10, 0, 0, 0},
		// Its segments are read twice to find the bound, once to choose them and once to delete
		// them.
		{"step of the age rule", `SELECT queen.log_retention_step_v1(` + partition + `, now(), NULL, 10)`, 10, 4*11 + 5, 0, 10*3 + 5},
		{"step of the completed rule", `SELECT queen.log_retention_step_v1(` + partition + `, NULL, now(), 10)`, 10, 4*11 + 5, 0, 10*3 + 5},
		{"step without anything due", `SELECT queen.log_retention_step_v1(` + partition + `, 'epoch', 'epoch', 10)`, 10, 5, 0, 0},
		{"sidecar step", `SELECT queen.log_txns_purge_step_v1(` + partition + `, now(), 10)`, 10, 0, 4*11 + 5, 0},
		{"sidecar step without anything due", `SELECT queen.log_txns_purge_step_v1(` + partition + `, 'epoch', 10)`, 10, 0, 5, 0},
		// The deep partition is read up to the limit of a shallow one, twice.
		{"shared step", `SELECT queen.log_retention_shared_step_v1(` + queue + `, ` + several + `, now(), NULL, 1000, NULL)`, 25, 2*51 + 35, 0, 0},
		{"shared step of the completed rule", `SELECT queen.log_retention_shared_step_v1(` + queue + `, ` + several + `, NULL, now(), 1000, NULL)`, 25, 2*51 + 35, 0, 0},
		{"shared step without anything due", `SELECT queen.log_retention_shared_step_v1(` + queue + `, ` + several + `, 'epoch', 'epoch', 1000, NULL)`, 25, 25, 0, 0},
		{"shared sidecar step", `SELECT queen.log_txns_shared_step_v1(` + several + `, now(), 1000)`, 25, 0, 2*351 + 35, 0},
		{"forecast", `SELECT queen.log_retention_forecast_v1(` + partition + `, NULL, now() - interval '3000 s')`, 10, 3 * 1010, 0, 0},
	}
	tables := []string{"log_partitions", "log_segments", "log_txns", "log_consumers"}
	if analyzed {
		b.Exec(`ANALYZE`)
	}
	for _, c := range calls {
		for range 6 { // cache the plans while the tables are empty
			b.ReadsOf(session, tables, c.call)
		}
	}
	b.Exec(`INSERT INTO queen.log_partitions (id, queue_id, name, last_offset, oldest_live_at, oldest_txn_at)
		SELECT md5(g::TEXT)::UUID, ` + queue + `, 'idle' || g, 9, now(), now() FROM generate_series(1, 3000) AS g`)
	b.Exec(`INSERT INTO queen.log_segments SELECT id, 0, 9, oldest_live_at, '1' FROM queen.log_partitions WHERE name LIKE 'idle%'`)
	b.Exec(`INSERT INTO queen.log_txns SELECT id, 0, 9, oldest_live_at, '1' FROM queen.log_partitions WHERE name LIKE 'idle%'`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT id, 'abandoned' FROM queen.log_partitions WHERE name LIKE 'idle%'`)
	b.Exec(`DELETE FROM queen.log_segments WHERE partition_id = $1`, pid)
	b.Exec(`DELETE FROM queen.log_txns WHERE partition_id = $1`, pid)
	// Each blob takes three TOAST chunks.
	b.Exec(`INSERT INTO queen.log_segments SELECT $1, g, g, now() - (4000 - g) * interval '1 s', convert_to(repeat('x', 5000), 'UTF8') FROM generate_series(0, 2999) AS g`, pid)
	b.Exec(`INSERT INTO queen.log_txns SELECT $1, g, g, now() - (4000 - g) * interval '1 s', '1' FROM generate_series(0, 2999) AS g`, pid)
	b.Exec(`UPDATE queen.log_partitions SET last_offset = 2999, oldest_live_at = now() - interval '50 s', oldest_txn_at = now() - interval '50 s' WHERE id = $1`, pid)
	b.Cursor(pid, "g", 2999)
	for _, c := range calls {
		got := b.ReadsOf(session, tables, c.call)
		require.LessOrEqual(t, got["log_partitions"].Rows, c.partitions, "%s: partitions", c.name)
		require.LessOrEqual(t, got["log_segments"].Rows, c.segments, "%s: segments", c.name)
		require.LessOrEqual(t, got["log_segments"].Chunks, c.toast, "%s: chunks", c.name)
		require.LessOrEqual(t, got["log_txns"].Rows, c.sidecar, "%s: sidecar rows", c.name)
		for table, r := range got {
			require.Zero(t, r.Scans, "%s: sequential scans of %s", c.name, table)
		}
	}
}

// A group that reads the queue holds back partitions in which it has no cursor yet, as far back as
// its subscription reaches.
func TestGroupWithoutCursorHoldsBackRetention(t *testing.T) {
	t.Parallel()
	const record = `INSERT INTO queen.consumer_groups_metadata (tenant_id, consumer_group, queue_id, namespace, subscription_mode, subscription_timestamp) `
	cases := map[string]struct {
		record string // the subscription of the group "away"; $1 is the queue
		reads  bool   // the group has a cursor on another partition
		goes   int64  // segments deleted
	}{
		"subscribed to everything":      {record + `SELECT tenant_id, 'away', id, '', 'all', 'epoch' FROM queen.queues WHERE name = $1`, true, 0},
		"subscribed in between":         {record + `SELECT tenant_id, 'away', id, '', 'timestamp', now() - interval '150 minutes' FROM queen.queues WHERE name = $1`, true, 1},
		"subscribed after all":          {record + `SELECT tenant_id, 'away', id, '', 'new', now() FROM queen.queues WHERE name = $1`, true, 3},
		"registered for the namespace":  {record + `SELECT tenant_id, 'away', NULL, namespace, 'all', 'epoch' FROM queen.queues WHERE name = $1`, true, 0},
		"registered for another one":    {record + `SELECT tenant_id, 'away', NULL, 'elsewhere', 'all', 'epoch' FROM queen.queues WHERE name = $1`, true, 3},
		"its own record decides":        {record + `SELECT tenant_id, 'away', id, '', 'new', now() FROM queen.queues WHERE name = $1 UNION ALL SELECT tenant_id, 'away', NULL, namespace, 'all', 'epoch' FROM queen.queues WHERE name = $1`, true, 3},
		"it has no cursor at all":       {record + `SELECT tenant_id, 'away', id, '', 'all', 'epoch' FROM queen.queues WHERE name = $1`, false, 0},
		"it is a reader without record": {`SELECT 1 FROM queen.queues WHERE name = $1`, true, 3},
	}
	b := setupLeader(t)
	n := 0
	for name, tc := range cases {
		n++
		queue := fmt.Sprintf("q%d", n)
		pid := b.Fill(queue, "new", 10, 3*time.Hour, 2*time.Hour, 2*time.Hour)
		b.Cursor(pid, "here", 29)
		old := b.Fill(queue, "old", 10, time.Minute)
		if tc.reads {
			b.Cursor(old, "away", 9)
		}
		b.policy(queue, true, 0, 3600, 0, 3600)
		b.Exec(`UPDATE queen.queues SET namespace = name WHERE name = $1`, queue)
		b.Exec(tc.record, queue)

		var q retention.QueuePlan
		for _, q = range b.plan().Queues {
			if q.Name == queue {
				break
			}
		}
		page, err := b.m.RetentionPage(t.Context(), q, retention.PartitionKey{}, retention.PartitionKey{}, 10)
		require.NoError(t, err)
		require.Equal(t, 1, page.Examined, name)
		require.Equal(t, tc.goes > 0, len(page.Due) > 0, name)
		require.Equal(t, tc.goes, b.step(pid, nil, q.Completed, 10).Deleted, name)
	}
}

// Queue-mode consumers have no start time, so they hold back every message of a new partition.
func TestReadersWithoutAGroupHoldNewPartitions(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "new", 10, 3*time.Hour)
	b.Cursor(pid, "here", 9)
	b.Cursor(b.Fill("q", "old", 10, time.Minute), "__QUEUE_MODE__", 9)
	b.Exec(`INSERT INTO queen.consumer_groups_metadata (consumer_group, queue_id, subscription_mode, subscription_timestamp)
		SELECT '__QUEUE_MODE__', id, 'all', now() FROM queen.queues WHERE name = 'q'`)
	require.Zero(t, b.step(pid, nil, ago(time.Hour), 10).Deleted)
	b.Cursor(pid, "__QUEUE_MODE__", 9)
	require.EqualValues(t, 1, b.step(pid, nil, ago(time.Hour), 10).Deleted)
}

// A manually set watermark of -infinity must not block the maintenance of other partitions.
func TestInfiniteWatermarkIsProcessed(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "p", 10, 3*time.Hour, time.Minute)
	b.policy("q", true, 3600, 0, 3600, 3600)
	b.Exec(`UPDATE queen.log_partitions SET oldest_live_at = '-infinity', oldest_txn_at = '-infinity' WHERE id = $1`, pid)
	q := b.plan().Queues[0]
	require.True(t, q.LiveDue && q.TxnsDue && q.EvictDue)
	next, err := b.m.NextEviction(t.Context())
	require.NoError(t, err)
	require.Zero(t, *next)
	for _, read := range []func() (retention.Page, error){
		func() (retention.Page, error) {
			return b.m.RetentionPage(t.Context(), q, retention.PartitionKey{}, retention.PartitionKey{}, 10)
		},
		func() (retention.Page, error) { return b.m.TxnsPage(t.Context(), q, retention.PartitionKey{}, 10) },
	} {
		page, err := read()
		require.NoError(t, err)
		require.Equal(t, []uuid.UUID{pid}, page.Due)
	}
	b.step(pid, q.All, nil, 10)
	_, err = b.m.TxnsStep(t.Context(), pid, *q.Txns, 10)
	require.NoError(t, err)
	require.Zero(t, b.WrongWatermarks())
}
