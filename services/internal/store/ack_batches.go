package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// AckRow acknowledges one whole batch.
type AckRow struct {
	PartitionID uuid.UUID
	Group       string
	Worker      string
	End         int64 // inclusive end of the leased batch
	Count       int
	// Hashes lists the messages in order, for a caller that does not know End. They must be what
	// is left of the leased batch. If End is above 0, it must match as well.
	Hashes [][16]byte
}

// BatchOutcome is the result of an AckRow.
type BatchOutcome struct {
	// Committed is false if the batch is not leased as given, or its cursor is locked. Nothing has
	// changed then, and AckItems gives the reason.
	Committed bool
	// Conflated and Skipped are as in AckOutcome.
	Conflated bool
	Skipped   int64
}

// AckWhole commits leased batches in one transaction (log_ack_batches_v1), without waiting for any
// cursor. The outcomes are aligned with rows.
func (s *Store) AckWhole(ctx context.Context, rows []AckRow) (outcomes []BatchOutcome, err error) {
	err = sqlcall.ForAll(s.db).Do(ctx, "ack batch", func(ctx context.Context, conn *pgx.Conn) error {
		var batch pgx.Batch
		outcomes = QueueAckWhole(&batch, rows)
		return conn.SendBatch(ctx, &batch).Close()
	})
	if err != nil {
		return nil, err
	}
	return outcomes, nil
}

// QueueAckWhole adds the statement of AckWhole to a batch, which fills in the outcomes when it runs.
func QueueAckWhole(batch *pgx.Batch, rows []AckRow) []BatchOutcome {
	n := len(rows)
	pids, groups, ends := make([]uuid.UUID, n), make([]string, n), make([]int64, n)
	workers, counts, hashes := make([]string, n), make([]int32, n), make(pgtype.FlatArray[[]byte], n)
	for i := range rows {
		r := &rows[i]
		pids[i], groups[i], ends[i], workers[i], counts[i] = r.PartitionID, r.Group, r.End, r.Worker, int32(r.Count)
		for k := range r.Hashes {
			hashes[i] = append(hashes[i], r.Hashes[k][:]...)
		}
	}
	outcomes := make([]BatchOutcome, n)
	const call = `SELECT r_position, r_skipped FROM queen.log_ack_batches_v1($1, $2, $3, $4, $5, $6)`
	batch.Queue(call, pids, groups, ends, workers, counts, hashes).Query(func(committed pgx.Rows) error {
		var position int32
		var skipped pgtype.Int8
		_, err := pgx.ForEachRow(committed, []any{&position, &skipped}, func() error {
			outcomes[position-1] = BatchOutcome{Committed: true, Conflated: skipped.Valid, Skipped: skipped.Int64}
			return nil
		})
		return err
	})
	return outcomes
}
