package e2e_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func startWithoutGrants(t *testing.T, brokers int) *harness.Installation {
	t.Helper()
	return harness.StartSetup(t, harness.Setup{Brokers: brokers, Ops: true, Env: append(harness.TenancyByHeader(), harness.AllowReceivers,
		"METRICS_FLUSH_MS=1000", "QUEEN_KV_REQUIRE_GRANT=false", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false")})
}

// operate suspends or resumes a tenant.
func operate(t *testing.T, c *harness.Client, verb, tenant string) {
	t.Helper()
	res := c.Post(t, "/api/v1/system/tenants/"+tenant+"/"+verb, "")
	require.Equal(t, http.StatusOK, res.Status, res)
}

// suspendUnnoticed suspends a tenant without the change that brokers poll, so only the database rejects it.
func suspendUnnoticed(t *testing.T, db *harness.Database, tenant string) {
	t.Helper()
	db.Exec(t, `INSERT INTO queen.suspended_tenants (tenant_id) VALUES ($1)`, tenant)
	require.Empty(t, harness.Value[[]int](t, db, `SELECT queen.tenants_await_writers_v1(ARRAY[$1::UUID], 60000)`, tenant))
}

func assertSuspendedResponse(t *testing.T, res harness.Response, what any) {
	t.Helper()
	if assert.Equal(t, http.StatusServiceUnavailable, res.Status, "%v: %s", what, res) {
		assert.Contains(t, string(res.Body), `"code":"tenant_suspended"`, what)
		assert.NotEmpty(t, res.Header.Get("Retry-After"), what)
	}
}

// tenantData is tenantRows without the counts of requests, which brokers flush later.
func tenantData(t *testing.T, db *harness.Database, tenant string) map[string]string {
	t.Helper()
	rows := tenantRows(t, db, tenant)
	maps.DeleteFunc(rows, func(table, _ string) bool { return strings.Contains(table, "queue_lag_metrics") })
	return rows
}

func TestEveryRouteRejectsASuspendedTenant(t *testing.T) {
	t.Parallel()
	s, tenant := startWithoutGrants(t, 2), uuid.NewString()
	grantStreams(t, s.Broker, tenant)
	c := s.WithTenantHeader(tenant)
	ids, leased := populate(t, s.Broker, c, tenant)
	c.PushQueued(t, unorderedItems("single", "p", 0, 1)...)
	writes := slices.DeleteFunc(allWrites(mustJSON(t, c.Pop(t, "single", "wait=true&leaseSeconds=7200").Messages[0])), func(a attempt) bool {
		_, path, _ := strings.Cut(a.route, " ")
		return harness.InstallationWide(path)
	})
	const pop = "consumerGroup=new&subscriptionMode=all"
	writes = append(writes, attempt{"GET /api/v1/pop", "namespace=shop&" + pop, ""}, attempt{"GET /api/v1/pop/queue/{queue}", pop, ""},
		attempt{"GET /api/v1/pop/queue/{queue}", pop + "&conflation=true", ""}, attempt{"GET /api/v1/pop/queue/new", "wait=true", ""},
		attempt{"GET /api/v1/pop/queue/{queue}/partition/{partition}", pop, ""},
		attempt{"GET /api/v1/pop/queue/{queue}/partition/new", "consumerGroup=new&subscriptionMode=new", ""})

	suspendUnnoticed(t, s.DB, tenant)
	before := tenantData(t, s.DB, tenant)
	for _, a := range writes {
		for range s.Each {
			assertSuspendedResponse(t, ids.send(t, c, a), a)
		}
	}
	require.Equal(t, http.StatusOK, c.Get(t, "/api/v1/resources/queues").Status, "the brokers did not know")

	operate(t, s.Client, "suspend", tenant)
	for _, b := range s.Each {
		harness.Eventually(t, time.Minute, "the broker knows", func() bool {
			return b.WithTenantHeader(tenant).Get(t, "/api/v1/resources/queues").Status != http.StatusOK
		})
		require.NotContains(t, b.Log(), "level=ERROR")
		require.Greater(t, b.Metric(t, "queen_tenant_rejections_total"), float64(len(writes)))
	}
	for _, a := range slices.Concat(attemptsToRead(), attemptsByID(), attemptsByName()) {
		assertSuspendedResponse(t, ids.send(t, c, a), a)
	}
	require.Equal(t, before, tenantData(t, s.DB, tenant))

	operate(t, s.Each[0].Client, "resume", tenant)
	s.Each[1].WithTenantHeader(tenant).AckOK(t, "g", leased.Acks("completed")...)
	require.Equal(t, []string{"waiting"}, c.Pop(t, "shop.orders", "consumerGroup=g&wait=true").IDs())
	require.Contains(t, string(c.Get(t, "/api/v1/ephemeral/pop?queue=shop.orders").Body), ownerSecret)
}

func TestSuspensionEndsTheWaitingRequestsOfItsTenantOnly(t *testing.T) {
	t.Parallel()
	s, tenant := startWithoutGrants(t, 2), uuid.NewString()
	c, other := s.WithTenantHeader(tenant), s.WithTenantHeader(uuid.NewString())
	c.PushEach(t, "shop.orders", "p", 1)
	c.Pop(t, "shop.orders", "autoAck=true&wait=true")
	const wait = "wait=true&timeout=30000"
	var ended, delivered sync.WaitGroup
	for _, b := range s.Each {
		for _, a := range []attempt{
			{"GET /api/v1/ephemeral/pop", "queue={queue}&" + wait, ""},
			{"POST /api/v1/fetch", "", `{"maxWaitMs":30000,"entries":[{"queue":"{queue}","partition":"p","offset":1}]}`},
			{"GET /api/v1/pop/queue/{queue}", wait, ""},
			{"GET /api/v1/pop/queue/{queue}/partition/p", wait, ""},
			{"GET /api/v1/pop", "namespace=shop&" + wait, ""},
		} {
			ended.Go(func() { assertSuspendedResponse(t, ownerIDs{}.send(t, b.WithTenantHeader(tenant), a), a) })
		}
	}
	delivered.Go(func() { assert.Len(t, other.Pop(t, "shop.orders", wait).Messages, 1) })
	harness.Eventually(t, time.Minute, "the requests wait", func() bool {
		return s.Each[0].Metric(t, "http_server_active_requests")+s.Each[1].Metric(t, "http_server_active_requests") >= 11
	})
	operate(t, s.Client, "suspend", tenant)
	ended.Wait()
	other.PushEach(t, "shop.orders", "p", 1)
	delivered.Wait()
}

func TestErasedTenantStartsEmptyOnEveryBroker(t *testing.T) {
	t.Parallel()
	s, tenant := startWithoutGrants(t, 2), uuid.NewString()
	harness.StartMaintainer(t, s.DB)
	c, item := s.WithTenantHeader(tenant), harness.Item{Queue: "q", TransactionID: "same", Payload: 1}
	for range 2 {
		require.NotContains(t, string(c.Get(t, "/api/v1/ephemeral/pop?queue=q").Body), ownerSecret)
		require.Less(t, c.Post(t, "/api/v1/ephemeral/push", `{"queue":"q","messages":[{"payload":"`+ownerSecret+`"}]}`).Status, 300)
		c.PushQueued(t, item)
		require.Equal(t, []string{"same"}, c.Pop(t, "q", "consumerGroup=g&subscriptionMode=all&wait=true").IDs())
		operate(t, s.Client, "suspend", tenant)
		harness.Eventually(t, time.Minute, "it is erased", func() bool { return s.Delete(t, "/api/v1/system/tenants/"+tenant).Status == http.StatusOK })
		for _, b := range s.Each {
			assertSuspendedResponse(t, b.WithTenantHeader(tenant).Get(t, "/api/v1/resources/queues"), "erased")
		}
		operate(t, s.Client, "resume", tenant)
	}
}

func TestRedriveThatASuspensionInterruptsReportsItsWork(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.PushEach(t, "q", "p", 1)
	b.AckOK(t, "", b.Pop(t, "q", "wait=true").Acks("dlq")...)
	b.DB.Exec(t, `CREATE FUNCTION public.suspend() RETURNS TRIGGER LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO queen.suspended_tenants (tenant_id) SELECT tenant_id FROM queen.queues; RETURN NULL; END';
		CREATE CONSTRAINT TRIGGER suspend AFTER DELETE ON queen.log_dlq INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.suspend()`)

	require.EqualValues(t, 1, b.Post(t, "/api/v1/dlq/redrive", `{"queue":"q"}`).Object(t)["replayed"])
	assertSuspendedResponse(t, b.Post(t, "/api/v1/dlq/redrive", `{"queue":"q"}`), "the next redrive")
}

// countingLoad pushes, pops and acks single messages in partitions of their own, and counts the outcomes.
type countingLoad struct{ pushed, acked, rejected atomic.Int64 }

func (l *countingLoad) run(stop context.Context, t *testing.T, c *harness.Client, partition string) {
	call := func(method, path, body string) (res harness.Response, ok bool) {
		for stop.Err() == nil {
			res, err := c.Call(t.Context(), method, path, []byte(body))
			if err != nil || res.Status < 300 {
				return res, assert.NoError(t, err)
			}
			if res.Status != http.StatusTooManyRequests { // a slow machine can cause that for any tenant
				assertSuspendedResponse(t, res, path)
				l.rejected.Add(1)
			}
		}
		return res, false
	}
	for {
		res, ok := call(http.MethodPost, "/api/v1/push", `{"items":[{"queue":"q","partition":"`+partition+`","payload":1}]}`)
		if !ok || !assert.Contains(t, string(res.Body), `"queued"`) {
			return
		}
		l.pushed.Add(1)
		if res, ok = call(http.MethodGet, "/api/v1/pop/queue/q?wait=true&timeout=200&leaseSeconds=600", ""); !ok || res.Status != http.StatusOK {
			continue
		}
		var popped harness.Popped
		res.Into(t, &popped)
		for _, ack := range popped.Acks("completed") {
			if res, ok = call(http.MethodPost, "/api/v1/ack", mustJSON(t, ack)); ok && assert.Contains(t, string(res.Body), `"success":true`) {
				l.acked.Add(1)
			}
		}
	}
}

// The brokers never learn of the suspensions, so both tenants keep sharing transactions.
func TestSuspensionUnderLoadStopsOneTenantExactly(t *testing.T) {
	t.Parallel()
	s, leaving, staying := startWithoutGrants(t, 2), uuid.NewString(), uuid.NewString()
	loads := map[string]*countingLoad{leaving: {}, staying: {}}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for tenant, l := range loads {
		for i := range 8 {
			running.Go(func() { l.run(ctx, t, s.ForLoad().WithTenantHeader(tenant), fmt.Sprint("p", i)) })
		}
	}
	awaitMore := func(n *atomic.Int64) {
		want := n.Load() + 40
		harness.Eventually(t, time.Minute, "the load goes on", func() bool { return n.Load() >= want })
	}
	for range longtest.Pick(2, 5) {
		awaitMore(&loads[leaving].acked)
		suspendUnnoticed(t, s.DB, leaving)
		before := tenantData(t, s.DB, leaving)
		awaitMore(&loads[leaving].rejected)
		awaitMore(&loads[staying].acked)
		require.Equal(t, before, tenantData(t, s.DB, leaving))
		s.DB.Exec(t, `DELETE FROM queen.suspended_tenants`)
	}
	stop()
	running.Wait()

	require.Zero(t, loads[staying].rejected.Load())
	for tenant, l := range loads {
		var pushed, acked int64
		s.DB.Row(t, `SELECT sum(p.last_offset + 1), sum(c.committed + 1) FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
			LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id WHERE q.tenant_id = $1`, []any{tenant}, []any{&pushed, &acked})
		require.Equal(t, []int64{l.pushed.Load(), l.acked.Load()}, []int64{pushed, acked})
	}
}
