package retention

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/worker/giveway"
)

// Database makes the database calls of retention. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// maintenanceLock is the session advisory lock that elects the retention leader.
const maintenanceLock = 737001

// The timeouts of a leader's session. A leader that is stopped or unreachable appears idle once its
// statement ends, so it loses the lock after at most statementLimit plus idleLimit (invariant
// connection-timeouts).
const (
	leaderIdleLimit      = "10s"
	leaderStatementLimit = 5 * time.Second

	// leaderGrace is how much longer the client's timeout is than the server's.
	leaderGrace = 2 * time.Second
)

// StepLockWait is how long a step waits for its partition's lock before leaving the partition for a
// later cycle.
const StepLockWait = time.Second

// errNotHeld means that the lock was lost or never taken.
var errNotHeld = errors.New("the maintenance lock is not held by this session")

// Session is a dedicated connection on which the retention leader holds its lock and
// runs all its statements. It is not safe for concurrent use.
type Session struct {
	db   *pgdb.DB
	conn *pgx.Conn
}

// Session opens a Session, which the caller closes.
func (d Database) Session(ctx context.Context) (*Session, error) {
	conn, err := d.DB.Session(ctx)
	if err != nil {
		return nil, err
	}
	return &Session{db: d.DB, conn: conn}, nil
}

// Close ends the session and releases its locks.
func (m *Session) Close(ctx context.Context) { _ = m.conn.Close(ctx) }

// Closed reports whether the connection, and therefore its lock, is gone.
func (m *Session) Closed() bool { return m.conn.IsClosed() }

// SetLockWait sets how long later steps wait for a partition lock, in whole milliseconds. TryLock
// resets it to StepLockWait.
func (m *Session) SetLockWait(ctx context.Context, wait time.Duration) error {
	var ignored string
	return m.row(ctx, "limit lock waits", `SELECT set_config('lock_timeout', $1, FALSE)`,
		[]any{strconv.FormatInt(max(1, wait.Milliseconds()), 10)}, &ignored)
}

// OthersAtWork reports whether another session is running a statement in the database. A role that
// cannot see other roles' sessions considers only its own.
func (m *Session) OthersAtWork(ctx context.Context) (busy bool, err error) {
	err = m.row(ctx, "look for others at work", giveway.Query(`a.pid <> pg_backend_pid()`), nil, &busy)
	return busy, err
}

// TryLock takes the leader's lock if it is free. The same statement first sets the session
// timeouts, so that a leader that is stopped right after taking the lock still loses it.
func (m *Session) TryLock(ctx context.Context) (got bool, err error) {
	var ignored string
	const try = `SELECT set_config('idle_session_timeout', $2, FALSE) || set_config('lock_timeout', $3, FALSE)
		|| set_config('statement_timeout', $4, FALSE), pg_try_advisory_lock($1)`
	args := []any{maintenanceLock, leaderIdleLimit, StepLockWait.String(), leaderStatementLimit.String()}
	if err := m.row(ctx, "take the maintenance lock", try, args, &ignored, &got); err != nil || got {
		return got, err
	}
	return false, m.row(ctx, "unlimit the maintenance session", `SELECT set_config('idle_session_timeout', '0', FALSE)`, nil, &ignored)
}

// Unlock releases the lock. The session may stay open and idle until the next cycle.
func (m *Session) Unlock(ctx context.Context) error {
	var held bool
	var ignored string
	err := m.row(ctx, "release the maintenance lock",
		`SELECT set_config('idle_session_timeout', '0', FALSE), pg_advisory_unlock($1)`, []any{maintenanceLock}, &ignored, &held)
	if err == nil && !held {
		err = errNotHeld
	}
	return err
}

// do runs one statement under the session's timeout. The session remains usable after an error for
// which Locked or timedOut is true; any other error may have closed it.
func (m *Session) do(ctx context.Context, name string, fn func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, leaderStatementLimit+leaderGrace)
	defer cancel()
	return m.db.DoOn(ctx, m.conn, name, func(ctx context.Context, _ *pgx.Conn) error { return fn(ctx) })
}

// row runs a statement that returns exactly one row and scans it into dest.
func (m *Session) row(ctx context.Context, name, call string, args []any, dest ...any) error {
	return m.do(ctx, name, func(ctx context.Context) error {
		return m.conn.QueryRow(ctx, call, args...).Scan(dest...)
	})
}

// commitAsync makes the current transaction commit without waiting for the disk. That is safe for
// maintenance, because a step lost in a crash is simply repeated.
const commitAsync = `set_config('synchronous_commit', 'off', TRUE)`

// write is like row for a SELECT with side effects. It commits asynchronously.
func (m *Session) write(ctx context.Context, name, call string, args []any, dest ...any) error {
	return m.row(ctx, name, `SELECT step.* FROM `+commitAsync+`, (`+call+`) AS step`, args, dest...)
}

// DeletionStep removes some rows of a deleted queue and returns their number (deleted_queues_remove_v1).
// The limit does not count the partitions that the step has emptied.
func (m *Session) DeletionStep(ctx context.Context, rows int) (deleted int64, err error) {
	err = m.write(ctx, "deletion step", `SELECT queen.deleted_queues_remove_v1($1)`, []any{rows}, &deleted)
	return deleted, err
}

// ForecastDeletion counts the deleted queues that still have rows, and those rows, apart from staged
// ones (deleted_queues_forecast_v1).
func (m *Session) ForecastDeletion(ctx context.Context) (queues, rows int64, err error) {
	err = m.row(ctx, "deletion forecast", `SELECT r_queues, r_rows FROM queen.deleted_queues_forecast_v1()`, nil, &queues, &rows)
	return queues, rows, err
}

// ExpireTraces deletes up to rows traces from before the cutoff and returns their number
// (traces_expire_v1).
func (m *Session) ExpireTraces(ctx context.Context, cutoff time.Time, rows int) (deleted int64, err error) {
	err = m.write(ctx, "expire traces", `SELECT queen.traces_expire_v1($1, $2)`, []any{cutoff, rows}, &deleted)
	return deleted, err
}

// ForecastTraces counts the traces from before the cutoff (traces_expire_forecast_v1).
func (m *Session) ForecastTraces(ctx context.Context, cutoff time.Time) (rows int64, err error) {
	err = m.row(ctx, "traces forecast", `SELECT queen.traces_expire_forecast_v1($1)`, []any{cutoff}, &rows)
	return rows, err
}

// Forecast returns how much retention would delete from a partition, without locking it
// (log_retention_forecast_v1). Only the counts of the Step are set.
func (m *Session) Forecast(ctx context.Context, pid uuid.UUID, all, completed *time.Time) (s Step, err error) {
	err = m.row(ctx, "forecast", `SELECT r_segments, r_messages, r_bytes FROM queen.log_retention_forecast_v1($1, $2, $3)`,
		[]any{pid, all, completed}, &s.Deleted, &s.Messages, &s.Bytes)
	return s, err
}

// ForecastTxns returns how many sidecar rows a purge would delete from a partition
// (log_txns_forecast_v1).
func (m *Session) ForecastTxns(ctx context.Context, pid uuid.UUID, cutoff time.Time) (rows int64, err error) {
	err = m.row(ctx, "sidecar forecast", `SELECT queen.log_txns_forecast_v1($1, $2)`, []any{pid, cutoff}, &rows)
	return rows, err
}

// ForecastCleanup examines the same partitions as CleanupStep and returns how many it would delete
// (log_cleanup_page_v1).
func (m *Session) ForecastCleanup(ctx context.Context, cutoff time.Time, after PartitionKey, rows int) (Cleanup, error) {
	var c Cleanup
	var at *time.Time
	var id *uuid.UUID
	err := m.row(ctx, "cleanup forecast", `SELECT cardinality(r_dead), r_examined, r_last_at, r_last_id
		FROM queen.log_cleanup_page_v1($1, $2, $3, $4)`,
		[]any{cutoff, after.At, after.ID, rows}, &c.Deleted, &c.Examined, &at, &id)
	if err != nil {
		return Cleanup{}, err
	}
	c.Last, c.Done = keyOf(at, id), c.Examined < rows
	return c, nil
}

// ForecastMetrics returns how many rows PurgeMetrics would delete without a limit
// (metrics_purge_forecast_v1).
func (m *Session) ForecastMetrics(ctx context.Context, cutoff time.Time) (rows int64, err error) {
	err = m.row(ctx, "metrics forecast", `SELECT queen.metrics_purge_forecast_v1($1)`, []any{cutoff}, &rows)
	return rows, err
}

// leaderKey is the system_state key that names the replica that led the latest retention cycle.
const leaderKey = "maintenance_leader"

// RecordLeader stores that replica leads the current cycle. It changes no row if the same replica
// led the previous one.
func (m *Session) RecordLeader(ctx context.Context, replica uuid.UUID) error {
	return m.do(ctx, "record the leader", func(ctx context.Context) error {
		// WHERE NOT EXISTS avoids the row lock that ON CONFLICT takes even if it updates nothing.
		_, err := m.conn.Exec(ctx, `INSERT INTO queen.system_state (key, value) SELECT $1::TEXT, to_jsonb($2::TEXT)
			WHERE NOT EXISTS (SELECT FROM queen.system_state WHERE key = $1 AND value = to_jsonb($2::TEXT))
			ON CONFLICT (key) DO UPDATE SET value = excluded.value, updated_at = now() RETURNING `+commitAsync, leaderKey, replica.String())
		return err
	})
}

// LedLatestCycle reports whether replica is the one that RecordLeader stored last.
func (d Database) LedLatestCycle(ctx context.Context, replica uuid.UUID) (led bool, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read the leader", `SELECT EXISTS (SELECT FROM queen.system_state WHERE key = $1 AND value = to_jsonb($2::TEXT))`,
		[]any{leaderKey, replica.String()}, &led)
	return led, err
}
