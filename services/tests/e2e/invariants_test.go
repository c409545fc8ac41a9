package e2e_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// awaitDropped waits until the proxy has dropped a response.
func awaitDropped(t *testing.T, lost <-chan struct{}) {
	t.Helper()
	select {
	case <-lost:
	case <-time.After(20 * time.Second):
		require.Fail(t, "no response was dropped")
	}
}

// storedMessages counts the messages in all partitions of a queue.
func storedMessages(t *testing.T, b *harness.Broker, queue string) int {
	t.Helper()
	return harness.Value[int](t, b.DB, `SELECT coalesce(sum(p.last_offset + 1), 0)::int
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id WHERE q.name = $1`, queue)
}

// Invariant ambiguous-commits: the response to a commit is lost, and the push is still stored once.
func TestAmbiguousPushIsStoredOnce(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	for i, ids := range [][]string{{"", ""}, {"a", "b"}, {"a", ""}} {
		q := fmt.Sprintf("%s-%d", queueName(t), i)
		s.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "first", Payload: 0})
		lost := s.Proxy.DropResponse("log_push_multi")
		results := s.Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: ids[0], Payload: 1}, harness.Item{Queue: q, Partition: "p", TransactionID: ids[1], Payload: 2})
		awaitDropped(t, lost)
		p := s.PopPartition(t, q, "p", "")
		require.Equal(t, numbers(0, 3), p.Payloads(), "stored once, in order: %q", ids)
		for i, r := range results {
			require.Equal(t, "queued", r.Status, "%q: %+v", ids, r)
			require.Equal(t, p.Messages[i+1].ID, r.MessageID, "the response has the stored id")
			require.Equal(t, p.Messages[i+1].TransactionID, r.TransactionID)
		}
	}
}

func TestDuplicateInAnAmbiguousPushIsStillADuplicate(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	q := queueName(t)
	item := harness.Item{Queue: q, Partition: "p", TransactionID: "a", Payload: 0}
	first := s.Push(t, item)[0]
	lost := s.Proxy.DropResponse("log_push_multi")
	again := s.Push(t, item, harness.Item{Queue: q, Partition: "p", TransactionID: "b", Payload: 1})
	awaitDropped(t, lost)
	require.Equal(t, []string{"duplicate", "queued"}, []string{again[0].Status, again[1].Status})
	require.Equal(t, first.MessageID, again[0].MessageID)
	require.Equal(t, numbers(0, 2), s.PopPartition(t, q, "p", "").Payloads())
}

// Invariant ambiguous-commits: the database's response to an ack is lost. The client gets either an
// error or a success, and resending the ack changes nothing.
func TestAmbiguousAckMayBeSentAgain(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	q := queueName(t)
	s.PushTogether(t, q, "p", 4)
	p := s.PopPartition(t, q, "p", "batch=2")
	lost := s.Proxy.DropResponse("log_ack")
	for _, r := range s.Ack(t, "", p.Acks("completed")...) {
		require.True(t, r.Success || r.ErrorText() != "", "%+v", r)
	}
	awaitDropped(t, lost)
	require.Equal(t, int64(1), s.DB.Committed(t, q, "p", harness.QueueMode))
	for _, a := range p.Acks("completed") {
		a.LeaseID = "" // the lease is over
		require.True(t, s.AckOK(t, "", a)[0].Noop)
	}
	require.Equal(t, numbers(2, 4), s.PopPartition(t, q, "p", "").Payloads())
}

// sabotage makes the first n statements that write to a table fail with an SQLSTATE. It counts them
// in a sequence, which survives their rollback.
func sabotage(t *testing.T, db *harness.Database, table, state string, n int) {
	t.Helper()
	for _, sql := range []string{
		`CREATE SCHEMA IF NOT EXISTS sabotage`,
		`DROP SEQUENCE IF EXISTS sabotage.attempts CASCADE`,
		`CREATE SEQUENCE sabotage.attempts`,
		`GRANT USAGE ON SCHEMA sabotage TO PUBLIC`,
		`GRANT USAGE ON SEQUENCE sabotage.attempts TO PUBLIC`,
		`CREATE OR REPLACE FUNCTION sabotage.fail() RETURNS trigger LANGUAGE plpgsql AS $$
		 BEGIN
			IF nextval('sabotage.attempts') <= TG_ARGV[0]::int THEN
				RAISE EXCEPTION 'sabotaged' USING ERRCODE = TG_ARGV[1];
			END IF;
			RETURN NULL;
		 END $$`,
		`DROP TRIGGER IF EXISTS sabotage ON queen.` + table,
		fmt.Sprintf(`CREATE TRIGGER sabotage AFTER INSERT OR UPDATE ON queen.%s FOR EACH STATEMENT EXECUTE FUNCTION sabotage.fail(%d, '%s')`, table, n, state),
	} {
		db.Exec(t, sql)
	}
}

// attempts counts the writes since sabotage, failed ones included.
func attempts(t *testing.T, db *harness.Database) int {
	t.Helper()
	return harness.Value[int](t, db, `SELECT CASE WHEN is_called THEN last_value ELSE 0 END FROM sabotage.attempts`)
}

// Invariant sqlstate-classes: a write that fails with a transient SQLSTATE is retried, and one that
// fails with a permanent SQLSTATE is not.
func TestOnlyTransientSQLSTATEsAreRetried(t *testing.T) {
	t.Parallel()
	const fails = 2
	b := harness.StartOne(t, "QUEEN_PUSH_DEADLINE_MS=40000")
	run := 0
	next := func() string { run++; return fmt.Sprintf("%s-%d", queueName(t), run) }
	passing := []string{"40001", "40P01", "55P03", "25006", "53100", "53300", "58030", "42883", "42P01"}
	for _, state := range append(slices.Clone(passing), "08006", "57P01") {
		q := next()
		sabotage(t, b.DB, "log_segments", state, fails)
		r := b.Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: "a", Payload: 1})[0]
		require.Equal(t, "queued", r.Status, "%s is transient or goes away: %+v", state, r)
		require.Equal(t, fails+1, attempts(t, b.DB), state)
		require.Equal(t, 1, storedMessages(t, b, q), state)
	}
	for _, state := range []string{"P0001", "23514", "22003", "XX000"} {
		q := next()
		sabotage(t, b.DB, "log_segments", state, 1000)
		began := time.Now()
		r := b.Push(t, harness.Item{Queue: q, Partition: "p", TransactionID: "a", Payload: 1})[0]
		require.Equal(t, "failed", r.Status, state)
		require.Less(t, time.Since(began), 20*time.Second, "%s is permanent", state)
		require.LessOrEqual(t, attempts(t, b.DB), 2, state)
		require.Zero(t, storedMessages(t, b, q), state)
	}
	b.DB.Exec(t, `DROP TRIGGER sabotage ON queen.log_segments`)
	for _, state := range passing {
		q := next()
		b.PushTogether(t, q, "p", 2)
		p := b.PopPartition(t, q, "p", "batch=1")
		sabotage(t, b.DB, "log_consumers", state, fails)
		b.AckOK(t, "", p.Acks("completed")...)
		require.Equal(t, fails+1, attempts(t, b.DB), "ack, %s", state)
		b.DB.Exec(t, `DROP TRIGGER sabotage ON queen.log_consumers`)
		require.Equal(t, numbers(1, 2), b.PopPartition(t, q, "p", "").Payloads())
	}
}

// lostHintLimit returns the two seconds that a lost hint may cost, plus slack for a busy machine.
// Even the larger slack is far below the 30 s after which a full rescan would find the message.
func lostHintLimit() time.Duration { return 2*time.Second + longtest.Pick(6*time.Second, time.Second) }

// Invariant lost-hints: the two brokers are not in a mesh, so every hint is lost.
func TestLostPushHintCostsAtMostTwoSeconds(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 2, NoMesh: true})
	writer, readerSide := s.Each[0], s.Each[1]
	const wait = "wait=true&timeout=30000&autoAck=true&consumerGroup=g"
	for route, path := range map[string]func(q, partition string) string{
		"wildcard":  func(q, _ string) string { return harness.PopPath(q, wait) },
		"partition": func(q, partition string) string { return harness.PopPartitionPath(q, partition, wait) },
		"discovery": func(q, _ string) string { return "/api/v1/pop?" + wait + "&namespace=" + q },
	} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			q := queueName(t)
			for i := range longtest.Pick(3, 6) {
				partition := fmt.Sprint(i % 2) // new to the hot list in the first two rounds, known afterwards
				w := park(t.Context(), readerSide, path(q, partition))
				w.requireParked(t, time.Duration(200+150*i)*time.Millisecond)
				writer.PushQueued(t, harness.Item{Queue: q, Partition: partition, Payload: i})
				pushed := time.Now()
				require.Equal(t, numbers(i, i+1), w.wait(t).Payloads())
				require.Less(t, w.began.Add(w.took).Sub(pushed), lostHintLimit())
			}
		})
	}
}

// Invariant lost-hints: a broker learns only from a search that its own push has committed.
func TestAWaitingPopFindsAPushWhoseResponseIsLost(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true, Env: []string{"QUEEN_HOTLIST_RESEED_MS=600000"}})
	q := queueName(t)
	s.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 0})
	s.Pop(t, q, "autoAck=true&consumerGroup=g")
	w := park(t.Context(), s.Broker, harness.PopPath(q, "wait=true&timeout=30000&autoAck=true&consumerGroup=g"))
	w.requireParked(t, 300*time.Millisecond)
	lost := s.Proxy.DropResponse("log_push_multi")
	s.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 1})
	awaitDropped(t, lost)
	pushed := time.Now()
	require.Equal(t, numbers(1, 2), w.wait(t).Payloads())
	require.Less(t, w.began.Add(w.took).Sub(pushed), lostHintLimit())
}

// Invariant lost-hints: an admin call on one broker makes an old message deliverable, while a pop
// waits on another broker that gets no hint.
func TestLostAdminHintCostsAtMostTwoSeconds(t *testing.T) {
	t.Parallel()
	const start = `{"timestamp":"2000-01-01T00:00:00Z"}`
	s := harness.StartSetup(t, harness.Setup{Brokers: 2, NoMesh: true, Env: []string{"QUEEN_HOTLIST_RESEED_MS=600000"}})
	operator, readerSide := s.Each[0], s.Each[1]
	for q, c := range map[string]struct {
		options string
		change  func(q string)
	}{
		"seek":           {`{}`, func(q string) { operator.Post(t, groupPath("g", "queues", q, "seek"), start) }},
		"seek-partition": {`{}`, func(q string) { operator.Post(t, seekPartitionPath("g", q, "p"), start) }},
		"delete":         {`{}`, func(q string) { operator.Delete(t, groupPath("g", "queues", q)+"?deleteMetadata=false") }},
		"configure":      {`{"delayedProcessing":3600}`, func(q string) { operator.Configure(t, q, `{"delayedProcessing":0}`) }},
	} {
		operator.Configure(t, q, c.options)
		operator.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: 0})
		operator.Pop(t, q, "autoAck=true&consumerGroup=g")
		s.DB.Exec(t, `UPDATE queen.log_partitions SET last_write_at = now() - interval '2 minutes'`)
		s.DB.Exec(t, `DELETE FROM queen.log_writes`)
		w := park(t.Context(), readerSide, harness.PopPath(q, "wait=true&timeout=10000&autoAck=true&consumerGroup=g"))
		w.requireParked(t, 300*time.Millisecond)
		c.change(q)
		changed := time.Now()
		require.Equal(t, numbers(0, 1), w.wait(t).Payloads(), q)
		require.Less(t, w.began.Add(w.took).Sub(changed), lostHintLimit(), q)
	}
}

// pushLoop runs one producer for each of n partitions until ctx ends, and returns the sorted push
// latencies. A producer sleeps for rest after each response.
func pushLoop(ctx context.Context, t *testing.T, b *harness.Broker, queue string, n int, rest time.Duration) []time.Duration {
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	for _, partition := range partitions(n) {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				began := time.Now()
				r, err := b.TryPush(context.WithoutCancel(ctx), harness.Item{Queue: queue, Partition: partition, Payload: i})
				if err != nil || r[0].Status != "queued" {
					t.Errorf("push to %s: %v %+v", partition, err, r)
					return
				}
				mu.Lock()
				took = append(took, time.Since(began))
				mu.Unlock()
				time.Sleep(rest)
			}
		})
	}
	wg.Wait()
	slices.Sort(took)
	return took
}

func percentile(sorted []time.Duration, p int) time.Duration {
	return sorted[min(len(sorted)-1, len(sorted)*p/100)]
}

// Invariant seeding-in-sql: the first pop of a group that subscribes from now on returns before all
// its cursors exist. While they are being created the group receives new messages and no old ones.
// If the broker is killed, the next one continues the seeding.
func TestGroupSubscribesToAMillionPartitions(t *testing.T) {
	longtest.Skip(t)
	b := harness.StartOne(t)
	q := queueName(t)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "first", Payload: "old"})
	b.DB.Exec(t, `INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start)
		SELECT q.id, 'l' || g, 4, 5 FROM queen.queues AS q, generate_series(3, 1000000) AS g WHERE q.name = $1`, q)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "last", Payload: "old"})

	const group = "consumerGroup=g&subscriptionMode=new&autoAck=true"
	began := time.Now()
	b.RequireNone(t, harness.PopPath(q, group))
	t.Logf("first contact after %s", time.Since(began))
	for i, partition := range []string{"first", "l500000", "last", "new"} {
		b.PushQueued(t, harness.Item{Queue: q, Partition: partition, Payload: i})
		require.Equal(t, []string{fmt.Sprint(i)}, b.Pop(t, q, group+"&wait=true&timeout=60000").Payloads(), partition)
		t.Logf("partition %s after %s", partition, time.Since(began))
	}
	seeding := func() bool {
		return harness.Value[bool](t, b.DB, `SELECT seed_page IS NOT NULL FROM queen.consumer_groups_metadata`)
	}
	require.True(t, seeding())
	b.Kill()
	require.NoError(t, b.TryRestart(t.Context()))
	b.RequireNone(t, harness.PopPath(q, group))
	harness.Eventually(t, 5*time.Minute, "all pages are seeded", func() bool { return !seeding() })
	t.Logf("all cursors after %s", time.Since(began))
	require.True(t, caughtUp(t, b, q, "g"))
}

// Invariant no-head-of-line-blocking: pushes to other partitions complete while one partition is
// locked, and the pushes that wait for it are stored once.
func TestLockedPartitionDoesNotBlockOtherPushes(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t, "QUEEN_PUSH_DEADLINE_MS=30000"), queueName(t)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "held", Payload: 0})
	release := holdPartition(t, b, q, 3)
	for range 5 {
		pushToPartitions(t, b, q, 0, 8)
	}
	release()
}

// The same invariant, measured: the lock at most doubles the latency of other pushes. The test does
// not run in parallel with others, because it allows no slack for their noise.
func TestLockedPartitionDoesNotDelayOtherPushes(t *testing.T) {
	longtest.Skip(t)
	t.Run("below capacity", func(t *testing.T) { compareLatency(t, 25*time.Millisecond) })
	t.Run("at full speed", func(t *testing.T) { compareLatency(t, 0) })
}

// compareLatency compares push latency with and without the lock. Producers that never rest leave
// thousands of row versions, which PostgreSQL must keep and read while any transaction is open.
// Their baseline is therefore measured beside an open transaction that locks nothing.
func compareLatency(t *testing.T, rest time.Duration) {
	free := pushLatency(t, rest, func(b *harness.Broker, _ string) func() {
		if rest > 0 {
			return func() {}
		}
		return keepOpen(t, b.DB, `SELECT pg_current_xact_id()`)
	})
	// Only one push can wait for ten seconds. Others queued behind it would be rejected.
	locked := pushLatency(t, rest, func(b *harness.Broker, q string) func() { return holdPartition(t, b, q, 1) })
	t.Logf("p50 %s and p99 %s without the lock, %s and %s with it", percentile(free, 50), percentile(free, 99), percentile(locked, 50), percentile(locked, 99))
	require.Less(t, percentile(locked, 99), 2*percentile(free, 99))
	require.Less(t, percentile(locked, 50), 2*percentile(free, 50))
}

// pushLatency returns the sorted push latencies between begin and its end. It uses a new database,
// because a second measurement on the same tables can have twice the median even without a lock.
func pushLatency(t *testing.T, rest time.Duration, begin func(b *harness.Broker, queue string) (end func())) []time.Duration {
	t.Helper()
	const producers, period = 8, 10 * time.Second
	b, q := harness.StartOne(t, "QUEEN_PUSH_DEADLINE_MS=30000"), queueName(t)
	b.PushQueued(t, harness.Item{Queue: q, Partition: "held", Payload: 0})
	pushFor := func(d time.Duration) []time.Duration {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		return pushLoop(ctx, t, b, q, producers, rest)
	}
	pushFor(period / 4) // warm up partitions and caches; this may complete no push at all
	end := begin(b, q)
	took := pushFor(period)
	end()
	require.GreaterOrEqual(t, len(took), 2*producers)
	return took
}

// holdPartition locks the partition "held", which has one message, and starts pushes that wait for
// it. release requires that they are still waiting, unlocks, and requires that each is stored once.
func holdPartition(t *testing.T, b *harness.Broker, q string, waiting int) (release func()) {
	t.Helper()
	unlock := keepOpen(t, b.DB, `SELECT 1 FROM queen.log_partitions WHERE id = $1 FOR UPDATE`, b.DB.PartitionID(t, q, "held"))
	done := make(chan error, waiting)
	for i := range waiting {
		go func() {
			r, err := b.TryPush(t.Context(), harness.Item{Queue: q, Partition: "held", Payload: 1 + i})
			if err == nil && r[0].Status != "queued" {
				err = fmt.Errorf("push returned %+v", r[0])
			}
			done <- err
		}()
	}
	harness.Eventually(t, time.Minute, "a push waits for the partition", func() bool { return waitingStatements(t, b) > 0 })
	return func() {
		require.Empty(t, done, "the partition is still locked")
		unlock()
		for range waiting {
			require.NoError(t, <-done)
		}
		require.ElementsMatch(t, numbers(0, 1+waiting), b.PopPartition(t, q, "held", "").Payloads(), "each once")
	}
}

// keepOpen runs a statement in a transaction that stays open until end is called.
func keepOpen(t *testing.T, db *harness.Database, sql string, args ...any) (end func()) {
	t.Helper()
	tx, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	_, err = tx.Exec(t.Context(), sql, args...)
	require.NoError(t, err)
	return func() { require.NoError(t, tx.Rollback(t.Context())) }
}
