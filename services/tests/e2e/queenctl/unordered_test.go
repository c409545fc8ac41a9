package queenctl_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// withBothLogs returns a queue whose partition has the unordered messages u0 to u2 and, pushed later, the ordered o0 to o2.
// Both kinds have the same transaction ids. The group g has halted u0 and u2, and completed u1.
func withBothLogs(t *testing.T) orders {
	t.Parallel()
	o := orders{newTenant(t), t}
	require.Equal(t, "created", o.applied(t, "{name: orders, config: {onExhausted: halt, retryLimit: 0, dedupWindowSeconds: 3600}}"))
	o.sh(`push orders --partition a --transaction-id t --unordered --data "u0" --data "u1" --data "u2"`, 0)
	for _, status := range []string{"failed", "completed", "failed"} {
		o.settle("g", "a", status, 1)
	}
	o.sh(`push orders --partition a --transaction-id t --data "o0" --data "o1" --data "o2"`, 0)
	o.sh("replay orders --cg g --partition a --offset 0", 0) // a pop of one partition does not subscribe to others
	return o
}

func TestReadsCoverBothLogsOfAPartition(t *testing.T) {
	o := withBothLogs(t)
	o.column("peek orders -o json", "data", "u0 u1 u2 o0 o1 o2")
	o.column("peek orders --partition a -o json", "ordered", "false false false <nil> <nil> <nil>")
	o.column("peek orders --partition a --offset 1 -o json", "data", "o1 o2")
	o.column("peek orders --partition a --offset 1 --unordered -o json", "data", "u1 u2")
	o.sh("peek orders --unordered", 1, "needs --offset")
	require.Equal(t, 3, strings.Count(o.sh("tail orders", 0).stdout, `"ordered":false`))

	o.column("messages list --queue orders --partition a -o json", "data", "o2 o1 o0 u2 u1 u0")
	o.sh("cg seek other orders --to beginning", 0)
	o.column("messages list --queue orders --partition a --cg g --status completed -o json", "data", "u1")
	require.Equal(t, 1, strings.Count(o.sh("partition list orders -o table", 0).stdout, "a (unordered)"))
	o.sh("partition describe orders a", 0, "--unordered")
	o.prints("partition describe orders a --unordered -o jsonpath=.ordered", "false")
}

func TestAFollowerFindsTheSecondLogOfAPartition(t *testing.T) {
	t.Parallel()
	for _, flags := range [][2]string{{"--unordered", "--unordered=false"}, {"--unordered=false", "--unordered"}} {
		c := newTenant(t)
		c.ok(t, "push", "jobs", "--partition", "a", "--data", `"first"`, flags[0])
		followers := []*process{c.start(t, nil, "peek", "jobs", "-f"), c.start(t, nil, "peek", "jobs", "-f", "--partition", "a")}
		previous := "first"
		for i, word := range []string{"second", "third", "fourth"} {
			for _, p := range followers {
				p.await(t, previous)
			}
			c.ok(t, "push", "jobs", "--partition", "a", "--data", `"`+word+`"`, flags[(i+1)%2])
			previous = word
		}
		for _, p := range followers {
			p.await(t, previous)
			printed := p.interrupt(t)
			require.Len(t, printed.lines(), 4)
			require.Equal(t, 2, strings.Count(printed.stdout, `"ordered":false`))
		}
	}
}

func TestOffsetsAddressOneLog(t *testing.T) {
	o := withBothLogs(t)
	const where = " orders --cg g --partition a "
	o.column("stuck orders -o json", "offset", "0 2")
	o.sh("wait"+where+"--offset 1 --unordered", 0)
	o.sh("wait"+where+"--offset 1 --for 0s", 2)
	o.sh("wait"+where+"--unordered", 1, "needs --offset")

	o.sh("skip"+where+"--offset 0 --yes", 1, "--unordered=false")
	o.sh("skip"+where+"--offset 1 --unordered --yes", 1, "not stuck")
	o.sh("skip"+where+"--offset 2 --unordered --yes", 0)
	o.sh("skip"+where+"--offset 2 --unordered --yes", 1, "not stuck")
	o.sh("skip"+where+"--unordered=false --yes", 0)
	o.column("dlq list orders -o json", "data", "o0 u2")

	o.sh("replay"+where+"--to end --unordered", 1, "needs --offset")
	o.sh("replay"+where+"--offset 3 --unordered --yes", 0)
	o.sh("pop orders --cg g -n 10 --auto-ack", 0)
	o.sh("replay"+where+"--offset 1 --unordered", 0)
	popped := o.sh("pop orders --cg g -n 10", 0)
	require.Len(t, popped.lines(), 2)
	require.Equal(t, 2, strings.Count(popped.stdout, `"ordered":false`))
	o.run(t, popped.stdout, "ack", "--batch", "-").exits(t, 0)
	o.pending("0")

	o.sh("push orders --partition b --data 1", 0)
	o.sh("skip orders --cg g --partition b --unordered --yes", 1, "has no unordered messages")
}

func TestARedriveTellsTheLogsApart(t *testing.T) {
	o := withBothLogs(t)
	o.sh("cg seek other orders --to beginning", 0)
	o.sh("skip orders --cg g --partition a --offset 0 --unordered --yes", 0)
	o.sh("skip orders --cg other --partition a --offset 0 --yes", 0)
	o.sh("dlq redrive orders --only-group=false --yes", 0)
	o.column("peek orders --partition a --offset 3 --unordered -o json", "data", "u0")
}

func TestAnImportKeepsUnorderedMessages(t *testing.T) {
	o := withBothLogs(t)
	require.Equal(t, "created", o.applied(t, "{name: copy, config: {dedupWindowSeconds: 3600}}"))
	o.run(t, o.sh("export orders", 0).stdout, "import", "copy").exits(t, 0)
	o.column("peek copy --partition a --offset 0 -o json", "data", "o0 o1 o2")
	o.column("peek copy --partition a --offset 0 --unordered -o json", "data", "u0 u1 u2")
	o.column("peek copy -o json", "transactionId", "t t-2 t-3 t t-2 t-3")
	o.run(t, `{"data":1,"ordered":"no"}`, "import", "copy").exits(t, 1, "true or false")

	o.sh("push jobs --unordered --data 1", 0)
	o.column("peek jobs --partition Default --offset 0 -o json", "ordered", "false")
}

func TestTimersAndSchedulesCanBeUnordered(t *testing.T) {
	o := withOrders(t)
	o.sh("timer set orders k 1 --in 1h --unordered", 0)
	o.prints("timer get orders k -o jsonpath=.ordered", "false")
	o.sh("schedule set orders k 1 --every 1h --unordered", 0)
	o.sh("schedule pause orders k", 0)
	require.Contains(t, o.sh("schedule list orders -o table", 0).stdout, "Default (unordered)")
}

func TestLimitsOnRunningMessagesSurviveAnExport(t *testing.T) {
	o := withOrders(t)
	o.sh("limits set orders --cg g --allow-new --max-running 0", 1, "above 0")
	o.sh("limits set orders --cg g --allow-new --max-running 10001", 1, "10000")
	o.sh("limits set orders --cg g --allow-new --max-running 20 --share-max-running 3 --share-rate 5 --share-burst 2", 0)
	require.Contains(t, o.sh("limits get orders --cg g -o table", 0).stdout,
		"5 per second in each share (burst 2) and at most 20 running messages and at most 3 running messages in each share")
	o.sh("pop orders --cg g", 0)
	o.column("cg list -o json", "running", "1")

	other, exported := newTenant(t), o.sh("queue export", 0).stdout
	require.Equal(t, "created changed", other.applied(t, exported))
	require.Equal(t, "unchanged unchanged", other.applied(t, exported))
	require.Subset(t, other.Get(t, "/api/v1/consumer-groups/g/queues/orders/limits").Object(t),
		map[string]any{"maxRunning": 20.0, "shareMaxRunning": 3.0, "shareRatePerSecond": 5.0, "shareBurst": 2.0})
}
