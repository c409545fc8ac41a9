package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// waitingPaths returns a long poll of group g on each route, for partition p of a queue that is
// alone in its namespace. The timeout is shorter than the first interval of slowPolling.
func waitingPaths(q string) []string {
	const wait = "consumerGroup=g&wait=true&timeout=15000"
	return []string{harness.PopPath(q, wait), harness.PopPartitionPath(q, "p", wait), "/api/v1/pop?" + wait + "&namespace=" + q}
}

// retryIn gives a message back with a delay, and returns the earliest time at which it may return.
func retryIn(t *testing.T, b *harness.Broker, p harness.Popped, delay time.Duration) time.Time {
	t.Helper()
	due, a := time.Now().Add(delay), p.Acks("retry")[0]
	response := b.Post(t, "/api/v1/ack", fmt.Sprintf(`{"consumerGroup":"g","transactionId":%q,"partitionId":%q,"leaseId":%q,"status":"retry","delayMs":%d}`,
		a.TransactionID, a.PartitionID, a.LeaseID, delay.Milliseconds()))
	require.Contains(t, string(response.Body), `"success":true`)
	return due
}

// The parked pops do not poll, so only a hint or a timer can serve them before their timeout.
func TestAHeldPartitionReachesAPopOnAnotherBrokerWithoutPolling(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 2, slowPolling...)
	one, other := m.brokers[0], m.brokers[1]
	const hold = 300 * time.Millisecond
	for route := range 3 {
		t.Run(fmt.Sprint("route ", route), func(t *testing.T) {
			t.Parallel()
			q := fmt.Sprint("held", route)
			path, group := waitingPaths(q)[route], "/api/v1/consumer-groups/g/queues/"+q
			one.Configure(t, q, fmt.Sprintf(`{"namespace":%q}`, q))
			one.Pop(t, q, "consumerGroup=g").RequireEmpty(t)
			one.PushEach(t, q, "p", 1)
			p := one.Pop(t, q, "consumerGroup=g")
			served := func(w *parked, due time.Time) {
				t.Helper()
				p = w.wait(t)
				require.Equal(t, numbers(0, 1), p.Payloads())
				require.False(t, time.Now().Before(due), "not before its time")
			}

			w := park(t.Context(), other, path)
			w.requireParked(t, 50*time.Millisecond)
			served(w, retryIn(t, one, p, hold))
			for _, scope := range []string{group, group + "/partitions/p"} {
				postOK(t, one, scope+"/pause", "")
				retryIn(t, one, p, 0)
				w = park(t.Context(), other, path)
				w.requireParked(t, 50*time.Millisecond)
				postOK(t, one, scope+"/resume", "")
				served(w, time.Time{})

				until := pauseBriefly(t, one, scope+"/pause", func(at time.Time) any { return at.Format(time.RFC3339Nano) })
				retryIn(t, one, p, 0)
				served(park(t.Context(), other, path), until)
			}
		})
	}
}

func claimsOf(t *testing.T, b *harness.Broker) (n float64) {
	t.Helper()
	for _, m := range harness.Families(t, b.Client)["queen_pop_claims_total"].GetMetric() {
		n += m.GetCounter().GetValue()
	}
	return n
}

func TestABrokerThatMissedTheAckClaimsAWaitingPartitionOnlyWhenItIsDue(t *testing.T) {
	t.Parallel()
	first := harness.StartOne(t)
	var due []time.Time
	for route := range 3 {
		q := fmt.Sprint("held", route)
		first.Configure(t, q, fmt.Sprintf(`{"namespace":%q}`, q))
		first.Pop(t, q, "consumerGroup=g").RequireEmpty(t)
		first.PushEach(t, q, "p", 1)
		due = append(due, retryIn(t, first, first.Pop(t, q, "consumerGroup=g"), 4*time.Second))
	}
	later := first.Sibling(t)
	var pops []*parked
	for route := range due {
		pops = append(pops, park(t.Context(), later, waitingPaths(fmt.Sprint("held", route))[route]))
	}
	for route, w := range pops {
		require.Equal(t, numbers(0, 1), w.wait(t).Payloads())
		require.False(t, w.began.Add(w.took).Before(due[route]), "not before its time")
	}
	claims := claimsOf(t, later)
	require.GreaterOrEqual(t, claims, 3.0)
	require.LessOrEqual(t, claims, 12.0, "each pop claims when it arrives and when it is due, and a wake-up may come twice")
}

func TestPushesToAPausedGroupCauseNoClaimEach(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	const q, pushes = "held", 40
	b.Pop(t, q, "consumerGroup=g").RequireEmpty(t)
	postOK(t, b, "/api/v1/consumer-groups/g/queues/held/pause", "")
	b.PushEach(t, q, "p", 1)
	queue, partition := park(t.Context(), b, waitingPaths(q)[0]), park(t.Context(), b, waitingPaths(q)[1])
	harness.Eventually(t, time.Minute, "the partition was probed twice", func() bool {
		n := 0.0
		for _, m := range harness.Families(t, b.Client)["queen_pop_rechecks_total"].GetMetric() {
			n += m.GetCounter().GetValue()
		}
		return n >= 2
	})
	before := claimsOf(t, b)
	b.PushEach(t, q, "p", pushes)
	queue.requireParked(t, 200*time.Millisecond)
	require.LessOrEqual(t, claimsOf(t, b)-before, 3.0)

	postOK(t, b, "/api/v1/consumer-groups/g/queues/held/resume", "")
	select {
	case <-queue.done:
		require.NotEmpty(t, queue.wait(t).Payloads())
	case <-partition.done:
		require.NotEmpty(t, partition.wait(t).Payloads())
	}
}
