package browse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for messages and traces.
type Database struct{ DB *pgdb.DB }

// NewStore returns the Store of a broker.
func NewStore(db *pgdb.DB) Store {
	return struct {
		Database
		*store.Store
	}{Database{db}, store.New(db)}
}

// PartitionPage lists a page of the partitions whose names start with prefix, in one queue or, if
// queue is empty, in all (log_partition_page_v1).
func (d Database) PartitionPage(ctx context.Context, scope sqlcall.Scope, queue, prefix string, p store.SortedPage) (json.RawMessage, error) {
	return sqlcall.Within(d.DB, scope).JSON(ctx, "find partitions", `SELECT queen.log_partition_page_v1($1, NULLIF($2, ''), $3, $4, NULLIF($5, ''), $6)`,
		scope.Tenant, queue, prefix, p.Rank, p.After, p.Limit)
}

// MessageFilter selects messages. Zero values do not filter, except that the defaults are the last
// hour and 200 messages.
type MessageFilter struct {
	sqlcall.Scope
	Queue           string
	Partition       string
	Namespace, Task string
	Status          string // pending, processing, completed, or dead_letter, also named failed
	From, To        time.Time
	Limit, Offset   int
	After           string // the "next" of an earlier page
	Tokens          bool   // adds "tokens", the value of After that continues behind each row
}

func (f MessageFilter) json() (string, error) {
	filters := listing.NewFilters(f.Tenant)
	filters.Text("queue", f.Queue)
	filters.Text("partition", f.Partition)
	filters.Text("namespace", f.Namespace)
	filters.Text("task", f.Task)
	// There is no "failed" status: a failed message is retried or becomes a dead letter.
	if f.Status == "failed" {
		f.Status = "dead_letter"
	}
	filters.Text("status", f.Status)
	filters.Time("from", f.From)
	filters.Time("to", f.To)
	filters.Page(f.Limit, f.Offset, f.After)
	if f.Tokens {
		filters["tokens"] = true
	}
	return filters.JSON()
}

// ListMessages lists messages, newest first, without their content (list_messages_v1). A listing
// that would read too many partitions returns *FilterError.
func (d Database) ListMessages(ctx context.Context, f MessageFilter) (json.RawMessage, error) {
	body, err := f.json()
	if err != nil {
		return nil, fmt.Errorf("list messages: %w", err)
	}
	doc, err := sqlcall.Within(d.DB, f.Scope).JSON(ctx, "list messages", `SELECT queen.list_messages_v1($1)`, body)
	return doc, listing.Rejection(err)
}

// HasUnlistedMessages reports whether the partitions that f selects retain messages that have left
// the sidecar, which ListMessages omits (has_unlisted_messages_v1).
func (d Database) HasUnlistedMessages(ctx context.Context, f MessageFilter) (has bool, err error) {
	body, err := f.json()
	if err != nil {
		return false, fmt.Errorf("look for unlisted messages: %w", err)
	}
	err = sqlcall.Within(d.DB, f.Scope).Row(ctx, "look for unlisted messages", `SELECT queen.has_unlisted_messages_v1($1)`, []any{body}, &has)
	return has, err
}

// PartitionRange selects up to Limit messages of a partition, from the offset Start downwards.
type PartitionRange struct {
	Tenant           uuid.UUID
	Queue, Partition string
	Start            int64
	Limit            int
}

// ListPartitionMessages lists retained messages without their content (list_partition_messages_v1).
// The result is empty if the tenant has no such partition.
func (d Database) ListPartitionMessages(ctx context.Context, r PartitionRange) (json.RawMessage, error) {
	doc, err := sqlcall.For(d.DB, r.Tenant).JSON(ctx, "list partition messages", `SELECT queen.list_partition_messages_v1($1, $2, $3, $4, $5)`,
		r.Tenant, r.Queue, r.Partition, r.Start, r.Limit)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return doc, err
}

// Place is the location of a message. If the sidecar does not contain the message, it may still be
// in a segment that starts below Floor.
type Place struct {
	Offset int64
	Known  bool
	Floor  int64
}

// FindMessage finds the newest message in a partition with the given transaction id hash
// (log_message_find_v1). It returns false if the tenant has no such partition.
func (d Database) FindMessage(ctx context.Context, tenant, partition uuid.UUID, hash [16]byte) (Place, bool, error) {
	var p Place
	var off *int64
	err := sqlcall.For(d.DB, tenant).Row(ctx, "find message", `SELECT r_off, r_floor FROM queen.log_message_find_v1($1, $2, $3)`,
		[]any{partition, hash[:], tenant}, &off, &p.Floor)
	if errors.Is(err, pgx.ErrNoRows) {
		return Place{}, false, nil
	}
	if off != nil {
		p.Offset, p.Known = *off, true
	}
	return p, err == nil, err
}

// MessageState returns everything about a message except its content (log_message_state_v1). The
// result is empty if the tenant has no such partition.
func (d Database) MessageState(ctx context.Context, tenant, partition uuid.UUID, offset int64) (json.RawMessage, error) {
	doc, err := sqlcall.For(d.DB, tenant).JSON(ctx, "read message state", `SELECT queen.log_message_state_v1($1, $2, $3)`, partition, offset, tenant)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return listing.ErrorMessage.Opening(d.DB.Keys())(doc, err)
}

// SegmentsBelow reads a partition's segments that start below an offset, newest first
// (log_segments_below_v1). It returns at most maxRows segments and maxBytes bytes, but at least one
// segment.
func (d Database) SegmentsBelow(ctx context.Context, partition uuid.UUID, below int64, maxRows int, maxBytes int64) (segs []store.Segment, err error) {
	err = sqlcall.ForAll(d.DB).Do(ctx, "read segments", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx,
			`SELECT r_base, r_end, r_created, r_blob FROM queen.log_segments_below_v1($1, $2, $3, $4)`, partition, below, maxRows, maxBytes)
		if err != nil {
			return err
		}
		segs, err = pgx.CollectRows(rows, pgx.RowToStructByPos[store.Segment])
		return err
	})
	return segs, err
}

// MessagesSkipped describes the groups that have passed messages without completing them, and names up to
// maxGroups for each (log_messages_skipped_v1). The keys of the result are indexes of the aligned arguments.
func (d Database) MessagesSkipped(ctx context.Context, partitions []uuid.UUID, offsets []int64, maxGroups int) (skipped map[int]json.RawMessage, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "find skipped messages", `SELECT json_object_agg(r_ord - 1, r_skipped) FROM queen.log_messages_skipped_v1($1, $2, $3)`,
		[]any{partitions, offsets, maxGroups}, &skipped)
	return skipped, err
}
