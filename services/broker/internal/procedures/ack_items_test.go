package procedures_test

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/store"
)

func oldIDs(from, to int64, ids ...uint64) *store.OldIDs {
	var joined bytes.Buffer
	for _, id := range ids {
		joined.Write(hash(id))
	}
	return &store.OldIDs{OffsetRange: store.OffsetRange{From: from, To: to}, Hashes: joined.Bytes()}
}

func TestAckRequestsOnlyThePurgedPartOfItsBatch(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 0, 4)
	acks := store.AckItems{
		CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Worker: "w", Hashes: hashes(2), Statuses: statuses(ok),
	}
	for _, c := range []struct {
		txnsStart int
		old       *store.OldIDs
		want      store.OffsetRange
	}{
		{3, oldIDs(0, 0), store.OffsetRange{From: 1, To: 3}},
		{8, oldIDs(1, 3, 1, 2), store.OffsetRange{From: 1, To: 5}},
	} {
		b.Exec(`UPDATE queen.log_partitions SET txns_start = $1`, c.txnsStart)
		acks.Old = c.old
		got, err := b.store.AckItems(t.Context(), acks, 0)
		require.NoError(t, err)
		require.Equal(t, store.AckReport{Purged: c.want}, got)

		out, err := b.transact(store.Transaction{
			Pushes: []store.PushSegment{segment("out", "p", 70)},
			Acks:   []store.TxAck{{PartitionID: pid, Group: group, Worker: "w", Hashes: acks.Hashes, Statuses: acks.Statuses, Old: c.old}},
		})
		require.NoError(t, err)
		require.Equal(t, store.TransactionResult{Purged: []store.OffsetRange{c.want}}, out)
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.queues WHERE name = 'out'`))
		require.Equal(t, held(0, 10, 1), b.state(pid, group))
	}
	acks.Old = oldIDs(1, 5, 1, 2, 3, 4)
	got, err := b.store.AckItems(t.Context(), acks, 0)
	require.NoError(t, err)
	require.Equal(t, store.AckReport{AckOutcome: store.AckOutcome{OK: true, Acked: 2, Offset: 2}}, got)
}

func TestTheOriginalAckByHashListsTheItemsWithoutEffect(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"dedupWindowSeconds":0}`, true)
	pid := b.Queued(segment("q", "p", 9, 5, 5, 5, 5)).PartitionID
	b.leased(pid, group, "w", 0, 3)
	var raw json.RawMessage
	b.One([]any{&raw}, `SELECT queen.log_ack_by_hash_v1($1, $2, 'w', $3, '{completed,completed,completed,dlq,failed}')`,
		pid, group, [][]byte{hash(9), hash(5), hash(5), hash(5), hash(77)})
	got := object(t, raw)
	require.Equal(t, []any{true, 3.0}, []any{got["dlq"], got["off"]})
	require.Equal(t, []any{"00000000000000000000000000000009"}, got["noopHashes"])
	require.Equal(t, []any{"0000000000000000000000000000004d"}, got["unresolvedHashes"])
	require.Equal(t, []any{}, got["staleHashes"])

	b.One([]any{&raw}, `SELECT queen.log_ack_by_hash_v1($1, $2, 'w', $3, NULL)`, pid, group, [][]byte{hash(5)})
	require.Equal(t, finished(3, 13), b.state(pid, group))

	b.Exec(`UPDATE queen.log_consumers SET delivered_end = 4`)
	out, err := b.ackByHash(t.Context(), pid, group, "", hashes(5, 5), nil)
	require.NoError(t, err)
	require.Equal(t, hashAck{OK: true, Acked: 1, Offset: 4}, out, "without a batch")
}

func TestAnAckThatWaitedForTheCursorTakesTheNextRepeat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"dedupWindowSeconds":0}`, true)
	pid := b.Queued(segment("q", "p", 5, 5, 5, 5)).PartitionID
	b.leased(pid, group, "w", -1, 3)
	var out hashAck
	var ack errgroup.Group
	b.WhileRunning(`UPDATE queen.log_consumers SET committed = 0`, func() {
		ack.Go(func() (err error) {
			out, err = b.ackByHash(t.Context(), pid, group, "w", hashes(5, 5), statuses(ok, retry))
			return err
		})
	})
	require.NoError(t, ack.Wait())
	require.Equal(t, hashAck{OK: true, Acked: 1, Offset: 1, Released: true}, out)
}

// An ack searches for its ids without a lock, so the cursor may move during the search.
func TestACursorThatMovesDuringTheSearch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seen  string // the state in which the ids are searched
		now   string // the state in which the ack finds the row
		acked []uint64
		want  hashAck
		at    int64
	}{
		"committed meanwhile": {
			`committed = 0, batch_end = 4`, `committed = 2`, []uint64{1, 2, 3},
			hashAck{OK: true, Acked: 1, Offset: 3, Noop: []int{0, 1}}, 3,
		},
		"all of the batch": {
			`committed = 0, batch_end = 4`, `committed = 4, batch_end = NULL, delivered_end = 6`, []uint64{1, 4, 5, 99},
			hashAck{OK: true, Acked: 1, Offset: 5, Noop: []int{0, 1}, Unresolved: []int{3}}, 5,
		},
		"leased anew": {
			`committed = 4, batch_end = NULL`, `batch_end = 6`, []uint64{2, 5, 7},
			hashAck{OK: true, Acked: 1, Offset: 5, Noop: []int{0}, Unresolved: []int{2}}, 5,
		},
		"several batches further": {
			`committed = 0, batch_end = 1`, `committed = 5, batch_end = 7`, []uint64{0, 1, 3, 5, 6, 99},
			hashAck{OK: true, Acked: 1, Offset: 6, Noop: []int{0, 1, 2, 3}, Unresolved: []int{5}}, 6,
		},
		"moved back": {
			`committed = 5, batch_end = NULL`, `committed = 2, delivered_end = 5`, []uint64{1, 3, 99},
			hashAck{OK: true, Acked: 1, Offset: 3, Noop: []int{0}, Unresolved: []int{2}}, 3,
		},
		"leased for the first time": {
			`committed = 0, batch_end = NULL`, `committed = 0, batch_end = 6`, []uint64{3},
			hashAck{OK: true, Acked: 3, Offset: 3}, 3,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			pid := b.partition()
			b.cursorAt(pid, group, 0)
			b.Exec(`UPDATE queen.log_consumers SET ` + c.seen)
			var raw json.RawMessage
			require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
				ids := make([][]byte, len(c.acked))
				for i, id := range c.acked {
					ids[i] = hash(id)
				}
				var committed, end *int64
				var offs []*int64
				err := conn.QueryRow(ctx, `SELECT o_committed, o_batch_end, o_offs FROM queen.log_ack_seek_v2($1, $2, '', $3, NULL, NULL, NULL)`,
					pid, group, ids).Scan(&committed, &end, &offs)
				if err != nil {
					return err
				}
				if _, err = conn.Exec(ctx, `UPDATE queen.log_consumers SET `+c.now); err != nil {
					return err
				}
				return conn.QueryRow(ctx, `SELECT queen.log_ack_found_v1($1, $2, '', $3, NULL, NULL, NULL, NULL, $4, $5, $6)`,
					pid, group, ids, committed, end, offs).Scan(&raw)
			}))
			got := object(t, raw)
			require.Equal(t, true, got["ok"])
			require.EqualValues(t, c.want.Acked, got["acked"])
			require.EqualValues(t, c.at, got["off"])
			effects, _ := got["effects"].([]any)
			for _, i := range c.want.Noop {
				require.Equal(t, "noop", effects[i])
			}
			for _, i := range c.want.Unresolved {
				require.Equal(t, "unresolved", effects[i])
			}
			require.Equal(t, len(c.want.Noop), strings.Count(string(raw), "noop"))
			require.Equal(t, len(c.want.Unresolved), strings.Count(string(raw), "unresolved"))
			require.Equal(t, c.at, b.state(pid, group).Committed)
		})
	}
}

// A search for an unknown id holds no lock, so the cursor can be moved while it runs.
func TestASearchHoldsNoCursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.leased(pid, group, "w", 3, 6)
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SELECT queen.log_ack_seek_v2($1, $2, 'w', $3, NULL, NULL, NULL)`, pid, group, [][]byte{hash(1), hash(99)})
			b.Exec(`SELECT FROM queen.log_consumers FOR UPDATE NOWAIT`)
			return err
		})
	}))
	out, err := b.ackByHash(t.Context(), pid, group, "w", hashes(1, 99, 5), nil)
	require.NoError(t, err)
	require.Equal(t, hashAck{OK: true, Acked: 2, Offset: 5, Noop: []int{0}, Unresolved: []int{1}}, out)
}
