package forwarding_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const ack, ackSQL = "ack", "log_ack_at"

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
