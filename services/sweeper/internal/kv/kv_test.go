package kv_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	tracenoop "go.opentelemetry.io/otel/trace/noop"

	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

const ms = time.Millisecond

var (
	errGone    = errors.New("connection lost")
	errMissing = &pgconn.PgError{Code: "42883", Message: "function does not exist"}
)

// table is an in-memory kv.Store that runs on the synctest clock.
type table struct {
	mu      sync.Mutex // protects the fields below
	began   time.Time
	expired int
	held    int // expired keys locked by another session
	tenants int
	cost    map[string]time.Duration
	fault   map[string]error
	calls   map[string][]time.Duration
	asked   []int
}

func newTable() *table {
	return &table{began: time.Now(), cost: map[string]time.Duration{}, fault: map[string]error{}, calls: map[string][]time.Duration{}}
}

func (f *table) call(ctx context.Context, name string) error {
	f.mu.Lock()
	f.calls[name] = append(f.calls[name], time.Since(f.began))
	cost, err := f.cost[name], f.fault[name]
	f.mu.Unlock()
	select {
	case <-time.After(cost): // synctest time
	case <-ctx.Done():
		return ctx.Err()
	}
	return err
}

func (f *table) KVExpire(ctx context.Context, _ []int16, rows int) (kv.Expired, error) {
	if err := f.call(ctx, "expire"); err != nil {
		return kv.Expired{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked = append(f.asked, rows)
	n := min(f.expired-f.held, rows)
	f.expired -= n
	return kv.Expired{
		Deleted: n, Done: n < rows, Unpruned: f.expired, Capped: f.expired >= 8*rows, Lag: time.Duration(f.expired) * time.Second,
	}, nil
}

func (f *table) KVMeasure(ctx context.Context, _ []int16, _ int) (out kv.Usage, err error) {
	for i := range f.tenants {
		out.Tenants = append(out.Tenants, kv.TenantUsage{Tenant: uuid.UUID{0: byte(i >> 8), 1: byte(i)}, KVRows: 1})
	}
	return out, f.call(ctx, "measure")
}

func (f *table) SweepTables(ctx context.Context) ([]kv.TableSize, error) {
	return []kv.TableSize{{Table: "kv", Bytes: 1, Dead: 2}}, f.call(ctx, "tables")
}

func (f *table) called(name string) []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]time.Duration{}, f.calls[name]...)
}

func usual() kv.Config {
	return kv.Config{ExpireEvery: time.Second, ExpireBatch: 1000, UsageEvery: 5 * time.Minute}
}

// newMaintenance returns a Maintenance on db.
func newMaintenance(t *testing.T, cfg kv.Config, db kv.Store, meter metric.Meter) *kv.Maintenance {
	t.Helper()
	return kv.New(cfg, kv.Idle{After: 5, Max: 30 * time.Second}, kv.Deps{Store: db, Log: logtest.New(t), Meter: meter, Tracer: tracenoop.NewTracerProvider().Tracer(""), Phases: phases.New(noMeter())})
}

// newMeasured is newMaintenance with a reader of its metrics.
func newMeasured(t *testing.T, cfg kv.Config, db kv.Store) (*kv.Maintenance, *sdkmetric.ManualReader) {
	t.Helper()
	reader := sdkmetric.NewManualReader()
	return newMaintenance(t, cfg, db, sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")), reader
}

func noMeter() metric.Meter { return noop.NewMeterProvider().Meter("") }

// inBubble runs one pass every 100 ms of synctest time, for the duration d.
func inBubble(t *testing.T, cfg kv.Config, pass kv.Pass, d time.Duration, prepare func(f *table), check func(f *table, u *kv.Maintenance)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newTable()
		prepare(f)
		u := newMaintenance(t, cfg, f, noMeter())
		ctx, cancel := context.WithCancel(t.Context())
		defer u.Wait()
		defer cancel()
		for time.Since(f.began) < d {
			u.StartDue(ctx, pass)
			time.Sleep(100 * ms)
			synctest.Wait()
		}
		check(f, u)
	})
}

func busy(f *table) { f.expired, f.held = 1, 1 }

func TestEachTaskHasItsOwnInterval(t *testing.T) {
	t.Parallel()
	cfg := usual()
	cfg.ExpireEvery, cfg.UsageEvery = 2*time.Second, 10*time.Second
	inBubble(t, cfg, kv.Pass{}, time.Minute, busy, func(f *table, _ *kv.Maintenance) {
		require.Len(t, f.called("expire"), 30)
		require.Len(t, f.called("measure"), 6)
		require.Equal(t, 20*time.Second, f.called("measure")[2])
		require.Len(t, f.called("tables"), 6, "sizes are taken with the rollup")
	})
}

func TestPruneIntervalGrowsWhileIdle(t *testing.T) {
	t.Parallel()
	inBubble(t, usual(), kv.Pass{Empty: true}, 3*time.Minute, func(*table) {}, func(f *table, _ *kv.Maintenance) {
		calls := f.called("expire")
		var gaps []time.Duration
		for i := 1; i < len(calls); i++ {
			gaps = append(gaps, calls[i]-calls[i-1])
		}
		require.Equal(t, []time.Duration{1, 2, 4, 8, 16, 30, 30, 30}, seconds(gaps[:8]), "doubled, up to the most")
		require.Len(t, f.called("measure"), 1, "what is longer than that is left as it is")
	})
	inBubble(t, usual(), kv.Pass{Empty: true}, time.Minute, busy, func(f *table, _ *kv.Maintenance) {
		require.Len(t, f.called("expire"), 60, "expired keys are there")
	})
	inBubble(t, usual(), kv.Pass{}, time.Minute, func(*table) {}, func(f *table, _ *kv.Maintenance) {
		require.Len(t, f.called("expire"), 60, "timers are there")
	})
}

func seconds(ds []time.Duration) (out []time.Duration) {
	for _, d := range ds {
		out = append(out, d.Round(time.Second)/time.Second)
	}
	return out
}

func TestFirstTimerResetsIntervals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newTable()
		u := newMaintenance(t, usual(), f, noMeter())
		for range 1000 {
			u.StartDue(t.Context(), kv.Pass{Empty: true})
			time.Sleep(100 * ms)
			synctest.Wait()
		}
		before := len(f.called("expire"))
		for range 50 {
			u.StartDue(t.Context(), kv.Pass{})
			time.Sleep(100 * ms)
			synctest.Wait()
		}
		require.GreaterOrEqual(t, len(f.called("expire"))-before, 5)
	})
}

func TestPruneContinuesUntilNothingIsLeft(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		expired, held, calls int
		cost                 time.Duration
	}{
		"nothing":                       {0, 0, 1, 0},
		"less than a budget":            {999, 0, 1, 0},
		"a budget, and a look":          {1000, 0, 2, 0},
		"more":                          {2500, 0, 3, 0},
		"what is left is held":          {1500, 500, 2, 0},
		"nothing but held ones":         {500, 500, 1, 0},
		"no longer than its time":       {100_000, 0, 5, 100 * ms},
		"and at least one call of them": {100_000, 0, 1, 600 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, usual(), kv.Pass{}, 950*ms, func(f *table) { f.expired, f.held, f.cost["expire"] = tc.expired, tc.held, tc.cost },
				func(f *table, _ *kv.Maintenance) {
					require.Len(t, f.called("expire"), tc.calls)
					require.Equal(t, 1000, f.asked[0])
				})
		})
	}
}

func TestOnlySheddingOrAMissingProcedureStopsATask(t *testing.T) {
	t.Parallel()
	cfg := usual()
	cfg.UsageEvery = 10 * time.Second
	for name, tc := range map[string]struct {
		pass            kv.Pass
		fault           map[string]error
		prunes, rollups int
	}{
		"nothing is shed":            {kv.Pass{Shed: kv.ShedNothing}, nil, 30, 3},
		"the prune is shed first":    {kv.Pass{Shed: kv.ShedPrune}, nil, 0, 3},
		"and then the rollup":        {kv.Pass{Shed: kv.ShedRollup}, nil, 0, 0},
		"no procedure to prune":      {kv.Pass{}, map[string]error{"expire": errMissing}, 1, 3},
		"no procedure to measure":    {kv.Pass{}, map[string]error{"measure": errMissing}, 30, 1},
		"no procedure for sizes":     {kv.Pass{}, map[string]error{"tables": errMissing}, 30, 1},
		"other failures, while idle": {kv.Pass{Empty: true}, map[string]error{"expire": errGone, "measure": errGone}, 30, 3},
	} {
		inBubble(t, cfg, tc.pass, 30*time.Second, func(f *table) {
			busy(f)
			f.fault = tc.fault
		}, func(f *table, _ *kv.Maintenance) {
			require.Equal(t, []int{tc.prunes, tc.rollups}, []int{len(f.called("expire")), len(f.called("measure"))}, name)
		})
	}
}

func TestTasksDoNotOverlap(t *testing.T) {
	t.Parallel()
	inBubble(t, usual(), kv.Pass{}, 10*time.Second, func(f *table) {
		busy(f)
		f.cost["measure"] = 4 * time.Second
	}, func(f *table, u *kv.Maintenance) {
		require.Zero(t, f.called("measure")[0])
		require.Equal(t, 4*time.Second, f.called("expire")[0], "the rollup goes first, and nothing beside it")
		at, ok := u.Next()
		require.True(t, ok)
		require.WithinDuration(t, time.Now(), at, time.Second)
	})
}

func TestNextIsUnsetWhileATaskRuns(t *testing.T) {
	t.Parallel()
	inBubble(t, usual(), kv.Pass{}, time.Second, func(f *table) { f.cost["measure"] = time.Hour }, func(_ *table, u *kv.Maintenance) {
		_, ok := u.Next()
		require.False(t, ok)
	})
}

func TestRemainingKeysAreReportedWithoutDeletions(t *testing.T) {
	t.Parallel()
	f := newTable()
	u, reader := newMeasured(t, usual(), f)
	f.expired, f.held = 7, 7
	_, err := u.Once(t.Context(), sharding.From(0))
	require.NoError(t, err)
	got := telemetrytest.Values(t, reader)
	require.Equal(t, []float64{0, 7, 7}, []float64{got["queen.kv.pruned"], got["queen.kv.expired_not_pruned"], got["queen.kv.expiry_lag"]})
	f.held = 0
	r, err := u.Once(t.Context(), sharding.From(0))
	require.NoError(t, err)
	require.Equal(t, 7, r.Expired.Deleted)
	got = telemetrytest.Values(t, reader)
	require.Equal(t, []float64{7, 0, 0}, []float64{got["queen.kv.pruned"], got["queen.kv.expired_not_pruned"], got["queen.kv.expiry_lag"]})
	require.Equal(t, 0.0, got["queen.kv.expired_not_pruned_capped"])
	f.expired, f.held = 8*usual().ExpireBatch, 8*usual().ExpireBatch
	_, err = u.Once(t.Context(), sharding.From(0))
	require.NoError(t, err)
	require.Equal(t, 1.0, telemetrytest.Values(t, reader)["queen.kv.expired_not_pruned_capped"], "there may be more")
}

func TestTenantGaugesAreLimited(t *testing.T) {
	t.Parallel()
	for tenants, want := range map[int]int{kv.TenantsMax - 1: kv.TenantsMax - 1, kv.TenantsMax: kv.TenantsMax, kv.TenantsMax + 1: kv.TenantsMax} {
		f := newTable()
		f.tenants = tenants
		u, reader := newMeasured(t, usual(), f)
		_, err := u.Once(t.Context(), sharding.From(0))
		require.NoError(t, err)
		n := 0
		got := telemetrytest.Values(t, reader)
		for name := range got {
			if strings.HasPrefix(name, "queen.kv.usage.rows ") {
				n++
			}
		}
		require.Equal(t, want, n)
		require.EqualValues(t, tenants, got["queen.kv.usage.tenants"])
	}
}

func TestGaugeShowsDisabledTask(t *testing.T) {
	t.Parallel()
	f := newTable()
	f.fault["expire"] = errMissing
	u, reader := newMeasured(t, usual(), f)
	_, err := u.Once(t.Context(), sharding.From(0))
	require.ErrorIs(t, err, errMissing)
	got := telemetrytest.Values(t, reader)
	require.Equal(t, []float64{1, 0, 1}, []float64{
		got["queen.sweeper.upkeep.off phase=prune"], got["queen.sweeper.upkeep.off phase=rollup"], got["queen.sweeper.upkeep outcome=failed,phase=prune"],
	})
}

func TestMaintenanceOnRealDatabase(t *testing.T) {
	t.Parallel()
	b := setup(t)
	cfg := usual()
	cfg.ExpireBatch = 10
	u, reader := newMeasured(t, cfg, b.calls)
	b.dead(95)
	b.Exec(`INSERT INTO queen.kv (namespace, key, value, version) SELECT 'n', 'live' || g, '1', g FROM generate_series(1, 5) g`)
	r, err := u.Once(t.Context(), sharding.From(17))
	require.NoError(t, err)
	require.Equal(t, []any{95, true, 0}, []any{r.Expired.Deleted, r.Expired.Done, r.Expired.Unpruned})
	require.EqualValues(t, 5, r.Usage.Tenants[0].KVRows)

	b.Exec(`DELETE FROM queen.kv`)
	_, err = u.Once(t.Context(), sharding.From(17))
	require.NoError(t, err)
	got := telemetrytest.Values(t, reader)
	require.Zero(t, got["queen.kv.usage.tenants"], "a tenant that has emptied itself does not count")
	require.Positive(t, got["queen.sweeper.table.size table=log_timers"])
}
