package split_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Both cells have the rows of both webhooks, and their pending messages.
func TestWebhookRunsOnlyInTheCellOfItsTenant(t *testing.T) {
	t.Parallel()
	p, env := startPair(t), []string{harness.AllowReceivers}
	const group = "/api/v1/consumer-groups/hook/queues/events"
	from := startBroker(t, harness.Setup{Database: p.from.DB, Env: env})
	receivers := map[string]*harness.Receiver{alpha: harness.StartReceiver(t, nil), beta: harness.StartReceiver(t, nil)}
	for tenant, receiver := range receivers {
		c := from.WithToken(tenant)
		c.PutWebhook(t, "events", "hook", receiver.URL, "")
		require.Equal(t, http.StatusOK, c.Post(t, group+"/pause", "").Status)
		c.PushEach(t, "events", "p", 5)
	}
	p.split(t, alpha).RequireExit(t, done)
	p.to.DB.Exec(t, `UPDATE queen.webhook_leases SET renewed_at = renewed_at - INTERVAL '15 seconds'`)
	to := startBroker(t, harness.Setup{Database: p.to.DB, Env: env})
	for tenant, b := range map[string]*harness.Installation{alpha: to, beta: from} {
		b.Client = b.WithToken(tenant)
		require.Equal(t, http.StatusOK, b.Post(t, group+"/resume", "").Status)
		receivers[tenant].AwaitInOrder(t, 5)
		harness.Eventually(t, timeout, "the cell runs one webhook", func() bool {
			return b.Metric(t, "queen_webhooks_running") == 1 && b.Metric(t, "queen_webhooks_unassigned") == 0
		})
		require.Len(t, receivers[tenant].Deliveries(), 5)
	}
}
