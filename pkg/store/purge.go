package store

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// The limits of one step of a purge. They keep its locks to a fraction of a second.
const (
	PurgeStepPartitions = 500
	PurgeStepRows       = 5000 // segments, dead letters or traces
)

// PurgeKind is what a pass of a purge deletes.
type PurgeKind string

// The passes of a purge. Messages come first: once their leases have ended, none of them can become
// a dead letter.
const (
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

	cutoff *time.Time // when the purge began; what is newer stays
	next   string     // the partition at which the next step starts
}

// PurgeStep runs the step that follows last (log_purge_step_v1). Each step commits separately, so a
// later failure does not undo it.
func (s *Store) PurgeStep(ctx context.Context, p Purge, kind PurgeKind, last PurgeStep) (step PurgeStep, err error) {
	err = s.of(p.Tenant).scanOne(ctx, "purge", `SELECT COALESCE(r_missing, ''), r_cutoff, r_next IS NOT NULL, COALESCE(r_next, ''), r_deleted, r_groups
		FROM queen.log_purge_step_v1($1, $2, NULLIF($3, ''), $4, $5, $6, $7, $8, $9)`,
		[]any{p.Tenant, p.Queue, p.Partition, string(kind), p.DryRun, last.cutoff, last.next, PurgeStepPartitions, PurgeStepRows},
		&step.Missing, &step.cutoff, &step.More, &step.next, &step.Deleted, &step.Groups)
	return step, err
}
