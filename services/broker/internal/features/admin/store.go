package admin

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Database calls the procedures for queues, groups and dead letters.
type Database struct{ DB *pgdb.DB }

func (s *Heads) database() Database { return Database{s.DB.DB} }

// deleteTimerRows is how many timers of a queue one transaction deletes.
const deleteTimerRows = 5000

// Configure writes the options of a queue, creating it if needed (configure_queue_v3). options is a
// JSON object, and merge keeps the options that it omits. An option that only a newer build declares is
// always kept. If the result has the key "invalid", nothing was written. The "_merge" key is always set
// here, so that a client cannot supply it.
func (d Database) Configure(ctx context.Context, tenant uuid.UUID, queue string, options json.RawMessage, merge bool) (json.RawMessage, error) {
	if len(options) == 0 {
		options = json.RawMessage("{}")
	}
	var known []string
	for _, option := range wire.QueueOptions() {
		known = append(known, option.Name)
	}
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "configure",
		`SELECT queen.configure_queue_v3($1, $2::JSONB || jsonb_build_object('_merge', $3::BOOLEAN), $4, $5)`,
		queue, string(options), merge, tenant, known)
}

// DeleteQueue deletes a queue and all its data (delete_queue_v1), and names the groups that still poll it
// (consumer_polling_groups_v1). Many timers take several transactions (delete_queue_timers_v1), so after an error
// the queue may be left with only some of them.
func (d Database) DeleteQueue(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	for deleted := deleteTimerRows; deleted == deleteTimerRows; {
		err := sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "delete timers", `SELECT queen.delete_queue_timers_v1($1, $2, $3)`, []any{queue, tenant, deleteTimerRows}, &deleted)
		if err != nil {
			return nil, err
		}
	}
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "delete queue", `SELECT queen.delete_queue_v1($1, $2) || queen.consumer_polling_groups_v1($1, $2)`, queue, tenant)
}

// EndEncryption switches a queue's encryptionEnabled off (queue_end_encryption_v1). For an unknown queue the result is
// an object with the key "error".
func (d Database) EndEncryption(ctx context.Context, tenant uuid.UUID, queue string) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).Confirmed().JSON(ctx, "end encryption", `SELECT queen.queue_end_encryption_v1($1, $2)`, queue, tenant)
}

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

// PurgeTarget names the queue or partition to purge.
type PurgeTarget struct {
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
func (d Database) PurgeStep(ctx context.Context, p PurgeTarget, kind PurgeKind, last PurgeStep) (step PurgeStep, err error) {
	if kind == PurgeDelayed || kind == PurgeStaged {
		return d.purgeStagingStep(ctx, p, kind, last)
	}
	partitions := PurgeStepPartitions
	if step.singly = last.singly && last.More; step.singly {
		partitions = 1
	}
	err = sqlcall.For(d.DB, p.Tenant).Confirmed().Row(ctx, "purge", `SELECT COALESCE(r_missing, ''), r_cutoff, r_next IS NOT NULL, COALESCE(r_next, ''), r_deleted, r_groups
		FROM queen.log_purge_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8, $9)`,
		[]any{p.Tenant, p.Queue, p.Partition, string(kind), p.DryRun, last.cutoff, last.next, partitions, PurgeStepRows},
		&step.Missing, &step.cutoff, &step.More, &step.next, &step.Deleted, &step.Groups)
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == codeDiskFull && !step.singly {
		last.singly, last.More = true, true
		return d.PurgeStep(ctx, p, kind, last)
	}
	return step, err
}

// purgeStagingStep is PurgeStep for a staging table (log_purge_delayed_step_v1,
// log_purge_staged_step_v1). The pass that follows takes a new cutoff, which includes the messages
// that a sweeper has moved on in the meantime.
func (d Database) purgeStagingStep(ctx context.Context, p PurgeTarget, kind PurgeKind, last PurgeStep) (step PurgeStep, err error) {
	call, from, next := `SELECT * FROM queen.log_purge_staged_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8)`, any(last.shard), any(&step.shard)
	if kind == PurgeDelayed {
		call, from, next = `SELECT * FROM queen.log_purge_delayed_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8)`, last.deliverAt, &step.deliverAt
	}
	err = sqlcall.For(d.DB, p.Tenant).Confirmed().Row(ctx, "purge staged messages", call,
		[]any{p.Tenant, p.Queue, p.Partition, p.DryRun, last.cutoff, from, last.id, PurgeStepRows}, &step.cutoff, next, &step.id, &step.Deleted)
	if step.More = step.id != nil; !step.More {
		step.cutoff = nil
	}
	return step, err
}
