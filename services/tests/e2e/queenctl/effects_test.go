package queenctl_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// typed runs a command line on a terminal, and requires an exit code and texts in its output.
func (o orders) typed(line string, code int, texts ...string) {
	o.t.Helper()
	r := o.terminal(o.t, strings.Fields(line)...).wait(o.t).exits(o.t, code)
	for _, text := range texts {
		require.Contains(o.t, r.stdout, text, line)
	}
}

func TestTailLeavesNoGroup(t *testing.T) {
	o := withOrders(t)
	o.sh("queue configure orders --namespace shop", 0)
	for _, line := range []string{"tail orders", "tail orders --wait", "tail orders --batch 2 --from-mode all", "tail --namespace shop"} {
		require.Len(t, o.sh(line, 0).lines(), 6, line)
	}
	require.Empty(t, o.sh("tail orders --from end", 0).stdout)
	killed := o.start(t, nil, "tail", "orders", "-f")
	killed.await(t, "waiting for new messages")
	require.NoError(t, killed.cmd.Process.Kill())
	killed.wait(t)
	o.column("cg list", "name", "")
}

func TestTailPrintsTheLinesOfAGroup(t *testing.T) {
	o := withOrders(t)
	o.PushTogether(t, "orders", "a", 700)
	looked, consumed := o.sh("tail orders", 0), o.sh("tail orders --cg queenctl-tail", 0)
	require.Equal(t, slices.Sorted(slices.Values(consumed.lines())), slices.Sorted(slices.Values(looked.lines())))
	require.Subset(t, slices.Collect(maps.Keys(o.sh("tail orders --no-group -n 1", 0).object(t))), []string{"offset", "data"})
	require.Len(t, o.sh("tail orders", 0).lines(), len(looked.lines()), "only --cg selects a group")
}

func TestTailFollowsQueuesThatAreCreatedLater(t *testing.T) {
	o := withOrders(t)
	o.sh("queue configure orders --namespace shop", 0)
	byLabel := o.start(t, nil, "tail", "--namespace", "shop", "--from", "end", "-f")
	byLabel.await(t, "waiting for new messages")
	o.sh("queue configure later --namespace shop", 0)
	o.PushQueued(t, harness.Item{Queue: "later", Payload: "first"})
	byLabel.await(t, `"first"`)
	require.Len(t, byLabel.interrupt(t).exits(t, 0).lines(), 1)
}

func TestAMisspeltGroupIsNotCreatedInSilence(t *testing.T) {
	o := withOrders(t)
	o.settle("billing", "a", "completed", 1)
	for _, line := range []string{"replay orders --cg biling --to 1h", "cg seek Billing orders --to end", "partition seek orders a --cg billnig"} {
		o.sh(line, 1, `did you mean "billing"?`, "--yes")
		o.sh(line+" --dry-run", 0, `did you mean "billing"?`)
	}
	for _, line := range []string{"pop orders --cg biling", "tail orders --cg billng -q"} {
		o.typed(line, 1, "beside", "--yes")
	}
	o.column("queue list", "name", "orders")
	o.file(t, "typo.yaml", "{kind: ConsumerGroup, name: biling, queue: orders, start-at: beginning}")
	o.typed("apply -f typo.yaml", 1, `similar group "billing"`)
	o.column("cg list", "name", "billing")
	o.sh("replay orders --cg billing-2 --to 1h", 0, "creates it")
	o.sh("replay orders --cg billings --to 1h --yes", 0)
	o.sh("pop orders --cg biling", 0, `group "biling" is new`, `did you mean "billing"?`)
	o.sh("pop orders", 0, "holds back retention")
}

func TestSkippingAndDeletingNeedAConfirmation(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "completed", 1)
	o.file(t, "seek.yaml", "{kind: ConsumerGroup, name: g, queue: orders, seek-to: end}")
	o.file(t, "retention.yaml", "{name: orders, config: {maxWaitTimeSeconds: 3600}}")
	before := o.optionsOf(t, "orders")
	for line, effect := range map[string]string{
		"cg seek g orders --to end":                   "skip 5 pending messages",
		"partition seek orders a --cg g":              "skip 2 pending messages",
		"apply -f seek.yaml":                          "skip 5 pending messages",
		"tail orders --cg g":                          "its consumers do not get them",
		"queue configure orders --retention 1h":       "older than 1h0m, consumed or not",
		"apply -f retention.yaml":                     "older than 1h0m, consumed or not",
		"bench --queue orders --total 1":              "1 test message",
		"webhook set orders g --url http://localhost": "take over group",
	} {
		o.sh(line, 1, effect, "--yes")
	}
	o.run(t, "", "replay", "orders", "--cg", "g", "--to", "in 1h").exits(t, 1, "skip 5 pending messages", "--yes")
	o.run(t, "", "replay", "orders", "--cg", "g", "--to", "end").exits(t, 1, "skip 5 pending messages", "--yes")
	o.run(t, "", "cg", "seek", "g", "orders", "--to", "in 1h").exits(t, 1, "skip 5 pending messages", "--yes")
	o.sh("cg seek g orders --partition a --offset 2", 1, "skip 1 pending message", "--yes")
	o.sh("cg seek g orders --to 20270104 --yes", 1, "is not a time")
	o.pending("5")
	require.Equal(t, before, o.optionsOf(t, "orders"))

	o.sh("queue configure orders --retention 1h --yes", 0)
	o.typed("queue configure orders --retention 2h --completed-retention 3h", 0)
	o.typed("cg seek g orders --to end --yes", 0)
	o.pending("0")
	o.typed("replay orders --cg g --to beginning", 0)
}

func TestAGroupIsDeletedFromSeveralQueuesOnlyOnRequest(t *testing.T) {
	o := withOrders(t)
	o.PushTogether(t, "mail", "a", 1)
	o.sh("pop orders --cg g", 0)
	o.sh("pop mail --cg g", 0)
	o.sh("cg delete g --yes", 1, "reads 2 queues", "--all-queues")
	o.column("cg list", "name", "g g")
	o.sh("cg delete g --all-queues --yes", 0)
	o.column("cg list", "name", "")
}

func TestOnlyATerminalIsToldThatThereWasNothingToDo(t *testing.T) {
	o := withOrders(t)
	for _, line := range []string{"dlq drain orders --yes", "dlq redrive orders --yes", "kv get carts none"} {
		o.typed(line, 4, "nothing was found or changed")
		require.Empty(t, o.sh(line, 4).stderr, line)
		require.Empty(t, o.terminal(t, strings.Fields(line+" -q")...).wait(t).exits(t, 4).stdout, line)
	}
}

func TestASizeThatWasNotMeasuredIsNotShownAsZero(t *testing.T) {
	t.Parallel()
	o := orders{ownBroker(t), t} // no maintainer measures its queues
	o.PushTogether(t, "orders", "a", 3)
	o.sh("queue configure empty --lease-time 1m", 0)
	o.sh("cg refresh-stats", 0)
	for _, line := range []string{"queue stats -o table", "queue list -o wide"} {
		rows := o.sh(line, 0).lines()
		size := slices.Index(strings.Fields(rows[0]), "SIZE")
		require.Equal(t, []string{"0B", "-"}, []string{strings.Fields(rows[1])[size], strings.Fields(rows[2])[size]}, line)
	}
}
