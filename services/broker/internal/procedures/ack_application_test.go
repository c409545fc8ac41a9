package procedures_test

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

const applicationAck = `SELECT queen.ack(partition_id => $1, consumer_group => $2, lease_id => $3, "offset" => $4)`

// application opens a transaction on a connection of its own, which the test ends or leaves open.
func (b *bench) application(level pgx.TxIsoLevel) pgx.Tx {
	b.t.Helper()
	conn, err := b.db.Session(b.t.Context())
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	tx, err := conn.BeginTx(b.t.Context(), pgx.TxOptions{IsoLevel: level})
	require.NoError(b.t, err)
	_, err = tx.Exec(b.t.Context(), `SET LOCAL idle_in_transaction_session_timeout = 0`)
	require.NoError(b.t, err)
	return tx
}

// ackIn calls queen.ack and returns its SQLSTATE, or "" on success.
func (b *bench) ackIn(tx pgx.Tx, args ...any) string {
	b.t.Helper()
	_, err := tx.Exec(b.t.Context(), applicationAck, args...)
	if err == nil {
		return ""
	}
	var pg *pgconn.PgError
	require.ErrorAs(b.t, err, &pg)
	return pg.Code
}

func TestApplicationAckRejects(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	for _, name := range []string{group, "expired", "conflated", "halted"} {
		b.leased(pid, name, "w", 0, 4)
	}
	b.expireLease(pid, "expired")
	b.Exec(`UPDATE queen.log_consumers SET conflated = TRUE WHERE consumer_group = 'conflated'`)
	b.Exec(`UPDATE queen.log_consumers SET halted_offset = 1, worker_id = NULL, batch_end = NULL, lease_expires_at = NULL WHERE consumer_group = 'halted'`)
	foreign := segment("q", "p", 0, 1)
	foreign.Tenant = uuid.New()
	theirs := b.Queued(foreign).PartitionID
	b.leased(theirs, group, "w", -1, 1)

	outer := b.application(pgx.ReadCommitted)
	for name, c := range map[string]struct {
		args []any
		want string
	}{
		"another lease":              {[]any{pid, group, "x", 4}, "QA001"},
		"an empty lease":             {[]any{pid, group, "", 4}, "QA001"},
		"no lease":                   {[]any{pid, group, nil, 4}, "QA001"},
		"an expired lease":           {[]any{pid, "expired", "w", 4}, "QA001"},
		"a halted partition":         {[]any{pid, "halted", "", 1}, "QA001"},
		"an unknown group":           {[]any{pid, "x", "w", 4}, "QA001"},
		"an unknown partition":       {[]any{uuid.New(), group, "w", 4}, "QA001"},
		"another tenant's partition": {[]any{theirs, group, "w", 1}, "QA001"},
		"the cursor":                 {[]any{pid, group, "w", 0}, "QA002"},
		"below the cursor":           {[]any{pid, group, "w", -5}, "QA002"},
		"beyond the batch":           {[]any{pid, group, "w", 5}, "QA003"},
		"skipped by conflation":      {[]any{pid, "conflated", "w", 3}, "QA003"},
		"no offset":                  {[]any{pid, group, "w", nil}, "22004"},
		"no partition":               {[]any{nil, group, "w", 4}, "22004"},
	} {
		tx, err := outer.Begin(t.Context())
		require.NoError(t, err)
		require.Equal(t, c.want, b.ackIn(tx, c.args...), name)
		require.NoError(t, tx.Rollback(t.Context()))
	}
	require.Empty(t, b.ackIn(outer, pid, "conflated", "w", 4))
	require.NoError(t, outer.Commit(t.Context()))
	require.Equal(t, held(0, 10, 1), b.state(pid, group))
	require.Equal(t, finished(4, 14), b.state(pid, "conflated"))
}

func TestApplicationAckFollowsItsTransaction(t *testing.T) {
	t.Parallel()
	b, ctx := setup(t), t.Context()
	pid := b.partition()
	for _, level := range []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable} {
		name := string(level)
		b.leased(pid, name, "w", 0, 4)
		tx := b.application(level)
		require.Empty(t, b.ackIn(tx, pid, name, "w", 4))
		require.NoError(t, tx.Rollback(ctx))
		require.Equal(t, held(0, 10, 1), b.state(pid, name))

		tx = b.application(level)
		require.Empty(t, b.ackIn(tx, pid, name, "w", 1))
		b.Queued(sqltest.Fresh("q", "p", 1)) // changes the partition row, which the second call locks
		require.Empty(t, b.ackIn(tx, pid, name, "w", 3))
		require.NoError(t, tx.Commit(ctx))
		require.Equal(t, held(3, 13, 0), b.state(pid, name))

		renewed, _, err := b.renewCursors(ctx, "w", 120, []store.CursorKey{{PartitionID: pid, Group: name}})
		require.NoError(t, err)
		require.Equal(t, 1, renewed)
		out, err := b.ackByHash(ctx, pid, name, "w", hashes(1, 2, 3, 4), nil)
		require.NoError(t, err)
		require.Equal(t, []int{0, 1, 2}, out.Noop)
		require.Equal(t, finished(4, 14), b.state(pid, name))
	}
}

func TestApplicationAckNamesQueueModeInThreeWays(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first, second := b.partitionOf("a"), b.partitionOf("b")
	b.leased(first, "__QUEUE_MODE__", "w", 0, 4)
	b.leased(second, "__QUEUE_MODE__", "w", 0, 4)
	tx := b.application(pgx.ReadCommitted)
	require.Empty(t, b.ackIn(tx, first, nil, "w", 1))
	require.Empty(t, b.ackIn(tx, first, "", "w", 4))
	require.Empty(t, b.ackIn(tx, second, "__QUEUE_MODE__", "w", 2))
	require.NoError(t, tx.Commit(t.Context()))
	require.Equal(t, finished(4, 14), b.state(first, "__QUEUE_MODE__"))
	require.Equal(t, held(2, 12, 0), b.state(second, "__QUEUE_MODE__"))
}

func TestApplicationAckKeepsTheRetriesOfLaterMessages(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 0, 4)
	b.Exec(`UPDATE queen.log_consumers SET batch_retry_count = 3, retry_counts = '{"1": 3, "3": 2}'`)
	b.Exec(applicationAck, pid, group, "w", 2)
	require.Equal(t, held(2, 12, 2), b.state(pid, group))
	b.Exec(applicationAck, pid, group, "w", 3)
	require.Equal(t, held(3, 13, 0), b.state(pid, group))
}

func TestApplicationAcksOfConcurrentTransactions(t *testing.T) {
	t.Parallel()
	b, ctx := setup(t), t.Context()
	pid := b.partition()
	old := b.application(pgx.RepeatableRead)
	b.leased(pid, "a", "before", 0, 4)
	b.leased(pid, "b", "w", 0, 4)
	_, err := old.Exec(ctx, `SELECT 1`)
	require.NoError(t, err)
	b.Exec(`UPDATE queen.log_consumers SET worker_id = 'w'`)
	require.Equal(t, "40001", b.ackIn(old, pid, "a", "w", 4), "a snapshot from before the pop is worth a retry")

	b.Exec(`ANALYZE queen.log_consumers`)
	one, two := b.application(pgx.Serializable), b.application(pgx.Serializable)
	require.Empty(t, b.ackIn(one, pid, "a", "w", 4))
	require.Empty(t, b.ackIn(two, pid, "b", "w", 4))
	require.Equal(t, "QA001", b.ackIn(b.application(pgx.ReadCommitted), pid, "a", "before", 4), "a former holder does not wait")
	require.NoError(t, one.Commit(ctx))
	require.NoError(t, two.Commit(ctx))
}
