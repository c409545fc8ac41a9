package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	maintenancePath    = "/api/v1/system/maintenance"
	popMaintenancePath = maintenancePath + "/pop"
	buffersPath        = "/api/v1/status/buffers"

	noFiles = `"failedFiles":{"count":0,"totalBytes":0,"totalMB":0,"failoverCount":0}`
)

// switchMode turns a mode on or off and requires the given response.
func switchMode(t *testing.T, b *harness.Broker, path string, on bool, want string) {
	t.Helper()
	a := b.Post(t, path, fmt.Sprintf(`{"enabled":%t}`, on))
	require.Equal(t, http.StatusOK, a.Status, a)
	require.JSONEq(t, want, string(a.Body))
}

func pushesHeld(t *testing.T, b *harness.Broker) {
	t.Helper()
	switchMode(t, b, maintenancePath, true,
		`{"maintenanceMode":true,"bufferedMessages":0,"bufferHealthy":true,"message":"Maintenance mode ENABLED. All PUSHes routing to file buffer."}`)
}

func pushesFree(t *testing.T, b *harness.Broker) {
	t.Helper()
	switchMode(t, b, maintenancePath, false, `{"maintenanceMode":false,"bufferedMessages":0,"bufferHealthy":true,`+
		`"message":"Maintenance mode DISABLED. Background processor will drain buffer to DB."}`)
}

func popsHeld(t *testing.T, b *harness.Broker) {
	t.Helper()
	switchMode(t, b, popMaintenancePath, true,
		`{"popMaintenanceMode":true,"message":"Pop maintenance mode ENABLED. All POP operations will return empty arrays."}`)
}

func popsFree(t *testing.T, b *harness.Broker) {
	t.Helper()
	switchMode(t, b, popMaintenancePath, false, `{"popMaintenanceMode":false,"message":"Pop maintenance mode DISABLED. Normal operation."}`)
}

// requireModes checks the modes on every route that reports them.
func requireModes(t *testing.T, b *harness.Broker, push, pop bool) {
	t.Helper()
	require.JSONEq(t, fmt.Sprintf(`{"maintenanceMode":%t,"popMaintenanceMode":%t,"bufferedMessages":0,"bufferHealthy":true,`+
		`"bufferStats":{"pendingCount":0,"failedCount":0,"dbHealthy":true,%s}}`, push, pop, noFiles), string(b.Get(t, maintenancePath).Body))
	stats := b.Get(t, statsPath).Object(t)
	require.Equal(t, []any{push, pop}, []any{stats["maintenance_mode"], stats["pop_maintenance_mode"]})
	text := map[bool]string{
		true:  "Pop maintenance mode is ON. All POP operations return empty arrays.",
		false: "Pop maintenance mode is OFF. Normal operation.",
	}[pop]
	require.JSONEq(t, fmt.Sprintf(`{"popMaintenanceMode":%t,"message":%q}`, pop, text), string(b.Get(t, popMaintenancePath).Body))
}

func TestPushMaintenance(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	q := queueName(t)
	b.PushTogether(t, q, "p", 2)
	requireModes(t, b, false, false)
	require.Zero(t, b.Metric(t, "queen_maintenance_mode_enabled"))

	pushesHeld(t, b)
	requireModes(t, b, true, false)
	require.Equal(t, 1.0, b.Metric(t, "queen_maintenance_mode_enabled"))
	require.JSONEq(t, `{"enabled":true}`, harness.Value[string](t, b.DB, `SELECT value::TEXT FROM queen.system_state WHERE key = 'maintenance_mode'`))
	a := b.Post(t, "/api/v1/push", fmt.Sprintf(`{"items":[{"queue":%[1]q,"partition":"p","transactionId":"mine","payload":1},{"queue":"%[1]s-new","payload":2}]}`, q))
	require.Equal(t, http.StatusInternalServerError, a.Status, "no spool is configured")
	var items []struct {
		Index         int
		MessageID     string `json:"message_id"`
		TransactionID string `json:"transaction_id"`
		QueueName     string
		Status, Error string
	}
	a.Into(t, &items)
	require.Len(t, items, 2)
	for i, item := range items {
		require.Equal(t, i, item.Index)
		require.Equal(t, "failed", item.Status)
		require.NotEmpty(t, item.Error)
	}
	require.Equal(t, []string{q, q + "-new"}, []string{items[0].QueueName, items[1].QueueName})
	require.Equal(t, "mine", items[0].TransactionID)
	requireUUIDv7(t, items[1].TransactionID)
	require.False(t, b.DB.HasQueue(t, q+"-new"), "no push reaches the database")

	// Everything except pushes and replays keeps working.
	p := b.Pop(t, q, "batch=1")
	require.Equal(t, numbers(0, 1), p.Payloads())
	b.AckOK(t, "", p.Acks("completed")...)
	b.AckOK(t, "g", b.Pop(t, q, "batch=1&consumerGroup=g").Acks("dlq")...)
	b.Configure(t, q, `{}`)
	require.Equal(t, http.StatusOK, b.Get(t, "/api/v1/resources/queues/"+q).Status)

	dead := b.DLQ(t, q, "")[0]
	replay := "/api/v1/dlq/" + dead.ID + "/replay"
	for _, path := range []string{messagePath(dead.PartitionID, dead.TransactionID) + "/retry", replay} {
		a := b.Post(t, path, `{}`)
		require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
		require.JSONEq(t, `{"success":false,"result":"maintenance","error":"push maintenance is on: the dead letter was left where it is","dlqRowRemoved":false}`, string(a.Body))
	}

	b.Terminate(t)
	b.Restart(t)
	requireModes(t, b, true, false)
	pushesFree(t, b)
	requireModes(t, b, false, false)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "mine", Payload: 9})
	require.Equal(t, []string{"1", "9"}, b.Pop(t, q, "batch=10").Payloads(), "what failed was not stored")
	postOK(t, b, replay, `{}`)
}

func TestPopMaintenance(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, slowPolling...)
	q := queueName(t)
	b.Configure(t, q, `{"namespace":"`+q+`"}`)
	b.PushEach(t, q, "p", 1)
	held := b.Pop(t, q, "")
	paths := []string{harness.PopPath(q, ""), harness.PopPartitionPath(q, "p", ""), "/api/v1/pop?namespace=" + q}
	const wait = "wait=true&timeout=45000"
	var waiting []*parked
	for _, path := range []string{harness.PopPath(q, wait), harness.PopPartitionPath(q, "p", wait), "/api/v1/pop?namespace=" + q + "&" + wait} {
		waiting = append(waiting, park(t.Context(), b, path))
	}
	waiting[0].requireParked(t, 300*time.Millisecond)

	popsHeld(t, b)
	requireModes(t, b, false, true)
	for _, w := range waiting {
		require.Equal(t, http.StatusNoContent, w.wait(t).Status)
		require.Less(t, w.took, 20*time.Second, "the pop was not woken")
	}
	require.Equal(t, 1.0, b.Metric(t, "queen_pop_maintenance_mode_enabled"))
	b.AckOK(t, "", held.Acks("retry")...)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
	began := time.Now()
	for _, path := range append(paths, harness.PopPath(q, wait), harness.PopPath(q, "batch=what"), "/api/v1/pop", "/api/v1/pop/queue/%00") {
		a := b.Get(t, path)
		require.Equal(t, http.StatusNoContent, a.Status, "%s %s", path, a)
		require.Empty(t, a.Body)
		require.Empty(t, a.Header.Get("Content-Length"))
	}
	require.Less(t, time.Since(began), 20*time.Second)

	popsFree(t, b)
	requireModes(t, b, false, false)
	require.Equal(t, numbers(0, 2), b.Pop(t, q, "batch=10").Payloads())
	require.Equal(t, http.StatusBadRequest, b.Get(t, "/api/v1/pop").Status)
}

// A broker reloads its cached queue settings periodically, even without a hint.
func TestQueueSettingsAreReloadedWithoutAHint(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "QUEEN_CACHE_REFRESH_INTERVAL_MS=1000")
	requireOptionReaches(t, b.Sibling(t), b)
}

// A mode applies to all brokers, including those that receive no hint.
func TestModesReachEveryBroker(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 2)
	outsider := m.brokers[0].Sibling(t) // not in the mesh
	w := park(t.Context(), outsider, harness.PopPath(queueName(t), "wait=true&timeout=45000"))
	w.requireParked(t, 300*time.Millisecond)
	popsHeld(t, m.brokers[0])
	pushesHeld(t, m.brokers[0])
	seen := map[*harness.Broker]time.Duration{}
	for _, b := range []*harness.Broker{m.brokers[1], outsider} {
		began := time.Now()
		harness.Eventually(t, 20*time.Second, "the modes arrive", func() bool {
			state := b.Get(t, statsPath).Object(t)
			return state["maintenance_mode"] == true && state["pop_maintenance_mode"] == true
		})
		seen[b] = time.Since(began)
		require.Equal(t, http.StatusNoContent, b.Get(t, harness.PopPath("q", "")).Status)
		require.Equal(t, http.StatusInternalServerError, b.Post(t, "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`).Status)
	}
	t.Logf("a broker in the mesh follows after %s, one outside it after %s", seen[m.brokers[1]], seen[outsider])
	require.Equal(t, http.StatusNoContent, w.wait(t).Status, "waiting pops are released on every broker")
	popsFree(t, outsider)
	pushesFree(t, outsider)
	harness.Eventually(t, 20*time.Second, "the modes end", func() bool {
		state := m.brokers[0].Get(t, statsPath).Object(t)
		return state["maintenance_mode"] == false && state["pop_maintenance_mode"] == false
	})
}

func TestModesWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{shortStatements}})
	b := s.Broker
	require.JSONEq(t, `{"pending":0,"failed":0,"dbHealthy":true}`, string(b.Get(t, buffersPath).Body))
	require.Equal(t, http.StatusOK, b.Post(t, maintenancePath, `{"enabled":true}`).Status)
	s.Proxy.Cut()
	require.JSONEq(t, `{"pending":0,"failed":0,"dbHealthy":false}`, string(b.Get(t, buffersPath).Body))
	a := b.Get(t, "/health")
	require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
	require.Equal(t, http.StatusOK, b.Get(t, "/status").Status)

	for path, change := range map[string]string{
		maintenancePath: `{"enabled":false}`, popMaintenancePath: `{"enabled":true}`,
		"/api/v1/system/kv-timers": `{"kv":false}`, "/api/v1/system/ephemeral": `{"enabled":false}`,
	} {
		a := b.Post(t, path, change)
		require.Equal(t, http.StatusServiceUnavailable, a.Status, a)
		require.NotEmpty(t, a.Header.Get("Retry-After"))
		require.JSONEq(t, `{"error":"the database did not confirm the change","code":"switch_not_stored",`+
			`"detail":"every broker keeps to the stored state; repeat the request when the database is back"}`, string(a.Body))
	}
	require.Equal(t, true, b.Get(t, "/api/v1/system/kv-timers").Object(t)["kvEnabled"])
	require.Equal(t, true, b.Get(t, "/api/v1/system/ephemeral").Object(t)["ephemeralEnabled"])
	require.JSONEq(t, `{"maintenanceMode":true,"popMaintenanceMode":false,"bufferedMessages":0,"bufferHealthy":false,`+
		`"bufferStats":{"pendingCount":0,"failedCount":0,"dbHealthy":false,`+noFiles+`}}`, string(b.Get(t, maintenancePath).Body))

	s.Proxy.Heal()
	harness.Eventually(t, 30*time.Second, "healthy again", func() bool { return b.Get(t, "/health").Status == http.StatusOK })
	requireModes(t, b, true, false)
	pushesFree(t, b)
}

func TestHealthAndStatus(t *testing.T) {
	t.Parallel()
	b, _ := shared(t)
	health := b.Get(t, "/health")
	require.Equal(t, http.StatusOK, health.Status, health)
	body := health.Object(t)
	require.NotEmpty(t, body["version"])
	delete(body, "version")
	require.Equal(t, map[string]any{"status": "healthy", "database": "connected"}, body)
	require.JSONEq(t, `{"status":"ok"}`, string(b.Get(t, "/status").Body))
	require.JSONEq(t, `{"pending":0,"failed":0,"dbHealthy":true}`, string(b.Get(t, buffersPath).Body))
	require.Contains(t, string(b.Get(t, "/metrics/prometheus").Body), "# TYPE go_goroutines gauge")

	pool := getObject(t, b, "/metrics")["database"].(object)
	require.Positive(t, pool["poolSize"])
	require.LessOrEqual(t, pool["idleConnections"], pool["poolSize"])
}

func TestIdentity(t *testing.T) {
	t.Parallel()
	b, _ := shared(t)
	me := b.Get(t, "/auth/me").Object(t)
	requireKeys(t, me, "authenticated", "subject", "roles", "tenant", "expiresAt", "readsInstallation", "is_operator")
	require.Equal(t, harness.Tenant() == harness.DefaultTenant, me["is_operator"])
	require.Equal(t, me, b.Get(t, "/auth/me").Object(t), "it stays the same")

	login := b.Get(t, "/auth/login?next=%2F")
	require.Equal(t, http.StatusOK, login.Status)
	require.Contains(t, login.Header.Get("Content-Type"), "text/html")
	require.Contains(t, string(login.Body), "proxy")
	require.Equal(t, http.StatusOK, b.Post(t, "/auth/logout", "").Status)
}

// A declared Content-Length must not reserve memory before the body arrives. If it did, the pushes
// would get a 429 long before the uploads time out.
func TestStalledUploadsDoNotBlockOtherPushes(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for range 6 {
		dial(t, b).send(t, "POST /api/v1/push HTTP/1.1\nHost: localhost\nContent-Length: 67108864\n\n"+strings.Repeat("x", 1000))
	}
	for _, size := range []int{8 << 20, 1} { // with Post, because Push retries a 429
		a := b.Post(t, "/api/v1/push", `{"items":[{"queue":"q","payload":"`+strings.Repeat("a", size)+`"}]}`)
		require.Equal(t, http.StatusCreated, a.Status, a)
		require.Contains(t, string(a.Body), `"queued"`)
	}
}
