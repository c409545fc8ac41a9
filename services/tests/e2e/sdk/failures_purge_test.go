package sdk

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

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
