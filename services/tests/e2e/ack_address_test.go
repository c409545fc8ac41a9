package e2e_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAckOfAnUnknownIDSpendsNoRetry(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, `{"retryLimit":0}`)
	for _, status := range []string{"completed", "failed", "retry", "dlq"} {
		ghost := p.Messages[0].Ack(status)
		ghost.TransactionID = "ghost"
		require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", ghost)), status)
	}
	row := b.DB.Cursor(t, q, "p", harness.QueueMode)
	require.Equal(t, []any{int64(-1), 0, true}, []any{row.Committed, row.RetryCount, row.Worker != nil})
	require.Empty(t, b.DLQ(t, q, ""))
	b.AckOK(t, "", p.Acks("completed")...)
	require.Equal(t, int64(1), b.DB.Committed(t, q, "p", harness.QueueMode))
}

func TestAckAboveTheLeasedBatchIsUnresolvable(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ids := b.PushEach(t, q, "p", 4)
	p := b.Pop(t, q, "batch=2")
	above := p.Messages[0].Ack("completed")
	above.TransactionID = ids[2]
	require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", above)))
	above.LeaseID = ""
	require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", above)), "also without naming the lease")
	b.DB.ExpireLeases(t, q)
	require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", above)), "also while the lease is over but not taken")
	require.Equal(t, int64(-1), b.DB.Committed(t, q, "p", harness.QueueMode))
}

// An ack falls back from the sidecar to the segments only below txns_start.
func TestHashesLostAboveThePurgeWatermarkAreUnresolvable(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	b.DB.Exec(t, `DELETE FROM queen.log_txns WHERE partition_id = $1`, p.PartitionID)
	require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", p.Messages[0].Ack("completed"))))
	require.Equal(t, []result{{err: unresolvedText}}, results(b.Ack(t, "", p.Messages[0].Ack("failed"))))
	require.Equal(t, int64(-1), b.DB.Committed(t, q, "p", harness.QueueMode))
	b.DB.ExpireLeases(t, q)
	require.Equal(t, numbers(0, 2), b.Pop(t, q, "").Payloads(), "they are delivered again")
}

func TestAckChecksItsLeaseID(t *testing.T) {
	t.Parallel()
	t.Run("a wrong lease is rejected and moves nothing", func(t *testing.T) {
		t.Parallel()
		b, q, p := leased(t, 2, "")
		for _, lease := range []string{"nonsense", "019a0000-0000-7000-8000-000000000000", zeroUUID} {
			acks := p.Acks("completed")
			for i := range acks {
				acks[i].LeaseID = lease
			}
			require.Equal(t, all(2, result{err: leaseText}), results(b.Ack(t, "", acks...)))
		}
		require.Equal(t, int64(-1), b.DB.Committed(t, q, "p", harness.QueueMode))
		b.AckOK(t, "", p.Acks("completed")...)
	})
	t.Run("an expired lease is rejected, and the ack succeeds without it", func(t *testing.T) {
		t.Parallel()
		b, q, p := leased(t, 2, "")
		b.DB.ExpireLeases(t, q)
		for _, status := range []string{"completed", "failed", "retry", "dlq"} {
			require.Equal(t, all(2, result{err: leaseText}), results(b.Ack(t, "", p.Acks(status)...)), status)
		}
		for _, m := range p.Messages {
			ack := m.Ack("completed")
			ack.LeaseID = ""
			require.True(t, b.AckOne(t, ack).Success)
		}
		b.RequireNone(t, harness.PopPath(q, ""))
		require.Equal(t, int64(1), b.DB.Committed(t, q, "p", harness.QueueMode))
	})
	t.Run("a lease that another consumer took over is rejected", func(t *testing.T) {
		t.Parallel()
		b, q, p := leased(t, 2, "")
		b.DB.ExpireLeases(t, q)
		again := b.Pop(t, q, "")
		require.Equal(t, all(2, result{err: leaseText}), results(b.Ack(t, "", p.Acks("completed")...)))
		require.Equal(t, all(2, result{err: leaseText}), results(b.Ack(t, "", p.Acks("failed")...)), "a late nack cannot block the partition")
		b.AckOK(t, "", again.Acks("completed")...)
	})
	t.Run("an ack without a lease overrides the holder", func(t *testing.T) {
		t.Parallel()
		b, q, p := leased(t, 3, "")
		ack := p.Messages[1].Ack("completed")
		ack.LeaseID = ""
		require.Equal(t, []result{{success: true}}, results(b.Ack(t, "", ack)))
		require.Equal(t, int64(1), b.DB.Committed(t, q, "p", harness.QueueMode))
		b.AckOK(t, "", p.Messages[2].Ack("completed"))
	})
	t.Run("null and empty mean none", func(t *testing.T) {
		t.Parallel()
		for _, lease := range []string{`null`, `""`} {
			b, q, p := leased(t, 1, "")
			b.DB.ExpireLeases(t, q)
			a := b.Post(t, "/api/v1/ack", fmt.Sprintf(`{"transactionId":%q,"partitionId":%q,"leaseId":%s,"error":null,"consumerGroup":null,"status":null}`,
				p.Messages[0].TransactionID, p.PartitionID, lease))
			require.Equal(t, true, a.Objects(t)[0]["success"], a)
		}
	})
}

func TestMixedLeasesAreIndependentGroups(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	wrong := p.Messages[0].Ack("completed")
	wrong.LeaseID = "nonsense"
	got := b.Ack(t, "", wrong, p.Messages[0].Ack("completed"))
	require.Equal(t, leaseText, got[0].ErrorText())
	require.True(t, got[1].Success)
	require.Equal(t, int64(0), b.DB.Committed(t, q, "p", harness.QueueMode))
}

func TestAckOfManyPartitionsInOneCall(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, partition := range partitions(3) {
		b.PushTogether(t, q, partition, 2)
	}
	p := b.Pop(t, q, "batch=100&partitions=3&consumerGroup=g")
	require.Len(t, p.Messages, 6)
	require.Len(t, p.Partitions(), 3)
	acks := p.Acks("completed")
	acks[1].Status = "failed" // the first partition only
	got := b.AckOK(t, "g", acks...)
	require.Equal(t, all(6, result{success: true, released: true}), results(got))
	require.Equal(t, int64(0), b.DB.Committed(t, q, p.Messages[0].Partition, "g"))
	for _, partition := range p.Partitions()[1:] {
		require.Equal(t, int64(1), b.DB.Committed(t, q, partition, "g"))
	}
	require.Equal(t, []string{"1"}, b.Pop(t, q, "batch=100&partitions=3&consumerGroup=g").Payloads())
}

func TestAckOfAnUnknownAddress(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 1, "")
	id := p.Messages[0].TransactionID
	got := b.Ack(t, "",
		harness.Ack{TransactionID: id, PartitionID: "019a0000-0000-7000-8000-000000000000"},
		harness.Ack{TransactionID: id, PartitionID: "not-a-uuid"},
		p.Messages[0].Ack("completed"))
	require.Equal(t, "consumer not found", got[0].ErrorText())
	require.False(t, got[1].Success)
	require.NotEmpty(t, got[1].ErrorText())
	require.True(t, got[2].Success, "the other items are not affected")
	require.Equal(t, "consumer not found", b.Ack(t, "stranger", p.Messages[0].Ack("completed"))[0].ErrorText(), "a group that never popped")
	require.Nil(t, b.DB.Cursor(t, q, "p", "stranger"))
}
