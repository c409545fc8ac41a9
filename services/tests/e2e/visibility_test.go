package e2e_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// createdAt returns the commit time of a message.
func createdAt(t *testing.T, m harness.Message) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, m.CreatedAt)
	require.NoError(t, err)
	return at
}

// popUntil polls without waiting until something is delivered.
func popUntil(t *testing.T, b *harness.Broker, path string) harness.Popped {
	t.Helper()
	var p harness.Popped
	harness.Eventually(t, 20*time.Second, "delivery from "+path, func() bool {
		var err error
		p, err = b.TryPop(t.Context(), path)
		require.NoError(t, err)
		return p.Status == http.StatusOK
	})
	return p
}

func TestDelayedProcessingHidesYoungMessages(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]func(q string) string{
		"wildcard":  func(q string) string { return harness.PopPath(q, "wait=false") },
		"partition": func(q string) string { return harness.PopPartitionPath(q, "Default", "wait=false") },
		"discovery": func(q string) string { return "/api/v1/pop?namespace=" + q },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, `{"delayedProcessing":2,"namespace":"`+q+`"}`)
			b.PushEach(t, q, "", 1)
			p, err := b.TryPop(t.Context(), path(q))
			require.NoError(t, err)
			if p.Status == http.StatusNoContent { // after a stall, the message is old enough already
				require.Equal(t, int64(-1), cursorOr(b.DB.Cursor(t, q, "Default", harness.QueueMode), -1), "hidden is not consumed")
				p = popUntil(t, b, path(q))
			}
			require.Len(t, p.Messages, 1)
			require.GreaterOrEqual(t, time.Since(createdAt(t, p.Messages[0])), 2*time.Second)
		})
	}
}

func cursorOr(c *harness.Cursor, absent int64) int64 {
	if c == nil {
		return absent
	}
	return c.Committed
}

func TestDelayWakesALongPoll(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"delayedProcessing":1}`)
	b.PushEach(t, q, "", 1)
	p := b.Pop(t, q, "wait=true&timeout=20000")
	require.Len(t, p.Messages, 1)
	require.GreaterOrEqual(t, time.Since(createdAt(t, p.Messages[0])), time.Second)
}

func TestVisibilityOptionsApplyToStoredMessages(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 2)
	for _, option := range []string{"delayedProcessing", "windowBuffer"} {
		group := "consumerGroup=" + option
		b.Configure(t, q, `{"`+option+`":3600}`)
		b.RequireNone(t, harness.PopPath(q, group))
		b.RequireNone(t, harness.PopPartitionPath(q, "Default", group))
		b.Configure(t, q, `{}`)
		require.Equal(t, numbers(0, 2), b.Pop(t, q, group).Payloads(), option)
	}
}

func TestWindowBufferDeliversAPartitionThatIsWrittenSteadily(t *testing.T) {
	t.Parallel()
	for name, route := range popRoutes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, fmt.Sprintf(`{"windowBuffer":1,"namespace":%q}`, q))
			b.PushEach(t, q, "0", 1)
			var got [2]harness.Popped
			var pops errgroup.Group
			var pending atomic.Int32
			for i, query := range []string{"consumerGroup=polls&autoAck=true", "consumerGroup=waits&wait=true&timeout=30000"} {
				pending.Add(1)
				pops.Go(func() (err error) {
					defer pending.Add(-1)
					for err == nil && got[i].Status != http.StatusOK {
						got[i], err = b.TryPop(t.Context(), route(q, 0, "batch=1000&"+query))
						time.Sleep(50 * time.Millisecond) // a client's polling interval
					}
					return err
				})
			}
			pushed := 1
			harness.Eventually(t, 20*time.Second, "delivery beside the writes", func() bool {
				b.PushQueued(t, harness.Item{Queue: q, Partition: "0", Payload: pushed})
				pushed++
				return pending.Load() == 0
			})
			require.NoError(t, pops.Wait())
			for _, p := range got {
				require.Equal(t, numbers(0, len(p.Messages)), p.Payloads())
			}
		})
	}
}

func TestMinPopWaitTimeWaitsForAFullBatch(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"minPopWaitTime":50000}`)
	b.PushEach(t, q, "", 1)

	w := park(t.Context(), b, harness.PopPath(q, "batch=3&wait=true&timeout=55000"))
	for i := 1; i < 3; i++ {
		w.requireParked(t, 300*time.Millisecond)
		b.PushQueued(t, harness.Item{Queue: q, Payload: i})
	}
	require.Equal(t, numbers(0, 3), w.wait(t).Payloads())
	require.Less(t, w.took, 50*time.Second, "ends when the batch is full, not with the window")
}
