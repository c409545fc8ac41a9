package store

import (
	"context"
	"fmt"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// AckRow acknowledges one whole batch in AckWhole.
type AckRow struct {
	PartitionID uuid.UUID
	Group       string
	Worker      string
	End         int64 // inclusive end of the leased batch
	Count       int
	// Hashes lists the messages in order, for a caller that does not know End. The row is rejected
	// unless they are the leased batch. If End is above 0, it must match as well.
	Hashes [][16]byte
}

// AckWhole commits many leased batches in one transaction (log_ack_multi_v2), and returns outcomes
// that are aligned with rows. It rejects a batch that is partly committed. Without wait, a
// locked cursor is rejected with AckBusy. A single row without Hashes always waits
// (log_ack_at_v1), because it delays no other row.
func (s *Store) AckWhole(ctx context.Context, rows []AckRow, wait bool) ([]AckOutcome, error) {
	c := ackWhole(rows, wait)
	if err := s.scanAck(ctx, "ack batch", c.statement, c.args, c.dest); err != nil {
		return nil, err
	}
	return c.outcomes()
}

// ackCall is a statement that acknowledges batches. Its result is one column.
type ackCall struct {
	statement string
	args      []any
	dest      any
	outcomes  func() ([]AckOutcome, error) // decodes dest
}

func ackWhole(rows []AckRow, wait bool) ackCall {
	if len(rows) != 1 || rows[0].Hashes != nil {
		return ackMulti(rows, true, wait)
	}
	r := &rows[0]
	var text []byte
	return ackCall{
		statement: `SELECT queen.log_ack_at_v1($1, $2, $3, $4, TRUE, $5, TRUE)`, args: []any{r.PartitionID, r.Group, r.Worker, r.End, r.Count}, dest: &text,
		outcomes: func() ([]AckOutcome, error) {
			var v ackResult
			if err := json.Unmarshal(text, &v); err != nil {
				return nil, fmt.Errorf("ack batch: %w: %w", sqlcall.ErrUnreadable, err)
			}
			return []AckOutcome{released(v)}, nil
		},
	}
}

func ackMulti(rows []AckRow, whole, wait bool) ackCall {
	pids, groups := make([]uuid.UUID, len(rows)), make([]string, len(rows))
	ends, workers, counts := make([]int64, len(rows)), make([]string, len(rows)), make([]int32, len(rows))
	var hashes [][]byte
	for i := range rows {
		r := &rows[i]
		pids[i], groups[i], ends[i], workers[i], counts[i] = r.PartitionID, r.Group, r.End, r.Worker, int32(r.Count)
		if r.Hashes == nil {
			continue
		}
		if hashes == nil {
			hashes = make([][]byte, len(rows))
		}
		hashes[i] = joined(r.Hashes)
	}
	var result multiAckResult
	return ackCall{
		statement: `SELECT queen.log_ack_multi_v2($1, $2, $3, $4, $5, $6, $7, $8)`, args: []any{pids, groups, ends, workers, counts, whole, wait, hashes},
		dest:     pgtype.CompositeFields{&result.reasons, &result.skipped},
		outcomes: func() ([]AckOutcome, error) { return result.outcomes(counts) },
	}
}

// multiAckResult is the result of log_ack_multi_v2.
type multiAckResult struct {
	reasons pgtype.FlatArray[pgtype.Text]
	skipped pgtype.FlatArray[pgtype.Int8]
}

// outcomes takes the number of messages in each row.
func (r *multiAckResult) outcomes(counts []int32) ([]AckOutcome, error) {
	if len(r.reasons) != len(counts) || len(r.skipped) != len(counts) {
		return nil, fmt.Errorf("ack batch: %w: %d results for %d rows", sqlcall.ErrUnreadable, len(r.reasons), len(counts))
	}
	out := make([]AckOutcome, len(counts))
	for i, reason := range r.reasons {
		out[i] = AckOutcome{Error: reason.String}
		if !reason.Valid {
			out[i] = AckOutcome{OK: true, Released: true, Acked: int64(max(counts[i], 0)), Conflated: r.skipped[i].Valid, Skipped: r.skipped[i].Int64}
		}
	}
	return out, nil
}
