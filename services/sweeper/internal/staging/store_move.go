package staging

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// PushStale is a result of StagedMove only. A row of the segment is gone, or another session has
// locked it or its shard.
const PushStale store.PushStatus = "stale"

// StagedPromote makes due delayed rows ready, in the order of their due times, and returns their
// number (log_staged_promote_v1). If another session holds them for long, Locked reports the error.
// The call also discards staged rows of a deleted queue, and counts them.
func (d Database) StagedPromote(ctx context.Context, limit StagedLimit) (n int, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "promote delayed messages", `SELECT queen.log_staged_promote_v1($1, $2)`, []any{limit.Rows, limit.Bytes}, &n)
	return n, err
}

// StagedMove stores segments and deletes their staged rows in one transaction (log_staged_move_v1),
// creating missing queues and partitions. Each segment must be for a different partition.
//
// rows has, for each segment, the first rows of its partition as one StagedRead returned them. It may
// include duplicates that the segment lacks, and the segment's Count may be 0. Only a segment with the
// result PushQueued changes anything, so a call is always safe to repeat. With wait, the call waits up
// to 100 ms for a locked partition instead of reporting PushBusy.
func (d Database) StagedMove(ctx context.Context, segs []store.PushSegment, rows [][]StagedRef, wait bool) ([]store.PushVerdict, error) {
	var (
		shards        []int16
		counts, segOf []int32
		places        pgtype.FlatArray[pgtype.TID]
		ids           []int64
	)
	for i, refs := range rows {
		shards, counts = append(shards, refs[0].Shard), append(counts, int32(len(refs)))
		for _, r := range refs {
			places, ids, segOf = append(places, r.place), append(ids, r.ID), append(segOf, int32(i+1))
		}
	}
	text, err := sqlcall.ForAll(d.DB).JSON(ctx, "move staged messages",
		`SELECT queen.log_staged_move_v1($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17)`,
		append(store.PushArrays(segs), shards, counts, places, ids, segOf, wait)...)
	if err != nil {
		return nil, err
	}
	results, err := store.PushResults(text, len(segs))
	if err != nil {
		return nil, fmt.Errorf("move staged messages: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return results, nil
}

// StagedDeadLetter turns a staged row into a dead letter with the given payload, which is an envelope
// if keyID is set (log_staged_dlq_v1). It accepts any payload (invariant
// dead-letters-accept-any-payload), and returns false if the row is gone or locked.
func (d Database) StagedDeadLetter(ctx context.Context, row StagedRef, payload []byte, keyID, reason string) (stored bool, err error) {
	err = store.WriteSnapshot(payload, func(snapshot []byte) error {
		return sqlcall.ForAll(d.DB).Row(ctx, "dead-letter a staged message", `SELECT queen.log_staged_dlq_v1($1, $2, $3::TEXT::JSONB, NULLIF($4, ''), $5)`,
			[]any{row.Shard, row.ID, string(snapshot), keyID, store.Storable(reason)}, &stored)
	})
	return stored, err
}
