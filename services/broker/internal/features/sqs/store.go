package sqs

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database calls the procedures for SQS queues.
type Database struct{ DB *pgdb.DB }

func (s *Service) database() Database { return Database{s.DB.DB} }

// QueueChanged reports whether a call did nothing because its StoredQueue is out of date or gone.
func QueueChanged(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "QQ001"
}

// StoredQueue is one revision of a queue of the SQS API.
type StoredQueue struct {
	ID, Tenant, Revision uuid.UUID
	Name                 string
	FIFO                 bool
	// Adopting is true while the queue needs calls of SQSAdoptStep. Clients must not use it yet.
	Adopting          bool
	Attributes, Tags  map[string]string
	Created, Modified int64 // Unix time
}

// SQSQueue returns a queue, or nil (sqs_queue_v1).
func (d Database) SQSQueue(ctx context.Context, tenant uuid.UUID, name string) (q *StoredQueue, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "read SQS queue", `SELECT queen.sqs_queue_v1($1, $2)`, []any{tenant, name}, &q)
	return q, err
}

// SQSQueues returns up to limit names that have a prefix and follow after, in order (sqs_list_v1). Unless target is
// empty, it lists only the queues that have it as their dead-letter queue.
func (d Database) SQSQueues(ctx context.Context, scope sqlcall.Scope, prefix, target, after string, limit int) (names []string, err error) {
	err = sqlcall.Within(d.DB, scope).Row(ctx, "list SQS queues", `SELECT queen.sqs_list_v1($1, $2, NULLIF($3, ''), $4, $5)`,
		[]any{scope.Tenant, prefix, target, after, limit}, &names)
	return names, err
}

// Rules holds what SQL applies of the attributes of a queue.
type Rules struct {
	DelaySeconds    int
	DeadLetterQueue string // empty for none
	MaxReceives     int
	// Options are merged into the queue's options, on top of Defaults if no native queue of that name exists.
	Options, Defaults map[string]any
}

// SQSPutQueue replaces the revision of q or, if that is zero, creates the queue (sqs_put_queue_v1). No map may be nil.
func (d Database) SQSPutQueue(ctx context.Context, q *StoredQueue, r Rules) error {
	const call = `SELECT queen.sqs_put_queue_v1($1, $2, $3, $4, $5, $6, $7, NULLIF($8, ''), NULLIF($9, 0), $10, $11)`
	return sqlcall.For(d.DB, q.Tenant).Confirmed().Row(ctx, "put SQS queue", call, []any{
		q.Tenant, q.Name, uuid.NullUUID{UUID: q.Revision, Valid: q.Revision != uuid.Nil}, q.FIFO, q.Attributes, q.Tags,
		r.DelaySeconds, r.DeadLetterQueue, r.MaxReceives, r.Options, r.Defaults,
	}, nil)
}

// SQSAdoptStep does the next step of adopting a native queue, if one is left (sqs_adopt_step_v1). It always waits
// for the synchronous standbys.
func (d Database) SQSAdoptStep(ctx context.Context, tenant uuid.UUID, name string) (more bool, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "adopt queue", `SELECT queen.sqs_adopt_step_v1($1, $2)`, []any{tenant, name}, &more)
	return more, err
}

// SQSCounts counts the open messages of a queue (sqs_counts_v1).
func (d Database) SQSCounts(ctx context.Context, q *StoredQueue) (visible, inFlight, delayed int64, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "count SQS messages", `SELECT * FROM queen.sqs_counts_v1($1)`, []any{q.ID}, &visible, &inFlight, &delayed)
	return visible, inFlight, delayed, err
}

// SQSInFlight counts only the messages in flight, which does not depend on the backlog (sqs_in_flight_v1).
func (d Database) SQSInFlight(ctx context.Context, q *StoredQueue) (n int, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "count SQS messages in flight", `SELECT queen.sqs_in_flight_v1($1)`, []any{q.ID}, &n)
	return n, err
}

// Segments holds one segment for each of some distinct partitions.
type Segments struct {
	Partitions    []string
	Counts        []int32
	Hashes, Blobs [][]byte
}

// SendCall holds segments, and further data on each of their messages.
type SendCall struct {
	Segments
	// Delays is nil if all messages have the delay of the queue, and so is the element of one that has.
	Delays []*int
	// Keys and IDs are the distinct deduplication keys and the ids of the messages of a FIFO queue.
	Keys, IDs []uuid.UUID
}

// SendResult identifies a message of a FIFO queue.
type SendResult struct {
	ID       uuid.UUID
	Sequence int64
}

// SQSSend stores messages (sqs_send_v1), and returns one result for each if the queue is a FIFO queue. If some are
// duplicates, stored is false, their results are the originals, and the other results are zero. The call
// fails with ErrLocked instead of waiting long.
func (d Database) SQSSend(ctx context.Context, q *StoredQueue, in SendCall) (results []SendResult, stored bool, err error) {
	var (
		originals []pgtype.UUID
		sequences []pgtype.Int8
	)
	err = sqlcall.For(d.DB, q.Tenant).ConfirmedIf(func() bool { return originals != nil }).Row(ctx, "send SQS messages",
		`SELECT * FROM queen.sqs_send_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`,
		[]any{q.Tenant, q.ID, q.Revision, in.Partitions, in.Counts, in.Hashes, in.Blobs, in.Delays, in.Keys, in.IDs},
		&originals, &sequences)
	if err != nil {
		return nil, false, sqlcall.MarkLocked(err)
	}
	for i, sequence := range sequences {
		if results = append(results, SendResult{in.IDs[i], sequence.Int64}); originals != nil {
			results[i].ID = originals[i].Bytes
		}
	}
	return results, originals == nil, nil
}

// SQSExpireDedup deletes up to limit expired deduplication ids of all tenants (sqs_expire_dedup_v1).
func (d Database) SQSExpireDedup(ctx context.Context, limit int) (deleted int, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "expire SQS deduplication ids", `SELECT queen.sqs_expire_dedup_v1($1)`, []any{limit}, &deleted)
	return deleted, err
}

// SQSMove deletes messages from source and stores their copies, which are in the same order, in target (sqs_move_v1). task is nil
// for dead letters. If some messages have changed, it moves nothing and returns their positions, counted from 1.
func (d Database) SQSMove(ctx context.Context, source, target *StoredQueue, handles []Handle, copies Segments, task *uuid.UUID) (changed []int, err error) {
	err = sqlcall.For(d.DB, source.Tenant).Row(ctx, "move SQS messages", `SELECT queen.sqs_move_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12)`,
		handleArgs(source, handles, target.ID, copies.Partitions, copies.Counts, copies.Hashes, copies.Blobs, task), &changed)
	return changed, err
}

// StoredTask is a move task.
type StoredTask struct {
	ID, Tenant, Step    uuid.UUID
	Source, Destination string // without a destination, each message returns to where it came from
	Rate                *int
	Status, Failure     string
	Moved, ToMove       int64
	StartedAt           time.Time
}

// SQSStartTask starts a move task and returns its id, or nil if the queue has one that is running (sqs_start_task_v1).
func (d Database) SQSStartTask(ctx context.Context, q *StoredQueue, destination string, rate *int) (id *uuid.UUID, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "start move task", `SELECT queen.sqs_start_task_v1($1, $2, NULLIF($3, ''), $4)`,
		[]any{q.Tenant, q.ID, destination, rate}, &id)
	return id, err
}

// SQSTasks returns the last move tasks of a queue, newest first (sqs_tasks_v1).
func (d Database) SQSTasks(ctx context.Context, q *StoredQueue) (tasks []StoredTask, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "list move tasks", `SELECT queen.sqs_tasks_v1($1)`, []any{q.ID}, &tasks)
	return tasks, err
}

// SQSCancelTask cancels a task and returns how many messages it has moved, or nil if it is not running (sqs_cancel_task_v1).
func (d Database) SQSCancelTask(ctx context.Context, tenant, id uuid.UUID) (moved *int64, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "cancel move task", `SELECT queen.sqs_cancel_task_v1($1, $2)`, []any{tenant, id}, &moved)
	return moved, err
}

// SQSBeginStep returns a task of any tenant for which the caller must do a step, or nil (sqs_begin_step_v1).
func (d Database) SQSBeginStep(ctx context.Context) (task *StoredTask, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "begin step of move task", `SELECT queen.sqs_begin_step_v1()`, nil, &task)
	return task, err
}

// SQSEndStep ends a step (sqs_end_step_v1). With more, the next one is due after pause. Otherwise the task fails if it has
// a Failure, and completes unless it must wait for a message.
func (d Database) SQSEndStep(ctx context.Context, task *StoredTask, more bool, pause time.Duration) error {
	return sqlcall.For(d.DB, task.Tenant).Row(ctx, "end step of move task", `SELECT queen.sqs_end_step_v1($1, $2, $3, CASE WHEN $4 THEN $5::BIGINT END, NULLIF($6, ''))`,
		[]any{task.Tenant, task.ID, task.Step, more, pause.Milliseconds(), task.Failure}, nil)
}
