package e2e_test

import (
	"fmt"
	"maps"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// passOn is a transaction that acknowledges messages and pushes one output with a generated id.
func passOn(to string, acks ...harness.Ack) harness.Transaction {
	transaction := tx(push(harness.Item{Queue: to, Payload: 0}))
	for _, a := range acks {
		transaction.Operations = append(transaction.Operations, ack(a))
	}
	return transaction
}

func TestRepeatedTransactionCommitsOnce(t *testing.T) {
	t.Parallel()
	forms := map[string]func(*harness.Ack, *harness.Transaction){
		"lease id":        func(*harness.Ack, *harness.Transaction) {},
		"offset":          func(a *harness.Ack, _ *harness.Transaction) { *a = at(*a, 0) },
		"no lease":        func(a *harness.Ack, _ *harness.Transaction) { a.LeaseID = "" },
		"required leases": func(a *harness.Ack, in *harness.Transaction) { in.RequiredLeases, a.LeaseID = []string{a.LeaseID}, "" },
	}
	for form, change := range forms {
		for _, status := range []string{"completed", "failed", "retry", "dlq"} {
			for batch := 1; batch <= 2; batch++ {
				t.Run(form+" "+status, func(t *testing.T) {
					t.Parallel()
					b, q, p := leased(t, batch, "")
					a, transaction := p.Messages[0].Ack(status), passOn(q+"-to")
					change(&a, &transaction)
					transaction.Operations = append(transaction.Operations, ack(a))
					b.Commit(t, transaction)
					response := b.Reject(t, "ack_rejected", transaction)
					if status == "completed" && batch == 2 {
						require.Contains(t, response.Error, "already committed")
						b.Commit(t, tx(ack(p.Messages[1].Ack(status))))
					}
					require.Equal(t, 1, storedMessages(t, b, q+"-to"))
				})
			}
		}
	}
}

// completing is a transaction that completes a message, which it names by its id alone, and does some work.
func completing(m harness.Message, work object) object {
	transaction := object{"operations": ops(ack(m.Ack("completed")))}
	maps.Copy(transaction, work)
	if pushes, ok := work["operations"].([]any); ok {
		transaction["operations"] = append(ops(ack(m.Ack("completed"))), pushes...)
	}
	return transaction
}

func pushing(to string, n int) object {
	return object{"operations": ops(push(harness.Item{Queue: to, Payload: n}))}
}

func requireRepeat(t *testing.T, reason string, o object) {
	t.Helper()
	require.Equal(t, object{"success": false, "reason": reason, "code": "already_committed"}, part(o, "success", "reason", "code"), o)
	require.Contains(t, o["error"], "already committed")
}

func TestRepeatedTransactionIsNotTakenForAnotherMessageWithItsID(t *testing.T) {
	t.Parallel()
	forms := map[string]func(m *harness.Message, work object){
		"lease id":        func(*harness.Message, object) {},
		"no lease":        func(m *harness.Message, _ object) { m.LeaseID = "" },
		"required leases": func(m *harness.Message, work object) { work["requiredLeases"], m.LeaseID = []string{m.LeaseID}, "" },
	}
	works := map[string]func(q, ns string, n int) object{
		"push": func(q, _ string, n int) object { return pushing(q+"-to", n) },
		"key":  func(_, ns string, n int) object { return object{"kv": ops(in(ns, put("k", float64(n))))} },
		"timer": func(q, _ string, n int) object {
			return object{"timers": ops(object{"op": "schedule", "queue": q + "-to", "timerKey": "k", "txn": "t", "delayMs": 3_600_000 + n, "payload": "e30="})}
		},
	}
	for form, change := range forms {
		for name, work := range works {
			for _, purged := range []int{0, 4} {
				t.Run(fmt.Sprint(form, " ", name, " ", purged), func(t *testing.T) {
					t.Parallel()
					b, q, p := leasedIDs(t, "4", "a", "a", "a", "a")
					purge(t, b, p.Messages[0].PartitionID, purged)
					ns := namespace()
					step := func(n int) object {
						m, w := p.Messages[n], work(q, ns, n)
						change(&m, w)
						return transact(t, b, completing(m, w))
					}
					for n := range 3 {
						requireCommitted(t, step(n))
						for earlier := range n + 1 {
							requireRepeat(t, "ack_rejected", step(earlier))
						}
						require.EqualValues(t, n, b.DB.Committed(t, q, "p", harness.QueueMode))
					}
					requireCommitted(t, step(3))
					if name == "push" {
						require.Equal(t, numbers(0, 4), b.Pop(t, q+"-to", "batch=10").Payloads())
					}
				})
			}
		}
	}
}

func TestRepeatedTransactionWithoutALeaseTakesNoMessageThatWasNotPopped(t *testing.T) {
	t.Parallel()
	b, q, p := leasedIDs(t, "1", "a", "a")
	m := p.Messages[0]
	m.LeaseID = ""
	transaction := completing(m, pushing(q+"-to", 0))
	requireCommitted(t, transact(t, b, transaction))
	requireRepeat(t, "ack_rejected", transact(t, b, transaction))
	require.Equal(t, numbers(1, 2), b.Pop(t, q, "").Payloads())
	requireCommitted(t, transact(t, b, transaction))
	require.Equal(t, 2, storedMessages(t, b, q+"-to"))
}

func TestEqualTransactionsCommitWithOffsetsOrWithNothingButAcks(t *testing.T) {
	t.Parallel()
	b, q, p := leasedIDs(t, "5", "a", "a", "a", "a", "a")
	a := p.Messages[0].Ack("completed")
	b.Commit(t, tx(ack(a)))
	b.Commit(t, tx(ack(a)))
	b.Commit(t, passOn(q+"-to", a))
	require.Contains(t, b.Reject(t, "ack_rejected", passOn(q+"-to", a)).Error, "add its offset")
	b.Commit(t, passOn(q+"-to", at(a, 3)))
	b.Commit(t, passOn(q+"-to", at(a, 4)))
	require.Equal(t, 3, storedMessages(t, b, q+"-to"))
}

func TestConcurrentRepeatsOfATransactionCommitOnce(t *testing.T) {
	t.Parallel()
	b, q, p := leasedIDs(t, "4", "a", "a", "a", "a")
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() { _, _ = b.TryTransact(t.Context(), passOn(q+"-to", p.Messages[0].Ack("completed"))) })
	}
	all.Wait()
	require.Equal(t, 1, storedMessages(t, b, q+"-to"))
	require.EqualValues(t, 0, b.DB.Committed(t, q, "p", harness.QueueMode))
}

func TestRepeatedTransactionWithARequiredWriteSaysThatItHasCommitted(t *testing.T) {
	t.Parallel()
	for name, ids := range map[string][]string{"lease ended": {"a"}, "lease kept": {"a", "b"}, "id recurs": {"a", "a"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q, p := leasedIDs(t, "2", ids...)
			ns := namespace()
			once := func(m harness.Message, value float64) object {
				return transact(t, b, completing(m, object{"kv": ops(in(ns, putIfAbsent("k", value, "required", true)))}))
			}
			requireCommitted(t, once(p.Messages[0], 1))
			repeat := once(p.Messages[0], 1)
			requireRepeat(t, "kv_precondition", repeat)
			require.Equal(t, object{"failedIndex": 1.0, "kvReason": "exists", "value": 1.0}, part(repeat, "failedIndex", "kvReason", "value"))

			// The message of this one still needs its ack.
			b.PushEach(t, q, "other", 1)
			conflict := once(b.PopPartition(t, q, "other", "").Messages[0], 2)
			require.Equal(t, "required kv operation 0 was not applied: exists; transaction rolled back", conflict["error"])
		})
	}
}

func TestTransactionTakesItsAcksInAnyOrder(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 4, "")
	acks := p.Acks("completed")
	b.Commit(t, passOn(q+"-to", acks[1], acks[0], acks[1]))
	response := b.Reject(t, "ack_rejected", passOn(q+"-to", acks[2], acks[1]))
	require.Contains(t, response.Error, "already committed")
	require.EqualValues(t, 1, b.DB.Committed(t, q, "p", harness.QueueMode))
	b.Commit(t, passOn(q+"-to", acks[3], acks[2]))
	require.Equal(t, 2, storedMessages(t, b, q+"-to"))
}

func TestTransactionCommitsNoOutputOfAMessageThatComesAgain(t *testing.T) {
	t.Parallel()
	b, q, p := leased(t, 2, "")
	for _, second := range []string{"completed", "dlq"} {
		response := b.Reject(t, "ack_rejected", passOn(q+"-to", statusesOf(p, "failed", second)...))
		require.Contains(t, response.Error, "will be delivered again")
	}
	b.Commit(t, passOn(q+"-to", p.Acks("failed")...))
	require.Equal(t, 1, storedMessages(t, b, q+"-to"))
	require.Equal(t, numbers(0, 2), b.Pop(t, q, "").Payloads())
}

func TestDeadLetterOfATransactionSurvivesItsBroker(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	b, q := s.Broker, queueName(t)
	b.PushTogether(t, q, "p", 2)
	poison := b.Pop(t, q, "batch=2&leaseSeconds=600").Messages[0].Ack("dlq")
	poison.Error = "poison"
	held := s.Proxy.HoldStatement("log_dlq_head_v3")
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = b.TryTransact(t.Context(), passOn(q+"-to", poison))
	}()
	<-held.Caught
	b.Reject(t, "ack_rejected", passOn(q+"-to", poison))
	b.Kill()
	<-done
	b.Restart(t)
	require.Equal(t, numbers(1, 2), popUntil(t, b, harness.PopPath(q, "")).Payloads())
	dead := b.DLQ(t, q, "")
	require.Equal(t, numbers(0, 1), deadPayloads(dead))
	require.Equal(t, "poison", dead[0].ErrorMessage)
	require.Equal(t, 1, storedMessages(t, b, q+"-to"))
}
