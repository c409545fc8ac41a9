package forwarding_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestUnorderedMessagesAndLimitsAreForwarded(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	fill := func(limits string) string {
		q := c.queue(t, `{"retryDelay":3600000}`)
		if limits != "" {
			require.Equal(t, http.StatusOK, c.entry.Put(t, "/api/v1/consumer-groups/g/queues/"+q+"/limits", limits).Status)
		}
		unordered := items(q, 0, 6)
		for i := range unordered {
			unordered[i].Ordered = new(false)
		}
		c.forwards(t, push, func() { c.entry.PushQueued(t, unordered...) })
		return q
	}

	t.Log("each range of a forwarded claim is acknowledged alone")
	q := fill("")
	got := c.pop(t, q, wait+"&batch=6&partitions=3")
	require.Equal(t, numbers(0, 6), got.Payloads())
	require.Equal(t, []any{3, "p", new(false)}, []any{got.PartitionsClaimed, got.Partition, got.Messages[0].Ordered})
	c.entry.AckOK(t, "g", got.Messages[0].Ack("failed"))
	c.entry.AckOK(t, "g", got.Acks("completed")[2:]...)
	require.Equal(t, numbers(1, 2), c.pop(t, q, wait+"&batch=6").Payloads())

	t.Log("an ack frees a place for a pop that waits")
	q = fill(`{"maxRunning":2}`)
	got = c.pop(t, q, wait+"&batch=6&partitions=6")
	require.Equal(t, numbers(0, 2), got.Payloads())
	c.preferred.RequireNone(t, harness.PopPath(q, group))
	next := c.startPop(t.Context(), q, wait+"&batch=6&partitions=6")
	c.entry.AckOK(t, "g", got.Messages[1].Ack("completed"))
	require.Equal(t, numbers(2, 3), next(t).Payloads())

	t.Log("an autoAck pop leaves no lease")
	for _, limits := range []string{"", `{"maxRunning":3}`} {
		q = fill(limits)
		var payloads []string
		for len(payloads) < 6 {
			got = c.pop(t, q, wait+"&batch=6&partitions=6&autoAck=true")
			require.NotEmpty(t, got.Messages)
			payloads = append(payloads, got.Payloads()...)
		}
		require.ElementsMatch(t, numbers(0, 6), payloads)
		require.Subset(t, c.entry.Get(t, "/api/v1/resources/queues/"+q+"/depth?group=g").Object(t), map[string]any{"pending": 0.0})
	}
}
