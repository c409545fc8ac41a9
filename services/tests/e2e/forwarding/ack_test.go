package forwarding_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const ack, ackSQL = "ack", "log_ack_batches"

func TestOnlySmallAcksOfFullBatchesAreForwarded(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	leased := func(n int) (string, harness.Popped) {
		q := c.queue(t, `{}`)
		c.entry.PushQueued(t, items(q, 0, n)...)
		return q, c.pop(t, q, "&batch=100")
	}
	q, popped := leased(64)
	c.forwards(t, ack, func() { c.complete(t, q, popped, 0, 64) })
	require.False(t, c.entry.Ack(t, "g", popped.Acks("completed")...)[0].Success, "the lease has ended")

	q, popped = leased(65)
	c.serves(t, ack, "large", func() { c.complete(t, q, popped, 0, 65) })

	q, popped = leased(3)
	received := c.preferred.Received(t, ack)
	for i, one := range popped.Acks("completed") {
		c.serves(t, ack, "ineligible", func() { c.entry.AckOK(t, "g", one) })
		require.EqualValues(t, i, c.entry.DB.Committed(t, q, "p", "g"))
	}
	require.Equal(t, received+1, c.preferred.Received(t, ack), "only the first is offered")

	q, popped = leased(1)
	c.serves(t, ack, "ineligible", func() { c.entry.AckOK(t, "g", popped.Acks("failed")...) })
	require.EqualValues(t, -1, c.entry.DB.Committed(t, q, "p", "g"))
}

func TestAnInterruptedAckSucceedsAndEndsNoLaterLease(t *testing.T) {
	t.Parallel()
	eachInterruption(t, func(t *testing.T, c *cluster, interrupt func(string, func()) func()) {
		for _, deliverer := range []*broker{c.entry, c.preferred} {
			q := c.knownQueue(t)
			popped, err := deliverer.TryPop(t.Context(), harness.PopPath(q, group))
			require.NoError(t, err)
			var resume func()
			c.serves(t, ack, "failed", func() {
				var response func(*testing.T) []harness.AckResult
				resume = interrupt(ackSQL, func() {
					response = background(func() ([]harness.AckResult, error) {
						return c.entry.TryAck(t.Context(), "g", popped.Acks("completed")...)
					})
				})
				for _, r := range response(t) {
					require.True(t, r.Success, r.ErrorText())
				}
			})
			c.entry.PushQueued(t, items(q, 3, 4)...)
			next := c.startPop(t.Context(), q, wait)(t)
			resume()
			require.EqualValues(t, 2, c.entry.DB.Committed(t, q, "p", "g"))
			c.complete(t, q, next, 3, 4)
		}
	})
}

func TestAnInterruptedAckOfAnEndedLeaseIsRejected(t *testing.T) {
	t.Parallel()
	redeliver := func(status string) func(*testing.T, *cluster, string) {
		return func(t *testing.T, c *cluster, q string) {
			c.entry.DB.ExpireLeases(t, q)
			for c.entry.DB.Committed(t, q, "p", "g") < 2 { // a dead letter ends the lease
				c.entry.AckOK(t, "g", c.entry.PopPartition(t, q, "p", group+"&batch=1").Acks(status)...)
			}
		}
	}
	for name, end := range map[string]func(t *testing.T, c *cluster, q string){
		"completed by another consumer":     redeliver("completed"),
		"dead-lettered by another consumer": redeliver("dlq"),
		"passed by a seek": func(t *testing.T, c *cluster, q string) {
			require.Equal(t, http.StatusOK, c.entry.Post(t, "/api/v1/consumer-groups/g/queues/"+q+"/seek", `{"toEnd":true}`).Status)
		},
		"purged": func(t *testing.T, c *cluster, q string) {
			require.Equal(t, http.StatusOK, c.entry.Post(t, "/api/v1/resources/queues/"+q+"/purge", `{}`).Status)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, harness.Setup{})
			q := c.knownQueue(t)
			popped := c.pop(t, q, "")
			held := c.preferred.database.HoldStatement(ackSQL)
			t.Cleanup(held.Release)
			response := background(func() ([]harness.AckResult, error) {
				return c.entry.TryAck(t.Context(), "g", popped.Acks("completed")...)
			})
			await(t, "the preferred broker calls the database", held.Caught)
			c.serves(t, ack, "failed", func() {
				end(t, c, q)
				killed.begin(t, c)
				for _, r := range response(t) {
					require.False(t, r.Success)
					require.Equal(t, "invalid or expired lease", r.ErrorText())
					require.Equal(t, "lease_lost", r.Code)
				}
			})
		})
	}
}
