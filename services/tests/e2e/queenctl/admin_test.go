package queenctl_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// orders is a tenant whose queue "orders" has the messages 0, 1 and 2 in each of the partitions a and b.
type orders struct {
	*ctl
	t *testing.T
}

func withOrders(t *testing.T) orders {
	t.Parallel()
	o := orders{newTenant(t), t}
	o.PushTogether(t, "orders", "a", 3)
	o.PushTogether(t, "orders", "b", 3)
	return o
}

// settle acknowledges the next n messages of a partition with a status, and returns the last.
func (o orders) settle(group, partition, status string, n int) (m harness.Message) {
	for range n {
		m = o.PopPartition(o.t, "orders", partition, "batch=1&wait=true&consumerGroup="+group).Messages[0]
		ack := m.Ack(status)
		ack.Error = "bad\x1b[2J input"
		o.AckOK(o.t, group, ack)
	}
	return m
}

// sh runs a command line whose arguments have no spaces, and requires an exit code.
func (o orders) sh(line string, code int, inStderr ...string) result {
	o.t.Helper()
	return o.run(o.t, "", strings.Fields(line)...).exits(o.t, code, inStderr...)
}

// prints requires success and the output, whose white space does not matter.
func (o orders) prints(line, want string) {
	o.t.Helper()
	require.Equal(o.t, want, strings.Join(strings.Fields(o.sh(line, 0).stdout), " "), line)
}

// column requires the values of one member in the rows of a list.
func (o orders) column(line, member, want string) {
	o.t.Helper()
	var rows []map[string]any
	o.sh(line, 0).into(o.t, &rows)
	var values []string
	for _, row := range rows {
		values = append(values, fmt.Sprint(row[member]))
	}
	require.Equal(o.t, want, strings.Join(values, " "), line)
}

func (o orders) pending(want string) {
	o.t.Helper()
	o.prints("queue depth orders --group g -o jsonpath=.pending", want)
}

func TestQueueCommands(t *testing.T) {
	o := withOrders(t)
	o.prints("queue configure mail --task send --lease-time 1m --retry-delay 1000 --retention 2d -o table", `Created queue "mail".`)
	o.sh("queue configure mail --retry-limit 0 --dlq=false --max-size 2147483647 --reset lease-time", 0)
	require.Subset(t, o.sh("q get mail", 0).object(t)["options"], map[string]any{
		"leaseTime": 300.0, "retryLimit": 0.0, "retentionSeconds": 172800.0,
		"retentionEnabled": true, "deadLetterQueue": false, "dlqAfterMaxRetries": false, "task": "send",
	})
	o.sh("queue configure mail --max-size 2147483648", 1, "up to 2147483647")
	o.sh("queue configure mail --lease-time 1500ms", 1, "multiple of 1s")
	o.sh("queue configure mail --on-exhausted drop", 1, "halt")
	o.sh("queue configure mail --reset dlq --dlq", 1, "contradicts")

	o.column("q ls", "name", "mail orders")
	o.column("queue list --task send", "name", "mail")
	o.prints("queue stats orders -o jsonpath=.totals.messages.pending", "6")
	o.column("queue stats --offset 1", "name", "orders")
	o.column("p ls orders", "messages", "3 3")
	o.prints("partition describe orders a -o jsonpath=.lastOffset", "2")

	o.sh("purge orders", 1, "--yes")
	o.sh("purge orders --partition= --yes", 1, "must not be empty")
	o.prints("purge orders --dry-run -o table", `Would delete 6 messages, 0 dead letters and 0 traces of queue "orders".`)
	o.prints("purge orders --partition a --yes -o jsonpath=.deleted.messages", "3")
	o.sh("queue delete mail", 1, "--yes")
	o.prints("queue rm mail --yes -o table", `Deleted queue "mail".`)
	o.prints("queue depth orders -o jsonpath=.pending", "3")
	o.sh("pop orders --cg still-there --batch 1", 0)
	o.sh("queue delete orders --yes", 0, `group "still-there" is still polling`)
}

func TestRefreshStats(t *testing.T) {
	t.Parallel()
	require.Contains(t, shared(t).ok(t, "cg", "refresh-stats", "-o", "table").stdout, "Updated the statistics of")
}

func TestMisspeltNamesAreErrors(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "completed", 1)
	for _, line := range []string{
		"purge orders --partition typo --yes", "partition describe orders typo",
		"partition seek orders typo --cg g", "cg describe typo", "stuck orders --cg typo",
		"pause orders --cg typo", "resume orders --cg typo", "skip orders --cg typo --partition a --yes",
		"messages get typo x", "messages traces typo x", "dlq describe typo",
	} {
		require.Empty(t, o.sh(line, 1, `"typo"`).stdout, line)
	}
	o.column("cg list", "name", "g")
}

// Scripts clean up groups that may be gone, and list what may not exist yet.
func TestUnknownGroupsAndPartitionsDoNotFailScripts(t *testing.T) {
	o := withOrders(t)
	for _, line := range []string{"cg delete typo --yes", "cg delete typo --queue orders --yes", "queue depth orders --group typo"} {
		o.sh(line, 0, "warning", `"typo"`)
	}
	for _, line := range []string{
		"messages list --queue orders --partition typo", "dlq list --queue orders --cg typo",
	} {
		require.JSONEq(t, "[]", o.sh(line, 0, "warning", `"typo"`).stdout, line)
	}
	for _, line := range []string{"dlq drain --queue orders --cg typo --yes", "dlq redrive --queue orders --cg typo --yes"} {
		require.Empty(t, o.sh(line, 4).stderr, line)
		require.Contains(t, o.terminal(t, strings.Fields(line)...).wait(t).exits(t, 4).stdout, `"typo"`, line)
	}
	o.sh("queue configure odrers --retry-limit 1", 0, `Created queue "odrers"`)
	require.Empty(t, o.sh("queue configure orders --retry-limit 1", 0).stderr)
}

func TestGroupCommands(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "completed", 1)
	o.prints("cg seek g orders --to end --dry-run -o jsonpath=.skipped", "5")
	o.pending("5")
	o.sh("partition seek orders a --cg g --yes", 0)
	o.pending("3")
	o.prints("cg lag --min-seconds 3600", "[]")
	o.column("cg describe g --state caught_up", "partition", "a")
	o.sh("replay orders --cg g", 1, "--to is required")
	o.prints("replay orders --cg g --to beginning -o table", `Moved 2 cursors of group "g" in queue "orders".`)
	o.sh("cg seek g orders --partition a --offset 2 --yes", 0)
	o.pending("4")
	o.sh("partition seek orders a --cg g --yes", 0)
	o.column("cg describe g --state pending", "partition", "b")
	harness.Eventually(t, time.Minute, "the lag is a second long", func() bool { return strings.Contains(o.sh("lag", 0).stdout, "partition_name") })
	o.column("lag", "partition_name", "b")
	o.sh("cg seek fresh orders --to now", 0, `no group "fresh"`)
	o.sh("cg delete g", 1, "--yes")
	o.prints("cg delete g --yes -o jsonpath=.deletedPartitions", "2")
	o.column("cg list --queue orders", "name", "fresh")
}

func TestStuckPartitionsAreSkippedPausedAndResumed(t *testing.T) {
	o := withOrders(t)
	o.sh("queue configure orders --retry-limit 0 --on-exhausted halt", 0)
	o.settle("g", "a", "failed", 1)
	o.column("stuck", "state", "halted")
	require.Contains(t, o.sh("stuck orders -o table", 0).stdout, `bad\x1b[2J input`)

	const skip = "skip orders --cg g --partition a "
	o.sh(skip, 1, "--yes")
	o.prints(skip+"--dry-run -o jsonpath=.offset", "0")
	o.prints(skip+"--offset 0 --yes -o jsonpath=.deadLettered", "true")
	o.sh(skip+"--offset 0 --yes", 1, "offset 1, not 0")
	o.settle("g", "a", "completed", 2)
	require.Empty(t, o.sh(skip+"--yes", 4).stderr)

	o.sh("pause orders --cg g --until 5m", 1, "future")
	o.sh("pause orders --cg g --for 1h", 0)
	o.column("stuck orders --cg g --state paused", "partition", "b")
	o.prints("resume orders --cg g -o table", `Resumed group "g" in queue "orders".`)
	o.prints("stuck", "[]")
	require.Equal(t, "queenctl: warning: the group has not read this queue yet\n", o.sh("pause orders --cg new --allow-new", 0).stderr)
}

func TestMessageAndDeadLetterCommands(t *testing.T) {
	o := withOrders(t)
	o.PushQueued(t, harness.Item{Queue: "orders", Partition: "c", Payload: json.RawMessage("12345678901234567890123")})
	m := o.settle("g", "c", "dlq", 1)
	address := m.PartitionID + " " + m.TransactionID
	o.Post(t, "/api/v1/traces", fmt.Sprintf(`{"partitionId":%q,"transactionId":%q,"eventType":"seen","data":1}`, m.PartitionID, m.TransactionID))

	o.column("msg ls --queue orders --partition a --offset 1", "offset", "1 0")
	o.sh("messages list --queue orders --limit 6", 0, "--offset 6")
	require.Empty(t, o.sh("messages list --queue orders --limit 7", 0).stderr)
	o.prints("messages get -o jsonpath=.data "+address, "12345678901234567890123")
	o.column("messages traces "+address, "event_type", "seen")
	o.prints("dlq describe -o jsonpath=.data "+address, "12345678901234567890123")
	o.sh("dlq retry "+address, 1, "--yes")
	o.sh("dlq retry --dry-run "+address, 0)
	o.prints("dlq retry --yes -o jsonpath=.result "+o.DLQ(t, "orders", "")[0].ID, "moved")

	m = o.settle("g", "a", "dlq", 3)
	o.sh("messages delete "+m.PartitionID+" "+m.TransactionID, 1, "--yes")
	o.sh("messages delete --yes "+m.PartitionID+" "+m.TransactionID, 0)
	o.column("dlq list --queue orders", "partition", "a a")
	o.sh("dlq drain --queue orders", 1, "--yes")
	o.prints("dlq drain --queue orders --dry-run -o jsonpath=.deleted", "2")
	o.prints("dlq drain --queue orders --yes -o table", `Deleted 2 dead letters of queue "orders".`)
	require.Empty(t, o.sh("dlq drain --queue orders --yes", 4).stderr)
}

func TestRedriveKeepsTheOrderOfAPartition(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "dlq", 3)
	o.settle("g", "b", "dlq", 3)
	o.settle("other", "a", "dlq", 1)
	o.sh("dlq redrive --queue orders --only-group=false --max 1 --yes", 1, "several groups", "--cg")

	const redrive = "dlq redrive --queue orders --cg g --to-queue again "
	o.sh(redrive, 1, "--yes")
	o.sh(redrive+"--dry-run --max 1000001", 1, "1 to 1000000")
	o.prints(redrive+"--dry-run --parallel 64 --max 1000000", "would-replay=6 partitions=2 not-sent=0")
	require.Equal(t, "replayed=1 duplicate=0 gone=0 failed=0 not-sent=5\n", o.sh(redrive+"--max 1 --yes", 2, "5 of 6").stdout)

	failing := o.proxy(t, "/api/v1/dlq/redrive", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(http.StatusInternalServerError)
	})
	require.Equal(t, "replayed=0 duplicate=0 gone=0 failed=5 not-sent=0\n", o.sh(redrive+"--only-group=false --yes --server "+failing, 2, "500").stdout)

	// The last dead letter of partition a is listed as a broker without its key lists it.
	var unreadable string
	for _, d := range o.DLQ(t, "orders", "") {
		if d.Partition == "a" && *d.Offset == 2 {
			unreadable = d.ID
		}
	}
	keyless := o.proxy(t, "/api/v1/dlq", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		listed := httptest.NewRecorder()
		r.Header.Del("Accept-Encoding")
		broker.ServeHTTP(listed, r)
		fmt.Fprint(w, strings.Replace(listed.Body.String(), unreadable+`"`, unreadable+`","error":"no key"`, 1))
	})
	require.Equal(t, "replayed=1 duplicate=0 gone=0 failed=1 not-sent=3\n", o.sh(redrive+"--yes --server "+keyless, 2, unreadable, "no key").stdout)

	o.prints(redrive+"--yes", "replayed=4 duplicate=0 gone=0 failed=0 not-sent=0")
	o.column("messages list --queue again --partition a", "data", "2 1 0")
	require.Empty(t, o.sh(redrive+"--yes", 4).stderr)
}

func TestRedriveSendsARequestForAThousandDeadLetters(t *testing.T) {
	o := withOrders(t)
	var lines strings.Builder
	for i := range 1001 {
		fmt.Fprintf(&lines, `{"id":%d}`+"\n", i)
	}
	o.run(t, lines.String(), "push", "many", "--partition-key", "id").exits(t, 0)
	popped := o.sh("pop many --cg g -n 1001", 0).stdout
	o.run(t, strings.ReplaceAll(popped, `"leaseId"`, `"status":"dlq","leaseId"`), "ack", "--batch", "-").exits(t, 0)

	var requests atomic.Int64
	proxy := o.proxy(t, "POST /api/v1/dlq/", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		requests.Add(1)
		broker.ServeHTTP(w, r)
	})
	o.prints("dlq redrive many --yes --server "+proxy, "replayed=1001 duplicate=0 gone=0 failed=0 not-sent=0")
	require.EqualValues(t, 2, requests.Load())
}
