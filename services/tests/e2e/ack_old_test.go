package e2e_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// purge removes the sidecar of a partition below an offset, as the maintainer does.
func purge(t *testing.T, b *harness.Broker, partitionID string, below int) {
	t.Helper()
	b.DB.Exec(t, `WITH gone AS (DELETE FROM queen.log_txns WHERE partition_id = $1 AND end_offset < $2)
		UPDATE queen.log_partitions SET txns_start = $2 WHERE id = $1`, partitionID, below)
}

// evict removes the messages of a partition below an offset, as retention does.
func evict(t *testing.T, b *harness.Broker, partitionID string, below int) {
	t.Helper()
	b.DB.Exec(t, `WITH gone AS (DELETE FROM queen.log_segments WHERE partition_id = $1 AND end_offset < $2)
		UPDATE queen.log_partitions SET log_start = $2 WHERE id = $1`, partitionID, below)
}

// leasedIDs creates a queue without deduplication and pushes one segment for each id, with its
// offset as the payload. It leases the first n messages.
func leasedIDs(t *testing.T, n string, ids ...string) (*harness.Broker, string, harness.Popped) {
	t.Helper()
	b, q := shared(t)
	b.Configure(t, q, `{"dedupWindowSeconds":0,"retryLimit":1}`)
	for i, id := range ids {
		b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: id, Payload: i})
	}
	return b, q, b.Pop(t, q, "batch="+n)
}

// ackRoutes returns one function for each way to send acks. Each sends them in one request,
// requires success, and reports for every ack whether it was dead-lettered ("dlq"), had no effect
// ("unapplied"), or neither ("").
func ackRoutes() map[string]func(*testing.T, *harness.Broker, ...harness.Ack) []string {
	word := func(dlq bool, applied *bool) string {
		switch {
		case applied != nil && !*applied && !dlq:
			return "unapplied"
		case applied != nil:
			return "contradictory"
		case dlq:
			return "dlq"
		}
		return ""
	}
	return map[string]func(*testing.T, *harness.Broker, ...harness.Ack) []string{
		"batch": func(t *testing.T, b *harness.Broker, acks ...harness.Ack) (words []string) {
			t.Helper()
			for _, r := range b.AckOK(t, "", acks...) {
				words = append(words, word(r.DLQ, r.Applied))
			}
			return words
		},
		"transaction": func(t *testing.T, b *harness.Broker, acks ...harness.Ack) (words []string) {
			t.Helper()
			bundle := harness.Transaction{RequiredLeases: []string{acks[0].LeaseID}}
			for _, a := range acks {
				a.LeaseID = ""
				bundle.Operations = append(bundle.Operations, ack(a))
			}
			for _, r := range b.Commit(t, bundle).Results {
				words = append(words, word(r.DLQ, r.Applied))
			}
			return words
		},
	}
}

func TestOldMessagesTakeEveryStatus(t *testing.T) {
	t.Parallel()
	for route, send := range ackRoutes() {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			b, q, p := leasedIDs(t, "4", "a", "b", "c", "d", "e")
			purge(t, b, p.PartitionID, 2)
			send(t, b, p.Messages[0].Ack("completed"))
			send(t, b, p.Messages[1].Ack("retry"))

			p = b.Pop(t, q, "batch=4")
			require.Equal(t, numbers(1, 5), p.Payloads())
			require.Equal(t, []string{"", "unapplied"}, send(t, b, statusesOf(p, "failed", "completed")...))

			p = b.Pop(t, q, "batch=4")
			require.Equal(t, []string{"dlq"}, send(t, b, p.Messages[0].Ack("failed")))

			p = b.Pop(t, q, "batch=4")
			purge(t, b, p.PartitionID, 3)
			send(t, b, p.Messages[0].Ack("completed"))
			purge(t, b, p.PartitionID, 5) // the purge continues while the lease is live
			require.Equal(t, []string{"dlq"}, send(t, b, p.Messages[1].Ack("dlq")))

			send(t, b, b.Pop(t, q, "batch=4").Acks("completed")...)
			require.EqualValues(t, 4, b.DB.Committed(t, q, "p", harness.QueueMode))
			require.ElementsMatch(t, []string{"1", "3"}, deadPayloads(b.DLQ(t, q, "")))
		})
	}
}

func TestOldMessagesResolveWhileTheirLeaseIsLive(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 4, "")
	purge(t, b, p.PartitionID, 4)
	unleased := func(i int) harness.Ack {
		a := p.Messages[i].Ack("completed")
		a.LeaseID = ""
		return a
	}
	ghost := harness.Ack{TransactionID: "ghost", PartitionID: p.PartitionID, LeaseID: p.LeaseID}
	require.True(t, b.AckOne(t, p.Messages[0].Ack("completed")).Success)
	require.Equal(t, []result{{success: true, noop: true}, {err: committedText}, {err: unresolvedText}},
		results(b.Ack(t, "", p.Messages[0].Ack("completed"), p.Messages[0].Ack("failed"), ghost)))
	require.True(t, b.AckOne(t, unleased(1)).Success, "the ack need not name the lease")

	b.DB.ExpireLeases(t, q)
	require.Equal(t, unresolvedText, b.AckOne(t, unleased(2)).ErrorText())
	require.Equal(t, unresolvedText, b.AckOne(t, at(unleased(2), 2)).ErrorText())
	b.Reject(t, "ack_rejected", tx(ack(unleased(2))))
	require.Equal(t, numbers(2, 4), b.Pop(t, q, "batch=4").Payloads())
}
