// Package webhooks_test checks what built brokers deliver to endpoints on loopback.
package webhooks_test

import (
	"crypto/rand"
	"os"
	"testing"
	"time"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m, harness.AllowReceivers)) }

const (
	// timeout bounds every wait for a condition.
	timeout = time.Minute

	group = "hook"
)

// start runs a setup whose brokers may connect to receivers, as those of harness.Shared may.
func start(t *testing.T, setup harness.Setup) *harness.Installation {
	t.Helper()
	setup.Env = append([]string{harness.AllowReceivers}, setup.Env...)
	return harness.StartSetup(t, setup)
}

// hook is a webhook with a queue and a receiver of its own.
type hook struct {
	*harness.Receiver
	client              *harness.Client
	queue, path, secret string
}

// newHook creates a webhook. members is JSON without the braces, and reply may be nil.
func newHook(t *testing.T, c *harness.Client, members string, reply func(harness.Delivery) harness.Reply) *hook {
	t.Helper()
	h := prepareHook(t, c, "q-"+rand.Text(), reply)
	h.put(t, members)
	return h
}

// prepareHook starts the receiver of a webhook that put will create.
func prepareHook(t *testing.T, c *harness.Client, queue string, reply func(harness.Delivery) harness.Reply) *hook {
	t.Helper()
	return &hook{Receiver: harness.StartReceiver(t, reply), client: c, queue: queue, path: harness.WebhookPath(queue, group)}
}

func (h *hook) put(t *testing.T, members string) {
	t.Helper()
	if secret, ok := h.client.PutWebhook(t, h.queue, group, h.URL, members)["secret"].(string); ok {
		h.secret = secret
	}
}
