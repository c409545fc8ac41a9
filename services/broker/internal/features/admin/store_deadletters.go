package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// DLQMessages lists dead letters, newest first (get_dlq_messages_v1). The default limit is 100. A
// payload that jsonb could not hold is returned in its stored form, {"$raw": base64}, because the
// original bytes could make the whole page unparsable. Encrypted payloads are decrypted.
func (d Database) DLQMessages(ctx context.Context, f store.DLQFilter) (json.RawMessage, error) {
	body, err := f.Argument(ctx, d.DB, func(out listing.Filters) { out.Page(f.Limit, f.Offset, f.After) })
	if err != nil {
		return nil, fmt.Errorf("list dead letters: %w", err)
	}
	doc, err := sqlcall.Within(d.DB, f.Scope).JSON(ctx, "list dead letters", `SELECT queen.get_dlq_messages_v1($1)`, body)
	if err != nil {
		return nil, listing.Rejection(err)
	}
	return store.OpenRows(d.DB.Keys(), doc, "messages")
}

// DLQSummary counts the dead letters that match f by queue, and the newest examine of them by cause
// (get_dlq_summary_v1). f.Limit bounds both lists.
func (d Database) DLQSummary(ctx context.Context, f store.DLQFilter, examine int) (json.RawMessage, error) {
	body, err := f.Argument(ctx, d.DB, nil)
	if err != nil {
		return nil, fmt.Errorf("summarise dead letters: %w", err)
	}
	return listing.Cause.Opening(d.DB.Keys(), "causes")(
		sqlcall.Within(d.DB, f.Scope).JSON(ctx, "summarise dead letters", `SELECT queen.get_dlq_summary_v1($1, $2, $3)`, body, f.Limit, examine))
}

// DLQCount counts the dead letters that match f (get_dlq_summary_v1).
func (d Database) DLQCount(ctx context.Context, f store.DLQFilter) (n int64, err error) {
	body, err := f.Argument(ctx, d.DB, nil)
	if err != nil {
		return 0, fmt.Errorf("count dead letters: %w", err)
	}
	err = sqlcall.Within(d.DB, f.Scope).Row(ctx, "count dead letters", `SELECT (queen.get_dlq_summary_v1($1, 0, 0) -> 'total')::BIGINT`, []any{body}, &n)
	return n, err
}

// DLQLetter reads a dead letter by id (log_dlq_find_v2). It returns false if the tenant has no such
// dead letter.
func (d Database) DLQLetter(ctx context.Context, tenant, id uuid.UUID) (store.Letter, bool, error) {
	return d.findDeadLetter(ctx, sqlcall.For(d.DB, tenant), id, nil, nil, tenant)
}

// DLQNewest reads the newest dead letter with a partition and transaction id (log_dlq_find_v2). It
// returns a timer's dead letter only if there is no other.
func (d Database) DLQNewest(ctx context.Context, tenant, partition uuid.UUID, txn string) (store.Letter, bool, error) {
	return d.findDeadLetter(ctx, sqlcall.For(d.DB, tenant), nil, partition, txn, tenant)
}

// findDeadLetter is the first step of a replay, whose client takes a missing dead letter for a
// replayed one.
func (d Database) findDeadLetter(ctx context.Context, caller sqlcall.Caller, args ...any) (store.Letter, bool, error) {
	var l store.Letter
	var sealed bool
	err := caller.ConfirmedIf(func() bool { return false }).Row(ctx, "read dead letter",
		`SELECT r_id, r_queue, r_partition, r_group, r_txn, r_payload, r_headers, r_key_id IS NOT NULL FROM queen.log_dlq_find_v2($1, $2, $3, $4)`, args,
		&l.ID, &l.Queue, &l.Partition, &l.Group, &l.TransactionID, &l.Payload, &l.Headers, &sealed)
	if errors.Is(err, pgx.ErrNoRows) {
		return store.Letter{}, false, nil
	}
	if err == nil {
		l.Payload, err = store.OpenSnapshot(d.DB.Keys(), l.Payload, sealed)
	}
	if err == nil {
		if l.Headers, err = headers.Parse(l.Headers); err != nil {
			err = fmt.Errorf("read dead letter: %w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	return l, err == nil, err
}

// DLQDelete deletes the dead letters of all groups for a partition and transaction id, and returns
// their number (log_dlq_delete_v1).
func (d Database) DLQDelete(ctx context.Context, tenant, partition uuid.UUID, txn string) (n int64, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "delete dead letters", `SELECT queen.log_dlq_delete_v1($1, $2, $3)`, []any{partition, txn, tenant}, &n)
	return n, err
}

// DLQDeleteByID deletes one dead letter, and returns 0 if the tenant has none with this id
// (log_dlq_delete_by_id_v1).
func (d Database) DLQDeleteByID(ctx context.Context, tenant, id uuid.UUID) (n int64, err error) {
	err = sqlcall.For(d.DB, tenant).Confirmed().Row(ctx, "delete dead letter", `SELECT queen.log_dlq_delete_by_id_v1($1, $2)`, []any{id, tenant}, &n)
	return n, err
}

// DLQPurge deletes up to rows dead letters that match f in one transaction, and returns their
// number (log_dlq_purge_step_v1). f must name a queue; its paging fields are ignored.
func (d Database) DLQPurge(ctx context.Context, f store.DLQFilter, rows int) (n int64, err error) {
	body, err := f.Argument(ctx, d.DB, nil)
	if err != nil {
		return 0, fmt.Errorf("purge dead letters: %w", err)
	}
	err = sqlcall.For(d.DB, f.Tenant).Confirmed().Row(ctx, "purge dead letters", `SELECT queen.log_dlq_purge_step_v1($1, $2)`, []any{body, rows}, &n)
	return n, err
}
