package sqs_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
)

// oneInFlight sends a message to a standard queue and receives it.
func (q queue) oneInFlight(t testing.TB) types.Message {
	t.Helper()
	q.send(t, "in flight")
	return q.await(t, 1)[0]
}

// elapse moves the stored times of a queue's deliveries and deduplication ids into the past. A timeout
// ends no earlier than now, because a receive may skip the times that the last one has scanned.
func (s *stack) elapse(t *testing.T, q queue, d time.Duration) {
	t.Helper()
	const ofQueue = ` WHERE queue_id = (SELECT id FROM queen.queues WHERE name = $1)`
	s.DB.Exec(t, `UPDATE queen.sqs_messages SET received_at = received_at - $2::INTERVAL, changed_at = changed_at - $2,
		visible_at = greatest(visible_at - $2, least(visible_at, now()))`+ofQueue, q.name, d)
	s.DB.Exec(t, `UPDATE queen.sqs_dedup SET sent_at = sent_at - $2::INTERVAL`+ofQueue, q.name, d)
}

func TestRangesOfSendsAndReceives(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, nil)
		q.send(t, numbered("", 30)...)
		require.Len(t, q.receiveWith(t, sqs.ReceiveMessageInput{}), 1)
		batch := q.receive(t, 10)
		require.Len(t, batch, 10)
		c.expectRange(t, "SendMessage", q.with(params{"MessageBody": "x"}), "DelaySeconds", 0, 900)
		c.expectRange(t, "ReceiveMessage", q.with(nil), "MaxNumberOfMessages", 1, 10)
		c.expectRange(t, "ReceiveMessage", q.with(nil), "VisibilityTimeout", 0, 43200)
		c.expectRange(t, "ReceiveMessage", q.with(nil), "WaitTimeSeconds", 0, 20)
		for seconds, code := range map[int]string{-1: invalidValue, 0: accepted, 43201: invalidValue} {
			c.expect(t, code, "ChangeMessageVisibility", q.with(params{"ReceiptHandle": batch[0].ReceiptHandle, "VisibilityTimeout": seconds}))
		}
	})
}

func TestEachMessageHasItsOwnVisibility(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	q.send(t, "a", "b", "c")
	m := q.await(t, 3)
	q.delete(t, m[2])
	require.Empty(t, q.receive(t, 10))
	require.Equal(t, counts{inFlight: 2}, q.counts(t))

	began := time.Now()
	require.NoError(t, q.tryChange(t, m[1], 1))
	again := q.await(t, 1)[0]
	require.GreaterOrEqual(t, time.Since(began), time.Second)
	require.Equal(t, m[1].MessageId, again.MessageId)
	require.NotEqual(t, m[1].ReceiptHandle, again.ReceiptHandle)
	q.delete(t, again)

	q.release(t, m[0])
	require.Equal(t, bodiesOf(m[:1]), bodiesOf(q.receive(t, 10)))
	require.Equal(t, counts{inFlight: 1}, q.counts(t), "the change applied only to its delivery")
}

func TestAChangeCountsFromNowAndUpToTwelveHoursAfterTheReceive(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.standard(t, attrs{"VisibilityTimeout": "43200"})
	m := q.oneInFlight(t)
	s.elapse(t, q, 11*time.Hour)
	requireCode(t, invalidValue, q.tryChange(t, m, 3601))
	require.NoError(t, q.tryChange(t, m, 58*60))
	s.elapse(t, q, 56*time.Minute)
	require.Empty(t, q.receive(t, 1))
	s.elapse(t, q, 2*time.Minute)
	require.NoError(t, q.tryChange(t, q.await(t, 1)[0], 43200-120), "a new receive has twelve hours again")
}

func TestLateCallsInAStandardQueue(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, attrs{"VisibilityTimeout": "0"})
	first := q.oneInFlight(t)
	second := q.await(t, 1)[0]
	requireCode(t, invalidValue, q.tryChange(t, first, 600))
	require.Equal(t, counts{visible: 1}, q.counts(t))
	require.NoError(t, q.tryChange(t, second, 600))
	require.Equal(t, counts{inFlight: 1}, q.counts(t))

	q.delete(t, first)
	require.Zero(t, q.counts(t))
	q.delete(t, first, second)
	requireCode(t, invalidValue, q.tryChange(t, second, 0))

	q.delete(t, q.oneInFlight(t))
	require.Empty(t, q.receive(t, 10))
}

func TestAHandleWorksOnlyInItsQueue(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q, other := c.standard(t, nil), c.standard(t, nil)
		own := *q.oneInFlight(t).ReceiptHandle
		for _, handle := range []string{"not a handle", own[:len(own)/2], own + own, *other.oneInFlight(t).ReceiptHandle} {
			c.expect(t, "ReceiptHandleIsInvalid", "DeleteMessage", q.with(params{"ReceiptHandle": handle}))
			c.expect(t, "ReceiptHandleIsInvalid", "ChangeMessageVisibility", q.with(params{"ReceiptHandle": handle, "VisibilityTimeout": 0}))
		}
		require.Equal(t, counts{inFlight: 1}, q.counts(t))
		require.Equal(t, counts{inFlight: 1}, other.counts(t))
	})
}

func TestAnAbsentTimeMeansTheQueuesAndZeroMeansZero(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q := c.standard(t, attrs{"DelaySeconds": "900", "ReceiveMessageWaitTimeSeconds": "20"})
		c.expect(t, accepted, "SendMessage", q.with(params{"MessageBody": "later"}))
		c.expect(t, accepted, "SendMessage", q.with(params{"MessageBody": "now", "DelaySeconds": 0}))
		c.expect(t, accepted, "ReceiveMessage", q.with(params{"VisibilityTimeout": 0}))
		require.Equal(t, counts{visible: 1, delayed: 1}, q.counts(t))
		c.expect(t, accepted, "ReceiveMessage", q.with(nil))
		require.Equal(t, counts{inFlight: 1, delayed: 1}, q.counts(t))

		began := time.Now()
		c.expect(t, accepted, "ReceiveMessage", q.with(params{"WaitTimeSeconds": 0}))
		require.Less(t, time.Since(began), longestWait)
	})
}

func TestAGroupInAStandardQueueBlocksNothing(t *testing.T) {
	t.Parallel()
	q := shared(t).api.standard(t, nil)
	in := sqs.SendMessageInput{MessageBody: new("x"), MessageGroupId: new("customer")}
	for range 2 {
		q.sendWith(t, in)
		require.Equal(t, "customer", q.await(t, 1)[0].Attributes["MessageGroupId"])
	}
	in.MessageDeduplicationId = new("a")
	_, err := q.trySend(t, in)
	requireCode(t, invalidValue, err)
}
