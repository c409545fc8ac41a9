package e2e_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// This file tests databases as providers and their customers set them up.

func TestWithheldStatisticsCostOnlyTheirMetrics(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1})
	b.DB.Exec(t, `ALTER FUNCTION pg_current_wal_insert_lsn RENAME TO withheld;
		CREATE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$ BEGIN RAISE object_not_in_prerequisite_state; END $$;
		ALTER FUNCTION pg_ls_waldir RENAME TO missing;
		REVOKE ALL ON FUNCTION pg_database_size(name), pg_relation_size(regclass), pg_table_size FROM PUBLIC;
		REVOKE ALL ON pg_replication_slots, pg_prepared_xacts, pg_stat_database, pg_stat_user_tables FROM PUBLIC`)
	b.PushEach(t, "orders", "p", 1)
	exported := func() (names []string) {
		m := harness.StartMaintainer(t, b.DB)
		defer m.Terminate(t)
		harness.Eventually(t, time.Minute, "the database is up", func() bool { return m.Metric(t, "queen_postgres_up") == 1 })
		for name := range harness.Families(t, m.Client) {
			if name, ok := strings.CutPrefix(name, "queen_postgres_"); ok {
				names = append(names, name)
			}
		}
		return names
	}
	always := []string{"up", "max_connections", "reserved_connections", "freeze_age"}
	require.ElementsMatch(t, append([]string{
		"oldest_snapshot_seconds", "longest_transaction_seconds", "long_transactions", "longest_idle_transaction_seconds",
		"idle_transactions", "lock_waiters", "connections", "horizon_age",
	}, always...), exported())
	b.DB.Exec(t, `REVOKE ALL ON pg_stat_activity FROM PUBLIC`)
	require.ElementsMatch(t, always, exported())

	stats := b.Get(t, "/api/v1/analytics/postgres-stats").Object(t)
	require.ElementsMatch(t, []any{"activeQueries", "autovacuumStatus", "databaseCache", "deadTuples", "hotUpdates", "tableSizes"}, stats["withheld"])
	require.NotEmpty(t, stats["tableCache"])
	for _, path := range []string{"/health", "/api/v1/status", "/api/v1/resources/queues", "/api/v1/resources/overview"} {
		require.Equal(t, http.StatusOK, b.Get(t, path).Status, path)
	}
	require.Zero(t, b.Metric(t, `queen_dlq_depth{scope="cluster"}`))
	require.Empty(t, freshFindings(t, b.Client, "").Failed)
}

func TestCommitsThatBypassTheStandbysAreReported(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Env: []string{"QUEEN_KEEP_SYNCHRONOUS_COMMIT=true"}})
	const gauge = `queen_db_durability_off{setting="synchronous_commit"}`
	operator := func() *harness.Client { return b.WithToken(harness.DefaultTenant) }
	reported := func() bool { return len(freshFindings(t, operator(), "").kinds("metrics")) > 0 }
	set := func(setting, value string) {
		b.DB.Exec(t, `ALTER SYSTEM SET `+setting+` = '`+value+`'`)
		b.DB.Exec(t, `SELECT pg_reload_conf()`)
	}
	set("synchronous_commit", "local")
	b.Terminate(t)
	b.Restart(t)
	require.False(t, reported(), "no standby is named")
	require.Zero(t, b.Metric(t, gauge))

	set("synchronous_standby_names", "absent")
	harness.Eventually(t, time.Minute, "the metric shows it", func() bool { return b.Metric(t, gauge) == 1 })
	require.Equal(t, []string{"durability"}, freshFindings(t, operator(), "").kinds("metrics"))
	harness.Eventually(t, time.Minute, "the log shows it", func() bool { return strings.Contains(b.Log(), "a failover or a crash") })

	// The stored settings count before any session has them.
	b.DB.Exec(t, `CREATE ROLE shop LOGIN; CREATE ROLE reports LOGIN; CREATE ROLE careful LOGIN;
		SELECT queen.grant_application('shop'), queen.grant_application('careful');
		ALTER DATABASE `+b.DB.Name+` SET synchronous_commit = 'LOCAL'; ALTER ROLE careful SET synchronous_commit = on`)
	require.Regexp(t, `roles queen_runtime_\d+, shop\.`, string(operator().Get(t, "/api/v1/findings?fresh=true").Body))
	set("synchronous_standby_names", "")
	harness.Eventually(t, time.Minute, "it ends", func() bool { return !reported() && b.Metric(t, gauge) == 0 })
}

func TestRowLevelSecurityIsReportedAndLosesNothing(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1})
	ids := b.PushEach(t, "orders", "p", 2)
	const pop = "consumerGroup=g&subscriptionMode=all&batch=2"
	b.DB.Exec(t, `ALTER TABLE queen.log_segments ENABLE ROW LEVEL SECURITY`)
	report := freshFindings(t, b.Client, "")
	require.Equal(t, []string{"row-security"}, report.kinds("database"))
	require.Equal(t, "error", report.Status)
	require.Equal(t, "queen.log_segments", report.Findings[0].Detail)
	require.NotContains(t, report.Passed, "groups")
	harness.Eventually(t, time.Minute, "the metric and the log show it", func() bool {
		return b.Metric(t, "queen_db_row_security_tables") == 1 && strings.Contains(b.Log(), "row-level security")
	})

	// Both would otherwise take the partition for an empty one.
	require.NotZero(t, harness.Maintain(t, b.DB, nil, "run-once").Code)
	require.GreaterOrEqual(t, b.Get(t, harness.PopPartitionPath("orders", "p", pop)).Status, http.StatusInternalServerError)

	b.DB.Exec(t, `CREATE POLICY everything ON queen.log_segments USING (true)`)
	report = freshFindings(t, b.Client, "")
	require.Equal(t, []string{"row-security"}, report.kinds("database"))
	require.Equal(t, "warning", report.Status)
	require.Zero(t, harness.Maintain(t, b.DB, nil, "run-once").Code)
	require.Equal(t, ids, b.PopPartition(t, "orders", "p", pop).IDs())

	b.DB.Exec(t, `ALTER TABLE queen.log_segments DISABLE ROW LEVEL SECURITY`)
	require.Empty(t, freshFindings(t, b.Client, "").kinds("database"))
}

// A quota rejects writes although the volume has space.
func TestAPushThatFindsNoSpaceIsAFinding(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1, Env: []string{"QUEEN_PUSH_DEADLINE_MS=1000"}})
	b.DB.Exec(t, `CREATE FUNCTION public.quota() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
		CREATE TRIGGER quota BEFORE INSERT ON queen.log_segments EXECUTE FUNCTION public.quota()`)
	require.Equal(t, "failed", b.Push(t, harness.Item{Queue: "orders", Payload: 1})[0].Status)
	require.Equal(t, []string{"disk-full"}, readFindings(t, b.Client, "").kinds("database"))
	require.Positive(t, b.Metric(t, "queen_db_disk_full_errors_total"))

	b.DB.Exec(t, `DROP TRIGGER quota ON queen.log_segments`)
	b.PushEach(t, "orders", "p", 1)
	require.Empty(t, readFindings(t, b.Client, "").kinds("database"))
}

// PostgREST runs each request as a role that all end users share, and that has no grant.
func TestASecurityDefinerTriggerSendsForItsOwner(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Server: true, Brokers: 1})
	const ofOwner, ofOther = "aaaaaaaa-0000-4000-8000-000000000000", "bbbbbbbb-0000-4000-8000-000000000000"
	b.DB.Exec(t, `CREATE ROLE shop; CREATE ROLE other; CREATE ROLE shared;
		SELECT queen.grant_application('shop', '`+ofOwner+`'), queen.grant_application('other', '`+ofOther+`');
		CREATE TABLE public.calls (statement TEXT); GRANT INSERT ON public.calls TO PUBLIC;
		CREATE FUNCTION public.run() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = '' AS $$
		BEGIN EXECUTE NEW.statement; RETURN NULL; END $$;
		ALTER FUNCTION public.run OWNER TO shop;
		CREATE TRIGGER run AFTER INSERT ON public.calls FOR EACH ROW EXECUTE FUNCTION public.run()`)
	as := func(role, statement string) error {
		_, err := b.DB.Pool.Exec(t.Context(), `SET LOCAL ROLE `+role+`;`+statement)
		return err
	}
	triggered := func(statement string) string { return `INSERT INTO public.calls VALUES ($s$` + statement + `$s$)` }
	const send = `SELECT queen.send('orders', '1')`

	require.NoError(t, as("shared", triggered(send)))
	require.NoError(t, as("other", triggered(send)))
	require.Equal(t, []string{ofOwner, ofOther}, harness.Value[[]string](t, b.DB, `SELECT array_agg(tenant_id::text ORDER BY id) FROM queen.log_staged`))
	require.ErrorContains(t, as("shared", send), "42501")
	require.ErrorContains(t, as("shared", triggered(`SELECT queen.application_send_v1('other', 'orders', '1', 'p', NULL, NULL, NULL)`)), "23514")

	const ack = `SELECT queen.ack(gen_random_uuid(), 'g', 'lease', 0)`
	require.ErrorContains(t, as("shared", triggered(ack)), "QA001", "it gets as far as the lease")
	require.ErrorContains(t, as("shared", ack), "42501")
}
