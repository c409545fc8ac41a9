package schedules

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of a Firer. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// DueSchedule is a schedule that FireSchedules has locked.
type DueSchedule struct {
	Now            time.Time // the database's time
	Tenant         uuid.UUID
	Queue, Key     string
	Cron, Timezone string // empty for an interval
	EveryMs        int64
	DueAt          time.Time // the earliest instant that has no message yet
	Bytes          int       // size of the payload
	MissingKey     string    // id of the payload's key if the session lacks it
}

// ScheduleFire says what becomes of a due schedule.
type ScheduleFire struct {
	// At is the next instant. With an Error it is the time of the next attempt, and no message is staged.
	At            time.Time
	Error         string
	MessageID     uuid.UUID
	TransactionID string
}

// FireSchedules locks up to limit due schedules, and stages their messages and advances them as plan
// says, in one transaction (log_schedules_lock_due_v1, log_schedules_fire_v1). plan returns results
// for a prefix of the schedules, and the rest stay due. It is not called if none is due, and may be
// called again if the transaction is repeated. A zero now means the database's time.
func (d Database) FireSchedules(ctx context.Context, now time.Time, limit int, plan func(due []DueSchedule) []ScheduleFire) error {
	var at *time.Time
	if !now.IsZero() {
		at = &now
	}
	return sqlcall.ForAll(d.DB).Do(ctx, "fire schedules", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			rows, err := tx.Query(ctx, `SELECT r_now, r_tenant, r_queue, r_key, r_cron, r_timezone, r_every_ms, r_due_at, r_bytes, r_missing_key
				FROM queen.log_schedules_lock_due_v1($1, $2)`, limit, at)
			if err != nil {
				return err
			}
			due, err := pgx.CollectRows(rows, pgx.RowToStructByPos[DueSchedule])
			if err != nil || len(due) == 0 {
				return err
			}
			return d.settleSchedules(ctx, tx, due, plan(due))
		})
	})
}

func (d Database) settleSchedules(ctx context.Context, tx pgx.Tx, due []DueSchedule, fires []ScheduleFire) error {
	var (
		tenants, ids             [][16]byte
		queues, keys, errs, txns []string
		times                    []time.Time
	)
	for i, f := range fires {
		tenants, queues, keys = append(tenants, due[i].Tenant), append(queues, due[i].Queue), append(keys, due[i].Key)
		times, errs, ids, txns = append(times, f.At), append(errs, f.Error), append(ids, f.MessageID), append(txns, f.TransactionID)
	}
	var batch pgx.Batch
	if key := d.DB.Keys().Current(); key != nil {
		var place int
		var payload []byte
		rows, _ := tx.Query(ctx, `SELECT * FROM queen.log_schedules_in_the_clear_v1($1, $2, $3)`, tenants, queues, keys) // ForEachRow returns the error
		if _, err := pgx.ForEachRow(rows, []any{&place, &payload}, func() error {
			batch.Queue(`SELECT queen.log_schedule_seal_v1($1, $2, $3, $4)`, due[place].Tenant, queues[place], keys[place], key.Seal(nil, payload))
			return nil
		}); err != nil {
			return err
		}
	}
	batch.Queue(`SELECT queen.log_schedules_fire_v1($1, $2, $3, $4, $5, $6, $7)`, tenants, queues, keys, times, errs, ids, txns)
	return tx.SendBatch(ctx, &batch).Close()
}
