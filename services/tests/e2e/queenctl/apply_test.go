package queenctl_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// applied applies the documents in a text, and returns their results with spaces between them.
func (c *ctl) applied(t *testing.T, text string) string {
	t.Helper()
	return strings.Join(c.run(t, text, "apply", "-f", "-", "-o", "jsonpath=.documents[*].result").exits(t, 0).lines(), " ")
}

func TestApplyReportsAndReplacesOptions(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	first := c.file(t, "first.yaml", "\ufeffname: orders\r\nnamespace: shop\r\nconfig:\r\n  leaseTime: 45\r\n  retryLimit: 0\r\n---\r\nname: mail\r\n")
	require.Contains(t, c.ok(t, "apply", "-f", first, "--dry-run", "-o", "table").stdout, "Queue orders would be created\n")
	require.Equal(t, http.StatusNotFound, c.Get(t, "/api/v1/resources/queues/orders").Status)
	require.Equal(t, []string{"created", "created"}, c.ok(t, "apply", "-f", first, "-o", "jsonpath=.documents[*].result").lines())
	require.Equal(t, []string{"Queue orders unchanged", "Queue mail unchanged"}, c.ok(t, "apply", "-f", first, "-o", "table").lines())

	const second = `{"name":"orders","namespace":"shop","config":{"leaseTime":50}}`
	require.Equal(t, []string{"Queue orders would be changed", "  ~ leaseTime: 45 -> 50", "  - retryLimit: 0 -> 3 (default)"},
		c.run(t, second, "apply", "-f", "-", "--dry-run", "-o", "table").exits(t, 0).lines())
	options := func() any { return c.Get(t, "/api/v1/resources/queues/orders").Object(t)["options"] }
	require.Subset(t, options(), map[string]any{"namespace": "shop", "leaseTime": 45.0, "retryLimit": 0.0})
	c.run(t, second, "apply", "-f", "-").exits(t, 0)
	require.Subset(t, options(), map[string]any{"namespace": "shop", "leaseTime": 50.0, "retryLimit": 3.0})
}

// A second run is unchanged only if queenctl's defaults and rules are the broker's.
func TestApplyPredictsWhatTheBrokerStores(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	const queues = `
- {name: defaults}
- {name: delay, config: {retryDelay: 5, retryBackoff: 1.1, onExhausted: halt, maxSize: 9, maxSizeActive: false}}
- {name: clamped, config: {retryDelay: 1000, minPopWaitTime: 70000, dedupWindowSeconds: -1, maxSizeActive: false, leaseTime: 0, priority: -2}}`
	c.run(t, queues, "apply", "-f", "-").exits(t, 0)
	require.Equal(t, []string{"Queue defaults unchanged", "Queue delay unchanged", "Queue clamped unchanged"},
		c.run(t, queues, "apply", "-f", "-", "-o", "table").exits(t, 0).lines())
}

func TestApplyKeepsProtectionsUntilADocumentHasNull(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	apply := func(text string) []string {
		return c.run(t, text, "apply", "-f", "-", "-o", "table").exits(t, 0).lines()
	}
	apply(`[{name: q, config: {onExhausted: halt, maxSize: 9, maxDeliveries: 2, dedupWindowSeconds: 9999, retentionSeconds: 5}}]`)
	apply(`{kind: QueueDefaults, config: {deadLetterQueue: false, maxSize: 20, retentionEnabled: true, retentionSeconds: 1, completedRetentionSeconds: 1, partitionIdleSeconds: 1}}`)
	before := c.optionsOf(t, "q")
	require.Equal(t, []string{"Queue q unchanged"}, apply("name: q"))
	require.Equal(t, before, c.optionsOf(t, "q"))

	const reset = `{name: q, config: {maxSize: null, retentionEnabled: true, completedRetentionSeconds: 60, ttl: 3600}}`
	require.Equal(t, []string{
		"Queue q changed", "  - maxSize: 9 -> 20 (default)", "  ~ retentionEnabled: false -> true", "  ~ retentionSeconds: 5 -> 0", "  ~ completedRetentionSeconds: 0 -> 60",
	}, apply(reset))
	require.Equal(t, []string{"Queue q unchanged"}, apply(reset))
	c.run(t, "{name: q, config: {ttl: 60}}", "apply", "-f", "-").exits(t, 1, "maxWaitTimeSeconds")
}

func TestApplyChangesNothingAfterAMistake(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.run(t, "name: a\n---\nname: b\nconfig:\n  retryLimt: 1\n", "apply", "-f", "-").exits(t, 1, "document 2, line 5", `did you mean "retryLimit"?`)
	c.run(t, "name: a\n---\n{kind: ConsumerGroup, name: g, queue: b, seek-to: end}", "apply", "-f", "-").exits(t, 1, "document 2, line 3", `queue "b"`)
	require.Equal(t, http.StatusNotFound, c.Get(t, "/api/v1/resources/queues/a").Status)
	require.Empty(t, c.run(t, "# nothing\n---\n", "apply", "-f", "-").exits(t, 4).stderr)
	c.run(t, "", "apply").exits(t, 1, "-f")
	c.run(t, "", "apply", "-f", "missing.yaml").exits(t, 1, "missing.yaml")
	c.run(t, "name: a", "apply", "-f", "-", "--token", "wrong").exits(t, 3)
}

func TestApplySeeksGroups(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	apply := func(to string, flags ...string) result {
		return c.run(t, "name: q\n---\n{kind: ConsumerGroup, name: g, queue: q, seek-to: "+to+"}",
			append([]string{"apply", "-f", "-", "-o", "table"}, flags...)...).exits(t, 0)
	}
	require.Contains(t, apply("end").stderr, "no partitions yet")
	c.PushTogether(t, "q", "p", 3)
	require.Contains(t, apply("end").stdout, "ConsumerGroup g in q created")
	require.Contains(t, apply("end").stdout, "ConsumerGroup g in q unchanged")
	require.Contains(t, apply("beginning", "--dry-run").stdout, "3 delivered again")
	c.Pop(t, "q", "consumerGroup=g").RequireEmpty(t)
	require.Contains(t, apply("beginning").stdout, "ConsumerGroup g in q changed")
	require.Len(t, c.Pop(t, "q", "consumerGroup=g&batch=10").Payloads(), 3)
}
