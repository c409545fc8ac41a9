package queenctl_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSearchFindsMessagesAndPartitions(t *testing.T) {
	o := withOrders(t)
	o.sh(`push orders --partition Ann@Example --transaction-id t --header source=web --data "red" --data "blue"`, 0)
	o.run(t, strings.Repeat("\"red\"\n", 1001), "push", "mail").exits(t, 0)
	o.column("messages search t-2", "data", "blue")
	o.column("messages search --contains RED --header source=web", "transactionId", "t")
	o.column("messages list --header source", "transactionId", "t-2 t")
	require.Len(t, o.sh("messages search --contains red --limit 0 -o ndjson", 0).lines(), 1002)
	o.column("partition search n@ex", "name", "Ann@Example")
	o.column("partition search n@ex --queue mail", "name", "")
	o.sh("messages search", 1, "--contains")
	o.sh("messages search t --queue typo", 1, `"typo"`)
	o.sh("messages search "+o.settle("g", "a", "dlq", 1).TransactionID, 0, "Dead letter", `group "g"`)
}

func TestTablesDoNotCallASkippedMessageCompleted(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "completed", 1)
	o.settle("h", "a", "completed", 3)
	o.sh("partition seek orders a --cg g --yes", 0)
	for flag, want := range map[string]int{"": 2, "--cg=g": 2, "--cg=h": 0} {
		require.Equal(t, want, strings.Count(o.sh("messages list --queue orders --partition a -o table "+flag, 0).stdout, "passed"), flag)
	}
}

func TestBacklogAndPollingGroups(t *testing.T) {
	o := withOrders(t)
	o.sh("replay orders --cg idle --to beginning", 0)
	o.column("cg list --queue orders", "consumers", "none")
	harness.Eventually(t, time.Minute, "the group is polling", func() bool {
		o.Pop(t, "orders", "consumerGroup=g")
		return strings.Contains(o.sh("cg list --queue orders -o table", 0).stdout, "polling")
	})
	admin := shared(t)
	harness.Eventually(t, time.Minute, "the backlog is sampled", func() bool {
		admin.ok(t, "cg", "refresh-stats")
		return strings.HasSuffix(o.sh("analytics backlog --queue orders -o table", 0, "Trend: ").stdout, " 6\n")
	})
}
