package browse

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// SearchPosition is the next thing that a search examines. A search goes through queues and partitions
// by name, and through each partition from its highest offset downwards. The zero value is the start.
type SearchPosition struct {
	Queue, Partition string
	Offset           int64
}

// SearchSegment is a segment that a search has to decode, from Base up to Offset.
type SearchSegment struct {
	SearchPosition
	store.SegmentKey
	Blob []byte
	// Of the messages that were left out since the previous segment, Checked counts those that the sidecar
	// ruled out, and Outside those outside the time range.
	Checked, Outside int64
}

// SearchSegments reads the next segments of a search (log_search_segments_v1). If hashes is not nil, it leaves out
// those that are known to contain none of them. The last element has no Blob and says where to continue. Its
// Queue is empty if nothing is left.
func (d Database) SearchSegments(ctx context.Context, f MessageFilter, hashes [][]byte, from SearchPosition, maxRows int, maxBytes int64) ([]SearchSegment, error) {
	return querySearch(ctx, d, "search segments", f, pgx.RowToStructByPos[SearchSegment], `
		SELECT COALESCE(r_queue, ''), COALESCE(r_partition, ''), COALESCE(r_offset, 0), r_pid, COALESCE(r_base, 0), r_blob, r_checked, r_outside
		FROM queen.log_search_segments_v1($1, $2, $3, $4, $5, $6, $7)`, hashes, from.Queue, from.Partition, from.Offset, maxRows, maxBytes)
}

// SearchPartition is a partition whose name a search examines.
type SearchPartition struct {
	Queue, Name string
	ID          uuid.UUID
}

// SearchPartitions reads the next partitions of a search (log_search_partitions_v1).
func (d Database) SearchPartitions(ctx context.Context, f MessageFilter, from SearchPosition, limit int) ([]SearchPartition, error) {
	return querySearch(ctx, d, "search partitions", f, pgx.RowToStructByPos[SearchPartition],
		`SELECT r_queue, r_name, r_pid FROM queen.log_search_partitions_v1($1, $2, $3, $4)`, from.Queue, from.Partition, limit)
}

// SearchSize estimates how many partitions and messages a search has to pass (log_search_size_v1).
func (d Database) SearchSize(ctx context.Context, f MessageFilter) (partitions, messages int64, err error) {
	body, err := f.json()
	if err != nil {
		return 0, 0, fmt.Errorf("estimate a search: %w", err)
	}
	err = sqlcall.Within(d.DB, f.Scope).Row(ctx, "estimate a search", `SELECT * FROM queen.log_search_size_v1($1)`, []any{body}, &partitions, &messages)
	return partitions, messages, err
}

// SearchDeadLetters lists the newest dead letters with one of some transaction ids, in the partitions that
// f selects (log_search_dead_letters_v1).
func (d Database) SearchDeadLetters(ctx context.Context, f MessageFilter, transactionIDs []string, limit int) (json.RawMessage, error) {
	body, err := f.json()
	if err != nil {
		return nil, fmt.Errorf("search dead letters: %w", err)
	}
	return listing.ErrorMessage.Opening(d.DB.Keys())(
		sqlcall.Within(d.DB, f.Scope).JSON(ctx, "search dead letters", `SELECT queen.log_search_dead_letters_v1($1, $2, $3)`, body, transactionIDs, limit))
}

// DescribePartitions returns the summaries of partitions as a JSON array (log_partitions_json_v1).
func (d Database) DescribePartitions(ctx context.Context, partitions []uuid.UUID) (json.RawMessage, error) {
	return sqlcall.ForAll(d.DB).JSON(ctx, "describe partitions", `SELECT to_jsonb(queen.log_partitions_json_v1($1))`, partitions)
}

// querySearch runs a call whose first parameter is the filter.
func querySearch[T any](ctx context.Context, d Database, name string, f MessageFilter, scan pgx.RowToFunc[T], call string, args ...any) (out []T, err error) {
	body, err := f.json()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	err = sqlcall.Within(d.DB, f.Scope).Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, call, append([]any{body}, args...)...)
		if err == nil {
			out, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return out, err
}
