package procedures_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// locked holds the cursor of a group in a transaction until it is released.
func (b *bench) locked(pid uuid.UUID, group string) (release func()) {
	b.t.Helper()
	return b.holding(`SELECT FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = $2 FOR UPDATE`, pid, group)
}

// holding keeps the locks of a statement until they are released.
func (b *bench) holding(statement string, args ...any) (release func()) {
	b.t.Helper()
	held, free, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		done <- b.db.Do(context.Background(), "hold", func(ctx context.Context, conn *pgx.Conn) error {
			return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
				_, err := tx.Exec(ctx, statement, args...)
				close(held)
				<-free
				return err
			})
		})
	}()
	<-held
	return func() {
		close(free)
		require.NoError(b.t, <-done)
	}
}

// waiting blocks until a session waits for a lock of this database.
func (b *bench) waiting(n int64) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		return b.Count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'`) >= n
	}, 20*time.Second, 5*time.Millisecond)
}

func wholeRow(pid uuid.UUID, group, worker string, end int64, count int) store.AckRow {
	return store.AckRow{PartitionID: pid, Group: group, Worker: worker, End: end, Count: count}
}

func TestWholeBatchesAreCommittedOnlyAsLeased(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	const partly = `committed = 2`
	cases := []struct {
		name      string
		change    string // to the cursor, on which "w" holds the offsets 1 to 4
		row       store.AckRow
		committed bool
	}{
		{"by its end", "", store.AckRow{Worker: "w", End: 4}, true},
		{"by another end", "", store.AckRow{Worker: "w", End: 3}, false},
		{"by its end, partly committed", partly, store.AckRow{Worker: "w", End: 4}, false},
		{"under another lease", "", store.AckRow{Worker: "x", End: 4}, false},
		{"under an expired lease", `lease_expires_at = now() - interval '1 second'`, store.AckRow{Worker: "w", End: 4}, false},
		{"without a cursor", `consumer_group = 'renamed'`, store.AckRow{Worker: "w", End: 4}, false},
		{"by its hashes", "", store.AckRow{Worker: "w", Hashes: hashes(1, 2, 3, 4)}, true},
		{"by its hashes and its end", "", store.AckRow{Worker: "w", End: 4, Hashes: hashes(1, 2, 3, 4)}, true},
		{"by its hashes and another end", "", store.AckRow{Worker: "w", End: 5, Hashes: hashes(1, 2, 3, 4)}, false},
		{"by its hashes, under another lease", "", store.AckRow{Worker: "x", Hashes: hashes(1, 2, 3, 4)}, false},
		{"by its hashes, partly committed", partly, store.AckRow{Worker: "w", Hashes: hashes(1, 2, 3, 4)}, false},
		{"by the hashes that are left", partly, store.AckRow{Worker: "w", Hashes: hashes(3, 4)}, true},
		{"by fewer hashes", "", store.AckRow{Worker: "w", Hashes: hashes(1, 2, 3)}, false},
		{"by more hashes", "", store.AckRow{Worker: "w", Hashes: hashes(1, 2, 3, 4, 5)}, false},
		{"by as many other hashes", "", store.AckRow{Worker: "w", Hashes: hashes(2, 3, 4, 5)}, false},
		{"by its hashes in another order", "", store.AckRow{Worker: "w", Hashes: hashes(2, 1, 3, 4)}, false},
	}
	var rows []store.AckRow
	for _, c := range cases {
		c.row.PartitionID, c.row.Group, c.row.Count = pid, c.name, 4
		rows = append(rows, c.row)
		b.leased(pid, c.name, "w", 0, 4)
		if c.change != "" {
			b.Exec(`UPDATE queen.log_consumers SET `+c.change+` WHERE consumer_group = $1`, c.name)
		}
	}
	versions := func() (byGroup map[string]string) {
		b.One([]any{&byGroup}, `SELECT jsonb_object_agg(consumer_group, xmin::text) FROM queen.log_consumers`)
		return byGroup
	}
	before := versions()
	got, err := b.store.AckWhole(t.Context(), rows)
	require.NoError(t, err)
	after := versions()
	for i, c := range cases {
		require.Equal(t, store.BatchOutcome{Committed: c.committed}, got[i], c.name)
		if c.committed {
			require.Equal(t, finished(4, 14), b.state(pid, c.name), c.name)
		} else {
			require.Equal(t, before[c.name], after[c.name], c.name)
		}
	}
}

// One locked cursor must not delay the other acks (invariant no-head-of-line-blocking).
func TestBatchOfAcksSkipsALockedCursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	var rows []store.AckRow
	for _, g := range []string{"c", "b", "a"} {
		b.leased(pid, g, "w", 0, 4)
		rows = append(rows, wholeRow(pid, g, "w", 4, 4))
	}
	defer b.locked(pid, "b")()
	got, err := b.store.AckWhole(t.Context(), rows)
	require.NoError(t, err)
	require.Equal(t, []store.BatchOutcome{{Committed: true}, {}, {Committed: true}}, got)
}

func TestOneOfSeveralRowsForACursorIsCommitted(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, "g", "w", 0, 4)
	good := wholeRow(pid, "g", "w", 4, 4)
	got, err := b.store.AckWhole(t.Context(), []store.AckRow{wholeRow(pid, "g", "x", 4, 1), good, good})
	require.NoError(t, err)
	require.Equal(t, []store.BatchOutcome{{}, {Committed: true}, {}}, got)
	require.Equal(t, finished(4, 14), b.state(pid, "g"))
}

func TestCursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.cursorAt(pid, "g", 5)
	at, found, err := b.store.Cursor(t.Context(), pid, "g")
	require.NoError(t, err)
	require.True(t, found)
	require.EqualValues(t, 5, at)
	_, found, err = b.store.Cursor(t.Context(), pid, "h")
	require.NoError(t, err)
	require.False(t, found)
}

func TestLeasesAreFoundAndRenewedByTheirCursors(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p, r := b.partition(), b.Queued(segment("q", "r", 1, 2)).PartitionID
	b.leased(p, "a", "w", 0, 4)
	b.leased(r, "a", "w", -1, 1)
	b.leased(r, "b", "x", -1, 1)
	b.leased(r, "gone", "w", -1, 1)
	b.expireLease(r, "gone")
	b.cursorAt(r, "free", 0)
	at := []store.CursorKey{{PartitionID: p, Group: "a"}, {PartitionID: r, Group: "a"}}
	found, err := b.store.FindLeases(t.Context(), []string{"w", "x", "y", ""})
	require.NoError(t, err)
	require.Len(t, found, 2)
	require.ElementsMatch(t, at, found["w"])
	require.Equal(t, []store.CursorKey{{PartitionID: r, Group: "b"}}, found["x"])

	all := append(at, store.CursorKey{PartitionID: r, Group: "gone"}, store.CursorKey{PartitionID: r, Group: "b"},
		store.CursorKey{PartitionID: r, Group: "free"}, store.CursorKey{PartitionID: uuid.New(), Group: "a"})
	n, expires, err := b.renewCursors(t.Context(), "w", 300, all)
	require.NoError(t, err)
	require.Equal(t, 2, n)
	when, err := time.Parse(time.RFC3339Nano, expires)
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(300*time.Second), when, time.Minute)
	n, again, err := b.renewCursors(t.Context(), "w", 1, at[:1])
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Equal(t, expires, again, "never shortened")
	for _, worker := range []string{"y", ""} {
		n, expires, err = b.renewCursors(t.Context(), worker, 300, all)
		require.NoError(t, err)
		require.Zero(t, n)
		require.Empty(t, expires)
	}
	require.Negative(t, b.seconds(r, "gone"), "nothing is revived")
	require.LessOrEqual(t, b.seconds(r, "b"), 60.0)
}

// seconds returns the remaining time of a lease.
func (b *bench) seconds(pid uuid.UUID, group string) (left float64) {
	b.t.Helper()
	b.One([]any{&left}, `SELECT extract(epoch FROM lease_expires_at - now())::float8 FROM queen.log_consumers
		WHERE partition_id = $1 AND consumer_group = $2`, pid, group)
	return left
}

// A lease and its ack must not write index entries, which would add about half to their WAL.
func TestALeaseAndItsAckAreHotUpdates(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const rounds = 20
	for i := range rounds {
		b.Queued(sqltest.Fresh("q", "p", 1+i%2))
	}
	var updated, hot int64
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			for i := range rounds {
				worker := fmt.Sprint("w", i)
				if _, err := tx.Exec(ctx, `SELECT FROM queen.log_pop_specific_bin_v1('q', 'p', 'g', 1, 60, $1, FALSE, 'all', '')`, worker); err != nil {
					return err
				}
				_, err := tx.Exec(ctx, `SELECT queen.log_ack_batches_v1(ARRAY[partition_id], ARRAY[consumer_group], ARRAY[batch_end], ARRAY[worker_id], '{1}', NULL)
					FROM queen.log_consumers WHERE worker_id = $1`, worker)
				if err != nil {
					return err
				}
			}
			return tx.QueryRow(ctx, `SELECT pg_stat_get_xact_tuples_updated(c), pg_stat_get_xact_tuples_hot_updated(c)
				FROM (SELECT 'queen.log_consumers'::regclass) AS t (c)`).Scan(&updated, &hot)
		})
	}))
	require.EqualValues(t, 2*rounds, updated)
	// Old row versions cannot be pruned within one transaction, so a page fills up and a few
	// updates are not HOT.
	require.Greater(t, hot, updated*3/4)
	require.Zero(t, b.Count(`SELECT count(*) FROM pg_indexes WHERE tablename = 'log_consumers' AND indexdef LIKE '%worker%'`))
}

func TestATransactionAcksWholeBatches(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, "a", "w", 0, 4)
	b.leased(pid, "b", "w", 0, 4)
	tx := store.Transaction{Tenant: store.DefaultTenant(), Acks: []store.TxAck{
		{PartitionID: pid, Group: "b", Worker: "w", Hashes: hashes(1, 2, 3, 4), Statuses: statuses(ok, ok, ok, ok), Whole: true, End: 4},
		{PartitionID: pid, Group: "a", Worker: "w", Hashes: hashes(4), Statuses: statuses(ok)},
	}}
	res, err := b.store.Transaction(t.Context(), tx)
	require.NoError(t, err)
	require.Equal(t, store.AckOutcome{OK: true, Acked: 4, Released: true}, res.Acks[0])
	require.True(t, res.Acks[1].Released)
	require.Equal(t, finished(4, 14), b.state(pid, "b"))

	b.leased(pid, "c", "w", 0, 4)
	_, err = b.ackByHash(t.Context(), pid, "c", "w", hashes(1), statuses(ok))
	require.NoError(t, err)
	tx.Acks = tx.Acks[:1]
	tx.Acks[0].Group = "c"
	tx.Pushes = []store.PushSegment{segment("q", "p", 500)}
	_, err = b.store.Transaction(t.Context(), tx)
	var rejected *store.TxRejectedError
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, store.TxReasonAckRejected, rejected.Reason)
	require.Contains(t, rejected.Text, "batch partly committed")
	require.EqualValues(t, 1, b.state(pid, "c").Committed)
}
