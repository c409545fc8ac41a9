package sweeper_test

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	bankQueue        = "entries"
	bankAccounts     = 12
	bankLeaseSeconds = 2
	bankLease        = bankLeaseSeconds * time.Second
)

// No table has a key that would reject or hide a repeated entry, and no message has a transaction id.
const bankTables = `
CREATE TABLE accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL);
CREATE TABLE transfers (id BIGINT NOT NULL, source INT NOT NULL, target INT NOT NULL, amount BIGINT NOT NULL);
CREATE TABLE ledger (place BIGINT GENERATED ALWAYS AS IDENTITY, account INT NOT NULL, transfer BIGINT NOT NULL, step INT NOT NULL)`

// bankEntry is the payload of a message, which goes to the partition of its account.
type bankEntry struct {
	Account  int   `json:"account"`
	Transfer int64 `json:"transfer"`
	Step     int   `json:"step"`
	Amount   int64 `json:"amount"`
}

// bankTransfer is one transaction of a producer. Its times are readings of bank.clock.
type bankTransfer struct {
	id             int64 // a time before the first send
	committed      int64 // a time after the commit, or 0 if no commit was confirmed
	rolledBack     bool
	source, target int
	amount         int64
}

// entries returns the messages of a transfer in call order. Two are for the target, so that the order
// within a transaction matters.
func (x bankTransfer) entries() []bankEntry {
	return []bankEntry{{x.target, x.id, 0, 1}, {x.source, x.id, 1, -x.amount}, {x.target, x.id, 2, x.amount - 1}}
}

// bank is the application: producers and consumers that reach PostgreSQL through a pooler.
type bank struct {
	t      *testing.T
	url    string
	broker *harness.Client
	clock  atomic.Int64

	confirmed, applied, lostLeases atomic.Int64

	mu        sync.Mutex // protects transfers
	transfers map[int64]bankTransfer
}

// session runs step on one connection until it fails or ctx ends. The end of ctx closes the socket
// without notice, as the death of a process does.
func (b *bank) session(ctx context.Context, step func(conn *pgx.Conn) error) error {
	// A pooler in transaction mode cannot keep named prepared statements.
	conn, err := pgx.Connect(ctx, b.url+"&default_query_exec_mode=exec")
	if err != nil {
		return err
	}
	socket := conn.PgConn().Conn()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	for err == nil && ctx.Err() == nil {
		err = step(conn)
	}
	return err
}

// repeat opens sessions until ctx ends. It fails the test on a database error that no fault explains.
func (b *bank) repeat(ctx context.Context, step func(conn *pgx.Conn) error) {
	for ctx.Err() == nil {
		var pg *pgconn.PgError
		if err := b.session(ctx, step); errors.As(err, &pg) && !strings.HasPrefix(pg.Code, "08") && !strings.HasPrefix(pg.Code, "57P") {
			b.t.Errorf("the application got %v", err)
			return
		}
		bankPause(ctx, 50*time.Millisecond)
	}
}

func bankPause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// produce makes transfers until ctx ends. A fifth roll back. Each stays open for the given time after
// its sends, so that it commits behind later ones.
func (b *bank) produce(ctx context.Context, rng *rand.Rand, open time.Duration) {
	calls := context.WithoutCancel(ctx)
	levels := []pgx.TxIsoLevel{pgx.ReadCommitted, pgx.RepeatableRead, pgx.Serializable}
	b.repeat(ctx, func(conn *pgx.Conn) error {
		bankPause(ctx, time.Duration(rng.IntN(60))*time.Millisecond)
		x := bankTransfer{
			id: b.clock.Add(1), rolledBack: rng.IntN(5) == 0,
			source: rng.IntN(bankAccounts), target: rng.IntN(bankAccounts), amount: 2 + rng.Int64N(1000),
		}
		defer func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.transfers[x.id] = x
		}()
		tx, err := conn.BeginTx(calls, pgx.TxOptions{IsoLevel: levels[rng.IntN(len(levels))]})
		if err != nil {
			return err
		}
		if _, err := tx.Exec(calls, `INSERT INTO transfers VALUES ($1, $2, $3, $4)`, x.id, x.source, x.target, x.amount); err != nil {
			return err
		}
		for _, e := range x.entries() {
			if _, err := tx.Exec(calls, `SELECT queen.send($1, $2, partition => $3)`, bankQueue, marshal(b.t, e), strconv.Itoa(e.Account)); err != nil {
				return err
			}
		}
		bankPause(ctx, open)
		if x.rolledBack {
			return tx.Rollback(calls)
		}
		if err := tx.Commit(calls); err != nil {
			return err
		}
		x.committed = b.clock.Add(1)
		b.confirmed.Add(1)
		return nil
	})
}

// consume applies entries until ctx ends. It splits batches over two transactions, and while stalls is
// set it sometimes outlasts its lease.
func (b *bank) consume(ctx context.Context, rng *rand.Rand, stalls *atomic.Bool) {
	b.repeat(ctx, func(conn *pgx.Conn) error {
		popped, err := b.broker.TryPop(ctx, harness.PopPath(bankQueue, "consumerGroup=ledger&subscriptionMode=all&batch=40&wait=true&timeout=500"))
		if err != nil {
			bankPause(ctx, 20*time.Millisecond) // a broker or the database is down
			return nil
		}
		if len(popped.Messages) == 0 {
			return nil
		}
		var before, within time.Duration
		if n := rng.IntN(60); n == 0 && stalls.Load() {
			before = bankLease * 5 / 4
		} else if n == 1 && stalls.Load() {
			within = bankLease * 5 / 4
		}
		bankPause(ctx, before)
		for part := range slices.Chunk(popped.Messages, len(popped.Messages)-rng.IntN(len(popped.Messages)+1)/2) {
			var pg *pgconn.PgError
			if err := b.apply(ctx, conn, part, rng.IntN(2) == 0, within); errors.As(err, &pg) && pg.Code == "QA001" {
				b.lostLeases.Add(1)
				return nil
			} else if err != nil {
				return err
			}
			b.applied.Add(int64(len(part)))
		}
		return nil
	})
}

// apply books messages and acknowledges them in one transaction, which stays open for the given time.
func (b *bank) apply(ctx context.Context, conn *pgx.Conn, messages []harness.Message, ackFirst bool, open time.Duration) error {
	calls := context.WithoutCancel(ctx)
	return pgx.BeginFunc(calls, conn, func(tx pgx.Tx) error {
		last := messages[len(messages)-1]
		ack := func() error {
			_, err := tx.Exec(calls, `SELECT queen.ack($1, $2, $3, $4)`, last.PartitionID, last.ConsumerGroup, last.LeaseID, last.Offset)
			return err
		}
		book := func() error {
			for _, m := range messages {
				var e bankEntry
				if err := json.Unmarshal(m.Data, &e); err != nil || m.Partition != strconv.Itoa(e.Account) {
					b.t.Errorf("partition %s delivered %s", m.Partition, m.Data)
				}
				if _, err := tx.Exec(calls, `WITH booked AS (UPDATE accounts SET balance = balance + $4 WHERE id = $1 RETURNING id)
					INSERT INTO ledger (account, transfer, step) SELECT id, $2, $3 FROM booked`, e.Account, e.Transfer, e.Step, e.Amount); err != nil {
					return err
				}
			}
			return nil
		}
		first, second := book, ack
		if ackFirst {
			first, second = ack, book
		}
		if err := first(); err != nil {
			return err
		}
		bankPause(ctx, open)
		return second()
	})
}
