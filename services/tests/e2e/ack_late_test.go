package e2e_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func deadLetterIDs(t *testing.T, b *harness.Broker, queue string) (ids []string) {
	t.Helper()
	for _, d := range b.DLQ(t, queue, "") {
		ids = append(ids, d.TransactionID)
	}
	return ids
}

// Three messages are acknowledged one by one, and the first is not completed.
func TestFailedMessageIsKeptInAnyOrderOfAcks(t *testing.T) {
	t.Parallel()
	for route := range ackBodies {
		for lease, more := range map[string]object{"with a lease id": {}, "without": {"leaseId": nil}} {
			t.Run(route+" "+lease, func(t *testing.T) {
				t.Parallel()
				for i, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
					t.Run(fmt.Sprint(order), func(t *testing.T) {
						b, q, p := leased(t, 3, `{"retryDelay":0}`)
						status := []string{"failed", "retry"}[i%2]
						for _, n := range append(order, 0) { // the failure is sent again, as after a lost response
							more["status"] = map[bool]string{true: status, false: "completed"}[n == 0]
							ackResultOf(t, b, route, p.Messages[n], more)
						}
						if order[0] == 0 {
							require.Equal(t, p.IDs(), b.Pop(t, q, "batch=3").IDs())
							require.Empty(t, deadLetterIDs(t, b, q))
						} else {
							require.Equal(t, p.IDs()[:1], deadLetterIDs(t, b, q))
						}
					})
				}
			})
		}
	}
}

func TestLateFailureIsADeadLetterOnce(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 4, "")
	failed := object{"status": "failed", "error": "card declined"}
	ackResultOf(t, b, "ack", p.Messages[1], nil)
	require.Equal(t, []any{true, true, false}, values(ackResultOf(t, b, "ack", p.Messages[0], failed), "success", "dlq", "leaseReleased"))
	require.Equal(t, "card declined", b.DLQ(t, q, "")[0].ErrorMessage)

	b.Delete(t, "/api/v1/dlq?queue="+q)
	for _, m := range p.Messages[:2] { // a repeat, and a message that had an ack of its own
		require.Equal(t, "already_committed", ackResultOf(t, b, "ack", m, failed)["code"])
	}
	require.Equal(t, true, ackResultOf(t, b, "ack", p.Messages[3], nil)["success"], "the lease goes on")
	require.Equal(t, "lease_lost", ackResultOf(t, b, "ack", p.Messages[2], object{"status": "failed", "leaseId": "of an earlier delivery"})["code"])
	require.Empty(t, deadLetterIDs(t, b, q))
}

func TestAckWithoutALeaseDoesNotPassAFailureThatAnotherWorkerHas(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, `{"retryDelay":0}`)
	ackResultOf(t, b, "ack", p.Messages[0], object{"status": "failed", "leaseId": nil})
	require.Equal(t, p.IDs(), b.Pop(t, q, "batch=2&wait=true&leaseSeconds=1").IDs())
	require.Equal(t, false, ackResultOf(t, b, "ack", p.Messages[1], object{"leaseId": nil})["applied"])

	require.Equal(t, p.IDs(), b.Pop(t, q, "batch=2&wait=true&timeout=20000").IDs())
	require.Equal(t, true, ackResultOf(t, b, "ack", p.Messages[1], object{"leaseId": nil})["leaseReleased"], "a worker that acknowledges only the last gets on")
}

func TestTransactionThatALaterAckHasOvertakenLeavesADeadLetter(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 3, "")
	requireCommitted(t, transact(t, b, completing(p.Messages[2], pushing(q+"-to", 2))))
	require.NotContains(t, transact(t, b, completing(p.Messages[2], pushing(q+"-to", 2)))["error"], "dead letter", "a repeat")
	require.Equal(t, false, ackResultOf(t, b, "transaction", p.Messages[1], nil)["success"], "it has no output to lose")
	require.Contains(t, transact(t, b, completing(p.Messages[0], pushing(q+"-to", 0)))["error"], "dead letter")
	require.Equal(t, p.IDs()[:1], deadLetterIDs(t, b, q))
}

// already_committed would tell a client that has lost the first response that its output is stored.
func TestRepeatOfAnOvertakenTransactionIsNotReportedAsCommitted(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 3, "")
	send := func(n int) object { return transact(t, b, completing(p.Messages[n], pushing(q+"-to", n))) }
	requireCommitted(t, send(1))
	for range 2 {
		require.Equal(t, "lease_lost", send(0)["code"])
		require.Equal(t, "already_committed", send(1)["code"])
	}
	require.Equal(t, p.IDs()[:1], deadLetterIDs(t, b, q))
}

func TestLateFailureOutlastsTheRollbackOfItsTransaction(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 4, "")
	taken := fmt.Sprintf(`{"type":"push","queue":%q,"transactionId":"taken","payload":1}`, q+"-to")
	put := fmt.Sprintf(`{"op":"putIfAbsent","ns":"late","key":%q,"value":1,"ttlSeconds":600}`, q)
	send := func(n int, status, push, kv string) object {
		m := p.Messages[n]
		return b.Post(t, "/api/v1/transaction", fmt.Sprintf(
			`{"operations":[{"type":"ack","partitionId":%q,"transactionId":%q,"leaseId":%q,"status":%q}%s],"kv":[%s]}`,
			m.PartitionID, m.TransactionID, m.LeaseID, status, push, kv)).Object(t)
	}
	first := send(3, "completed", ","+taken, put)
	require.Equal(t, true, first["success"], first)

	require.Equal(t, "duplicate", send(2, "completed", ","+taken, "")["reason"], "its output is stored")
	require.Equal(t, []any{"ack_rejected", "lease_lost"}, values(send(1, "failed", ","+taken, ""), "reason", "code"))
	require.Equal(t, []any{"ack_rejected", "lease_lost"}, values(send(0, "completed", "", put), "reason", "code"))
	require.ElementsMatch(t, p.IDs()[:2], deadLetterIDs(t, b, q))
}

func TestStreamCycleThatALaterOneHasOvertakenLeavesADeadLetter(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 6)
	p := s.pop(t, "6")
	cycle := func(n, count int, status string, output ...any) cycleResult {
		ack := ackOf(p.Messages, n+1)
		ack["count"], ack["status"] = count, status
		return s.cycle(t, members{"ack": ack, "push_items": s.emit(output...), "release_lease": false})
	}
	require.True(t, cycle(1, 2, "completed", "a", "b").Success)
	require.Equal(t, "already_committed", cycle(0, 1, "completed", "a").AckCode, "the later one has counted it")
	require.True(t, cycle(4, 1, "completed", "e").Success)
	require.Equal(t, "already_committed", cycle(4, 1, "completed", "e").AckCode, "a repeat")
	require.Empty(t, deadLetterIDs(t, s.b, s.source))

	require.Equal(t, "lease_lost", cycle(2, 1, "completed", "c").AckCode)
	require.Equal(t, "lease_lost", cycle(2, 1, "completed", "c").AckCode, "a repeat")
	require.True(t, cycle(3, 1, "failed").Success)
	require.ElementsMatch(t, p.IDs()[2:4], deadLetterIDs(t, s.b, s.source))
	require.Equal(t, p.IDs()[5:], s.pop(t, "6").IDs())
}

func TestStreamCycleThatNamesNoMessageOfItsBatchCompletesNone(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 3)
	m := s.pop(t, "3").Messages
	require.Equal(t, "unknown_message", s.cycle(t, members{"ack": members{"leaseId": m[0].LeaseID, "transactionId": "typo"}}).AckCode)
	require.Equal(t, "invalid_offset", s.cycle(t, members{"ack": members{"leaseId": m[0].LeaseID, "transactionId": m[0].TransactionID, "offset": 2}}).AckCode)
	s.commit(t, members{"ack": ackOf(m, 3)})
}

func TestLateFailureAfterSQLAck(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	m := p.Messages[1]
	b.DB.ExecAsApplication(t, `SELECT queen.ack('`+m.PartitionID+`', '`+m.ConsumerGroup+`', '`+m.LeaseID+`', 1)`)
	for _, m := range p.Messages {
		ackResultOf(t, b, "ack", m, object{"status": "failed"})
	}
	require.Equal(t, p.IDs()[:1], deadLetterIDs(t, b, q))
}

// The cursor keeps a few ranges, and the sidecar only recent ids.
func TestLateFailureOfAnOldMessage(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 3, "")
	ackResultOf(t, b, "ack", p.Messages[2], nil)
	for range 12 {
		b.PushTogether(t, q, "p", 2)
		ackResultOf(t, b, "ack", b.Pop(t, q, "batch=2&wait=true").Messages[1], nil)
	}
	_, err := b.DB.Pool.Exec(t.Context(), `
		WITH gone AS (DELETE FROM queen.log_txns WHERE partition_id = $1)
		UPDATE queen.log_partitions SET txns_start = last_offset + 1 WHERE id = $1`, p.Messages[0].PartitionID)
	require.NoError(t, err)

	require.Equal(t, false, ackResultOf(t, b, "ack", p.Messages[0], object{"status": "failed", "offset": 1})["success"], "the offset of another id")
	require.Equal(t, true, ackResultOf(t, b, "ack", p.Messages[0], object{"status": "failed"})["dlq"])
	require.Equal(t, true, ackResultOf(t, b, "ack", p.Messages[1], object{"status": "dlq", "offset": 1})["dlq"])
	require.ElementsMatch(t, p.IDs()[:2], deadLetterIDs(t, b, q))
}

func TestAckOfAMessageThatTheGroupNeverGotIsRejected(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 1, "")
	b.AckOK(t, "", p.Acks("completed")...)
	ids := b.PushTogether(t, q, "p", 2)
	other := b.Pop(t, q, "consumerGroup=billing&batch=3&wait=true")
	for route := range ackBodies {
		for _, m := range other.Messages[1:] {
			result := ackResultOf(t, b, route, m, object{"leaseId": nil, "consumerGroup": nil})
			require.Equal(t, []any{false, "not_leased"}, values(result, "success", "code"), route)
		}
	}
	require.Equal(t, ids, b.Pop(t, q, "batch=3&wait=true").IDs())
}
