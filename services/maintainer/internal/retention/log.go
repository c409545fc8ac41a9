package retention

import (
	"context"
	"errors"
	"log/slog"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/logging"
)

// passLog writes the log lines of the passes.
type passLog struct {
	log    *slog.Logger
	errors logging.Quiet
	// evicted sums the eviction-only runs since the last pass. They can happen every second, so
	// they are logged with the next pass.
	evicted Phase
	queues  map[uuid.UUID]struct{} // queues processed since the last line
}

func newPassLog(log *slog.Logger) *passLog {
	return &passLog{log: log, queues: map[uuid.UUID]struct{}{}, errors: logging.Quiet{Every: ErrorLogInterval}}
}

// pass logs one pass, at info level if it deleted something and at debug level otherwise.
func (j *passLog) pass(ctx context.Context, r Report, err error) {
	if errors.Is(err, ErrNotLeader) {
		j.log.DebugContext(ctx, "cycle skipped, another replica leads")
		return
	}
	j.failed(ctx, err)
	evicted := r.Phase(PhaseEviction)
	evicted.add(j.evicted)
	level := slog.LevelDebug
	if r.Deleted() || evicted.deleted() {
		level = slog.LevelInfo
	} else if err != nil {
		return // failed has already handled the error
	}
	j.note(r)
	queues := len(j.queues)
	j.evicted, j.queues = Phase{}, map[uuid.UUID]struct{}{}
	retention, txns := r.Phase(PhaseRetention), r.Phase(PhaseTxns)
	var timedOut int64
	for _, p := range r.Phases {
		timedOut += p.TimedOut
	}
	j.log.LogAttrs(ctx, level, "swept",
		slog.Int(logging.KeyQueues, queues),
		slog.Int64(logging.KeySegmentsDeleted, retention.Segments),
		slog.Int64(logging.KeyTxnsPurged, txns.Rows),
		slog.Int64(logging.KeyMaxWaitEvicted, evicted.Segments),
		slog.Int64(logging.KeyPartitionsDeleted, r.Phase(PhaseCleanup).Rows),
		slog.Int64(logging.KeyMetricsPurged, r.Phase(PhaseMetrics).Rows),
		slog.Int64(logging.KeyDue, retention.Partitions+txns.Partitions+evicted.Partitions),
		slog.Int64(logging.KeyBackedOff, retention.Unconsumed),
		slog.Int64(logging.KeyTimedOut, timedOut),
		slog.Int64(logging.KeyElapsedMs, r.Elapsed.Milliseconds()))
	if n := r.Phase(PhaseDeletion).Rows; n > 0 {
		j.log.InfoContext(ctx, "removed rows of deleted queues", slog.Int64(logging.KeyCount, n))
	}
	if n := r.Phase(PhaseTraces).Rows; n > 0 {
		j.log.InfoContext(ctx, "deleted old traces", slog.Int64(logging.KeyCount, n))
	}
	if n := r.Phase(PhaseRescan).Rows; n > 0 {
		j.log.WarnContext(ctx, "watermarks of partitions were wrong and have been repaired", slog.Int64(logging.KeyCount, n))
	}
}

// evictionRun logs the error of an eviction-only run and keeps its counts for the next pass's
// line.
func (j *passLog) evictionRun(ctx context.Context, r Report, err error) {
	j.evicted.add(r.Phase(PhaseEviction))
	j.note(r)
	if !errors.Is(err, ErrNotLeader) {
		j.failed(ctx, err)
	}
}

// note remembers which queues were worked on.
func (j *passLog) note(r Report) {
	for _, q := range r.Queues {
		j.queues[q.ID] = struct{}{}
	}
}

func (j *passLog) failed(ctx context.Context, err error) {
	if err == nil || ctx.Err() != nil { // stopping is no failure
		return
	}
	if left, ok := j.errors.Speak(); ok {
		j.log.ErrorContext(ctx, "retention cycle failed and will be tried again", slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
}
