package queenctl_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// printedMember returns the JSON of one member of each printed line, without the quotes of a string.
func printedMember(t *testing.T, r result, name string) (values []string) {
	t.Helper()
	for _, line := range r.lines() {
		var members map[string]json.RawMessage
		require.NoError(t, json.Unmarshal([]byte(line), &members), line)
		values = append(values, strings.Trim(string(members[name]), `"`))
	}
	return values
}

func TestPopAckAndLeaseExtend(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("pop")
	c.PushTogether(t, queue, "a", 3)
	c.run(t, "0\n9007199254740993\n", "push", queue, "--partition", "b").exits(t, 0)

	first := c.ok(t, "pop", queue, "--cg", "g", "-n", "9")
	require.Len(t, first.lines(), 5)
	require.Contains(t, first.stdout, `"data":9007199254740993`)
	lease := printedMember(t, first, "leaseId")[0]
	require.Equal(t, true, c.ok(t, "lease", "extend", lease, "--seconds", "600").object(t)["success"])
	c.run(t, first.stdout, "ack", "--batch", "-", "--cg", "other").exits(t, 1, "line 1", `popped by group "g"`)
	c.run(t, first.stdout, "ack", "--batch", "-", "--failed", "--error", "no").exits(t, 0)
	c.run(t, "", "lease", "extend", lease).exits(t, 1, "the lease has ended")
	c.run(t, first.stdout, "ack", "--batch", "-").exits(t, 1, "rejected 5 of 5")

	one := c.ok(t, "pop", queue, "--cg", "g", "--partition", "a").object(t)
	require.EqualValues(t, 1, one["retryCount"])
	c.ok(t, "ack", one["transactionId"].(string), "--partition-id", one["partitionId"].(string), "--cg", "g")
	rest := c.ok(t, "pop", queue, "--cg", "g", "-n", "4")
	require.Equal(t, "acked=4 rejected=0\n", c.run(t, rest.stdout, "ack", "--batch", "-", "-o", "table").exits(t, 0).stdout)
	c.run(t, rest.stdout, "ack", "--batch", "-").exits(t, 1, "lease")
	require.Empty(t, c.run(t, "", "pop", queue, "--cg", "g", "--wait=false").exits(t, 4).stderr)
	require.Empty(t, c.run(t, "\n", "ack", "--batch", "-").exits(t, 4).stderr)

	require.Len(t, c.ok(t, "pop", queue, "-n", "4", "--batch", "1", "--auto-ack").lines(), 4)
	require.Len(t, c.ok(t, "pop", queue, "-n", "4").lines(), 1)
	c.run(t, "", "pop").exits(t, 1, "name either a queue")
	c.run(t, "", "pop", queue, "--token", "wrong").exits(t, 3)
}

func TestAckReportsEveryLateFailure(t *testing.T) {
	o := withOrders(t)
	for _, status := range []string{"--failed", "failed", "retry", "dlq"} {
		lines := o.sh("pop orders -n 3 --partition a --cg g"+status, 0).lines()
		o.run(t, lines[2], "ack", "--batch", "-").exits(t, 0)
		late, args := lines[0]+"\n"+lines[1], []string{"ack", "--batch", "-", "-o", "ndjson"}
		if status == "--failed" {
			args = append(args, status)
		} else {
			late = strings.ReplaceAll(late, `"leaseId"`, `"status":"`+status+`","leaseId"`)
		}
		r := o.run(t, late, args...).exits(t, 0, "2 of the messages became dead letters")
		require.Equal(t, []string{"true", "true"}, printedMember(t, r, "dlq"), status)
		require.Len(t, o.sh("dlq list orders -o ndjson --cg g"+status, 0).lines(), 2, status)
	}
}

func TestAFailedBatchComesAgainWhateverItsSizeAndOrder(t *testing.T) {
	t.Parallel()
	o := orders{newTenant(t), t}
	o.PushTogether(t, "orders", "a", 1002) // more than queenctl acknowledges in one request
	for _, c := range []struct {
		n        int
		reversed bool
	}{{3, false}, {3, true}, {1002, false}, {1002, true}} {
		pop := fmt.Sprintf("pop orders -n %d --cg g%[1]d%t", c.n, c.reversed)
		lines := o.sh(pop, 0).lines()
		if c.reversed {
			slices.Reverse(lines)
		}
		require.Len(t, o.run(t, strings.Join(lines, "\n"), "ack", "--batch", "-", "--failed", "-o", "ndjson").exits(t, 0).lines(), c.n)
		require.Len(t, o.sh(pop, 0).lines(), c.n)
		o.run(t, lines[0], "ack", "--batch", "-", "--failed").exits(t, 1, "rejected 1 of 1")
	}
}

func TestPopAndTailAcceptFlagsWithoutEffect(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("pop")
	c.PushTogether(t, queue, "a", 2)
	for _, flags := range []string{"--since=now", "--from-mode=new"} {
		c.run(t, "", "pop", queue, "--auto-ack", flags).exits(t, 1, "need --cg")
	}
	require.Len(t, c.ok(t, "pop", queue, "--auto-ack", "-n=2").lines(), 2)
	require.Empty(t, c.run(t, "", "pop", queue, "-n=2", "--batch=1", "--wait=false", "--timeout=1h").exits(t, 4).stderr)
	require.Equal(t, queue, c.run(t, "", "pop", queue, "--cg=yaml", "-o", "yaml").exits(t, 0, "-o has no effect").object(t)["queue"])
	require.Len(t, c.ok(t, "pop", queue, "--cg=g", "--partition=a", "--max-partitions=4").lines(), 1)
	require.Len(t, c.run(t, "", "tail", queue, "--from=beginning", "--from-mode=new").exits(t, 0, "--from overrides").lines(), 2)
}

func TestTailWithoutAutoAckLeavesTheLease(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("tail")
	c.PushTogether(t, queue, "a", 3)
	for _, flag := range []string{"--auto-ack=false", "--conflation"} {
		c.run(t, "", "tail", queue, flag).exits(t, 1, "--cg")
	}
	leased := c.ok(t, "tail", queue, "--cg", "g", "--auto-ack=false")
	require.Equal(t, "acked=3 rejected=0\n", c.run(t, leased.stdout, "ack", "--batch", "-", "-o", "table").exits(t, 0).stdout)
}

func TestPopAndTailHandBackWhatTheyCouldNotPrint(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("closed")
	c.PushTogether(t, queue, "a", 3)
	for _, command := range []string{"pop", "tail"} {
		reader, writer, err := os.Pipe()
		require.NoError(t, err)
		require.NoError(t, reader.Close())
		cmd := c.command(t, command, queue, "--cg", command, "-n", "3", "--auto-ack")
		cmd.Stdout = writer
		require.NoError(t, cmd.Run())
		require.NoError(t, writer.Close())
		require.Len(t, c.Pop(t, queue, "wait=true&consumerGroup="+command).Payloads(), 3)
	}
}

func TestTailContinuesAndLeavesNoLease(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("tail")
	c.PushTogether(t, queue, "a", 5)
	require.Equal(t, []string{"0", "1", "2"}, printedMember(t, c.ok(t, "tail", queue, "--cg", "g", "-n", "3", "--batch", "2", "--concurrency", "64"), "offset"))
	rest := c.ok(t, "tail", queue, "--cg", "g", "--from", "beginning", "--idle-millis", "50", "--auto-ack").exits(t, 0, "continues where it was")
	require.Equal(t, []string{"3", "4"}, printedMember(t, rest, "offset"))

	following := c.start(t, nil, "tail", queue, "--cg", "g", "-f", "--yes")
	c.PushQueued(t, harness.Item{Queue: queue, Partition: "a", Payload: "later"})
	following.await(t, "later")
	following.interrupt(t).exits(t, 0)
	require.EqualValues(t, 5, c.broker.DB.Committed(t, queue, "a", "g"))
	require.Len(t, c.ok(t, "tail", queue, "--cg", "other", "--from", "beginning", "-f", "-n", "2").lines(), 2)
	c.run(t, "", "tail", queue, "--concurrency", "65").exits(t, 1, "from 1 to 64")
}

func TestPeekAndTailWithoutAGroupConsumeNothing(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("peek")
	c.PushTogether(t, queue, "a", 11)
	require.Len(t, c.ok(t, "peek", queue).lines(), 10)
	require.Equal(t, []string{"10"}, printedMember(t, c.ok(t, "peek", queue, "--partition", "a", "--offset", "10"), "offset"))
	require.Contains(t, c.ok(t, "peek", queue, "-o", "table").lines()[0], "OFFSET")
	require.Empty(t, c.run(t, "", "peek", queue, "--from", "in 1h").exits(t, 4).stderr)
	c.run(t, "", "peek", queue+"-missing").exits(t, 1, "does not exist")
	require.Len(t, c.ok(t, "tail", queue, "--no-group", "--idle-millis", "50").lines(), 11)
	require.Len(t, c.ok(t, "tail", queue, "--no-group", "--from", "beginning", "-n", "3").lines(), 3)
	c.run(t, "", "tail", queue, "--no-group", "--cg", "g").exits(t, 1, "--cg")

	following := c.start(t, nil, "tail", queue, "--no-group", "--from", "end", "-f")
	following.await(t, "waiting for new messages")
	c.PushQueued(t, harness.Item{Queue: queue, Partition: "new", Payload: "later"})
	following.await(t, "later")
	require.Equal(t, []string{"new"}, printedMember(t, following.interrupt(t).exits(t, 0), "partition"))
	require.NotContains(t, c.Get(t, "/api/v1/consumer-groups").String(), queue)
}

func TestExportAndImportKeepTheMessages(t *testing.T) {
	t.Parallel()
	c, queue, copied := shared(t), unique("export"), unique("import")
	c.Post(t, "/api/v1/push", `{"items":[
		{"queue":"`+queue+`","partition":"a","transactionId":"1","headers":{"k":"v"},"payload":{"n": 12345678901234567890,`+"\n"+`"s":"<\n>"}},
		{"queue":"`+queue+`","partition":"a","transactionId":"2","payload":null}]}`)
	require.Equal(t, "exported=2\n", c.ok(t, "export", queue, "-f", "out.jsonl").stdout)
	c.run(t, "", "export", queue+"-missing", "-f", "out.jsonl").exits(t, 1, "was not written")
	c.run(t, "", "export", queue, "-f", ".").exits(t, 1, "not a regular file")
	leftovers, err := filepath.Glob(filepath.Join(c.home, ".queenctl-export-*"))
	require.NoError(t, err)
	require.Empty(t, leftovers)

	c.ok(t, "import", copied, "-f", "out.jsonl")
	exported := c.ok(t, "export", copied)
	require.Equal(t, []string{`{"n": 12345678901234567890, "s":"<\n>"}`, "null"}, printedMember(t, exported, "data"))
	require.Equal(t, []string{"1", "2"}, printedMember(t, exported, "transactionId"))
	require.Equal(t, []string{"a", "a"}, printedMember(t, exported, "partition"))
	require.Equal(t, []string{`{"k":"v"}`, ""}, printedMember(t, exported, "headers"))
}

func TestEphemeralCommands(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("ephemeral")
	require.Equal(t, queue, c.ok(t, "eph", "configure", queue, "--lease-seconds", "600", "--max-length", "100").object(t)["queue"])
	require.EqualValues(t, 2, c.ok(t, "eph", "push", queue, "--data", "1", "--data", "2").object(t)["pushed"])
	c.run(t, "{\"n\":3}\n{oops\n", "eph", "push", queue).exits(t, 1, "line 2", "pushed=1")
	c.run(t, "", "eph", "push", queue).exits(t, 4)
	c.run(t, "", "eph", "push", queue, "--data", "1\n2").exits(t, 1, "not valid JSON")
	require.Contains(t, c.ok(t, "eph", "queues").stdout, queue)

	require.Equal(t, []string{"1", "2"}, printedMember(t, c.ok(t, "eph", "pop", queue, "--cg", "g", "-n", "2", "--batch", "1", "--auto-ack"), "payload"))
	id := c.ok(t, "eph", "pop", queue, "--group", "g", "-o", "jsonpath=.id").lines()[0]
	require.Contains(t, c.ok(t, "eph", "ack", queue, id, "--group", "g").stdout, "acked")
	c.run(t, "", "eph", "ack", queue, id, "--group", "g").exits(t, 1, "not leased")
	c.run(t, "", "eph", "pop", queue, "--group", "g").exits(t, 4)
	require.EqualValues(t, 0, c.ok(t, "eph", "depth", queue).object(t)["pending"])

	c.run(t, "", "eph", "reset", queue).exits(t, 1, "--yes")
	require.Contains(t, c.ok(t, "eph", "reset", queue, "--yes").object(t), "dropped")

	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)
	waiting.Go(func() {
		_, _ = c.Call(t.Context(), http.MethodGet, "/api/v1/ephemeral/pop?group=late&wait=true&timeout=300000&queue="+queue, nil)
	})
	harness.Eventually(t, time.Minute, "the pop waits", func() bool { return strings.Contains(c.ok(t, "eph", "depth", queue).stdout, "late") })
	require.Equal(t, true, c.run(t, "", "ephemeral", "delete", queue, "--yes").exits(t, 0, `group "late" is still polling`).object(t)["deleted"])
	c.run(t, "", "eph", "delete", queue, "--yes").exits(t, 1, "does not exist")
}
