package harness

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"
)

// meshTimeout bounds the wait for brokers to find each other.
const meshTimeout = time.Minute

// Forwarded returns how many calls a single broker has forwarded. call is "push" or "claim".
func (b *Broker) Forwarded(t testing.TB, call string) float64 {
	t.Helper()
	return b.Metric(t, fmt.Sprintf(`queen_forwarding_calls_total{call=%q,outcome="forwarded",reason="preferred"}`, call))
}

// ServedLocally returns how many calls of its own clients a single broker has served for a reason.
func (b *Broker) ServedLocally(t testing.TB, call, reason string) float64 {
	t.Helper()
	return b.Metric(t, fmt.Sprintf(`queen_forwarding_calls_total{call=%q,outcome="local",reason=%q}`, call, reason))
}

// Received returns how many calls a single broker has served for its peers.
func (b *Broker) Received(t testing.TB, call string) float64 {
	t.Helper()
	return b.Metric(t, fmt.Sprintf(`queen_forwarding_received_total{call=%q}`, call))
}

// AwaitForwarding waits until a single broker can forward to exactly that many peers.
func (b *Broker) AwaitForwarding(t testing.TB, peers int) {
	t.Helper()
	Eventually(t, meshTimeout, fmt.Sprintf("%s can forward to %d peers", b.URL, peers), func() bool {
		return b.Metric(t, "queen_forwarding_peers") == float64(peers)
	})
}

// PreferredQueue returns the name of a queue that does not exist yet and whose preferred broker is b,
// for the tenant and the broker of each client. That broker also owns the ephemeral queue of the
// name, and puts its epoch into the ids of its messages.
func (b *Broker) PreferredQueue(t testing.TB, clients ...*Client) (queue string) {
	t.Helper()
	epoch := fmt.Append(nil, b.Get(t, "/api/v1/system/ephemeral").Object(t)["epoch"])
	Eventually(t, meshTimeout, "a queue prefers "+b.URL, func() bool {
		queue = "q-" + rand.Text()[:8]
		return !slices.ContainsFunc(clients, func(c *Client) bool {
			c.Post(t, "/api/v1/ephemeral/push", `{"queue":"`+queue+`","messages":[{"payload":0}]}`)
			return !bytes.Contains(c.Get(t, "/api/v1/ephemeral/pop?autoAck=true&queue="+queue).Body, epoch)
		})
	})
	return queue
}
