package sdk

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// popOne waits for a message of the queue.
func popOne(t *testing.T, c *client.Client, queue string) *client.Message {
	t.Helper()
	batch, err := c.Pop(t.Context(), client.PopOptions{Queue: queue, Batch: 1, Wait: 25 * time.Second})
	require.NoError(t, err)
	require.Len(t, batch.Messages, 1)
	return batch.Messages[0]
}

func TestCommitAppliesAllOrNothing(t *testing.T) {
	t.Parallel()
	c, name, ctx := connect(t, harness.Shared(t)), uuid.NewString(), t.Context()
	_, err := c.Push(ctx, client.Outgoing{Queue: name})
	require.NoError(t, err)
	tx := client.Transaction{
		Acks:   []client.Ack{popOne(t, c, name).Ack(client.AckCompleted)},
		Pushes: []client.Outgoing{{Queue: name, Payload: json.RawMessage(`{"n": 1.0}`)}},
		Keys:   []client.KeyOp{client.KeyPut{Namespace: name, Key: "k", Forever: true, Expect: new(int64(7)), Required: true}},
		Timers: []client.TimerOp{client.TimerSet{Key: "t", Delay: time.Hour, Message: client.Outgoing{Queue: name}}},
	}
	_, err = c.Commit(ctx, tx)
	require.ErrorIs(t, err, client.ErrPrecondition)
	require.ErrorContains(t, err, "key operation 0")
	require.Empty(t, listed(t, c.Timers(ctx, name)))

	tx.Keys = []client.KeyOp{client.KeyIncr{Namespace: name, Key: "k", Forever: true}}
	result, err := c.Commit(ctx, tx)
	require.NoError(t, err)
	require.True(t, result.Acks[0].Success && result.Keys[0].Applied && result.Timers[0].OK)
	m := popOne(t, c, name)
	require.Equal(t, []string{result.Pushes[0].MessageID, `{"n": 1.0}`}, []string{m.ID, string(m.Data)})
	_, err = c.Commit(ctx, tx)
	require.ErrorIs(t, err, client.ErrLeaseLost)
}

func TestKeysAreReadInBatchesAndListedOverPages(t *testing.T) {
	t.Parallel()
	c, ns, ctx := connect(t, harness.StartOne(t, "QUEEN_KV_REQUIRE_GRANT=false")), "pages", t.Context()
	const batches, size = 5, 201
	for batch := range batches {
		var puts []client.KeyOp
		for i := range size {
			puts = append(puts, client.KeyPut{Namespace: ns, Key: fmt.Sprint(batch, "-", i), Value: i, TTL: time.Hour})
		}
		_, err := c.ApplyKeys(ctx, puts...)
		require.NoError(t, err)
	}
	require.Len(t, listed(t, c.Keys(ctx, ns, client.KeyFilter{})), batches*size)
	results, err := c.ApplyKeys(ctx, client.KeyGet{Namespace: ns, Key: "0-7"},
		client.KeyGetMany{Namespace: ns, Keys: []string{"0-1", "x"}}, client.KeyGetPrefix{Namespace: ns, Prefix: "1-", Limit: 1})
	require.NoError(t, err)
	require.Equal(t, []any{"7", []string{"x"}, "1-0"}, []any{string(results[0].Value), results[1].Missing, results[2].NextAfter})
	_, err = c.DeleteKey(ctx, client.KeyDelete{Namespace: ns, Key: "x", Required: true})
	require.ErrorIs(t, err, client.ErrPrecondition)
}

// sqlDriver runs work in a transaction, which it commits unless work fails.
type sqlDriver func(ctx context.Context, url string, work func(client.Tx) error) error

func inPgx(ctx context.Context, url string, work func(client.Tx) error) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	return errors.Join(pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return work(client.Pgx(tx)) }), conn.Close(ctx))
}

func inDatabaseSQL(ctx context.Context, url string, work func(client.Tx) error) error {
	db, err := sql.Open("pgx", url)
	if err != nil {
		return err
	}
	defer db.Close()
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := work(client.SQL(tx)); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}

func TestSendTxAndAckTxFollowTheCallersTransaction(t *testing.T) { //nolint:tparallel // the subtests share their setup
	t.Parallel()
	b, tenant := harness.StartOne(t, harness.TenancyByHeader()...), uuid.NewString()
	harness.StartSweeper(t, b.DB)
	url := b.DB.Application(t, tenant).URL()
	c := connect(t, b, func(c *client.Config) {
		c.Header = http.Header{"X-Queen-Tenant": {tenant}}
		c.OnSend = func(_ context.Context, m *client.Outgoing) error { m.Headers["via"] = "hook"; return nil }
	})
	for queue, in := range map[string]sqlDriver{"pgx": inPgx, "sql": inDatabaseSQL} {
		t.Run(queue, func(t *testing.T) {
			ctx, rollback := t.Context(), errors.New("roll back")
			send := func(payload int, delay time.Duration, result error) error {
				return in(ctx, url, func(tx client.Tx) error {
					_, err := c.SendTxAfter(ctx, tx, delay, client.Outgoing{Queue: queue, Payload: payload})
					return errors.Join(err, result)
				})
			}
			require.ErrorIs(t, send(1, 0, rollback), rollback)
			require.NoError(t, send(2, time.Hour, nil))
			require.NoError(t, send(3, 0, nil))
			m := popOne(t, c, queue)
			require.Equal(t, []string{"3", "hook"}, []string{string(m.Data), m.Headers["via"]})
			ack := func(result error) error {
				return in(ctx, url, func(tx client.Tx) error { return errors.Join(c.AckTx(ctx, tx, m), result) })
			}
			require.ErrorIs(t, ack(rollback), rollback)
			require.NoError(t, ack(nil))
			require.ErrorIs(t, ack(nil), client.ErrLeaseLost)

			// Each handler passes its message on. The first attempt for 5 rolls back, and 6 uses Commit.
			_, err := c.Push(ctx, client.Outgoing{Queue: queue, Payload: 4}, client.Outgoing{Queue: queue, Payload: 5}, client.Outgoing{Queue: queue, Payload: 6})
			require.NoError(t, err)
			var failed atomic.Bool
			consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: queue, Wait: 100 * time.Millisecond},
				func(ctx context.Context, d *client.Delivery[int]) error {
					out := client.Outgoing{Queue: queue + "-out", Partition: string(d.Data), Payload: d.Value}
					if d.Value == 6 {
						_, err := c.Commit(ctx, client.Transaction{Acks: []client.Ack{d.Ack(client.AckCompleted)}, Pushes: []client.Outgoing{out}})
						return err
					}
					return in(ctx, url, func(tx client.Tx) error {
						if err := c.AckTx(ctx, tx, d.Message); err != nil {
							return err
						}
						_, err := c.SendTx(ctx, tx, out)
						if d.Value == 5 && !failed.Swap(true) {
							return rollback
						}
						return err
					})
				})
			require.NoError(t, err)
			ended := make(chan error, 1)
			go func() { ended <- consumer.Run(ctx) }()
			var got []string
			for range 3 {
				m := popOne(t, c, queue+"-out")
				got = append(got, string(m.Data))
				_, err := c.Ack(ctx, m.Ack(client.AckCompleted))
				require.NoError(t, err)
			}
			require.ElementsMatch(t, []string{"4", "5", "6"}, got)
			require.NoError(t, errors.Join(consumer.Stop(ctx), <-ended))
		})
	}
}

// unitOfWork has a Commit method whether or not it wraps a transaction.
type unitOfWork struct {
	queries interface {
		QueryRowContext(context.Context, string, ...any) *sql.Row
	}
}

func (u unitOfWork) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return u.queries.QueryRowContext(ctx, query, args...)
}

func (unitOfWork) Commit() error { return nil }

func TestSendTxAndAckTxRunOnlyInATransaction(t *testing.T) {
	t.Parallel()
	b, ctx := harness.StartOne(t), t.Context()
	c, message := connect(t, b), client.Outgoing{Queue: "q"}
	pool, err := sql.Open("pgx", b.DB.Application(t, harness.Tenant()).URL())
	require.NoError(t, err)
	defer pool.Close()
	connection, err := pool.Conn(ctx)
	require.NoError(t, err)
	defer connection.Close()
	_, err = c.Push(ctx, message)
	require.NoError(t, err)
	m := popOne(t, c, "q")
	for i, tx := range []client.Tx{
		{}, client.SQL(nil), client.Pgx(pgx.Tx(nil)), client.WrappedSQL(nil), client.WrappedSQL(pool), client.WrappedSQL(connection),
		client.WrappedSQL(unitOfWork{pool}), client.WrappedSQL(unitOfWork{connection}),
	} {
		_, err := c.SendTx(ctx, tx, message)
		require.ErrorIs(t, err, client.ErrInvalid, i)
		require.ErrorContains(t, c.AckTx(ctx, tx, m), "is not an open transaction", i)
	}
	tx, err := pool.BeginTx(ctx, nil)
	require.NoError(t, err)
	require.NoError(t, c.AckTx(ctx, client.WrappedSQL(unitOfWork{tx}), m))
	require.NoError(t, tx.Commit())
	require.Zero(t, b.DB.Committed(t, "q", client.DefaultPartition, harness.QueueMode))
}
