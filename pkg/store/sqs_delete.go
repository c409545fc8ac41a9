package store

import (
	"context"

	"github.com/google/uuid"
)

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
	err = s.of(q.Tenant).scanOne(ctx, "delete SQS messages",
		`SELECT array_replace(r_results, NULL, ''), r_deleted, r_ready FROM queen.sqs_delete_v1($1, $2, $3, $4, $5, $6)`,
		handleArgs(q, handles), &out.Results, &out.Deleted, &out.Ready)
	return out, markLocked(err)
}

// SQSChange hides each message for its seconds, of which -1 undoes the receive (sqs_change_v1).
func (s *Store) SQSChange(ctx context.Context, q *SQSQueue, handles []SQSHandle, seconds []int) (out SQSApplied, err error) {
	err = s.of(q.Tenant).scanOne(ctx, "change SQS visibility",
		`SELECT array_replace(r_results, NULL, ''), r_ready FROM queen.sqs_change_v1($1, $2, $3, $4, $5, $6, $7)`,
		handleArgs(q, handles, seconds), &out.Results, &out.Ready)
	return out, markLocked(err)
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
