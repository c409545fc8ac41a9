package retention_test

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

func TestMain(m *testing.M) {
	// Every step of a property test is a database call. -rapid.checks still overrides this.
	if err := flag.Set("rapid.checks", longtest.Pick("15", "100")); err != nil {
		panic(err)
	}
	os.Exit(pgtest.Main(m))
}

// bench is a test database whose statements are traced.
type bench struct {
	*sqltest.Bench
	calls retention.Database
	trace *trace
	m     *retention.Session // holds the leader's lock; nil unless set by setupLeader
}

func setup(t *testing.T) *bench {
	t.Helper()
	statements := &trace{}
	db, err := pgdb.Open(t.Context(), pgtest.NewConfig(t), func(c *pgxpool.Config) { c.ConnConfig.Tracer = statements })
	require.NoError(t, err)
	t.Cleanup(db.Close)
	return &bench{Bench: sqltest.On(t, db), calls: retention.Database{DB: db}, trace: statements}
}

// setupLeader is setup with a session that leads.
func setupLeader(t *testing.T) *bench {
	t.Helper()
	b := setup(t)
	b.m = b.session()
	got, err := b.m.TryLock(t.Context())
	require.NoError(t, err)
	require.True(t, got)
	return b
}

// reset deletes the queue q and returns the bench for a sequential subtest, which saves a clone.
func (b *bench) reset(t *testing.T) *bench {
	t.Helper()
	sub := &bench{Bench: sqltest.On(t, b.DB), calls: b.calls, trace: b.trace, m: b.m}
	sub.Exec(`SELECT queen.delete_queue_v1('q')`)
	return sub
}

// session opens a maintenance session that is closed with the test.
func (b *bench) session() *retention.Session {
	b.T.Helper()
	m, err := b.calls.Session(b.T.Context())
	require.NoError(b.T, err)
	b.T.Cleanup(func() { m.Close(context.Background()) })
	return m
}

// ago returns the cutoff d before now.
func ago(d time.Duration) *time.Time {
	at := time.Now().Add(-d)
	return &at
}

// step runs one retention step, which must succeed.
func (b *bench) step(pid uuid.UUID, all, completed *time.Time, rows int) retention.Step {
	b.T.Helper()
	s, err := b.m.RetentionStep(b.T.Context(), pid, all, completed, rows)
	require.NoError(b.T, err)
	return s
}

// partition holds the columns of a partition row.
type partition struct {
	Last, Start, Txns int64
	Live, Txn         *time.Time
}

func (b *bench) partition(pid uuid.UUID) (l partition) {
	b.T.Helper()
	b.One([]any{&l.Last, &l.Start, &l.Txns, &l.Live, &l.Txn},
		`SELECT last_offset, log_start, txns_start, oldest_live_at, oldest_txn_at FROM queen.log_partitions WHERE id = $1`, pid)
	return l
}

// events returns a partition's retention history as "type frames" strings, in order.
func (b *bench) events(pid uuid.UUID) []string {
	b.T.Helper()
	var events []string
	b.One([]any{&events}, `SELECT coalesce(array_agg(retention_type || ' ' || messages_deleted ORDER BY id), '{}')
		FROM queen.retention_history WHERE partition_id = $1`, pid)
	return events
}

// onLeader runs a statement on the leader's session.
func (b *bench) onLeader(sql string) error {
	_, err := b.m.Conn().Exec(b.T.Context(), sql)
	return err
}

// setting reads a parameter of the leader's session.
func (b *bench) setting(name string) (value string) {
	b.T.Helper()
	require.NoError(b.T, b.m.Conn().QueryRow(b.T.Context(), `SELECT current_setting($1)`, name).Scan(&value))
	return value
}

// pushIn pushes a message to a partition of the queue q, in an open transaction.
func pushIn(ctx context.Context, tx pgx.Tx, partition string) error {
	return failure(tx.Exec(ctx, `SELECT queen.log_push_one_v1('q', $1, 1, uuid_send(gen_random_uuid()), -1, 'x')`, partition))
}

// failure drops the result of a call.
func failure[T any](_ T, err error) error { return err }
