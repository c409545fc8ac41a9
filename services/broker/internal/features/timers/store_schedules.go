package timers

import (
	"context"
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// ScheduleRecord is a validated schedule. It has either Cron and Timezone, or EveryMs.
type ScheduleRecord struct {
	Queue, Key, Partition string
	Cron, Timezone        string
	EveryMs               int64
	Paused                bool
	Payload               []byte // JSON
	Sealed                bool   // Payload is an envelope of the session's current key
	Headers               []byte // a JSON object, or nil
	ProducerSub           string // the authenticated caller, or ""
	// Next is the first instant of Cron after From, which is the caller's estimate of the database's time.
	From, Next time.Time
}

// ScheduleStatus is the outcome of PutSchedule.
type ScheduleStatus string

// The outcomes of PutSchedule. With the last two, nothing was written.
const (
	ScheduleCreated  ScheduleStatus = "created"
	ScheduleReplaced ScheduleStatus = "replaced"
	ScheduleAbsent   ScheduleStatus = "absent" // it does not exist and may not be created
	ScheduleStale    ScheduleStatus = "stale"  // the database's time is not between From and Next
)

// SchedulePut is the result of PutSchedule.
type SchedulePut struct {
	Status ScheduleStatus
	Now    time.Time // the database's time
	View   []byte    // the stored schedule as a JSON object, without its payload
}

// PutSchedule replaces a schedule, or creates it if create is set (log_schedule_put_v1).
func (d Database) PutSchedule(ctx context.Context, tenant uuid.UUID, in ScheduleRecord, create bool) (out SchedulePut, err error) {
	const call = `SELECT r_status, r_now, r_view FROM queen.log_schedule_put_v1(
		$1, $2, $3, $4, NULLIF($5, ''), NULLIF($6, ''), NULLIF($7::BIGINT, 0), $8, $9, $10, $11, NULLIF($12, ''), $13, $14, $15)`
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "put schedule", call, []any{
		tenant, in.Queue, in.Key, in.Partition, in.Cron, in.Timezone, in.EveryMs, in.Paused, in.Payload, in.Sealed, in.Headers,
		in.ProducerSub, in.From, in.Next, create,
	}, &out.Status, &out.Now, &out.View)
	return out, err
}

// StoredSchedule is the result of GetSchedule.
type StoredSchedule struct {
	View    []byte // a JSON object without the payload, or nil if there is no such schedule
	Payload []byte
	Sealed  bool // Payload is an envelope
}

// GetSchedule returns one schedule (log_schedule_get_v1).
func (d Database) GetSchedule(ctx context.Context, tenant uuid.UUID, queue, key string) (out StoredSchedule, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "get schedule", `SELECT r_view, r_payload, r_key_id IS NOT NULL FROM queen.log_schedule_get_v1($1, $2, $3)`,
		[]any{tenant, queue, key}, &out.View, &out.Payload, &out.Sealed)
	return out, err
}

// DeleteSchedule deletes a schedule and reports whether it existed (log_schedule_delete_v1).
func (d Database) DeleteSchedule(ctx context.Context, tenant uuid.UUID, queue, key string) (deleted bool, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "delete schedule", `SELECT queen.log_schedule_delete_v1($1, $2, $3)`, []any{tenant, queue, key}, &deleted)
	return deleted, err
}

// ListSchedules returns a page of a queue's schedules whose keys begin with prefix, in key order
// (log_schedules_list_v1).
func (d Database) ListSchedules(ctx context.Context, tenant uuid.UUID, queue, prefix, after string, limit int) (json.RawMessage, error) {
	return sqlcall.For(d.DB, tenant).JSON(ctx, "list schedules", `SELECT queen.log_schedules_list_v1($1, $2, $3, $4, $5)`, tenant, queue, prefix, after, limit)
}

// ScheduleQueues returns a page of the queues that have schedules, with their counts
// (log_schedule_queues_v1).
func (d Database) ScheduleQueues(ctx context.Context, scope sqlcall.Scope, after string, limit int) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "list schedule queues", `SELECT queen.log_schedule_queues_v1($1, $2, $3)`, scope.Tenant, after, limit)
}
