package store

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// The limits of one step of a purge. They keep its locks to a fraction of a second.
const (
	PurgeStepPartitions = 500
	PurgeStepRows       = 5000 // staged messages, segments, dead letters or traces
)

const codeDiskFull = "53100"

// PurgeKind is what a pass of a purge deletes.
type PurgeKind string

// The passes of a purge, in their order. It is the order in which a message moves on, so one that
// moves during the purge is found by a later pass.
const (
	PurgeDelayed     PurgeKind = "delayed"
	PurgeStaged      PurgeKind = "staged"
	PurgeMessages    PurgeKind = "messages"
	PurgeDeadLetters PurgeKind = "deadLetters"
	PurgeTraces      PurgeKind = "traces"
)

// Purge names the queue or partition to purge.
type Purge struct {
	Tenant    uuid.UUID
	Queue     string
	Partition string // "" for all
	DryRun    bool   // only count
}

// PurgeStep is the result of one step of a purge. The zero value starts a purge, and the last step of
// one pass starts the next.
type PurgeStep struct {
	Missing string   // "queue" or "partition" if there is no such object
	Deleted int64    // by this step
	Groups  []string // in which this step ended a lease, a wait or a halt
	More    bool     // the pass needs another step

	cutoff *time.Time // what is newer stays
	next   string     // the partition at which the next step starts
	singly bool       // the disk is full, so each step takes one partition
	// The key of the last row that a step over a staging table examined.
	deliverAt pgtype.Timestamptz
	shard     *int16
	id        *int64
}

// PurgeStep runs the step that follows last (log_purge_step_v1). Each step commits separately, so a
// later failure does not undo it.
func (s *Store) PurgeStep(ctx context.Context, p Purge, kind PurgeKind, last PurgeStep) (step PurgeStep, err error) {
	if kind == PurgeDelayed || kind == PurgeStaged {
		return s.purgeStagingStep(ctx, p, kind, last)
	}
	partitions := PurgeStepPartitions
	if step.singly = last.singly && last.More; step.singly {
		partitions = 1
	}
	err = sqlcall.For(s.db, p.Tenant).Operation(ctx, "purge", `SELECT COALESCE(r_missing, ''), r_cutoff, r_next IS NOT NULL, COALESCE(r_next, ''), r_deleted, r_groups
		FROM queen.log_purge_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8, $9)`,
		[]any{p.Tenant, p.Queue, p.Partition, string(kind), p.DryRun, last.cutoff, last.next, partitions, PurgeStepRows},
		&step.Missing, &step.cutoff, &step.More, &step.next, &step.Deleted, &step.Groups)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == codeDiskFull && !step.singly {
		last.singly, last.More = true, true
		return s.PurgeStep(ctx, p, kind, last)
	}
	return step, err
}

// purgeStagingStep is PurgeStep for a staging table (log_purge_delayed_step_v1,
// log_purge_staged_step_v1). The pass that follows takes a new cutoff, which includes the messages
// that a sweeper has moved on in the meantime.
func (s *Store) purgeStagingStep(ctx context.Context, p Purge, kind PurgeKind, last PurgeStep) (step PurgeStep, err error) {
	call, from, next := `SELECT * FROM queen.log_purge_staged_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8)`, any(last.shard), any(&step.shard)
	if kind == PurgeDelayed {
		call, from, next = `SELECT * FROM queen.log_purge_delayed_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8)`, last.deliverAt, &step.deliverAt
	}
	err = sqlcall.For(s.db, p.Tenant).Confirmed().Row(ctx, "purge staged messages", call,
		[]any{p.Tenant, p.Queue, p.Partition, p.DryRun, last.cutoff, from, last.id, PurgeStepRows}, &step.cutoff, next, &step.id, &step.Deleted)
	if step.More = step.id != nil; !step.More {
		step.cutoff = nil
	}
	return step, err
}
