package core_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// These functions build key and timer operations. more is empty or starts with a comma.
func put(key, value, more string) string {
	return fmt.Sprintf(`{"op":"put","ns":"n","key":%q,"value":%s,"forever":true%s}`, key, value, more)
}

func incr(key string) string {
	return fmt.Sprintf(`{"op":"incr","ns":"n","key":%q,"delta":1,"forever":true}`, key)
}

func schedule(key string, delay time.Duration) string {
	return fmt.Sprintf(`{"op":"schedule","queue":"later","timerKey":%q,"delayMs":%d,"txn":"txn-%s","payload":"eyJuIjoxfQ=="}`, key, delay.Milliseconds(), key)
}

func cancel(key string) string {
	return fmt.Sprintf(`{"op":"cancel","queue":"later","timerKey":%q}`, key)
}

func list(ops ...string) json.RawMessage { return json.RawMessage("[" + strings.Join(ops, ",") + "]") }

// response is a transaction's response as a client decodes it.
type response struct {
	TransactionID string
	Success       bool
	Ok            *bool
	Reason, Error string
	FailedIndex   *int
	KVReason      string
	Version       int64
	Value         json.RawMessage
	Results       []result
}

type result struct {
	Index                                   int
	Type                                    string
	OpIndex                                 *int
	Op, Key, Reason, Status, MessageID, Txn string
	Applied, Found, OK                      *bool
	Value                                   json.RawMessage
	Version                                 int64
	DeliverAt                               *time.Time
}

func read(t testing.TB, resp wire.TxResponse) (a response) {
	t.Helper()
	require.NoError(t, json.Unmarshal(wire.AppendTxResponse(nil, resp), &a))
	return a
}

func (e *engine) transact(req wire.TxRequest) response {
	e.t.Helper()
	resp, err := e.tx.Run(e.t.Context(), tenant, "me", req)
	require.NoError(e.t, err)
	return read(e.t, resp)
}

// state dumps every table that a transaction can change.
func (e *engine) state() (text string) {
	e.t.Helper()
	e.scan([]any{&text}, `SELECT jsonb_pretty(jsonb_build_object(
		'queues', (SELECT jsonb_agg(to_jsonb(t) ORDER BY id) FROM queen.queues AS t),
		'partitions', (SELECT jsonb_agg(to_jsonb(t) ORDER BY id) FROM queen.log_partitions AS t),
		'segments', (SELECT jsonb_agg(to_jsonb(t) ORDER BY partition_id, base_offset) FROM queen.log_segments AS t),
		'txns', (SELECT jsonb_agg(to_jsonb(t) ORDER BY partition_id, base_offset) FROM queen.log_txns AS t),
		'consumers', (SELECT jsonb_agg(to_jsonb(t) ORDER BY partition_id, consumer_group) FROM queen.log_consumers AS t),
		'letters', (SELECT jsonb_agg(to_jsonb(t)) FROM queen.log_dlq AS t),
		'kv', (SELECT jsonb_agg(to_jsonb(t) ORDER BY tenant_id, namespace, key) FROM queen.kv AS t),
		'timers', (SELECT jsonb_agg(to_jsonb(t) ORDER BY tenant_id, queue, timer_key) FROM queen.log_timers AS t)))`)
	return text
}

// prepare creates messages, keys and timers for a transaction to act on, and returns a leased
// batch.
func (e *engine) prepare() []message {
	e.t.Helper()
	e.queued(items("src", "a", "m", 3)...)
	e.queued(item("dst", "a", "stored"))
	_, err := e.store.KVApply(e.t.Context(), tenant, list(put("taken", `{"by":"x"}`, ""), put("count", "5", ""), put("old", "1", "")))
	require.NoError(e.t, err)
	_, err = e.store.TimersApply(e.t.Context(), tenant, "", list(schedule("old", time.Minute), schedule("moved", time.Minute)))
	require.NoError(e.t, err)
	return e.popped("src")
}

// full returns a transaction with every kind of operation, on both new and existing rows.
func full(ms []message) wire.TxRequest {
	return wire.TxRequest{
		Ops: []wire.TxOp{
			pushOp("dst", "a", "n1"), ackOp(ms[0], wire.AckCompleted, ms[0].LeaseID), pushOp("dst", "b", ""), pushOp("fresh", "a", "n2"),
		},
		KV:     list(put("new", "1", ""), incr("count"), `{"op":"delete","ns":"n","key":"old"}`, `{"op":"getMany","ns":"n","keys":["count","none"]}`),
		Timers: list(schedule("new", time.Hour), cancel("old"), schedule("moved", 0)),
	}
}

// A transaction that is interrupted while it waits for a lock changes nothing.
func TestInterruptedTransactionChangesNothing(t *testing.T) {
	t.Parallel()
	for name, held := range map[string]string{
		"a key":       `SELECT FROM queen.kv WHERE key = 'count' FOR UPDATE`,
		"a timer":     `SELECT FROM queen.log_timers WHERE timer_key = 'moved' FOR UPDATE`,
		"a partition": `SELECT FROM queen.log_partitions FOR UPDATE`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := setup(t)
			// Only the transaction that must time out gets a short deadline.
			cfg, deps := e.db.Config(), e.tx.Deps
			cfg.StatementTimeout = 400
			shortTimeout, err := pgdb.Open(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(shortTimeout.Close)
			deps.Store = store.New(shortTimeout)
			shortDeadline := transact.New(transact.Config{KV: brokertest.Defaults(config.KVLimits{}), Deadline: time.Nanosecond}, deps)
			ms := e.prepare()
			before := e.state()

			holder, err := e.db.Session(t.Context())
			require.NoError(t, err)
			defer func() { require.NoError(t, holder.Close(context.Background())) }()
			lock, err := holder.Begin(t.Context())
			require.NoError(t, err)
			_, err = lock.Exec(t.Context(), held)
			require.NoError(t, err)

			_, err = shortDeadline.Run(t.Context(), tenant, "", full(ms))
			require.ErrorIs(t, err, transact.ErrFailed, "at the deadline of its statement")

			ended := make(chan error, 1)
			go func() {
				_, err := e.tx.Run(context.Background(), tenant, "", full(ms))
				ended <- err
			}()
			kill(t, lock)
			require.ErrorIs(t, <-ended, transact.ErrUnknown, "when its session ends")

			gone, cancel := context.WithCancel(t.Context())
			cancel()
			_, err = e.tx.Run(gone, tenant, "", full(ms))
			require.ErrorIs(t, err, context.Canceled, "when its client disconnected before it started")

			require.NoError(t, lock.Rollback(t.Context()))
			require.Equal(t, before, e.state())
			a := e.transact(full(ms))
			require.True(t, a.Success, a.Error)
		})
	}
}

// kill terminates the session that waits for the locks of tx. It reads pg_locks, because a
// transaction keeps its first snapshot of pg_stat_activity and would miss a later session.
func kill(t *testing.T, tx pgx.Tx) {
	t.Helper()
	require.Eventually(t, func() bool {
		var n int
		require.NoError(t, tx.QueryRow(t.Context(), `SELECT count(pg_terminate_backend(pid)) FROM pg_locks
			WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))`).Scan(&n))
		return n > 0
	}, 10*time.Second, time.Millisecond)
}

// Of concurrent transactions that require the same key, one commits and the others get its value.
func TestOneOfManyTransactionsGetsTheKey(t *testing.T) {
	t.Parallel()
	const many = 12
	e := setup(t)
	responses := make([]wire.TxResponse, many)
	var all errgroup.Group
	for i := range responses {
		all.Go(func() (err error) {
			responses[i], err = e.tx.Run(context.Background(), tenant, "", wire.TxRequest{
				Ops:    []wire.TxOp{pushOp("dst", fmt.Sprint(i%3), fmt.Sprint("by", i))},
				KV:     list(incr("count"), fmt.Sprintf(`{"op":"putIfAbsent","ns":"n","key":"one","value":%d,"forever":true,"required":true}`, i)),
				Timers: list(schedule("one", time.Hour)),
			})
			return err
		})
	}
	require.NoError(t, all.Wait())
	decoded := make([]response, many)
	for i := range decoded {
		decoded[i] = read(t, responses[i])
	}
	winner := slices.IndexFunc(decoded, func(a response) bool { return a.Success })
	require.GreaterOrEqual(t, winner, 0)
	for i, a := range decoded {
		if i == winner {
			continue
		}
		require.Equal(t, wire.ReasonKVPrecondition, a.Reason, a.Error)
		require.Equal(t, 2, *a.FailedIndex)
		require.Equal(t, fmt.Sprint(winner), string(a.Value))
		require.Equal(t, decoded[winner].Results[2].Version, a.Version)
	}
	require.Equal(t, []string{fmt.Sprint("by", winner)}, ids(e.popped("dst", partitionsOf(3))))
	count := e.transact(wire.TxRequest{KV: list(incr("count"))})
	require.Equal(t, "2", string(count.Results[0].Value))
}

// A rejected full-batch ack is retried by hash, which gives the reason. Neither attempt leaves a key or a timer.
func TestKeysAndTimersAreRolledBackWhenAnotherBrokerHasAppliedAnAck(t *testing.T) {
	t.Parallel()
	e := setup(t)
	ms := e.prepare()
	broker(t, e.db, false).settle(wire.AckCompleted, ms[0]) // the first broker does not learn of this ack
	w := &watched{Store: e.tx.Store}
	e.tx.Store = w
	req := wire.TxRequest{KV: list(incr("count")), Timers: list(schedule("new", time.Hour))}
	for _, m := range ms {
		req.Ops = append(req.Ops, ackOp(m, wire.AckCompleted, m.LeaseID))
	}
	a := e.transact(req)
	require.Contains(t, a.Error, "already committed")
	require.EqualValues(t, 2, w.calls.Load())

	req.Ops = req.Ops[1:]
	a = e.transact(req)
	require.True(t, a.Success, a.Error)
	require.Equal(t, "6", string(a.Results[2].Value))
	require.Equal(t, "scheduled", a.Results[3].Status)
	require.Empty(t, e.popped("src"))
}
