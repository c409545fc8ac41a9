package sqs_test

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestALimitedKeySeesAndChangesNoOtherQueue(t *testing.T) {
	t.Parallel()
	key := roleKey("admin")
	key.ID, key.Queues = "LIMITED", &[]string{"mine-*"}
	s := start(t, options{Keys: []accessKey{key}, Setup: harness.Setup{Brokers: 1}})
	limited := s.as(t, key)
	c, other, dead := limited.raw(), s.api.standard(t, nil), limited.create(t, "mine-dead", nil)
	handle := *other.oneInFlight(t).ReceiptHandle
	s.api.standard(t, redriveTo(other, 1))
	task := other.startMove(t, sqs.StartMessageMoveTaskInput{})
	other.set(t, redriveTo(dead, 5))
	for _, call := range everyAction(other, handle) {
		switch {
		case call.action == "ListQueues":
			continue
		case call.action == "CancelMessageMoveTask":
			call.p = params{"TaskHandle": *task}
		case strings.Contains(call.action, "MoveTask"):
			call.p = params{"SourceArn": other.arn}
		}
		c.expect(t, "AccessDenied", call.action, call.p)
	}

	mine := limited.create(t, "mine-jobs", redriveTo(dead, 5))
	listed, err := limited.ListQueues(t.Context(), &sqs.ListQueuesInput{})
	require.NoError(t, err)
	require.Equal(t, []string{dead.url, mine.url}, listed.QueueUrls)
	sources, err := limited.ListDeadLetterSourceQueues(t.Context(), &sqs.ListDeadLetterSourceQueuesInput{QueueUrl: &dead.url})
	require.NoError(t, err)
	require.Equal(t, []string{mine.url}, sources.QueueUrls)

	c.expect(t, "AccessDenied", "SetQueueAttributes", mine.with(params{"Attributes": redriveTo(other, 1)}))
	c.expect(t, "AccessDenied", "CreateQueue", params{"QueueName": "mine-new", "Attributes": redriveTo(other, 1)})
	c.expect(t, "AccessDenied", "StartMessageMoveTask", params{"SourceArn": dead.arn, "DestinationArn": other.arn})
	c.expect(t, "AccessDenied", "StartMessageMoveTask", params{"SourceArn": dead.arn})
	c.expect(t, accepted, "StartMessageMoveTask", params{"SourceArn": dead.arn, "DestinationArn": mine.arn})
	c.expect(t, "ReceiptHandleIsInvalid", "DeleteMessage", mine.with(params{"ReceiptHandle": handle}))
	require.Equal(t, counts{inFlight: 1}, other.counts(t))

	for _, call := range everyAction(mine, *mine.oneInFlight(t).ReceiptHandle) {
		if !strings.Contains(call.action, "MoveTask") {
			c.expect(t, accepted, call.action, call.p)
		}
	}
}
