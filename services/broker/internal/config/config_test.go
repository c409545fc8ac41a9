package config_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/httpapi/auth"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/hints"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/opsserver"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/rates"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/testing/configtest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// cleanEnv hides the caller's environment variables. Tests that use it change the process
// environment, so they cannot run in parallel.
func cleanEnv(t *testing.T, pairs ...string) {
	t.Helper()
	configtest.Environment(t, []string{"POP_", "DEFAULT_", "PORT", "JWT_", "FILE_BUFFER_"}, pairs...)
}

func TestDefaultsAreTheDocumentedOnes(t *testing.T) {
	cleanEnv(t, "HOSTNAME", "pod-1")
	got, err := config.Load()
	require.NoError(t, err)
	require.Equal(t, &config.Config{
		Server: config.Server{
			Port: 6632, BindAddr: "127.0.0.1", ServerID: "pod-1", MaxBodyBytes: 64 << 20, MaxInflightBytes: 256 << 20,
			Dashboard: true, ApplySchema: true, BootDBWait: time.Minute, ShutdownTimeout: 25 * time.Second,
		},
		Ops: opsserver.Config{Addr: ":6640"},
		Postgres: pgdb.Config{
			Host: "localhost", Port: 5432, User: "postgres", Password: "postgres", Database: "postgres",
			SSLVerify: true, PoolSize: 40, StatementTimeout: 30000, ApplicationName: "queen-broker",
		},
		Engine: config.Engine{PushDeadline: 10 * time.Second, ZstdLevel: 3, DedupCacheMB: 512, AckRegistryMB: 64, CacheRefresh: 30 * time.Second, Forwarding: true},
		Hotlist: config.Hotlist{
			Reseed: 30 * time.Second, WindowBatch: 100,
		},
		Admission: limits.AdmissionConfig{
			MaxWaiting: 4096, Slots: 32,
		},
		Flow: config.Flow{
			DefaultTimeout: 30 * time.Second, InitialInterval: 100 * time.Millisecond,
			MaxInterval: time.Second, SubscriptionMode: "all",
			MaxParked: 20000, SegmentCacheMB: 32,
		},
		KV: config.KV{
			KVLimits: config.KVLimits{MaxValueBytes: 65536, MaxKeyBytes: 512, MaxOps: 256, MaxKeys: 1024}, PrefixLimit: 1000,
			QuotaConfig: limits.QuotaConfig{
				ReadRate: 10000, WriteRate: 5000, BrokerRate: 20000, MaxTenants: 10000,
				Refresh: 30 * time.Second, Horizon: 90 * 24 * time.Hour,
			},
		},
		Timers:   config.Timers{MaxPayloadBytes: 1 << 20, MaxHorizonS: 7776000, MaxOps: 256},
		Spool:    config.Spool{MaxBytes: 1 << 30, EventsPerFile: 10000},
		Webhooks: config.Webhooks{MaxPerTenant: 1000},
		SQS:      config.SQS{Region: "us-east-1"},
		Ephemeral: config.Ephemeral{
			MaxBytes: 256 << 20, QueueMaxBytes: 16 << 20, QueueMaxLength: 10000, LeaseSeconds: 30, RetryLimit: 5, ImplicitIdleS: 300, Rate: 5000, Burst: 10000,
		},
		Browse:  config.Browse{PreviewBytes: 32 << 10},
		Sink:    config.Sink{SafeFloor: 30 * time.Second},
		Metrics: collector.Config{Flush: time.Minute, MaxQueues: 1000},
		Mesh: hints.Config{
			Enabled: true, Port: 6633, BindAddr: "127.0.0.1", Heartbeat: time.Second, DeadThreshold: 5 * time.Second,
		},
		Security: auth.Config{
			Algorithm: "HS256", JWKSRefreshSeconds: 3600, JWKSTimeout: 5 * time.Second, SkewSeconds: 30,
			SkipPaths: "/health,/metrics,/", RolesClaim: "role", RolesArrayClaim: "roles",
			RoleAdmin: "admin", RoleReadWrite: "read-write", RoleReadOnly: "read-only", RoleWriteOnly: "write-only",
		},
		Logging:   logging.Config{Level: logging.Level(slog.LevelInfo)},
		Rates:     rates.Config{Every: 10 * time.Second},
		Telemetry: telemetry.Settings{Sampler: "parentbased_always_on", Ratio: 1},
	}, got)
	require.Equal(t, "127.0.0.1:6632", got.Server.Addr())
	require.Equal(t, 4, got.KVPoolSize())
}

func TestEveryProblemOfEveryBlockIsNamedAtOnce(t *testing.T) {
	cleanEnv(t, "PORT", "0", "QUEEN_BIND_ADDR", "0.0.0.0:6632", "QUEEN_MAX_INFLIGHT_BYTES", "1000", "QUEEN_APPLY_SCHEMA", "2",
		"QUEEN_STMT_TIMEOUT_MS", "100001", "PG_PORT", "x", "DB_POOL_SIZE", "1", "PG_SSL_ROOT_CERT", "/etc/ca.pem",
		"QUEEN_V2_ZSTD_LEVEL", "23", "DEFAULT_SUBSCRIPTION_MODE", "newest",
		"JWT_ENABLED", "true", "QUEEN_TENANCY_HEADER", "1", "QUEEN_ENCRYPTION_KEY", "s3cret", "LOG_LEVEL", "chatty", "QUEEN_OPS_ADDR", "6640")
	_, err := config.Load()
	for _, want := range []string{
		`PORT="0": a whole number between 1 and 65535 is allowed`,
		`QUEEN_BIND_ADDR="0.0.0.0:6632": a host name or an IP address without a port`,
		`QUEEN_MAX_INFLIGHT_BYTES="1000": at least QUEEN_MAX_BODY_BYTES (67108864)`,
		`QUEEN_APPLY_SCHEMA="2": true/false`,
		`QUEEN_STMT_TIMEOUT_MS="100001": a whole number between 1 and 100000 is allowed`,
		`PG_PORT="x": a whole number is allowed`,
		`DB_POOL_SIZE="1": a whole number between 2 and 10000 is allowed`,
		`PG_SSL_ROOT_CERT="...": the content of PEM certificates, not a path, is allowed`,
		`QUEEN_V2_ZSTD_LEVEL="23": a whole number between 1 and 22 is allowed`,
		`DEFAULT_SUBSCRIPTION_MODE="newest": all or new is allowed`,
		`JWT_ENABLED switches tokens on, but there is no key for them`,
		`QUEEN_ENCRYPTION_KEY="<set:6 chars>": 64 hexadecimal digits or nothing is allowed`,
		`LOG_LEVEL="chatty": one level out of trace`,
		`QUEEN_OPS_ADDR="6640": host:port`,
	} {
		require.ErrorContains(t, err, want)
	}
	require.ErrorContains(t, err, "configuration: 15 problems\n")
}

func TestBindAddressTakesHostsOnly(t *testing.T) {
	for _, good := range []string{"", "localhost", "127.0.0.1", "::1", "::", "fe80::1%eth0", "broker-0.queen"} {
		cleanEnv(t, "QUEEN_BIND_ADDR", good)
		_, err := config.Load()
		require.NoError(t, err, good)
	}
	for _, bad := range []string{"localhost:6632", ":6632", "[::1]:6632", "[::1]", "http://x", "a b", "1.2.3.4:x"} {
		cleanEnv(t, "QUEEN_BIND_ADDR", bad)
		_, err := config.Load()
		require.ErrorContains(t, err, "QUEEN_BIND_ADDR", bad)
	}
}

func TestShowMasksSecretsAndWarnsAboutMistakes(t *testing.T) {
	cleanEnv(t, "PG_PASSWORD", "letmein", "QUEEN_MAX_BODY_BYTE", "1", "QUEEN_TEST_PG_URL", "x", "FILE_BUFFER_DIR", "/tmp",
		"PG_USE_SSL", "on", "PG_SSL_REJECT_UNAUTHORIZED", "off", "QUEEN_SWEEPER_LEASE_MS", "5",
		"QUEEN_SEG_PUSH_INIT", "8", "QUEEN_SEG_POP_MAX", "8", "QUEEN_VEGAS_ALPHA", "3", "QUEEN_VEGAS_BETA", "6",
		"QUEEN_ENCRYPTION_KEY", strings.Repeat("00ff", 16))
	got, err := config.Load()
	require.NoError(t, err)
	require.Regexp(t, `^queen-[0-9a-f]{8}$`, got.Server.ServerID)
	log, lines := logtest.NewRecorder()
	got.Show(t.Context(), log)

	require.NotContains(t, lines.String(), "letmein")
	require.NotContains(t, lines.String(), "00ff00ff")
	for _, want := range []string{
		`msg="config: server" PORT=6632 QUEEN_BIND_ADDR=127.0.0.1`,
		`msg="config: postgres" PG_URL=<unset> PG_HOST=localhost PG_PORT=5432 PG_USER=postgres PG_PASSWORD="<set:7 chars>"`,
		`ssl_trust=accept-any ssl_verified=false`,
		`msg="config: engine" QUEEN_PUSH_DEADLINE_MS=10000 QUEEN_V2_ZSTD_LEVEL=3 QUEEN_V2_FUSION_MAX_INFLIGHT=0 QUEEN_DEDUP_CACHE_MB=512 QUEEN_ACK_REGISTRY_MB=64 QUEEN_CACHE_REFRESH_INTERVAL_MS=30000 QUEEN_FORWARDING=true QUEEN_QUEUE_DEFAULTS="" slots=32`,
		`msg="config: flow" DEFAULT_TIMEOUT=30000`,
		`msg="config: logging" LOG_LEVEL=info QUEEN_LOG_JSON=false`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_MAX_BODY_BYTE did_you_mean=QUEEN_MAX_BODY_BYTES`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_SWEEPER_LEASE_MS` + "\n",
		`level=WARN msg="environment variable is not read" variable=QUEEN_SEG_PUSH_INIT`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_SEG_POP_MAX`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_VEGAS_ALPHA`,
		`level=WARN msg="environment variable is not read" variable=QUEEN_VEGAS_BETA`,
		`msg="any certificate of PostgreSQL is accepted"`,
	} {
		require.Contains(t, lines.String(), want)
	}
	require.NotContains(t, lines.String(), "QUEEN_TEST_PG_URL")
}

func TestSlotsLeaveConnectionsToTheRest(t *testing.T) {
	for pool, want := range map[string]int{"2": 1, "8": 4, "20": 12, "40": 32, "160": 128} {
		cleanEnv(t, "DB_POOL_SIZE", pool)
		got, err := config.Load()
		require.NoError(t, err)
		require.Equal(t, want, got.Admission.Slots, pool)
	}
}

func TestRuntimeRolesAreAList(t *testing.T) {
	t.Parallel()
	require.Empty(t, config.Server{RuntimeRole: " , "}.RuntimeRoles())
	require.Equal(t, []string{"one", "the other"}, config.Server{RuntimeRole: "one, the other,"}.RuntimeRoles())
}
