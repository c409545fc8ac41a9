package webhooks_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// cluster is a mesh of up to three named brokers, each with a proxy to the database.
type cluster struct {
	db      *harness.Database
	mesh    [][]string
	brokers []*member
}

type member struct {
	*harness.Installation
	name string
}

func startCluster(t *testing.T, brokers int) *cluster {
	t.Helper()
	c := &cluster{mesh: harness.Mesh(t, 3)}
	for range brokers {
		c.join(t)
	}
	return c
}

func (c *cluster) join(t *testing.T, env ...string) {
	t.Helper()
	n := len(c.brokers)
	name := fmt.Sprint("broker-", n)
	b := start(t, harness.Setup{Brokers: 1, Database: c.db, Proxy: true, Env: slices.Concat(c.mesh[n], env, []string{"QUEEN_SERVER_ID=" + name})})
	c.db, c.brokers = b.DB, append(c.brokers, &member{b, name})
}

// runner returns the broker that runs a webhook, and makes the hook call another one.
func (c *cluster) runner(t *testing.T, h *hook) *member {
	t.Helper()
	name := h.awaitStatus(t, "a broker runs the webhook", func(s hookStatus) bool { return s.Broker != "" }).Broker
	i := slices.IndexFunc(c.brokers, func(b *member) bool { return b.name == name })
	require.NotEqual(t, -1, i, name)
	h.client = c.brokers[(i+1)%len(c.brokers)].Client
	return c.brokers[i]
}

// crash kills the broker that runs a webhook. The quick tests do not wait for its leases to expire.
func (c *cluster) crash(t *testing.T, h *hook) *member {
	t.Helper()
	b := c.runner(t, h)
	b.Kill()
	if !longtest.Enabled() {
		// Locked cursors are skipped, because this statement does not keep the lock order.
		c.db.Exec(t, `UPDATE queen.log_consumers SET lease_expires_at = now() WHERE (partition_id, consumer_group) IN (
			SELECT partition_id, consumer_group FROM queen.log_consumers WHERE lease_expires_at > now() FOR UPDATE SKIP LOCKED)`)
		c.db.Exec(t, `UPDATE queen.webhook_leases SET renewed_at = renewed_at - INTERVAL '15 seconds' WHERE broker = $1`, b.name)
	}
	return b
}

// stop terminates the broker that runs a webhook.
func (c *cluster) stop(t *testing.T, h *hook) *member {
	t.Helper()
	b := c.runner(t, h)
	b.Terminate(t)
	return b
}

// awaitMove waits until a webhook runs on another broker.
func (h *hook) awaitMove(t *testing.T, from *member) {
	t.Helper()
	h.awaitStatus(t, "the webhook moves", func(s hookStatus) bool { return s.Broker != "" && s.Broker != from.name })
}

func TestWebhooksSpreadAsBrokersJoinAndStop(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	var hooks []*hook
	for range 6 {
		hooks = append(hooks, newHook(t, c.brokers[0].Client, noRetry, nil))
	}
	pushed := 0
	awaitShares := func(want ...int) {
		harness.Eventually(t, timeout, fmt.Sprint("the brokers run ", want), func() bool {
			shares := map[string]int{}
			for _, h := range hooks {
				h.fill(t, 2, 2)
				shares[h.status(t).Broker]++
			}
			pushed += 4
			return shares[""] == 0 && slices.Equal(want, slices.Collect(maps.Values(shares)))
		})
		awaitMetric(t, c.brokers[0].Broker, "queen_webhooks_running", want[0])
	}
	awaitShares(6)
	c.join(t)
	c.join(t)
	awaitShares(2, 2, 2)
	c.brokers[1].Terminate(t)
	awaitShares(3, 3)
	for _, h := range hooks {
		h.AwaitInOrder(t, pushed)
		require.Len(t, h.attempts(), pushed, "an orderly move repeats no request")
	}
}

func TestStoppingBrokerHandsBackWithoutUsingARetry(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_SHUTDOWN_TIMEOUT_MS=12000"}})
	h := newHook(t, b.Client, noRetry, inTurn(harness.Reply{}, harness.Reply{Delay: time.Hour}))
	h.fill(t, 1, 3)
	h.Await(t, 2)
	b.Terminate(t)
	cursor := b.DB.Cursor(t, h.queue, "p0", group)
	require.Nil(t, cursor.ExpiresAt)
	require.Zero(t, cursor.RetryCount)
	require.True(t, harness.Value[bool](t, b.DB, `SELECT retry_at > failed_at + INTERVAL '10 seconds' FROM queen.log_consumers WHERE consumer_group = $1`, group),
		"the endpoint may still be at work")

	off := b.Sibling(t)
	h.client = off.Client
	h.operate(t, "partitions/p0/resume", "")
	require.Equal(t, "unassigned", h.status(t).State)
	awaitMetric(t, off, "queen_webhooks_unassigned", 1)
	b.Restart(t)
	h.requireAttempts(t, "0/1", "1/1", "1/1", "2/1")
	awaitMetric(t, off, "queen_webhooks_unassigned", 0)
}

func TestBrokerWithoutItsDatabaseCancelsBeforeAnotherTakesOver(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*harness.Proxy){"stall": (*harness.Proxy).Stall, "reset": (*harness.Proxy).Cut} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "reset" {
				longtest.Skip(t)
			}
			c := startCluster(t, 2)
			h := newHook(t, c.brokers[0].Client, `"concurrency":3,`+noRetry, harness.Hang)
			b := c.runner(t, h)
			h.fill(t, 6, 2)
			h.awaitOpen(t, 3)
			fail(b.Proxy)
			h.SetReply(nil)
			got := h.Await(t, 4)
			for _, d := range got[:3] {
				require.True(t, d.Cancelled && d.Ended.Before(got[3].Began), "%+v", d)
			}
			b.Proxy.Heal()
			h.AwaitInOrder(t, 12)

			c.stop(t, h)
			h.fill(t, 6, 1)
			h.AwaitInOrder(t, 18)
		})
	}
}

func TestFrozenBrokerSendsNothingAfterATakeover(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	c, respond := startCluster(t, 2), make(chan struct{})
	h := newHook(t, c.brokers[0].Client, noRetry, inTurn(append(make([]harness.Reply, 49), harness.Reply{Until: respond})...))
	b := c.runner(t, h)
	h.fill(t, 1, 100)
	h.Await(t, 50)
	b.Pause(t)
	close(respond)
	h.AwaitInOrder(t, 100)
	n := len(h.Deliveries())
	b.Resume(t)
	h.requireOnly(t, n)
}

func TestEveryMessageArrivesInOrderDespiteFailuresAndCrashes(t *testing.T) {
	t.Parallel()
	const each = 5
	rounds, partitions := longtest.Pick(3, 10), longtest.Pick(30, 300)
	random, _ := harness.Seeded(t)
	crashAfter := random.Perm(partitions * each)
	replies := append(make([]harness.Reply, 20),
		harness.Reply{Status: 500}, harness.Reply{Status: 400}, harness.Reply{Status: 503, Delay: 30 * time.Millisecond},
		harness.Reply{Reset: true}, harness.Reply{Reset: true, Delay: 30 * time.Millisecond},
		harness.Reply{Delay: 50 * time.Millisecond}, harness.Reply{Delay: 500 * time.Millisecond}, harness.Reply{Delay: time.Hour})
	c := startCluster(t, 3)
	h := newHook(t, c.brokers[0].Client, `"timeoutMs":500,`+quickRetries, func(harness.Delivery) harness.Reply { return replies[random.IntN(len(replies))] })
	h.client.Configure(t, h.queue, `{"maxDeliveries":1,"retryLimit":0}`)
	for round := range rounds {
		before := len(h.Deliveries())
		h.fill(t, partitions, each)
		h.Await(t, before+1+crashAfter[round])
		c.crash(t, h).Restart(t)
	}
	h.AwaitInOrder(t, rounds*partitions*each)
	for p := range partitions {
		h.awaitCommitted(t, c.db, fmt.Sprint("p", p), rounds*each-1)
	}
	for _, d := range h.Deliveries() {
		require.Equal(t, strconv.Itoa(d.Offset%each), d.Body)
		h.requireSigned(t, d)
	}
	require.Empty(t, h.client.DLQ(t, h.queue, ""))
}

// The requests outlast the leases of the broker and of the messages, unless it renews them.
func TestStoppingBrokerFinishesItsRequestsAndGivesUpIdleWebhooksAtOnce(t *testing.T) {
	t.Parallel()
	c, respond := startCluster(t, 0), make(chan struct{})
	c.join(t, "QUEEN_SHUTDOWN_TIMEOUT_MS=120000")
	old := c.brokers[0]
	slow := newHook(t, old.Client, noRetry, always(harness.Reply{Until: respond}))
	idle := []*hook{newHook(t, old.Client, "", nil), newHook(t, old.Client, "", nil), newHook(t, old.Client, "", nil)}
	slow.fill(t, 4, 2)
	slow.awaitOpen(t, 4)
	c.join(t)
	slow.client = c.brokers[1].Client

	var stop sync.WaitGroup
	defer stop.Wait()
	finish := sync.OnceFunc(func() { close(respond) })
	defer finish()
	stop.Go(func() { old.Terminate(t) })
	for _, h := range idle {
		h.client = slow.client
		h.awaitMove(t, old)
	}
	time.Sleep(longtest.Pick(6*time.Second, 20*time.Second))
	require.Equal(t, 4, slow.Open())
	finish()
	slow.AwaitInOrder(t, 8)
	require.Len(t, slow.attempts(), 8)
}
