package retention_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestNoDeadlockAndNoLostWrite runs every operation that locks partitions against the same
// partitions: bundled pushes, transactions, consumers, seeks, retention, eviction, partition
// cleanup, queue deletion and the statistics refresh.
//
// One queue loses messages to the two retention rules. A second loses messages to eviction and then
// its partitions to cleanup. A third is deleted repeatedly. At the end every message of the first
// two must be accounted for.
func TestNoDeadlockAndNoLostWrite(t *testing.T) {
	t.Parallel()
	longtest.Skip(t) // services/internal/store tests the lock order, and crash_test.go looks for lost writes
	inst := harness.StartSetup(t, harness.Setup{Brokers: 2, Server: true})
	h := &stress{
		fixture:  &fixture{Broker: inst.Broker, queue: queueName(t), sweep: new(cycles)},
		aged:     &ledger{queue: "aged", partitions: 20},
		fleeting: &ledger{queue: "fleeting", partitions: 400},
		doomed:   &ledger{queue: "doomed", partitions: 10},
	}
	followPartitions(t, h.DB)
	h.Configure(t, h.aged.queue, `{"retentionEnabled":true,"retentionSeconds":5,"completedRetentionSeconds":1,"retryLimit":1000000}`)
	h.Configure(t, h.fleeting.queue, `{"maxWaitTimeSeconds":1,"retryLimit":1000000}`)
	for range 2 {
		harness.StartMaintainer(t, h.DB, "RETENTION_INTERVAL=200", "RETENTION_BATCH_SIZE=3", "STATS_INTERVAL_MS=1000", "RETAINED_BYTES_INTERVAL_MS=1000")
	}
	ctx, x := newWorkload(t)
	h.start(ctx, x)
	select {
	case <-t.Context().Done():
	case <-time.After(2 * time.Minute):
	}
	harness.Eventually(t, timeout, "every kind of removal has happened", func() bool { return h.sawEveryKind(t) })
	harness.Eventually(t, timeout, "a partition has been removed and made again", func() bool { return h.madeAgain(t) > 0 })
	x.stop()
	x.requireProgress()
	h.verify(t)
}

type stress struct {
	*fixture
	aged, fleeting, doomed *ledger
}

func (h *stress) ledgers() []*ledger { return []*ledger{h.aged, h.fleeting, h.doomed} }

func (h *stress) start(ctx context.Context, x *workload) {
	for range 4 {
		x.loop(ctx, "push", 10*time.Millisecond, h.push)
	}
	for range 2 {
		x.loop(ctx, "transaction", 20*time.Millisecond, h.transact)
		x.loop(ctx, "consume", 10*time.Millisecond, h.consumeSome)
	}
	x.loop(ctx, "seek", 50*time.Millisecond, h.seek)
	x.loop(ctx, "delete a queue", 200*time.Millisecond, h.deleteQueue)
	x.loop(ctx, "remove empty partitions", 50*time.Millisecond, h.removePartitions)
	x.loop(ctx, "refresh the statistics", 100*time.Millisecond, h.refresh)
	x.loop(ctx, "read a queue", 100*time.Millisecond, h.readQueue)
}

// push sends one request to each of a random subset of the queues.
func (h *stress) push(ctx context.Context, rng *rand.Rand) error {
	for _, l := range h.ledgers() {
		if rng.IntN(2) == 0 {
			continue
		}
		if err := l.push(ctx, h.Broker, l.items(rng, 8)); err != nil {
			return err
		}
	}
	return nil
}

// transact acknowledges what it popped and pushes to other queues, all or nothing.
func (h *stress) transact(ctx context.Context, rng *rand.Rand) error {
	p, err := h.TryPop(ctx, harness.PopPath(h.aged.queue, "batch=4&partitions=2&consumerGroup=mover"))
	if err != nil {
		return err
	}
	var tx harness.Transaction
	for _, ack := range p.Acks("completed") {
		ack.ConsumerGroup = "mover"
		tx.Operations = append(tx.Operations, harness.AckOp(ack))
	}
	into := []*ledger{h.aged, h.fleeting}
	pushed := map[*ledger]int{}
	for _, l := range into {
		items := l.items(rng, 4)
		pushed[l] = len(items)
		tx.Operations = append(tx.Operations, harness.PushOp(items...))
	}
	response, err := h.TryTransact(context.WithoutCancel(ctx), tx)
	if err != nil {
		return err
	}
	for _, l := range into {
		if response.Success {
			l.kept.Add(int64(pushed[l]))
		}
	}
	if !response.Success && response.Reason != "ack_rejected" { // a seek may have ended the lease
		return fmt.Errorf("transaction: %s", response.Response)
	}
	return nil
}

func (h *stress) consumeSome(ctx context.Context, rng *rand.Rand) error {
	l := h.ledgers()[rng.IntN(3)]
	group := fmt.Sprintf("g%d", rng.IntN(2))
	p, err := h.TryPop(ctx, harness.PopPath(l.queue, fmt.Sprintf("batch=%d&partitions=4&leaseSeconds=2&consumerGroup=%s", 1+rng.IntN(30), group)))
	if err != nil || len(p.Messages) == 0 {
		return err
	}
	acks := p.Acks("completed")[:1+rng.IntN(len(p.Messages))]
	if rng.IntN(4) == 0 {
		acks[len(acks)-1].Status = "failed"
	}
	_, err = h.TryAck(ctx, group, acks...) // a rejected ack is expected after a seek or a delete
	return err
}

// seek moves a group's cursors in the lock order of the admin call: partitions ascending, then
// cursors.
func (h *stress) seek(ctx context.Context, rng *rand.Rand) error {
	tx, err := h.DB.Pool.Begin(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback(context.WithoutCancel(ctx)) }()
	queue, group := h.ledgers()[rng.IntN(2)].queue, fmt.Sprintf("g%d", rng.IntN(2))
	if _, err := tx.Exec(ctx, `SELECT FROM queen.log_partitions WHERE queue_id = (SELECT id FROM queen.queues WHERE name = $1)
		ORDER BY id FOR NO KEY UPDATE`, queue); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `
		WITH mine AS (
			SELECT c.partition_id, c.consumer_group FROM queen.log_consumers AS c
			JOIN queen.log_partitions AS p ON p.id = c.partition_id JOIN queen.queues AS q ON q.id = p.queue_id
			WHERE q.name = $1 AND c.consumer_group = $2
			ORDER BY c.partition_id FOR UPDATE OF c)
		UPDATE queen.log_consumers AS c SET committed = CASE WHEN $3 THEN p.last_offset ELSE p.log_start - 1 END, batch_end = NULL,
			worker_id = NULL, lease_expires_at = NULL, lease_acquired_at = NULL, batch_retry_count = 0, attempt_offset = NULL, attempt_count = 0
		FROM mine AS m JOIN queen.log_partitions AS p ON p.id = m.partition_id
		WHERE c.partition_id = m.partition_id AND c.consumer_group = m.consumer_group`, queue, group, rng.IntN(2) == 0); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

func (h *stress) deleteQueue(ctx context.Context, _ *rand.Rand) error {
	a, err := h.Call(ctx, "DELETE", "/api/v1/resources/queues/"+h.doomed.queue, nil)
	if err == nil && a.Status != 200 {
		err = fmt.Errorf("delete: %s", a)
	}
	return err
}

// removePartitions runs the cleanup step with a window of one second.
func (h *stress) removePartitions(ctx context.Context, rng *rand.Rand) error {
	_, err := h.DB.Pool.Exec(ctx, `SELECT queen.log_partition_cleanup_step_v1(clock_timestamp() - interval '1 second', $1)`, 1+rng.IntN(10))
	return err
}

func (h *stress) refresh(ctx context.Context, _ *rand.Rand) error {
	_, err := h.DB.Pool.Exec(ctx, `SELECT queen.log_refresh_all_stats_v1()`)
	return err
}

func (h *stress) readQueue(ctx context.Context, rng *rand.Rand) error {
	_, err := h.Call(ctx, "GET", "/api/v1/resources/queues/"+h.ledgers()[rng.IntN(3)].queue, nil)
	return err
}

// verify checks for deadlocks, lost writes and wrong watermarks.
func (h *stress) verify(t *testing.T) {
	t.Helper()
	log, err := os.ReadFile(harness.Value[string](t, h.DB, `SHOW data_directory`) + ".log")
	require.NoError(t, err)
	_, report, found := strings.Cut(string(log), "deadlock detected") // print only the report, since test output truncates a whole log
	require.False(t, found, "deadlock detected%.6000s", report)
	require.Zero(t, harness.Value[int](t, h.DB, `SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`))
	h.aged.requireNothingLost(t, h.DB)
	h.fleeting.requireNothingLost(t, h.DB)
	requireSound(t, h.DB)
	t.Logf("%d partitions were removed and made again", h.madeAgain(t))
	for kind, n := range h.kinds(t) {
		t.Logf("%s: %d", kind, n)
	}
}

// madeAgain counts the partitions that were recreated after a removal.
func (h *stress) madeAgain(t *testing.T) int {
	t.Helper()
	return harness.Value[int](t, h.DB, `SELECT count(*) - count(DISTINCT x.name) FROM public.created_partitions AS x JOIN queen.queues AS q ON q.id = x.queue_id
		WHERE q.name = $1`, h.fleeting.queue)
}

// sawEveryKind reports whether the history has a row of every type. On a busy machine that can take
// longer than the planned run.
func (h *stress) sawEveryKind(t *testing.T) bool {
	t.Helper()
	kinds := h.kinds(t)
	for _, kind := range []string{byAge, byConsumed, byMaxWait, byCleanup} {
		if kinds[kind] == 0 {
			return false
		}
	}
	return true
}

// kinds counts the history rows of each type.
func (h *stress) kinds(t *testing.T) map[string]int {
	t.Helper()
	return harness.Value[map[string]int](t, h.DB, `SELECT jsonb_object_agg(k.retention_type, k.n) FROM (
		SELECT retention_type, count(*) AS n FROM queen.retention_history GROUP BY 1) AS k`)
}

// The partition is removed while a push waits between looking it up and locking it.
func TestPushThatMeetsACleanupIsStoredUnderANewID(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.emptied(t, untouched)
	x.cycle(t, "QUEEN_PARTITION_CLEANUP_ENABLED=false")
	old := x.pid(t, partition)
	tx, err := x.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	removed := 0
	require.NoError(t, tx.QueryRow(t.Context(),
		`SELECT (queen.log_partition_cleanup_step_v1(now() - interval '30 days', 10) ->> 'deleted')::int`).Scan(&removed))
	require.Equal(t, 1, removed)
	pushed := make(chan error, 1)
	go func() {
		results, err := x.TryPush(t.Context(), harness.Item{Queue: x.queue, Partition: partition, Payload: 7})
		if err == nil && results[0].Status != "queued" {
			err = fmt.Errorf("%+v", results[0])
		}
		pushed <- err
	}()
	harness.Eventually(t, timeout, "the push waits for the partition", func() bool {
		return harness.Value[bool](t, x.DB, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()
			AND application_name = 'queen-broker' AND wait_event_type = 'Lock')`)
	})
	require.NoError(t, tx.Commit(t.Context()))
	require.NoError(t, <-pushed)
	require.NotEqual(t, old, x.pid(t, partition))
	require.Equal(t, numbers(7, 8), x.all(t, "g"))
	requireSound(t, x.DB)
}

// The test pushes to a partition continuously while its backlog is being deleted.
func TestPushesGoOnWhileTheirPartitionIsSwept(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.Configure(t, x.queue, `{"retentionEnabled":true,"retentionSeconds":3600}`)
	backlog := longtest.Pick(4000, 20000)
	makeBacklog(t, x, 1, backlog)
	first := func() int64 { return harness.Value[int64](t, x.DB, `SELECT log_start FROM queen.log_partitions`) }
	// The sweep starts together with the pushes, and has enough steps to outlast ten pushes even on
	// a slow machine.
	release := hold(t, x.DB)
	harness.StartMaintainer(t, x.DB, fmt.Sprint("RETENTION_BATCH_SIZE=", backlog/200))
	release()
	slowest, pushes := time.Duration(0), 0
	for first() < int64(backlog) {
		began := time.Now()
		x.PushQueued(t, harness.Item{Queue: x.queue, Partition: "part-000", Payload: 1})
		slowest = max(slowest, time.Since(began))
		pushes++
	}
	t.Logf("%d pushes, the slowest took %s", pushes, slowest)
	require.Greater(t, pushes, 10)
	require.Less(t, slowest, longtest.Pick(10*time.Second, 2*time.Second))
	requireSound(t, x.DB)
}

// hold takes the leader lock in a test session, until the returned function is called.
func hold(t *testing.T, db *harness.Database) (release func()) {
	t.Helper()
	conn, err := db.Pool.Acquire(t.Context())
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_lock($1)`, leaderLock)
	require.NoError(t, err)
	return func() {
		_, err := conn.Exec(context.WithoutCancel(t.Context()), `SELECT pg_advisory_unlock($1)`, leaderLock)
		conn.Release()
		require.NoError(t, err)
	}
}
