package e2e_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func purgePath(queue string) string {
	return "/api/v1/resources/queues/" + url.PathEscape(queue) + "/purge"
}

// purged sends a purge and returns the numbers of messages, dead letters and traces that it reports.
func purged(t *testing.T, b *harness.Broker, queue, body string) [3]int {
	t.Helper()
	deleted := postOK(t, b, purgePath(queue), body)["deleted"].(map[string]any)
	return [3]int{int(deleted["messages"].(float64)), int(deleted["deadLetters"].(float64)), int(deleted["traces"].(float64))}
}

func TestPurgeEndsLeasesAndHaltsAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.group = "g"
	b, q := o.b, o.queue
	ids := b.PushTogether(t, q, "leased", 40)
	b.PushEach(t, q, "halted", 2)
	b.PushEach(t, q, "paused", 1)
	o.do("paused", "pause", "")
	o.fail("halted")
	held := b.Pop(t, q, "consumerGroup=g&subscriptionMode=all&batch=2")

	for body, text := range map[string]string{
		`{"partitions":"x"}`: "partition, deadLetters, traces, dryRun", `{"partition":""}`: "is empty", `{"partition":null}`: "is null", `{"dryRun":"maybe"}`: "true or false",
	} {
		requireBadPost(t, b, purgePath(q), body, text)
	}
	requireBadPost(t, b, purgePath(q)+"?partition=x", ``, "unknown parameter")
	require.Equal(t, http.StatusNotFound, b.Post(t, purgePath(q), `{"partition":"none"}`).Status)
	require.Equal(t, http.StatusNotFound, b.Post(t, purgePath(q+"-none"), `{}`).Status)
	require.Equal(t, [3]int{43, 0, 0}, purged(t, b, q, `{"dryRun":true}`))
	require.Equal(t, [3]int{43, 0, 0}, purged(t, b, q, ``))
	require.Equal(t, [3]int{}, purged(t, b, q, `{}`))
	require.Empty(t, b.Get(t, "/api/v1/messages?queue="+q).Object(t)["messages"])
	require.Zero(t, b.Get(t, "/api/v1/resources/queues/"+q+"/depth").Object(t)["pending"])
	require.Equal(t, "duplicate", b.Push(t, harness.Item{Queue: q, Partition: "leased", TransactionID: ids[0], Payload: 1})[0].Status)

	for partition, offset := range map[string]int64{"leased": 40, "halted": 2} {
		b.PushTogether(t, q, partition, 1)
		late := held.Acks("completed")
		b.Ack(t, "g", late...)
		late[1].LeaseID, late[1].Status = "", "dlq"
		b.Ack(t, "g", late[1])
		p := b.Pop(t, q, soonPop("g", 10))
		require.Len(t, p.Messages, 1)
		require.Equal(t, []any{partition, offset, 1}, []any{p.Messages[0].Partition, p.Messages[0].Offset, p.Messages[0].DeliveryAttempt})
		b.AckOK(t, "g", p.Acks("completed")...)
	}
	require.Empty(t, b.DLQ(t, q, ""))
	b.PushTogether(t, q, "paused", 1)
	b.RequireNone(t, harness.PopPartitionPath(q, "paused", "consumerGroup=g"))
	require.Equal(t, "halt", mergeOptions(t, b, q, `{}`)["onExhausted"])
}

func TestPurgeErasesOneEntity(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	traces := map[string]string{}
	for _, partition := range []string{"ann", "bob"} {
		b.PushEach(t, q, partition, 3)
		p := b.PopPartition(t, q, partition, "batch=1")
		m := p.Messages[0]
		a := b.Post(t, "/api/v1/traces", fmt.Sprintf(`{"partitionId":%q,"transactionId":%q,"traceNames":[%q],"data":1}`, m.PartitionID, m.TransactionID, q))
		require.Equal(t, http.StatusCreated, a.Status, a)
		traces[partition] = "/api/v1/traces/" + m.PartitionID + "/" + m.TransactionID
		b.AckOK(t, "", p.Acks("dlq")...)
	}
	const erase = `{"partition":"ann","deadLetters":true,"traces":true`
	require.Equal(t, [3]int{3, 1, 1}, purged(t, b, q, erase+`,"dryRun":true}`))
	require.Equal(t, [3]int{3, 1, 1}, purged(t, b, q, erase+`}`))
	require.Empty(t, b.Get(t, traces["ann"]).Object(t)["traces"])
	require.Empty(t, b.DLQ(t, q, "partition=ann"))
	require.Empty(t, b.Get(t, "/api/v1/messages?partition=ann&queue="+q).Object(t)["messages"])

	listed := b.Get(t, "/api/v1/messages?partition=bob&queue="+q).Object(t)["messages"].([]any)
	newest := listed[0].(map[string]any)
	require.EqualValues(t, 2, newest["offset"])
	require.EqualValues(t, 2, b.Get(t, messagePath(newest["partitionId"].(string), newest["transactionId"].(string))).Object(t)["offset"])
	require.Equal(t, [3]int{3, 0, 0}, purged(t, b, q, `{}`))
	require.Len(t, b.Get(t, traces["bob"]).Object(t)["traces"], 1)
	require.Equal(t, new(int64(0)), b.DLQ(t, q, "")[0].Offset)
}

func TestPurgeErasesTheTracesOfRemovedPartitions(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, partition := range []string{"ann", "bob"} {
		id := b.PushEach(t, q, partition, 1)[0]
		pid := b.DB.PartitionID(t, q, partition)
		require.Equal(t, http.StatusCreated, b.Post(t, "/api/v1/traces", fmt.Sprintf(`{"partitionId":%q,"transactionId":%q,"data":1}`, pid, id)).Status)
		b.DB.Exec(t, `DELETE FROM queen.log_partitions WHERE id = $1`, pid) // as the cleanup of idle partitions does
	}
	require.Equal(t, [3]int{0, 0, 1}, purged(t, b, q, `{"partition":"ann","traces":true}`))
	require.Equal(t, [3]int{0, 0, 1}, purged(t, b, q, `{"traces":true}`))
	require.Equal(t, [3]int{}, purged(t, b, q, `{"traces":true}`))
}

// fillInSQL creates partitions p1 to pN, each with a cursor of the group g and with the given number of
// one-message segments and dead letters. The segments cannot be decoded.
func fillInSQL(t *testing.T, b *harness.Broker, queue string, partitions, segments, deadLetters int) {
	t.Helper()
	b.Configure(t, queue, `{}`)
	b.DB.Exec(t, `WITH p AS (
			INSERT INTO queen.log_partitions (queue_id, name, last_offset, txns_start, oldest_live_at)
			SELECT q.id, 'p' || i, $3::int - 1, $3, CASE WHEN $3 > 0 THEN now() END FROM queen.queues q, generate_series(1, $2::int) i WHERE q.name = $1
			RETURNING id
		), c AS (INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT id, 'g' FROM p
		), s AS (INSERT INTO queen.log_segments SELECT id, o, o, now(), '\x00' FROM p, generate_series(0, $3 - 1) o)
		INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", payload, error, failed_at)
		SELECT id, 'g', o, to_jsonb(o), 'failed', clock_timestamp() - interval '1 hour' FROM p, generate_series(0, $4::int - 1) o`,
		queue, partitions, segments, deadLetters)
}

// largeShapes are queues that need several steps: in partitions, and in rows of one partition.
func largeShapes() map[string]struct{ partitions, each int } {
	return map[string]struct{ partitions, each int }{
		"many partitions": {longtest.Pick(501, 100_000), 1},
		"one partition":   {1, longtest.Pick(5001, 1_000_000)},
	}
}

// parallelUnlessLong lets the full sizes run alone. Beside each other, a request outlasts the client's timeout.
func parallelUnlessLong(t *testing.T) {
	if !longtest.Enabled() {
		t.Parallel()
	}
}

// largeBroker keeps the full sizes out of the shared database.
func largeBroker(t *testing.T) (*harness.Broker, string) {
	t.Helper()
	if longtest.Enabled() {
		return harness.Start(t), queueName(t)
	}
	return shared(t)
}

// besidePushes pushes to p1 until work returns. It returns the number of those messages.
func besidePushes(t *testing.T, b *harness.Broker, queue string, work func()) (pushed int) {
	t.Helper()
	stop, done := make(chan struct{}), make(chan struct{})
	var slowest time.Duration
	go func() {
		defer close(done)
		for {
			began := time.Now()
			results, err := b.TryPush(t.Context(), harness.Item{Queue: queue, Partition: "p1", Payload: "live"})
			if err != nil || results[0].Status != "queued" {
				t.Errorf("push: %v, %v", results, err)
				return
			}
			pushed, slowest = pushed+1, max(slowest, time.Since(began))
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	began := time.Now()
	func() {
		defer func() { close(stop); <-done }()
		work()
	}()
	t.Logf("took %s beside %d pushes, the slowest %s", time.Since(began), pushed, slowest)
	return pushed
}

func TestSeekAndPurgeOfALargeQueue(t *testing.T) {
	parallelUnlessLong(t)
	for name, shape := range largeShapes() {
		t.Run(name, func(t *testing.T) {
			parallelUnlessLong(t)
			b, q := largeBroker(t)
			total := shape.partitions * shape.each
			fillInSQL(t, b, q, shape.partitions, shape.each, shape.each)
			require.Equal(t, [3]int{total, total, 0}, purged(t, b, q, `{"deadLetters":true,"dryRun":true}`))
			pushed := besidePushes(t, b, q, func() {
				require.EqualValues(t, shape.partitions, postOK(t, b, seekPath("g", q), `{"toStart":true}`)["partitionsUpdated"])
			})
			var deleted [3]int
			during := besidePushes(t, b, q, func() { deleted = purged(t, b, q, `{"deadLetters":true,"traces":true}`) })
			require.Equal(t, total, deleted[1])
			require.GreaterOrEqual(t, deleted[0], total+pushed)

			// What the purge did not count is delivered.
			left := total + pushed + during - deleted[0]
			require.Equal(t, [3]int{left, 0, 0}, purged(t, b, q, `{"deadLetters":true,"dryRun":true}`))
			if left > 0 {
				require.Len(t, b.PopPartition(t, q, "p1", fmt.Sprintf("consumerGroup=g&batch=%d", left)).Messages, left)
			}
			require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
				LEFT JOIN LATERAL (SELECT min(base_offset) AS base, min(created_at) AS at FROM queen.log_segments WHERE partition_id = p.id) s ON TRUE
				WHERE q.name = $1 AND (p.log_start, p.oldest_live_at) IS DISTINCT FROM (COALESCE(s.base, p.last_offset + 1), s.at)`, q), "wrong watermarks")
		})
	}
}
