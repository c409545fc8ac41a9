package system

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/tests/compare/internal/probe"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const (
	// The procedures and the plain statements each get callSlices slices, of callsPerSlice calls of each
	// kind. A slice takes milliseconds, so both sides meet the same noise.
	callSlices    = 100
	callsPerSlice = 5
)

// callNames lists the calls that a message passes through, in order.
var callNames = [...]string{"push", "claim", "ack"}

// partition is an old partition, with the offset of the message that is on its way through it.
type partition struct {
	ID     uuid.UUID
	Name   string
	Offset int64
}

// batch holds the partitions of one call, and the id of their lease.
type batch struct {
	partitions []*partition
	worker     string
}

// side is one way to make the calls.
type side struct {
	settings string                                             // of the session, during a slice
	calls    [len(callNames)]func(context.Context, batch) error // each fails unless it served every partition
	used     [len(callNames)]probe.Session
}

// session makes calls on one connection, with the settings of a broker's.
type session struct {
	*queenClient
	pool       *pgdb.DB // opens only one connection, because the calls do not overlap
	pid        int
	blob       []byte
	partitions []partition
	next       int // the partition at which the next batch starts
}

// startCalls opens the session, which bypasses the broker. It needs the schema of the working tree.
func startCalls(ctx context.Context, q *queenClient) (workload.Queue, error) {
	// PostgreSQL reports WAL only for the whole server, so nothing else may write.
	for _, statement := range []string{"ALTER SYSTEM SET autovacuum = off", "SELECT pg_reload_conf()"} {
		if _, err := q.db.Exec(ctx, statement); err != nil {
			return nil, fmt.Errorf("%s: %w", statement, err)
		}
	}
	at := q.db.Config().ConnConfig
	pool, err := pgdb.Open(ctx, pgdb.Config{
		Host: at.Host, Port: int(at.Port), User: at.User, Database: at.Database, PoolSize: 2, StatementTimeout: int(time.Minute.Milliseconds()),
	})
	if err != nil {
		return nil, err
	}
	q.onStop(pool.Close)
	s := &session{queenClient: q, pool: pool}
	if err := q.db.QueryRow(ctx, readBlob).Scan(&s.blob); err != nil {
		return nil, err
	}
	rows, _ := q.db.Query(ctx, `SELECT id, name, last_offset FROM queen.log_partitions ORDER BY length(name), name`) // CollectRows returns the error
	s.partitions, err = pgx.CollectRows(rows, pgx.RowToStructByPos[partition])
	return s, err
}

func (s *session) MeasureCalls(ctx context.Context) ([]workload.Call, error) {
	if err := s.warmUp(ctx); err != nil {
		return nil, fmt.Errorf("warm up: %w", err)
	}
	procedures, plain := s.procedures(), s.plainStatements()
	for range callSlices / 2 {
		for _, side := range []*side{procedures, plain, plain, procedures} {
			if err := s.slice(ctx, side, s.load.Batch); err != nil {
				return nil, err
			}
		}
	}
	messages := float64(callSlices * callsPerSlice * s.load.Batch)
	cost := func(used probe.Session) workload.Cost {
		return workload.Cost{Postgres: float64(used.Time.Microseconds()) / messages, WAL: float64(used.WAL) / messages}
	}
	var calls []workload.Call
	for i, name := range callNames {
		calls = append(calls, workload.Call{Name: name, Procedure: cost(procedures.used[i]), Plain: cost(plain.used[i])})
	}
	return calls, s.check(ctx)
}

// warmUp writes every partition, because the first change of a page after a checkpoint logs all of it.
// It then makes enough calls of the measured size for PostgreSQL to settle on its plans.
func (s *session) warmUp(ctx context.Context) error {
	size := min(s.load.PopBatch, len(s.partitions)/callsPerSlice)
	for range len(s.partitions) / (size * callsPerSlice) {
		if err := s.slice(ctx, s.procedures(), size); err != nil {
			return err
		}
	}
	for _, side := range []*side{s.procedures(), s.plainStatements(), s.procedures(), s.plainStatements()} {
		if err := s.slice(ctx, side, s.load.Batch); err != nil {
			return err
		}
	}
	return nil
}

// slice sends one message through each of the next partitions, and adds the cost to the side.
func (s *session) slice(ctx context.Context, side *side, size int) error {
	batches := make([]batch, callsPerSlice)
	for i := range batches {
		batches[i].worker = uuid.NewString()
		for range size {
			p := &s.partitions[s.next]
			p.Offset++
			batches[i].partitions, s.next = append(batches[i].partitions, p), (s.next+1)%len(s.partitions)
		}
	}
	err := s.pool.Do(ctx, "change the settings", func(ctx context.Context, conn *pgx.Conn) error {
		s.pid = int(conn.PgConn().PID())
		_, err := conn.Exec(ctx, side.settings)
		return err
	})
	if err != nil {
		return err
	}
	before, err := probe.ReadSession(ctx, s.db, s.pid)
	if err != nil {
		return err
	}
	for i, call := range side.calls {
		for _, b := range batches {
			if err := call(ctx, b); err != nil {
				return fmt.Errorf("%s: %w", callNames[i], err)
			}
		}
		after, err := probe.ReadSession(ctx, s.db, s.pid)
		if err != nil {
			return err
		}
		side.used[i].Time += after.Time - before.Time
		side.used[i].WAL += after.WAL - before.WAL
		before = after
	}
	return nil
}

// countFinished uses subqueries, because the statistics are stale and would lead to a join on the offsets.
const countFinished = `SELECT count(*) FROM unnest($1::uuid[], $2::bigint[]) AS u (id, last)
	WHERE (SELECT last_offset = u.last FROM queen.log_partitions WHERE id = u.id)
	  AND (SELECT committed = u.last AND total_consumed = u.last + 1 AND worker_id IS NULL FROM queen.log_consumers WHERE partition_id = u.id)
	  AND (SELECT count(*) = u.last + 1 FROM queen.log_segments WHERE partition_id = u.id)
	  AND (SELECT count(*) = u.last + 1 FROM queen.log_txns WHERE partition_id = u.id)`

// check returns an error unless one session has stored and consumed every message of both sides.
func (s *session) check(ctx context.Context) error {
	if n := s.pool.Stat().Size; n != 1 {
		return fmt.Errorf("the calls used %d sessions", n)
	}
	var all batch
	for i := range s.partitions {
		all.partitions = append(all.partitions, &s.partitions[i])
	}
	ids, offsets := all.columns()
	var finished int
	if err := s.db.QueryRow(ctx, countFinished, ids, offsets).Scan(&finished); err != nil || finished == len(ids) {
		return err
	}
	return fmt.Errorf("only %d of %d partitions have the expected offsets, rows and cursor", finished, len(ids))
}

func (b batch) columns() (ids [][16]byte, offsets []int64) {
	for _, p := range b.partitions {
		ids, offsets = append(ids, p.ID), append(offsets, p.Offset)
	}
	return ids, offsets
}

// newHash returns the hash of a new transaction id.
func newHash() []byte {
	hash := make([]byte, 16)
	rand.Read(hash)
	return hash
}
