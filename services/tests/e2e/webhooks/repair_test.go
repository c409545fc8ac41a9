package webhooks_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestANewURLEndsTheRetryDelays(t *testing.T) {
	t.Parallel()
	const hour = `"retryDelay":3600000`
	b := harness.Shared(t)
	h := newHook(t, b.Client, hour, func(d harness.Delivery) harness.Reply {
		return harness.Reply{Status: map[bool]int{true: 204, false: 404}[d.URI == "/new"]}
	})
	h.fill(t, 5, 2)
	waiting := func() bool { return b.Post(t, h.groupPath()+"/resume", "").Object(t)["partitionsWaiting"] == 5.0 }
	harness.Eventually(t, time.Minute, "all partitions wait", waiting)
	h.put(t, hour+`,"timeoutMs":5000`)
	require.True(t, waiting(), "another change leaves them")

	h.URL += "/new"
	h.put(t, hour)
	for p := range 5 {
		h.awaitCommitted(t, b.DB, fmt.Sprint("p", p), 1)
	}
}

func TestAReplayHasTheWebhookIDOfItsOriginal(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"retryLimit":0,"onExhausted":"dlq"`, inTurn(harness.Reply{Status: 500}, harness.Reply{Status: 500}, harness.Reply{Status: 204}))
	h.fill(t, 1, 1)
	for offset, more := range []string{``, `,"onlyGroup":true`} {
		h.awaitCommitted(t, b.DB, "p0", offset)
		requireOK(t, b.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q%s}`, h.queue, more)))
	}
	all := h.Await(t, 3)
	for _, d := range all[1:] {
		h.requireSigned(t, d)
		require.Equal(t, all[0].Header.Get("webhook-id"), d.Header.Get("webhook-id"))
		require.Equal(t, all[0].Header.Get("Queen-Transaction-Id"), d.Header.Get("Queen-Replay-Of"))
		require.Empty(t, d.Header.Get("Queen-Headers"))
	}
}
