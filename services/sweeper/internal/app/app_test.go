package app

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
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
	t  *testing.T
	pg pgdb.Config
	db *pgdb.DB
}

func setup(t *testing.T) *bundle {
	t.Helper()
	pg := pgtest.NewConfig(t)
	db, err := pgdb.Open(t.Context(), pg)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return &bundle{t: t, pg: pg, db: db}
}

// schedule adds a due timer.
func (b *bundle) schedule(key string) {
	b.t.Helper()
	sqltest.On(b.t, b.db).Exec(`SELECT queen.log_timers_apply_v1($1, $2)`,
		`[{"op":"schedule","queue":"q","timerKey":"`+key+`","delayMs":0,"txn":"`+key+`","payload":"e30="}]`, store.DefaultTenant())
}

func (b *bundle) pending() bool {
	b.t.Helper()
	return sqltest.On(b.t, b.db).Count(`SELECT count(*) FROM queen.log_timers`) > 0
}

func TestMetricsExistAtStartup(t *testing.T) {
	t.Parallel()
	p := workertest.Launch(t, build(t, configFor(t, pgtest.NewConfig(t)), logtest.New(t)))
	p.Work()
	require.Eventually(t, func() bool { // wait for the first prune
		_, metrics := p.Get("/metrics")
		for _, family := range []string{
			"queen_timers_due", "queen_timers_oldest_late_seconds", "queen_timers_lateness_seconds_count 0\n", `queen_timers_fired_total{`,
			"queen_kv_expired_not_pruned", "queen_kv_expiry_lag_seconds", "queen_sweeper_", "queen_mesh_members", "queen_db_pool_size",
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
	// An enabled sweeper would have probed within this time.
	time.Sleep(2 * cfg.Sweeper.Timers.MaxSleep)
	require.True(t, b.pending())
	require.NoError(t, p.Stop())
}

func TestRunOnceSweepsAndCloses(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.schedule("one")
	b.schedule("two")
	require.NoError(t, b.db.Do(t.Context(), "send", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `SELECT queen.send('sent', '1')`)
		return err
	}))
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

	r, err = build(t, cfg, logtest.New(t)).RunOnce(t.Context())
	require.NoError(t, err)
	require.Zero(t, r.Fired)
	require.NotZero(t, r.Began)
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
