package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SQSRequest is one receive.
type SQSRequest struct {
	Count, Seconds int
	AttemptID      string // distinct within a call, or empty
}

// SQSReceive holds the receives that share a transaction.
type SQSReceive struct {
	Requests []SQSRequest
	// From leaves out the messages that became visible earlier.
	From time.Time
	// MaxMoves, which is at least 1, limits SQSReceived.ToMove.
	MaxMoves int
	// MoveBefore makes the call take the messages that were stored by then for a move, and deliver none.
	MoveBefore *time.Time
}

// SQSMessage is a message that a receive has hidden.
type SQSMessage struct {
	SQSHandle
	FirstReceived time.Time
	Segment       *SQSSegment // shared by consecutive messages
}

// SQSSegment is the segment of an SQSMessage. Its Blob is nil if it is large.
type SQSSegment struct {
	Segment
	Partition string
	Sequence  int64 // the SequenceNumber of the partition's offset 0
	Size      int64 // decoded
}

// SQSReceived is the result of an SQSReceive.
type SQSReceived struct {
	Messages [][]SQSMessage // by request
	ToMove   []SQSMessage
	// Now is the time of the call, or zero if it has left out paused partitions.
	Now time.Time
	// Next is when the first message that is left became visible, or zero. Another call may have locked it.
	Next time.Time
}

// SQSReceive hides messages and returns them (sqs_receive_v1).
func (s *Store) SQSReceive(ctx context.Context, q *SQSQueue, in SQSReceive) (out SQSReceived, err error) {
	n := len(in.Requests)
	counts, seconds := make([]int, n), make([]int, n)
	var attempts []*string
	for i, r := range in.Requests {
		if counts[i], seconds[i] = r.Count, r.Seconds; r.AttemptID != "" {
			attempts = append(append(attempts, make([]*string, i-len(attempts))...), &r.AttemptID)
		}
	}
	err = sqlcall.For(s.db, q.Tenant).Do(ctx, "receive SQS messages", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.sqs_receive_v1($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
			q.Tenant, q.ID, q.Revision, in.From, counts, seconds, attempts, in.MaxMoves, in.MoveBefore)
		if err == nil {
			out, err = scanSQSReceived(rows, n)
		}
		return err
	})
	return out, err
}

func scanSQSReceived(rows pgx.Rows, requests int) (out SQSReceived, err error) {
	var (
		request, count                           pgtype.Int4
		pid, previous                            pgtype.UUID
		offset, token, sequence, base, end, size pgtype.Int8
		at, created                              pgtype.Timestamptz
		partition                                pgtype.Text
		blob                                     []byte
		segment                                  *SQSSegment
	)
	lists := make([][]SQSMessage, requests+1)
	_, err = pgx.ForEachRow(rows, []any{&request, &pid, &offset, &token, &count, &at, &partition, &sequence, &base, &end, &created, &size, &blob}, func() error {
		if !request.Valid {
			out.Now, out.Next = created.Time, at.Time
			return nil
		}
		if partition.Valid || pid != previous { // a missing segment must not be taken for that of another partition
			segment = &SQSSegment{Segment{base.Int64, end.Int64, created.Time, blob}, partition.String, sequence.Int64, size.Int64}
		}
		previous = pid
		lists[request.Int32] = append(lists[request.Int32], SQSMessage{SQSHandle{pid.Bytes, offset.Int64, token.Int64, count.Int32}, at.Time, segment})
		return nil
	})
	out.ToMove, out.Messages = lists[0], lists[1:]
	return out, err
}

// SQSReady returns those of some queues that have a message to receive, or are gone (sqs_ready_v1).
func (s *Store) SQSReady(ctx context.Context, queues []uuid.UUID) (ready []uuid.UUID, err error) {
	err = sqlcall.ForAll(s.db).Row(ctx, "poll SQS queues", `SELECT queen.sqs_ready_v1($1)`, []any{queues}, &ready)
	return ready, err
}

// SQSHandle identifies one receive of a message.
type SQSHandle struct {
	PartitionID   uuid.UUID
	Offset, Token int64
	ReceiveCount  int32
}

// SQSApplied is the result of a call with handles.
type SQSApplied struct {
	// Results has "" for a handle that was applied, and else "gone", "expired" or "tooLong".
	Results []string
	Deleted int
	Ready   bool // a message has become receivable
}

// SQSDelete deletes messages (sqs_delete_v1). Like SQSChange, it fails with ErrLocked instead of waiting long.
func (s *Store) SQSDelete(ctx context.Context, q *SQSQueue, handles []SQSHandle) (out SQSApplied, err error) {
	err = sqlcall.For(s.db, q.Tenant).Row(ctx, "delete SQS messages",
		`SELECT array_replace(r_results, NULL, ''), r_deleted, r_ready FROM queen.sqs_delete_v1($1, $2, $3, $4, $5, $6)`,
		handleArgs(q, handles), &out.Results, &out.Deleted, &out.Ready)
	return out, sqlcall.MarkLocked(err)
}

// SQSChange hides each message for its seconds, of which -1 undoes the receive (sqs_change_v1).
func (s *Store) SQSChange(ctx context.Context, q *SQSQueue, handles []SQSHandle, seconds []int) (out SQSApplied, err error) {
	err = sqlcall.For(s.db, q.Tenant).Row(ctx, "change SQS visibility",
		`SELECT array_replace(r_results, NULL, ''), r_ready FROM queen.sqs_change_v1($1, $2, $3, $4, $5, $6, $7)`,
		handleArgs(q, handles, seconds), &out.Results, &out.Ready)
	return out, sqlcall.MarkLocked(err)
}

// handleArgs returns the six arguments with which a call on handles begins, and then the others.
func handleArgs(q *SQSQueue, handles []SQSHandle, others ...any) []any {
	n := len(handles)
	pids, offsets, tokens, counts := make([]uuid.UUID, n), make([]int64, n), make([]int64, n), make([]int32, n)
	for i, h := range handles {
		pids[i], offsets[i], tokens[i], counts[i] = h.PartitionID, h.Offset, h.Token, h.ReceiveCount
	}
	return append([]any{q.Tenant, q.ID, pids, offsets, tokens, counts}, others...)
}
