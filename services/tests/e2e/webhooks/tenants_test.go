package webhooks_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestHangingEndpointsOfOneTenantDoNotStopAnother(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1, Env: append(harness.TenancyByClaim(), "QUEEN_MAX_INFLIGHT_BYTES=67108864")})
	noisy, silent, large := b.WithToken(uuid.NewString()), harness.StartReceiver(t, harness.Hang), strings.Repeat("x", 1<<20)
	for p := range 4 {
		noisy.PushQueued(t, harness.Item{Queue: "q", Partition: fmt.Sprint("p", p), Payload: large})
	}
	const hooks = 40
	for g := range hooks {
		noisy.PutWebhook(t, "q", fmt.Sprint("g", g), silent.URL, `"subscriptionMode":"all",`+noRetry)
	}
	harness.Eventually(t, timeout, "the tenant has reached its limit", func() bool {
		return strings.Contains(string(noisy.Get(t, "/api/v1/webhooks").Body), "waits for memory")
	})

	quiet := newHook(t, b.WithToken(uuid.NewString()), "", nil)
	for range 3 {
		quiet.client.PushQueued(t, harness.Item{Queue: quiet.queue, Payload: large})
	}
	quiet.AwaitInOrder(t, 3)
	require.Equal(t, http.StatusOK, noisy.Delete(t, "/api/v1/resources/queues/q").Status, "or the broker would wait for the requests as it stops")
}

func TestWebhooksAndConsumersDoNotShareThePlacesOfWaitingPops(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_MAX_PARKED_POPS=1"}})
	hooks := []*hook{newHook(t, b.Client, "", nil), newHook(t, b.Client, "", nil), newHook(t, b.Client, "", nil)}
	awaitMetric(t, b.Broker, "queen_pop_parked", len(hooks))
	b.RequireNone(t, harness.PopPath("other", "wait=true&timeout=50"))
	for _, h := range hooks {
		h.fill(t, 1, 2)
		h.AwaitInOrder(t, 2)
		require.Nil(t, h.status(t).LastError)
	}
}

// The broker has 16 MiB for its webhooks, and each of the noisy tenant's counts as 0.3 MiB.
func TestWebhooksThatDoNotFitIntoMemoryTakeTurns(t *testing.T) {
	t.Parallel()
	const hooks = 70
	b := start(t, harness.Setup{Brokers: 1, Env: append(harness.TenancyByClaim(), "QUEEN_MAX_INFLIGHT_BYTES=67108864")})
	quiet, noisy, receiver := newHook(t, b.WithToken(uuid.NewString()), "", nil), b.WithToken(uuid.NewString()), harness.StartReceiver(t, nil)
	escaped := strings.Repeat(`\u0001`, 10_000)
	for g := range hooks {
		noisy.PutWebhook(t, "q", fmt.Sprint("g", g), receiver.URL+fmt.Sprint("/", g), `"filter":{"a":["b","`+escaped+`"]}`)
	}
	displaced := func() int { return harness.Value[int](t, b.DB, `SELECT count(left_at) FROM queen.webhooks`) }
	harness.Eventually(t, timeout, "each webhook has made room", func() bool { return displaced() == hooks })
	noisy.PushQueued(t, harness.Item{Queue: "q", Payload: 1, Headers: map[string]string{"a": "b"}})
	harness.Eventually(t, timeout, "every webhook has delivered", func() bool {
		reached := map[string]bool{}
		for _, d := range receiver.Deliveries() {
			reached[d.URI] = true
		}
		return len(reached) == hooks
	})
	require.True(t, harness.Value[bool](t, b.DB, `SELECT left_at IS NULL FROM queen.webhooks WHERE queue = $1`, quiet.queue), "the quiet tenant's webhook never stops")
}
