package config_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/testing/configtest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/sweeper/internal/config"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
	"github.com/queenmq/queen/services/sweeper/internal/staging"
	"github.com/queenmq/queen/services/sweeper/internal/timers"
)

// cleanEnv clears the sweeper's variables and then sets the given pairs. It changes the process
// environment, so these tests cannot run in parallel.
func cleanEnv(t *testing.T, pairs ...string) {
	t.Helper()
	configtest.Environment(t, nil, pairs...)
}

func TestDefaults(t *testing.T) {
	cleanEnv(t, "HOSTNAME", "pod-1")
	got, err := config.Load()
	require.NoError(t, err)
	want := &config.Config{
		Process: worker.Process{ServerID: "pod-1", BootDBWait: time.Minute, ShutdownTimeout: 25 * time.Second},
		Ops:     opsserver.Config{Addr: ":6642"},
		Postgres: pgdb.Config{
			Host: "localhost", Port: 5432, User: "postgres", Password: "postgres", Database: "postgres",
			SSLVerify: true, PoolSize: 8, StatementTimeout: 30000, ApplicationName: "queen-sweeper",
		},
		Sweeper: config.Sweeper{Enabled: true, ZstdLevel: 3, Timers: timers.Config{
			MinSleep: 5 * time.Millisecond, MaxSleep: time.Second, IdleMaxSleep: 30 * time.Second, IdleAfterPasses: 5,
			Lease:      30 * time.Second,
			ClaimBatch: 200, PassMaxRows: 5000, MaxFireBytes: 8 << 20, Parallelism: 1, MaxAttempts: 5,
			BackoffMin: time.Second, BackoffMax: time.Minute, TransientBackoff: time.Second,
			Config: kv.Config{ExpireEvery: time.Second, ExpireBatch: 1000, UsageEvery: 5 * time.Minute},
		}, Staging: staging.Config{DedupCacheMB: 64}},
		Mesh: hints.Config{
			Enabled: true, Port: 6633, BindAddr: "0.0.0.0", Heartbeat: time.Second, DeadThreshold: 5 * time.Second,
		},
		Metrics:   collector.Config{Flush: time.Minute, MaxQueues: 1000},
		Logging:   logging.Config{Level: logging.Level(slog.LevelInfo)},
		Rates:     rates.Config{Every: rates.EveryDefault},
		Telemetry: telemetry.Settings{Sampler: "parentbased_always_on", Ratio: 1},
	}
	require.Empty(t, cmp.Diff(want, got))
}

// setting describes a numeric variable with its bounds and a sample value. Durations are in
// milliseconds.
type setting struct {
	name        string
	floor, high int
	read        func(timers.Config) int
}

func millis(read func(timers.Config) time.Duration) func(timers.Config) int {
	return func(c timers.Config) int { return int(read(c).Milliseconds()) }
}

const (
	day  = 86_400_000
	rows = 100_000
)

func settings() []setting {
	return []setting{
		{"QUEEN_SWEEPER_MIN_SLEEP_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.MinSleep })},
		{"QUEEN_SWEEPER_MAX_SLEEP_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.MaxSleep })},
		{"QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.IdleMaxSleep })},
		{"QUEEN_SWEEPER_IDLE_AFTER_CYCLES", 1, rows, func(c timers.Config) int { return c.IdleAfterPasses }},
		{"QUEEN_SWEEPER_LEASE_MS", 100, day, millis(func(c timers.Config) time.Duration { return c.Lease })},
		{"QUEEN_SWEEPER_CLAIM_BATCH", 1, rows, func(c timers.Config) int { return c.ClaimBatch }},
		{"QUEEN_SWEEPER_CYCLE_MAX_ROWS", 1, rows, func(c timers.Config) int { return c.PassMaxRows }},
		{"QUEEN_SWEEPER_MAX_FIRE_BYTES", 1, 256 << 20, func(c timers.Config) int { return int(c.MaxFireBytes) }},
		{"QUEEN_SWEEPER_PARALLELISM", 1, 16, func(c timers.Config) int { return c.Parallelism }},
		{"QUEEN_SWEEPER_MAX_ATTEMPTS", 1, 1000, func(c timers.Config) int { return c.MaxAttempts }},
		{"QUEEN_SWEEPER_BACKOFF_MIN_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.BackoffMin })},
		{"QUEEN_SWEEPER_BACKOFF_MAX_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.BackoffMax })},
		{"QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.TransientBackoff })},
		{"QUEEN_KV_EXPIRE_EVERY_MS", 1, day, millis(func(c timers.Config) time.Duration { return c.ExpireEvery })},
		{"QUEEN_KV_EXPIRE_BATCH", 1, rows, func(c timers.Config) int { return c.ExpireBatch }},
		{"QUEEN_KV_USAGE_EVERY_MS", 1000, day, millis(func(c timers.Config) time.Duration { return c.UsageEvery })},
	}
}

// load sets every numeric variable and loads the configuration.
func load(t *testing.T, number func(setting) int) (*config.Config, error) {
	t.Helper()
	cleanEnv(t, "DB_POOL_SIZE", "18")
	for _, k := range settings() {
		t.Setenv(k.name, fmt.Sprint(number(k)))
	}
	return config.Load()
}

func TestSettingsAcceptTheirBounds(t *testing.T) {
	for _, number := range []func(setting) int{func(k setting) int { return k.floor }, func(k setting) int { return k.high }} {
		got, err := load(t, number)
		require.NoError(t, err)
		for _, k := range settings() {
			require.Equal(t, number(k), k.read(got.Sweeper.Timers), k.name)
		}
		log, lines := logtest.NewRecorder()
		got.Warn(t.Context(), log)
		require.NotContains(t, lines.String(), "raised")
	}
}

func TestLowSettingsAreRaisedWithAWarning(t *testing.T) {
	got, err := load(t, func(k setting) int { return k.floor - 1 })
	require.NoError(t, err)
	log, lines := logtest.NewRecorder()
	got.Warn(t.Context(), log)
	for _, k := range settings() {
		require.Equal(t, k.floor, k.read(got.Sweeper.Timers), k.name)
		require.Contains(t, lines.String(), fmt.Sprintf("variable=%s requested=%d effective=%d\n", k.name, k.floor-1, k.floor))
	}
}

func TestSettingsAboveTheirBoundAreRejected(t *testing.T) {
	_, err := load(t, func(k setting) int { return k.high + 1 })
	for _, k := range settings() {
		require.ErrorContains(t, err, fmt.Sprintf("%s=\"%d\": a ", k.name, k.high+1))
	}
	require.ErrorContains(t, err, fmt.Sprintf("configuration: %d problems\n", len(settings())))
}

func TestOtherSettingsAreRead(t *testing.T) {
	cleanEnv(t, "QUEEN_SWEEPER", "off", "QUEEN_V2_ZSTD_LEVEL", "22", "DB_POOL_SIZE", "2",
		"QUEEN_OPS_ADDR", "", "QUEEN_SERVER_ID", "s-2", "HOSTNAME", "pod-1", "QUEEN_BOOT_DB_WAIT_MS", "1", "QUEEN_SHUTDOWN_TIMEOUT_MS", "2",
		"QUEEN_MESH_PEERS", "brokers", "QUEEN_SYNC_SECRET", "s", "QUEEN_MESH_PORT", "7000", "QUEEN_BIND_ADDR", "127.0.0.1", "METRICS_FLUSH_MS", "999")
	got, err := config.Load()
	require.NoError(t, err)
	require.False(t, got.Sweeper.Enabled)
	require.Equal(t, 22, got.Sweeper.ZstdLevel)
	require.Equal(t, 2, got.Postgres.PoolSize)
	require.Empty(t, got.Ops.Addr, "an empty address switches the listener off")
	require.Equal(t, worker.Process{ServerID: "s-2", BindAddr: "127.0.0.1", BootDBWait: time.Millisecond, ShutdownTimeout: 2 * time.Millisecond}, got.Process)
	require.Equal(t, hints.Config{
		Enabled: true, Peers: "brokers", Port: 7000, BindAddr: "127.0.0.1", Secret: "s", Heartbeat: time.Second, DeadThreshold: 5 * time.Second,
	}, got.Mesh)
	require.Equal(t, time.Second, got.Metrics.Flush)
}

func TestInconsistentSettingsAreRejected(t *testing.T) {
	for name, tc := range map[string]struct {
		env  []string
		want string // empty if the combination is valid
	}{
		"sleeps in order": {[]string{"QUEEN_SWEEPER_MIN_SLEEP_MS", "7", "QUEEN_SWEEPER_MAX_SLEEP_MS", "7", "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", "7"}, ""},
		"least beyond most": {
			[]string{"QUEEN_SWEEPER_MIN_SLEEP_MS", "1001"},
			`QUEEN_SWEEPER_MIN_SLEEP_MS="1001": at most QUEEN_SWEEPER_MAX_SLEEP_MS (1000) is allowed`,
		},
		"most beyond idle": {
			[]string{"QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS", "999"},
			`QUEEN_SWEEPER_MAX_SLEEP_MS="1000": at most QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS (999) is allowed`,
		},
		"backoffs in order": {[]string{"QUEEN_SWEEPER_BACKOFF_MAX_MS", "1000"}, ""},
		"backoffs reversed": {
			[]string{"QUEEN_SWEEPER_BACKOFF_MAX_MS", "999"},
			`QUEEN_SWEEPER_BACKOFF_MIN_MS="1000": at most QUEEN_SWEEPER_BACKOFF_MAX_MS (999) is allowed`,
		},
		"fires that leave a connection": {[]string{"QUEEN_SWEEPER_PARALLELISM", "7"}, ""},
		"fires that take all connections": {
			[]string{"QUEEN_SWEEPER_PARALLELISM", "8"},
			`QUEEN_SWEEPER_PARALLELISM="8": less than DB_POOL_SIZE (8), so that probes have a connection, is allowed`,
		},
		"compression": {
			[]string{"QUEEN_V2_ZSTD_LEVEL", "23"},
			`QUEEN_V2_ZSTD_LEVEL="23": a whole number between 1 and 22 is allowed`,
		},
		"staging at its lower bounds": {[]string{"QUEEN_SWEEPER_DEDUP_CACHE_MB", "1"}, ""},
		"staging at its upper bounds": {[]string{"QUEEN_SWEEPER_DEDUP_CACHE_MB", "1048576"}, ""},
		"dedup cache": {
			[]string{"QUEEN_SWEEPER_DEDUP_CACHE_MB", "1048577"},
			`QUEEN_SWEEPER_DEDUP_CACHE_MB="1048577": a whole number between 1 and 1048576 is allowed`,
		},
		"switch": {[]string{"QUEEN_SWEEPER", "maybe"}, `QUEEN_SWEEPER="maybe": true/false`},
	} {
		t.Run(name, func(t *testing.T) {
			cleanEnv(t, tc.env...)
			_, err := config.Load()
			if tc.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tc.want)
			require.ErrorContains(t, err, "configuration: 1 problem\n")
		})
	}
}

func TestShowMasksSecretsAndWarnNamesMistakes(t *testing.T) {
	cleanEnv(t, "PG_PASSWORD", "letmein", "QUEEN_SYNC_SECRET", "sesame", "QUEEN_MESH_PEERS", "brokers",
		"QUEEN_SWEEPER_SHARDS", "16", "QUEEN_SWEEPER_LEASE_MS", "29999", "QUEEN_TEST_LONG", "1")
	got, err := config.Load()
	require.NoError(t, err)
	log, lines := logtest.NewRecorder()
	got.Show(t.Context(), log)
	got.Warn(t.Context(), log)
	for _, secret := range []string{"letmein", "sesame", "QUEEN_TEST_LONG", "open to everybody"} {
		require.NotContains(t, lines.String(), secret)
	}
	for _, want := range []string{
		`msg="config: server" QUEEN_SERVER_ID=queen-`,
		`msg="config: operations" QUEEN_OPS_ADDR=:6642`,
		`DB_POOL_SIZE=8`,
		`msg="config: sweeper" QUEEN_SWEEPER=true QUEEN_SWEEPER_MIN_SLEEP_MS=5 QUEEN_SWEEPER_MAX_SLEEP_MS=1000 `,
		`QUEEN_KV_EXPIRE_EVERY_MS=1000 QUEEN_KV_EXPIRE_BATCH=1000 QUEEN_KV_USAGE_EVERY_MS=300000 `,
		`QUEEN_SWEEPER_DEDUP_CACHE_MB=64 QUEEN_V2_ZSTD_LEVEL=3`,
		`msg="config: mesh" `, `QUEEN_SYNC_SECRET="<set:6 chars>"`, `on=true`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_SWEEPER_SHARDS`,
		`variable=QUEEN_SWEEPER_LEASE_MS lease=29.999s statement_timeout=30s`,
	} {
		require.Contains(t, lines.String(), want)
	}
}

func TestWarnAcceptsDefaults(t *testing.T) {
	cleanEnv(t)
	got, err := config.Load()
	require.NoError(t, err)
	log, lines := logtest.NewRecorder()
	got.Warn(t.Context(), log)
	require.Empty(t, lines.String())
}
