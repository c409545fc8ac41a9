package retention_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The test gives each phase some work, and checks that the leader ran the phases in order.
func TestPhasesFollowTheirOrder(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	waiting := x.another(t)
	waiting.Configure(t, waiting.queue, `{"maxWaitTimeSeconds":3600}`)
	for _, c := range []*fixture{x, waiting} {
		for i := range 3 {
			c.PushEach(t, c.queue, fmt.Sprintf("part-%d", i), 2)
		}
		abandonPartitions(t, c.DB, c.queue)
	}
	x.DB.Exec(t, `INSERT INTO queen.retention_history (retention_type, executed_at) VALUES ('retention', now() - interval '91 days')`)
	traceChanges(t, x.DB)
	x.cycle(t)

	all := changes(t, x.DB, "")
	// A step deletes from several tables. Its history row, if it has one, names its phase.
	phaseOf := map[int64]string{}
	for _, c := range all {
		if c.Type != "" || phaseOf[c.Transaction] == "" {
			phaseOf[c.Transaction] = c.phase()
		}
	}
	order := []string{"rules", "sidecar", "max wait", "cleanup", "metrics"}
	require.ElementsMatch(t, order, slices.Compact(slices.Sorted(maps.Values(phaseOf))))
	reached := map[int]int{} // by session, because a slow machine needs several runs
	for _, c := range all {
		phase := slices.Index(order, phaseOf[c.Transaction])
		require.GreaterOrEqual(t, phase, reached[c.Session], "%+v", c)
		reached[c.Session] = phase
	}
	requireOneLeader(t, x.DB)
	requireLockFree(t, x.DB)
}

// requireLockFree requires that no session holds the leader lock.
func requireLockFree(t *testing.T, db *harness.Database) {
	t.Helper()
	require.Empty(t, harness.Value[[]int](t, db, `SELECT COALESCE(array_agg(pid), '{}') FROM (`+holder+`) AS h`))
}

// hold takes the leader lock in a test session, until the returned function is called.
func hold(t *testing.T, db *harness.Database) (release func()) {
	t.Helper()
	conn, err := db.Pool.Acquire(t.Context())
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_lock($1)`, leaderLock)
	require.NoError(t, err)
	return func() {
		_, err := conn.Exec(context.WithoutCancel(t.Context()), `SELECT pg_advisory_unlock($1)`, leaderLock)
		conn.Release()
		require.NoError(t, err)
	}
}

// The test holds the leader lock itself for a while.
func TestReplicaWithoutTheLockSkipsTheCycle(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600,"maxWaitTimeSeconds":3600}`)
	x.push(t, 3)
	x.age(t, 2, longAgo)
	release := hold(t, x.DB)
	require.NotZero(t, runOnce(t, x.DB).Code, "run-once fails without the lock")
	harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100")
	select { // several cycles and evictions are skipped
	case <-t.Context().Done():
	case <-time.After(1500 * time.Millisecond):
	}
	x.requireStart(t, 0)
	require.EqualValues(t, 0, x.watermarks(t).txns)
	release()
	harness.Eventually(t, timeout, "the next cycle sweeps", func() bool { return x.watermarks(t).start == 3 })
}

// The test ends a cycle in three ways: normally, by an error, and by a signal.
func TestLockIsReleasedOnEveryExit(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	for i := range 100 {
		x.PushEach(t, x.queue, fmt.Sprintf("part-%d", i), 1)
	}
	x.cycle(t)
	requireLockFree(t, x.DB)

	x.DB.Exec(t, `ALTER FUNCTION queen.log_retention_plan_v2() RENAME TO away`)
	require.NotZero(t, runOnce(t, x.DB).Code)
	requireLockFree(t, x.DB)
	x.DB.Exec(t, `ALTER FUNCTION queen.away() RENAME TO log_retention_plan_v2`)

	ageAll(t, x.DB, x.queue)
	slowSteps(t, x.DB, 50*time.Millisecond)
	m := harness.StartMaintainer(t, x.DB, "RETENTION_BATCH_SIZE=1")
	swept := func() int { return harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.retention_history`) }
	harness.Eventually(t, timeout, "the cycle is under way", func() bool { return swept() > 2 })
	m.Terminate(t)
	// An interrupted step keeps its session, and so the lock, until the server notices.
	harness.Eventually(t, timeout, "the lock is free", func() bool {
		return !harness.Value[bool](t, x.DB, `SELECT EXISTS (`+holder+`)`)
	})
	require.Less(t, swept(), 100, "it did not wait for the end of the backlog")
	requireSound(t, x.DB)
}

// slowSteps adds a pause to every step that deletes messages.
func slowSteps(t *testing.T, db *harness.Database, pause time.Duration) {
	t.Helper()
	db.Exec(t, fmt.Sprintf(`CREATE FUNCTION public.slow() RETURNS trigger LANGUAGE plpgsql AS $f$ BEGIN PERFORM pg_sleep(%g); RETURN NULL; END $f$`, pause.Seconds()))
	db.Exec(t, `CREATE TRIGGER slow AFTER INSERT ON queen.retention_history FOR EACH STATEMENT EXECUTE FUNCTION public.slow()`)
}

// One partition becomes due in each interval, and its step takes half an interval or more than a
// whole one. If the interval were measured from the end of a cycle, the delays would accumulate.
func TestCadenceIsMeasuredFromTheStart(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	const interval, cycles = 500 * time.Millisecond, 9
	for name, step := range map[string]time.Duration{"half an interval": interval / 2, "one and a half": 3 * interval / 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := own(t)
			x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
			slowSteps(t, x.DB, step)
			m := harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=500", "QUEEN_LOG_JSON=true", "LOG_LEVEL=debug")
			dueInTurn(t, x, cycles, max(interval, step)) // after the start, which could otherwise outlast all the due times
			harness.Eventually(t, timeout, "all are gone", func() bool {
				return harness.Value[int](t, x.DB, `SELECT COALESCE(sum(partitions), 0) FROM queen.retention_history`) == cycles
			})
			// off holds how far each cycle after a step is from its scheduled start. A busy machine
			// delays some cycles, whereas a pause would delay all of them.
			var off []time.Duration
			all := loggedCycles(t, m)
			for i, c := range all[:len(all)-1] {
				if c.took >= step {
					off = append(off, all[i+1].began.Sub(c.began.Add(max(interval, c.took))).Abs())
				}
			}
			require.NotEmpty(t, off)
			slices.Sort(off)
			require.Less(t, off[(len(off)-1)/2], interval/4, "%v", off)
		})
	}
}

// loggedCycle is the start time and duration of one cycle.
type loggedCycle struct {
	began time.Time
	took  time.Duration
}

// loggedCycles returns a maintainer's cycles in order. The maintainer must log at debug level,
// which includes idle cycles.
func loggedCycles(t *testing.T, m *harness.Maintainer) []loggedCycle {
	t.Helper()
	var all []loggedCycle
	lines := logged(t, m)
	for _, line := range slices.Concat(lines["INFO"], lines["DEBUG"]) {
		if millis, ok := line["elapsed_ms"].(float64); ok {
			ended, err := time.Parse(time.RFC3339Nano, fmt.Sprint(line["time"]))
			require.NoError(t, err)
			took := time.Duration(millis) * time.Millisecond
			all = append(all, loggedCycle{ended.Add(-took), took})
		}
	}
	require.NotEmpty(t, all)
	slices.SortFunc(all, func(a, b loggedCycle) int { return a.began.Compare(b.began) })
	return all
}

// dueInTurn pushes one message to each of n partitions and backdates them so that, under a
// retention of one hour, the first expires in 2 s and the others follow at intervals of every.
func dueInTurn(t *testing.T, x *fixture, n int, every time.Duration) {
	t.Helper()
	for i := range n {
		x.PushEach(t, x.queue, fmt.Sprintf("part-%02d", i), 1)
	}
	for i := range n {
		pid := x.DB.PartitionID(t, x.queue, fmt.Sprintf("part-%02d", i))
		due := 2*time.Second + time.Duration(i)*every
		age := harness.Value[time.Duration](t, x.DB, `SELECT now() - created_at FROM queen.log_segments WHERE partition_id = $1`, pid)
		agePartitions(t, x.DB, []string{pid}, 0, time.Hour-due-age, segments)
	}
}

// The test sets no interval and measures the time between two cycles.
func TestDefaultCadenceIsFiveSeconds(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	dueInTurn(t, x, 15, time.Second)
	traceChanges(t, x.DB)
	harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=") // unset
	var begins []time.Time
	harness.Eventually(t, timeout, "three cycles", func() bool {
		begins = nil
		last := time.Time{}
		for _, c := range changes(t, x.DB, "INSERT retention_history") {
			if c.At.Sub(last) > time.Second {
				begins = append(begins, c.At)
			}
			last = c.At
		}
		return len(begins) >= 3
	})
	require.InDelta(t, 5, begins[2].Sub(begins[1]).Seconds(), 1)
}

// logLine is one line of a maintainer's log.
type logLine map[string]any

// logged returns the retention log lines by level.
func logged(t *testing.T, m *harness.Maintainer) map[string][]logLine {
	t.Helper()
	lines := map[string][]logLine{}
	for text := range strings.Lines(m.Log()) {
		var line logLine
		if json.Unmarshal([]byte(text), &line) != nil || line["component"] != "retention" {
			continue
		}
		level, _ := line["level"].(string)
		lines[level] = append(lines[level], line)
	}
	return lines
}

// Each phase has something to delete at first, and many later cycles delete nothing.
func TestOnlyCyclesThatDeleteAreLogged(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	waiting := x.another(t)
	waiting.Configure(t, waiting.queue, `{"maxWaitTimeSeconds":3600}`)
	x.push(t, 3)
	waiting.push(t, 2)
	for _, c := range []*fixture{x, waiting} {
		abandonPartitions(t, c.DB, c.queue)
	}
	m := harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100", "QUEEN_LOG_JSON=true", "LOG_LEVEL=debug")
	harness.Eventually(t, timeout, "many idle cycles", func() bool { return len(logged(t, m)["DEBUG"]) >= 10 })
	lines := logged(t, m)["INFO"]
	lines = slices.DeleteFunc(lines, func(l logLine) bool { return l["segments_deleted"] == nil })
	want := map[string]float64{"segments_deleted": 3, "txns_purged": 5, "max_wait_evicted": 2, "partitions_deleted": 2}
	got := map[string]float64{}
	for _, line := range lines {
		require.Equal(t, "swept", line["msg"])
		deleted := 0.0
		for key := range want {
			got[key] += line[key].(float64)
			deleted += line[key].(float64)
		}
		require.Positive(t, deleted, "an idle cycle logs nothing: %v", line)
	}
	require.Equal(t, want, got)
	require.Contains(t, lines[0], "queues")
	require.Contains(t, lines[0], "elapsed_ms")
	require.Contains(t, lines[0], "metrics_purged")
	require.Empty(t, logged(t, m)["ERROR"])
	require.Empty(t, logged(t, m)["WARN"])
}

// The second phase fails for many cycles and is then repaired. The connection must remain usable.
func TestFailingCycleIsReportedOnce(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	x.push(t, 3)
	x.age(t, 2, longAgo)
	x.DB.Exec(t, `ALTER FUNCTION queen.log_txns_purge_step_v1(UUID, TIMESTAMPTZ, INT) RENAME TO away`)
	began := time.Now()
	m := harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100", "QUEEN_LOG_JSON=true")
	harness.Eventually(t, timeout, "the first phase is done and the second has failed", func() bool {
		return x.watermarks(t).start == 3 && len(logged(t, m)["ERROR"]) > 0
	})
	for i := range 5 { // five more cycles
		x.push(t, 1)
		x.age(t, 3+i, longAgo)
		harness.Eventually(t, timeout, "the first phase goes on", func() bool { return x.watermarks(t).start == int64(4+i) })
	}
	require.LessOrEqual(t, len(logged(t, m)["ERROR"]), 1+int(time.Since(began)/(30*time.Second)), "at most one line in 30 s")
	x.DB.Exec(t, `ALTER FUNCTION queen.away(UUID, TIMESTAMPTZ, INT) RENAME TO log_txns_purge_step_v1`)
	harness.Eventually(t, timeout, "the second phase works again", func() bool { return x.watermarks(t).txns == 8 })
	requireSound(t, x.DB)
}

// The metrics purge deletes by age and in batches. Its failure does not fail the cycle.
func TestMetricsPurge(t *testing.T) {
	t.Parallel()
	x := own(t)
	fill := func() {
		x.DB.Exec(t, `INSERT INTO queen.retention_history (retention_type, executed_at)
			SELECT 'retention', now() - make_interval(days => d) FROM generate_series(80, 99) AS d`)
		x.DB.Exec(t, `INSERT INTO queen.system_metrics (captured_at, service, hostname, metrics)
			SELECT now() - make_interval(days => d), 'broker', 'host', '{}' FROM generate_series(80, 99) AS d`)
	}
	left := func(table string) int { return harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.`+table) }
	fill()
	traceChanges(t, x.DB)
	for range 3 { // one batch of each table per cycle
		x.cycle(t, "RETENTION_BATCH_SIZE=4")
	}
	for _, table := range []string{"retention_history", "system_metrics"} {
		require.Equal(t, 10, left(table), "%s of the last 89 days", table)
		for _, c := range changes(t, x.DB, "DELETE "+table) {
			require.LessOrEqual(t, c.Rows, 4)
		}
	}
	x.cycle(t, "METRICS_RETENTION_DAYS=85")
	require.Equal(t, 5, left("retention_history"))

	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	x.push(t, 3)
	x.age(t, 2, longAgo)
	x.DB.Exec(t, `ALTER TABLE queen.system_metrics RENAME TO away`)
	m := harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100", "QUEEN_LOG_JSON=true", "LOG_LEVEL=debug")
	harness.Eventually(t, timeout, "cycles go on", func() bool { return x.watermarks(t).start == 3 && len(logged(t, m)["DEBUG"]) >= 5 })
	lines := logged(t, m)
	require.Len(t, append(lines["WARN"], lines["ERROR"]...), 1, "at most one line per minute")
}

// RETENTION_PARALLELISM=8 is accepted, but the session that holds the lock runs all steps.
func TestParallelismHasNoEffect(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	for i := range 10 {
		x.PushEach(t, x.queue, fmt.Sprintf("part-%d", i), 1)
	}
	ageAll(t, x.DB, x.queue)
	traceChanges(t, x.DB)
	x.cycle(t, "RETENTION_PARALLELISM=8", "RETENTION_BATCH_SIZE=1")
	require.Len(t, changes(t, x.DB, "DELETE log_segments"), 10)
	requireOneLeader(t, x.DB)
}

// run-once reports what it deleted, and with --dry-run what it would delete.
func TestRunOnceReportsWhatItDid(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	x.push(t, 7)
	x.age(t, 4, longAgo)
	for range 2 {
		end := harness.Maintain(t, x.DB, nil, "run-once", "--dry-run")
		require.Zero(t, end.Code, "%+v", end)
		require.Contains(t, end.Stdout, x.queue)
		require.Regexp(t, `\b5\b`, end.Stdout)
		x.requireStart(t, 0)
		require.EqualValues(t, 0, x.watermarks(t).txns)
	}
	out := x.cycle(t)
	require.Contains(t, out, x.queue)
	require.Regexp(t, `\b5\b`, out)
	x.requireStart(t, 5)
	require.NotContains(t, x.cycle(t), x.queue, "nothing was left")
}

// A slow group holds due data for several cycles, so the maintainer backs off from the partition.
// Then the group catches up.
func TestHeldPartitionGoesSoonAfterItsGroupMovesOn(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"completedRetentionSeconds":3600}`)
	x.push(t, 4)
	x.consume(t, "slow", 1)
	x.age(t, 3, longAgo)
	harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL=100")
	harness.Eventually(t, timeout, "what was consumed is gone", func() bool { return x.watermarks(t).start == 1 })
	x.consume(t, "slow", 3)
	harness.Eventually(t, longtest.Pick(timeout, 7*time.Second), "so is the rest", func() bool { return x.watermarks(t).start == 4 })
}

// One of two partition rows stays locked for several cycles.
func TestPartitionThatIsLockedWaitsForALaterCycle(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	other := x.another(t)
	other.Configure(t, other.queue, `{"maxWaitTimeSeconds":3600}`)
	for _, c := range []*fixture{x, other} {
		c.push(t, 3)
		c.age(t, 2, longAgo)
	}
	tx, err := x.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM queen.log_partitions WHERE id = $1 FOR NO KEY UPDATE`, x.pid(t, partition))
	require.NoError(t, err)
	m := harness.StartMaintainer(t, x.DB, "QUEEN_LOG_JSON=true")
	harness.Eventually(t, timeout, "the other partition is swept", func() bool { return other.watermarks(t) == watermarks{start: 3, last: 2, txns: 3} })
	require.Equal(t, watermarks{start: 0, last: 2, txns: 0}, x.watermarks(t))
	require.NoError(t, tx.Rollback(t.Context()))
	harness.Eventually(t, timeout, "so is the one that was locked", func() bool { return x.watermarks(t) == watermarks{start: 3, last: 2, txns: 3} })
	require.Empty(t, logged(t, m)["ERROR"], "that is no failure")
}

// The test corrupts the oldest_live_at and oldest_txn_at watermarks, as an older binary that does
// not maintain them would.
func TestWrongWatermarksAreRepaired(t *testing.T) {
	t.Parallel()
	x := own(t)
	wrong := []string{"NULL", "now()", "now() + interval '1 day'", "now() - interval '1000 days'"}
	var fixtures []*fixture
	for range wrong {
		c := x.another(t)
		c.Configure(t, c.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
		c.push(t, 3)
		c.age(t, 1, longAgo)
		fixtures = append(fixtures, c)
	}
	for i, c := range fixtures {
		x.DB.Exec(t, `UPDATE queen.log_partitions SET oldest_live_at = `+wrong[i]+`, oldest_txn_at = `+wrong[i]+` WHERE id = $1`, c.pid(t, partition))
	}
	for range 2 { // the rescan runs at the end of a cycle
		forgetClocks(t, x.DB)
		x.cycle(t)
	}
	for i, c := range fixtures {
		require.Equal(t, watermarks{start: 2, last: 2, txns: 2}, c.watermarks(t), wrong[i])
	}
	requireSound(t, x.DB)
}
