package e2e_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestBrokerMayEndAtAnyMoment repeatedly stops a broker under load. It checks that no acknowledged
// push is lost, no committed ack is undone, nothing is stored twice and the order holds.
func TestBrokerMayEndAtAnyMoment(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(t *testing.T, b *harness.Broker){
		"killed":        func(_ *testing.T, b *harness.Broker) { b.Kill() },
		"asked to stop": func(t *testing.T, b *harness.Broker) { b.Terminate(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartOne(t)
			rng, _ := harness.Seeded(t)
			x := startLoad(t, b, queueName(t), rng, loadOptions{pushers: longtest.Pick(2, 6), readers: longtest.Pick(4, 6), pushSize: 8, popStyle: defaultPopStyle(), limit: 110 * time.Second})
			for range longtest.Pick(2, 5) {
				x.advance(longtest.Pick(20, 50), progressLimit)
				select { // a random moment is what the test needs
				case <-t.Context().Done():
				case <-time.After(time.Duration(rng.IntN(300)) * time.Millisecond):
				}
				end(t, b)
				b.Restart(t)
			}
			x.finish()
		})
	}
}

// The broker is killed immediately after each ack, and the next pop must continue after the acked
// batch.
func TestCommittedAckOutlivesAKill(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	q := queueName(t)
	want := b.PushEach(t, q, "p", 12)
	for round := range 4 {
		p := b.Pop(t, q, "batch=3")
		require.Equal(t, want[3*round:3*round+3], p.IDs())
		b.AckOK(t, "", p.Acks("completed")...)
		b.Kill()
		b.Restart(t)
	}
	b.RequireNone(t, harness.PopPath(q, ""))
}

// Both effects of dead-lettering must survive a kill: the dead letter and the cursor move.
func TestDeadLetterOutlivesAKill(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	q := queueName(t)
	b.PushEach(t, q, "p", 2)
	p := b.Pop(t, q, "batch=2")
	require.True(t, b.AckOK(t, "", p.Messages[0].Ack("dlq"))[0].DLQ)
	b.Kill()
	b.Restart(t)
	require.Equal(t, []string{"0"}, deadPayloads(b.DLQ(t, q, "")))
	require.Equal(t, numbers(1, 2), b.Pop(t, q, "").Payloads())
}

// The broker is killed while pushes are in flight, and the test resends them as a client would.
func TestPushWithoutAResponseMayBeSentAgain(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	q := queueName(t)
	const n = 30
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			_, _ = b.TryPush(t.Context(), harness.Item{Queue: q, Partition: fmt.Sprint(i % 3), TransactionID: fmt.Sprint(i), Payload: i})
		})
	}
	b.Kill()
	wg.Wait()
	b.Restart(t)
	for i := range n {
		r := b.Push(t, harness.Item{Queue: q, Partition: fmt.Sprint(i % 3), TransactionID: fmt.Sprint(i), Payload: i})[0]
		require.Contains(t, []string{"queued", "duplicate"}, r.Status)
	}
	require.Len(t, drain(t, b, harness.PopPath(q, "batch=1000&partitions=0")), n)
}
