package sdk

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestErasureEndsAHaltAndKeepsOffsetsAndTheDedupWindow(t *testing.T) {
	t.Parallel()
	q := newConsumed(t)
	q.Configure(t, q.queue, `{"retryLimit":0,"onExhausted":"halt"}`)
	q.fill(3, "erased", "kept")
	last := client.Outgoing{Queue: q.queue, Partition: "erased", TransactionID: "last", Payload: 3}
	q.ok(q.c.Push(t.Context(), last))
	q.start(client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int], _ int) error {
		return map[int]error{1: client.GiveUp(nil), 2: errDown}[d.Value]
	})
	q.awaitStuck("erased", "halted", 1)
	q.awaitStuck("kept", "halted", 1)
	for _, dryRun := range []bool{true, false} {
		purged, err := q.c.Purge(t.Context(), q.queue, client.PurgeOptions{Partition: "erased", DeadLetters: true, Traces: true, DryRun: dryRun})
		require.NoError(t, err)
		require.Equal(t, []int64{4, 1}, []int64{purged.Deleted.Messages, purged.Deleted.DeadLetters})
	}
	q.ok(q.c.Push(t.Context(), last))
	q.fill(1, "erased")
	q.awaitCommitted(4, "erased")
	require.Equal(t, []int{0, 1, 2, 0}, q.handled("erased"))
	require.Len(t, q.stuck("", "halted"), 1)
	require.Len(t, q.deadLetters(), 1)
}

func TestPurgeReachesStagedMessagesButNotTimers(t *testing.T) {
	t.Parallel()
	if harness.Tenant() != harness.DefaultTenant {
		t.Skip("the schema's owner acts as the default tenant")
	}
	q := consumedOn(t, harness.StartOne(t))
	q.start(client.ConsumerConfig{}, completeAll)
	send := func(value int) {
		require.NoError(t, pgx.BeginFunc(t.Context(), q.DB.Pool, func(tx pgx.Tx) error {
			_, err := q.c.SendTx(t.Context(), client.Pgx(tx), client.Outgoing{Queue: q.queue, Partition: "p", Payload: value})
			return err
		}))
	}
	send(0)
	q.ok(q.c.SetTimer(t.Context(), client.TimerSet{Key: "k", Message: client.Outgoing{Queue: q.queue, Partition: "p", Payload: 1}}))
	purged, err := q.c.Purge(t.Context(), q.queue, client.PurgeOptions{})
	require.NoError(t, err)
	require.EqualValues(t, 1, purged.Deleted.Messages)
	send(2)
	harness.StartSweeper(t, q.DB)
	q.awaitCommitted(1, "p")
	require.ElementsMatch(t, []int{1, 2}, q.handled("p"))
}
