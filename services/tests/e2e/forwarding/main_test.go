// Package forwarding_test checks that clients notice neither the forwarding of their calls to a
// queue's preferred broker nor a failure of that broker.
package forwarding_test

import (
	"context"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const (
	// timeout bounds every wait for a condition.
	timeout = time.Minute

	// The calls, as the metrics name them, and a part of their statements.
	push, pushSQL   = "push", "log_push_multi"
	claim, claimSQL = "claim", "log_pop_round"

	// group has a lease that outlasts every test, so only handing it back frees a partition.
	group = "consumerGroup=g&subscriptionMode=all&leaseSeconds=3600"
	wait  = "&wait=true&timeout=50000"

	noDedup = `{"dedupWindowSeconds":0}`
)

// broker is a member of a cluster.
type broker struct {
	*harness.Broker
	database *harness.Proxy // its connections to PostgreSQL
	incoming *harness.Proxy // the connections of its peers
}

// cluster is a mesh of brokers. Clients call entry, on queues that prefer another broker.
type cluster struct {
	preferred, entry *broker // the first two
	brokers          []*broker
	network          *harness.Network
}

// start runs the brokers of a setup, two by default, and waits until they can forward to each other.
func start(t *testing.T, setup harness.Setup) *cluster {
	t.Helper()
	c := launch(t, setup, make([][]string, max(setup.Brokers, 2))...)
	c.heal(t)
	return c
}

// launch runs a broker for each list of further settings.
func launch(t *testing.T, setup harness.Setup, envs ...[]string) *cluster {
	t.Helper()
	c := &cluster{network: harness.NewNetwork(t, len(envs))}
	common := append([]string{"QUEEN_EPHEMERAL_REQUIRE_GRANT=false"}, setup.Env...) // for PreferredQueue
	setup.Brokers, setup.Proxy = 1, true
	for i, env := range envs {
		setup.Env = slices.Concat(c.network.Env(i), common, env)
		inst := harness.StartSetup(t, setup)
		setup.Database = inst.DB
		if slices.Contains(common, "JWT_ENABLED=true") {
			inst.Client = inst.WithToken(harness.DefaultTenant)
		}
		c.brokers = append(c.brokers, &broker{Broker: inst.Broker, database: inst.Proxy, incoming: c.network.To[i]})
	}
	c.preferred, c.entry = c.brokers[0], c.brokers[1]
	return c
}

// heal ends every failure and waits until all brokers can forward to each other.
func (c *cluster) heal(t *testing.T) {
	t.Helper()
	c.network.Heal()
	for _, b := range c.brokers {
		b.database.Heal()
		select {
		case <-b.Ended():
			b.Restart(t)
		default:
			b.Resume(t)
		}
		// A broker rejects forwarded pushes until its spool has noticed the end of an outage.
		harness.Eventually(t, timeout, "the database is back", func() bool { return b.Get(t, "/api/v1/status/buffers").Object(t)["dbHealthy"] == true })
	}
	for _, b := range c.brokers {
		b.AwaitForwarding(t, len(c.brokers)-1)
	}
}

// queue creates a queue of the preferred broker.
func (c *cluster) queue(t *testing.T, options string) string {
	t.Helper()
	q := c.preferred.PreferredQueue(t, c.entry.Client)
	c.entry.Configure(t, q, options)
	return q
}

// forwards requires that entry forwards a call to the preferred broker during do.
func (c *cluster) forwards(t *testing.T, call string, do func()) {
	t.Helper()
	sent, received := c.entry.Forwarded(t, call), c.preferred.Received(t, call)
	do()
	require.Greater(t, c.entry.Forwarded(t, call), sent, "a %s is forwarded", call)
	require.Greater(t, c.preferred.Received(t, call), received, "a %s is received", call)
}

// serves requires that entry serves a call itself during do, for a reason.
func (c *cluster) serves(t *testing.T, call, reason string, do func()) {
	t.Helper()
	before := c.entry.ServedLocally(t, call, reason)
	do()
	require.Greater(t, c.entry.ServedLocally(t, call, reason), before, "a %s is local as %q", call, reason)
}

// push stores the numbers in [from, to) with one forwarded push.
func (c *cluster) push(t *testing.T, q string, from, to int) {
	t.Helper()
	c.forwards(t, push, func() { c.entry.PushQueued(t, items(q, from, to)...) })
}

// pop sends one pop, whose claim must be forwarded.
func (c *cluster) pop(t *testing.T, q, query string) (popped harness.Popped) {
	t.Helper()
	c.forwards(t, claim, func() { popped = c.startPop(t.Context(), q, query)(t) })
	return popped
}

// startPop sends a pop to entry in the background.
func (c *cluster) startPop(ctx context.Context, q, query string) func(*testing.T) harness.Popped {
	return background(func() (harness.Popped, error) { return c.entry.TryPop(ctx, harness.PopPath(q, group+query)) })
}

// stored returns the payloads in the partition of items. It can be called once for a queue.
func (c *cluster) stored(t *testing.T, q string) []string {
	t.Helper()
	return c.entry.PopPartition(t, q, "p", "consumerGroup=stored&subscriptionMode=all&batch=1000").Payloads()
}

// background starts a request, and returns a function that waits for it and requires its success.
func background[T any](request func() (T, error)) func(*testing.T) T {
	var result T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = request()
	}()
	return func(t *testing.T) T {
		t.Helper()
		<-done
		require.NoError(t, err)
		return result
	}
}

func await(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(timeout):
		require.FailNow(t, "timed out", what)
	}
}

// items returns a message for each number in [from, to), all in one partition.
func items(q string, from, to int) (out []harness.Item) {
	for n := from; n < to; n++ {
		out = append(out, harness.Item{Queue: q, Partition: "p", Payload: n})
	}
	return out
}

// numbers returns the payloads of items.
func numbers(from, to int) (out []string) {
	for n := from; n < to; n++ {
		out = append(out, strconv.Itoa(n))
	}
	return out
}
