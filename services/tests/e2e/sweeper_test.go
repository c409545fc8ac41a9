package e2e_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// sweeping is the timeout for anything that needs a sweeper cycle.
	sweeping = time.Minute

	// sweeperMemory is the limit on the memory that an idle sweeper allocates, which is about half of it.
	sweeperMemory = 24 << 20
)

// scheduleInDatabase schedules a timer that is due now, without going through a broker.
func scheduleInDatabase(t *testing.T, db *harness.Database, q, key string) {
	t.Helper()
	db.Exec(t, `SELECT queen.log_timers_apply_v1(jsonb_build_array(jsonb_build_object('op', 'schedule', 'queue', $1::TEXT, 'timerKey', $2::TEXT,
		'partition', 'p', 'delayMs', 0, 'txn', $2::TEXT, 'payload', encode('{"n":1}', 'base64'))), $3, NULL)`, q, key, harness.Tenant())
}

// expireInDatabase writes one key that has expired.
func expireInDatabase(t *testing.T, db *harness.Database, key string) {
	t.Helper()
	db.Exec(t, `INSERT INTO queen.kv (namespace, key, value, version, expires_at)
		VALUES ('ns', $1, '1', nextval('queen.kv_version_seq'), now() - interval '1 minute')`, key)
}

func keys(t *testing.T, db *harness.Database) int {
	t.Helper()
	return harness.Value[int](t, db, `SELECT count(*) FROM queen.kv`)
}

func TestSweeperFiresAndPrunes(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	s := harness.StartSweeper(t, b.DB, "METRICS_FLUSH_MS=1000")
	q := queueName(t)
	expireInDatabase(t, b.DB, "gone")
	scheduleInDatabase(t, b.DB, q, "reminder")
	harness.Eventually(t, sweeping, "the key is pruned", func() bool { return keys(t, b.DB) == 0 })
	m := b.Pop(t, q, "wait=true&timeout=20000").Messages
	require.Len(t, m, 1)
	require.Equal(t, "reminder", m[0].TransactionID)
	require.JSONEq(t, `{"n":1}`, string(m[0].Data))
	harness.Eventually(t, sweeping, "it is counted", func() bool { return s.Metric(t, `queen_timers_fired_total{result="fired"}`) == 1 })
	harness.Eventually(t, sweeping, "the process has stored its metrics", func() bool {
		return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT 1 FROM queen.system_metrics WHERE service = 'sweeper' AND hostname = $1)`,
			strings.TrimPrefix(s.URL, "http://"))
	})
	s.Terminate(t)
	require.NotContains(t, s.Log(), "level=ERROR")
}

func TestRunOnceSweepsAtOnce(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	q := queueName(t)
	scheduleInDatabase(t, b.DB, q, "one")
	scheduleInDatabase(t, b.DB, q, "two")
	expireInDatabase(t, b.DB, "gone")
	end := harness.Sweep(t, b.DB, nil, "run-once", "--json")
	require.Zero(t, end.Code, "%+v", end)
	var report struct {
		Timers struct{ Due, Claimed, Fired int }
		Keys   struct{ Pruned int }
	}
	require.NoError(t, json.Unmarshal([]byte(end.Stdout), &report), end.Stdout)
	require.Equal(t, []int{2, 2, 2, 1}, []int{report.Timers.Due, report.Timers.Claimed, report.Timers.Fired, report.Keys.Pruned})
	require.Len(t, b.Pop(t, q, "batch=10").Messages, 2)

}

func TestIdleSweeperUsesLittleMemory(t *testing.T) {
	t.Parallel()
	if harness.Race() {
		t.Skip("the race detector needs memory of its own")
	}
	b := harness.Start(t)
	s := harness.StartSweeper(t, b.DB)
	harness.Eventually(t, sweeping, "some cycles are made", func() bool { return s.Metric(t, "queen_sweeper_cycles_total") >= 5 })
	used := s.PeakMemory(t)
	t.Logf("%d MiB", used>>20)
	require.Less(t, used, int64(sweeperMemory))
}
