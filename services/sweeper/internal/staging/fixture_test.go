package staging

import (
	"bytes"
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// timeout bounds every wait for a condition.
const timeout = 30 * time.Second

// fixture is a database and an application's session in it.
type fixture struct {
	t         *testing.T
	cfg       pgdb.Config
	db        *pgdb.DB
	conn      *pgx.Conn
	keys      *envelope.Keyring // those of the next mover, and of reading
	announced atomic.Int64
}

func setup(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	f := &fixture{t: t, cfg: pgtest.NewConfig(t)}
	f.db = f.open()
	f.conn = f.session()
	return f
}

func (f *fixture) open() *pgdb.DB {
	f.t.Helper()
	cfg := f.cfg
	cfg.Keys = f.keys
	db, err := pgdb.Open(f.t.Context(), cfg)
	require.NoError(f.t, err)
	f.t.Cleanup(db.Close)
	return db
}

func (f *fixture) session() *pgx.Conn {
	f.t.Helper()
	conn, err := f.db.Session(f.t.Context())
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(f.t.Context())) })
	return conn
}

// begin runs statements in a transaction of another session, and returns the function that commits it.
func (f *fixture) begin(sql string) (commit func()) {
	f.t.Helper()
	conn := f.session()
	_, err := conn.Exec(f.t.Context(), `SET idle_in_transaction_session_timeout = 0; BEGIN; `+sql)
	require.NoError(f.t, err)
	return func() {
		_, err := conn.Exec(f.t.Context(), `COMMIT`)
		require.NoError(f.t, err)
	}
}

func (f *fixture) exec(sql string, args ...any) {
	f.t.Helper()
	_, err := f.conn.Exec(f.t.Context(), sql, args...)
	require.NoError(f.t, err)
}

func value[T any](f *fixture, sql string, args ...any) (v T) {
	f.t.Helper()
	require.NoError(f.t, f.conn.QueryRow(f.t.Context(), sql, args...).Scan(&v))
	return v
}

func (f *fixture) staged() int { return value[int](f, `SELECT count(*) FROM queen.log_staged`) }

// configure creates a queue if needed and sets columns of it.
func (f *fixture) configure(queue, assignments string) {
	f.t.Helper()
	f.exec(`SELECT queen.log_provision_v1(ARRAY[$1::UUID], ARRAY[$2], ARRAY['Default'])`, store.DefaultTenant(), queue)
	f.exec(`UPDATE queen.queues SET `+assignments+` WHERE name = $1`, queue)
}

// neighbour returns another partition of a queue that shares the shard of the given one.
func (f *fixture) neighbour(queue, partition string) string {
	return value[string](f, `SELECT 'n' || g FROM generate_series(1, 5000) AS g
		WHERE queen.log_staged_shard_v1($1, 'n' || g) = queen.log_staged_shard_v1($1, $2) LIMIT 1`, queue, partition)
}

// mover returns a Mover with a pool of its own, and without schedules.
func (f *fixture) mover() *Mover {
	f.t.Helper()
	packer, err := segment.NewPacker(segment.DefaultLevel)
	require.NoError(f.t, err)
	var cfg Config
	require.NoError(f.t, config.Load(&cfg))
	m, err := New(cfg, Deps{
		Phases: phases.New(noop.Meter{}),
		DB:     f.open(), Packer: packer, Keys: f.keys, FireDue: func(context.Context) (int, int, error) { return 0, 0, nil },
		Announce: func(_ uuid.UUID, _, _ string, count int) { f.announced.Add(int64(count)) },
		Log:      logtest.New(f.t), Meter: noop.Meter{},
	})
	require.NoError(f.t, err)
	return m
}

func (f *fixture) once(m *Mover) Report {
	f.t.Helper()
	r, err := m.Once(f.t.Context())
	require.NoError(f.t, err)
	return r
}

// until sweeps until the given number of rows is left, and returns the sum of the reports.
func (f *fixture) until(m *Mover, left int) (sum Report) {
	f.t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		require.NoError(f.t, m.pass(f.t.Context(), &sum).err)
		if f.staged() == left {
			return sum
		}
		require.True(f.t, time.Now().Before(deadline), "%d rows are left", f.staged())
	}
}

// frames returns the messages of a partition, decrypted, and whether any was stored encrypted.
func (f *fixture) frames(queue, partition string) (all []segment.Frame, sealed bool) {
	f.t.Helper()
	reader, err := segment.NewReader(segment.MaxDecodedBytes)
	require.NoError(f.t, err)
	const inOrder = ` ORDER BY s.base_offset) FROM queen.log_segments AS s
		JOIN queen.log_partitions AS p ON p.id = s.partition_id JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE q.name = $1 AND p.name = $2`
	blobs := value[[][]byte](f, `SELECT array_agg(s.blob`+inOrder, queue, partition)
	counts := value[[]int](f, `SELECT array_agg(s.end_offset - s.base_offset + 1`+inOrder, queue, partition)
	for i, blob := range blobs {
		require.NoError(f.t, reader.Unpack(blob, 0, counts[i], func(_ int, frame segment.Frame) error {
			sealed = sealed || frame.Sealed
			err := frame.Open(f.keys, new([]byte))
			frame.TransactionID, frame.Payload, frame.Headers = strings.Clone(frame.TransactionID), bytes.Clone(frame.Payload), bytes.Clone(frame.Headers)
			all = append(all, frame)
			return err
		}))
	}
	return all, sealed
}

// payloads returns the payloads of a partition, separated by blanks.
func (f *fixture) payloads(queue, partition string) string {
	f.t.Helper()
	frames, _ := f.frames(queue, partition)
	texts := make([]string, len(frames))
	for i := range frames {
		texts[i] = string(frames[i].Payload)
	}
	return strings.Join(texts, " ")
}

func key(t *testing.T, digit string) *envelope.Key {
	t.Helper()
	k, err := envelope.ParseKey(strings.Repeat(digit, 64))
	require.NoError(t, err)
	return k
}
