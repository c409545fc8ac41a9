package staging

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Database makes the database calls of a Mover. It is safe for concurrent use.
type Database struct{ DB *pgdb.DB }

// StagedWork describes what waits for a sweeper outside the log.
type StagedWork struct {
	Shards []int16 // those with rows that are ready, ascending
	// Delayed and Schedule are the times until the next delayed row and the next schedule are due.
	// They are negative if that is overdue, and nil if there is none.
	Delayed, Schedule *time.Duration
}

// StagedProbe looks for staged rows and due schedules (log_staged_probe_v1).
func (d Database) StagedProbe(ctx context.Context) (w StagedWork, err error) {
	var delayed, schedule *int64
	err = sqlcall.ForAll(d.DB).Row(ctx, "probe staged messages", `SELECT r_shards, r_delayed_ms, r_schedule_ms FROM queen.log_staged_probe_v1()`, nil,
		&w.Shards, &delayed, &schedule)
	if delayed != nil {
		w.Delayed = new(time.Duration(*delayed) * time.Millisecond)
	}
	if schedule != nil {
		w.Schedule = new(time.Duration(*schedule) * time.Millisecond)
	}
	return w, err
}

// StagedRef identifies a staged row.
type StagedRef struct {
	Shard int16
	ID    int64
	place pgtype.TID
}

// StagedRow is a message that waits to be moved into the log.
type StagedRow struct {
	StagedRef
	Tenant           uuid.UUID
	Queue, Partition string
	MessageID        uuid.UUID
	Txn              string // "" if the sender gave none
	Payload          []byte
	Headers          []byte // nil for none
	ProducerSub      string
	KeyID            string        // set if Payload is an envelope under this key
	Age              time.Duration // since it was sent or became due
	ReportDuplicate  bool          // as a duplicate, it becomes a dead letter instead of being dropped
}

// StagedSkip names a partition, or a whole queue, whose rows a read leaves out.
type StagedSkip struct {
	Tenant           uuid.UUID
	Queue, Partition string
	WholeQueue       bool
}

// StagedLimit bounds the rows of one call. The row that reaches Bytes is the last.
type StagedLimit struct{ Rows, Bytes int }

// StagedRead returns the first rows of partitions in the shards, shard after shard and in order within
// each (log_staged_read_v2). It takes no locks. If cut is true, the rows reached the limit, which was
// then shared among tenants and queues, and more may be waiting.
func (d Database) StagedRead(ctx context.Context, shards []int16, skip []StagedSkip, limit StagedLimit) (staged []StagedRow, cut bool, err error) {
	const call = `SELECT r_shard, r_id, r_place, r_tenant, r_queue, r_partition, r_message_id, COALESCE(r_txn, ''), r_payload, r_headers,
		COALESCE(r_producer_sub, ''), COALESCE(r_key_id, ''), now() - r_created, r_size, r_report_duplicate
		FROM queen.log_staged_read_v2($1, $2, $3, $4, $5, $6)`
	var tenants []uuid.UUID
	var queues []string
	var partitions []pgtype.Text
	for _, k := range skip {
		tenants, queues = append(tenants, k.Tenant), append(queues, k.Queue)
		partitions = append(partitions, pgtype.Text{String: k.Partition, Valid: !k.WholeQueue})
	}
	err = sqlcall.ForAll(d.DB).Do(ctx, "read staged messages", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, call, shards, limit.Rows, limit.Bytes, tenants, queues, partitions)
		if err != nil {
			return err
		}
		var r StagedRow
		var size, bytes int
		staged = staged[:0]
		// As byte arrays, the ids are copied instead of formatted and parsed.
		_, err = pgx.ForEachRow(rows, []any{
			&r.Shard, &r.ID, &r.place, (*[16]byte)(&r.Tenant), &r.Queue, &r.Partition, (*[16]byte)(&r.MessageID), &r.Txn, &r.Payload, &r.Headers,
			&r.ProducerSub, &r.KeyID, &r.Age, &size, &r.ReportDuplicate,
		}, func() error {
			staged, bytes = append(staged, r), bytes+size
			return nil
		})
		cut = len(staged) >= limit.Rows || bytes >= limit.Bytes
		return err
	})
	return staged, cut, err
}

// StagedQueue holds what a move must know about a queue.
type StagedQueue struct {
	Exists      bool
	DedupWindow int  // seconds
	Encrypts    bool // the queue has encryptionEnabled, and this process has a key to encrypt with
	Writable    bool // false if the queue needs a key and this process has none
}

// StagedQueues describes the queues with the given tenants and names, in that order
// (log_staged_queues_v1).
func (d Database) StagedQueues(ctx context.Context, tenants []uuid.UUID, names []string) ([]StagedQueue, error) {
	const call = `SELECT r_window IS NOT NULL, COALESCE(r_window, 0), r_encrypts, r_writable FROM queen.log_staged_queues_v1($1, $2)`
	return sqlcall.Rows[StagedQueue](ctx, sqlcall.ForAll(d.DB), "read the queues of staged messages", call, tenants, names)
}
