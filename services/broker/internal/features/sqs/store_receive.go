package sqs

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Claim is one receive.
type Claim struct {
	Count, Seconds int
	AttemptID      string // distinct within a call, or empty
}

// ReceiveCall holds the receives that share a transaction.
type ReceiveCall struct {
	Requests []Claim
	// From leaves out the messages that became visible earlier.
	From time.Time
	// MaxMoves, which is at least 1, limits SQSReceived.ToMove.
	MaxMoves int
	// MoveBefore makes the call take the messages that were stored by then for a move, and deliver none.
	MoveBefore *time.Time
}

// ClaimedMessage is a message that a receive has hidden.
type ClaimedMessage struct {
	Handle
	FirstReceived time.Time
	Segment       *ClaimedSegment // shared by consecutive messages
}

// ClaimedSegment is the segment of an ClaimedMessage. Its Blob is nil if it is large.
type ClaimedSegment struct {
	store.Segment
	Partition string
	Sequence  int64 // the SequenceNumber of the partition's offset 0
	Size      int64 // decoded
}

// ReceiveResult is the result of an SQSReceive.
type ReceiveResult struct {
	Messages [][]ClaimedMessage // by request
	ToMove   []ClaimedMessage
	// Now is the time of the call, or zero if it has left out paused partitions.
	Now time.Time
	// Next is when the first message that is left became visible, or zero. Another call may have locked it.
	Next time.Time
}

// SQSReceive hides messages and returns them (sqs_receive_v1).
func (d Database) SQSReceive(ctx context.Context, q *StoredQueue, in ReceiveCall) (out ReceiveResult, err error) {
	n := len(in.Requests)
	counts, seconds := make([]int, n), make([]int, n)
	var attempts []*string
	for i, r := range in.Requests {
		if counts[i], seconds[i] = r.Count, r.Seconds; r.AttemptID != "" {
			attempts = append(append(attempts, make([]*string, i-len(attempts))...), &r.AttemptID)
		}
	}
	err = sqlcall.For(d.DB, q.Tenant).Do(ctx, "receive SQS messages", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT * FROM queen.sqs_receive_v1($1, $2, $3, $4, $5, $6, $7, $8, $9)`,
			q.Tenant, q.ID, q.Revision, in.From, counts, seconds, attempts, in.MaxMoves, in.MoveBefore)
		if err == nil {
			out, err = scanSQSReceived(rows, n)
		}
		return err
	})
	return out, err
}

func scanSQSReceived(rows pgx.Rows, requests int) (out ReceiveResult, err error) {
	var (
		request, count                           pgtype.Int4
		pid, previous                            pgtype.UUID
		offset, token, sequence, base, end, size pgtype.Int8
		at, created                              pgtype.Timestamptz
		partition                                pgtype.Text
		blob                                     []byte
		segment                                  *ClaimedSegment
	)
	lists := make([][]ClaimedMessage, requests+1)
	_, err = pgx.ForEachRow(rows, []any{&request, &pid, &offset, &token, &count, &at, &partition, &sequence, &base, &end, &created, &size, &blob}, func() error {
		if !request.Valid {
			out.Now, out.Next = created.Time, at.Time
			return nil
		}
		if partition.Valid || pid != previous { // a missing segment must not be taken for that of another partition
			segment = &ClaimedSegment{store.Segment{Base: base.Int64, End: end.Int64, CreatedAt: created.Time, Blob: blob}, partition.String, sequence.Int64, size.Int64}
		}
		previous = pid
		lists[request.Int32] = append(lists[request.Int32], ClaimedMessage{Handle{pid.Bytes, offset.Int64, token.Int64, count.Int32}, at.Time, segment})
		return nil
	})
	out.ToMove, out.Messages = lists[0], lists[1:]
	return out, err
}

// SQSReady returns those of some queues that have a message to receive, or are gone (sqs_ready_v1).
func (d Database) SQSReady(ctx context.Context, queues []uuid.UUID) (ready []uuid.UUID, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "poll SQS queues", `SELECT queen.sqs_ready_v1($1)`, []any{queues}, &ready)
	return ready, err
}

// Handle identifies one receive of a message.
type Handle struct {
	PartitionID   uuid.UUID
	Offset, Token int64
	ReceiveCount  int32
}

// Applied is the result of a call with handles.
type Applied struct {
	// Results has "" for a handle that was applied, and else "gone", "expired" or "tooLong".
	Results []string
	Deleted int
	Ready   bool // a message has become receivable
}

// SQSDelete deletes messages (sqs_delete_v1). Like SQSChange, it fails with ErrLocked instead of waiting long.
func (d Database) SQSDelete(ctx context.Context, q *StoredQueue, handles []Handle) (out Applied, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "delete SQS messages",
		`SELECT array_replace(r_results, NULL, ''), r_deleted, r_ready FROM queen.sqs_delete_v1($1, $2, $3, $4, $5, $6)`,
		handleArgs(q, handles), &out.Results, &out.Deleted, &out.Ready)
	return out, sqlcall.MarkLocked(err)
}

// SQSChange hides each message for its seconds, of which -1 undoes the receive (sqs_change_v1).
func (d Database) SQSChange(ctx context.Context, q *StoredQueue, handles []Handle, seconds []int) (out Applied, err error) {
	err = sqlcall.For(d.DB, q.Tenant).Row(ctx, "change SQS visibility",
		`SELECT array_replace(r_results, NULL, ''), r_ready FROM queen.sqs_change_v1($1, $2, $3, $4, $5, $6, $7)`,
		handleArgs(q, handles, seconds), &out.Results, &out.Ready)
	return out, sqlcall.MarkLocked(err)
}

// handleArgs returns the six arguments with which a call on handles begins, and then the others.
func handleArgs(q *StoredQueue, handles []Handle, others ...any) []any {
	n := len(handles)
	pids, offsets, tokens, counts := make([]uuid.UUID, n), make([]int64, n), make([]int64, n), make([]int32, n)
	for i, h := range handles {
		pids[i], offsets[i], tokens[i], counts[i] = h.PartitionID, h.Offset, h.Token, h.ReceiveCount
	}
	return append([]any{q.Tenant, q.ID, pids, offsets, tokens, counts}, others...)
}
