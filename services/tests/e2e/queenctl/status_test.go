package queenctl_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// tableWords runs a command with -o table, and returns its output with single spaces.
func (c *ctl) tableWords(t *testing.T, args ...string) string {
	t.Helper()
	return strings.Join(strings.Fields(c.ok(t, append(args, "-o", "table")...).stdout), " ")
}

func TestStatusAndLabels(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	require.Equal(t, http.StatusOK, c.Post(t, "/api/v1/configure", `{"queue":"a/b","namespace":"shop","task":"bill","options":{}}`).Status)
	c.PushTogether(t, "a/b", "p1", 3)

	require.EqualValues(t, 1, c.ok(t, "status").object(t)["queues"])
	require.Regexp(t, `^Queues: 1 Partitions: \d+ Messages: \d+ Pending: \d+ Processing: 0 Completed: 0 Dead letters: 0 Largest lag: \d`, c.tableWords(t, "status"))
	require.Equal(t, "Queue: a/b Namespace: shop Task: bill Messages: 3 Pending: 3 Processing: 0 Completed: 0 Dead letters: 0", c.tableWords(t, "status", "a/b"))
	require.Contains(t, c.tableWords(t, "status", "a/b", "--partitions"), " p1 3 3 0 0 0 ")
	c.run(t, "", "status", "missing").exits(t, 1, `"missing"`, "does not exist")
	c.run(t, "", "status", "").exits(t, 1, "empty")
	c.run(t, "", "status", "--partitions").exits(t, 1, "needs a queue")

	require.Regexp(t, `^NAME QUEUES PARTITIONS MESSAGES PENDING shop 1 \d+ \d+ \d+$`, c.tableWords(t, "namespace", "list"))
	require.Equal(t, "shop\n", c.ok(t, "ns", "ls", "-o", "jsonpath=.namespaces[0].namespace").stdout)
	require.Regexp(t, `^bill 1 `, c.tableWords(t, "task", "list", "--no-headers"))
}

func TestMetrics(t *testing.T) {
	t.Parallel()
	c := shared(t)
	require.Contains(t, c.ok(t, "metrics").object(t), "uptime")
	require.Regexp(t, `database.poolSize: \d`, c.tableWords(t, "metrics"))
	require.Contains(t, c.ok(t, "metrics", "--prometheus").stdout, "\n# TYPE queen_")
	c.run(t, "", "metrics", "--prometheus", "-o", "json").exits(t, 1, "excludes -o json")
}

func TestMaintenance(t *testing.T) {
	t.Parallel()
	c := ownBroker(t)
	c.run(t, "", "maintenance", "on").exits(t, 1, "pause all pushes", "--yes")
	require.Equal(t, false, c.ok(t, "maintenance", "get").object(t)["maintenanceMode"])

	require.Equal(t, true, c.ok(t, "maintenance", "on", "--yes").object(t)["maintenanceMode"])
	require.Contains(t, c.tableWords(t, "maintenance", "get"), "Pushes paused: true Pops paused: false Buffered messages: 0")
	require.Equal(t, "Maintenance of pops is on.", c.tableWords(t, "maintenance", "on", "--pop", "--yes"))
	require.Empty(t, c.ok(t, "maintenance", "off", "-q").stdout)
	require.Contains(t, c.tableWords(t, "maintenance", "show"), "Pushes paused: false Pops paused: true")
	c.ok(t, "maintenance", "off", "--pop")
	require.Equal(t, "Pops paused: false", c.tableWords(t, "maintenance", "get", "--pop"))

	newCtl(t, c.broker, harness.Tenant()).run(t, "", "maintenance", "on", "--yes").exits(t, 3, "HTTP 403")
}

func TestAnalytics(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("analytics")
	c.PushTogether(t, queue, "p", 3)
	require.Regexp(t, `^TIME MESSAGES( \S+Z 0)* \S+Z 3( \S+Z 0)*$`, c.tableWords(t, "analytics", "overview", "--queue", queue, "--from", "2h ago", "--to", "in 1h"))

	for name, member := range map[string]string{
		"queue-ops": "series", "queue-parked": "replicas", "retention": "totals", "system": "replicaCount", "worker": "timeSeries",
	} {
		response := c.ok(t, "analytics", name, "--from", "2020-01-01", "--to", "1577840400").object(t)
		require.Contains(t, response, member)
		require.Regexp(t, `from:2020-01-01T00:00:00\S*Z to:2020-01-01T01:00:00`, fmt.Sprint(response["timeRange"]))
	}
	require.Equal(t, "[]\n", c.ok(t, "analytics", "queue-lag", "--queue", queue).stdout)
	require.Contains(t, c.ok(t, "analytics", "postgres").object(t), "database")
	c.run(t, "", "analytics", "postgres", "--from", "1h").exits(t, 0, "no effect")
	c.run(t, "", "analytics", "worker", "--from", "soon").exits(t, 1, "RFC 3339")
	c.run(t, "", "analytics", "worker", "--from", "1h", "--to", "2h").exits(t, 1, "is after --to")
}

// Brokers write their points once a minute, so a mock provides them.
func TestAnalyticsTables(t *testing.T) {
	t.Parallel()
	c := shared(t)
	const at = `"2026-01-02T03:04:05.000Z"`
	for name, want := range map[string]struct{ response, row string }{
		"queue-lag":    {`[{"bucketTime":` + at + `,"queueName":"q","popCount":1,"avgLagMs":2,"maxLagMs":3}]`, "2026-01-02T03:04:05Z q 1 2 3"},
		"queue-ops":    {`{"series":[{"bucket":` + at + `,"queueName":"q","pushMessages":1,"popMessages":2,"ackSuccess":3,"ackFailed":4}]}`, "2026-01-02T03:04:05Z q 1 2 3 4"},
		"queue-parked": {`{"series":[{"bucket":` + at + `,"queueName":"q","hostname":"h","parkedCount":1.5}]}`, "2026-01-02T03:04:05Z q h 1.5"},
		"retention":    {`{"series":[{"bucket":` + at + `,"retentionMsgs":1,"completedRetentionMsgs":2,"evictionMsgs":3,"totalMsgs":6}]}`, "2026-01-02T03:04:05Z 1 2 3 6"},
		"worker":       {`{"timeSeries":[{"timestamp":` + at + `,"pushMessages":1,"popMessages":2,"ackMessages":3,"maxLagMs":4,"dbErrors":5}]}`, "2026-01-02T03:04:05Z 1 2 3 4 5"},
		"system": {`{"replicas":[{"hostname":"h","service":"broker","port":1,"timeSeries":[
			{"metrics":{"memory":{"rss_bytes":{"max":2048}},"database":{"pool_active":{"max":1}}}},
			{"metrics":{"memory":{"rss_bytes":{"max":1024}},"database":{"pool_active":{"max":7}}}}]}]}`, "h broker 1 2 2.0KiB 7"},
	} {
		server := mockServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(want.response)) })
		require.Equal(t, want.row, c.tableWords(t, "analytics", name, "--server", server, "--no-headers"))
	}
}

func TestTraces(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.PushTogether(t, "orders", "p", 1)
	m := c.Pop(t, "orders", "").Messages[0]
	for _, event := range []string{"begun", "done"} {
		require.Equal(t, http.StatusCreated, c.Post(t, "/api/v1/traces", fmt.Sprintf(
			`{"partitionId":%q,"transactionId":%q,"consumerGroup":"g","eventType":%q,"traceNames":["a/b"],"data":{"n":12345678901234567891}}`,
			m.PartitionID, m.TransactionID, event)).Status)
	}

	require.Regexp(t, `^NAME TRACES MESSAGES LAST-SEEN a/b 2 1 \S+Z$`, c.tableWords(t, "traces", "names"))
	require.Contains(t, c.tableWords(t, "traces", "by-name", "a/b"), "Z done orders p "+m.TransactionID+` {"n":12345678901234567891}`)
	require.Contains(t, c.tableWords(t, "traces", "by-message", m.PartitionID, m.TransactionID, "--limit", "1000"), `Z begun g ["a/b"] `)

	first := c.run(t, "", "traces", "by-name", "a/b", "--limit", "1").exits(t, 0, "continue with --after")
	rest := c.ok(t, "traces", "by-name", "a/b", "--after", fmt.Sprint(first.object(t)["next"]), "-o", "jsonpath=.traces[*].event_type")
	require.Equal(t, "done\n", rest.stdout)
	require.Empty(t, rest.stderr)
	for _, command := range [][]string{{"traces", "by-name", "a/b"}, {"traces", "by-message", m.PartitionID, m.TransactionID}, {"messages", "traces", m.PartitionID, m.TransactionID}} {
		require.Equal(t, "done", c.ok(t, append(command, "--offset=1", "-o=ndjson")...).object(t)["event_type"])
		require.Empty(t, c.ok(t, append(command, "--offset=2", "-o=ndjson")...).stdout)
	}
	require.Empty(t, c.ok(t, "traces", "names", "--offset=1", "-o=ndjson").stdout)
	for _, limit := range []string{"0", "1001"} {
		c.run(t, "", "traces", "names", "--limit", limit).exits(t, 1, "from 1 to 1000")
	}
}
