package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// requireNoServiceStarts runs each service and migrate. All must exit with the given message and
// leave the database empty.
func requireNoServiceStarts(t *testing.T, db *harness.Database, env []string, message string) {
	t.Helper()
	// With this setting, a service that waits instead of exiting makes the test time out.
	env = append(env, "QUEEN_BOOT_DB_WAIT_MS=600000")
	for name, ended := range map[string]harness.Ended{
		"broker":     harness.RunBroker(t, db, env),
		"migrate":    harness.RunBroker(t, db, env, "migrate"),
		"maintainer": harness.Maintain(t, db, env),
		"sweeper":    harness.Sweep(t, db, env),
	} {
		require.Equal(t, 1, ended.Code, name)
		require.Contains(t, ended.Stdout+ended.Stderr, message, name)
	}
	require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'queen%'`))
}

// requireEverythingWorks starts the three services and uses each kind of data once.
func requireEverythingWorks(t *testing.T, db *harness.Database, env ...string) *harness.Broker {
	t.Helper()
	b := harness.StartOn(t, db, append(env, "METRICS_FLUSH_MS=1000")...)
	const queue, text = "caffè", `"é\\ 日本"`
	b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+queue+`","transactionId":"NULL","payload":`+text+`}]}`)
	got := b.Pop(t, queue, "")
	require.Equal(t, []string{"NULL"}, got.IDs())
	b.AckOK(t, "", got.Acks("dlq")...)
	require.Contains(t, b.Get(t, "/api/v1/dlq").String(), text)
	require.Equal(t, 5, harness.Value[int](t, db, `SELECT length(name) FROM queen.queues`))

	var increments errgroup.Group
	for range 20 {
		increments.Go(func() error {
			for attempt := 1; ; attempt++ {
				a, err := b.Call(t.Context(), http.MethodPost, "/api/v1/kv", []byte(`{"operations":[{"op":"incr","ns":"n","key":"k","delta":1,"ttlSeconds":600}]}`))
				if err != nil || a.Status == http.StatusOK {
					return err
				}
				// A slow machine may not open a connection within the short wait of key requests. Nothing has been applied then.
				if attempt == 10 || !strings.Contains(a.String(), "the database cannot be reached") {
					return fmt.Errorf("increment: %s", a)
				}
			}
		})
	}
	require.NoError(t, increments.Wait())
	require.EqualValues(t, 20, b.Get(t, "/api/v1/kv/n/k").Object(t)["value"])

	b.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"later","timerKey":"k","txn":"k","delayMs":0,"payload":"e30="}]}`)
	harness.StartSweeper(t, db, env...)
	require.Equal(t, []string{"k"}, b.Pop(t, "later", "wait=true&timeout=30000").IDs())
	ended := harness.Maintain(t, db, env, "run-once")
	require.Zero(t, ended.Code, ended.Stdout+ended.Stderr)
	harness.Eventually(t, 30*time.Second, "metrics are stored", func() bool {
		return harness.Value[bool](t, db, `SELECT EXISTS (SELECT FROM queen.queue_lag_metrics) AND NOT EXISTS (SELECT FROM queen.partition_events)`)
	})
	for route := range strings.FieldsSeq(`status status/queues status/analytics resources/queues resources/overview consumer-groups
		messages traces/names timers/later analytics/queue-lag analytics/retention analytics/system-metrics analytics/postgres-stats`) {
		a := b.Get(t, "/api/v1/"+route)
		require.Equal(t, http.StatusOK, a.Status, "%s: %s", route, a)
	}
	b.DeleteQueue(t, "later")
	require.Equal(t, 1, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_segments`), "the delete cascades")
	return b
}

func TestAPoolerThatSharesSessionsIsRejectedAtBoot(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string][]string{
		"transaction mode":      {"pool_mode = transaction"},
		"statement mode":        {"pool_mode = statement"},
		"one server connection": {"pool_mode = transaction", "default_pool_size = 1"},
		"round robin":           {"pool_mode = transaction", "min_pool_size = 5", "server_round_robin = 1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := harness.NewBareDatabase(t, "")
			requireNoServiceStarts(t, db, harness.StartPgBouncer(t, db, settings...), "pool_mode = session")
			require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM pg_stat_activity
				WHERE datname = current_database() AND pid <> pg_backend_pid() AND query LIKE '%statement_timeout%'`), "nothing was set on a shared session")
		})
	}
}

func TestEverythingWorksThroughAPoolerInSessionMode(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	requireEverythingWorks(t, db, harness.StartPgBouncer(t, db)...)
}

func TestAPoolLargerThanItsPoolerLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	pooler := harness.StartPgBouncer(t, db, "default_pool_size = 6")
	b := harness.StartOn(t, db, append(pooler, "DB_POOL_SIZE=40")...)
	b.Configure(t, "q", `{}`)
	// While the table is locked, each request needs its own connection.
	lock, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = lock.Rollback(t.Context()) }()
	_, err = lock.Exec(t.Context(), `LOCK TABLE queen.log_segments`)
	require.NoError(t, err)
	var requests errgroup.Group
	for i := range 12 {
		requests.Go(func() error {
			a, err := b.Call(t.Context(), http.MethodPost, "/api/v1/transaction",
				fmt.Appendf(nil, `{"operations":[{"type":"push","items":[{"queue":"q","partition":"p%d","payload":1}]}]}`, i))
			if err == nil && a.Status != http.StatusOK {
				err = fmt.Errorf("transaction: %s", a)
			}
			return err
		})
	}
	harness.Eventually(t, 30*time.Second, "the broker needs more connections than the pooler has", func() bool {
		return b.Metric(t, "queen_db_pool_active")+b.Metric(t, "queen_db_pool_waiting") > 6
	})
	require.Equal(t, http.StatusOK, b.Get(t, "/api/v1/timers/q").Status, "the pool for keys and timers has a connection of its own")
	require.NoError(t, lock.Rollback(t.Context()))
	require.NoError(t, requests.Wait())
	require.Equal(t, 12, harness.Value[int](t, db, `SELECT count(*) FROM queen.log_segments`))
	// The broker has released connections, so another service can start.
	harness.StartSweeper(t, db, pooler...)
}

func TestEverythingWorksWhateverTheDatabaseSets(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	db.Exec(t, `CREATE FUNCTION public.now() RETURNS TIMESTAMPTZ LANGUAGE sql AS 'SELECT NULL::timestamptz'`)
	for _, setting := range []string{
		"default_transaction_isolation = serializable", "client_encoding = LATIN1", "standard_conforming_strings = off",
		"search_path = public, pg_catalog", "DateStyle = 'German, DMY'", "IntervalStyle = sql_standard", "TimeZone = 'Asia/Kathmandu'",
		"bytea_output = escape", "extra_float_digits = -15", "array_nulls = off", "transform_null_equals = on", "quote_all_identifiers = on",
		"lock_timeout = 1", "exit_on_error = on", "session_replication_role = replica", "plpgsql.extra_errors = 'all'", "synchronous_commit = off",
	} {
		db.Exec(t, "ALTER DATABASE "+db.Name+" SET "+setting)
	}
	b := requireEverythingWorks(t, db)
	require.Zero(t, b.Metric(t, `queen_db_durability_off{setting="synchronous_commit"}`))
}

func TestEverythingWorksForTheOwnerOfTheSchemasUnderAPublication(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	db.AsSchemaOwner(t)
	db.Exec(t, `CREATE PUBLICATION everything FOR ALL TABLES`)
	b := requireEverythingWorks(t, db)
	require.Zero(t, b.Metric(t, `queen_db_durability_off{setting="synchronous_commit"}`))
	require.NotContains(t, b.Log(), "a crash of PostgreSQL can lose messages")

	// As in an upgrade, the files that create the schemas are applied again.
	db.Exec(t, `DROP INDEX queen.idx_cgm_queue, queen_streams.idx_streams_state_partition; DROP FUNCTION queen.log_next_eviction_v1`)
	ended := harness.RunBroker(t, db, nil, "migrate")
	require.Zero(t, ended.Code, ended.Stderr)
	require.Contains(t, ended.Stdout+ended.Stderr, "function queen.log_next_eviction_v1 (missing)")
	require.NotContains(t, ended.Stdout+ended.Stderr, "up to date")
	ended = harness.RunBroker(t, db, nil, "migrate")
	require.Contains(t, ended.Stdout+ended.Stderr, "up to date")
}

func TestTriggersThatCannotBeSwitchedOnStopTheBoot(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	db.AsSchemaOwner(t)
	db.Exec(t, "ALTER DATABASE "+db.Name+" SET session_replication_role = replica")
	ended := harness.RunBroker(t, db, nil)
	require.Equal(t, 1, ended.Code)
	require.Contains(t, ended.Stdout+ended.Stderr, "SET session_replication_role = origin")
}

func TestADatabaseThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"SQL_ASCII", "LATIN1"} {
		t.Run(encoding, func(t *testing.T) {
			t.Parallel()
			db := harness.NewBareDatabase(t, "TEMPLATE template0 LOCALE 'C' ENCODING "+encoding)
			requireNoServiceStarts(t, db, nil, "ENCODING 'UTF8'")

			// An existing installation is upgraded and still finds the names it has stored.
			for _, file := range []string{"schema.sql", "tables/01_queues.sql"} {
				text, err := os.ReadFile("../../../sql/" + file)
				require.NoError(t, err)
				db.Exec(t, string(text))
			}
			db.Exec(t, `INSERT INTO queen.queues (tenant_id, name) VALUES ($1, 'é日本')`, harness.Tenant())
			b := harness.StartOn(t, db)
			require.Contains(t, b.Log(), "move to a UTF8 database")
			ids := b.PushEach(t, "é日本", "", 1)
			require.Equal(t, ids, b.Pop(t, "é日本", "").IDs())
			require.Equal(t, 1, harness.Value[int](t, db, `SELECT count(*) FROM queen.queues`))
		})
	}
}
