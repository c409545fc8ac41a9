package compat_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestWebhookRunsBesideAReleasedBroker(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		db, mesh := harness.NewDatabaseFor(t, false), harness.Mesh(t, 2)
		released.Migrate(t, db, true)
		old := released.StartBroker(t, db, mesh[0]...)
		current.Migrate(t, db, false)
		b := current.StartBroker(t, db, append(mesh[1], harness.AllowReceivers)...)
		for queue, deletion := range map[string]string{"a": "resources/queues/a", "b": "consumer-groups/hook/queues/b"} {
			// The queue's own retryLimit would give the first message up.
			receiver := harness.StartReceiver(t, func(d harness.Delivery) harness.Reply { return harness.Reply{Reset: d.Index < 5} })
			b.PutWebhook(t, queue, "hook", receiver.URL, `"retryDelay":1`)
			old.PushEach(t, queue, "p", 10)
			receiver.AwaitInOrder(t, 10)
			require.NotEmpty(t, pop(t, old, queue, "consumerGroup=other").Messages)

			require.Equal(t, http.StatusOK, old.Delete(t, "/api/v1/"+deletion).Status)
			require.Equal(t, http.StatusNotFound, b.Get(t, harness.WebhookPath(queue, "hook")).Status)
			harness.Eventually(t, timeout, "the webhook stops", func() bool { return b.Metric(t, "queen_webhooks_running") == 0 })
			require.Len(t, receiver.Deliveries(), 15)
			require.Zero(t, harness.Value[int](t, db, `SELECT count(*) FROM queen.consumer_groups_metadata WHERE consumer_group = 'hook'`))
		}
		require.False(t, db.HasQueue(t, "a"))
	})
}
