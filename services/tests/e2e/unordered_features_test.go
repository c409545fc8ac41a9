package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// with returns the operator of the same group and queue for another client.
func (o operator) with(c *harness.Client) operator {
	o.b = &harness.Broker{Client: c, DB: o.b.DB, Each: o.b.Each}
	return o
}

// rowsOfRanges counts the cursors and ranges of a message's partition, and the rows of its group's shares.
func rowsOfRanges(t *testing.T, db *harness.Database, m harness.Message) int {
	t.Helper()
	return harness.Value[int](t, db, `SELECT (SELECT count(*) FROM queen.log_consumers WHERE queen.log_pid_v1(partition_id) = queen.log_pid_v1($1))
		+ (SELECT count(*) FROM queen.log_share_limits WHERE consumer_group = $2)`, m.PartitionID, m.ConsumerGroup)
}

// leaveRanges leaves a halted and a leased message under a limit, and returns the leased one.
func (o operator) leaveRanges() harness.Message {
	o.t.Helper()
	o.b.Configure(o.t, o.queue, haltAtOnce)
	o.limit(`{"shareMaxRunning":2}`)
	o.pushUnordered("p", 0, 3)
	got := o.popUpTo(2)
	o.ackAs("failed", got[0])
	return got[1]
}

func TestTheIDOfARangeGivesNoAccess(t *testing.T) {
	t.Parallel()
	b, tenant := startWithQueueLists(t), uuid.NewString()
	owner := operator{t, b, "q", "g"}.with(b.WithToken(tenant))
	owner.pushUnordered("private", 0, 3)
	m := owner.b.Pop(t, "q", owner.query("batch=3&leaseSeconds=3600")).Messages[0]
	rows := func() string {
		return harness.Value[string](t, b.DB, `SELECT string_agg(c::TEXT, ' ' ORDER BY partition_id) FROM queen.log_consumers AS c`)
	}
	ack := m.Ack("dlq")
	ack.ConsumerGroup = "g"
	leases := mustJSON(t, object{"leases": []any{m}})
	attempts := [][3]string{
		{"POST", "/api/v1/ack", mustJSON(t, ack)},
		{"POST", "/api/v1/transaction", mustJSON(t, harness.Transaction{Operations: []any{harness.AckOp(ack)}})},
		{"POST", "/api/v1/leases/shorten", leases},
		{"POST", "/api/v1/leases/check", leases},
		{"POST", "/api/v1/leases/isolate", mustJSON(t, m)},
		{"POST", "/api/v1/lease/" + m.LeaseID + "/extend", `{"seconds":7200}`},
		{"GET", "/api/v1/messages/" + m.PartitionID + "/0", ""},
		{"GET", "/api/v1/traces/" + m.PartitionID + "/0", ""},
	}
	require.Equal(t, http.StatusCreated, owner.b.Post(t, "/api/v1/traces", mustJSON(t, object{"transactionId": "0", "partitionId": m.PartitionID, "data": "private"})).Status)
	before := rows()
	for name, c := range map[string]*harness.Client{"another tenant": b.WithToken(uuid.NewString()), "another queue": b.WithQueues(tenant, "other")} {
		for _, a := range attempts {
			res, err := c.Call(t.Context(), a[0], a[1], []byte(a[2]))
			require.NoError(t, err)
			require.Less(t, res.Status, 500, "%s, %s: %s", name, a[1], res)
			require.NotRegexp(t, `private|"success":true|"held"|"shortened"|"batch"`, string(res.Body), "%s, %s", name, a[1])
		}
	}
	app := connectAsApplication(t, b.DB, uuid.NewString())
	_, err := app.Exec(t.Context(), ackInSQL, m.PartitionID, "g", m.LeaseID, m.Offset)
	require.ErrorContains(t, err, "QA001")

	suspendUnnoticed(t, b.DB, tenant)
	for _, a := range attempts[:3] {
		assertSuspendedResponse(t, owner.b.Post(t, a[1], a[2]), a[1])
	}
	require.Equal(t, before, rows())
	b.DB.Exec(t, `DELETE FROM queen.suspended_tenants`)
	allowed := owner.with(b.WithQueues(tenant, "q"))
	harness.Eventually(t, time.Minute, "the tenant is active", func() bool { return allowed.b.Post(t, "/api/v1/leases/check", leases).Status == http.StatusOK })
	require.Equal(t, "shortened", allowed.shorten(m))
	allowed.ackAs("completed", m)
}

func TestRangesGoWithTheirGroupQueueTenantAndIdlePartition(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByHeader()...)
	harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=200")
	for name, remove := range map[string]func(o operator, tenant string, m harness.Message){
		"group": func(o operator, _ string, _ harness.Message) {
			require.Equal(o.t, http.StatusOK, o.b.Delete(o.t, groupPath(o.group)).Status)
		},
		"queue": func(o operator, _ string, _ harness.Message) { o.b.DeleteQueue(o.t, o.queue) },
		"tenant": func(o operator, tenant string, _ harness.Message) {
			operate(t, b.Client, "suspend", tenant)
			require.Less(o.t, b.Delete(o.t, tenantsRoute+"/"+tenant).Status, 300)
		},
		"idle": func(o operator, _ string, m harness.Message) {
			o.b.Configure(o.t, o.queue, `{"dedupWindowSeconds":0}`)
			o.b.Delete(o.t, o.path("", "limits"))
			o.b.Post(o.t, "/api/v1/resources/queues/"+o.queue+"/purge", `{}`)
			const long = `now() - INTERVAL '100 days'`
			b.DB.Exec(o.t, `UPDATE queen.log_partitions SET created_at = `+long+`, last_write_at = `+long+` WHERE id = queen.log_pid_v1($1)`, m.PartitionID)
			b.DB.Exec(o.t, `UPDATE queen.log_consumers SET created_at = `+long+`, lease_acquired_at = NULL WHERE consumer_group = $1`, o.group)
			harness.Eventually(t, time.Minute, "the partition is deleted", func() bool {
				b.DB.Exec(o.t, `SELECT queen.log_partition_cleanup_step_v1(now() - INTERVAL '30 days', 10, '-infinity', $1)`, zeroUUID)
				return harness.Value[bool](t, b.DB, `SELECT NOT EXISTS (SELECT FROM queen.log_partition_of_v1($1))`, m.PartitionID)
			})
		},
	} {
		tenant := uuid.NewString()
		o := operator{t, b, "q", name}.with(b.WithTenantHeader(tenant))
		m := o.leaveRanges()
		require.Equal(t, 4, rowsOfRanges(t, b.DB, m), name)
		remove(o, tenant, m)
		harness.Eventually(t, time.Minute, "the rows go with the "+name, func() bool { return rowsOfRanges(t, b.DB, m) == 0 })
		if name == "group" {
			require.False(t, o.b.Ack(t, o.group, m.Ack("completed"))[0].Success)
			require.Equal(t, numbers(0, 3), dataOf(o.popUpTo(3)))
		}
	}
}

func TestUnorderedMessagesAndTheirErrorsStayEncryptedOverARotation(t *testing.T) {
	t.Parallel()
	old := operator{t, harness.StartOne(t, keyEnv(firstKey)...), "q", "g"}
	old.b.Configure(t, "q", `{"encryptionEnabled":true,"retryDelay":3600000,"onExhausted":"halt"}`)
	push := func(o operator, from, to int) {
		items := unorderedItems("q", "p", from, to)
		for i := range items {
			items[i].Payload = json.RawMessage(secretOf(items[i].TransactionID))
		}
		o.b.PushQueued(t, items...)
	}
	push(old, 0, 4)
	for i, m := range old.popUpTo(3) {
		old.b.AckOK(t, "g", failing(harness.Popped{Messages: []harness.Message{m}}, []string{"failed", "unprocessable", "dlq"}[i], secret)...)
	}
	old.b.Terminate(t)
	o := operator{t, old.b.Sibling(t, keyEnv(secondKey, firstKey)...), "q", "g"}
	push(o, 4, 5)
	require.Empty(t, placesOfSecret(t, o.b.DB))
	_, rows := o.stuck("")
	require.Len(t, rows, 2)
	for _, row := range rows {
		require.Equal(t, secret, row["lastError"])
	}
	o.do("p", "skip", `{"offset":1}`)
	for _, letter := range o.b.DLQ(t, "q", "") {
		require.Equal(t, secretOf(letter.TransactionID), string(letter.Data))
		require.Contains(t, letter.ErrorMessage, secret)
	}
	require.Empty(t, placesOfSecret(t, o.b.DB))
	o.do("p", "resume", ``)
	require.Equal(t, []string{secretOf("0"), secretOf("3"), secretOf("4")}, dataOf(o.popUpTo(3)))
	require.ElementsMatch(t, []string{idOfKey(firstKey), idOfKey(secondKey)}, neededKeys(t, o.b.DB))
}

func TestUnorderedPushesDuringAnOutageArriveUnordered(t *testing.T) {
	t.Parallel()
	s, dir := startSpooling(t, harness.Setup{Proxy: true})
	o := operator{t, s.Broker, "q", "g"}
	s.Configure(t, "q", `{}`)
	s.Proxy.Cut()
	for _, r := range s.Push(t, append(unorderedItems("q", "p", 0, 3), harness.Item{Queue: "q", Partition: "p", Payload: 3})...) {
		require.Equal(t, "buffered", r.Status)
	}
	s.Kill()
	s.Proxy.Heal()
	s.Restart(t)
	awaitDrained(t, s.Client, dir)
	var got []string
	for _, m := range o.popUpTo(4) {
		got = append(got, fmt.Sprint(m.Partition, " ", string(m.Data), " ", m.Ordered == nil))
	}
	require.ElementsMatch(t, []string{"p 0 false", "p 1 false", "p 2 false", "p 3 true"}, got)
	require.Equal(t, "duplicate", s.Push(t, unorderedItems("q", "p", 0, 1)...)[0].Status)
}

func TestAQueuesDelayHidesNewUnorderedMessagesButNoRetry(t *testing.T) {
	t.Parallel()
	for _, option := range []string{"delayedProcessing", "windowBuffer"} {
		t.Run(option, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, fmt.Sprintf(`{%q:1,"retryDelay":0}`, option))
			began := time.Now()
			o.pushUnordered("p", 0, 2)
			got := o.popUpTo(2)
			require.GreaterOrEqual(t, time.Since(began), time.Second)
			o.ackAs("failed", got[0])
			o.pushUnordered("p", 2, 3) // while the other two are open
			require.Equal(t, []string{"0", "2"}, dataOf(o.popUpTo(2)))

			o.b.Configure(t, o.queue, fmt.Sprintf(`{%q:3600}`, option))
			o.pushUnordered("p", 3, 4)
			o.b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - INTERVAL '2 hours' WHERE partition_id = queen.log_pid_v1($1) AND base_offset < 3`, got[1].PartitionID)
			o.ackAs("failed", got[1])
			require.Equal(t, []string{"1"}, o.b.PopPartition(t, o.queue, "p", o.query("batch=5&wait=true&timeout=20000")).Payloads())
			o.requireNothing()
		})
	}
}

func TestMaxSizeCountsOnlyTheOpenUnorderedMessages(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{"retryDelay":3600000}`)
	o.pushUnordered("p", 0, 6)
	got := o.popUpTo(6)
	bound(t, o.b, o.queue, 5, queueIsFull)
	o.ackAs("failed", got[0])
	o.ackAs("completed", got[1:]...)
	bound(t, o.b, o.queue, 2, queueHasRoom)
	bound(t, o.b, o.queue, 1, queueIsFull)
}

func TestFindingsReportABacklogInOneOrderedPartition(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.PushTogether(t, "one", "p", 30)
	b.PushTogether(t, "spread", "p", 30)
	b.PushTogether(t, "spread", "r", 30)
	b.PushQueued(t, unorderedItems("unordered", "p", 0, 30)...)
	b.PushTogether(t, "small", "p", 5)
	queues := []string{"one", "spread", "unordered", "small"}
	for _, q := range queues {
		b.Pop(t, q, "consumerGroup=g&subscriptionMode=all&batch=1&leaseSeconds=3600")
	}
	var found []finding
	harness.Eventually(t, time.Minute, "the finding appears", func() bool {
		for _, q := range queues { // another worker asks for more
			_, err := b.TryPop(t.Context(), harness.PopPath(q, "consumerGroup=g&batch=1&wait=true&timeout=1&leaseSeconds=3600"))
			require.NoError(t, err)
		}
		b.Post(t, "/api/v1/stats/refresh", `{}`)
		found = freshFindings(t, b.Client, "maxLagMs=0").Findings
		return slices.ContainsFunc(found, func(f finding) bool { return f.Kind == "one-partition" })
	})
	found = slices.DeleteFunc(found, func(f finding) bool { return f.Kind != "one-partition" })
	require.Len(t, found, 1)
	require.Equal(t, []string{"one", "g", "p"}, []string{found[0].Queue, found[0].ConsumerGroup, found[0].Partition})
	require.Contains(t, found[0].Advice, "ordered: false")
}
