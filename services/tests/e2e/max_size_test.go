package e2e_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// boundWait is longer than any statistics that maxSize may use are old.
const boundWait = 20 * time.Second

func pushStatus(t *testing.T, c *harness.Client, queue string) int {
	t.Helper()
	return c.Post(t, "/api/v1/push", mustJSON(t, members{"items": []harness.Item{{Queue: queue, Partition: "probe", Payload: 1}}})).Status
}

// What a bound makes of a queue.
const (
	queueIsFull  = true
	queueHasRoom = false
)

// bound sets maxSize and waits until every broker applies it, which a broker does not while its
// reads are slow. The probe stores nothing, because its ack rolls the transaction back.
func bound(t *testing.T, b *harness.Broker, queue string, size int, full bool) {
	t.Helper()
	probe := mustJSON(t, tx(push(harness.Item{Queue: queue, Payload: 1}), ack(harness.Ack{TransactionID: "none", PartitionID: uuid.NewString()})))
	for _, each := range b.Each {
		each.Configure(t, queue, fmt.Sprintf(`{"maxSize":%d}`, size))
	}
	for _, each := range b.Each {
		harness.Eventually(t, boundWait, "the broker applies maxSize", func() bool {
			return full == (each.Post(t, "/api/v1/transaction", probe).Status == http.StatusTooManyRequests)
		})
	}
}

func requireFull(t *testing.T, a harness.Response, queue string) {
	t.Helper()
	require.Equal(t, http.StatusTooManyRequests, a.Status, a)
	require.Regexp(t, `^[1-8]$`, a.Header.Get("Retry-After"))
	require.Equal(t, "queue_full", a.Object(t)["error"])
	require.Contains(t, a.Object(t)["detail"], queue)
}

// No maintainer runs in these tests, so there are no stored statistics.
func TestAFullQueueRejectsPushesUntilItDrains(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	bound(t, b, q, 5, queueHasRoom)
	b.PushTogether(t, q, "p", 6)
	harness.Eventually(t, boundWait, "a queue without groups fills", func() bool { return pushStatus(t, b.Client, q) == http.StatusTooManyRequests })

	slow := b.PopPartition(t, q, "p", "consumerGroup=slow&batch=1")
	b.PopPartition(t, q, "p", "consumerGroup=fast&batch=100&autoAck=true")
	bound(t, b, q, 6, queueIsFull)
	a := b.Post(t, "/api/v1/push", mustJSON(t, members{"items": []harness.Item{{Queue: q + "-other", Payload: 1}, {Queue: q, Payload: 2}}}))
	requireFull(t, a, q)
	require.Equal(t, "queue_full", a.Object(t)["code"])
	require.False(t, b.DB.HasQueue(t, q+"-other"), "no item of the request is stored")

	b.AckOK(t, "slow", slow.Acks("completed")...)
	for _, partition := range []string{"p", "probe"} {
		b.PopPartition(t, q, partition, "consumerGroup=slow&batch=10000&autoAck=true")
	}
	harness.Eventually(t, boundWait, "the drained queue accepts", func() bool { return pushStatus(t, b.Client, q) == http.StatusCreated })
}

func TestMaxSizeBoundsTransactionsExceptForTheQueuesOwnConsumers(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 2)
	b.PushTogether(t, q+"-source", "p", 1)
	bound(t, b, q, 3, queueHasRoom)
	b.Commit(t, tx(push(harness.Item{Queue: q, Payload: "below the bound"})))
	bound(t, b, q, 2, queueIsFull)

	forward := push(harness.Item{Queue: q, Payload: 1})
	source := b.PopPartition(t, q+"-source", "p", "").Messages[0].Ack("completed")
	a := b.Post(t, "/api/v1/transaction", mustJSON(t, tx(ack(source), forward)))
	requireFull(t, a, q)
	require.Equal(t, "queue_full", a.Object(t)["reason"])
	require.EqualValues(t, -1, b.DB.Cursor(t, q+"-source", "p", harness.QueueMode).Committed, "the ack is not applied")

	// The rejection stands while the broker cannot read in time which queue the ack belongs to.
	own := mustJSON(t, tx(ack(b.PopPartition(t, q, "p", "batch=1").Messages[0].Ack("completed")), forward))
	harness.Eventually(t, boundWait, "the queue's own consumer is exempt", func() bool {
		a = b.Post(t, "/api/v1/transaction", own)
		return a.Status != http.StatusTooManyRequests
	})
	require.Equal(t, true, a.Object(t)["success"], a)
}

func TestMaxSizeBoundsStreamSinks(t *testing.T) {
	t.Parallel()
	s := newStream(t, harness.Shared(t), 2)
	s.commit(t, members{"push_items": s.emit("a")})
	bound(t, s.b, s.sink, 1, queueIsFull)
	work := members{"state_ops": []members{upsertOp("n", 1)}, "push_items": s.emit("b"), "ack": ackOf(s.pop(t, "2").Messages, 2)}
	requireFull(t, s.b.Post(t, cyclePath, s.body(t, work)), s.sink)
	require.Empty(t, s.state(t, nil))

	bound(t, s.b, s.sink, 2, queueHasRoom)
	s.commit(t, work)
}

func TestMaxSizeKeepsTenantsApartAndRejectsNothingAccepted(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Sweepers: 1, Env: harness.TenancyByClaim()})
	a, other := s.WithToken(harness.DefaultTenant), s.WithToken("bbbbbbbb-0000-4000-8000-000000000002")
	stored := func() int {
		return harness.Value[int](t, s.DB, `SELECT sum(last_offset + 1) FROM queen.log_partitions p
			JOIN queen.queues q ON q.id = p.queue_id WHERE q.tenant_id = $1`, harness.DefaultTenant)
	}
	ids := a.PushTogether(t, "q", "p", 3)
	a.AckOK(t, "", a.PopPartition(t, "q", "p", "batch=1").Acks("dlq")...)
	other.PushTogether(t, "q", "p", 3)

	holdPushes(t, a, true)
	pushBuffered(t, a, "q", "p", 3, 5)
	a.Configure(t, "q", `{"maxSize":2}`)
	duplicate := mustJSON(t, members{"items": []harness.Item{{Queue: "q", Partition: "p", TransactionID: ids[0], Payload: 1}}})
	harness.Eventually(t, boundWait, "the spool does not take what the queue would reject", func() bool {
		return a.Post(t, "/api/v1/push", duplicate).Status == http.StatusTooManyRequests
	})
	holdPushes(t, a, false)
	awaitDrained(t, a, dir)
	require.Equal(t, 5, stored(), "the drain")
	require.Equal(t, http.StatusCreated, pushStatus(t, other, "q"))

	redriven := a.Post(t, "/api/v1/dlq/redrive", `{"queue":"q"}`)
	require.Equal(t, 6, stored(), redriven)

	timer := a.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"q","timerKey":"k","delayMs":0,"txn":"k","payload":"MQ=="}]}`)
	require.Equal(t, http.StatusOK, timer.Status, timer)
	harness.Eventually(t, boundWait, "the timer fires", func() bool { return stored() == 7 })
	s.Client = a
	require.EqualValues(t, 1, s.Metric(t, "queen_queue_full_rejections_total"))
}
