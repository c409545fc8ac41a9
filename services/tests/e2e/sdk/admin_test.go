package sdk

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// administered is a client and the name of a queue of its own.
type administered struct {
	*client.Client
	t     *testing.T
	queue string
}

func administer(t *testing.T) administered {
	t.Parallel()
	return administered{connect(t, harness.Shared(t)), t, "admin-" + rand.Text()}
}

// fill pushes n messages with the ids m0, m1 and so on.
func (a administered) fill(partition string, n int) {
	messages := make([]client.Outgoing, n)
	for i := range messages {
		messages[i] = client.Outgoing{Queue: a.queue, Partition: partition, TransactionID: fmt.Sprint("m", i), Payload: i}
	}
	_, err := a.Push(a.t.Context(), messages...)
	require.NoError(a.t, err)
}

// settle pops n messages of a partition one by one, and acknowledges each with the status.
func (a administered) settle(group, partition string, n int, status client.AckStatus) {
	for range n {
		batch, err := a.Pop(a.t.Context(), client.PopOptions{Queue: a.queue, Partition: partition, Group: group, Batch: 1, Wait: time.Minute})
		require.NoError(a.t, err)
		require.Len(a.t, batch.Messages, 1)
		ack := batch.Messages[0].Ack(status)
		if status != client.AckCompleted {
			ack.Error = "cannot handle " + ack.TransactionID
		}
		_, err = a.Ack(a.t.Context(), ack)
		require.NoError(a.t, err)
	}
}

func (a administered) pending(group string) int64 {
	depth, err := a.Depth(a.t.Context(), a.queue, client.DepthOptions{Group: group})
	require.NoError(a.t, err)
	return depth.Pending
}

func listed[T any](t *testing.T, list iter.Seq2[T, error]) (all []T) {
	t.Helper()
	for element, err := range list {
		require.NoError(t, err)
		all = append(all, element)
	}
	return all
}

func TestHealthReportsTheBroker(t *testing.T) {
	a := administer(t)
	health, err := a.Health(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "connected", health.Database)
	assert.Contains(t, string(health.Raw), `"database"`)
}

func TestConfigureMergesAndReplaces(t *testing.T) {
	a, ctx := administer(t), t.Context()
	_, err := a.ConfigureQueue(ctx, a.queue, client.QueueOptions{LeaseTime: new(45 * time.Second), RetryDelay: new(250 * time.Millisecond), Task: new("mail")})
	require.NoError(t, err)
	merged, err := a.ConfigureQueue(ctx, a.queue, client.QueueOptions{RetryLimit: new(0), Retention: new(time.Hour), Reset: []string{"retryDelay"}})
	require.NoError(t, err)
	assert.Equal(t, 45*time.Second, *merged.Options.LeaseTime)
	assert.Equal(t, 0, *merged.Options.RetryLimit)
	assert.Zero(t, *merged.Options.RetryDelay)
	assert.Equal(t, "mail", merged.Task)
	require.Len(t, merged.Warnings, 1)
	assert.Equal(t, "retentionSeconds", merged.Warnings[0].Option)

	_, err = a.ReplaceQueueOptions(ctx, a.queue, client.QueueOptions{MaxSize: new(7)})
	require.NoError(t, err)
	queue, err := a.Queue(ctx, a.queue)
	require.NoError(t, err)
	assert.Equal(t, 300*time.Second, *queue.Options.LeaseTime)
	assert.Equal(t, 7, *queue.Options.MaxSize)
	assert.Empty(t, queue.Task)

	for want, options := range map[string]client.QueueOptions{
		"leaseTime is 1.5s; it must be a multiple of 1s": {LeaseTime: new(1500 * time.Millisecond)},
		`cannot reset "lease"`:                           {Reset: []string{"lease"}},
		"both set and reset":                             {MaxSize: new(1), Reset: []string{"maxSize"}},
		"retryLimit":                                     {RetryLimit: new(-1)},
	} {
		_, err = a.ConfigureQueue(ctx, a.queue, options)
		require.ErrorIs(t, err, client.ErrInvalid)
		require.ErrorContains(t, err, want)
	}
}

func TestQueueOptionsHaveEveryOptionOfTheBroker(t *testing.T) {
	a := administer(t)
	_, err := a.ConfigureQueue(t.Context(), a.queue, client.QueueOptions{RetryDelay: new(time.Duration(0))})
	require.NoError(t, err)
	queue, err := a.Queue(t.Context(), a.queue)
	require.NoError(t, err)
	var sent struct{ Options map[string]any }
	require.NoError(t, json.Unmarshal(queue.Raw, &sent))
	assert.Equal(t, slices.Sorted(maps.Keys(sent.Options)), client.QueueOptionNames())

	want, err := json.Marshal(sent.Options)
	require.NoError(t, err)
	got, err := json.Marshal(queue.Options)
	require.NoError(t, err)
	assert.JSONEq(t, string(want), string(got))
}

func TestQueueIsListedPurgedAndDeleted(t *testing.T) {
	a, ctx := administer(t), t.Context()
	a.fill("a/b", 3)
	a.fill("c", 2)
	_, err := a.RefreshStats(ctx)
	require.NoError(t, err)
	queues := listed(t, a.Queues(ctx, client.QueueFilter{NameContains: a.queue}))
	require.Len(t, queues, 1)
	assert.EqualValues(t, 5, queues[0].Messages.Pending)

	purged, err := a.Purge(ctx, a.queue, client.PurgeOptions{DryRun: true})
	require.NoError(t, err)
	assert.EqualValues(t, 5, purged.Deleted.Messages)
	a.settle("g", "a/b", 1, client.AckDeadLetter)
	purged, err = a.Purge(ctx, a.queue, client.PurgeOptions{Partition: "a/b", DeadLetters: true, Traces: true})
	require.NoError(t, err)
	assert.Equal(t, []int64{3, 1}, []int64{purged.Deleted.Messages, purged.Deleted.DeadLetters})
	assert.EqualValues(t, 2, a.pending(""))

	for _, existed := range []bool{true, false} {
		deleted, err := a.DeleteQueue(ctx, a.queue)
		require.NoError(t, err)
		assert.Equal(t, existed, deleted.Existed)
	}
	_, err = a.Queue(ctx, a.queue)
	require.ErrorIs(t, err, client.ErrNotFound)
}

func TestListsFollowTheirPages(t *testing.T) {
	a, ctx := administer(t), t.Context()
	const partitions, messages = 1001, 101
	a.fill("long", messages)
	var others []client.Outgoing
	for i := range partitions - 1 {
		others = append(others, client.Outgoing{Queue: a.queue, Partition: fmt.Sprintf("p%04d", i)})
	}
	_, err := a.Push(ctx, others...)
	require.NoError(t, err)

	list := a.Partitions(ctx, client.PartitionFilter{Queue: a.queue})
	for range 2 {
		all := listed(t, list)
		require.Len(t, all, partitions)
		assert.Equal(t, "p0999", all[partitions-1].Name)
	}
	for _, list := range []iter.Seq2[client.StoredMessage, error]{
		a.PartitionMessages(ctx, a.queue, "long"),
		a.Messages(ctx, client.MessageFilter{Queue: a.queue, Partition: "long"}),
	} {
		all := listed(t, list)
		require.Len(t, all, messages)
		assert.Equal(t, "m0", all[messages-1].TransactionID)
		for newest, err := range list {
			require.NoError(t, err)
			assert.Equal(t, "m100", newest.TransactionID)
			break
		}
	}

	var errs []error
	for _, err := range a.PartitionMessages(ctx, a.queue, "missing") {
		errs = append(errs, err)
	}
	require.Len(t, errs, 1)
	require.ErrorIs(t, errs[0], client.ErrNotFound)
}

func TestGroupIsSoughtAndDeleted(t *testing.T) {
	a, ctx := administer(t), t.Context()
	group := a.queue + "/group"
	a.fill("a/seek", 4)
	a.settle(group, "a/seek", 1, client.AckCompleted)
	scope := client.Scope{Queue: a.queue, Group: group}
	one := client.Scope{Queue: a.queue, Group: group, Partition: "a/seek"}

	preview, err := a.PreviewSeek(ctx, scope, client.ToEnd())
	require.NoError(t, err)
	assert.EqualValues(t, 3, preview.Skipped)
	_, err = a.Seek(ctx, one, client.SeekTarget{})
	require.ErrorIs(t, err, client.ErrInvalid)
	assert.EqualValues(t, 3, a.pending(group))

	for _, step := range []struct {
		scope   client.Scope
		target  client.SeekTarget
		pending int64
	}{{scope, client.ToEnd(), 0}, {scope, client.ToStart(), 4}, {one, client.ToOffset(2), 2}, {one, client.ToTime(time.Unix(0, 0)), 4}} {
		sought, err := a.Seek(ctx, step.scope, step.target)
		require.NoError(t, err)
		assert.EqualValues(t, 1, sought.Partitions)
		assert.Equal(t, step.pending, a.pending(group))
	}
	cursors := listed(t, a.Cursors(ctx, a.queue, group, client.CursorFilter{}))
	require.Len(t, cursors, 1)
	assert.EqualValues(t, 4, cursors[0].Pending)
	found, err := a.Group(ctx, a.queue, group)
	require.NoError(t, err)
	assert.Equal(t, "pending", found.State)

	deleted, err := a.DeleteGroup(ctx, group, client.DeleteGroupOptions{})
	require.NoError(t, err)
	assert.EqualValues(t, 1, deleted.Cursors)
	_, err = a.Group(ctx, a.queue, group)
	require.ErrorIs(t, err, client.ErrNotFound)
}

func TestPartitionIsPausedAndResumed(t *testing.T) {
	a, ctx := administer(t), t.Context()
	a.fill("p", 1)
	scope := client.Scope{Queue: a.queue, Group: "g", Partition: "p"}
	until := time.Now().Add(time.Hour).Truncate(time.Second)
	paused, err := a.Pause(ctx, scope, until)
	require.NoError(t, err)
	assert.True(t, paused.Until.Equal(until))
	assert.Len(t, listed(t, a.Stuck(ctx, scope, "paused")), 1)
	resumed, err := a.Resume(ctx, scope)
	require.NoError(t, err)
	assert.True(t, resumed.Resumed)
	assert.Empty(t, listed(t, a.Stuck(ctx, scope, "")))
}

func TestDeadLettersAreReplayedAndDeleted(t *testing.T) {
	a, ctx := administer(t), t.Context()
	a.fill("p", 6)
	a.settle("g", "p", 6, client.AckDeadLetter)
	filter := client.DeadLetterFilter{Queue: a.queue}
	only := func(id string) client.DeadLetter {
		found := listed(t, a.DeadLetters(ctx, client.DeadLetterFilter{Queue: a.queue, ErrorContains: id}))
		require.Len(t, found, 1)
		return found[0]
	}
	first := only("m0")

	replayed, err := a.ReplayDeadLetter(ctx, first.ID, client.ReplayOptions{Partition: "other"})
	require.NoError(t, err)
	message, err := a.MessageAt(ctx, a.queue, "other", replayed.As.Offset)
	require.NoError(t, err)
	assert.Equal(t, "dlq:"+first.ID, message.TransactionID)
	_, err = a.ReplayDeadLetter(ctx, first.ID, client.ReplayOptions{})
	require.ErrorIs(t, err, client.ErrNotFound)

	_, err = a.ReplayMessage(ctx, first.PartitionID, "m1")
	require.NoError(t, err)
	_, err = a.DeleteMessageDeadLetters(ctx, first.PartitionID, "m2")
	require.NoError(t, err)

	redriven, err := a.Redrive(ctx, filter, client.RedriveOptions{Limit: 2})
	require.NoError(t, err)
	assert.EqualValues(t, 2, redriven.Replayed)
	assert.EqualValues(t, 1, redriven.Remaining)

	for _, dryRun := range []bool{true, false} {
		assert.JSONEq(t, "5", string(only("m5").Data))
		deleted, err := a.DeleteDeadLetters(ctx, filter, client.DeleteDeadLettersOptions{DryRun: dryRun})
		require.NoError(t, err)
		assert.EqualValues(t, 1, deleted.Deleted)
	}
	assert.Empty(t, listed(t, a.DeadLetters(ctx, filter)))
}

func TestWaitingForAGroup(t *testing.T) {
	a := administer(t)
	pushed, err := a.Push(t.Context(), client.Outgoing{Queue: a.queue, Partition: "p", Payload: 0}, client.Outgoing{Queue: a.queue, Partition: "p", Payload: 1})
	require.NoError(t, err)
	wait := func(o client.WaitOptions) client.WaitState {
		state, err := a.Wait(t.Context(), a.queue, "g", o)
		require.NoError(t, err)
		return state
	}
	require.Equal(t, client.WaitTimeout, wait(client.WaitOptions{Message: &pushed[0], Timeout: -1}))
	a.settle("g", "p", 1, client.AckCompleted)
	require.Equal(t, client.WaitCompleted, wait(client.WaitOptions{Message: &pushed[0]}))
	require.Equal(t, client.WaitTimeout, wait(client.WaitOptions{Partition: "p", Timeout: time.Millisecond}))
	a.settle("g", "p", 1, client.AckDeadLetter)
	require.Equal(t, client.WaitSkipped, wait(client.WaitOptions{}))
	_, err = a.Wait(t.Context(), a.queue, "g", client.WaitOptions{Message: &client.PushResult{}})
	require.ErrorIs(t, err, client.ErrInvalid)
}
