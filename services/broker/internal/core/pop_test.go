package core_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// pushWithoutHint stores n messages like another broker whose hints are lost.
func (e *engine) pushWithoutHint(queue, partition string, n int) {
	e.t.Helper()
	frames := make([]segment.Frame, n)
	for i := range frames {
		frames[i] = segment.Frame{MessageID: uuid.New(), TransactionID: uuid.NewString(), Payload: []byte(fmt.Sprint(i))}
	}
	blob, hashes, err := e.packer.Pack(frames)
	require.NoError(e.t, err)
	_, err = e.store.PushBundle(e.t.Context(), []store.PushSegment{{
		Tenant: tenant, Queue: queue, Partition: partition, Count: n, Hashes: hashes, Blob: blob, Verified: store.VerifiedNone,
	}}, store.WaitForLocks)
	require.NoError(e.t, err)
}

func (e *engine) exec(sql string, args ...any) {
	e.t.Helper()
	require.NoError(e.t, e.db.Do(e.t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	}))
}

// parked starts a long poll in the background.
func (e *engine) parked(queue string, options ...option) <-chan []message {
	out := make(chan []message, 1)
	go func() {
		ms, err := e.try(context.Background(), queue, append(options, waiting(20*time.Second))...)
		if err != nil {
			e.t.Error(err)
		}
		out <- ms
	}()
	return out
}

func TestParkedPopFindsAMessageWithoutAHint(t *testing.T) {
	t.Parallel()
	e := setup(t)
	for queue, options := range map[string][]option{
		"any": {group("g")}, "one": {group("g"), of("p")},
	} {
		e.pushWithoutHint(queue, "p", 1)
		require.Len(t, e.popped(queue, append(options, autoAck)...), 1)
		for range longtest.Pick(1, 3) { // no push sends a hint
			out := e.parked(queue, append(options, autoAck)...)
			select {
			case <-out:
				require.Fail(t, "the pop returned although the queue is empty", queue)
			case <-time.After(300 * time.Millisecond): // by now the pop has found nothing and is parked
			}
			e.pushWithoutHint(queue, "p", 1)
			began := time.Now()
			require.Len(t, <-out, 1, queue)
			require.Less(t, time.Since(began), longtest.Pick(15*time.Second, 2*time.Second), "%s: invariant lost-hints", queue)
		}
	}
}

func TestGroupDeletedInTheDatabaseIsSeededAgain(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "a", "a", 2)...)
	require.Len(t, e.popped("q", group("g"), autoAck), 2)
	e.queued(items("q", "b", "b", 2)...)
	require.Len(t, e.popped("q", group("g"), autoAck), 2, "through the ring")
	e.exec(`DELETE FROM queen.log_consumers WHERE consumer_group = 'g'`)
	e.exec(`DELETE FROM queen.consumer_groups_metadata WHERE consumer_group = 'g'`)
	e.queued(items("q", "c", "c", 1)...)

	// The group starts again, and its subscription is recorded again. The next pop does that, or a
	// later one if an empty scan is holding the group's registration lock.
	got, records := map[string]bool{}, 0
	require.Eventually(t, func() bool {
		for _, m := range e.popped("q", group("g"), autoAck, partitionsOf(10)) {
			got[m.TransactionID] = true
		}
		require.NoError(t, e.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			return conn.QueryRow(ctx, `SELECT count(*) FROM queen.consumer_groups_metadata WHERE consumer_group = 'g'`).Scan(&records)
		}))
		return len(got) == 5 && records == 1
	}, 10*time.Second, 10*time.Millisecond)
}

// registered waits until a group's subscription is recorded, and then rescans its ring.
func (e *engine) registered(queue, group string) {
	e.t.Helper()
	require.Eventually(e.t, func() (known bool) {
		e.scan([]any{&known}, `SELECT count(*) > 0 FROM queen.consumer_groups_metadata WHERE consumer_group = $1`, group)
		return known
	}, 10*time.Second, 10*time.Millisecond)
	require.NoError(e.t, e.hot.Reseed(e.t.Context(), tenant, queue, group))
}

func TestDeletedSubscriptionIsRestoredDespiteAnEmptyRing(t *testing.T) {
	t.Parallel()
	e := setup(t)
	out := e.parked("q", group("g"), mode("new"))
	e.registered("q", "g")
	e.exec(`DELETE FROM queen.consumer_groups_metadata WHERE consumer_group = 'g'`)
	e.registered("q", "g")
	e.queued(item("q", "a", "awaited"))
	require.Equal(t, []string{"awaited"}, ids(<-out))
}

func TestNewGroupGetsTheMessageThatCreatesItsPartition(t *testing.T) {
	t.Parallel()
	e := setup(t)
	req := deliver.Request{Tenant: tenant, Queue: "q"}
	for _, set := range []option{of("reply"), group("g"), mode("new"), batch(1), waiting(10 * time.Second)} {
		set(&req)
	}
	_, parked, err := e.pop.Begin(t.Context(), req)
	require.NoError(t, err)
	e.queued(item("q", "reply", "awaited"))
	result, err := parked.Wait(t.Context())
	require.NoError(t, err)
	require.Equal(t, "awaited", result.Messages()[0].TransactionID)
}

// A fused claim skips a partition in which the group has no cursor yet.
func TestNewPartitionIsServedDespiteBacklogs(t *testing.T) {
	t.Parallel()
	e := setup(t)
	const partitions = 16
	for i := range partitions {
		e.queued(items("q", fmt.Sprint(i), "m", 50)...)
	}
	one := []option{group("g"), batch(1), partitionsOf(1), autoAck}
	require.Len(t, e.popped("q", one...), 1)
	e.registered("q", "g")
	e.queued(item("q", "new", "awaited"))
	var got []string
	for range 4 * partitions {
		got = append(got, ids(e.popped("q", one...))...)
	}
	require.Contains(t, got, "awaited")
}

func TestDelayedPartitionsAreSkippedAndDoNotHideOthers(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.configure("q", `{"delayedProcessing":3600}`)
	for i := range 100 {
		e.pushWithoutHint("q", fmt.Sprint(i), 1)
	}
	require.Empty(t, e.popped("q", group("g")))
	e.registered("q", "g")
	e.pushWithoutHint("q", "due", 1)
	e.exec(`UPDATE queen.log_segments SET created_at = created_at - interval '2 hours'
		WHERE partition_id = (SELECT id FROM queen.log_partitions WHERE name = 'due')`)
	e.hot.MarkGroup(tenant, "q", "due", "g")
	require.Len(t, e.popped("q", group("g"), partitionsOf(1), autoAck), 1, "behind all others")

	require.Empty(t, e.popped("q", group("g"), partitionsOf(1)))
	require.Never(t, func() bool {
		return e.hot.Ready(tenant, "q", "g") > 1 // the periodic recheck may have marked the partition that was served
	}, 1500*time.Millisecond, 50*time.Millisecond)
}

func TestPartitionWithALockedCursorIsRetried(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "a", "a", 1)...)
	require.Len(t, e.popped("q", group("g"), autoAck), 1)
	conn, err := e.db.Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = conn.Close(context.WithoutCancel(t.Context())) }()
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `SELECT 1 FROM queen.log_consumers WHERE consumer_group = 'g' FOR UPDATE`)
	require.NoError(t, err)

	e.queued(item("q", "a", "held"))
	out := e.parked("q", group("g"))
	select {
	case <-out:
		require.Fail(t, "the pop returned although the cursor is locked")
	case <-time.After(300 * time.Millisecond):
	}
	require.NoError(t, tx.Commit(t.Context()))
	var freed, claimed time.Time // use the database's clock, so that the claim's commit time does not count
	e.scan([]any{&freed}, `SELECT now()`)
	require.Equal(t, []string{"held"}, ids(<-out))
	e.scan([]any{&claimed}, `SELECT lease_acquired_at FROM queen.log_consumers WHERE consumer_group = 'g'`)
	if longtest.Enabled() {
		require.Less(t, claimed.Sub(freed), 500*time.Millisecond, "the retry must not wait for the periodic recheck")
	}
}

func TestSmallPopsOfALargeSegmentDeliverEveryFrameInOrder(t *testing.T) {
	t.Parallel()
	e := setup(t)
	const n = 500
	e.pushWithoutHint("q", "p", n)
	for i := 0; i < n; i += 5 {
		take := []option{group("g"), batch(5), autoAck}
		if i%2 == 0 {
			take = append(take, of("p"))
		}
		ms := e.popped("q", take...)
		require.Len(t, ms, 5, i)
		for k, m := range ms {
			require.Equal(t, fmt.Sprint(i+k), string(m.Data))
		}
	}
	require.Empty(t, e.popped("q", group("g")))
}
