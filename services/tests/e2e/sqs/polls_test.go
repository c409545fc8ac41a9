package sqs_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const longestWait = 20 * time.Second

func TestAnEmptyReceiveWaitsItsTime(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	for q, seconds := range map[queue]int32{c.standard(t, nil): 1, c.fifo(t, attrs{"ReceiveMessageWaitTimeSeconds": "1"}): 0} {
		began := time.Now()
		require.Empty(t, q.receiveWith(t, sqs.ReceiveMessageInput{WaitTimeSeconds: seconds}))
		require.WithinRange(t, time.Now(), began.Add(time.Second), began.Add(longestWait))
	}
}

func TestAWaitEndsWithADelayOrAVisibilityTimeout(t *testing.T) {
	t.Parallel()
	c, times := shared(t).api, attrs{"DelaySeconds": "1", "VisibilityTimeout": "1"}
	for group, q := range map[string]queue{"": c.standard(t, times), "g": c.fifo(t, times)} {
		sent := time.Now()
		q.sendGroup(t, group, "x")
		for _, earliest := range []time.Duration{time.Second, 2 * time.Second} {
			began := time.Now()
			require.Len(t, q.receiveWith(t, sqs.ReceiveMessageInput{WaitTimeSeconds: 20, MaxNumberOfMessages: 10}), 1)
			require.WithinRange(t, time.Now(), sent.Add(earliest), began.Add(longestWait))
		}
	}
}

// awaitWaiting waits until a single broker has n waiting receives. It gives up before they would end by themselves.
func (s *stack) awaitWaiting(t *testing.T, n int) {
	t.Helper()
	harness.Eventually(t, longestWait*3/4, fmt.Sprintf("%d receives wait", n), func() bool {
		series := harness.Families(t, s.Client)["queen_sqs_waiting"].GetMetric()
		return len(series) == 1 && series[0].GetGauge().GetValue() == float64(n)
	})
}

// startPolls starts n waiting receives of one message. finish requires that they ended before their time.
func (s *stack) startPolls(ctx context.Context, t *testing.T, q queue, n int) (finish func() ([]types.Message, error)) {
	t.Helper()
	var polls errgroup.Group
	results, began := make([]*sqs.ReceiveMessageOutput, n), time.Now()
	for i := range results {
		polls.Go(func() (err error) {
			results[i], err = q.api.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{QueueUrl: &q.url, WaitTimeSeconds: 20})
			return err
		})
	}
	s.awaitWaiting(t, n)
	return func() (messages []types.Message, err error) {
		if err := polls.Wait(); err != nil {
			return nil, err
		}
		require.Less(t, time.Since(began), longestWait)
		for _, result := range results {
			messages = append(messages, result.Messages...)
		}
		return messages, nil
	}
}

func TestWaitingReceivesEndWithABatchAnAbortOrAShutdown(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 1}})
	q := s.api.standard(t, nil)

	finish := s.startPolls(t.Context(), t, q, 10)
	q.send(t, numbered("", 10)...)
	held, err := finish()
	require.NoError(t, err)
	require.ElementsMatch(t, numbered("", 10), bodiesOf(held))

	ctx, abort := context.WithCancel(t.Context())
	finish = s.startPolls(ctx, t, q, 3)
	abort()
	_, err = finish()
	require.ErrorIs(t, err, context.Canceled)
	s.awaitWaiting(t, 0)
	require.Equal(t, "1", q.oneInFlight(t).Attributes["ApproximateReceiveCount"], "an aborted receive takes no message")

	finish = s.startPolls(t.Context(), t, q, 3)
	s.Terminate(t)
	none, err := finish()
	require.NoError(t, err)
	require.Empty(t, none)

	s.Restart(t)
	q.delete(t, held...)
	require.Equal(t, counts{inFlight: 1}, q.counts(t), "handles and timeouts outlast the broker")
}
