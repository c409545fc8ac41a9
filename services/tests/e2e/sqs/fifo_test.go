package sqs_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

func fifoMessage(group, dedupID, body string) sqs.SendMessageInput {
	return sqs.SendMessageInput{MessageGroupId: &group, MessageDeduplicationId: &dedupID, MessageBody: &body}
}

func TestAFIFOSendNeedsValidIDsAndNoDelay(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q, valid := c.fifo(t, nil), params{"MessageBody": "x", "MessageGroupId": "g", "MessageDeduplicationId": "d"}
		for code, incomplete := range map[string]params{
			missingParameter: {"MessageBody": "x", "MessageDeduplicationId": "e"}, invalidValue: {"MessageBody": "x", "MessageGroupId": "g"},
		} {
			c.expect(t, code, "SendMessage", q.with(incomplete))
			c.expect(t, invalidValue, "SendMessageBatch", q.with(params{"Entries": []params{merged(valid, params{"Id": "a"}), merged(incomplete, params{"Id": "b"})}}))
		}
		longest := strings.Repeat("!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~", 4)
		for _, id := range []string{longest + "x", "a b", "\x7f", "é"} {
			c.expect(t, invalidValue, "SendMessage", q.with(merged(valid, params{"MessageGroupId": id})))
			c.expect(t, invalidValue, "SendMessage", q.with(merged(valid, params{"MessageDeduplicationId": id})))
			c.expect(t, invalidValue, "ReceiveMessage", q.with(params{"ReceiveRequestAttemptId": id}))
		}
		c.expect(t, invalidValue, "SendMessage", q.with(merged(valid, params{"DelaySeconds": 1})))
		require.Zero(t, q.counts(t))

		c.expect(t, accepted, "ReceiveMessage", q.with(params{"ReceiveRequestAttemptId": longest}))
		for _, id := range []string{longest, ".", ".."} {
			c.expect(t, accepted, "SendMessage", q.with(params{"MessageBody": "x", "MessageGroupId": id, "MessageDeduplicationId": id}))
			require.Subset(t, q.await(t, 1)[0].Attributes, attrs{"MessageGroupId": id, "MessageDeduplicationId": id})
		}

		q = c.fifo(t, attrs{"DelaySeconds": "900"})
		c.expect(t, accepted, "SendMessage", q.with(merged(valid, params{"DelaySeconds": 0})))
		require.Empty(t, q.receive(t, 1))
		require.Equal(t, counts{delayed: 1}, q.counts(t))
	})
}

func TestABatchKeepsItsOrder(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		q, bodies := c.fifo(t, attrs{"ContentBasedDeduplication": "true"}), numbered("", 10)
		slices.Reverse(bodies)
		var entries []params
		for _, body := range bodies {
			entries = append(entries, params{"Id": body, "MessageBody": body, "MessageGroupId": "g"})
		}
		c.expect(t, accepted, "SendMessageBatch", q.with(params{"Entries": entries}))
		require.Equal(t, bodies, bodiesOf(q.receive(t, 10)))
	})
}

func TestAGroupIsReceivedUpToItsFirstHiddenMessage(t *testing.T) {
	t.Parallel()
	q := shared(t).api.fifo(t, nil)
	q.sendGroup(t, "a", numbered("a", 5)...)
	a := q.receive(t, 3)
	require.Equal(t, numbered("a", 3), bodiesOf(a))
	q.sendGroup(t, "b", "b0")
	require.Equal(t, []string{"b0"}, bodiesOf(q.receive(t, 10)))
	require.Equal(t, counts{visible: 2, inFlight: 4}, q.counts(t))

	q.release(t, a[2])
	require.Empty(t, q.receive(t, 10))
	q.release(t, a[0])
	again := q.receive(t, 10)
	require.Equal(t, []string{"a0"}, bodiesOf(again))
	q.delete(t, a[1])
	require.Empty(t, q.receive(t, 10))
	q.release(t, again...)
	require.Equal(t, []string{"a0", "a2", "a3", "a4"}, bodiesOf(q.receive(t, 10)))
}

func TestAReceiveFillsUpFromTheGroupsThatWaitedLongest(t *testing.T) {
	t.Parallel()
	q := shared(t).api.fifo(t, nil)
	for _, body := range []string{"c0", "a0", "b0", "c1", "a1", "b1", "d0"} {
		q.sendGroup(t, body[:1], body)
	}
	require.Equal(t, []string{"c0", "c1", "a0", "a1", "b0"}, bodiesOf(q.receive(t, 5)))
	require.Equal(t, []string{"d0"}, bodiesOf(q.receive(t, 10)))
}

func TestSequenceNumbersRiseWithinAGroup(t *testing.T) {
	t.Parallel()
	q := shared(t).api.fifo(t, nil)
	var numbers []uint64
	for _, id := range numbered("", 3) {
		sent := q.sendWith(t, fifoMessage("g", id, "x"))
		require.Equal(t, *sent.SequenceNumber, q.await(t, 1)[0].Attributes["SequenceNumber"])
		n, err := strconv.ParseUint(*sent.SequenceNumber, 10, 64)
		require.NoError(t, err)
		numbers = append(numbers, n)
		q.purge(t)
	}
	require.IsIncreasing(t, numbers)
}

func TestLateCallsInAFIFOQueue(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.fifo(t, nil)
	q.sendGroup(t, "g", "x")
	first := q.await(t, 1)[0]
	s.elapse(t, q, time.Hour)
	requireCode(t, invalidValue, q.tryDelete(t, first))
	requireCode(t, codePrefix+"MessageNotInflight", q.tryChange(t, first, 600))

	second := q.await(t, 1)[0]
	requireCode(t, invalidValue, q.tryDelete(t, first))
	requireCode(t, invalidValue, q.tryChange(t, first, 0))
	require.Equal(t, counts{inFlight: 1}, q.counts(t))
	q.delete(t, second, second)
	require.Zero(t, q.counts(t))
}

func TestDeduplicationLastsFiveMinutesOrUntilAPurge(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.fifo(t, nil)
	first := q.sendWith(t, fifoMessage("g", "d", "first"))
	q.delete(t, q.await(t, 1)...)
	s.elapse(t, q, 4*time.Minute)
	duplicate := q.sendWith(t, fifoMessage("g", "d", "another body"))
	require.Equal(t, first.MessageId, duplicate.MessageId)
	require.Equal(t, first.SequenceNumber, duplicate.SequenceNumber)
	require.Zero(t, q.counts(t))

	s.elapse(t, q, time.Minute)
	for _, body := range []string{"after five minutes", "after a purge"} {
		q.sendWith(t, fifoMessage("g", "d", body))
		q.sendWith(t, fifoMessage("g", "d", "duplicate"))
		require.Equal(t, []string{body}, bodiesOf(q.receive(t, 10)))
		q.purge(t)
	}
}

func TestDeduplicationScopesHoldWithinAndAcrossConcurrentBatches(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string][]string{"queue": {"0", "3"}, "messageGroup": {"0", "2", "3"}} {
		q := shared(t).api.fifo(t, attrs{"DeduplicationScope": scope})
		var entries []types.SendMessageBatchRequestEntry
		for i, ids := range [][2]string{{"a", "bc"}, {"a", "bc"}, {"b", "bc"}, {"ab", "c"}} {
			n := strconv.Itoa(i)
			entries = append(entries, types.SendMessageBatchRequestEntry{Id: &n, MessageBody: &n, MessageGroupId: &ids[0], MessageDeduplicationId: &ids[1]})
		}
		var senders errgroup.Group
		results := make([]*sqs.SendMessageBatchOutput, 6)
		for i := range results {
			senders.Go(func() (err error) {
				results[i], err = q.api.SendMessageBatch(t.Context(), &sqs.SendMessageBatchInput{QueueUrl: &q.url, Entries: entries})
				return err
			})
		}
		require.NoError(t, senders.Wait())
		for _, result := range results {
			require.Len(t, result.Successful, len(entries))
			require.Equal(t, results[0].Successful, result.Successful)
		}
		require.ElementsMatch(t, want, bodiesOf(q.receive(t, 10)), scope)
	}
}

func TestContentBasedDeduplicationHashesOnlyTheBody(t *testing.T) {
	t.Parallel()
	q := shared(t).api.fifo(t, attrs{"ContentBasedDeduplication": "True"})
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte("x")))
	for _, value := range []string{"1", "2"} {
		q.sendWith(t, sqs.SendMessageInput{MessageGroupId: new("g"), MessageBody: new("x"), MessageAttributes: messageAttrs{"a": typed("String", value)}})
	}
	q.sendWith(t, fifoMessage("g", hash, "y"))
	q.sendWith(t, fifoMessage("g", "own", "x"))
	got := q.receive(t, 10)
	require.Equal(t, []string{"x", "x"}, bodiesOf(got))
	require.Equal(t, hash, got[0].Attributes["MessageDeduplicationId"])
	require.Equal(t, "own", got[1].Attributes["MessageDeduplicationId"])
}

func TestARepeatedAttemptGetsTheSameMessages(t *testing.T) {
	t.Parallel()
	s := shared(t)
	for cause, end := range map[string]func(queue, types.Message){
		"a delete":     func(q queue, m types.Message) { q.delete(t, m) },
		"a change":     func(q queue, m types.Message) { require.NoError(t, q.tryChange(t, m, 600)) },
		"five minutes": func(q queue, _ types.Message) { s.elapse(t, q, 5*time.Minute) },
	} {
		q := s.api.fifo(t, attrs{"VisibilityTimeout": "420"})
		attempt := func(id string) []types.Message {
			return q.receiveWith(t, sqs.ReceiveMessageInput{MaxNumberOfMessages: 10, ReceiveRequestAttemptId: &id})
		}
		q.sendGroup(t, "a", "a0", "a1")
		q.sendGroup(t, "b", "b0")
		first := attempt("same")
		require.Len(t, first, 3)
		require.Empty(t, attempt("other"))

		q.sendGroup(t, "c", "c0")
		s.elapse(t, q, 4*time.Minute)
		require.Equal(t, first, attempt("same"))
		// After nine minutes, the others are still hidden only if the repeat has restarted their timeout.
		end(q, first[1])
		require.Equal(t, []string{"c0"}, bodiesOf(attempt("same")), "after %s", cause)
	}
}
