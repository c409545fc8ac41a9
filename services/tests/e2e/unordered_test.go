package e2e_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// unorderedItems returns messages with the payloads and transaction ids from from to before to.
func unorderedItems(queue, partition string, from, to int) (items []harness.Item) {
	for i := from; i < to; i++ {
		items = append(items, harness.Item{Queue: queue, Partition: partition, TransactionID: strconv.Itoa(i), Payload: i, Ordered: new(false)})
	}
	return items
}

func (o operator) pushUnordered(partition string, from, to int) {
	o.t.Helper()
	o.b.PushQueued(o.t, unorderedItems(o.queue, partition, from, to)...)
}

// popUpTo waits until it has n messages, each with a lease of its own.
func (o operator) popUpTo(n int) (messages []harness.Message) {
	o.t.Helper()
	for len(messages) < n {
		got := o.b.Pop(o.t, o.queue, o.query(fmt.Sprintf("batch=%d&partitions=0&unorderedBatch=1&wait=true&timeout=20000", n-len(messages))))
		require.NotEmpty(o.t, got.Messages, "after %d of %d", len(messages), n)
		messages = append(messages, got.Messages...)
	}
	slices.SortStableFunc(messages, func(a, b harness.Message) int { return int(a.Offset - b.Offset) })
	return messages
}

func (o operator) ackAs(status string, messages ...harness.Message) {
	o.t.Helper()
	o.b.AckOK(o.t, o.group, harness.Popped{Messages: messages}.Acks(status)...)
}

func dataOf(messages []harness.Message) []string {
	return harness.Popped{Messages: messages}.Payloads()
}

func TestAFailingUnorderedMessageHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	for kind, path := range map[string]func(o operator) string{
		"one range": func(o operator) string { return harness.PopPath(o.queue, o.query("batch=50")) },
		"spread":    func(o operator) string { return harness.PopPath(o.queue, o.query("batch=50&partitions=7")) },
		"concurrent": func(o operator) string {
			return harness.PopPath(o.queue, o.query("batch=50&partitions=20&concurrent=true"))
		},
		"autopilot": func(o operator) string { return harness.PopPath(o.queue, o.query("autopilot=true")) },
		"labels":    func(o operator) string { return "/api/v1/pop?" + o.query("batch=50&partitions=3&task="+o.queue) },
		"partition": func(o operator) string { return harness.PopPartitionPath(o.queue, "Default", o.query("batch=50")) },
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.b.Configure(t, o.queue, fmt.Sprintf(`{"retryDelay":3600000,"task":%q}`, o.queue))
			o.pushUnordered("", 0, 120)
			o.pushUnordered("", 120, 200)
			completed, failed := map[int64]bool{}, 0
			for len(completed) < 180 || failed < 20 {
				got, err := o.b.TryPop(t.Context(), path(o)+"&wait=true&timeout=20000")
				require.NoError(t, err)
				require.NotEmpty(t, got.Messages, "after %d", len(completed))
				stopped := map[string]bool{}
				var acks []harness.Ack
				for _, m := range got.Messages {
					require.Equal(t, "Default", m.Partition)
					require.Equal(t, new(false), m.Ordered)
					require.False(t, completed[m.Offset], "%d is delivered again", m.Offset)
					switch {
					case stopped[m.PartitionID]:
					case m.Offset%10 == 3:
						acks, stopped[m.PartitionID] = append(acks, m.Ack("failed")), true
						failed++
					default:
						acks, completed[m.Offset] = append(acks, m.Ack("completed")), true
					}
				}
				o.b.AckOK(t, o.group, acks...)
			}
			o.requireNothing()
			require.Equal(t, 20, failed)
			require.Equal(t, object{"pending": 20.0, "partitionsWithWork": 0.0}, o.depth("pending", "partitionsWithWork"))
			require.Equal(t, slices.Repeat([]string{"Default waiting"}, 20), o.states(""))

			o.do("", "resume", `{"waiting":true}`)
			again := o.popUpTo(20)
			for i, m := range again {
				require.Equal(t, []int{10*i + 3, 2}, []int{int(m.Offset), m.Attempt})
			}
			o.ackAs("completed", again...)
			require.Equal(t, object{"pending": 0.0}, o.depth("pending"))
		})
	}
}

func TestTheTwoKindsOfMessagesShareAPartitionAndNoOrder(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.b.PushEach(t, o.queue, "ann", 2)
	o.fail("ann")
	o.pushUnordered("ann", 0, 3)
	require.Equal(t, "duplicate", o.b.Push(t, unorderedItems(o.queue, "ann", 1, 2)...)[0].Status)
	require.Equal(t, "queued", o.b.Push(t, unorderedItems(o.queue, strings.Repeat("n", 1024), 1, 2)...)[0].Status)
	o.do(strings.Repeat("n", 1024), "pause", ``)
	require.Equal(t, object{"pending": 6.0, "partitionsWithWork": 3.0}, o.depth("pending", "partitionsWithWork"))

	o.do("ann", "pause", ``)
	o.requireNothing()
	o.do("ann", "skip", `{"offset":0}`)
	o.do("ann", "resume", ``)
	got := o.popUpTo(4)
	require.ElementsMatch(t, []string{"0", "1", "1", "2"}, dataOf(got))
	o.ackAs("completed", got...)
	require.Equal(t, "skipped", o.do("", "wait", `{"partition":"ann","offset":0}`)["state"])
	require.Equal(t, "completed", o.do("", "wait", `{"partition":"ann","offset":0,"ordered":false}`)["state"])

	o.do("ann", "seek", `{"offset":2,"ordered":false}`)
	require.Equal(t, []string{"2"}, dataOf(o.popUpTo(1)))
	o.do("ann", "seek", `{"toStart":true}`)
	require.Len(t, o.popUpTo(5), 5)
	purged := o.b.Post(t, "/api/v1/resources/queues/"+o.queue+"/purge", `{"partition":"ann"}`).Object(t)
	require.Subset(t, purged["deleted"], object{"messages": 5.0})
	require.Equal(t, object{"pending": 1.0}, o.depth("pending"))
}

func TestAnUnorderedMessageIsGivenUpAndRedrivenAlone(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{"retryLimit":1,"retryDelay":0}`)
	o.pushUnordered("ann", 0, 3)
	first := o.popUpTo(3)
	o.ackAs("failed", first[1])
	o.ackAs("failed", o.popUpTo(1)...)
	letters := o.b.DLQ(t, o.queue, "")
	require.Len(t, letters, 1)
	require.Equal(t, []string{"ann", "1"}, []string{letters[0].Partition, letters[0].TransactionID})

	require.Equal(t, http.StatusOK, o.b.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"partition":"ann"}`, o.queue)).Status)
	replay := o.popUpTo(1)[0]
	require.Equal(t, []any{"1", new(false)}, []any{string(replay.Data), replay.Ordered})
	o.ackAs("dlq", replay)
	moved := o.b.Post(t, "/api/v1/dlq/"+o.b.DLQ(t, o.queue, "")[0].ID+"/replay", `{"partition":"bob"}`).Object(t)
	require.Subset(t, moved, object{"partition": "bob", "ordered": false})
	o.ackAs("completed", o.popUpTo(1)[0], first[0], first[2])
	require.Equal(t, object{"pending": 0.0}, o.depth("pending"))
}

func TestAHaltedUnorderedMessageIsSkippedOrResumed(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.pushUnordered("ann", 0, 4)
	got := o.popUpTo(4)
	o.ackAs("failed", got[1], got[3])
	o.ackAs("completed", got[0], got[2])
	o.pushUnordered("ann", 4, 5)
	o.ackAs("completed", o.popUpTo(1)...)
	require.Equal(t, "completed", o.do("", "wait", `{"partition":"ann","offset":2}`)["state"])
	require.Equal(t, "halted", o.do("", "wait", `{"partition":"ann"}`)["state"])

	page, rows := o.stuck("limit=1")
	require.Subset(t, rows[0], object{"partition": "ann", "ordered": false, "state": "halted", "offset": 1.0, "transactionId": "1"})
	_, rows = o.stuck("limit=1&after=" + url.QueryEscape(page["next"].(string)))
	require.Subset(t, rows[0], object{"offset": 3.0})
	o.want(http.StatusConflict, "ann", "skip", `{"offset":2}`)
	require.Subset(t, o.do("ann", "skip", `{"offset":3}`), object{"partitionName": "ann", "deadLettered": true})
	o.do("ann", "resume", ``)
	require.Equal(t, []string{"1"}, dataOf(o.popUpTo(1)))
	o.requireNothing()
}

func TestOnlyTheUnacknowledgedUnorderedMessagesReturnAfterAnExpiry(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("", 0, 6)
	got := o.b.Pop(t, o.queue, o.query("batch=6&partitions=2&leaseSeconds=3")).Messages
	require.Len(t, got, 6)
	o.ackAs("completed", got[0], got[3], got[4])
	again := o.popUpTo(3)
	require.Equal(t, []string{"1", "2", "5"}, dataOf(again))
	require.False(t, o.b.Ack(t, o.group, got[5].Ack("completed"))[0].Success, "the old lease has ended")
	o.ackAs("completed", again...)
	require.Equal(t, object{"pending": 0.0}, o.depth("pending"))
}

func (o operator) shorten(m harness.Message) any {
	o.t.Helper()
	res := o.b.Post(o.t, "/api/v1/leases/shorten", mustJSON(o.t, object{"leases": []any{m}}))
	require.Equal(o.t, http.StatusOK, res.Status, res)
	return res.Object(o.t)["states"].([]any)[0]
}

func TestAShortenedLeaseHandsBackTheMessagesBehindASlowOne(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("", 0, 5)
	got := o.b.Pop(t, o.queue, o.query("batch=5")).Messages
	require.Equal(t, "shortened", o.shorten(got[1]))
	require.Equal(t, "shortened", o.shorten(got[1]), "it may be repeated")
	rest := o.popUpTo(3)
	require.Equal(t, []string{"2", "3", "4"}, dataOf(rest))
	require.Equal(t, 1, rest[0].DeliveryAttempt)
	require.False(t, o.b.Ack(t, o.group, got[2].Ack("completed"))[0].Success)
	o.ackAs("completed", got[:2]...)
	require.Equal(t, "ended", o.shorten(got[1]))
	o.ackAs("completed", rest...)
	require.Equal(t, object{"pending": 0.0}, o.depth("pending"))

	o.b.PushEach(t, o.queue, "p", 1)
	res := o.b.Post(t, "/api/v1/leases/shorten", mustJSON(t, object{"leases": []any{o.next()}}))
	require.Equal(t, http.StatusBadRequest, res.Status)
	require.Contains(t, res.ErrorText(t), `"ordered": false`)
}

func TestAnAckInSQLCountsOnceWhileItsLeaseIsShortened(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("", 0, 3)
	got := o.b.Pop(t, o.queue, o.query("batch=3")).Messages
	const ack = `SELECT queen.ack(partition_id => $1, consumer_group => $2, lease_id => $3, "offset" => $4)`
	tx, err := o.b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	_, err = tx.Exec(t.Context(), ack, got[0].PartitionID, o.group, got[0].LeaseID, got[0].Offset)
	require.NoError(t, err)
	require.Equal(t, "locked", o.shorten(got[0]))
	o.pushUnordered("", 3, 4)
	require.Equal(t, []string{"3"}, dataOf(o.popUpTo(1)), "the open transaction holds up no other message")
	require.NoError(t, tx.Commit(t.Context()))

	require.Equal(t, "shortened", o.shorten(got[1]))
	_, err = o.b.DB.Pool.Exec(t.Context(), ack, got[2].PartitionID, o.group, got[2].LeaseID, got[2].Offset)
	require.Error(t, err, "that message was handed back")
	o.b.DB.Exec(t, ack, got[1].PartitionID, o.group, got[1].LeaseID, got[1].Offset)
	require.Equal(t, []string{"2"}, dataOf(o.popUpTo(1)))
	o.requireNothing()
}

func TestEveryWayToSendTakesOrdered(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	harness.StartSweeper(t, b.DB)
	o := operator{t, b, "q", "g"}
	delayed := unorderedItems("q", "p", 0, 1)[0]
	delayed.DelayMs = 1
	b.Push(t, delayed)
	b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(unorderedItems("q", "p", 1, 2)...)}})
	b.DB.Exec(t, `SELECT queen.send('q', '2', partition => 'p', ordered => false)`)
	timer := b.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"q","timerKey":"k","partition":"p","delayMs":0,"payloadJson":3,"ordered":false}]}`)
	require.Equal(t, http.StatusOK, timer.Status, timer)
	schedule := b.Put(t, "/api/v1/schedules/s/k", `{"everyMs":1000,"partition":"p","payload":4,"ordered":false}`)
	require.Subset(t, schedule.Object(t), object{"partition": "p", "ordered": false})
	require.Subset(t, b.Put(t, "/api/v1/schedules/s/k", string(schedule.Body)).Object(t), object{"ordered": false}, "a response can be sent back")

	got := append(o.popUpTo(4), operator{t, b, "s", "g"}.next())
	require.ElementsMatch(t, numbers(0, 5), dataOf(got))
	for _, m := range got {
		require.Equal(t, []any{"p", new(false)}, []any{m.Partition, m.Ordered})
	}

	for path, body := range map[string]string{
		"/api/v1/push":        `{"items":[{"queue":"q","payload":1,"ordered":"perhaps"}]}`,
		"/api/v1/transaction": `{"operations":[{"type":"push","items":[{"queue":"q","payload":1,"ordered":[]}]}]}`,
		"/api/v1/timers":      `{"operations":[{"op":"schedule","queue":"q","timerKey":"k","delayMs":0,"payloadJson":3,"ordered":"perhaps"}]}`,
	} {
		res := b.Post(t, path, body)
		require.Equal(t, http.StatusBadRequest, res.Status, res)
		require.Regexp(t, "ordered.*(true or false|boolean)", string(res.Body))
	}
	require.Contains(t, b.Put(t, "/api/v1/schedules/s/k", `{"everyMs":1000,"payload":4,"ordered":2}`).ErrorText(t), "a boolean")
	require.Contains(t, b.Get(t, harness.PopPath("q", "unorderedBatch=0")).ErrorText(t), "a whole number from 1")
	require.Contains(t, b.Post(t, "/api/v1/push", `{"items":[{"queue":"q","partition":"p\u001f","payload":1}]}`).ErrorText(t), "control character")
}

func TestNoResponseShowsHowUnorderedMessagesAreStored(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.pushUnordered("ann", 0, 6)
	o.pushUnordered("bob", 6, 8)
	o.b.Post(t, "/api/v1/timers", fmt.Sprintf(`{"operations":[{"op":"schedule","queue":%q,"timerKey":"k","partition":"ann","delayMs":3600000,"payloadJson":3,"ordered":false}]}`, o.queue))
	o.b.Put(t, "/api/v1/schedules/"+o.queue+"/k", `{"everyMs":3600000,"partition":"ann","payload":4,"ordered":false}`)
	got := o.b.PopPartition(t, o.queue, "ann", o.query("batch=4&partitions=4&unorderedBatch=1")).Messages
	for len(got) < 4 {
		got = append(got, o.b.PopPartition(t, o.queue, "ann", o.query("batch=1")).Messages...)
	}
	o.ackAs("dlq", got[0])
	o.ackAs("failed", got[1])
	o.ackAs("completed", got[3])
	o.b.Post(t, "/api/v1/traces", mustJSON(t, object{"transactionId": "2", "partitionId": got[2].PartitionID, "traceNames": []string{o.queue}, "data": object{}}))

	queue, in := "/api/v1/resources/queues/"+o.queue, "?queue="+o.queue
	for _, path := range []string{
		queue, queue + "/depth?group=" + o.group, queue + "/partitions/ann", "/api/v1/status/queues/" + o.queue,
		"/api/v1/resources/partitions" + in, "/api/v1/resources/partitions" + in + "&limit=1&name=an", "/api/v1/resources/partitions" + in + "&contains=nn",
		"/api/v1/messages" + in, "/api/v1/messages" + in + "&partition=ann&limit=1", "/api/v1/messages/search" + in + "&transactionId=0",
		"/api/v1/partitions/messages" + in + "&partition=ann", "/api/v1/partitions/messages/2" + in + "&partition=ann&ordered=false",
		"/api/v1/messages/" + got[2].PartitionID + "/2", "/api/v1/traces/by-name/" + o.queue, "/api/v1/dlq" + in + "&partition=ann",
		groupPath(o.group), o.path("", "stuck"), o.path("", "cursors") + "?limit=1&sort=name", o.path("", "workers"),
		"/api/v1/timers/" + o.queue, "/api/v1/timers/" + o.queue + "/k", "/api/v1/schedules/" + o.queue,
	} {
		res := o.b.Get(t, path)
		require.Equal(t, http.StatusOK, res.Status, "%s: %s", path, res)
		require.Contains(t, string(res.Body), `"ann"`, path)
		require.NotContains(t, strings.ToLower(string(res.Body)), `\u001f`, path)
	}
	fetched := o.b.Post(t, "/api/v1/fetch", fmt.Sprintf(`{"entries":[{"queue":%q,"partition":"ann","offset":4,"ordered":false}]}`, o.queue)).Object(t)
	require.Len(t, fetched["entries"].([]any)[0].(object)["records"], 2)

	states := map[string]string{}
	for _, m := range getObject(t, o.b, "/api/v1/partitions/messages"+in+"&partition=ann")["messages"].([]any) {
		states[m.(object)["transactionId"].(string)] = m.(object)["status"].(string)
	}
	require.Equal(t, map[string]string{"0": "dead_letter", "1": "pending", "2": "processing", "3": "completed", "4": "pending", "5": "pending"}, states)
	group := getObject(t, o.b, "/api/v1/resources/consumer-groups"+in)["groups"].([]any)[0]
	require.Subset(t, group, object{"partitions": 1.0, "pending": 4.0, "partitionsHalted": 1.0})
}

func TestAWaitingPopOfEachKindGetsUnorderedMessages(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.b.Configure(t, o.queue, fmt.Sprintf(`{"retryDelay":300,"task":%q}`, o.queue))
	o.pushUnordered("p", 0, 1)
	first := o.next()
	wait := o.query("batch=1&wait=true&timeout=30000")
	paths := []string{harness.PopPath(o.queue, wait), harness.PopPartitionPath(o.queue, "p", wait), "/api/v1/pop?task=" + o.queue + "&" + wait}
	results := make(chan harness.Popped, 2*len(paths))
	for _, path := range slices.Concat(paths, paths) {
		go func() {
			got, _ := o.b.TryPop(t.Context(), path)
			results <- got
		}()
	}
	time.Sleep(200 * time.Millisecond)
	o.pushUnordered("p", 1, 6)
	o.ackAs("failed", first)
	var payloads []string
	for range cap(results) {
		payloads = append(payloads, (<-results).Payloads()...)
	}
	require.ElementsMatch(t, numbers(0, 6), payloads)
}

func TestAutoAckAndConflationOfUnorderedMessages(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 5)
	leased := o.popUpTo(1)[0]
	require.Equal(t, numbers(1, 5), o.b.Pop(t, o.queue, o.query("autoAck=true")).Payloads())
	o.ackAs("retry", leased)
	require.Equal(t, numbers(0, 1), o.b.Pop(t, o.queue, o.query("autoAck=true&wait=true&timeout=20000")).Payloads())
	require.Equal(t, object{"pending": 0.0}, o.depth("pending"))

	o.group += "-latest"
	newest := o.b.Pop(t, o.queue, o.query("conflation=true"))
	require.Equal(t, numbers(4, 5), newest.Payloads())
	o.pushUnordered("p", 5, 7)
	o.ackAs("completed", newest.Messages...)
	require.Equal(t, "6", string(o.next().Data))
}

func TestRetentionKeepsAWaitingUnorderedMessageAndNoRowsOfTheOthers(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	o := operator{t, b, "q", "g"}
	b.Configure(t, "q", `{"retryDelay":3600000,"retentionEnabled":true,"completedRetentionSeconds":1}`)
	for i := range 3 {
		o.pushUnordered("", 100*i, 100*i+100)
	}
	got := o.popUpTo(300)
	o.ackAs("failed", got[150])
	o.ackAs("completed", slices.Delete(got, 150, 151)...)
	harness.StartMaintainer(t, b.DB, "RETENTION_INTERVAL=200")
	count := func(table string) int { return harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.`+table) }
	harness.Eventually(t, 2*time.Minute, "the rows of completed messages are deleted", func() bool {
		return count("log_segments") == 2 && count("log_consumers") == 3 // the cursor, the waiting message and a spare range
	})
	o.do("", "resume", `{"waiting":true}`)
	last := o.popUpTo(1)
	require.Equal(t, []string{"150"}, dataOf(last))
	o.ackAs("completed", last...)
	harness.Eventually(t, 2*time.Minute, "all are deleted", func() bool { return count("log_segments") == 0 })
	require.Equal(t, 1, count("log_partitions"))
}

func TestAnAckWithoutALeaseDoesNotSucceedForAMessageInAnotherRange(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("", 0, 3)
	got := o.b.Pop(t, o.queue, o.query("batch=3")).Messages
	o.ackAs("retry", got[0])
	moved := o.popUpTo(3)
	o.ackAs("completed", moved[2])
	stale := moved[1].Ack("completed")
	stale.PartitionID, stale.LeaseID = moved[2].PartitionID, ""
	require.False(t, o.b.Ack(t, o.group, stale)[0].Success)
	o.ackAs("completed", moved[:2]...)
	require.True(t, o.b.Ack(t, o.group, stale)[0].Noop)
}
