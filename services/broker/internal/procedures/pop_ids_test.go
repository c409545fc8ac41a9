package procedures_test

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestAPopIgnoresAnIDThatDoesNotMatchItsName(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	deleted := b.Queued(segment("q", "a", 1)).PartitionID
	b.Exec(`UPDATE queen.queues SET tenant_id = queen.deleted_tenant_v1(), name = id::text`)
	foreign := segment("q", "a", 1)
	foreign.Tenant = uuid.New()
	own := b.Queued(segment("q", "a", 1)).PartitionID
	for group, id := range map[string]uuid.UUID{
		"its own":           own,
		"none":              uuid.Nil,
		"cleaned up":        uuid.New(),
		"a deleted queue":   deleted,
		"another partition": b.Queued(segment("q", "b", 1)).PartitionID,
		"another queue":     b.Queued(segment("r", "a", 1)).PartitionID,
		"another tenant":    b.Queued(foreign).PartitionID,
	} {
		b.registered("q", group)
		args := popArgs(group, 10)
		args.PartitionIDs = []uuid.UUID{id, id}
		result := b.list("q", []string{"missing", "a", "a"}, args)
		require.Len(t, result.Claimed, 1, group)
		require.Equal(t, own, result.Claimed[0].PartitionID, group)
		require.Equal(t, store.StateEmpty, result.States[0].State, group)
	}
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers WHERE partition_id <> $1`, own))
}

func TestAClaimSearchesByNameOnlyWithoutAnID(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pids := b.partitions(1, "a", "b", "c")
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		searches := func() (n int) {
			require.NoError(t, tx.QueryRow(ctx, `SELECT pg_stat_get_xact_numscans('queen.idx_log_partitions_named_newest'::regclass)`).Scan(&n))
			return n
		}
		before := searches()
		tag, err := tx.Exec(ctx, `SELECT FROM queen.log_pop_list_v4($1, 'g', 'w', FALSE, 9, 9999, 0, FALSE, 0, 'all', '', NULL, FALSE,
			NULL, NULL, NULL, 0, 'q', '{a,b,c}', ARRAY[$2, NULL, $3]::uuid[], FALSE)`, store.DefaultTenant(), pids["a"], pids["c"])
		require.NoError(t, err)
		require.EqualValues(t, 3, tag.RowsAffected())
		require.Equal(t, 1, searches()-before)
		return nil
	})
}
