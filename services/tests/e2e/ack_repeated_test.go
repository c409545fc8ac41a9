package e2e_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// at returns the ack with an explicit offset.
func at(a harness.Ack, offset int64) harness.Ack {
	a.Offset = &offset
	return a
}

func TestEachAckOfARepeatedIDSettlesItsOwnMessage(t *testing.T) {
	t.Parallel()
	for route, send := range ackRoutes() {
		for _, purged := range []int{0, 3} {
			t.Run(fmt.Sprintf("%s, %d purged", route, purged), func(t *testing.T) {
				t.Parallel()
				b, q, p := leasedIDs(t, "5", "a", "b", "a", "a", "a", "a", "a", "a", "a", "a", "a")
				purge(t, b, p.PartitionID, purged)
				committed := func() int64 { return b.DB.Committed(t, q, "p", harness.QueueMode) }

				send(t, b, p.Messages[0].Ack("completed"))
				require.EqualValues(t, 0, committed())
				acks := statusesOf(p, "", "completed", "completed", "dlq", "dlq")
				acks[2].Error, acks[3].Error = "mine", "another's"
				require.Equal(t, []string{"", "", "dlq", "unapplied"}, send(t, b, acks...))
				deadLetters := b.DLQ(t, q, "")
				require.Equal(t, []string{"3"}, deadPayloads(deadLetters))
				require.Equal(t, "mine", deadLetters[0].ErrorMessage)

				p = b.Pop(t, q, "batch=2")
				send(t, b, append(p.Acks("completed"), p.Messages[0].Ack("completed"))...)
				require.EqualValues(t, 5, committed(), "an ack too many does not reach beyond the batch")

				p = b.Pop(t, q, "batch=3")
				a := p.Messages[0].Ack("completed")
				require.Equal(t, []string{"dlq", "", ""}, send(t, b, at(p.Messages[2].Ack("dlq"), 8), a, at(a, 6)))
				require.ElementsMatch(t, []string{"3", "8"}, deadPayloads(b.DLQ(t, q, "")))

				send(t, b, b.Pop(t, q, "batch=2").Acks("completed")...)
				require.EqualValues(t, 10, committed())
			})
		}
	}
}

func TestAckOffsetMustMatchItsID(t *testing.T) {
	t.Parallel()
	const (
		other   = "invalid offset: the message at %d has another transactionId"
		outside = "invalid offset: 3 is not in the leased batch"
	)
	for _, purged := range []int{0, 4} {
		t.Run(fmt.Sprint(purged, " purged"), func(t *testing.T) {
			t.Parallel()
			b, q, p := leasedIDs(t, "3", "a", "b", "c", "a")
			purge(t, b, p.PartitionID, purged)
			m := p.Acks("completed")
			require.Equal(t, []result{{err: fmt.Sprintf(other, 1)}, {err: fmt.Sprintf(other, 2)}, {err: outside}},
				results(b.Ack(t, "", at(m[0], 1), at(m[1], 2), at(m[2], 3))))
			require.Contains(t, b.Reject(t, "ack_rejected", tx(ack(at(m[0], 0)), ack(at(m[1], 2)))).Error, fmt.Sprintf(other, 2))
			require.Contains(t, b.Reject(t, "ack_rejected", tx(ack(at(m[0], 3)))).Error, outside)
			require.EqualValues(t, -1, b.DB.Committed(t, q, "p", harness.QueueMode))

			require.Equal(t, []result{{success: true}}, results(b.Ack(t, "", at(m[0], 0))))
			require.Equal(t, []result{{success: true, released: true, noop: true}, {success: true, released: true}},
				results(b.Ack(t, "", at(m[0], 0), at(m[2], 2))))
		})
	}
}

func TestMessagesEvictedBeforeAPopDoNotCountAsRepeats(t *testing.T) {
	t.Parallel()
	b, q, p := leasedIDs(t, "1", "a", "a", "a")
	b.AckOK(t, "", p.Acks("retry")...)
	evict(t, b, p.PartitionID, 1)
	p = b.Pop(t, q, "batch=2")
	b.AckOK(t, "", statusesOf(p, "completed", "dlq")...)
	require.Equal(t, []string{"2"}, deadPayloads(b.DLQ(t, q, "")))
}

func TestItemsWithoutALeaseStopAtAFailedItemToo(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	acks := statusesOf(p, "failed", "completed")
	acks[1].LeaseID = ""
	require.Equal(t, []result{{success: true, released: true}, {success: true, released: true, unapplied: true}},
		results(b.Ack(t, "", acks...)))
	require.Equal(t, numbers(0, 2), b.Pop(t, q, "batch=2").Payloads())

	// The request is repeated under the next lease. Its second item must not complete the message that failed.
	require.Equal(t, []result{{err: leaseText}, {success: true, unapplied: true}}, results(b.Ack(t, "", acks...)))
}
