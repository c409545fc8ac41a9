package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// awaitLooks waits until the only pop of the brokers has looked for messages n more times, by a claim or by a re-check.
func awaitLooks(t *testing.T, b *harness.Broker, n float64) {
	t.Helper()
	looks := func() (sum float64) {
		for _, one := range b.Each {
			families := harness.Families(t, one.Client)
			for _, series := range slices.Concat(families["queen_pop_claims_total"].GetMetric(), families["queen_pop_rechecks_total"].GetMetric()) {
				sum += series.GetCounter().GetValue()
			}
		}
		return sum
	}
	before := looks()
	harness.Eventually(t, time.Minute, "the waiting pop looks again", func() bool { return looks() >= before+n })
}

func TestWaitingPopDoesNotCreateADeletedQueue(t *testing.T) {
	t.Parallel()
	const wait = "consumerGroup=lab&wait=true&timeout=60000"
	for name, path := range map[string]func(string) string{
		"queue":                func(q string) string { return harness.PopPath(q, wait) },
		"queue, conflated":     func(q string) string { return harness.PopPath(q, wait+"&conflation=true") },
		"partition, new":       func(q string) string { return harness.PopPartitionPath(q, "p", wait+"&subscriptionMode=new") },
		"partition, conflated": func(q string) string { return harness.PopPartitionPath(q, "p", wait+"&conflation=true") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := harness.Start(t), queueName(t)
			exists := func() bool { return b.Get(t, "/api/v1/resources/queues/"+q).Status == http.StatusOK }
			w := park(t.Context(), b, path(q))
			harness.Eventually(t, time.Minute, "a new pop creates the queue, and is recorded", func() bool {
				return exists() && harness.Value[bool](t, b.DB,
					`SELECT count(*) > 0 FROM queen.consumer_polls WHERE target = queen.consumer_poll_target_v1($1, '', '')`, q)
			})
			require.Equal(t, []any{"lab"}, b.DeleteQueue(t, q)["pollingGroups"])
			awaitLooks(t, b, 3) // the first may have begun before the deletion
			require.False(t, exists())

			b.Configure(t, q, `{}`)
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
			require.Equal(t, []string{"1"}, w.wait(t).Payloads(), "the pop serves the new queue")
		})
	}
}

func TestNewPopCreatesADeletedQueueBesideAWaitingOne(t *testing.T) {
	t.Parallel()
	b, q := harness.Start(t), queueName(t)
	exists := func() bool { return b.Get(t, "/api/v1/resources/queues/"+q).Status == http.StatusOK }
	go func() { _, _ = b.TryPop(t.Context(), harness.PopPath(q, "consumerGroup=lab&wait=true&timeout=60000")) }()
	harness.Eventually(t, time.Minute, "the queue", exists)
	b.DeleteQueue(t, q)
	awaitLooks(t, b, 2) // the waiting pop finds the queue gone
	b.RequireNone(t, harness.PopPath(q, "consumerGroup=lab&wait=true&timeout=100"))
	require.True(t, exists())
}

func TestDeletionNamesOnlyTheGroupsThatPoll(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.RequireNone(t, harness.PopPath(q+"-other", "consumerGroup=elsewhere"))
	b.Configure(t, q, `{}`)
	require.NotContains(t, b.DeleteQueue(t, q), "pollingGroups")
	one := b.Each[0]
	one.RequireNone(t, harness.PopPath(q, "consumerGroup=just-started"))
	require.Equal(t, []any{"just-started"}, one.DeleteQueue(t, q)["pollingGroups"])
}

func TestMessagesThatRetentionDeletedAreNotListedAsPending(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		completed, deleted int
		all, pending       []string
	}{
		{0, 2, []string{"3", "2"}, []string{"3", "2"}},
		{1, 2, []string{"3", "2"}, []string{"3", "2"}},
		{1, 4, nil, nil},
		{2, 2, []string{"3", "2", "null", "null"}, []string{"3", "2"}},
	} {
		t.Run(fmt.Sprint(c.completed, " completed, ", c.deleted, " deleted"), func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.PushEach(t, q, "p", 4)
			if c.completed > 0 {
				b.Pop(t, q, fmt.Sprint("consumerGroup=g&autoAck=true&batch=", c.completed))
			}
			evict(t, b, b.DB.PartitionID(t, q, "p"), c.deleted)
			for _, scope := range []string{"", "&partition=p"} {
				require.ElementsMatch(t, c.all, browse(t, b, q, scope).payloads())
				require.ElementsMatch(t, c.pending, browse(t, b, q, scope+"&status=pending").payloads())
				require.Len(t, browse(t, b, q, scope+"&status=completed").Messages, c.completed)
			}
		})
	}
}
