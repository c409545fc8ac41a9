package core_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/transact"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/wire"
)

// watched counts transactions, commits and deadlocks. The service retries after a deadlock, so the
// test could not otherwise see one.
type watched struct {
	transact.Store
	calls, deadlocks, commits atomic.Int64
}

func (w *watched) Transaction(ctx context.Context, tx store.Transaction) (store.TransactionResult, error) {
	w.calls.Add(1)
	out, err := w.Store.Transaction(ctx, tx)
	var pg *pgconn.PgError
	if errors.As(err, &pg) && pg.Code == "40P01" {
		w.deadlocks.Add(1)
	}
	if err == nil {
		w.commits.Add(1)
	}
	return out, err
}

// withoutItems empties the acks, which then only lock their cursors. A message can be acknowledged only once.
type withoutItems struct{ transact.Store }

func (s withoutItems) Transaction(ctx context.Context, tx store.Transaction) (store.TransactionResult, error) {
	tx.Acks = slices.Clone(tx.Acks)
	for i := range tx.Acks {
		tx.Acks[i].Hashes, tx.Acks[i].Statuses = nil, nil
	}
	return s.Store.Transaction(ctx, tx)
}

// deadlocks returns the number of deadlocks that the server detected in this database. It first
// terminates all other sessions, because a session may report its statistics only when it ends.
func (e *engine) deadlocks() (n int64) {
	e.t.Helper()
	conn, err := e.db.Session(e.t.Context())
	require.NoError(e.t, err)
	defer func() { require.NoError(e.t, conn.Close(context.Background())) }()
	_, err = conn.Exec(e.t.Context(), `SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> pg_backend_pid()`)
	require.NoError(e.t, err)
	require.NoError(e.t, conn.QueryRow(e.t.Context(), `SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`).Scan(&n))
	return n
}

// Transactions that use the same keys, timers, partitions and cursors in random order never
// deadlock, even beside pushes, pops and standalone key and timer operations.
func TestTransactionsInAnyOrderNeverDeadlock(t *testing.T) {
	t.Parallel()
	const (
		names   = 4
		workers = 8
	)
	e := setup(t)
	w := &watched{Store: withoutItems{e.tx.Store}}
	e.tx.Store = w
	for i := range names {
		e.queued(item(fmt.Sprint("src", i), "a", "m"))
	}
	acked := make([]message, names)
	for i := range names {
		acked[i] = e.popped(fmt.Sprint("src", i))[0]
	}
	ctx, cancelAll := context.WithTimeout(t.Context(), longtest.Pick(time.Second/2, 10*time.Second))
	defer cancelAll()
	var all errgroup.Group
	loop := func(once func() error) {
		all.Go(func() error {
			for first := true; first || ctx.Err() == nil; first = false {
				if err := once(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	randomOps := func() (kv, timers []string) {
		for _, i := range rand.Perm(names) {
			kv = append(kv, incr(fmt.Sprint("k", i)))
		}
		for _, i := range rand.Perm(names) {
			timers = append(timers, schedule(fmt.Sprint("t", i), time.Minute))
		}
		return kv[rand.IntN(2):], timers[rand.IntN(2):]
	}
	for range workers {
		loop(func() error {
			var req wire.TxRequest
			for _, i := range rand.Perm(names) {
				req.Ops = append(req.Ops, pushOp(fmt.Sprint("dst", i%2), fmt.Sprint(i), ""), ackOp(acked[i], wire.AckCompleted, ""))
			}
			kv, timers := randomOps()
			req.KV, req.Timers = list(kv...), list(timers...)
			resp, err := e.tx.Run(context.Background(), tenant, "", req)
			if err == nil && !resp.Success {
				err = fmt.Errorf("%s: %s", resp.Reason, resp.Error)
			}
			return err
		})
	}
	loop(func() error {
		kv, _ := randomOps()
		_, err := e.store.KVApply(context.Background(), tenant, list(kv...))
		return err
	})
	loop(func() error {
		_, timers := randomOps()
		_, err := e.store.TimersApply(context.Background(), tenant, "", list(timers...))
		return err
	})
	loop(func() error {
		var batch []wire.PushItem
		for _, i := range rand.Perm(names) {
			batch = append(batch, item(fmt.Sprint("dst", i%2), fmt.Sprint(i), ""))
		}
		_, err := e.push.Push(context.Background(), tenant, "", batch)
		return err
	})
	loop(func() error {
		_, err := e.try(context.Background(), fmt.Sprint("dst", rand.IntN(2)), partitionsOf(names), autoAck)
		return err
	})
	require.NoError(t, all.Wait())
	require.Zero(t, w.deadlocks.Load())
	require.Greater(t, w.commits.Load(), int64(names))
	require.Zero(t, e.deadlocks())
	t.Logf("%d transactions", w.commits.Load())
}
