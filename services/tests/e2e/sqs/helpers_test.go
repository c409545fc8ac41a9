package sqs_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// attrs holds the attributes or the tags of a queue.
type attrs = map[string]string

// queue is an SQS queue with a client. Its methods require success, unless they begin with "try".
type queue struct {
	api            *client
	name, url, arn string
}

func uniqueName() string { return "q-" + rand.Text() }

func arnOf(name string) string { return "arn:aws:sqs:" + region + ":" + account + ":" + name }

// create creates a queue with exactly these attributes.
func (c *client) create(t testing.TB, name string, attributes attrs) queue {
	t.Helper()
	out, err := c.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: &name, Attributes: attributes})
	require.NoError(t, err)
	return queue{api: c, name: name, url: *out.QueueUrl, arn: arnOf(name)}
}

// standard creates a standard queue. By default, its messages stay hidden for longer than a test runs.
func (c *client) standard(t testing.TB, attributes attrs) queue {
	t.Helper()
	return c.create(t, uniqueName(), merged(attrs{"VisibilityTimeout": "3600"}, attributes))
}

// fifo is standard for a FIFO queue.
func (c *client) fifo(t testing.TB, attributes attrs) queue {
	t.Helper()
	return c.create(t, uniqueName()+".fifo", merged(attrs{"VisibilityTimeout": "3600", "FifoQueue": "true"}, attributes))
}

func merged[V any](base, more map[string]V) map[string]V {
	all := maps.Clone(base)
	maps.Copy(all, more)
	return all
}

// redriveTo returns the attributes of a queue whose dead letters go to target.
func redriveTo(target queue, maxReceiveCount int) attrs {
	return attrs{"RedrivePolicy": fmt.Sprintf(`{"deadLetterTargetArn":%q,"maxReceiveCount":%d}`, target.arn, maxReceiveCount)}
}

// via returns the same queue with another client.
func (q queue) via(c *client) queue {
	q.api = c
	return q
}

func (q queue) trySend(t testing.TB, in sqs.SendMessageInput) (*sqs.SendMessageOutput, error) {
	in.QueueUrl = &q.url
	return q.api.SendMessage(t.Context(), &in)
}

func (q queue) sendWith(t testing.TB, in sqs.SendMessageInput) *sqs.SendMessageOutput {
	t.Helper()
	out, err := q.trySend(t, in)
	require.NoError(t, err)
	return out
}

// send sends bodies to a standard queue, and returns their message ids.
func (q queue) send(t testing.TB, bodies ...string) []string {
	t.Helper()
	return q.sendGroup(t, "", bodies...)
}

// sendGroup sends bodies to a group of a FIFO queue, in batches and each with a new deduplication id.
func (q queue) sendGroup(t testing.TB, group string, bodies ...string) (ids []string) {
	t.Helper()
	for batch := range slices.Chunk(bodies, 10) {
		in := sqs.SendMessageBatchInput{QueueUrl: &q.url}
		for i, body := range batch {
			entry := types.SendMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), MessageBody: &body}
			if group != "" {
				entry.MessageGroupId, entry.MessageDeduplicationId = &group, new(rand.Text())
			}
			in.Entries = append(in.Entries, entry)
		}
		out, err := q.api.SendMessageBatch(t.Context(), &in)
		require.NoError(t, err)
		require.Empty(t, out.Failed)
		for _, sent := range out.Successful {
			ids = append(ids, *sent.MessageId)
		}
	}
	return ids
}

func (q queue) receiveWith(t testing.TB, in sqs.ReceiveMessageInput) []types.Message {
	t.Helper()
	in.QueueUrl = &q.url
	out, err := q.api.ReceiveMessage(t.Context(), &in)
	require.NoError(t, err)
	return out.Messages
}

// receive makes one receive for up to n messages with all their attributes.
func (q queue) receive(t testing.TB, n int) []types.Message {
	t.Helper()
	return q.receiveWith(t, sqs.ReceiveMessageInput{
		MaxNumberOfMessages: int32(n), MessageAttributeNames: []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})
}

// await receives until it has n messages.
func (q queue) await(t testing.TB, n int) (messages []types.Message) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprintf("%d messages are received from %s", n, q.name), func() bool {
		messages = append(messages, q.receive(t, min(10, n-len(messages)))...)
		return len(messages) >= n
	})
	return messages
}

func (q queue) tryDelete(t testing.TB, m types.Message) error {
	_, err := q.api.DeleteMessage(t.Context(), &sqs.DeleteMessageInput{QueueUrl: &q.url, ReceiptHandle: m.ReceiptHandle})
	return err
}

func (q queue) delete(t testing.TB, messages ...types.Message) {
	t.Helper()
	for _, m := range messages {
		require.NoError(t, q.tryDelete(t, m))
	}
}

// tryChange sets the visibility timeout of a message.
func (q queue) tryChange(t testing.TB, m types.Message, seconds int32) error {
	_, err := q.api.ChangeMessageVisibility(t.Context(), &sqs.ChangeMessageVisibilityInput{
		QueueUrl: &q.url, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: seconds,
	})
	return err
}

// release makes messages visible again.
func (q queue) release(t testing.TB, messages ...types.Message) {
	t.Helper()
	for _, m := range messages {
		require.NoError(t, q.tryChange(t, m, 0))
	}
}

func (q queue) attributes(t testing.TB) attrs {
	t.Helper()
	out, err := q.api.GetQueueAttributes(t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: &q.url, AttributeNames: []types.QueueAttributeName{"All"}})
	require.NoError(t, err)
	return out.Attributes
}

func (q queue) trySet(t testing.TB, attributes attrs) error {
	_, err := q.api.SetQueueAttributes(t.Context(), &sqs.SetQueueAttributesInput{QueueUrl: &q.url, Attributes: attributes})
	return err
}

func (q queue) set(t testing.TB, attributes attrs) {
	t.Helper()
	require.NoError(t, q.trySet(t, attributes))
}

func (q queue) purge(t testing.TB) {
	t.Helper()
	_, err := q.api.PurgeQueue(t.Context(), &sqs.PurgeQueueInput{QueueUrl: &q.url})
	require.NoError(t, err)
}

func (q queue) deleteQueue(t testing.TB) {
	t.Helper()
	_, err := q.api.DeleteQueue(t.Context(), &sqs.DeleteQueueInput{QueueUrl: &q.url})
	require.NoError(t, err)
}

// counts holds the numbers of a queue's messages.
type counts struct{ visible, inFlight, delayed int }

func (q queue) counts(t testing.TB) counts {
	t.Helper()
	all := q.attributes(t)
	count := func(kind string) int {
		n, err := strconv.Atoi(all["ApproximateNumberOfMessages"+kind])
		require.NoError(t, err)
		return n
	}
	return counts{visible: count(""), inFlight: count("NotVisible"), delayed: count("Delayed")}
}

func (q queue) awaitCounts(t testing.TB, want counts) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprintf("%s has the counts %+v", q.name, want), func() bool { return q.counts(t) == want })
}

func bodiesOf(messages []types.Message) (bodies []string) {
	for _, m := range messages {
		bodies = append(bodies, *m.Body)
	}
	return bodies
}

// numbered returns n texts, from prefix0 on.
func numbered(prefix string, n int) (texts []string) {
	for i := range n {
		texts = append(texts, prefix+strconv.Itoa(i))
	}
	return texts
}

// requireCode requires an error of the API with a code, such as InvalidParameterValue or
// AWS.SimpleQueueService.NonExistentQueue.
func requireCode(t testing.TB, code string, err error) {
	t.Helper()
	var refusal smithy.APIError
	require.ErrorAs(t, err, &refusal)
	require.Equal(t, code, refusal.ErrorCode(), err)
}
