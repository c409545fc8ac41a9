package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Each case subscribes billing and leaves it without a cursor. One message precedes the subscription and
// three follow it, one of them in the same partition. Shipping completes all four.
func TestStoppedGroupShowsItsBacklog(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		pop     string
		pending int64
	}{
		"from the start":     {"/api/v1/pop/queue/shop.orders?consumerGroup=billing", 4},
		"from now":           {"/api/v1/pop/queue/shop.orders?consumerGroup=billing&subscriptionMode=new", 3},
		"from the future":    {"/api/v1/pop/queue/shop.orders?consumerGroup=billing&subscriptionFrom=2999-01-01", 0},
		"by namespace alone": {"/api/v1/pop?namespace=shop&consumerGroup=billing&subscriptionMode=new", 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const queue, group = "shop.orders", "/api/v1/consumer-groups/billing/queues/shop.orders"
			b := harness.StartOne(t)
			b.PushQueued(t, harness.Item{Queue: queue, Partition: "a", Payload: 0})
			_, err := b.TryPop(t.Context(), tc.pop)
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, b.Delete(t, group+"?deleteMetadata=false").Status)
			if name == "by namespace alone" { // as in a queue that was created after the last pop
				b.DB.Exec(t, `DELETE FROM queen.consumer_groups_metadata WHERE queue_id IS NOT NULL`)
			}
			for _, partition := range []string{"a", "b", "c"} {
				b.PushQueued(t, harness.Item{Queue: queue, Partition: partition, Payload: 1})
			}
			require.Len(t, b.Pop(t, queue, "consumerGroup=shipping&autoAck=true&batch=9&partitions=9").Messages, 4)

			b.Post(t, "/api/v1/stats/refresh", "{}")
			for route, path := range map[string]string{
				"/resources/queues":                                 "queues.0.messages.pending",
				"/resources/queues/shop.orders":                     "totals.pending",
				"/resources/queues/shop.orders/depth":               "pending",
				"/resources/queues/shop.orders/depth?group=billing": "pending",
				"/resources/consumer-groups":                        `groups.#(name=="billing").pending`,
				"/consumer-groups":                                  `#(name=="billing").totalLag`,
				"/messages":                                         `messages.#(status=="pending")#|#`,
				"/messages?status=pending":                          "messages.#",
			} {
				a := b.Get(t, "/api/v1"+route)
				require.Equal(t, fmt.Sprint(tc.pending), gjson.GetBytes(a.Body, path).Raw, "%s: %s", route, a)
			}

			b.Post(t, group+"/pause", "{}")
			heads := map[int64]string{4: "[0,0,0]", 3: "[1,0,0]", 0: "[]"}[tc.pending]
			require.Equal(t, heads, gjson.GetBytes(b.Get(t, group+"/stuck").Body, "partitions.#.offset").Raw)
			b.Post(t, group+"/resume", "{}")

			delivered := 0
			for _, partition := range []string{"a", "b", "c"} {
				delivered += len(b.PopPartition(t, queue, partition, "consumerGroup=billing&batch=9").Messages)
			}
			require.EqualValues(t, tc.pending, delivered, "the group gets what was reported")
		})
	}
}

// queuePending returns the backlog of a queue's slowest groups.
func queuePending(t *testing.T, b *harness.Broker, queue string) int64 {
	t.Helper()
	return gjson.GetBytes(b.Get(t, "/api/v1/resources/queues/"+queue+"/depth").Body, "pending").Int()
}

func TestSeekSubscribesTheGroupThatItCreates(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	for target, earlier := range map[string]int{`"toStart":true`: 1, `"timestamp":"1h ago"`: 1, `"toEnd":true`: 0, `"timestamp":"2999-01-01"`: 0} {
		queue := queueName(t)
		b.PushEach(t, queue, "earlier", 1)
		require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/consumer-groups/billing/queues/"+queue+"/seek", "{"+target+"}").Status)
		b.PushEach(t, queue, "later", 2)
		require.Len(t, b.Pop(t, queue, "consumerGroup=shipping&autoAck=true&batch=9&partitions=9").Messages, 3)
		require.EqualValues(t, earlier+2, queuePending(t, b, queue), target)

		first := b.Pop(t, queue, "consumerGroup=billing&subscriptionMode=new&conflation=true&batch=9&partitions=9")
		require.Len(t, first.Messages, earlier+1, "%s: the seek decides the start, and the first pop the conflation", target)
	}
}

func TestGroupOfANamespaceIsDeletedFromOneQueue(t *testing.T) {
	t.Parallel()
	const billing = "/api/v1/pop?namespace=shop&consumerGroup=billing&subscriptionMode=new&batch=9&partitions=9"
	b := harness.StartOne(t)
	_, err := b.TryPop(t.Context(), billing)
	require.NoError(t, err)
	for _, queue := range []string{"shop.orders", "shop.refunds"} {
		b.PushEach(t, queue, "a", 1)
		require.Len(t, b.Pop(t, queue, "consumerGroup=shipping&autoAck=true").Messages, 1)
	}
	require.Equal(t, http.StatusOK, b.Delete(t, "/api/v1/consumer-groups/billing/queues/shop.orders").Status)
	require.Zero(t, queuePending(t, b, "shop.orders"))
	require.Len(t, groupsOf(t, b, "shop.orders"), 1)
	require.EqualValues(t, 1, queuePending(t, b, "shop.refunds"))

	again, err := b.TryPop(t.Context(), billing)
	require.NoError(t, err)
	require.Len(t, again.Messages, 2, "it returns where its subscription starts")
	require.EqualValues(t, 1, queuePending(t, b, "shop.orders"))
}

func TestSecondSubscriptionKeepsTheBacklogOfTheFirst(t *testing.T) {
	t.Parallel()
	const pop = "/api/v1/pop?consumerGroup=billing&subscriptionMode=new&"
	b := harness.StartOne(t)
	_, err := b.TryPop(t.Context(), pop+"namespace=shop")
	require.NoError(t, err)
	b.PushEach(t, "shop.orders", "a", 1)
	got, err := b.TryPop(t.Context(), pop+"task=orders")
	require.NoError(t, err)
	require.Len(t, got.Messages, 1)
}

// queenctl stuck finds its groups in these two lists.
func TestGroupThatIsOnlyPausedIsListed(t *testing.T) {
	t.Parallel()
	b, queue := harness.Shared(t), queueName(t)
	b.PushEach(t, queue, "a", 1)
	require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/consumer-groups/late/queues/"+queue+"/partitions/a/pause", "{}").Status)
	require.True(t, gjson.GetBytes(b.Get(t, "/api/v1/consumer-groups").Body, fmt.Sprintf(`#(queueName==%q)#|#(name=="late")`, queue)).Exists())
	require.True(t, gjson.GetBytes(b.Get(t, "/api/v1/resources/consumer-groups?queue="+queue).Body, `groups.#(name=="late")`).Exists())
}

func TestGroupThatPollsByNameGetsThePartitionsFirstMessage(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	for i, start := range []string{"subscriptionMode=new", "subscriptionFrom=now", "subscriptionMode=new&wait=true&timeout=50"} {
		queue, query := fmt.Sprint("replies", i), "consumerGroup=caller&batch=9&"+start
		b.PopPartition(t, queue, "first", query).RequireEmpty(t) // the queue is missing too
		b.PopPartition(t, queue, "second", query).RequireEmpty(t)

		// A month later the group still polls, so the cleanup keeps the partition.
		b.DB.Exec(t, `UPDATE queen.log_consumers SET created_at = now() - interval '40 days'`)
		b.DB.Exec(t, `UPDATE queen.log_partitions SET created_at = now() - interval '40 days', last_write_at = now() - interval '40 days'`)
		b.PopPartition(t, queue, "first", query).RequireEmpty(t)
		require.Equal(t, "1", harness.Value[string](t, b.DB, `SELECT queen.log_partition_cleanup_step_v1(now() - interval '30 days') ->> 'deleted'`))

		b.PushEach(t, queue, "first", 1)
		b.PushEach(t, queue, "third", 1)
		require.Len(t, b.PopPartition(t, queue, "first", query).Messages, 1)
		b.PopPartition(t, queue, "third", query).RequireEmpty(t) // its message is older than the first pop
	}
}
