package store

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// SQSMove deletes messages from source and stores their copies, which are in the same order, in target (sqs_move_v1). task is nil
// for dead letters. If some messages have changed, it moves nothing and returns their positions, counted from 1.
func (s *Store) SQSMove(ctx context.Context, source, target *SQSQueue, handles []SQSHandle, copies SQSSegments, task *uuid.UUID) (changed []int, err error) {
	err = s.of(source.Tenant).scanOne(ctx, "move SQS messages", `SELECT queen.sqs_move_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`,
		handleArgs(source, handles, target.ID, copies.Partitions, copies.Counts, copies.Hashes, copies.Blobs, task), &changed)
	return changed, err
}

// SQSTask is a move task.
type SQSTask struct {
	ID, Tenant, Step    uuid.UUID
	Source, Destination string // without a destination, each message returns to where it came from
	Rate                *int
	Status, Failure     string
	Moved, ToMove       int64
	StartedAt           time.Time
}

// SQSStartTask starts a move task and returns its id, or nil if the queue has one that is running (sqs_start_task_v1).
func (s *Store) SQSStartTask(ctx context.Context, q *SQSQueue, destination string, rate *int) (id *uuid.UUID, err error) {
	err = s.of(q.Tenant).scanOne(ctx, "start move task", `SELECT queen.sqs_start_task_v1($1, $2, NULLIF($3, ''), $4)`,
		[]any{q.Tenant, q.ID, destination, rate}, &id)
	return id, err
}

// SQSTasks returns the last move tasks of a queue, newest first (sqs_tasks_v1).
func (s *Store) SQSTasks(ctx context.Context, q *SQSQueue) (tasks []SQSTask, err error) {
	err = s.of(q.Tenant).scanOne(ctx, "list move tasks", `SELECT queen.sqs_tasks_v1($1)`, []any{q.ID}, &tasks)
	return tasks, err
}

// SQSCancelTask cancels a task and returns how many messages it has moved, or nil if it is not running (sqs_cancel_task_v1).
func (s *Store) SQSCancelTask(ctx context.Context, tenant, id uuid.UUID) (moved *int64, err error) {
	err = s.of(tenant).confirmed().scanOne(ctx, "cancel move task", `SELECT queen.sqs_cancel_task_v1($1, $2)`, []any{tenant, id}, &moved)
	return moved, err
}

// SQSBeginStep returns a task of any tenant for which the caller must do a step, or nil (sqs_begin_step_v1).
func (s *Store) SQSBeginStep(ctx context.Context) (task *SQSTask, err error) {
	err = s.scanOne(ctx, "begin step of move task", `SELECT queen.sqs_begin_step_v1()`, nil, &task)
	return task, err
}

// SQSEndStep ends a step (sqs_end_step_v1). With more, the next one is due after pause. Otherwise the task fails if it has
// a Failure, and completes unless it must wait for a message.
func (s *Store) SQSEndStep(ctx context.Context, task *SQSTask, more bool, pause time.Duration) error {
	return s.of(task.Tenant).scanOne(ctx, "end step of move task", `SELECT queen.sqs_end_step_v1($1, $2, $3, CASE WHEN $4 THEN $5::BIGINT END, NULLIF($6, ''))`,
		[]any{task.Tenant, task.ID, task.Step, more, pause.Milliseconds(), task.Failure}, nil)
}
