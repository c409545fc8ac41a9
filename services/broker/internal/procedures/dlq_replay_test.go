package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// withDeadLetter creates a partition with one dead letter of a group.
func (b *bench) withDeadLetter(queue, group string) (pid, id uuid.UUID) {
	b.t.Helper()
	pid = b.Queued(segment(queue, "p", 1)).PartitionID
	b.One([]any{&id}, `INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", transaction_id, payload)
		VALUES ($1, $2, 0, 't', '{"a": 1}') RETURNING id`, pid, group)
	return pid, id
}

func (b *bench) replay(id uuid.UUID, queue string) store.Replayed {
	b.t.Helper()
	out, err := b.replayed(b.t.Context(), store.DefaultTenant(), id, queue, hash(77))
	require.NoError(b.t, err)
	return out
}

func TestAReplayIsOneTransaction(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, id := b.withDeadLetter("q", "g")
	letter, found, err := b.store.DLQLetter(t.Context(), store.DefaultTenant(), id)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, store.Letter{ID: id, Queue: "q", Partition: "p", Group: "g", TransactionID: "t", Payload: []byte(`{"a": 1}`)}, letter)

	before := b.Count(`SELECT count(*) FROM queen.log_segments`)
	require.Equal(t, store.Replayed{Result: store.ReplayMoved, Offset: 1}, b.replay(id, "q"))
	require.Equal(t, before+1, b.Count(`SELECT count(*) FROM queen.log_segments`))
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_dlq`))
	require.Equal(t, int64(1), b.Count(`SELECT count(DISTINCT xmin::text) FROM (
		SELECT s.xmin FROM queen.log_segments AS s WHERE s.base_offset = 1 UNION ALL SELECT t.xmin FROM queen.log_txns AS t WHERE t.base_offset = 1) AS x`))
	require.Equal(t, store.Replayed{Result: store.ReplayGone}, b.replay(id, "q"))
	_, found, err = b.store.DLQLetter(t.Context(), store.DefaultTenant(), id)
	require.NoError(t, err)
	require.False(t, found)
}

func TestReplaysThatAreRejectedCreateNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, id := b.withDeadLetter("q", "g")
	_, timer := b.withDeadLetter("q2", store.TimerGroup)
	for name, r := range map[string]struct{ tenant, id uuid.UUID }{
		"unknown": {store.DefaultTenant(), uuid.New()}, "foreign": {uuid.New(), id}, "a timer's": {store.DefaultTenant(), timer},
	} {
		out, err := b.replayed(t.Context(), r.tenant, r.id, "new", hash(77))
		require.NoError(t, err)
		require.Equal(t, store.ReplayGone, out.Result, name)
	}
	require.Equal(t, int64(2), b.Count(`SELECT count(*) FROM queen.queues`))
	require.Equal(t, int64(2), b.Count(`SELECT count(*) FROM queen.log_dlq`))
}

func TestReplayDetectsDuplicateInWindow(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, id := b.withDeadLetter("q", "g")
	b.Queued(segment("q", "p", 5, 77))
	require.Equal(t, store.Replayed{Result: store.ReplayDuplicate, Offset: 2}, b.replay(id, "q"))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_dlq`))
	b.Exec(`UPDATE queen.log_txns SET created_at = created_at - INTERVAL '2 hours'`)
	require.Equal(t, store.Replayed{Result: store.ReplayMoved, Offset: 3}, b.replay(id, "q"), "older than the window")
}

// A replay locks the partition before the dead letter, because queue deletion locks them in that
// order.
func TestReplayLocksPartitionBeforeDeadLetter(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid, id := b.withDeadLetter("q", "g")
	release := b.hold(`SELECT FROM queen.log_partitions WHERE id = $1 FOR UPDATE`, pid)
	done := make(chan store.Replayed, 1)
	go func() {
		out, err := b.replayed(t.Context(), store.DefaultTenant(), id, "q", hash(77))
		if err != nil {
			t.Error(err)
		}
		done <- out
	}()
	b.waiting(1)
	b.Exec(`SELECT FROM queen.log_dlq FOR UPDATE NOWAIT`)
	n, err := b.store.DLQDelete(t.Context(), store.DefaultTenant(), pid, "t")
	require.NoError(t, err)
	require.Equal(t, int64(1), n)
	release()
	require.Equal(t, store.ReplayGone, (<-done).Result)
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_segments`), "nothing was written")
}

// Messages pushed while a replay waited for the partition are checked for duplicates under the
// lock.
func TestReplayDetectsDuplicatePushedWhileWaiting(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	_, id := b.withDeadLetter("q", "g")
	release := b.hold(`SELECT queen.log_push_one_v1('q', 'p', 1, $1, -1, 'x'::bytea)`, hash(77))
	done := make(chan store.Replayed, 1)
	go func() {
		out, err := b.replayed(t.Context(), store.DefaultTenant(), id, "q", hash(77))
		if err != nil {
			t.Error(err)
		}
		done <- out
	}()
	b.waiting(1)
	release()
	require.Equal(t, store.Replayed{Result: store.ReplayDuplicate, Offset: 1}, <-done)
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_dlq`))
}

func TestPurgeSkipsLockedDeadLetters(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	_, id := b.withDeadLetter("q", "g")
	_, _ = b.withDeadLetter("q3", "g")
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT partition_id, 'g', 1 FROM queen.log_dlq WHERE id = $1`, id)
	release := b.hold(`SELECT FROM queen.log_dlq WHERE id = $1 FOR UPDATE`, id)
	f := store.DLQFilter{Scope: sqlcall.WholeTenant(store.DefaultTenant()), Queue: "q"}
	n, err := b.store.DLQPurge(t.Context(), f, 10)
	require.NoError(t, err)
	require.Equal(t, int64(1), n)
	release()
	n, err = b.store.DLQPurge(t.Context(), f, 10)
	require.NoError(t, err)
	require.Equal(t, int64(1), n)
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_dlq`), "that of another queue")
}
