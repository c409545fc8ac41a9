package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgtype"
)

// SQSSegments holds one segment for each of some distinct partitions.
type SQSSegments struct {
	Partitions    []string
	Counts        []int32
	Hashes, Blobs [][]byte
}

// SQSSend holds segments, and further data on each of their messages.
type SQSSend struct {
	SQSSegments
	// Delays is nil if all messages have the delay of the queue, and so is the element of one that has.
	Delays []*int
	// Keys and IDs are the distinct deduplication keys and the ids of the messages of a FIFO queue.
	Keys, IDs []uuid.UUID
}

// SQSSent identifies a message of a FIFO queue.
type SQSSent struct {
	ID       uuid.UUID
	Sequence int64
}

// SQSSend stores messages (sqs_send_v1), and returns one result for each if the queue is a FIFO queue. If some are
// duplicates, stored is false, their results are the originals, and the other results are zero. The call
// fails with ErrLocked instead of waiting long.
func (s *Store) SQSSend(ctx context.Context, q *SQSQueue, in SQSSend) (results []SQSSent, stored bool, err error) {
	var (
		originals []pgtype.UUID
		sequences []pgtype.Int8
	)
	err = s.of(q.Tenant).confirmedIf(func() bool { return originals != nil }).scanOne(ctx, "send SQS messages",
		`SELECT * FROM queen.sqs_send_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)`,
		[]any{q.Tenant, q.ID, q.Revision, in.Partitions, in.Counts, in.Hashes, in.Blobs, in.Delays, in.Keys, in.IDs},
		&originals, &sequences)
	if err != nil {
		return nil, false, markLocked(err)
	}
	for i, sequence := range sequences {
		if results = append(results, SQSSent{in.IDs[i], sequence.Int64}); originals != nil {
			results[i].ID = originals[i].Bytes
		}
	}
	return results, originals == nil, nil
}

// SQSExpireDedup deletes up to limit expired deduplication ids of all tenants (sqs_expire_dedup_v1).
func (s *Store) SQSExpireDedup(ctx context.Context, limit int) (deleted int, err error) {
	err = s.scanOne(ctx, "expire SQS deduplication ids", `SELECT queen.sqs_expire_dedup_v1($1)`, []any{limit}, &deleted)
	return deleted, err
}
