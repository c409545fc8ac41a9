package webhooks_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// requireRate checks requests of which none could begin before since. Later windows get an allowance,
// because requests arrive together after a stall of the receiver.
func requireRate(t *testing.T, got []harness.Delivery, since time.Time, rate float64) {
	t.Helper()
	for i, d := range got {
		require.LessOrEqual(t, float64(i), rate*d.Began.Sub(since).Seconds()+1, "request %d", i)
		for j, earlier := range got[:i] {
			require.LessOrEqual(t, float64(i-j), rate*(d.Began.Sub(earlier.Began)+takesEffect).Seconds(), "requests %d to %d", j, i)
		}
	}
}

func failFirstAttempts(d harness.Delivery) harness.Reply {
	if d.Attempt == 1 {
		return harness.Reply{Status: 500}
	}
	return harness.Reply{}
}

func TestRaisedRateAppliesAtOnce(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, `"ratePerSecond":0.002`, nil)
	h.fill(t, 3, 1)
	h.Await(t, 1)
	h.put(t, `"ratePerSecond":0.002,"concurrency":5`)
	h.requireOnly(t, 1)
	h.put(t, `"ratePerSecond":100`)
	h.AwaitInOrder(t, 3)
}

// Every first attempt fails, so the rate must include retries.
func TestRateHoldsWithThreeBrokers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	h := newHook(t, c.brokers[0].Client, `"ratePerSecond":20,`+quickRetries, failFirstAttempts)
	since := time.Now()
	for _, b := range c.brokers {
		h.client = b.Client
		h.fill(t, 8, 2)
	}
	h.Await(t, 40)
	c.stop(t, h).Restart(t)
	h.Await(t, 70)
	c.crash(t, h)
	h.AwaitInOrder(t, 48)
	requireRate(t, h.Deliveries(), since, 20)
}

func TestNextBrokerContinuesTheWait(t *testing.T) {
	t.Parallel()
	for members, reply := range map[string]harness.Reply{`"ratePerSecond":0.01`: {Status: 500}, `"concurrency":1`: retryAfter(429, "60")} {
		t.Run(members, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, 2)
			h := newHook(t, c.brokers[0].Client, members, inTurn(reply))
			h.fill(t, 3, 1)
			h.awaitState(t, "failing")
			for _, end := range []func(*testing.T, *hook) *member{c.crash, c.stop} {
				b := end(t, h)
				h.awaitMove(t, b)
				b.Restart(t)
				time.Sleep(takesEffect)
				if got := h.Deliveries(); len(got) > 1 {
					require.GreaterOrEqual(t, got[1].Began.Sub(got[0].Ended), time.Minute)
				}
			}
			require.NotNil(t, h.status(t).LastError)
		})
	}
}

func TestConcurrencyHoldsWithThreeBrokers(t *testing.T) {
	t.Parallel()
	c, respond := startCluster(t, 3), make(chan struct{})
	h := newHook(t, c.brokers[0].Client, `"concurrency":4,`+noRetry, always(harness.Reply{Until: respond, Delay: time.Millisecond}))
	h.fill(t, 20, 5)
	h.requireOnly(t, 4)
	h.awaitStatus(t, "a read shows the requests", func(s hookStatus) bool { return s.InFlight == 4 })
	c.stop(t, h)
	h.requireOnly(t, 8)
	close(respond)
	h.AwaitInOrder(t, 100)
	require.Equal(t, 4, h.Peak())
}

func TestHangingPartitionsLeaveTheLastRequestToTheOthers(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, noRetry, inTurn(slices.Repeat([]harness.Reply{{Delay: time.Hour}}, 15)...))
	h.fill(t, 40, 10)
	h.AwaitInOrder(t, 250)
	require.Equal(t, 16, h.Peak())
}

// The broker has far fewer database connections than requests.
func TestHighConcurrencyIsReached(t *testing.T) {
	t.Parallel()
	n, respond := longtest.Pick(200, 1000), make(chan struct{})
	h := newHook(t, harness.Shared(t).Client, fmt.Sprintf(`"concurrency":%d,%s`, n, noRetry), always(harness.Reply{Until: respond}))
	h.fill(t, n+10, 2)
	h.requireOnly(t, n)
	close(respond)
	h.AwaitInOrder(t, 2*(n+10))
	require.Equal(t, n, h.Peak())
}

func TestLongPartitionDoesNotHoldUpTheOthers(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, `"concurrency":1`, always(harness.Reply{Delay: 50 * time.Millisecond}))
	h.fill(t, 3, 2000) // each takes longer than the timeout
	harness.Eventually(t, timeout, "every partition has a request", func() bool {
		return len(slices.DeleteFunc(h.Deliveries(), func(d harness.Delivery) bool { return d.Offset > 0 })) == 3
	})
}

func TestTheLimitsOfTheGroupApplyToItsWebhook(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, quickRetries, failFirstAttempts)
	limits := h.groupPath() + "/limits"
	require.Equal(t, 200, h.client.Put(t, limits, `{"partitionRatePerSecond":0.001,"partitionBurst":4}`).Status)
	h.fill(t, 2, 5)
	h.Await(t, 8)
	h.requireOnly(t, 8)

	since := time.Now()
	require.Equal(t, 200, h.client.Put(t, limits, `{"ratePerSecond":10,"burst":1}`).Status)
	h.AwaitInOrder(t, 10)
	requireRate(t, h.Deliveries()[8:], since, 10)
}
