package e2e_test

import (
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
	held := s.Proxy.HoldStatement("log_dlq_head_v2")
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
