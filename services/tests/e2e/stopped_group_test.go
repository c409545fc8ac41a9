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
			require.Equal(t, http.StatusOK, b.Delete(t, fmt.Sprint(group, "?deleteMetadata=", name == "by namespace alone")).Status)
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
