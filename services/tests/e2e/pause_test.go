package e2e_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// operator calls the routes that pause, resume and skip, for one group in one queue.
type operator struct {
	t            *testing.T
	b            *harness.Broker
	queue, group string
}

// newOperator returns an operator of a new queue with the given options, and of a group named like it.
func newOperator(t *testing.T, options string) operator {
	t.Helper()
	b, q := shared(t)
	b.Configure(t, q, options)
	return operator{t, b, q, "g-" + q}
}

// path returns the route of the group or, if partition is not empty, of that partition.
func (o operator) path(partition, action string) string {
	if partition == "" {
		return groupPath(o.group, "queues", o.queue, action)
	}
	return groupPath(o.group, "queues", o.queue, "partitions", partition, action)
}

func (o operator) want(status int, partition, action, body string) object {
	o.t.Helper()
	res := o.b.Post(o.t, o.path(partition, action), body)
	require.Equal(o.t, status, res.Status, res)
	return res.Object(o.t)
}

func (o operator) do(partition, action, body string) object {
	o.t.Helper()
	return o.want(http.StatusOK, partition, action, body)
}

func (o operator) query(more string) string {
	if o.group == harness.QueueMode {
		return more
	}
	return "subscriptionMode=all&consumerGroup=" + url.QueryEscape(o.group) + "&" + more
}

// next waits for one message of any partition.
func (o operator) next() harness.Message {
	o.t.Helper()
	got := o.b.Pop(o.t, o.queue, o.query("batch=1&wait=true&timeout=20000"))
	require.Len(o.t, got.Messages, 1)
	return got.Messages[0]
}

func (o operator) requireNothing() {
	o.t.Helper()
	o.b.Pop(o.t, o.queue, o.query("wait=false")).RequireEmpty(o.t)
}

// fail pops the next message of a partition and acks it as failed.
func (o operator) fail(partition string) {
	o.t.Helper()
	ack := o.b.PopPartition(o.t, o.queue, partition, o.query("batch=1")).Messages[0].Ack("failed")
	ack.Error = "no stock"
	o.b.AckOK(o.t, o.group, ack)
}

func (o operator) stuck(query string) (page object, rows []object) {
	o.t.Helper()
	page = getObject(o.t, o.b, o.path("", "stuck")+"?"+query)
	for _, row := range page["partitions"].([]any) {
		rows = append(rows, row.(object))
	}
	return page, rows
}

// states returns the listed partitions as "name state".
func (o operator) states(query string) (states []string) {
	o.t.Helper()
	_, rows := o.stuck(query)
	for _, row := range rows {
		states = append(states, fmt.Sprint(row["partition"], " ", row["state"]))
	}
	return states
}

func (o operator) depth(members ...string) object {
	o.t.Helper()
	return part(getObject(o.t, o.b, "/api/v1/resources/queues/"+o.queue+"/depth?includePartitions=false&group="+url.QueryEscape(o.group)), members...)
}

const haltAtOnce = `{"retryLimit":0,"onExhausted":"halt"}`

func TestAPausedGroupGetsNothingUntilItIsResumed(t *testing.T) {
	t.Parallel()
	for _, group := range []string{"a/b c", harness.QueueMode} {
		t.Run(group, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.group = group
			o.b.PushEach(t, o.queue, "p", 1)
			leased := o.next()
			paused := o.do("", "pause", "")
			require.Equal(t, object{"success": true, "consumerGroup": group, "queueName": o.queue, "paused": true, "until": nil}, without(paused, "since"))
			require.Equal(t, paused, o.do("", "pause", "{}"), "a repeated pause keeps its start")
			o.b.AckOK(t, group, leased.Ack("completed"))

			ids := o.b.PushEach(t, o.queue, "later", 1)
			o.requireNothing()
			o.b.PopPartition(t, o.queue, "later", o.query("")).RequireEmpty(t)
			page, rows := o.stuck("")
			require.Equal(t, object{"paused": true, "pausedSince": paused["since"], "pausedUntil": nil}, without(page, "partitions"))
			require.Len(t, rows, 1, "p has no pending message")
			require.Equal(t, object{
				"partition": "later", "state": "paused", "offset": 0.0, "transactionId": ids[0], "attempts": 0.0, "lastError": nil,
				"since": paused["since"], "until": nil,
			}, without(rows[0], "partitionId"))
			require.Equal(t, object{"state": "Paused", "paused": true}, part(groupsOf(t, o.b, o.queue)[0], "state", "paused"))
			require.Equal(t, object{"pending": 1.0, "ready": 0.0, "partitionsWithWork": 0.0, "partitionsHeld": 1.0},
				o.depth("pending", "ready", "partitionsWithWork", "partitionsHeld"))
			require.Equal(t, true, o.do("later", "resume", "")["paused"], "the pause of the group stays")
			require.Len(t, o.b.PopPartition(t, o.queue, "later", "consumerGroup=other&subscriptionMode=all").Messages, 1)

			require.Equal(t, true, o.do("", "resume", "")["resumed"])
			require.Equal(t, ids[0], o.next().TransactionID)
			require.Equal(t, false, o.do("", "resume", "")["resumed"])
		})
	}
}

func TestAPauseMayPrecedeItsPartitionAndItsGroup(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	res := o.b.Post(t, o.path("", "partitions")+"/eu/a%20b/pause/", "")
	require.Equal(t, http.StatusOK, res.Status, res)
	const warning = "the group has not read this queue yet; the partition does not exist yet"
	require.Equal(t, object{"partitionName": "eu/a b", "warning": warning}, part(res.Object(t), "partitionName", "warning"))
	require.Equal(t, warning, res.Header.Get("Queen-Warning"))
	require.Equal(t, []string{"eu/a b paused"}, o.states(""))
	require.Len(t, groupsOf(t, o.b, o.queue), 1)

	held, free := o.b.PushEach(t, o.queue, "eu/a b", 1), o.b.PushEach(t, o.queue, "free", 1)
	require.Equal(t, free[0], o.next().TransactionID)
	require.Equal(t, 1.0, o.do("", "resume", "")["pausesRemaining"])
	o.do("eu/a b", "seek", `{"timestamp":"2020-01-01"}`)
	o.requireNothing()
	o.do("eu/a b", "resume", "")
	require.Equal(t, held[0], o.next().TransactionID)
}

// pauseBriefly pauses for two seconds and returns the end, which encode turns into the request's
// until. It tries again if that time had passed before the broker saw it.
func pauseBriefly(t *testing.T, b *harness.Broker, path string, encode func(time.Time) any) (until time.Time) {
	t.Helper()
	var a harness.Response
	harness.Eventually(t, time.Minute, "a pause arrives before its end", func() bool {
		until = time.Now().Add(2 * time.Second).Truncate(time.Millisecond)
		a = b.Post(t, path, mustJSON(t, object{"until": encode(until)}))
		return a.Status != http.StatusBadRequest || time.Now().Before(until)
	})
	require.Equal(t, http.StatusOK, a.Status, a)
	return until
}

func TestAPauseEndsAtItsTime(t *testing.T) {
	t.Parallel()
	for _, partition := range []string{"", "p"} {
		t.Run("partition="+partition, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			require.Equal(t, "2200-01-01T00:00:00.000Z", o.do(partition, "pause", `{"until":"2200-01-01"}`)["until"])
			o.b.PushEach(t, o.queue, "p", 1)
			o.requireNothing()
			_, rows := o.stuck("")
			require.Equal(t, "2200-01-01T00:00:00.000Z", rows[0]["until"])

			until := pauseBriefly(t, o.b, o.path(partition, "pause"), func(at time.Time) any { return at.UnixMilli() })
			o.next()
			require.False(t, time.Now().Before(until))
			require.Empty(t, o.states(""))
		})
	}
}

func TestStuckPartitionsAreListedAndResumed(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	ids := map[string][]string{}
	for _, p := range []string{"a", "b", "c", "d", "e"} {
		ids[p] = o.b.PushTogether(t, o.queue, p, 2)
	}
	o.b.AckOK(t, o.group, o.b.PopPartition(t, o.queue, "a", o.query("batch=1")).Acks("completed")...)
	o.fail("a")
	o.fail("d")
	o.b.Configure(t, o.queue, `{"retryLimit":1,"onExhausted":"halt","retryDelay":200000}`)
	o.fail("b")
	o.do("c", "pause", "")
	o.do("d", "pause", "")

	require.Equal(t, []string{"a halted", "b waiting", "c paused", "d halted"}, o.states(""))
	for query, want := range map[string][]string{
		"state=halted": {"a halted", "d halted"}, "state=Paused": {"c paused"}, "state=waiting": {"b waiting"}, "partition=b": {"b waiting"},
		"partition=e": nil, "partition=b&state=halted": nil, "limit=2&offset=1": {"b waiting", "c paused"}, "after=b&state=halted": {"d halted"},
	} {
		require.Equal(t, want, o.states(query), query)
	}
	page, rows := o.stuck("limit=3")
	require.Equal(t, object{"offset": 1.0, "transactionId": ids["a"][1], "attempts": 1.0, "lastError": "no stock", "until": nil},
		part(rows[0], "offset", "transactionId", "attempts", "lastError", "until"))
	require.WithinDuration(t, requireInstant(t, rows[1]["since"]).Add(200*time.Second), requireInstant(t, rows[1]["until"]), 5*time.Second)
	page, rows = o.stuck(fmt.Sprint("limit=1&after=", page["next"]))
	require.Equal(t, "d", rows[0]["partition"])
	require.NotContains(t, page, "next")

	require.Equal(t, object{"state": "Halted", "paused": false, "haltedPartitions": 2.0}, part(groupsOf(t, o.b, o.queue)[0], "state", "paused", "haltedPartitions"))
	require.Equal(t, 2.0, getObject(t, o.b, groupPath(o.group)+"?limit=1")[o.queue].(object)["haltedPartitions"])
	require.Equal(t, object{"pending": 9.0, "ready": 2.0, "partitionsReady": 1.0, "partitionsWithWork": 1.0, "partitionsHeld": 4.0},
		o.depth("pending", "ready", "partitionsReady", "partitionsWithWork", "partitionsHeld"))
	require.Equal(t, ids["e"][0], o.next().TransactionID)
	require.Equal(t, 1.0, o.depth("partitionsWithWork")["partitionsWithWork"], "a leased partition still needs its consumer")

	require.Equal(t, object{"partitionsResumed": 2.0, "pausesRemaining": 2.0}, part(o.do("", "resume", ""), "partitionsResumed", "pausesRemaining"))
	require.Equal(t, []string{"b waiting", "c paused", "d paused"}, o.states(""))
	require.Equal(t, ids["a"][1], o.next().TransactionID)

	o.do("b", "resume", "")
	o.fail("b")
	require.Equal(t, []string{"b halted"}, o.states("partition=b"), "ending a wait gives no retry back")
	o.do("b", "resume", "")
	o.fail("b")
	require.Equal(t, []string{"b waiting"}, o.states("partition=b"), "ending a halt does")
}

func TestHoldRoutesRejectBadRequests(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.PushEach(t, o.queue, "p", 1)
	for _, c := range []struct{ partition, action, body, says string }{
		{"", "pause", `{"until":"5m ago"}`, "must be in the future"},
		{"p", "pause", `{"until":"now"}`, "must be in the future"},
		{"", "pause", `{"until":"soon"}`, "RFC 3339"},
		{"", "pause", `{"partition":"p"}`, "until"},
		{"", "resume", `{"partition":"p"}`, "unknown member"},
		{"p", "resume", `{"until":"2200-01-01"}`, "unknown member"},
		{"p", "skip", `{"offset":-1}`, "from 0"},
		{"p", "skip", `{"count":2}`, "offset"},
	} {
		require.Contains(t, o.want(http.StatusBadRequest, c.partition, c.action, c.body)["error"], c.says, c)
	}
	require.Equal(t, http.StatusBadRequest, o.b.Post(t, o.path("", "pause")+"?until=2200-01-01", "").Status)
	require.Equal(t, http.StatusBadRequest, o.b.Post(t, o.path("", "partitions")+"//pause", "").Status)
	require.Contains(t, errorOf(t, o.b, o.path("", "stuck")+"?state=slow", http.StatusBadRequest), "halted, paused, waiting")
	require.Empty(t, o.states(""))

	require.Equal(t, "Partition not found", o.want(http.StatusNotFound, "other", "resume", "")["error"])
	require.Equal(t, "Partition not found", o.want(http.StatusNotFound, "other", "skip", "")["error"])
	require.Contains(t, o.want(http.StatusNotFound, "p", "skip", "")["error"], "Consumer group not found")
	o.queue += "-unknown"
	for _, route := range [][2]string{{"", "pause"}, {"", "resume"}, {"p", "pause"}, {"p", "resume"}, {"p", "skip"}} {
		require.Equal(t, "Queue not found", o.want(http.StatusNotFound, route[0], route[1], "")["error"], route)
	}
	require.Equal(t, "Queue not found", errorOf(t, o.b, o.path("", "stuck"), http.StatusNotFound))
}

func TestResumeEndsRetryDelaysOnlyWithWaiting(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"retryDelay":3600000,"retryMaxDelay":3600000}`)
	for _, partition := range partitions(3) {
		b.PushTogether(t, q, partition, 1)
		for _, group := range []string{"g", "other"} {
			b.AckOK(t, group, b.PopPartition(t, q, partition, "consumerGroup="+group).Acks("failed")...)
		}
	}
	resume := groupPath("g", "queues", q, "resume")
	requireBadPost(t, b, resume, `{"waiting":"soon"}`, "waiting")
	out := postOK(t, b, resume, "")
	require.Equal(t, []any{false, 3.0, nil}, []any{out["resumed"], out["partitionsWaiting"], out["waitsEnded"]})
	b.Pop(t, q, "consumerGroup=g").RequireEmpty(t)

	out = postOK(t, b, resume, `{"waiting":true}`)
	require.Equal(t, []any{true, 0.0, 3.0}, []any{out["resumed"], out["partitionsWaiting"], out["waitsEnded"]})
	popped := b.Pop(t, q, "consumerGroup=g&partitions=10&wait=true")
	require.NotEmpty(t, popped.Messages)
	require.Equal(t, 2, popped.Messages[0].Attempt, "it keeps the retry that it has used")
	b.Pop(t, q, "consumerGroup=other").RequireEmpty(t)
}
