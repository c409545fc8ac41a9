package e2e_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const tenantsRoute = "/api/v1/system/tenants"

// requireMember requires the status of a response and one of its members.
func requireMember(t *testing.T, res harness.Response, status int, member string, want any) {
	t.Helper()
	require.Equal(t, status, res.Status, res)
	require.Equal(t, want, res.Object(t)[member], res)
}

func awaitTenantState(t *testing.T, b *harness.Broker, tenant, state string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, "the tenant is "+state, func() bool { return b.Get(t, tenantsRoute+"/"+tenant).Object(t)["state"] == state })
}

func connectAsApplication(t *testing.T, db *harness.Database, tenant string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), db.Application(t, tenant).URL())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	return conn
}

func TestTenantRoutesFollowTheStates(t *testing.T) {
	t.Parallel()
	b, tenant := harness.StartOne(t, harness.TenancyByHeader()...), uuid.NewString()
	path := tenantsRoute + "/" + strings.ToUpper(tenant)
	require.JSONEq(t, `{"id":"`+tenant+`","state":"active","cause":null,"suspendedAt":null,"queues":0,"partitions":0,"pendingMessages":0,
		"deadLetters":0,"keys":0,"timers":0,"bytes":0,"pushedPerSecond":0,"poppedPerSecond":0,"applicationRoles":[]}`, string(b.Get(t, path).Body))
	for _, bad := range []string{"/x", "/" + zeroUUID, "/DE1E7ED0-7c3b-4f69-a1d4-52e08b96c7f3", "?limit=0", "?after=x", "?state=gone"} {
		require.Equal(t, http.StatusBadRequest, b.Get(t, tenantsRoute+bad).Status, bad)
	}
	require.Equal(t, http.StatusBadRequest, b.Delete(t, path+"?dryRun=true").Status)
	require.Equal(t, http.StatusBadRequest, b.Post(t, path+"/resume", `{"force":true}`).Status)
	require.Equal(t, http.StatusBadRequest, b.Post(t, path+"/resume?force=perhaps", "").Status)
	requireMember(t, b.Delete(t, path), http.StatusConflict, "code", "tenant_not_suspended")

	suspended := b.Post(t, path+"/suspend", "")
	requireMember(t, suspended, http.StatusOK, "state", "suspended")
	require.Equal(t, suspended.Body, b.Post(t, path+"/suspend", "{}").Body)
	requireMember(t, b.Get(t, tenantsRoute+"?state=suspended"), http.StatusOK, "tenants", []any{suspended.Object(t)})
	requireMember(t, b.Get(t, tenantsRoute+"?limit=1"), http.StatusOK, "next", harness.DefaultTenant)
	requireMember(t, b.Get(t, tenantsRoute+"?after="+harness.DefaultTenant), http.StatusOK, "tenants", []any{suspended.Object(t)})

	b.DB.Exec(t, `UPDATE queen.suspended_tenants SET cause = 'split'`)
	requireMember(t, b.Post(t, path+"/suspend", ""), http.StatusConflict, "code", "tenant_in_split")
	requireMember(t, b.Delete(t, path), http.StatusConflict, "code", "tenant_in_split")
	requireMember(t, b.Post(t, path+"/resume?force=true", ""), http.StatusConflict, "code", "tenant_in_split")
	b.DB.Exec(t, `UPDATE queen.suspended_tenants SET cause = 'otherCell'`)
	for range 2 {
		requireMember(t, b.Delete(t, path), http.StatusOK, "state", "erased")
	}
	requireMember(t, b.Post(t, path+"/resume", ""), http.StatusConflict, "code", "tenant_in_other_cell")
	for range 2 {
		requireMember(t, b.Post(t, path+"/resume?force=true", ""), http.StatusOK, "state", "active")
	}
	for _, operation := range []string{"suspend", "erase", "resume"} {
		require.Regexp(t, operation+` tenant.*target_tenant\W+`+tenant, b.Log())
	}
	require.NotContains(t, b.Log(), "read tenants")
}

func TestSuspendReportsAConcurrentResume(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByHeader()...)
	for state, then := range map[string]string{"active": "", "suspending": "PERFORM queen.tenant_suspend_v1(NEW.tenant_id);"} {
		// The trigger acts between the wait for writers and the response, whatever the speed of the machine.
		b.DB.Exec(t, `CREATE OR REPLACE FUNCTION public.resume() RETURNS TRIGGER LANGUAGE plpgsql AS $$
			BEGIN PERFORM queen.tenant_resume_v1(NEW.tenant_id, FALSE); `+then+` RETURN NULL; END $$`)
		b.DB.Exec(t, `CREATE OR REPLACE TRIGGER resume AFTER UPDATE ON queen.suspended_tenants FOR EACH ROW EXECUTE FUNCTION public.resume()`)
		path := tenantsRoute + "/" + uuid.NewString()
		requireMember(t, b.Post(t, path+"/suspend", ""), http.StatusConflict, "code", "tenant_resumed")
		requireMember(t, b.Get(t, path), http.StatusOK, "state", state)
	}
}

func TestMaintainerCompletesASuspensionThatTimedOut(t *testing.T) {
	t.Parallel()
	b, tenant, crashed := harness.Start(t, "QUEEN_STMT_TIMEOUT_MS=4000"), harness.Tenant(), uuid.NewString()
	app := connectAsApplication(t, b.DB, tenant)
	_, err := app.Exec(t.Context(), `BEGIN; SELECT queen.send('q', '1')`)
	require.NoError(t, err)

	res := b.Post(t, tenantsRoute+"/"+tenant+"/suspend", "")
	requireMember(t, res, http.StatusServiceUnavailable, "code", "tenant_writers_open")
	require.Contains(t, res.Object(t)["detail"], strconv.Itoa(int(app.PgConn().PID())))
	b.DB.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[$1::UUID], 'operator')`, crashed)
	harness.StartMaintainer(t, b.DB)
	awaitTenantState(t, b, crashed, "suspended")
	requireMember(t, b.Delete(t, tenantsRoute+"/"+tenant), http.StatusConflict, "code", "tenant_not_suspended")

	_, err = app.Exec(t.Context(), `COMMIT`)
	require.NoError(t, err)
	awaitTenantState(t, b, tenant, "suspended")
	requireMember(t, b.Get(t, "/api/v1/resources/queues"), http.StatusServiceUnavailable, "code", "tenant_suspended")
}

// tablesNaming lists the tables in which a row matches a regular expression.
func tablesNaming(t *testing.T, db *harness.Database, pattern string) (found []string) {
	t.Helper()
	for _, table := range harness.Value[[]string](t, db, `SELECT array_agg(schemaname || '.' || tablename) FROM pg_tables WHERE schemaname LIKE 'queen%'`) {
		if harness.Value[bool](t, db, `SELECT EXISTS (SELECT FROM `+table+` AS r WHERE r::TEXT ~ $1)`, pattern) {
			found = append(found, table)
		}
	}
	return found
}

func TestErasureSurvivesAKilledMaintainer(t *testing.T) {
	t.Parallel()
	s, leaving, staying := startWithoutGrants(t, 1), uuid.NewString(), uuid.NewString()
	path := tenantsRoute + "/" + leaving
	grantStreams(t, s.Broker, leaving, staying)
	populate(t, s.Broker, s.WithTenantHeader(staying), staying)
	ids, _ := populate(t, s.Broker, s.WithTenantHeader(leaving), leaving)
	app := connectAsApplication(t, s.DB, leaving)
	described := s.Get(t, path).Object(t)
	require.Subset(t, described, map[string]any{
		"queues": 1.0, "partitions": 1.0, "pendingMessages": 3.0, "deadLetters": 1.0, "keys": 1.0, "timers": 2.0, "applicationRoles": []any{app.Config().User},
	})
	require.InDelta(t, 4.0/60, described["pushedPerSecond"], 0.035)
	require.InDelta(t, 3.0/60, described["poppedPerSecond"], 0.026)
	for _, table := range []string{"kv_quota", "kv_usage", "ephemeral_quota"} {
		s.DB.Exec(t, `INSERT INTO queen.`+table+` (tenant_id) VALUES ($1), ($2)`, leaving, staying)
	}
	s.DB.Exec(t, `INSERT INTO queen.kv (tenant_id, namespace, key, value, version) SELECT $1, 'n', generate_series(1, 15000), '1', 1`, leaving)
	pattern := leaving + "|" + ids.partition + "|" + ids.query + "|" +
		harness.Value[string](t, s.DB, `SELECT id || '|' || queue_id FROM queen.message_traces WHERE tenant_id = $1`, leaving)
	before := tenantData(t, s.DB, staying)

	requireMember(t, s.Post(t, path+"/suspend", ""), http.StatusOK, "state", "suspended")
	requireMember(t, s.Delete(t, path), http.StatusAccepted, "state", "erasing")
	// A locked key keeps the maintainer inside a step until it is killed.
	lock, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = lock.Rollback(t.Context()) }()
	_, err = lock.Exec(t.Context(), `SELECT FROM queen.kv WHERE key = '9000' FOR UPDATE`)
	require.NoError(t, err)
	maintainer := harness.StartMaintainer(t, s.DB, "RETENTION_INTERVAL=200", "STATS_INTERVAL_MS=1000")
	harness.Eventually(t, time.Minute, "a step waits", func() bool {
		return harness.Value[bool](t, s.DB, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid)))`, lock.Conn().PgConn().PID())
	})
	maintainer.Kill()
	require.NoError(t, lock.Rollback(t.Context()))
	requireMember(t, s.Post(t, path+"/resume?force=true", ""), http.StatusConflict, "code", "tenant_erasing")

	maintainer.Restart(t)
	awaitTenantState(t, s.Broker, leaving, "erased")
	require.Equal(t, []string{"queen.suspended_tenants"}, tablesNaming(t, s.DB, pattern))
	for table, rows := range tenantData(t, s.DB, staying) {
		if !strings.HasPrefix(table, "queen.stats") { // the maintainer has refreshed them
			require.Equal(t, before[table], rows, table)
		}
	}

	// Without any grant, a superuser would send for the default tenant.
	s.DB.Exec(t, `ALTER ROLE `+app.Config().User+` SUPERUSER`)
	requireMember(t, s.Post(t, path+"/resume", ""), http.StatusOK, "applicationRoles", []any{})
	_, err = app.Exec(t.Context(), `SELECT queen.send('q', '1')`)
	require.ErrorContains(t, err, "was erased (SQLSTATE 42501)")
	s.DB.Exec(t, `SELECT queen.grant_application($1, $2)`, app.Config().User, leaving)
	_, err = app.Exec(t.Context(), `SELECT queen.send('q', '1')`)
	require.NoError(t, err)
}

func TestRateOfATenantThatOnlySendsFromSQL(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1})
	s.Configure(t, "q", `{}`)
	s.DB.Exec(t, `SELECT queen.log_refresh_all_stats_v1()`)
	s.DB.ExecAsApplication(t, `SELECT queen.send('q', '1') FROM generate_series(1, 1000)`)
	harness.Eventually(t, time.Minute, "they are moved", func() bool { return harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.log_staged`) == 0 })
	s.DB.Exec(t, `UPDATE queen.stats SET last_computed_at = now() - INTERVAL '100 seconds'; SELECT queen.log_refresh_all_stats_v1()`)
	require.InDelta(t, 10, s.Get(t, tenantsRoute+"/"+harness.Tenant()).Object(t)["pushedPerSecond"], 0.01)
}
