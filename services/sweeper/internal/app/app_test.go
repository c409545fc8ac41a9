package app

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/collector"
	env "github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/internal/testing/workertest"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/sweeper/internal/config"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func configFor(t *testing.T, pg pgdb.Config) *config.Config {
	t.Helper()
	var defaults config.Sweeper
	require.NoError(t, env.Load(&defaults))
	return &config.Config{
		Process:  worker.Process{ServerID: "test", BootDBWait: 30 * time.Second, ShutdownTimeout: 20 * time.Second},
		Ops:      opsserver.Config{Addr: "127.0.0.1:0"},
		Postgres: pg,
		Sweeper:  defaults,
		Metrics:  collector.Config{Flush: time.Second},
	}
}

func build(t *testing.T, cfg *config.Config, log *slog.Logger) *App {
	t.Helper()
	a, err := New(t.Context(), cfg, log)
	require.NoError(t, err)
	return a
}

// bundle is the test database.
type bundle struct {
	*sqltest.Bench
	pg pgdb.Config
}

func setup(t *testing.T) *bundle {
	t.Helper()
	pg := pgtest.NewConfig(t)
	db, err := pgdb.Open(t.Context(), pg)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return &bundle{sqltest.On(t, db), pg}
}

// schedule adds a due timer.
func (b *bundle) schedule(key string) {
	b.T.Helper()
	b.Exec(`SELECT queen.log_timers_apply_v1($1, $2)`,
		`[{"op":"schedule","queue":"q","timerKey":"`+key+`","delayMs":0,"txn":"`+key+`","payload":"e30="}]`, store.DefaultTenant())
}

func (b *bundle) pending() bool {
	b.T.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_timers`) > 0
}

func TestMetricsExistAtStartup(t *testing.T) {
	t.Parallel()
	p := workertest.Launch(t, build(t, configFor(t, pgtest.NewConfig(t)), logtest.New(t)))
	p.Work()
	require.Eventually(t, func() bool { // wait for the first prune
		_, metrics := p.Get("/metrics")
		for _, family := range []string{
			"queen_timers_due ", "queen_timers_due_capped", "queen_timers_oldest_late_seconds", "queen_timers_lateness_seconds_count 0\n",
			"queen_timers_claimed_total", `queen_timers_fired_total{result="fired"}`, `queen_timers_fired_total{result="stale"}`,
			`queen_timers_fire_failures_total{class="permanent"}`, "queen_timers_dlq_total",
			"queen_kv_expired_not_pruned ", "queen_kv_expired_not_pruned_capped", "queen_kv_expiry_lag_seconds",
			"queen_sweeper_cycles_total", `queen_sweeper_upkeep_total{outcome="done",phase="prune"}`, `queen_sweeper_table_size_bytes{table="log_timers"}`,
			"queen_mesh_members", "queen_db_pool_size",
			`queen_staging_messages_total{`, "queen_staging_failures_total", "queen_staging_held_partitions",
		} {
			if !strings.Contains(metrics, "\n"+family) {
				t.Logf("%s is not there yet", family)
				return false
			}
		}
		return true
	}, workertest.Patience, 50*time.Millisecond)
	require.NoError(t, p.Stop())
}

func TestDisabledSweeperIsReadyAndIdle(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.schedule("k")
	cfg := configFor(t, b.pg)
	cfg.Sweeper.Enabled = false
	log, lines := logtest.NewRecorder()
	a := build(t, cfg, log)
	p := workertest.Launch(t, a)
	p.Work()
	code, body := p.Get("/ready")
	require.Equal(t, http.StatusOK, code, body)
	require.Contains(t, lines.String(), `level=WARN msg="the sweeper is switched off: timers wait, and expired keys are not pruned" variable=QUEEN_SWEEPER`)
	// An enabled sweeper probes at once, long before the process first stores its metrics.
	require.Eventually(t, func() bool { return b.Count(`SELECT count(*) FROM queen.system_metrics`) > 0 }, workertest.Patience, 50*time.Millisecond)
	_, metrics := p.Get("/metrics")
	require.Contains(t, metrics, "\nqueen_sweeper_probes_total 0\n")
	require.True(t, b.pending())
	require.NoError(t, p.Stop())
}

func TestRunOnceSweepsAndCloses(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.schedule("one")
	b.schedule("two")
	b.Exec(`SELECT queen.send('sent', '1')`)
	cfg := configFor(t, b.pg)
	cfg.Sweeper.Enabled = false // this setting does not apply to run-once
	a := build(t, cfg, logtest.New(t))
	r, err := a.RunOnce(t.Context())
	require.NoError(t, err)
	require.Equal(t, 2, r.Fired)
	require.Equal(t, staging.Report{Moved: 1}, r.Staging)
	require.Equal(t, 2, int(a.fired.Load()))
	require.False(t, b.pending())
	require.ErrorIs(t, a.Ready(t.Context()), pgdb.ErrPool, "the pool is closed")

}

func TestLongSweepLogsProgress(t *testing.T) {
	t.Parallel()
	log, lines := logtest.NewRecorder()
	a := build(t, configFor(t, pgtest.NewConfig(t)), log)
	a.fired.Add(7)
	stop := a.progress(t.Context(), time.Millisecond)
	require.Eventually(t, func() bool { return strings.Contains(lines.String(), `msg="sweep in progress" fired=7`) }, workertest.Patience, time.Millisecond)
	stop()
	said := lines.String()
	require.NoError(t, a.Close(context.WithoutCancel(t.Context())))
	require.Equal(t, said, lines.String())
}
