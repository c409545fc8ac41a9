package store

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
)

// SQSGroup is the consumer group that stands for the SQS consumers of a queue.
const SQSGroup = "__sqs__"

// SQSQueueChanged reports whether a call did nothing because its SQSQueue is out of date or gone.
func SQSQueueChanged(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "QQ001"
}

// SQSQueue is one revision of a queue of the SQS API.
type SQSQueue struct {
	ID, Tenant, Revision uuid.UUID
	Name                 string
	FIFO                 bool
	// Adopting is true while the queue needs calls of SQSAdoptStep. Clients must not use it yet.
	Adopting          bool
	Attributes, Tags  map[string]string
	Created, Modified int64 // Unix time
}

// SQSQueue returns a queue, or nil (sqs_queue_v1).
func (s *Store) SQSQueue(ctx context.Context, tenant uuid.UUID, name string) (q *SQSQueue, err error) {
	err = s.of(tenant).scanOne(ctx, "read SQS queue", `SELECT queen.sqs_queue_v1($1, $2)`, []any{tenant, name}, &q)
	return q, err
}

// SQSQueues returns up to limit names that have a prefix and follow after, in order (sqs_list_v1). Unless target is
// empty, it lists only the queues that have it as their dead-letter queue.
func (s *Store) SQSQueues(ctx context.Context, tenant uuid.UUID, prefix, target, after string, limit int) (names []string, err error) {
	err = s.of(tenant).scanOne(ctx, "list SQS queues", `SELECT queen.sqs_list_v1($1, $2, NULLIF($3, ''), $4, $5)`,
		[]any{tenant, prefix, target, after, limit}, &names)
	return names, err
}

// SQSRules holds what SQL applies of the attributes of a queue.
type SQSRules struct {
	DelaySeconds    int
	DeadLetterQueue string // empty for none
	MaxReceives     int
	// Options are merged into the queue's options, on top of Defaults if no native queue of that name exists.
	Options, Defaults map[string]any
}

// SQSPutQueue replaces the revision of q or, if that is zero, creates the queue (sqs_put_queue_v1). No map may be nil.
func (s *Store) SQSPutQueue(ctx context.Context, q *SQSQueue, r SQSRules) error {
	const call = `SELECT queen.sqs_put_queue_v1($1, $2, $3, $4, $5, $6, $7, NULLIF($8, ''), NULLIF($9, 0), $10, $11)`
	return s.of(q.Tenant).scanOperation(ctx, "put SQS queue", call, []any{
		q.Tenant, q.Name, uuid.NullUUID{UUID: q.Revision, Valid: q.Revision != uuid.Nil}, q.FIFO, q.Attributes, q.Tags,
		r.DelaySeconds, r.DeadLetterQueue, r.MaxReceives, r.Options, r.Defaults,
	}, nil)
}

// SQSAdoptStep does the next step of adopting a native queue, if one is left (sqs_adopt_step_v1). It always waits
// for the synchronous standbys.
func (s *Store) SQSAdoptStep(ctx context.Context, tenant uuid.UUID, name string) (more bool, err error) {
	err = s.of(tenant).scanOperation(ctx, "adopt queue", `SELECT queen.sqs_adopt_step_v1($1, $2)`, []any{tenant, name}, &more)
	return more, err
}

// SQSCounts counts the open messages of a queue (sqs_counts_v1).
func (s *Store) SQSCounts(ctx context.Context, q *SQSQueue) (visible, inFlight, delayed int64, err error) {
	err = s.of(q.Tenant).scanOne(ctx, "count SQS messages", `SELECT * FROM queen.sqs_counts_v1($1)`, []any{q.ID}, &visible, &inFlight, &delayed)
	return visible, inFlight, delayed, err
}

// SQSInFlight counts only the messages in flight, which does not depend on the backlog (sqs_in_flight_v1).
func (s *Store) SQSInFlight(ctx context.Context, q *SQSQueue) (n int, err error) {
	err = s.of(q.Tenant).scanOne(ctx, "count SQS messages in flight", `SELECT queen.sqs_in_flight_v1($1)`, []any{q.ID}, &n)
	return n, err
}
