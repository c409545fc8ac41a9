package sdk

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// giveUpOnce dead-letters every message, and completes its replay.
func giveUpOnce(_ context.Context, d *client.Delivery[int], call int) error {
	if call == 1 {
		return client.GiveUp(fmt.Errorf("%s: Timeout after %d ms", d.Partition, 100+d.Value))
	}
	return nil
}

func TestReplayReachesEveryGroupOnceUnlessItNamesAnotherQueue(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	message := client.Outgoing{Queue: q.queue, Partition: "p", Payload: 0, Headers: map[string]string{"kind": "paid"}}
	q.ok(q.c.Push(t.Context(), message))
	q.start(client.ConsumerConfig{}, giveUpOnce)
	others := q.otherGroup(q.queue)
	fromHandler(t, others)
	q.awaitCommitted(0, "p")

	id := q.deadLetters()[0].ID
	q.ok(q.c.ReplayDeadLetter(t.Context(), id, client.ReplayOptions{AllGroups: true}))
	_, err := q.c.ReplayDeadLetter(t.Context(), id, client.ReplayOptions{})
	require.ErrorIs(t, err, client.ErrNotFound)
	require.Equal(t, message.Headers, fromHandler(t, others).Headers)

	message.Payload = 1
	q.ok(q.c.Push(t.Context(), message))
	q.awaitCommitted(2, "p")
	q.ok(q.c.ReplayDeadLetter(t.Context(), q.deadLetters()[0].ID, client.ReplayOptions{Queue: q.queue + "-repair", Partition: "other"}))
	require.Equal(t, "other", fromHandler(t, q.otherGroup(q.queue+"-repair")).Partition)
	require.Equal(t, []int{0, 0, 1}, q.handled("p"))
	require.Empty(t, q.deadLetters())
}

func TestRedriveReplaysTheMatchesOnceAndInOrder(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.fill(4, "ann", "bob")
	q.start(client.ConsumerConfig{}, giveUpOnce)
	runConsumer(t, q.c, client.ConsumerConfig{Queue: q.queue, Group: "others"}, func(ctx context.Context, d *client.Delivery[int]) error {
		if strings.HasPrefix(d.TransactionID, "dlq:") {
			return nil
		}
		return giveUpOnce(ctx, d, 1)
	})
	q.await("both groups give up", func() bool { return len(q.deadLetters()) == 16 })
	var summary struct{ Causes []any }
	require.NoError(t, q.c.Do(t.Context(), client.Request{Path: "/api/v1/dlq/summary", Query: url.Values{"queue": {q.queue}}}, &summary))
	require.Len(t, summary.Causes, 2, "numbers make no other cause")

	filter := client.DeadLetterFilter{Queue: q.queue, Group: consumerGroup, ErrorContains: "ann: Timeout"}
	preview, err := q.c.Redrive(t.Context(), filter, client.RedriveOptions{Limit: 3, DryRun: true})
	require.NoError(t, err)
	require.Equal(t, []int64{3, 1}, []int64{preview.Replayed, preview.Remaining})
	require.Len(t, q.deadLetters(), 16)

	q.Configure(t, q.queue, `{"maxSize":1}`)
	results := make(chan error)
	for range 2 {
		go func() {
			_, err := q.c.Redrive(t.Context(), filter, client.RedriveOptions{AllGroups: true})
			results <- err
		}()
	}
	require.NoError(t, errors.Join(<-results, <-results))
	q.awaitCommitted(7, "ann")
	filter.Group = ""
	rest, err := q.c.Redrive(t.Context(), filter, client.RedriveOptions{})
	require.NoError(t, err)
	require.Equal(t, []int64{0, 4}, []int64{rest.Replayed, rest.AlreadyReplayed})
	require.Equal(t, []int{0, 1, 2, 3, 0, 1, 2, 3}, q.handled("ann"))

	deleted, err := q.c.DeleteDeadLetters(t.Context(), client.DeadLetterFilter{Queue: q.queue, Group: "others"}, client.DeleteDeadLettersOptions{})
	require.NoError(t, err)
	require.EqualValues(t, 4, deleted.Deleted)
	q.ok(q.c.Redrive(t.Context(), client.DeadLetterFilter{Queue: q.queue}, client.RedriveOptions{ToQueue: q.queue + "-repair"}))
	require.Equal(t, []int{0, 1, 2, 3}, nextValues(t, q.otherGroup(q.queue+"-repair"), 4))
	require.Equal(t, []int{0, 1, 2, 3}, q.handled("bob"))
}

func TestRedriveReportsWhatItCannotReplay(t *testing.T) {
	t.Parallel()
	q := consumedOn(t, harness.StartOne(t, "QUEEN_ENCRYPTION_KEY="+strings.Repeat("0123456789abcdef", 4)))
	q.Configure(t, q.queue, `{"encryptionEnabled":true}`)
	q.fill(4, "p")
	q.start(client.ConsumerConfig{}, giveUpOnce)
	q.awaitCommitted(3, "p")
	q.DB.Exec(t, `UPDATE queen.log_dlq SET payload = '{}' WHERE "offset" = 0`)
	q.DB.Exec(t, `UPDATE queen.log_dlq SET key_id = repeat('0', length(key_id)) WHERE "offset" = 1`)
	// The sweeper's own tests produce such dead letters.
	for offset, group := range map[int]string{2: client.TimerGroup, 3: client.SendGroup} {
		q.DB.Exec(t, `UPDATE queen.log_dlq SET consumer_group = $1, "offset" = -1 WHERE "offset" = $2`, group, offset)
	}
	result, err := q.c.Redrive(t.Context(), client.DeadLetterFilter{Queue: q.queue}, client.RedriveOptions{})
	require.NoError(t, err)
	require.Equal(t, []int64{1, 0}, []int64{result.Replayed, result.Remaining})
	require.Equal(t, []int64{1, 1, 1}, []int64{result.Skipped.Unreadable, result.Skipped.KeyMissing, result.Skipped.Timers})
	q.awaitCommitted(4, "p")
	require.Equal(t, []int{0, 1, 2, 3, 3}, q.handled("p"))
	q.ok(q.c.DeleteDeadLetter(t.Context(), q.deadLetters()[0].ID))
	require.Len(t, q.deadLetters(), 2)
}

func TestInterruptedRedriveCanBeRepeated(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	partitions := numbered(30)
	q.fill(2, partitions...)
	q.start(client.ConsumerConfig{}, giveUpOnce)
	q.awaitCommitted(1, partitions...)
	// The timeout grows, so the calls end at different steps.
	for timeout := time.Millisecond; len(q.deadLetters()) > 0; timeout *= 2 {
		require.Less(t, timeout, consumerTimeout)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, _ = q.c.Redrive(ctx, client.DeadLetterFilter{Queue: q.queue}, client.RedriveOptions{})
		cancel()
	}
	q.awaitCommitted(3, partitions...)
	require.Zero(t, q.pending())
	for _, partition := range partitions {
		require.Equal(t, []int{0, 1, 0, 1}, q.handled(partition))
	}
}
