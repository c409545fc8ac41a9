package webhooks_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

type finding struct{ Check, Kind, Severity, Detail, Advice, Queue, ConsumerGroup string }

// findings returns what a check reports about the webhook.
func (h *hook) findings(t *testing.T, check, query string) (found []finding) {
	t.Helper()
	var report struct {
		Findings []finding
		Failed   []string
	}
	requireOK(t, h.client.Get(t, "/api/v1/findings?fresh=true&"+query)).Into(t, &report)
	require.Empty(t, report.Failed)
	for _, f := range report.Findings {
		if f.Check == check && f.Queue == h.queue && f.ConsumerGroup == group {
			found = append(found, f)
		}
	}
	return found
}

func TestFindingsReportAWebhookThatFailsOrHasNoBroker(t *testing.T) {
	t.Parallel()
	const tolerant, strict = "maxOverdueMs=3600000", "maxOverdueMs=0"
	b := start(t, harness.Setup{Brokers: 1})
	h := newHook(t, b.Client, noRetry, failOffset(1))
	h.awaitState(t, "active")
	require.Empty(t, h.findings(t, "webhooks", strict))

	h.fill(t, 1, 2)
	h.awaitHalt(t)
	require.Empty(t, h.findings(t, "webhooks", tolerant), "the first message has succeeded")
	found := h.findings(t, "webhooks", strict)
	require.Len(t, found, 1)
	require.Equal(t, []string{"failing", "warning", "Last error: HTTP 500 Internal Server Error"}, []string{found[0].Kind, found[0].Severity, found[0].Detail})

	never := newHook(t, b.Client, noRetry, failOffset(0))
	never.fill(t, 1, 1)
	never.awaitHalt(t)
	require.Len(t, never.findings(t, "webhooks", tolerant), 1)
	never.operate(t, "partitions/p0/skip", "")
	require.Empty(t, never.findings(t, "webhooks", strict))

	b.Terminate(t)
	h.client = b.Sibling(t).Client
	h.awaitState(t, "unassigned")
	found = h.findings(t, "webhooks", tolerant)
	require.Len(t, found, 1)
	require.Equal(t, []string{"unassigned", "error"}, []string{found[0].Kind, found[0].Severity})
}

func TestFindingsDoNotAdviseConsumersForAWebhookThatIsBehind(t *testing.T) {
	t.Parallel()
	h := newHook(t, start(t, harness.Setup{Brokers: 1}).Client, `"ratePerSecond":0.001`, nil)
	h.fill(t, 2, 1)
	var found []finding
	harness.Eventually(t, timeout, "the group is behind", func() bool {
		found = h.findings(t, "groups", "maxLagMs=0")
		return len(found) == 1
	})
	require.Equal(t, "lagging", found[0].Kind)
	require.Contains(t, found[0].Advice, "`queenctl webhook get "+h.queue+" "+group+"`")
}

func TestFindingsNameThe410ThatPausedAGroup(t *testing.T) {
	t.Parallel()
	h := newHook(t, start(t, harness.Setup{Brokers: 1}).Client, "", inTurn(harness.Reply{Status: 410}))
	h.fill(t, 1, 1)
	h.awaitStatus(t, "the 410 is reported", func(s hookStatus) bool { return s.State == "paused" && s.LastError != nil })
	require.Contains(t, h.findings(t, "groups", "")[0].Advice, "410 Gone")

	h.operate(t, "resume", "")
	h.awaitStatus(t, "the message succeeds", func(s hookStatus) bool { return s.LastSuccessAt != "" })
	h.operate(t, "pause", "")
	require.NotContains(t, h.findings(t, "groups", "")[0].Advice, "410 Gone")
}
