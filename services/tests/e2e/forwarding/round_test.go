package forwarding_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A test cannot know when the pop has begun to wait at the preferred broker, so it tries several messages.
func TestAForwardedPushAndAForwardedPopShareACommit(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	q := c.queue(t, noDedup)
	for n := 0; ; n++ {
		response := c.startPop(t.Context(), q, wait)
		time.Sleep(time.Duration(n+1) * 100 * time.Millisecond)
		c.push(t, q, n, n+1)
		popped := response(t)
		require.Equal(t, numbers(n, n+1), popped.Payloads())
		if harness.Value[bool](t, c.entry.DB, `SELECT EXISTS (SELECT FROM queen.log_consumers AS c JOIN queen.log_segments AS s ON s.xmin = c.xmin)`) {
			return
		}
		require.Less(t, n, 20, "no lease was written by the commit that stored its message")
		c.entry.AckOK(t, "g", popped.Acks("completed")...)
	}
}

// startWaitingPop returns once the pop waits at the preferred broker without an open call. Its group has completed message 0.
func (c *cluster) startWaitingPop(ctx context.Context, t *testing.T) (q string, response func(*testing.T) harness.Popped) {
	t.Helper()
	q = c.queue(t, `{}`)
	c.push(t, q, 0, 1)
	c.complete(t, q, c.pop(t, q, wait), 0, 1)
	answered := c.preferred.Received(t, claim)
	response = c.startPop(ctx, q, wait)
	harness.Eventually(t, timeout, "the claim is answered", func() bool { return c.preferred.Received(t, claim) > answered })
	return q, response
}

func TestAnInterruptedRoundLeavesNoLeaseOfAWaitingPop(t *testing.T) {
	t.Parallel()
	eachInterruption(t, func(t *testing.T, c *cluster, interrupt func(string, func()) func()) {
		q, response := c.startWaitingPop(t.Context(), t)
		var pushed func(*testing.T) []harness.PushResult
		resume := interrupt(claimSQL, func() {
			pushed = background(func() ([]harness.PushResult, error) { return c.entry.TryPush(t.Context(), items(q, 1, 2)...) })
		})
		require.Equal(t, "queued", pushed(t)[0].Status)
		popped := response(t)
		resume()
		c.complete(t, q, popped, 1, 2) // the repeated returns of the lost lease have left this one alone
	})
}

func TestAnInterruptedRoundLeavesNoLeaseOfAPopThatHasEnded(t *testing.T) {
	t.Parallel()
	for _, f := range []failure{frozen, databaseStalled} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c := start(t, harness.Setup{})
			ctx, leave := context.WithCancel(t.Context())
			defer leave()
			q, _ := c.startWaitingPop(ctx, t)
			leased := func() bool { return c.entry.DB.Cursor(t, q, "p", "g").Worker != nil }
			held := c.preferred.database.HoldResponse(claimSQL)
			defer held.Release()
			// This push is not forwarded, so the link has no call that could notice the failure.
			background(func() ([]harness.PushResult, error) { return c.preferred.TryPush(t.Context(), items(q, 1, 2)...) })
			await(t, "the round has begun", held.Caught)
			harness.Eventually(t, timeout, "the round has committed", leased)
			f.begin(t, c)
			leave()
			harness.Eventually(t, timeout, "the lease is handed back", func() bool { return !leased() })
			c.complete(t, q, c.startPop(t.Context(), q, wait)(t), 1, 2)
			held.Release()
			c.heal(t)
		})
	}
}
