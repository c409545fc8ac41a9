package dashboards_test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const allowLoopback = "QUEEN_WEBHOOK_ALLOW=127.0.0.1"

// putWebhook makes the group billing of a queue a webhook to a new receiver.
func (i *installation) putWebhook(t *testing.T, queue string, reply func(harness.Delivery) harness.Reply) {
	t.Helper()
	body := fmt.Appendf(nil, `{"url":%q}`, harness.StartReceiver(t, reply).URL)
	res, err := i.Call(t.Context(), http.MethodPut, "/api/v1/webhooks/"+queue+"/billing", body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, res.Status, res)
}

// A webhook that got a 410 raises an alert, and delivers again after the commands of the runbook.
// It raises the other alert once the only broker has webhooks off.
func TestWebhookAlerts(t *testing.T) {
	t.Parallel()
	var repaired atomic.Bool
	i := install(t, allowLoopback)
	i.awaitCalm(t)
	i.putWebhook(t, "orders", func(harness.Delivery) harness.Reply {
		if repaired.Load() {
			return harness.Reply{Status: http.StatusOK}
		}
		return harness.Reply{Status: http.StatusGone}
	})
	i.push(t, "orders", 1)
	i.awaitAlert(t, "QueenWebhookFailing", "QueenWebhooksUnassigned")
	require.Equal(t, map[string]string{"tenant": harness.Tenant(), "queue": "orders", "group": "billing"},
		i.eval(i.alerts["QueenWebhookFailing"])[0].Metric.Map())

	page, err := os.ReadFile(repository + "deploy/runbooks/webhooks.md")
	require.NoError(t, err)
	commands := regexp.MustCompile(`curl .*localhost:6632(\S+)`).FindAllStringSubmatch(string(page), -1)
	require.Len(t, commands, 4)
	read, test, resume, list := commands[0][1], commands[1][1], commands[2][1], commands[3][1]
	harness.Eventually(t, soon, "the group is paused", func() bool { return i.Get(t, read).Object(t)["state"] == "paused" })
	repaired.Store(true)
	require.Equal(t, true, i.Post(t, test, "").Object(t)["delivered"])
	require.Equal(t, http.StatusOK, i.Post(t, resume, "").Status)
	harness.Eventually(t, soon, "the message is delivered", func() bool {
		return len(i.eval(`queen_webhook_attempts_total{outcome="success"} > 0`)) > 0 &&
			len(i.eval(`queen_webhook_failing`)) == 0 && len(i.eval(`queen_webhooks_unassigned == 0`)) > 0
	})

	i.putWebhook(t, "skipped", func(harness.Delivery) harness.Reply { return harness.Reply{Status: http.StatusTeapot} })
	i.push(t, "skipped", 1)
	const alerted = `(%s) and on (queue) queen_webhook_failing{queue="skipped"}`
	firing := func() bool { return len(i.eval(fmt.Sprintf(alerted, i.alerts["QueenWebhookFailing"]))) > 0 }
	harness.Eventually(t, soon, "the second webhook fails", firing)
	require.Equal(t, http.StatusOK, i.Post(t, "/api/v1/consumer-groups/billing/queues/skipped/seek", `{"toEnd":true}`).Status)
	i.pollGroups(t)
	harness.Eventually(t, soon, "a webhook without messages raises no alert", func() bool { return !firing() })
	require.NotEmpty(t, i.eval(`queen_webhook_failing{queue="skipped"}`))

	i.Terminate(t)
	off := harness.StartOn(t, i.DB, "QUEEN_WEBHOOK_ALLOW=")
	i.watch(target{"queen-broker", "off", off.URL + "/metrics/prometheus"})
	harness.Eventually(t, soon, "QueenWebhooksUnassigned", func() bool { return len(i.eval(i.alerts["QueenWebhooksUnassigned"])) > 0 })
	require.Equal(t, false, off.Get(t, list).Object(t)["enabled"])
}
