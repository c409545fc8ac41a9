package e2e_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// parked is a long poll in progress.
type parked struct {
	done  chan struct{}
	began time.Time
	took  time.Duration
	p     harness.Popped
	err   error
}

// park starts a long poll.
func park(ctx context.Context, b *harness.Broker, path string) *parked {
	w := &parked{done: make(chan struct{}), began: time.Now()}
	go func() {
		defer close(w.done)
		w.p, w.err = b.TryPop(ctx, path)
		w.took = time.Since(w.began)
	}()
	return w
}

// requireParked requires that the poll gets no response for the given time, which also lets it
// reach the broker.
func (w *parked) requireParked(t *testing.T, while time.Duration) {
	t.Helper()
	select {
	case <-w.done:
		require.Fail(t, "returned too early", "%v %s", w.err, w.p.Response)
	case <-time.After(while):
	}
}

// wait waits for the poll's response.
func (w *parked) wait(t *testing.T) harness.Popped {
	t.Helper()
	<-w.done
	require.NoError(t, w.err)
	return w.p
}

// awaitParked waits until the brokers have n waiting pops in all.
func awaitParked(t *testing.T, b *harness.Broker, n int) {
	t.Helper()
	harness.Eventually(t, time.Minute, fmt.Sprint(n, " pops wait"), func() bool {
		var waiting float64
		for _, one := range b.Each {
			waiting += one.Metric(t, "queen_pop_parked")
		}
		return waiting == float64(n)
	})
}

// awaitRegistered waits until a poll has registered its group. Only messages pushed after that are
// new to the group.
func awaitRegistered(t *testing.T, b *harness.Broker, queue, group string) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the group is registered", func() bool {
		return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT 1 FROM queen.consumer_groups_metadata m
			JOIN queen.queues q ON q.id = m.queue_id WHERE q.name = $1 AND m.consumer_group = $2)`, queue, group)
	})
}

// TestLongPollIsWoken uses a broker whose parked pops poll only every 30 s, so an earlier response
// proves that the pop was woken.
func TestLongPollIsWoken(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, slowPolling...)
	const wait = "wait=true&timeout=45000"
	soon := func(t *testing.T, w *parked, want ...string) {
		t.Helper()
		require.Equal(t, want, w.wait(t).Payloads())
		require.Less(t, w.took, 20*time.Second, "the pop was not woken")
	}
	for route, path := range map[string]func(q string) string{
		"wildcard":  func(q string) string { return harness.PopPath(q, wait) },
		"group":     func(q string) string { return harness.PopPath(q, wait+"&consumerGroup=g&subscriptionMode=new") },
		"partition": func(q string) string { return harness.PopPartitionPath(q, "p", wait) },
		"discovery": func(q string) string { return "/api/v1/pop?" + wait + "&namespace=" + q },
	} {
		for by, write := range map[string]func(t *testing.T, item harness.Item){
			"a push":        func(t *testing.T, item harness.Item) { b.PushQueued(t, item) },
			"a transaction": func(t *testing.T, item harness.Item) { b.Commit(t, tx(push(item))) },
		} {
			t.Run("by "+by+", "+route, func(t *testing.T) {
				t.Parallel()
				q := queueName(t)
				w := park(t.Context(), b, path(q))
				if route == "group" {
					awaitRegistered(t, b, q, "g")
				}
				w.requireParked(t, 500*time.Millisecond)
				write(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
				soon(t, w, "1")
			})
		}
	}
	for status, next := range map[string]string{"completed": "1", "dlq": "1", "failed": "0", "retry": "0"} {
		release := map[string]func(t *testing.T, m harness.Message){
			"an ack": func(t *testing.T, m harness.Message) { b.AckOK(t, "", m.Ack(status)) },
			"a transactional ack": func(t *testing.T, m harness.Message) {
				b.Commit(t, tx(ack(m.Ack(status))))
			},
		}
		for name, end := range release {
			t.Run("by "+name+", "+status, func(t *testing.T) {
				t.Parallel()
				q := queueName(t)
				b.PushEach(t, q, "", 2)
				held := b.Pop(t, q, "batch=1")
				w := park(t.Context(), b, harness.PopPath(q, wait+"&batch=1"))
				w.requireParked(t, 500*time.Millisecond)
				end(t, held.Messages[0])
				soon(t, w, next)
			})
		}
	}
	t.Run("by a push beside a leased partition", func(t *testing.T) {
		t.Parallel()
		q := queueName(t)
		b.PushEach(t, q, "held", 1)
		require.Len(t, b.Pop(t, q, "").Messages, 1)
		w := park(t.Context(), b, harness.PopPath(q, wait))
		w.requireParked(t, 500*time.Millisecond)
		b.PushQueued(t, harness.Item{Queue: q, Partition: "free", Payload: 1})
		soon(t, w, "1")
	})
}

func TestParkedPopPollsAgainWithoutAWake(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 1)
	b.Pop(t, q, "")
	w := park(t.Context(), b, harness.PopPath(q, "wait=true&timeout=40000"))
	w.requireParked(t, 1200*time.Millisecond)
	b.DB.ExpireLeases(t, q) // the broker is not notified
	require.Equal(t, numbers(0, 1), w.wait(t).Payloads())
	require.Less(t, w.took, 20*time.Second)
}

func TestLongPollTimeoutDefaultsFromTheEnvironment(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "DEFAULT_TIMEOUT=700", "POP_DEFAULT_TIMEOUT_MS=3600000") // the client would give up before the second
	w := park(t.Context(), b, harness.PopPath(queueName(t), "wait=true"))
	w.wait(t).RequireEmpty(t)
	require.GreaterOrEqual(t, w.took, 500*time.Millisecond)
}

func TestLongPollFirstContactKeepsItsPlace(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 2)
	w := park(t.Context(), b, harness.PopPath(q, "wait=true&timeout=30000&consumerGroup=g&subscriptionMode=new"))
	awaitRegistered(t, b, q, "g")
	w.requireParked(t, 500*time.Millisecond)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "born-later", Payload: "new"})
	require.Equal(t, []string{`"new"`}, w.wait(t).Payloads())
}

func TestDisconnectedLongPollLeasesNothing(t *testing.T) {
	t.Parallel()
	b, q := harness.Start(t), queueName(t)
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=g"))
	ctx, hangUp := context.WithCancel(t.Context())
	var polls []*parked
	for range 5 {
		polls = append(polls, park(ctx, b, harness.PopPath(q, "wait=true&timeout=600000&consumerGroup=g")))
	}
	awaitParked(t, b, len(polls))
	hangUp()
	for _, w := range polls {
		<-w.done
		require.ErrorIs(t, w.err, context.Canceled)
	}
	awaitParked(t, b, 0)
	b.PushEach(t, q, "", 1)
	p := b.Pop(t, q, "wait=true&timeout=50000&consumerGroup=g")
	require.Equal(t, numbers(0, 1), p.Payloads())
	require.Equal(t, 1, p.Messages[0].DeliveryAttempt, "it was not leased before")
}

func TestManyLongPollsShareThePushes(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const n = 20
	polls := make([]*parked, n)
	for i := range polls {
		polls[i] = park(t.Context(), b, harness.PopPath(q, "wait=true&timeout=40000&batch=1"))
	}
	polls[0].requireParked(t, 500*time.Millisecond)
	for i := range n {
		b.PushQueued(t, harness.Item{Queue: q, Partition: fmt.Sprint(i), Payload: i})
	}
	var got []string
	for _, w := range polls {
		got = append(got, w.wait(t).Payloads()...)
		require.Less(t, w.took, 30*time.Second)
	}
	require.ElementsMatch(t, numbers(0, n), got)
}

func TestParkedPollsHoldNoConnection(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "DB_POOL_SIZE=4")
	q := queueName(t)
	ctx, hangUp := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for i := range 60 {
		wg.Go(func() {
			_, _ = b.TryPop(ctx, harness.PopPath(fmt.Sprintf("%s-%d", q, i), "wait=true&timeout=50000"))
		})
	}
	defer wg.Wait()
	defer hangUp()
	for i := range 30 {
		b.PushEach(t, q+"-busy", fmt.Sprint(i), 1)
	}
	require.Len(t, drain(t, b, harness.PopPath(q+"-busy", "partitions=0")), 30)
}

func TestGracefulStopWakesParkedPollsAndKeepsLeases(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	q := queueName(t)
	b.PushEach(t, q, "", 3)
	held := b.Pop(t, q, "batch=1&leaseSeconds=600")
	var polls []*parked
	for _, path := range []string{
		harness.PopPath(q+"-idle", "wait=true&timeout=50000"), harness.PopPartitionPath(q+"-idle", "p", "wait=true&timeout=50000"),
		"/api/v1/pop?wait=true&timeout=50000&namespace=" + q + "-idle",
	} {
		polls = append(polls, park(t.Context(), b, path))
	}
	awaitParked(t, b, len(polls))
	b.Terminate(t)
	for _, w := range polls {
		w.wait(t).RequireEmpty(t)
		require.Less(t, w.took, 40*time.Second)
	}
	b.Restart(t)
	b.RequireNone(t, harness.PopPath(q, ""))
	b.AckOK(t, "", held.Acks("completed")...)
	require.Equal(t, numbers(1, 3), b.Pop(t, q, "wait=true&timeout=50000&batch=1000").Payloads(), "it does not wait to fill the batch")
}
