package compat_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestReleasedBrokersServeAReplayOnlyToItsGroup(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		old, b := brokersSideBySide(t, released)
		id := old.PushTogether(t, "q", "p", 1)[0]
		old.AckOK(t, "billing", pop(t, old, "q", "consumerGroup=billing").Acks("completed")...)
		old.AckOK(t, "mailer", pop(t, old, "q", "consumerGroup=mailer").Acks("dlq")...)

		post(t, b, "/api/v1/dlq/redrive", `{"queue":"q","onlyGroup":true}`)
		old.PushQueued(t, harness.Item{Queue: "q", Partition: "p", Payload: 7})
		require.Equal(t, []string{"7"}, pop(t, old, "q", "consumerGroup=billing&batch=10").Payloads())
		require.NotContains(t, old.Post(t, "/api/v1/fetch", `{"entries":[{"queue":"q","partition":"p","offset":1}]}`).String(), "error")
		popped := pop(t, old, "q", "consumerGroup=mailer&batch=10")
		require.Equal(t, []string{"0", "7"}, popped.Payloads())

		old.AckOK(t, "mailer", popped.Acks("dlq")[0])
		require.Contains(t, string(b.DLQ(t, "q", "")[0].ReplayOf), id)
	})
}

func TestReleasedBrokersFollowTheDefaultsOfNewQueues(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		old, b := brokersSideBySide(t, released, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("ab", 32))
		response := b.Put(t, "/api/v1/queue-defaults", `{"options":{"encryptionEnabled":true,"maxDeliveries":5}}`)
		require.Equal(t, http.StatusOK, response.Status, response)

		old.PushTogether(t, "pushed", "p", 1)
		old.Configure(t, "configured", `{"leaseTime":9}`)
		require.Equal(t, 2, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.queues WHERE max_deliveries = 5`))
		require.Equal(t, 1, harness.Value[int](t, b.DB, `SELECT count(key_id) FROM queen.log_segments`))
	})
}
