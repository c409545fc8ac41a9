package core_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

// stats holds the counters of one queue or of the whole broker.
type stats struct {
	PushRequests, PushMessages, PopRequests, PopMessages, PopEmpty int64
	AckRequests, AckSuccess, AckFailed, Transactions               int64
}

const columns = `coalesce(sum(push_requests), 0)::bigint, coalesce(sum(push_messages), 0)::bigint, coalesce(sum(pop_requests), 0)::bigint,
	coalesce(sum(pop_messages), 0)::bigint, coalesce(sum(pop_empty), 0)::bigint, coalesce(sum(ack_requests), 0)::bigint,
	coalesce(sum(ack_success), 0)::bigint, coalesce(sum(ack_failed), 0)::bigint, coalesce(sum(transactions), 0)::bigint`

// flush writes the engine's counters to the database.
func (e *engine) flush() {
	e.t.Helper()
	ended, end := context.WithCancel(context.Background())
	end()
	require.NoError(e.t, e.collector.Run(ended)) // with a cancelled context, Run flushes once and returns
}

func (e *engine) counted(from string, args ...any) (f stats) {
	e.t.Helper()
	e.scan([]any{
		&f.PushRequests, &f.PushMessages, &f.PopRequests, &f.PopMessages, &f.PopEmpty, &f.AckRequests, &f.AckSuccess, &f.AckFailed, &f.Transactions,
	}, `SELECT `+columns+` FROM `+from, args...)
	return f
}

func (e *engine) scan(dest []any, sql string, args ...any) {
	e.t.Helper()
	require.NoError(e.t, e.db.Do(e.t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql, args...).Scan(dest...)
	}))
}

// ofQueue flushes the counters and returns those of one queue.
func (e *engine) ofQueue(name string) stats {
	e.t.Helper()
	e.flush()
	return e.counted(`queen.queue_lag_metrics AS m JOIN queen.queues AS q ON q.id = m.queue_id WHERE q.name = $1`, name)
}

func (e *engine) ofAll() stats {
	e.t.Helper()
	e.flush()
	return e.counted(`queen.worker_metrics`)
}

func TestPushesPopsAndAcksAreCountedForTheirQueues(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(append(items("a", "p", "m", 5), append(items("b", "p", "m", 2), items("a", "r", "m", 1)...)...)...)
	e.pushed(item("a", "p", "m0"), item("a", "p", "m9"), item("a", "p", "m9")) // a duplicate, a new message and a duplicate of that
	want := stats{PushRequests: 2, PushMessages: 7}
	require.Equal(t, want, e.ofQueue("a"))
	require.Equal(t, stats{PushRequests: 1, PushMessages: 2}, e.ofQueue("b"))
	require.Equal(t, stats{PushRequests: 2, PushMessages: 9}, e.ofAll(), "a request for two queues counts once")

	ms := e.popped("a", of("p"), batch(4))
	require.Empty(t, e.popped("a", of("p")))
	want.PopRequests, want.PopMessages, want.PopEmpty = 2, 4, 1
	require.Equal(t, want, e.ofQueue("a"))
	require.Len(t, e.popped("b", autoAck), 2)
	require.Equal(t, stats{PushRequests: 1, PushMessages: 2, PopRequests: 1, PopMessages: 2, AckSuccess: 2}, e.ofQueue("b"))

	unknown := ms[3]
	unknown.TransactionID = "ghost"
	nowhere := ms[3]
	nowhere.PartitionID = "no id"
	var acks []wire.AckItem
	for _, m := range []message{ms[0], ms[1], unknown, nowhere} {
		acks = append(acks, ackOf(m, store.QueueModeGroup, wire.AckCompleted))
	}
	rs := e.acked(acks...)
	require.True(t, rs[0].Success && rs[1].Success && !rs[2].Success && !rs[3].Success)
	want.AckRequests, want.AckSuccess, want.AckFailed = 1, 2, 1
	require.Equal(t, want, e.ofQueue("a"))
	require.Equal(t, stats{
		PushRequests: 2, PushMessages: 9, PopRequests: 3, PopMessages: 6, PopEmpty: 1, AckRequests: 1, AckSuccess: 4, AckFailed: 2,
	}, e.ofAll(), "an item with an invalid partition id counts only in the totals")
}

func TestAckOnAnotherBrokerIsCountedForItsQueue(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	a, b := broker(t, db, false), broker(t, db, true)
	a.queued(items("q", "p", "m", 3)...)
	ms := a.popped("q")
	b.settle(wire.AckCompleted, ms...)
	require.Equal(t, stats{AckRequests: 1, AckSuccess: 3}, b.ofQueue("q"))
	require.Equal(t, stats{PushRequests: 1, PushMessages: 3, PopRequests: 1, PopMessages: 3, AckRequests: 1, AckSuccess: 3}, a.ofQueue("q"))
}

func TestADiscoveryPopCountsForTheQueuesItFinds(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("shop.orders", "p", "m", 2)...)
	discover := func(r *deliver.Request) { r.Route, r.Queue, r.Query.Namespace = deliver.Discover, "", "shop" }
	ms := e.popped("", discover)
	require.Len(t, ms, 2)
	require.Empty(t, e.popped("", discover))
	e.settle(wire.AckCompleted, ms...)
	require.Equal(t, stats{PushRequests: 1, PushMessages: 2, PopMessages: 2, AckRequests: 1, AckSuccess: 2}, e.ofQueue("shop.orders"))
	require.Equal(t, stats{
		PushRequests: 1, PushMessages: 2, PopRequests: 2, PopMessages: 2, PopEmpty: 1, AckRequests: 1, AckSuccess: 2,
	}, e.ofAll(), "discovery requests count only in the totals")
}

func TestTransactionsAreCountedForEveryQueueTheyTouch(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("src", "a", "m", 2)...)
	ms := e.popped("src")
	before := e.ofAll()
	resp := e.run([]string{ms[0].LeaseID}, ackOp(ms[0], wire.AckCompleted, ""), ackOp(ms[1], wire.AckCompleted, ""),
		pushOp("dst", "x", "d"), pushOp("dst", "y", "d"), pushOp("dst", "x", "d"))
	require.True(t, resp.Success, resp.Error)
	require.False(t, e.run(nil, pushOp("dst", "x", "d")).Success, "a duplicate: nothing is counted")
	require.Equal(t, stats{Transactions: 1, PushMessages: 2}, e.ofQueue("dst"))
	require.Equal(t, stats{PushRequests: 1, PushMessages: 2, PopRequests: 1, PopMessages: 2, AckSuccess: 2, Transactions: 1}, e.ofQueue("src"))
	before.PushMessages += 2
	before.AckSuccess += 2
	before.Transactions++
	require.Equal(t, before, e.ofAll())
}

func TestTheLagIsTheAgeAtDelivery(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "p", "m", 3)...)
	e.queued(items("q", "p", "n", 1)...)
	e.exec(`UPDATE queen.log_segments SET created_at = now() - interval '10 s' WHERE base_offset = 0`)
	e.exec(`UPDATE queen.log_segments SET created_at = now() + interval '1 h' WHERE base_offset = 3`) // as if written by a clock that runs ahead
	require.Len(t, e.popped("q"), 4)
	e.flush()
	var mean, longest, worker float64
	e.scan([]any{&mean, &longest}, `SELECT sum(avg_lag_ms), max(max_lag_ms) FROM queen.queue_lag_metrics`)
	e.scan([]any{&worker}, `SELECT max(max_lag_ms) FROM queen.worker_metrics`)
	const slack = 5000 // milliseconds allowed for a slow machine
	require.InDelta(t, 7500+slack/2, mean, slack/2, "three messages of 10 s, one that is new")
	require.InDelta(t, 10_000+slack/2, longest, slack/2)
	require.InDelta(t, longest, worker, 1e-6)
}

func TestDeadLettersAreCounted(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "a", "m", 2)...)
	ms := e.popped("q")
	require.True(t, e.settle(wire.AckDLQ, ms[0])[0].DLQ)
	ms = e.popped("q")
	require.True(t, e.run([]string{ms[0].LeaseID}, ackOp(ms[0], wire.AckDLQ, "")).Success)
	require.Len(t, e.dead("q"), 2)
	e.flush()
	var filer int64
	e.scan([]any{&filer}, `SELECT sum(dlq_count)::bigint FROM queen.worker_metrics`)
	require.Equal(t, int64(2), filer)
}

func TestParkedPopsAreCounted(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(item("q", "p", "first"))
	require.Len(t, e.popped("q", autoAck), 1)
	waiting := e.parked("q", autoAck)
	parked := func() (n int64) {
		e.flush()
		e.scan([]any{&n}, `SELECT parked FROM queen.worker_metrics ORDER BY id DESC LIMIT 1`)
		return n
	}
	var queue, replica float64
	require.Eventually(t, func() bool { // the first flush may not yet count the parked pop for its queue
		n := parked()
		e.scan([]any{&queue}, `SELECT coalesce(sum(parked_count), 0) FROM queen.queue_lag_metrics`)
		return n == 1 && queue > 0
	}, 10*time.Second, 10*time.Millisecond)
	e.scan([]any{&replica}, `SELECT coalesce(sum(parked_count), 0) FROM queen.queue_parked_replica`)
	require.Equal(t, queue, replica)
	e.queued(item("q", "p", "second"))
	require.Len(t, <-waiting, 1)
	require.Eventually(t, func() bool { return parked() == 0 }, 10*time.Second, 10*time.Millisecond)
}

func TestDatabaseFailuresAreCounted(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.exec(`CREATE FUNCTION public.reject() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$`)
	e.exec(`CREATE TRIGGER reject BEFORE INSERT ON queen.log_segments FOR EACH ROW EXECUTE FUNCTION public.reject()`)
	require.Equal(t, []string{wire.StatusFailed, wire.StatusFailed}, statuses(e.pushed(items("q", "p", "m", 2)...)))
	e.exec(`DROP TRIGGER reject ON queen.log_segments`)
	e.pushWithoutHint("q", "p", 1)
	ms := e.popped("q", of("p"))
	e.exec(`CREATE TRIGGER reject BEFORE UPDATE ON queen.log_consumers FOR EACH ROW EXECUTE FUNCTION public.reject()`)
	rs := e.acked(ackOf(ms[0], store.QueueModeGroup, wire.AckCompleted))
	require.Equal(t, "no", rs[0].Error)
	e.exec(`ALTER FUNCTION queen.log_pop_search_v1 RENAME TO hidden`)
	_, err := e.try(t.Context(), "q", of("p"))
	require.ErrorIs(t, err, deliver.ErrFailed)
	require.Equal(t, stats{PushRequests: 1, PopRequests: 1, PopMessages: 1, AckRequests: 1, AckFailed: 1}, e.ofAll())
	var failures int64
	e.scan([]any{&failures}, `SELECT sum(db_errors)::bigint FROM queen.worker_metrics`)
	require.Equal(t, int64(3), failures)
}
