package sqs_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// readNatively pops and acknowledges the first n messages of the queue as the group "audit".
func (s *stack) readNatively(t *testing.T, q queue, n int) (all harness.Popped) {
	t.Helper()
	harness.Eventually(t, timeout, "a native group reads the messages", func() bool {
		popped := s.Pop(t, q.name, "consumerGroup=audit&subscriptionMode=all&batch=100&autoAck=true")
		all.Messages = append(all.Messages, popped.Messages...)
		return len(all.Messages) >= n
	})
	return all
}

func TestEveryWriterReachesAWaitingReceive(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Sweepers: 1, Env: []string{"QUEEN_KV_REQUIRE_GRANT=false"}}})
	application, err := pgx.Connect(t.Context(), s.DB.Application(t, harness.Tenant()).URL())
	require.NoError(t, err)
	t.Cleanup(func() { _ = application.Close(context.Background()) })
	const payload = `{"order":7}`
	item := func(queue string) harness.Item { return harness.Item{Queue: queue, Payload: json.RawMessage(payload)} }
	for name, write := range map[string]func(t *testing.T, queue string){
		"push": func(t *testing.T, queue string) { s.PushQueued(t, item(queue)) },
		"transaction": func(t *testing.T, queue string) {
			s.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(item(queue))}})
		},
		"queen.send": func(t *testing.T, queue string) {
			_, err := application.Exec(t.Context(), `SELECT queen.send($1, '`+payload+`')`, queue)
			require.NoError(t, err)
		},
		"timer": func(t *testing.T, queue string) {
			s.operate(t, "/api/v1/timers", fmt.Sprintf(`{"operations":[{"op":"schedule","queue":%q,"timerKey":"k","txn":"k","delayMs":1,"payload":%q}]}`,
				queue, base64.StdEncoding.EncodeToString([]byte(payload))))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, q := range []queue{s.api.standard(t, nil), s.api.fifo(t, nil)} {
				got := q.waitFor(t, func() { write(t, q.name) })
				require.Len(t, got, 1)
				require.JSONEq(t, payload, *got[0].Body)
				q.delete(t, got...)
				require.Zero(t, q.counts(t))
			}
		})
	}
}

func TestANativePushKeepsItsIDAndHeadersAndGetsTheDelay(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.standard(t, nil)
	item := harness.Item{Queue: q.name, TransactionID: "once", Payload: "text", Headers: attrs{"kind": "order"}}
	pushed := s.Push(t, item)[0]
	require.Equal(t, "duplicate", s.Push(t, item)[0].Status)
	q.set(t, attrs{"DelaySeconds": "900"})
	s.PushTogether(t, q.name, "Default", 2)
	require.Equal(t, counts{visible: 1, delayed: 2}, q.counts(t))

	got := q.receiveAll(t)
	require.Equal(t, []string{`"text"`}, bodiesOf(got))
	require.Equal(t, pushed.MessageID, *got[0].MessageId)
	require.Equal(t, map[string]types.MessageAttributeValue{"kind": {DataType: new("String"), StringValue: new("order")}}, got[0].MessageAttributes)
}

func TestALargeSegmentIsReceivedInParts(t *testing.T) {
	t.Parallel()
	s, n := shared(t), longtest.Pick(1000, 10_000)
	q := s.api.standard(t, nil)
	got := q.waitFor(t, func() { s.PushTogether(t, q.name, "p", n) })
	require.Equal(t, counts{visible: n - 10, inFlight: 10}, q.counts(t))
	got = append(got, q.receiveAll(t)...)
	require.Equal(t, numbered("", n), bodiesOf(got))

	q.delete(t, got[0], got[2], got[n-1])
	require.EqualValues(t, 0, s.DB.Committed(t, q.name, "p", "__sqs__"), "the cursor stays before the first open message")
	q.release(t, got[n/2])
	require.Equal(t, []string{*got[n/2].Body}, bodiesOf(q.receiveAll(t)))
	require.Equal(t, counts{inFlight: n - 3}, q.counts(t))
}

func TestANativeGroupReadsWhatSQSSent(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.fifo(t, attrs{"ContentBasedDeduplication": "true"})
	first := q.sendWith(t, sqs.SendMessageInput{
		MessageBody: new(`{"order":7}`), MessageGroupId: new("alice"),
		MessageAttributes: map[string]types.MessageAttributeValue{"kind": {DataType: new("String"), StringValue: new("order")}},
	})
	ids := q.sendGroup(t, "alice", "plain text", "42")
	q.delete(t, q.await(t, 1)...)

	read := s.readNatively(t, q, 3)
	require.Equal(t, []string{`{"order":7}`, `"plain text"`, `"42"`}, read.Payloads())
	require.Equal(t, append([]string{*first.MessageId}, ids...), read.IDs())
	require.Equal(t, []string{"alice"}, read.Partitions())
	require.Equal(t, &s.api.key.ID, read.Messages[0].ProducerSub)
	require.Contains(t, string(read.Messages[0].Headers), `"kind":"order"`)
	require.Equal(t, []string{"plain text", "42"}, bodiesOf(q.receiveAll(t)), "the native acks delete nothing")
}

// It is not parallel, because a push waits for a whole step of the adoption.
func TestAdoptionTakesEachMessageOnceWhilePushesGoOn(t *testing.T) {
	s := start(t, options{})
	for range longtest.Pick(1, 5) {
		q, sent := s.adoptUnderPushes(t, uniqueName(), attrs{"VisibilityTimeout": "3600"})
		require.Equal(t, counts{visible: sent}, q.counts(t))
		require.ElementsMatch(t, numbered("", sent), bodiesOf(q.receiveAll(t)))
	}
}

// adoptUnderPushes pushes numbers to old and new partitions before, during and after CreateQueue.
func (s *stack) adoptUnderPushes(t *testing.T, name string, attributes attrs) (q queue, sent int) {
	t.Helper()
	const partitions = 2100 // more than one step of an adoption
	var next atomic.Int64
	item := func(partition int64) harness.Item {
		return harness.Item{Queue: name, Partition: strconv.FormatInt(partition, 10), Payload: next.Add(1) - 1}
	}
	var stored []harness.Item
	for partition := range int64(partitions) {
		stored = append(stored, item(partition))
	}
	s.PushQueued(t, stored...)
	ctx, stop := context.WithCancel(t.Context())
	var pushing sync.WaitGroup
	finish := func() { stop(); pushing.Wait() }
	defer finish()
	for i := range int64(4) {
		pushing.Go(func() {
			for ctx.Err() == nil {
				_, err := s.TryPush(t.Context(), item(next.Load()%partitions+i%2*partitions))
				if !assert.NoError(t, err) {
					return
				}
			}
		})
	}
	awaitPushes := func() {
		from := next.Load()
		harness.Eventually(t, timeout, "the pushes go on", func() bool { return next.Load() > from+20 })
	}
	awaitPushes()
	q = s.api.create(t, name, attributes)
	awaitPushes()
	finish()
	return q, int(next.Load())
}

func TestAnAdoptedFIFOQueueKeepsItsOrderAndOptions(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := queue{api: s.api, name: uniqueName() + ".fifo"}
	s.Configure(t, q.name, `{"retryLimit":7}`)
	s.PushEach(t, q.name, "g", 3)
	s.readNatively(t, q, 3)
	requireCode(t, "AWS.SimpleQueueService.NonExistentQueue", q.lookupError(t))
	const options = `SELECT ROW(retry_limit, retention_enabled, retention_seconds, completed_retention_seconds)::text FROM queen.queues WHERE name = $1`

	q = s.api.create(t, q.name, attrs{"FifoQueue": "true", "VisibilityTimeout": "3600"})
	require.Equal(t, "(7,f,0,0)", harness.Value[string](t, s.DB, options, q.name), "it keeps its history")
	q.sendGroup(t, "g", "3")
	first := q.await(t, 1)
	require.Empty(t, q.receive(t, 10))
	q.delete(t, first...)
	require.Equal(t, numbered("", 4), bodiesOf(append(first, q.receiveAll(t)...)))
}
