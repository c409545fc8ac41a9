package retention

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// session is the connection that holds the lock and runs all statements of a pass; see
// Session.
type session interface {
	Close(ctx context.Context)
	Closed() bool
	TryLock(ctx context.Context) (bool, error)
	Unlock(ctx context.Context) error
	RecordLeader(ctx context.Context, replica uuid.UUID) error
	SetLockWait(ctx context.Context, wait time.Duration) error
	OthersAtWork(ctx context.Context) (bool, error)

	Plan(ctx context.Context) (Plan, error)
	RetentionPage(ctx context.Context, q QueuePlan, after, until PartitionKey, limit int) (Page, error)
	TxnsPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error)
	EvictPage(ctx context.Context, q QueuePlan, after PartitionKey, limit int) (Page, error)
	RetentionStep(ctx context.Context, pid uuid.UUID, all, completed *time.Time, rows int) (Step, error)
	TxnsStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error)
	EvictStep(ctx context.Context, pid uuid.UUID, cutoff time.Time, rows int) (Step, error)
	SharedRetentionStep(ctx context.Context, queue uuid.UUID, pids []uuid.UUID, all, completed *time.Time, rows int) (SharedStep, error)
	SharedTxnsStep(ctx context.Context, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error)
	SharedEvictStep(ctx context.Context, queue uuid.UUID, pids []uuid.UUID, cutoff time.Time, rows int) (SharedStep, error)
	NextEviction(ctx context.Context) (*time.Duration, error)
	Forecast(ctx context.Context, pid uuid.UUID, all, completed *time.Time) (Step, error)
	ForecastTxns(ctx context.Context, pid uuid.UUID, cutoff time.Time) (int64, error)
	ForecastCleanup(ctx context.Context, cutoff time.Time, after PartitionKey, rows int) (Cleanup, error)
	ForecastMetrics(ctx context.Context, cutoff time.Time) (int64, error)
	ForecastDeletion(ctx context.Context) (queues, rows int64, err error)
	ForecastTraces(ctx context.Context, cutoff time.Time) (int64, error)

	DeletionStep(ctx context.Context, rows int) (int64, error)
	ErasureStep(ctx context.Context, rows int) (int64, error)
	ExpireTraces(ctx context.Context, cutoff time.Time, rows int) (int64, error)
	CleanupStep(ctx context.Context, cutoff time.Time, after PartitionKey, rows int) (Cleanup, error)
	PurgeMetrics(ctx context.Context, cutoff time.Time, rows int) (int64, error)
	AdjustFillfactor(ctx context.Context) error
	WalkStep(ctx context.Context, after uuid.UUID, limit int, deep bool) (Walk, error)
	ClockDue(ctx context.Context, name string, every time.Duration) (bool, error)
	Position(ctx context.Context, name string) (uuid.UUID, error)
	SetPosition(ctx context.Context, name string, id uuid.UUID) error
}

// opener opens a session.
type opener func(ctx context.Context) (session, error)

// leaderCheck reports whether a replica led the latest pass; see Database.LedLatestCycle.
type leaderCheck func(ctx context.Context, replica uuid.UUID) (bool, error)

func sessions(db Database) opener {
	return func(ctx context.Context) (session, error) {
		m, err := db.Session(ctx)
		if err != nil {
			return nil, err // avoids a non-nil interface that holds a nil pointer
		}
		return m, nil
	}
}

// isTimeout reports whether the server cancelled a statement because of a lock or statement
// timeout. Such a statement has no effect.
func isTimeout(err error) bool { return sqlcall.Locked(err) || timedOut(err) }

// ErrNotLeader reports that the pass was skipped because another replica holds the lock.
var ErrNotLeader = errors.New("another replica holds the retention lock (737001)")

// unlessDiskFull drops the error of a write that deletes nothing, and that can wait until there is space.
func unlessDiskFull(err error) error {
	if pgdb.DiskFull(err) {
		return nil
	}
	return err
}
