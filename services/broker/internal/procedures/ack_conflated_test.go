package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// leaseNewest gives worker "w" a conflated lease on the message at end.
func (b *bench) leaseNewest(pid uuid.UUID, end int64) {
	b.t.Helper()
	b.leaseAgain(pid)
	b.Exec(`UPDATE queen.log_consumers SET conflated = TRUE, batch_end = $2 WHERE partition_id = $1`, pid, end)
}

func TestEveryFormOfAckCompletesAConflatedLease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	inTransaction := func(a store.TxAck) (store.AckOutcome, error) {
		a.Group, a.Worker, a.Statuses = group, "w", statuses(ok)
		out, err := b.store.Transaction(t.Context(), store.Transaction{Tenant: store.DefaultTenant(), Acks: []store.TxAck{a}})
		require.NoError(t, err)
		return out.Acks[0], nil
	}
	forms := map[string]func(pid uuid.UUID, end int64) (store.AckOutcome, error){
		"by hash": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			out, err := b.store.AckItems(t.Context(), store.AckItems{
				CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Worker: "w", Hashes: hashes(uint64(end)),
			}, 0)
			return out.AckOutcome, err
		},
		"with an offset and no lease id": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			out, err := b.store.AckItems(t.Context(), store.AckItems{
				CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Hashes: hashes(uint64(end)), Offsets: []int64{end},
			}, 0)
			return out.AckOutcome, err
		},
		"positional": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			return b.ackAt(t.Context(), pid, group, "w", end, true, 1)
		},
		"whole": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			out, err := b.store.AckWhole(t.Context(), []store.AckRow{
				{PartitionID: uuid.New(), Group: group, Worker: "w"}, {PartitionID: pid, Group: group, Worker: "w", End: end, Count: 1},
			})
			require.NoError(t, err)
			return store.AckOutcome{Released: out[1].Committed, Conflated: out[1].Conflated, Skipped: out[1].Skipped}, nil
		},
		"transaction by hash": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			return inTransaction(store.TxAck{PartitionID: pid, Hashes: hashes(uint64(end))})
		},
		"transaction, whole": func(pid uuid.UUID, end int64) (store.AckOutcome, error) {
			return inTransaction(store.TxAck{PartitionID: pid, Hashes: hashes(uint64(end)), Whole: true, End: end})
		},
	}
	for name, ack := range forms {
		pid := b.failing(name, `{}`)
		for _, step := range []struct{ end, skipped int64 }{{6, 5}, {7, 0}} {
			b.leaseNewest(pid, step.end)
			out, err := ack(pid, step.end)
			require.NoError(t, err, name)
			require.Equal(t, []any{true, true, step.skipped}, []any{out.Released, out.Conflated, out.Skipped}, name)
			require.Equal(t, finished(step.end, step.end), b.state(pid, group), name)
		}
	}
}

func TestConflatedLeaseIsOnlyItsLastMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"dedupWindowSeconds": 0}`, false)
	var pid uuid.UUID
	for _, id := range []uint64{9, 5, 9, 9} {
		pid = b.Queued(segment("q", "p", id)).PartitionID
	}
	b.cursorAt(pid, group, -1)
	b.leaseNewest(pid, 3)

	require.Equal(t, store.AckEffects{store.EffectNoop}, b.ackID(pid, "w", 5, ok).Effects)
	require.Equal(t, store.AckEffects{store.EffectStale}, b.ackID(pid, "w", 5, dlq).Effects)
	require.EqualValues(t, -1, b.state(pid, group).Committed)
	require.EqualValues(t, 3, b.ackID(pid, "w", 9, dlq).Offset, "a repeated id names the delivered copy")
	require.True(t, b.ackID(pid, "w", 9, ok).Released)
	require.Equal(t, finished(3, 4), b.state(pid, group))
}

func TestConflatedLeaseNeedsOnlyOnePurgedID(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.failing("q", `{}`)
	b.leaseNewest(pid, 7)
	b.Exec(`DELETE FROM queen.log_txns`)
	b.Exec(`UPDATE queen.log_partitions SET txns_start = 8`)
	items := store.AckItems{CursorKey: store.CursorKey{PartitionID: pid, Group: group}, Worker: "w", Hashes: hashes(7), Old: &store.OldIDs{}}
	out, err := b.store.AckItems(t.Context(), items, 0)
	require.NoError(t, err)
	require.Equal(t, store.OffsetRange{From: 7, To: 8}, out.Purged)

	items.Old = &store.OldIDs{OffsetRange: out.Purged, Hashes: hash(7)}
	out, err = b.store.AckItems(t.Context(), items, 0)
	require.NoError(t, err)
	require.EqualValues(t, 6, out.Skipped)
	require.Equal(t, finished(7, 7), b.state(pid, group))
}

func TestNewerMessagesInheritTheRetriesOfAConflatedLease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	// exhaust fails a newer message each time, and returns the outcome of the third failure.
	exhaust := func(queue, more string) (uuid.UUID, store.AckReport) {
		pid := b.failing(queue, `{"retryLimit": 2, "retryDelay": 10000, "retryBackoff": 2`+more+`}`)
		for i, seconds := range []float64{10, 20} {
			b.leaseNewest(pid, int64(2+2*i))
			require.InEpsilon(t, seconds, b.ackID(pid, "w", uint64(2+2*i), failed).Delay.Seconds(), 0.101)
			b.leaseNewest(pid, int64(3+2*i))
			require.False(t, b.ackID(pid, "w", uint64(3+2*i), retry).Conflated)
			require.Zero(t, b.state(pid, group).Committed)
		}
		b.leaseNewest(pid, 6)
		return pid, b.ackID(pid, "w", 6, failed)
	}

	pid, out := exhaust("dlq", ``)
	require.Equal(t, []any{true, int64(6), int64(5)}, []any{out.DLQ, out.Offset, out.Skipped})
	filed, err := b.store.DLQHead(t.Context(), store.DeadLetter{PartitionID: pid, Group: group, Worker: "w", Offset: 6, Payload: []byte(`1`)})
	require.NoError(t, err)
	require.True(t, filed.OK)
	require.Equal(t, finished(6, 6), b.state(pid, group))
	require.EqualValues(t, 2, b.Count(`SELECT retry_count FROM queen.log_dlq`))

	pid, out = exhaust("drop", `, "deadLetterQueue": false, "dlqAfterMaxRetries": false`)
	got := b.state(pid, group)
	require.Equal(t, []any{true, int64(6), int64(6), 0}, []any{out.Dropped, got.Committed, got.Consumed, got.Retries})

	pid, out = exhaust("halt", `, "onExhausted": "halt"`)
	require.Equal(t, []any{true, false, ptr(int64(6))}, []any{out.Halted, out.Conflated, b.failure(pid).Halted})
	require.Zero(t, b.state(pid, group).Committed)
}

func TestStreamAckThatKeepsAConflatedLeasePassesItsMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.failing("q", `{}`)
	b.leaseNewest(pid, 6)
	require.Equal(t, 1.0, b.resultOf(`SELECT queen.streams_ack_v2($1, $2, 'w', '{"count": 1}', FALSE, FALSE, 0)`, pid, group)["count"])
	got := b.state(pid, group)
	require.Equal(t, []any{int64(6), int64(6), ptr("w")}, []any{got.Committed, got.Consumed, got.Worker})
}
