package webhooks_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func awaitMetric(t *testing.T, b *harness.Broker, series string, want int) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprint(series, " is ", want), func() bool {
		return strings.Contains(string(b.Get(t, "/metrics/prometheus").Body), fmt.Sprintf("\n%s %d\n", series, want))
	})
}

func TestMetricsCountAttemptsByOutcome(t *testing.T) {
	t.Parallel()
	b, respond := start(t, harness.Setup{Brokers: 1}).Broker, make(chan struct{})
	h := newHook(t, b.Client, `"filter":{"a":["b"]},`+quickRetries,
		inTurn(harness.Reply{Status: 500, Header: http.Header{"Connection": {"close"}}, Until: respond}, harness.Reply{Reset: true}, retryAfter(429, "1"), harness.Reply{Status: 410}))
	h.fill(t, 1, 2)
	b.PushQueued(t, harness.Item{Queue: h.queue, Payload: 1, Headers: map[string]string{"a": "b"}})
	awaitMetric(t, b, "queen_webhook_requests_in_flight", 1)
	close(respond)
	h.awaitState(t, "paused")
	awaitMetric(t, b, fmt.Sprintf(`queen_webhook_failing{group=%q,queue=%q,tenant=%q}`, group, h.queue, harness.Tenant()), 1)
	h.operate(t, "resume", "")
	harness.Eventually(t, timeout, "no webhook is failing", func() bool { return harness.Families(t, b.Client)["queen_webhook_failing"] == nil })

	newHook(t, b.Client, `"timeoutMs":200,"retryLimit":0`, harness.Hang).fill(t, 1, 1)
	deleted := newHook(t, b.Client, noRetry, harness.Hang)
	deleted.fill(t, 1, 1)
	deleted.Await(t, 1)
	requireOK(t, b.Delete(t, deleted.path))
	for _, outcome := range []string{"success", "gone", "retry_after", "status", "timeout", "connection", "cancelled"} {
		awaitMetric(t, b, fmt.Sprintf(`queen_webhook_attempts_total{outcome=%q}`, outcome), 1)
	}
	awaitMetric(t, b, "queen_webhook_attempt_duration_seconds_count", 7)
	awaitMetric(t, b, "queen_webhook_filtered_total", 2)
	awaitMetric(t, b, "queen_webhook_requests_in_flight", 0)
	awaitMetric(t, b, "queen_webhooks_running", 2)
}

func TestDeliveryNeedsNoMesh(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 2, NoMesh: true})
	h := newHook(t, b.Client, quickRetries, failFirstAttempts)
	for i, one := range b.Each {
		h.client = one.Client
		h.fill(t, 5, 2)
		h.AwaitInOrder(t, 10*(i+1))
	}
	require.Len(t, h.attempts(), 40)
}

func TestPopMaintenanceStopsDeliveries(t *testing.T) {
	t.Parallel()
	const path = "/api/v1/system/maintenance/pop"
	b := start(t, harness.Setup{Brokers: 1})
	h := holdMidway(t, b.Client, func(*hook) { requireOK(t, b.Post(t, path, `{"enabled":true}`)) })
	requireOK(t, b.Post(t, path, `{"enabled":false}`))
	h.AwaitInOrder(t, 100)
	require.Len(t, h.attempts(), 100)
	require.Nil(t, h.status(t).LastError)
}

func TestEncryptedQueueIsDeliveredInTheClear(t *testing.T) {
	t.Parallel()
	first, second := strings.Repeat("1a", 32), strings.Repeat("2b", 32)
	b := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_ENCRYPTION_KEY=" + first}})
	h := newHook(t, b.Client, `"headers":{"X-Key":"fixed"}`, nil)
	b.Configure(t, h.queue, `{"encryptionEnabled":true}`)
	requireExactBodies(t, h)
	require.Positive(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_segment_keys`))

	b.Terminate(t)
	h.client = b.Sibling(t, harness.AllowReceivers, "QUEEN_ENCRYPTION_KEY="+second, "QUEEN_ENCRYPTION_OLD_KEYS="+first).Client
	n := len(h.Deliveries())
	h.fill(t, 1, 1)
	d := h.Await(t, n+1)[n]
	h.requireSigned(t, d)
	require.Equal(t, []string{"0", "fixed"}, []string{d.Body, d.Header.Get("X-Key")})
}

func TestSuspensionAndErasureStopOnlyThatTenant(t *testing.T) {
	t.Parallel()
	b, tenant := start(t, harness.Setup{Brokers: 1, Env: harness.TenancyByClaim()}), uuid.NewString()
	c, path := b.WithToken(tenant), "/api/v1/system/tenants/"+tenant
	h := holdMidway(t, c, func(*hook) { requireOK(t, c.Post(t, path+"/suspend", "")) })
	other := prepareHook(t, b.WithToken(uuid.NewString()), h.queue, nil)
	other.client.RequireNone(t, harness.PopPath(h.queue, "consumerGroup="+group))
	other.put(t, "")
	other.fill(t, 1, 1)
	other.requireAttempts(t, "0/1")

	b.DB.Exec(t, `UPDATE queen.log_consumers SET lease_expires_at = now() WHERE batch_end > 0`) // the suspension rejected the ack
	requireOK(t, c.Post(t, path+"/resume", ""))
	h.AwaitInOrder(t, 100)

	requireOK(t, c.Post(t, path+"/suspend", ""))
	require.Equal(t, "erased", requireOK(t, c.Delete(t, path)).Object(t)["state"])
	requireOK(t, c.Post(t, path+"/resume", ""))
	other.fill(t, 1, 1)
	other.requireOnly(t, 2)
	for _, table := range []string{"webhooks", "queues", "consumer_groups_metadata"} {
		require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.`+table+` WHERE tenant_id = $1`, tenant), table)
	}
}

// The budget for responses is 64 MiB, and each hanging endpoint has 80 MiB pending.
func TestHangingEndpointsLeaveMemoryToOthers(t *testing.T) {
	t.Parallel()
	const messages, hanging, used = 80, 4, `queen_pop_memory_bytes{budget="responses"}`
	b, respond := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_MAX_INFLIGHT_BYTES=67108864"}}), make(chan struct{})
	large := strings.Repeat("x", 1<<20)
	for p := range messages {
		b.PushQueued(t, harness.Item{Queue: "large", Partition: fmt.Sprint("p", p), Payload: large})
	}
	receiver := harness.StartReceiver(t, always(harness.Reply{Until: respond}))
	for g := range hanging {
		b.PutWebhook(t, "large", fmt.Sprint("g", g), receiver.URL, `"subscriptionMode":"all","concurrency":1000,`+noRetry)
		// Each takes all the memory that it may before the next begins.
		for open := 0; open == 0 || open < receiver.Open(); time.Sleep(takesEffect) {
			open = len(receiver.Await(t, 1))
		}
	}

	healthy := newHook(t, b.Client, "", nil)
	healthy.fill(t, 20, 20)
	b.PushQueued(t, harness.Item{Queue: healthy.queue, Payload: large})
	healthy.AwaitInOrder(t, 401)
	require.NotEmpty(t, b.Pop(t, "large", "partitions=8&wait=true").IDs())
	open := receiver.Open()
	require.Less(t, open, 48)
	require.GreaterOrEqual(t, b.Metric(t, used), float64(open<<20), "the payloads are charged")

	for g := 1; g < hanging; g++ {
		requireOK(t, b.Delete(t, harness.WebhookPath("large", fmt.Sprint("g", g))))
	}
	close(respond)
	receiver.AwaitInOrder(t, messages)
	harness.Eventually(t, timeout, "only idle webhooks are charged", func() bool { return b.Metric(t, used) < 1<<17 })
}

func TestPayloadLargerThanAWebhooksShareOfMemoryArrives(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	b := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_MAX_INFLIGHT_BYTES=67108864"}})
	h := newHook(t, b.Client, "", nil)
	for range 2 {
		b.PushQueued(t, harness.Item{Queue: h.queue, Payload: strings.Repeat("x", 40<<20)})
	}
	h.requireAttempts(t, "0/1", "1/1")
}

func TestIdleWebhooksCostOneCallASecond(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1, Proxy: true})
	for _, webhooks := range []int{0, 5} {
		for range webhooks {
			newHook(t, b.Client, "", nil).awaitState(t, "active")
		}
		since, before := time.Now(), b.Proxy.Count("webhook")
		harness.Eventually(t, timeout, "five calls", func() bool { return b.Proxy.Count("webhook") >= before+5 })
		require.Greater(t, time.Since(since), 2500*time.Millisecond)
	}
}
