package failover_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestRangesAndTheirPlacesSurviveAFailover(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Synchronous)
	b := harness.StartSetup(t, harness.Setup{Database: pair.DB, Brokers: 1})
	const group, pop = "/api/v1/consumer-groups/g/queues/q", "consumerGroup=g&subscriptionMode=all&batch=9&partitions=9&leaseSeconds=3600"
	const wait = "&wait=true&timeout=20000"
	b.Configure(t, "q", `{"retryDelay":3600000}`)
	require.Equal(t, http.StatusOK, b.Put(t, group+"/limits", `{"maxRunning":3}`).Status)
	var items []harness.Item
	for i := range 6 {
		items = append(items, harness.Item{Queue: "q", Payload: i, Ordered: new(false)})
	}
	b.PushQueued(t, items...)
	first := b.Pop(t, "q", pop+wait).Messages
	b.AckOK(t, "g", first[0].Ack("failed"), first[2].Ack("completed"))
	second := b.Pop(t, "q", pop+wait)
	require.Equal(t, []string{"3", "4"}, second.Payloads())

	pair.First.Kill(t)
	pair.Second.Promote(t)
	harness.Eventually(t, time.Minute, "the broker uses the new primary", func() bool {
		got, err := b.TryPop(t.Context(), harness.PopPartitionPath("q", "Default", pop))
		require.Empty(t, got.Messages, "all places are taken")
		return err == nil
	})
	b.AckOK(t, "g", append(second.Acks("completed"), first[1].Ack("completed"))...)
	require.Equal(t, []string{"5"}, b.Pop(t, "q", pop+wait).Payloads())
	require.Equal(t, http.StatusOK, b.Post(t, group+"/resume", `{"waiting":true}`).Status)
	again := b.Pop(t, "q", pop+wait).Messages
	require.Len(t, again, 1)
	require.Equal(t, []any{"0", 2}, []any{string(again[0].Data), again[0].Attempt})
}
