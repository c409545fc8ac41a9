package sqs_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
)

// partitionsOfQueue selects the partitions of the queue named $1.
const partitionsOfQueue = `(SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1)`

// groupRoute returns the native path of the group that stands for the queue's SQS consumers.
func (q queue) groupRoute() string { return "/api/v1/consumer-groups/__sqs__/queues/" + q.name }

// operate posts to a native route, and requires success.
func (s *stack) operate(t *testing.T, path, body string) {
	t.Helper()
	res := s.Post(t, path, body)
	require.Equal(t, http.StatusOK, res.Status, res)
}

// waitFor starts a long poll, calls cause while it waits, and returns the messages that end the wait.
func (q queue) waitFor(t *testing.T, cause func()) []types.Message {
	t.Helper()
	const wait = 20
	var out *sqs.ReceiveMessageOutput
	done, began := make(chan error, 1), time.Now()
	go func() {
		var err error
		out, err = q.api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{
			QueueUrl: &q.url, WaitTimeSeconds: wait, MaxNumberOfMessages: 10, MessageAttributeNames: []string{"All"},
		})
		done <- err
	}()
	select {
	case err := <-done:
		require.NoError(t, err)
		require.Fail(t, "the receive did not wait", "%v", bodiesOf(out.Messages))
	case <-time.After(200 * time.Millisecond):
	}
	cause()
	require.NoError(t, <-done)
	require.Less(t, time.Since(began), wait*time.Second, "nothing ended the wait")
	require.NotEmpty(t, out.Messages)
	return out.Messages
}

// receiveAll receives until a response is empty.
func (q queue) receiveAll(t *testing.T) (all []types.Message) {
	t.Helper()
	for {
		got := q.receive(t, 10)
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}

func (q queue) sendError(t *testing.T, body string) error {
	_, err := q.trySend(t, sqs.SendMessageInput{MessageBody: &body})
	return err
}

func (q queue) receiveError(t *testing.T) error {
	_, err := q.api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: &q.url})
	return err
}

func (q queue) lookupError(t *testing.T) error {
	_, err := q.api.GetQueueUrl(t.Context(), &sqs.GetQueueUrlInput{QueueName: &q.name})
	return err
}

// requireGone requires that the SQS API does not know the queue.
func (q queue) requireGone(t *testing.T) {
	t.Helper()
	for _, err := range []error{q.sendError(t, "late"), q.receiveError(t), q.lookupError(t)} {
		requireCode(t, "AWS.SimpleQueueService.NonExistentQueue", err)
	}
}

// requireUnavailable requires errors that SDKs retry.
func requireUnavailable(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		requireCode(t, "ServiceUnavailable", err)
		var response interface{ HTTPStatusCode() int }
		require.ErrorAs(t, err, &response)
		require.Equal(t, http.StatusServiceUnavailable, response.HTTPStatusCode())
	}
}
