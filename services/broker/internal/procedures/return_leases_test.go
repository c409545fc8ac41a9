package procedures_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestAReturnedLeaseCountsNoDelivery(t *testing.T) {
	t.Parallel()
	s, ctx := setup(t).store, t.Context()
	_, err := s.PushBundle(ctx, []store.PushSegment{spooled("p", "a")}, store.WaitForLocks)
	require.NoError(t, err)
	for worker, known := range map[string]bool{"known": true, "lost": false, "lost too": false} {
		claimed, err := claimedBy(s.PopSpecific(ctx, "q", "p", store.Pop{Tenant: store.DefaultTenant(), Group: "g", Budget: 1, Worker: worker, SubMode: "all"}))
		require.NoError(t, err)
		require.Len(t, claimed, 1)
		require.Equal(t, 1, claimed[0].DeliveryAttempt)
		var cursors []store.CursorKey
		if known {
			cursors = []store.CursorKey{{PartitionID: claimed[0].PartitionID, Group: "g"}}
		}
		returned, err := s.ReturnLeases(ctx, map[string][]store.CursorKey{"another": cursors})
		require.NoError(t, err)
		require.Empty(t, returned)
		returned, err = s.ReturnLeases(ctx, map[string][]store.CursorKey{worker: cursors})
		require.NoError(t, err)
		require.Equal(t, []store.ReturnedLease{
			{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p", PartitionID: claimed[0].PartitionID, Group: "g"},
		}, returned)
	}
}

// A closed link between two brokers loses the lease of every pop that waits there.
func TestLostLeasesShareOneScanOfTheCursors(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pids := b.partitions(1, "leased", "acked", "kept")
	b.Exec(`DELETE FROM queen.log_consumers`)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, worker_id, lease_expires_at, auto_acked) VALUES
		($1, 'g', -1, 'w1', now() + interval '1 hour', NULL),
		($2, 'g', 0, NULL, NULL, ARRAY[hashtextextended('w2', 0), 0, 0]),
		($3, 'g', -1, 'another', now() + interval '1 hour', NULL)`, pids["leased"], pids["acked"], pids["kept"])
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		// The other statements of the function must not add scans of this small table.
		_, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = off`)
		require.NoError(t, err)
		before, err := readsOf(ctx, tx, "log_consumers")
		require.NoError(t, err)
		var returned []string
		require.NoError(t, tx.QueryRow(ctx, `SELECT array_agg(r_partition) FROM queen.log_return_leases_v1('{}', '{}', '{}',
			ARRAY(SELECT 'w' || n FROM generate_series(1, 1000) AS n))`).Scan(&returned))
		require.ElementsMatch(t, []string{"leased", "acked"}, returned)
		after, err := readsOf(ctx, tx, "log_consumers")
		require.EqualValues(t, 1, after.scans-before.scans)
		return err
	})
}
