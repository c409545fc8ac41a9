package forwarding_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/audit"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// failure is something that happens to the preferred broker. cluster.heal ends it.
type failure struct {
	name  string
	begin func(*testing.T, *cluster)
}

var (
	stopped      = failure{"stopped", func(t *testing.T, c *cluster) { c.preferred.Terminate(t) }}
	killed       = failure{"killed", func(_ *testing.T, c *cluster) { c.preferred.Kill() }}
	frozen       = failure{"frozen", func(t *testing.T, c *cluster) { c.preferred.Pause(t) }}
	disconnected = failure{"disconnected", func(_ *testing.T, c *cluster) { c.preferred.incoming.Cut() }}
	isolated     = failure{"isolated", func(t *testing.T, c *cluster) {
		c.network.Isolate(0)
		harness.Eventually(t, timeout, "the mesh has split", func() bool {
			return c.entry.Get(t, "/internal/api/shared-state/stats").Object(t)["servers_alive"] == float64(len(c.brokers)-2)
		})
	}}
	databaseCut     = failure{"rejected by the database", func(_ *testing.T, c *cluster) { c.preferred.database.Cut() }}
	databaseStalled = failure{"without a response from the database", func(_ *testing.T, c *cluster) { c.preferred.database.Stall() }}
)

// awaitCalls waits until the broker has served further pushes and claims for its peers.
func (b *broker) awaitCalls(t *testing.T) {
	t.Helper()
	pushes, claims := b.Received(t, push), b.Received(t, claim)
	harness.Eventually(t, timeout, "calls are forwarded to "+b.URL, func() bool {
		return t.Failed() || b.Received(t, push) > pushes+20 && b.Received(t, claim) > claims+20
	})
}

//nolint:tparallel // the loads would slow the other tests until their brokers count as silent
func TestClientsDoNotNoticeAFailureOfThePreferredBroker(t *testing.T) {
	for name, spool := range map[string]bool{"with a spool": true, "without a spool": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, harness.Setup{Brokers: 3, Spool: spool})
			load := audit.StartStrict(t, []*harness.Broker{c.entry.Broker, c.brokers[2].Broker}, c.queue(t, `{}`), c.queue(t, noDedup))
			c.preferred.awaitCalls(t)
			for range longtest.Pick(1, 5) {
				for _, f := range []failure{stopped, killed, frozen, disconnected, isolated, databaseCut, databaseStalled} {
					t.Logf("%s: the preferred broker is %s", time.Now().Format(time.StampMilli), f.name)
					f.begin(t, c)
					load.AwaitProgress()
					c.heal(t)
					c.preferred.awaitCalls(t)
					load.AwaitProgress()
				}
			}
			load.Finish()
		})
	}
}

func TestQueuesMoveWhenBrokersJoinAndLeave(t *testing.T) {
	c := start(t, harness.Setup{Brokers: 4})
	moving := []*broker{c.preferred, c.brokers[3]}
	var queues []string
	for _, b := range moving {
		queues = append(queues, b.PreferredQueue(t, c.entry.Client))
	}
	load := audit.StartStrict(t, []*harness.Broker{c.entry.Broker, c.brokers[2].Broker}, queues[0], queues[1])
	remaining := func() float64 { return c.entry.Received(t, push) + c.brokers[2].Received(t, push) }
	for range longtest.Pick(1, 10) {
		for _, b := range moving {
			b.awaitCalls(t)
			b.Terminate(t)
		}
		before := remaining()
		harness.Eventually(t, timeout, "the remaining brokers forward to each other", func() bool { return remaining() > before+20 })
		for _, b := range moving {
			b.Restart(t)
			b.awaitCalls(t)
			load.AwaitProgress()
		}
	}
	load.Finish()
}

func TestAFrozenBrokerDelaysAClientOnce(t *testing.T) {
	longtest.Skip(t)
	c := start(t, harness.Setup{Brokers: 3})
	for _, first := range []string{push, claim} {
		q := c.queue(t, `{}`)
		c.push(t, q, 0, 1)
		calls := []func(){
			func() { c.entry.PushQueued(t, items(q, 0, 1)...) },
			func() { c.entry.AckOK(t, "g", c.entry.Pop(t, q, group+wait).Acks("completed")...) },
		}
		if first == claim {
			calls[0], calls[1] = calls[1], calls[0]
		}
		c.preferred.Pause(t)
		var delays []time.Duration
		// This covers the attempts to reconnect and the broker's removal from the mesh.
		for n, end := 0, time.Now().Add(15*time.Second); time.Now().Before(end); n++ {
			began := time.Now()
			calls[n%2]()
			if took := time.Since(began); took > 750*time.Millisecond {
				delays = append(delays, took)
			}
			time.Sleep(10 * time.Millisecond)
		}
		require.Len(t, delays, 1, first)
		require.Less(t, delays[0], 3*time.Second, first)
		t.Logf("a %s was delayed by %s", first, delays[0])
		c.heal(t)
	}
}
