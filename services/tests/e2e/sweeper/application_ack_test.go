package sweeper_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// beginAck calls queen.ack for a message, as its tenant, in a transaction that it leaves open.
func beginAck(t *testing.T, b *harness.Broker, m harness.Message) pgx.Tx {
	t.Helper()
	tx, err := b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	_, err = tx.Exec(t.Context(), `INSERT INTO queen.application_roles (role, tenant_id)
		SELECT to_regrole(quote_ident(session_user)), $1 ON CONFLICT DO NOTHING`, harness.Tenant())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `SELECT queen.ack($1, $2, $3, $4)`, m.PartitionID, m.ConsumerGroup, m.LeaseID, m.Offset)
	require.NoError(t, err)
	return tx
}

func TestConsumingWithAcksInSQL(t *testing.T) { //nolint:tparallel // the subtests count one broker's parked pops
	t.Parallel()
	b := harness.StartOne(t, "DB_POOL_SIZE=3")

	t.Run("the next pop gets the next message", func(t *testing.T) {
		b.PushTogether(t, "loop", "p", 10)
		for offset := range int64(20) {
			if offset >= 10 {
				b.PushEach(t, "loop", "p", 1)
			}
			p, err := b.TryPop(t.Context(), harness.PopPath("loop", "batch=1")) // Pop would repeat an empty one
			require.NoError(t, err)
			require.Len(t, p.Messages, 1, "offset %d", offset)
			require.Equal(t, offset, p.Messages[0].Offset)
			tx := beginAck(t, b, p.Messages[0])
			b.RequireNone(t, harness.PopPath("loop", ""))
			require.NoError(t, tx.Commit(t.Context()))
		}
	})

	t.Run("a parked pop does not wait for the lease to expire", func(t *testing.T) {
		b.PushTogether(t, "parked", "p", 3)
		m := b.Pop(t, "parked", "batch=1&leaseSeconds=3600").Messages[0]
		const query = "batch=1&leaseSeconds=3600&wait=true&timeout=25000"
		for _, path := range []string{harness.PopPath("parked", query), harness.PopPartitionPath("parked", "p", query)} {
			tx := beginAck(t, b, m)
			var next harness.Popped
			var pop errgroup.Group
			pop.Go(func() (err error) { next, err = b.TryPop(t.Context(), path); return err })
			harness.Eventually(t, timeout, "the pop is parked", func() bool { return b.Metric(t, "queen_pop_parked") == 1 })
			require.NoError(t, tx.Commit(t.Context()))
			require.NoError(t, pop.Wait())
			require.Len(t, next.Messages, 1, path)
			m = next.Messages[0]
		}
	})

	t.Run("an open transaction delays only its cursor", func(t *testing.T) {
		b.PushTogether(t, "open", "a", 2)
		b.PushTogether(t, "open", "b", 2)
		p := b.Pop(t, "open", "batch=4&partitions=2&leaseSeconds=3600")
		require.Len(t, p.Messages, 4)
		busy, free := p.Messages[0], p.Messages[2]
		tx := beginAck(t, b, busy)

		// More requests wait for the cursor than the broker has connections.
		var waiting errgroup.Group
		send := func(path string, body any) {
			text := []byte(marshal(t, body))
			waiting.Go(func() error {
				for {
					a, err := b.Call(t.Context(), http.MethodPost, path, text)
					if err != nil || a.Status == http.StatusOK {
						return err
					}
					if a.Status != http.StatusServiceUnavailable { // which a slow machine may reach
						return fmt.Errorf("%s returned %s", path, a)
					}
				}
			})
		}
		for i := range 3 {
			send("/api/v1/ack/batch", object{"acknowledgments": []harness.Ack{busy.Ack("completed"), free.Ack("completed")}})
			send(txPath, harness.Transaction{Operations: []any{
				harness.PushOp(harness.Item{Queue: "out", Partition: "p", Payload: i}), harness.AckOp(p.Messages[1].Ack("completed")),
			}})
		}
		harness.Eventually(t, timeout, "the rest of the batch ack is applied", func() bool {
			return b.DB.Committed(t, "open", free.Partition, harness.QueueMode) == 0
		})
		require.Equal(t, 1, b.Extend(t, p.LeaseID, `{"seconds":7200}`).Renewed)
		b.PushEach(t, "out", "p", 1)
		out := b.Pop(t, "out", "batch=10")
		require.Len(t, out.Messages, 1)
		b.AckOK(t, "", out.Acks("completed")...)
		b.AckOK(t, "", p.Messages[3].Ack("completed"))

		require.NoError(t, tx.Rollback(t.Context()))
		require.NoError(t, waiting.Wait())
		require.EqualValues(t, 1, b.DB.Committed(t, "open", busy.Partition, harness.QueueMode))
		require.Len(t, b.Pop(t, "out", "batch=10").Messages, 1, "the transactions ack the same message, so one commits")
	})
}
