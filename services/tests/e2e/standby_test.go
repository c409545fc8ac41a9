package e2e_test

import (
	"context"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const standbyTimeout = time.Minute

// nameStandby sets synchronous_standby_names, and waits until commits follow it. No standby exists, so
// they wait unless the name is empty.
func nameStandby(t *testing.T, db *harness.Database, name string) {
	t.Helper()
	db.Exec(t, `ALTER SYSTEM SET synchronous_standby_names = '`+name+`'`)
	db.Exec(t, `SELECT pg_reload_conf()`)
	// The test commits of the services are among those that wait.
	harness.Eventually(t, standbyTimeout, "commits follow the setting", func() bool {
		return harness.Value[bool](t, db, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep')`) == (name != "")
	})
}

// withoutStandby makes commits wait until back is called. It cancels each wait at once, as a timeout
// would later, so the primary keeps the commit.
func withoutStandby(t *testing.T, db *harness.Database) (back func()) {
	t.Helper()
	nameStandby(t, db, "absent")
	ctx, stop := context.WithCancel(t.Context())
	var cancelling sync.WaitGroup
	cancelling.Go(func() {
		for ctx.Err() == nil {
			_, _ = db.Pool.Exec(context.WithoutCancel(ctx), `SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
			time.Sleep(10 * time.Millisecond)
		}
	})
	return func() {
		stop()
		cancelling.Wait()
		nameStandby(t, db, "")
	}
}

// storesNothing reports whether an attempt only reads the database, or only changes a broker's memory.
func storesNothing(a attempt) bool {
	return strings.HasPrefix(a.route, "GET ") || strings.HasSuffix(a.route, "/seek-preview") || strings.HasSuffix(a.route, "/wait") || strings.Contains(a.query, "dryRun") ||
		slices.Contains([]string{
			"POST /api/v1/fetch", "POST /api/v1/partitions/changed", "POST /api/v1/resources/kv/list", "POST /streams/v1/state/get",
			"POST /api/v1/ephemeral/push", "POST /api/v1/ephemeral/ack", "POST /api/v1/ephemeral/reset", "POST /internal/api/notify",
			"POST /auth/logout", "POST /api/v1/leases/check", "POST /api/v1/webhooks/{queue}/{group}/test",
		}, a.route)
}

// allWrites lists the requests that change the database, with those first that need a lease. single is
// an unordered message that is leased alone.
func allWrites(single string) []attempt {
	const once = `{"op":"putIfAbsent","ns":"{ns}","value":1,"forever":true,"key":`
	needsLease := func(a attempt) bool { return strings.HasPrefix(a.route, "POST /api/v1/lease") }
	return slices.DeleteFunc(slices.Concat([]attempt{
		{"POST /api/v1/lease/{leaseId}/extend", "", `{"seconds":7200}`},
		{"POST /api/v1/leases/isolate", "", single},
		{"POST /api/v1/leases/shorten", "", `{"leases":[` + single + `]}`},
		{"POST /api/v1/kv", "", `{"operations":[` + once + `"a"}]}`},
		{"POST /api/v1/kv", "", `{"operations":[` + once + `"b","required":true}]}`},
		{"POST /api/v1/transaction", "", `{"kv":[` + once + `"c"}]}`},
		{"POST /api/v1/transaction", "", `{"kv":[` + once + `"d","required":true}]}`},
		{"POST /api/v1/stats/refresh", "", `{}`},
		{"POST /api/v1/system/maintenance", "", `{"enabled":false}`},
		{"POST /api/v1/system/maintenance/pop", "", `{"enabled":false}`},
		{"POST /api/v1/system/kv-timers", "", `{"timersFire":true}`},
		{"POST /api/v1/system/tenants/{tenant}/suspend", "", ""},
		{"DELETE /api/v1/system/tenants/{tenant}", "", ""},
		{"POST /api/v1/system/tenants/{tenant}/resume", "", ""},
		{"POST /api/v1/system/ephemeral", "", `{"enabled":true}`},
		// A queue looks like this once the brokers have read the unconfirmed deletion of its declaration.
		{"DELETE /api/v1/ephemeral/queue/undeclared", "", ""},
	}, slices.DeleteFunc(attemptsByID(), needsLease), attemptsByName()), storesNothing)
}

// Each write is sent twice. The second broker finds what the first has committed on the primary alone.
func TestNoWriteIsConfirmedWithoutTheStandby(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 2, Server: true, Env: append(harness.TenancyByHeader(), harness.AllowReceivers,
		"METRICS_FLUSH_MS=1000", "QUEEN_PUSH_DEADLINE_MS=200", "QUEEN_KV_REQUIRE_GRANT=false", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false")})
	grantStreams(t, s.Broker, harness.DefaultTenant)
	c := s.WithTenantHeader(harness.DefaultTenant)
	ids, _ := populate(t, s.Broker, c, harness.DefaultTenant)
	c.PushEach(t, "waiting", "p", 2)
	c.PushQueued(t, unorderedItems("single", "p", 0, 1)...)
	writes := allWrites(mustJSON(t, c.Pop(t, "single", "wait=true&leaseSeconds=7200").Messages[0]))
	for _, route := range describedRoutes(t, c) {
		require.True(t, storesNothing(attempt{route: route}) || slices.ContainsFunc(writes, func(a attempt) bool { return a.route == route }),
			"add %s to allWrites", route)
	}

	back := withoutStandby(t, s.DB)
	require.Equal(t, http.StatusOK, ids.send(t, c, attempt{route: "GET /api/v1/kv/{ns}/{key}"}).Status, "reads go on")
	require.Equal(t, http.StatusServiceUnavailable, c.Get(t, harness.PopPath("waiting", "autoAck=true")).Status)
	for _, a := range writes {
		for i := range s.Each {
			res := ids.send(t, c, a)
			assert.GreaterOrEqual(t, res.Status, http.StatusInternalServerError, "attempt %d of %v: %s", i+1, a, res)
		}
	}
	item := harness.Item{Queue: "late", TransactionID: "late", Payload: 1}
	results, err := c.TryPush(t.Context(), item)
	require.NoError(t, err)
	require.Equal(t, "failed", results[0].Status)
	require.Contains(t, results[0].Detail, "it may have committed")

	back()
	require.Equal(t, "duplicate", c.Push(t, item)[0].Status)
}

func TestEveryServiceReportsThatCommitsWaitForAStandby(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, Server: true, Ops: true})
	maintainer := harness.StartMaintainer(t, s.DB)
	await := func(want float64) {
		for _, metric := range []func(testing.TB, string) float64{s.Metric, s.Sweepers[0].Metric, maintainer.Metric} {
			harness.Eventually(t, standbyTimeout, "the gauge follows", func() bool { return metric(t, "queen_db_standby_wait") == want })
		}
	}

	nameStandby(t, s.DB, "absent")
	await(1)
	health := s.Get(t, "/health")
	require.Equal(t, http.StatusServiceUnavailable, health.Status)
	require.Equal(t, "waiting for a synchronous standby", health.Object(t)["database"])
	ready, why := s.Ready(t.Context())
	require.True(t, ready, why)
	doctor := exec.CommandContext(t.Context(), harness.Queenctl(t), "doctor", "--server", s.URL)
	_, bearer := s.Identity("/status")
	doctor.Env = []string{"HOME=" + t.TempDir(), "QUEEN_TOKEN=" + strings.TrimPrefix(bearer, "Bearer ")}
	out, err := doctor.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "Commits wait for a synchronous standby")

	nameStandby(t, s.DB, "")
	await(0)
	require.Equal(t, http.StatusOK, s.Get(t, "/health").Status)
}

func TestSpoolKeepsItsMessagesUntilTheStandbyHasThem(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Server: true})
	s.Configure(t, "orders", `{"dedupWindowSeconds":0}`)
	back := withoutStandby(t, s.DB)
	pushBuffered(t, s.Client, "orders", "p", 0, 2)

	// A new process has not seen the outage, so it begins to drain.
	s.Kill()
	s.Launch(t)
	harness.Eventually(t, standbyTimeout, "the drain gives up", func() bool { return strings.Count(s.Log(), "entering buffered mode") > 1 })
	require.NotEmpty(t, spoolFiles(t, dir))
	pushBuffered(t, s.Client, "orders", "p", 2, 3)

	back()
	awaitDrained(t, s.Client, dir)
	require.Equal(t, []string{"0", "1", "2"}, payloadsOf(t, s.Broker, "orders", "p"))
}
