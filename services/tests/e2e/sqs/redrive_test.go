package sqs_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestARedrivePolicyNeedsACountAndAQueueOfTheSameKind(t *testing.T) {
	t.Parallel()
	c := shared(t).api.raw()
	q, dead, fifo := c.standard(t, nil), c.standard(t, nil), c.fifo(t, nil)
	target := `"deadLetterTargetArn":"` + dead.arn + `"`
	for code, cases := range map[string][]attrs{
		accepted: {redriveTo(dead, 1), redriveTo(dead, 1000), {"RedrivePolicy": `{` + target + `,"maxReceiveCount":"5"}`}},
		invalidValue: {
			redriveTo(dead, 0), redriveTo(dead, 1001), redriveTo(fifo, 1), redriveTo(queue{arn: arnOf(uniqueName())}, 1), redriveTo(queue{arn: "no ARN"}, 1),
			{"RedrivePolicy": `{` + target + `}`}, {"RedrivePolicy": `{"maxReceiveCount":1}`}, {"RedrivePolicy": `{`},
		},
	} {
		for _, policy := range cases {
			c.expect(t, code, "SetQueueAttributes", q.with(params{"Attributes": policy}))
			c.expect(t, code, "CreateQueue", params{"QueueName": uniqueName(), "Attributes": policy})
		}
	}
	requireCode(t, invalidValue, fifo.trySet(t, redriveTo(dead, 1)))
}

func TestARedriveAllowPolicyLimitsTheSources(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	q, dead := c.standard(t, nil), c.standard(t, nil)
	allow := func(permission string, arns ...string) error {
		policy := params{"redrivePermission": permission}
		if len(arns) > 0 {
			policy["sourceQueueArns"] = arns
		}
		return dead.trySet(t, attrs{"RedriveAllowPolicy": toJSON(t, policy)})
	}
	requireCode(t, invalidValue, allow("some"))
	requireCode(t, invalidValue, allow("byQueue", numbered(q.arn, 11)...))
	require.NoError(t, allow("byQueue", numbered(q.arn, 10)...))
	requireCode(t, invalidValue, q.trySet(t, redriveTo(dead, 1)))
	require.NoError(t, allow("denyAll"))
	requireCode(t, invalidValue, q.trySet(t, redriveTo(dead, 1)))
	require.NoError(t, allow("byQueue", q.arn))
	q.set(t, redriveTo(dead, 1))
}

func TestADeadLetterKeepsItsIDAttributesAndCount(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	for _, size := range []int{1, 10000} {
		dead := c.standard(t, nil)
		q := c.standard(t, redriveTo(dead, 2))
		q.sendWith(t, sqs.SendMessageInput{MessageBody: new("x"), MessageAttributes: messageAttrs{"a": typed("Binary.raw", strings.Repeat("\x00", size))}})
		q.release(t, q.await(t, 1)...)
		want := q.await(t, 1)[0]
		q.release(t, want)
		require.Zero(t, dead.counts(t), "only a receive moves a message")
		require.Empty(t, q.receive(t, 10))
		require.Zero(t, q.counts(t))
		require.Equal(t, counts{visible: 1}, dead.counts(t))

		got := dead.await(t, 1)[0]
		want.ReceiptHandle = got.ReceiptHandle
		want.Attributes = merged(want.Attributes, attrs{"ApproximateReceiveCount": "3", "DeadLetterQueueSourceArn": q.arn})
		require.Equal(t, want, got)
	}
}

func TestAMessageStaysWithoutItsPolicyOrDeadLetterQueue(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	for _, undo := range []func(q, dead queue){
		func(q, _ queue) { q.set(t, attrs{"RedrivePolicy": ""}) },
		func(_, dead queue) { dead.deleteQueue(t) },
	} {
		dead := c.standard(t, nil)
		q := c.standard(t, redriveTo(dead, 1))
		q.release(t, q.oneInFlight(t))
		undo(q, dead)
		require.Len(t, q.receive(t, 10), 1)
	}
}

// newSource creates a standard queue whose messages have all moved to the dead-letter queue q.
func (q queue) newSource(t *testing.T, bodies ...string) queue {
	t.Helper()
	source := q.api.standard(t, merged(redriveTo(q, 1), attrs{"VisibilityTimeout": "0"}))
	source.send(t, bodies...)
	harness.Eventually(t, timeout, "all messages are dead letters", func() bool { return len(source.receive(t, 10)) == 0 && source.counts(t) == counts{} })
	source.set(t, attrs{"VisibilityTimeout": "3600"})
	return source
}

func (q queue) startMove(t *testing.T, in sqs.StartMessageMoveTaskInput) (handle *string) {
	t.Helper()
	in.SourceArn = &q.arn
	out, err := q.api.StartMessageMoveTask(t.Context(), &in)
	require.NoError(t, err)
	require.NotEmpty(t, out.TaskHandle)
	return out.TaskHandle
}

// awaitMove waits until the newest move task has a status.
func (q queue) awaitMove(t *testing.T, status string) (task types.ListMessageMoveTasksResultEntry) {
	t.Helper()
	harness.Eventually(t, timeout, "the move task is "+status, func() bool {
		out, err := q.api.ListMessageMoveTasks(t.Context(), &sqs.ListMessageMoveTasksInput{SourceArn: &q.arn})
		require.NoError(t, err)
		require.Len(t, out.Results, 1)
		task = out.Results[0]
		return *task.Status == status
	})
	return task
}

func TestAMoveTaskReturnsEachMessageToItsSource(t *testing.T) {
	t.Parallel()
	dead, began := shared(t).api.standard(t, nil), time.Now()
	a, b := dead.newSource(t, numbered("a", 12)...), dead.newSource(t, "b")
	dead.startMove(t, sqs.StartMessageMoveTaskInput{})
	task := dead.awaitMove(t, "COMPLETED")
	requireTimestamp(t, strconv.FormatInt(task.StartedTimestamp, 10), time.Millisecond, began)
	require.Equal(t, types.ListMessageMoveTasksResultEntry{
		SourceArn: &dead.arn, Status: task.Status, StartedTimestamp: task.StartedTimestamp,
		ApproximateNumberOfMessagesMoved: 13, ApproximateNumberOfMessagesToMove: new(int64(13)),
	}, task)

	require.Zero(t, dead.counts(t))
	require.ElementsMatch(t, numbered("a", 12), bodiesOf(a.await(t, 12)))
	got := b.receive(t, 10)
	require.Equal(t, []string{"b"}, bodiesOf(got))
	require.Equal(t, "1", got[0].Attributes["ApproximateReceiveCount"])
	require.NotContains(t, got[0].Attributes, "DeadLetterQueueSourceArn")
}

func TestFIFODeadLettersUnblockTheirGroupAndReturnInOrder(t *testing.T) {
	t.Parallel()
	dead := shared(t).api.fifo(t, nil)
	q := dead.api.fifo(t, redriveTo(dead, 1))
	ids := q.sendGroup(t, "g", "a", "b", "c", "d")
	q.release(t, q.receive(t, 3)...)
	rest := q.await(t, 1)
	require.Equal(t, []string{"d"}, bodiesOf(rest))
	q.delete(t, rest...)

	got := dead.receive(t, 10)
	require.Equal(t, []string{"a", "b", "c"}, bodiesOf(got))
	require.Subset(t, got[0].Attributes, attrs{"MessageGroupId": "g", "MessageDeduplicationId": ids[0]})
	dead.release(t, got...)
	dead.startMove(t, sqs.StartMessageMoveTaskInput{})
	dead.awaitMove(t, "COMPLETED")
	require.Equal(t, []string{"a", "b", "c"}, bodiesOf(q.receive(t, 10)))
}

func TestASlowMoveTaskCanBeCancelledAndFinishedByAnother(t *testing.T) {
	t.Parallel()
	c := shared(t).api.raw()
	dead, target, bodies := c.standard(t, nil), c.standard(t, nil), numbered("", 100)
	dead.newSource(t)
	dead.send(t, bodies...)
	began := time.Now()
	handle := dead.startMove(t, sqs.StartMessageMoveTaskInput{DestinationArn: &target.arn, MaxNumberOfMessagesPerSecond: new(int32(1))})
	first := target.await(t, 2)
	running := dead.awaitMove(t, "RUNNING")
	require.Equal(t, []any{handle, &target.arn, new(int32(1))}, []any{running.TaskHandle, running.DestinationArn, running.MaxNumberOfMessagesPerSecond})
	c.expect(t, invalidValue, "StartMessageMoveTask", params{"SourceArn": dead.arn})

	out, err := c.CancelMessageMoveTask(t.Context(), &sqs.CancelMessageMoveTaskInput{TaskHandle: handle})
	require.NoError(t, err)
	require.Positive(t, out.ApproximateNumberOfMessagesMoved)
	cancelled := dead.awaitMove(t, "CANCELLED")
	moved := int(cancelled.ApproximateNumberOfMessagesMoved)
	require.LessOrEqual(t, moved, int(time.Since(began).Seconds())+2)
	require.Equal(t, counts{visible: len(bodies) - moved}, dead.counts(t))
	c.expect(t, "ResourceNotFoundException", "CancelMessageMoveTask", params{"TaskHandle": handle})

	dead.startMove(t, sqs.StartMessageMoveTaskInput{DestinationArn: &target.arn, MaxNumberOfMessagesPerSecond: new(int32(500))})
	completed := dead.awaitMove(t, "COMPLETED")
	require.ElementsMatch(t, bodies, bodiesOf(slices.Concat(first, target.await(t, len(bodies)-2))))
	require.Equal(t, counts{inFlight: len(bodies)}, target.counts(t))
	all, err := c.ListMessageMoveTasks(t.Context(), &sqs.ListMessageMoveTasksInput{SourceArn: &dead.arn, MaxResults: new(int32(10))})
	require.NoError(t, err)
	require.Equal(t, []types.ListMessageMoveTasksResultEntry{completed, cancelled}, all.Results)
}

func TestAMoveTaskWithoutADestinationFailsAndKeepsTheMessage(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, c rawClient) {
		dead := c.standard(t, nil)
		source := params{"SourceArn": dead.arn}
		c.expect(t, invalidValue, "StartMessageMoveTask", source)
		dead.newSource(t)
		dead.newSource(t, "x").deleteQueue(t)
		for _, p := range []params{
			{"MaxNumberOfMessagesPerSecond": 0}, {"MaxNumberOfMessagesPerSecond": 501}, {"DestinationArn": c.fifo(t, nil).arn}, {"SourceArn": "no ARN"},
		} {
			c.expect(t, invalidValue, "StartMessageMoveTask", merged(source, p))
		}
		c.expect(t, "ResourceNotFoundException", "StartMessageMoveTask", merged(source, params{"DestinationArn": arnOf(uniqueName())}))
		c.expectRange(t, "ListMessageMoveTasks", source, "MaxResults", 1, 10)

		c.expect(t, accepted, "StartMessageMoveTask", source)
		want := dead.awaitMove(t, "FAILED")
		require.NotEmpty(t, want.FailureReason)
		var got struct {
			Results []types.ListMessageMoveTasksResultEntry `xml:"ListMessageMoveTasksResultEntry"`
		}
		c.call(t, "ListMessageMoveTasks", source).into(t, &got)
		require.Equal(t, []types.ListMessageMoveTasksResultEntry{want}, got.Results)
		require.Equal(t, []string{"x"}, bodiesOf(dead.receive(t, 10)))
	})
}

func TestAMoveTaskLeavesOnlyTheMessagesThatCannotReturn(t *testing.T) {
	t.Parallel()
	dead := shared(t).api.standard(t, nil)
	dead.send(t, "sent directly")
	direct := dead.await(t, 1)[0]
	dead.release(t, direct)
	dead.newSource(t, "orphan").deleteQueue(t)
	source := dead.newSource(t, "a", "b")

	dead.startMove(t, sqs.StartMessageMoveTaskInput{})
	task := dead.awaitMove(t, "FAILED")
	require.Equal(t, []any{"CouldNotDetermineMessageSource", int64(2)}, []any{*task.FailureReason, task.ApproximateNumberOfMessagesMoved})
	require.ElementsMatch(t, []string{"a", "b"}, bodiesOf(source.await(t, 2)))
	dead.delete(t, direct)
	require.Equal(t, counts{visible: 1}, dead.counts(t), "its handle has outlasted the attempt")
}

func TestAMoveTaskWaitsForAFIFOGroupWithAMessageInFlight(t *testing.T) {
	t.Parallel()
	c := shared(t).api
	dead := c.fifo(t, nil)
	target := c.fifo(t, redriveTo(dead, 5))
	dead.sendGroup(t, "a", "a1", "a2", "a3")
	held := dead.await(t, 1)
	dead.sendGroup(t, "b", "b1")

	dead.startMove(t, sqs.StartMessageMoveTaskInput{DestinationArn: &target.arn})
	require.Equal(t, []string{"b1"}, bodiesOf(target.await(t, 1)))
	require.Empty(t, target.receiveWith(t, sqs.ReceiveMessageInput{WaitTimeSeconds: 1}))
	dead.awaitMove(t, "RUNNING")
	dead.release(t, held...)
	dead.awaitMove(t, "COMPLETED")
	require.Equal(t, []string{"a1", "a2", "a3"}, bodiesOf(target.await(t, 3)))
}
