package procedures_test

import (
	"bytes"
	"encoding/json"
	"testing"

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
		b.exec(`UPDATE queen.log_partitions SET txns_start = $1`, c.txnsStart)
		acks.Old = c.old
		got, err := b.store.AckItems(t.Context(), acks)
		require.NoError(t, err)
		require.Equal(t, store.AckReport{Purged: c.want}, got)

		out, err := b.transact(store.Transaction{
			Pushes: []store.TxPush{txPush("out", "p", 70)},
			Acks:   []store.TxAck{{PartitionID: pid, Group: group, Worker: "w", Hashes: acks.Hashes, Statuses: acks.Statuses, Old: c.old}},
		})
		require.NoError(t, err)
		require.Equal(t, store.TransactionResult{Purged: []store.OffsetRange{c.want}}, out)
		require.Zero(t, b.count(`SELECT count(*) FROM queen.queues WHERE name = 'out'`))
		require.Equal(t, held(0, 10, 1), b.state(pid, group))
	}
	acks.Old = oldIDs(1, 5, 1, 2, 3, 4)
	got, err := b.store.AckItems(t.Context(), acks)
	require.NoError(t, err)
	require.Equal(t, store.AckReport{AckOutcome: store.AckOutcome{OK: true, Acked: 2, Offset: 2}}, got)
}

// Brokers of generation 5 call these procedures, and match the hashes in the result.
func TestGeneration5ProceduresCountRepeatedIDs(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"dedupWindowSeconds":0}`, true)
	pid := b.queued(segment("q", "p", 9, 5, 5, 5, 5)).PartitionID
	b.leased(pid, group, "w", 0, 3)
	var raw json.RawMessage
	b.one([]any{&raw}, `SELECT queen.log_ack_by_hash_v1($1, $2, 'w', $3, '{completed,completed,completed,dlq,failed}')`,
		pid, group, [][]byte{hash(9), hash(5), hash(5), hash(5), hash(77)})
	got := object(t, raw)
	require.Equal(t, []any{true, 3.0}, []any{got["dlq"], got["off"]})
	require.Equal(t, []any{"00000000000000000000000000000009"}, got["noopHashes"])
	require.Equal(t, []any{"0000000000000000000000000000004d"}, got["unresolvedHashes"])

	b.one([]any{&raw}, `SELECT queen.log_ack_completed_v2($1, $2, 'w', $3, NULL, NULL, NULL)`, pid, group, hash(5))
	require.Equal(t, finished(3, 13), b.state(pid, group))

	b.exec(`UPDATE queen.log_consumers SET delivered_end = 4`)
	out, err := b.ackByHash(t.Context(), pid, group, "", hashes(5, 5), nil)
	require.NoError(t, err)
	require.Equal(t, store.AckOutcome{OK: true, Acked: 1, Offset: 4}, out, "without a batch")
}

func TestAnAckThatWaitedForTheCursorTakesTheNextRepeat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"dedupWindowSeconds":0}`, true)
	pid := b.queued(segment("q", "p", 5, 5, 5, 5)).PartitionID
	b.leased(pid, group, "w", -1, 3)
	var out store.AckOutcome
	var ack errgroup.Group
	b.whileRunning(`UPDATE queen.log_consumers SET committed = 0`, func() {
		ack.Go(func() (err error) {
			out, err = b.ackByHash(t.Context(), pid, group, "w", hashes(5, 5), statuses(ok, retry))
			return err
		})
	})
	require.NoError(t, ack.Wait())
	require.Equal(t, store.AckOutcome{OK: true, Acked: 1, Offset: 1, Released: true}, out)
}
