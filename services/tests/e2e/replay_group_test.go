package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const onlyGroup = `,"onlyGroup":true`

// completeAll completes everything that pops of the queue deliver to a group, and returns the payloads.
func completeAll(t *testing.T, b *harness.Broker, queue, group, more string) []string {
	t.Helper()
	payloads := []string{}
	for {
		popped := b.PopPartition(t, queue, "p", "batch=100&consumerGroup="+group+more)
		if len(popped.Messages) == 0 {
			return payloads
		}
		payloads = append(payloads, popped.Payloads()...)
		b.AckOK(t, group, popped.Acks("completed")...)
	}
}

// failAll dead-letters the next n messages of the partition p for a group.
func failAll(t *testing.T, b *harness.Broker, queue, group string, n int) {
	t.Helper()
	for range n {
		require.True(t, b.AckOK(t, group, b.Pop(t, queue, "batch=1&wait=true&consumerGroup="+group).Acks("dlq")...)[0].DLQ)
	}
}

// requirePending requires the same count from every route that has one. An empty group stands for the queue.
func requirePending(t *testing.T, b *harness.Broker, queue, group string, want int) {
	t.Helper()
	number := func(path string, steps ...any) {
		t.Helper()
		var value any
		b.Get(t, path).Into(t, &value)
		for _, step := range steps {
			switch step := step.(type) {
			case string:
				value = value.(map[string]any)[step]
			case int:
				value = value.([]any)[step]
			}
		}
		assert.EqualValues(t, want, value, path)
	}
	if group == "" {
		number("/api/v1/resources/queues/"+queue+"/depth", "pending")
		number("/api/v1/resources/queues/"+queue, "totals", "pending")
		assert.Equal(t, want, harness.Value[int](t, b.DB, `SELECT (queen.queues_pending_v1(ARRAY[id]))[1] FROM queen.queues WHERE name = $1`, queue), "maxSize")
		assert.Equal(t, want, harness.Value[int](t, b.DB, `SELECT r_pending FROM queen.log_stats_page_v1($2, 1) AS s
			JOIN queen.queues AS q ON q.id = s.r_queue AND q.name = $1`, queue, b.DB.PartitionID(t, queue, "p")), "statistics")
		return
	}
	number("/api/v1/resources/queues/"+queue+"/depth?group="+group, "pending")
	number(groupPath(group, "queues", queue, "cursors"), "cursors", 0, "pending")
	number(groupPath(group)+"?queue="+queue, queue, "partitions", 0, "offsetLag")
	number("/api/v1/resources/consumer-groups?queue="+queue+"&name="+group, "groups", 0, "pending")
	assert.Equal(t, want, harness.Value[int](t, b.DB, `SELECT r_lag FROM queen.group_lag_page_v2($1, 1, 100000) WHERE r_group = $2`,
		b.DB.PartitionID(t, queue, "p"), group), "metric")
	var all []struct {
		Name, QueueName string
		TotalLag        int
	}
	b.Get(t, groupsPath).Into(t, &all)
	assert.Contains(t, all, struct {
		Name, QueueName string
		TotalLag        int
	}{group, queue, want})
}

func TestReplayForOneGroupIsNeitherDeliveredToOthersNorPendingForThem(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 2)
	require.Len(t, completeAll(t, b, q, "billing", ""), 2)
	failAll(t, b, q, "mailer", 2)
	b.AckOK(t, "slow", b.Pop(t, q, "batch=1&consumerGroup=slow").Acks("completed")...)

	require.Equal(t, [2]int{1, 1}, redriven(t, b, q, onlyGroup+`,"limit":1`))
	pushValue(t, b, q, "p", 7)
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, onlyGroup))
	for group, want := range map[string]int{"billing": 1, "mailer": 3, "slow": 2, "": 4} {
		requirePending(t, b, q, group, want)
	}

	popped := b.Pop(t, q, "batch=100&wait=true&consumerGroup=mailer")
	require.Equal(t, []string{"0", "7", "1"}, popped.Payloads())
	b.AckOK(t, "mailer", popped.Acks("completed")...)
	requirePending(t, b, q, "", 2)
	popped = b.Pop(t, q, "batch=100&wait=true&consumerGroup=billing")
	require.Equal(t, []string{"7"}, popped.Payloads())
	b.AckOK(t, "billing", popped.Acks("completed")...)
	requirePending(t, b, q, "billing", 0)
	b.Pop(t, q, "consumerGroup=billing").RequireEmpty(t)
	require.Equal(t, []string{"1", "7"}, completeAll(t, b, q, "slow", ""))
	requirePending(t, b, q, "", 0)

	require.Equal(t, []string{"0", "1", "7"}, completeAll(t, b, q, "later", ""), "a new group")
	require.EqualValues(t, 3, postOK(t, b, seekPath("billing", q)+"-preview", `{"toStart":true}`)["redelivered"])
	postOK(t, b, seekPath("billing", q), `{"toStart":true}`)
	requirePending(t, b, q, "billing", 3)
	require.Equal(t, []string{"0", "1", "7"}, completeAll(t, b, q, "billing", ""), "after a seek")
	detail := b.Get(t, "/api/v1/messages/"+popped.PartitionID+"/"+fetchedAt(t, b, q, 4)).Object(t)
	require.Equal(t, "mailer", detail["onlyGroup"])
	require.Len(t, detail["consumerGroups"], 1)
	require.NotContains(t, detail, "skipped")
}

func TestReplayForOneGroupHasTheStatusOfThatGroup(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 3)
	b.AckOK(t, "slow", b.Pop(t, q, "batch=1&consumerGroup=slow").Acks("completed")...)
	failAll(t, b, q, "mailer", 2)
	require.Equal(t, [2]int{1, 1}, redriven(t, b, q, onlyGroup+`,"limit":1`))
	require.Len(t, completeAll(t, b, q, "mailer", ""), 2)
	pushValue(t, b, q, "p", 7)
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, onlyGroup))

	list := func(path string) (rows []string) {
		var page struct {
			Messages []struct {
				Offset    int
				Status    string
				BusStatus struct{ ConsumedBy, TotalGroups int }
			}
		}
		b.Get(t, path).Into(t, &page)
		for _, m := range page.Messages {
			rows = append(rows, fmt.Sprintf("%d %s %d/%d", m.Offset, m.Status, m.BusStatus.ConsumedBy, m.BusStatus.TotalGroups))
		}
		return rows
	}
	all := []string{"5 pending 0/1", "4 pending 0/2", "3 completed 1/1", "2 pending 1/2", "1 pending 1/2", "0 completed 2/2"}
	byTime := "/api/v1/messages?queue=" + q
	require.Equal(t, all, list("/api/v1/partitions/messages?partition=p&queue="+q))
	require.Equal(t, all, list(byTime))
	require.Equal(t, []string{all[2], all[5]}, list(byTime+"&status=completed"))
	require.Equal(t, []string{all[2]}, list(byTime+"&status=completed&limit=1&partition=p"))
	require.Equal(t, []string{all[0], all[1], all[3]}, list(byTime+"&status=pending&limit=3"))
	require.Equal(t, "completed", b.Get(t, "/api/v1/partitions/messages/3?partition=p&queue="+q).Object(t)["status"])
}

// fetchedAt returns the transaction id of a message in the partition p.
func fetchedAt(t *testing.T, b *harness.Broker, queue string, offset int) string {
	t.Helper()
	var page struct {
		Messages []struct {
			Offset        int
			TransactionID string
		}
	}
	b.Get(t, "/api/v1/messages?queue="+queue).Into(t, &page)
	for _, m := range page.Messages {
		if m.Offset == offset {
			return m.TransactionID
		}
	}
	require.FailNow(t, "the message is not listed")
	return ""
}

func TestEachGroupGetsTheReplayOfItsOwnDeadLetter(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ids := b.PushTogether(t, q, "p", 2)
	for _, group := range []string{"a", "b", "c", harness.QueueMode} {
		failAll(t, b, q, group, 2)
	}
	dead := b.DLQ(t, q, "&consumerGroup=a")[0]
	path := "/api/v1/dlq/" + dead.ID + "/replay"
	require.Equal(t, http.StatusConflict, b.Post(t, path, `{"onlyGroup":true,"queue":"unread-`+q+`"}`).Status)
	requireBadPost(t, b, path, `{"onlyGroup":null}`, "is null")
	require.Equal(t, http.StatusNotFound, b.Post(t, redrivePath, `{"queue":"none-`+q+`"`+onlyGroup+`}`).Status)

	require.Equal(t, true, postOK(t, b, path, `{"onlyGroup":true,"partition":"p"}`)["onlyGroup"])
	postOK(t, b, "/api/v1/messages/"+dead.PartitionID+"/"+ids[0]+"/retry", `{"onlyGroup":true}`)
	require.Equal(t, http.StatusOK, b.Delete(t, groupPath("c", "queues", q)).Status)
	refused := b.Post(t, "/api/v1/dlq/"+b.DLQ(t, q, "&consumerGroup=c")[0].ID+"/replay", `{"onlyGroup":true}`)
	require.Equal(t, http.StatusConflict, refused.Status, refused)

	out := postOK(t, b, redrivePath, fmt.Sprintf(`{"queue":%q%s}`, q, onlyGroup))
	require.EqualValues(t, 4, out["replayed"])
	require.EqualValues(t, 2, out["skipped"].(map[string]any)["groupDeleted"])
	require.Len(t, b.DLQ(t, q, ""), 2)
	require.Equal(t, []string{"1", "0"}, completeAll(t, b, q, "a", ""))
	require.Equal(t, []string{"0", "1"}, completeAll(t, b, q, "b", ""))
	require.Equal(t, []string{"0", "1"}, completeAll(t, b, q, harness.QueueMode, ""))
}

func TestReplayForOneGroupWaitsForItsLease(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 2)
	failAll(t, b, q, "g", 1)
	held := b.Pop(t, q, "consumerGroup=g&wait=true")
	redriven(t, b, q, onlyGroup)
	b.Pop(t, q, "consumerGroup=g").RequireEmpty(t)
	b.AckOK(t, "g", held.Acks("completed")...)
	require.Equal(t, []string{"0"}, b.Pop(t, q, "consumerGroup=g&wait=true").Payloads())
}

func TestConflationSkipAndFetchLeaveOutReplaysForAnotherGroup(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 2)
	completeAll(t, b, q, "skipper", "")
	failAll(t, b, q, "g", 2)
	redriven(t, b, q, onlyGroup+`,"limit":1`)

	skip := groupPath("skipper", "queues", q, "partitions", "p", "skip")
	require.Equal(t, http.StatusConflict, b.Post(t, skip, `{}`).Status)
	postOK(t, b, groupPath("skipper", "queues", q, "pause"), `{}`)
	require.Empty(t, b.Get(t, groupPath("skipper", "queues", q, "stuck")).Object(t)["partitions"])
	for offset, want := range map[int][]string{0: {"0", "1"}, 2: {}} {
		entry := fetchNow(t, b, fetchAt(q, "p", offset))[0]
		require.Equal(t, want, entry.payloads())
		require.EqualValues(t, 2, *entry.HighWatermark)
	}
	require.Empty(t, fetchNow(t, b, fetchAt(q, "p", 3))[0].Error)

	pushValue(t, b, q, "p", 7)
	redriven(t, b, q, onlyGroup)
	entry := fetchNow(t, b, fetchAt(q, "p", 2))[0]
	require.Equal(t, []string{"7"}, entry.payloads())
	require.Equal(t, [2]int64{3, 4}, [2]int64{entry.Records[0].Offset, *entry.HighWatermark})
	require.Equal(t, []string{"7"}, completeAll(t, b, q, "latest", "&conflation=true"))
	require.EqualValues(t, 3, postOK(t, b, skip, `{}`)["offset"])
}

func TestRetentionKeepsAReplayOnlyForItsGroup(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	const q = "orders"
	b.Configure(t, q, `{"retentionEnabled":true,"completedRetentionSeconds":60}`)
	b.PushTogether(t, q, "p", 1)
	completeAll(t, b, q, "idle", "")
	failAll(t, b, q, "g", 1)
	redriven(t, b, q, onlyGroup)
	backdate(t, b.DB, q, time.Hour)
	harness.StartMaintainer(t, b.DB)
	harness.Eventually(t, time.Minute, "the original is deleted", func() bool { return totalMessages(t, b, q) == 1 })
	require.Equal(t, []string{"0"}, completeAll(t, b, q, "g", ""))
	harness.Eventually(t, time.Minute, "the replay is deleted", func() bool { return totalMessages(t, b, q) == 0 })
	pushValue(t, b, q, "p", 7)
	requirePending(t, b, q, "idle", 1)
	require.Equal(t, []string{"7"}, completeAll(t, b, q, "idle", ""))
}

func TestReplayNamesTheFirstMessageAndKeepsItsHeaders(t *testing.T) {
	t.Parallel()
	full := map[string]string{}
	for i := range 64 {
		full[fmt.Sprint("h", i)] = "v"
	}
	for name, headers := range map[string]map[string]string{"none": nil, "as many as allowed": full} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			const txn = `a "quoted": <é>`
			pushed := b.Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: txn, Payload: 1, Headers: headers})
			original := mustJSON(t, map[string]string{"id": pushed[0].MessageID, "transactionId": txn})
			check := func(replayOf, got json.RawMessage) {
				t.Helper()
				require.JSONEq(t, original, string(replayOf))
				var own map[string]string
				require.True(t, got == nil || json.Unmarshal(got, &own) == nil)
				require.Equal(t, headers, own)
			}
			failAll(t, b, q, "g", 1)
			require.Nil(t, b.DLQ(t, q, "")[0].ReplayOf)
			for _, replay := range []func(){
				func() { redriven(t, b, q, "") },
				func() { postOK(t, b, "/api/v1/dlq/"+b.DLQ(t, q, "")[0].ID+"/replay", "") },
				func() { redriven(t, b, q, onlyGroup) },
			} {
				replay()
				popped := b.Pop(t, q, "consumerGroup=g&wait=true")
				m := popped.Messages[0]
				check(m.ReplayOf, m.Headers)
				var detail struct{ ReplayOf, Headers json.RawMessage }
				b.Get(t, "/api/v1/messages/"+m.PartitionID+"/"+m.TransactionID).Into(t, &detail)
				check(detail.ReplayOf, detail.Headers)
				b.AckOK(t, "g", popped.Acks("dlq")...)
				dead := b.DLQ(t, q, "")[0]
				check(dead.ReplayOf, dead.Headers)
			}
			record := fetchNow(t, b, fetchAt(q, "p", 1))[0].Records[0]
			require.JSONEq(t, original, string(record.ReplayOf))
			require.Equal(t, headers, record.Headers)
		})
	}
}

func TestAReplayForAGroupWithConflationSupersedesNoPush(t *testing.T) {
	t.Parallel()
	b, q := harness.Shared(t), queueName(t)
	push := func(payload int) { b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: payload}) }
	push(10)
	b.AckOK(t, "latest", b.PopPartition(t, q, "p", "consumerGroup=latest&conflation=true").Acks("dlq")...)
	push(11)
	push(12)
	redriven(t, b, q, `,"onlyGroup":true`)
	for _, want := range []string{"12", "10"} {
		popped := b.Pop(t, q, "consumerGroup=latest&wait=true")
		require.Equal(t, []string{want}, popped.Payloads())
		b.AckOK(t, "latest", popped.Acks("completed")...)
	}
	for _, path := range []string{"/api/v1/messages?queue=" + q, "/api/v1/partitions/messages?partition=p&queue=" + q} {
		var page struct{ Messages []struct{ OnlyGroup string } }
		b.Get(t, path).Into(t, &page)
		require.Equal(t, []struct{ OnlyGroup string }{{"latest"}, {}, {}, {}}, page.Messages, path)
	}
}
