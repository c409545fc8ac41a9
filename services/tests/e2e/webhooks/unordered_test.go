package webhooks_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAFailingOrHangingRequestHoldsUpNoUnorderedMessage(t *testing.T) {
	t.Parallel()
	const messages = 40
	b := harness.Shared(t)
	h := newHook(t, b.Client, noRetry, func(d harness.Delivery) harness.Reply {
		switch d.Offset {
		case 0:
			return harness.Hang(d)
		case 1:
			return harness.Reply{Status: http.StatusInternalServerError}
		}
		return harness.Reply{Status: http.StatusOK}
	})
	items := make([]harness.Item, messages)
	for i := range items {
		items[i] = harness.Item{Queue: h.queue, Partition: "ann", Payload: i, Ordered: new(false)}
	}
	b.PushQueued(t, items...)
	harness.Eventually(t, timeout, "only those two are left", func() bool {
		return b.Get(t, "/api/v1/resources/queues/"+h.queue+"/depth?group="+group).Object(t)["pending"] == 2.0
	})
	require.Equal(t, "ann", h.awaitHalt(t).LastError.Partition)
	require.Subset(t, b.Get(t, harness.WebhookPath(h.queue, group)).Object(t)["lastError"], map[string]any{"offset": 1.0, "ordered": false})
	for _, d := range h.Await(t, messages) {
		require.Equal(t, "ann", d.Partition)
	}
	require.Len(t, h.Deliveries(), messages)
	h.awaitOpen(t, 1)
}
