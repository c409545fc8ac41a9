package e2e_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestRejectedAckHasACode(t *testing.T) {
	t.Parallel()
	type world struct {
		*harness.Broker
		queue string
		first harness.Message
	}
	// Each case acknowledges the first of two leased messages, with the members of ack, after before has run.
	cases := map[string]struct {
		code, options string
		before        func(*testing.T, world)
		ack           object
	}{
		"another lease":    {code: "lease_lost", ack: object{"leaseId": "another"}},
		"an expired lease": {code: "lease_lost", before: func(t *testing.T, w world) { w.DB.ExpireLeases(t, w.queue) }},
		"a failure of a completed message": {code: "already_committed", ack: object{"status": "failed"}, before: func(t *testing.T, w world) {
			w.AckOK(t, "", w.first.Ack("completed"))
		}},
		"another group":                 {code: "consumer_not_found", ack: object{"consumerGroup": "stranger"}},
		"an unknown partition":          {code: "consumer_not_found", ack: object{"partitionId": "0199aa10-1111-7abc-8def-000000000001"}},
		"a partition's name":            {code: "invalid_partition_id", ack: object{"partitionId": "invalid or expired lease"}},
		"an unknown message":            {code: "unknown_message", ack: object{"transactionId": "unknown"}},
		"an offset beyond the batch":    {code: "invalid_offset", ack: object{"offset": 9}},
		"the offset of another message": {code: "invalid_offset", ack: object{"offset": 1}},
		"a halt": {code: "partition_halted", options: `{"onExhausted":"halt"}`, ack: object{"leaseId": nil}, before: func(t *testing.T, w world) {
			w.AckOK(t, "", w.first.Ack("unprocessable"))
		}},
		"maxDeliveries": {code: "message_given_up", ack: object{"leaseId": nil}, before: func(t *testing.T, w world) {
			giveUpFirst(t, w.Broker, w.first.PartitionID, true)
		}},
		"a dead letter that is not stored yet": {code: "message_given_up", ack: object{"leaseId": nil}, before: func(t *testing.T, w world) {
			giveUpFirst(t, w.Broker, w.first.PartitionID, false)
		}},
	}
	for name, c := range cases {
		for route := range ackBodies {
			t.Run(name+"/"+route, func(t *testing.T) {
				t.Parallel()
				b, q, p := leased(t, 2, c.options)
				if c.before != nil {
					c.before(t, world{b, q, p.Messages[0]})
				}
				r := ackResultOf(t, b, route, p.Messages[0], c.ack)
				require.Equal(t, []any{false, c.code}, values(r, "success", "code"), r)
				require.NotEmpty(t, r["error"])
			})
		}
	}
}

// giveUpFirst leaves a cursor as it is between giving its first message up and storing the dead letter.
func giveUpFirst(t *testing.T, b *harness.Broker, partitionID string, expired bool) {
	t.Helper()
	b.DB.Exec(t, `UPDATE queen.log_consumers
		SET worker_id = NULL, batch_end = NULL, lease_expires_at = NULL, given_up_offset = 0, expired_offset = CASE WHEN $2 THEN 0 END
		WHERE partition_id = $1`, partitionID, expired)
}

func TestOnlyTheRejectedItemsOfABatchHaveCodes(t *testing.T) {
	t.Parallel()
	b, _, p := leased(t, 3, "")
	good := p.Acks("completed")
	late, unknown := good[0], good[0]
	late.LeaseID, unknown.TransactionID = "another", "unknown"
	codes := func(acks ...harness.Ack) (codes []string) {
		for _, r := range b.Ack(t, "", acks...) {
			codes = append(codes, r.Code)
		}
		return codes
	}
	require.Equal(t, []string{"lease_lost", "unknown_message", "", "unknown_message"}, codes(late, unknown, good[0], unknown))
	require.Equal(t, []string{"", "lease_lost", ""}, codes(good[1], late, good[2]))
}

func TestDeadLetterOfADamagedMessageHasACode(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.PushTogether(t, q, "p", 1)
	p := b.Pop(t, q, "")
	b.DB.Exec(t, `UPDATE queen.log_segments SET blob = 'damaged' WHERE partition_id = $1`, p.PartitionID)
	require.Equal(t, "message_unreadable", b.AckOne(t, p.Messages[0].Ack("dlq")).Code)
}

func TestTransactionSaysWhyAnAckHasNoEffect(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	require.Equal(t, "after_failure", b.Reject(t, "ack_rejected", passOn(q+"-to", statusesOf(p, "failed", "completed")...)).Code)

	require.Empty(t, b.Commit(t, tx(ack(p.Messages[0].Ack("retry")))).Code)
	unleased := p.Messages[0].Ack("failed")
	unleased.LeaseID = ""
	require.Equal(t, "not_leased", b.Reject(t, "ack_rejected", passOn(q+"-to", unleased)).Code)
}

func TestStreamCycleSaysWhyItsAckWasRejected(t *testing.T) {
	t.Parallel()
	s, lease := leaseOfIDs(t, "abc")
	for _, step := range []struct {
		ack  members
		code string
	}{
		{members{"leaseId": "another", "offset": 1}, "lease_lost"},
		{members{"leaseId": lease, "offset": 9}, "invalid_offset"},
		{members{"leaseId": lease, "offset": 1}, ""},
		{members{"leaseId": lease, "offset": 1}, "already_committed"},
	} {
		out := s.cycle(t, members{"push_items": s.emit(0), "release_lease": false, "ack": step.ack})
		require.Equal(t, step.code, out.AckCode, out.Error)
		require.Equal(t, step.code != "", out.Code == "ack_rejected")
	}
}
