package dashboards_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// soon is the time within which an alert must detect a fault.
const soon = 2 * time.Minute

// installation is one process of each service, and a Prometheus that scrapes them.
type installation struct {
	*harness.Broker
	maintainer *harness.Maintainer
	sweeper    *harness.Sweeper
	*recorder
	alerts map[string]string // expressions by name
}

func install(t *testing.T, brokerEnv ...string) *installation {
	t.Helper()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, SQS: true, Env: brokerEnv})
	i := &installation{
		Broker: inst.Broker, sweeper: inst.Sweepers[0], alerts: map[string]string{},
		maintainer: startMaintainer(t, inst.DB),
	}
	for name, rule := range readAlerts(t) {
		i.alerts[name] = rule.Expr
	}
	i.recorder = newRecorder(t,
		target{"queen-broker", "broker", i.URL + "/metrics/prometheus"},
		target{"queen-maintainer", "maintainer", i.maintainer.URL + "/metrics"},
		target{"queen-sweeper", "sweeper", i.sweeper.URL + "/metrics"})
	return i
}

// pollGroups adds a maintainer, because one reads the groups at its start, and then only every 30 seconds.
func (i *installation) pollGroups(t *testing.T) {
	t.Helper()
	i.watch(target{"queen-maintainer", "second", startMaintainer(t, i.DB).URL + "/metrics"})
}

func startMaintainer(t *testing.T, db *harness.Database) *harness.Maintainer {
	t.Helper()
	return harness.StartMaintainer(t, db, "STATS_INTERVAL_MS=1000", "RETENTION_INTERVAL=1000")
}

// awaitCalm waits until every alert can be evaluated, and requires that none fires.
func (i *installation) awaitCalm(t *testing.T) {
	t.Helper()
	harness.Eventually(t, soon, "every service is scraped and has finished its first polls", func() bool {
		return len(i.eval(`queen_admission_budget`)) > 0 && len(i.eval(`queen_dlq_depth`)) > 0 && len(i.eval(`queen_stats_age_seconds < 60`)) > 0 &&
			len(i.eval(`queen_postgres_up == 1`)) > 0 && len(i.eval(`rate(queen_sweeper_cycles_total[2m]) > 0`)) > 0 &&
			len(i.eval(`max(queen_mesh_missing_peers) == 0`)) > 0 && len(i.eval(`queen_webhooks_unassigned == 0`)) > 0
	})
	for name := range i.alerts {
		i.requireSilent(t, name)
	}
}

// slowCommits returns a result once any commit has exceeded the threshold of QueenCommitSlow.
const slowCommits = `sum(queen_commit_duration_seconds_count) > sum(queen_commit_duration_seconds_bucket{le="0.25"})`

// requireSilent requires that an alert does not fire. QueenCommitSlow is excused if a commit really
// was slow: a test makes so few commits that one delayed by a busy machine is the p99.
func (i *installation) requireSilent(t *testing.T, name string) {
	t.Helper()
	firing := i.eval(i.alerts[name])
	if name == "QueenCommitsNotDurable" {
		// The test server runs without fsync, unless it is an external one.
		require.Equal(t, harness.Value[bool](t, i.DB, `SELECT current_setting('fsync') = 'off'`), len(firing) > 0, name)
		return
	}
	if name != "QueenCommitSlow" || len(i.eval(slowCommits)) == 0 {
		require.Empty(t, firing, name)
	}
}

// awaitAlert waits until an alert fires, and requires that no alert fires except that one and
// others.
func (i *installation) awaitAlert(t *testing.T, name string, others ...string) {
	t.Helper()
	require.Contains(t, i.alerts, name)
	harness.Eventually(t, soon, name, func() bool { return len(i.eval(i.alerts[name])) > 0 })
	expected := map[string]bool{name: true}
	for _, o := range others {
		expected[o] = true
	}
	for other := range i.alerts {
		if !expected[other] {
			i.requireSilent(t, other)
		}
	}
}
