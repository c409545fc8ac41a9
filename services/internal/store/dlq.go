package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// DLQFilter selects dead-lettered messages. Zero values do not filter.
type DLQFilter struct {
	sqlcall.Scope
	Queue         string
	ConsumerGroup string
	Partition     string
	From, To      time.Time // bounds on the failure time
	ErrorContains string
	Cause         string // from DLQSummary
	Limit, Offset int
	After         string // the "next" of an earlier page
}

func (f DLQFilter) filters() listing.Filters {
	out := listing.NewFilters(f.Tenant)
	out.Text("queue", f.Queue)
	out.Text("consumerGroup", f.ConsumerGroup)
	out.Text("partition", f.Partition)
	out.Time("from", f.From)
	out.Time("to", f.To)
	out.Text("errorContains", f.ErrorContains)
	out.Text("cause", f.Cause)
	return out
}

// Argument returns the filter keys of f, with what only this process can find out about encrypted errors.
func (f DLQFilter) Argument(ctx context.Context, db *pgdb.DB, more func(listing.Filters)) (string, error) {
	out := f.filters()
	if more != nil {
		more(out)
	}
	if err := f.addSealedMatches(ctx, db, out); err != nil {
		return "", err
	}
	return out.JSON()
}

// DLQMessages lists dead letters, newest first (get_dlq_messages_v1). The default limit is 100. A
// payload that jsonb could not hold is returned in its stored form, {"$raw": base64}, because the
// original bytes could make the whole page unparsable. Encrypted payloads are decrypted.
func (s *Store) DLQMessages(ctx context.Context, f DLQFilter) (json.RawMessage, error) {
	body, err := f.Argument(ctx, s.db, func(out listing.Filters) { out.Page(f.Limit, f.Offset, f.After) })
	if err != nil {
		return nil, fmt.Errorf("list dead letters: %w", err)
	}
	doc, err := sqlcall.Within(s.db, f.Scope).JSON(ctx, "list dead letters", `SELECT queen.get_dlq_messages_v1($1)`, body)
	if err != nil {
		return nil, listing.Rejection(err)
	}
	return OpenRows(s.db.Keys(), doc, "messages")
}

// DLQSummary counts the dead letters that match f by queue, and the newest examine of them by cause
// (get_dlq_summary_v1). f.Limit bounds both lists.
func (s *Store) DLQSummary(ctx context.Context, f DLQFilter, examine int) (json.RawMessage, error) {
	body, err := f.Argument(ctx, s.db, nil)
	if err != nil {
		return nil, fmt.Errorf("summarise dead letters: %w", err)
	}
	return listing.Cause.Opening(s.db.Keys(), "causes")(
		sqlcall.Within(s.db, f.Scope).JSON(ctx, "summarise dead letters", `SELECT queen.get_dlq_summary_v1($1, $2, $3)`, body, f.Limit, examine))
}

// DLQCount counts the dead letters that match f (get_dlq_summary_v1).
func (s *Store) DLQCount(ctx context.Context, f DLQFilter) (n int64, err error) {
	body, err := f.Argument(ctx, s.db, nil)
	if err != nil {
		return 0, fmt.Errorf("count dead letters: %w", err)
	}
	err = sqlcall.Within(s.db, f.Scope).Row(ctx, "count dead letters", `SELECT (queen.get_dlq_summary_v1($1, 0, 0) -> 'total')::BIGINT`, []any{body}, &n)
	return n, err
}

// Letter is one dead letter.
type Letter struct {
	ID               uuid.UUID
	Queue, Partition string
	Group            string
	TransactionID    string
	Payload          []byte // decrypted, and equal in value to the pushed JSON; jsonb does not keep formatting
	Headers          []byte // from headers.Parse
}

// DLQLetter reads a dead letter by id (log_dlq_find_v2). It returns false if the tenant has no such
// dead letter.
func (s *Store) DLQLetter(ctx context.Context, tenant, id uuid.UUID) (Letter, bool, error) {
	return s.findDeadLetter(ctx, sqlcall.For(s.db, tenant), id, nil, nil, tenant)
}

// DLQNewest reads the newest dead letter with a partition and transaction id (log_dlq_find_v2). It
// returns a timer's dead letter only if there is no other.
func (s *Store) DLQNewest(ctx context.Context, tenant, partition uuid.UUID, txn string) (Letter, bool, error) {
	return s.findDeadLetter(ctx, sqlcall.For(s.db, tenant), nil, partition, txn, tenant)
}

// findDeadLetter is the first step of a replay, whose client takes a missing dead letter for a
// replayed one.
func (s *Store) findDeadLetter(ctx context.Context, caller sqlcall.Caller, args ...any) (Letter, bool, error) {
	var l Letter
	var sealed bool
	err := caller.ConfirmedIf(func() bool { return false }).Row(ctx, "read dead letter",
		`SELECT r_id, r_queue, r_partition, r_group, r_txn, r_payload, r_headers, r_key_id IS NOT NULL FROM queen.log_dlq_find_v2($1, $2, $3, $4)`, args,
		&l.ID, &l.Queue, &l.Partition, &l.Group, &l.TransactionID, &l.Payload, &l.Headers, &sealed)
	if errors.Is(err, pgx.ErrNoRows) {
		return Letter{}, false, nil
	}
	if err == nil {
		l.Payload, err = OpenSnapshot(s.db.Keys(), l.Payload, sealed)
	}
	if err == nil {
		if l.Headers, err = headers.Parse(l.Headers); err != nil {
			err = fmt.Errorf("read dead letter: %w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	return l, err == nil, err
}

// OpenSnapshot returns the payload of a dead letter from its stored form.
func OpenSnapshot(keys *envelope.Keyring, stored []byte, sealed bool) ([]byte, error) {
	if !sealed {
		return DecodeSnapshot(restoreExponents(stored)), nil
	}
	payload, err := keys.Open(nil, stored)
	if err != nil {
		return nil, fmt.Errorf("read dead letter: %w: %w", sqlcall.ErrUnreadable, err)
	}
	return payload, nil
}

// ReplayResult is the outcome of a replay.
type ReplayResult string

// The results of a replay.
const (
	ReplayMoved     ReplayResult = "moved"
	ReplayDuplicate ReplayResult = "duplicate" // the partition already has the message; nothing changed
	ReplayGone      ReplayResult = "gone"      // the dead letter does not exist
)

// Replayed is the result of log_dlq_replay_v1.
type Replayed struct {
	Result ReplayResult `json:"result"`
	Offset int64        `json:"offset"` // offset of the moved message, or of the existing duplicate
}

// DLQDelete deletes the dead letters of all groups for a partition and transaction id, and returns
// their number (log_dlq_delete_v1).
func (s *Store) DLQDelete(ctx context.Context, tenant, partition uuid.UUID, txn string) (n int64, err error) {
	err = sqlcall.For(s.db, tenant).Confirmed().Row(ctx, "delete dead letters", `SELECT queen.log_dlq_delete_v1($1, $2, $3)`, []any{partition, txn, tenant}, &n)
	return n, err
}

// DLQDeleteByID deletes one dead letter, and returns 0 if the tenant has none with this id
// (log_dlq_delete_by_id_v1).
func (s *Store) DLQDeleteByID(ctx context.Context, tenant, id uuid.UUID) (n int64, err error) {
	err = sqlcall.For(s.db, tenant).Confirmed().Row(ctx, "delete dead letter", `SELECT queen.log_dlq_delete_by_id_v1($1, $2)`, []any{id, tenant}, &n)
	return n, err
}

// DLQPurge deletes up to rows dead letters that match f in one transaction, and returns their
// number (log_dlq_purge_step_v1). f must name a queue; its paging fields are ignored.
func (s *Store) DLQPurge(ctx context.Context, f DLQFilter, rows int) (n int64, err error) {
	body, err := f.Argument(ctx, s.db, nil)
	if err != nil {
		return 0, fmt.Errorf("purge dead letters: %w", err)
	}
	err = sqlcall.For(s.db, f.Tenant).Confirmed().Row(ctx, "purge dead letters", `SELECT queen.log_dlq_purge_step_v1($1, $2)`, []any{body, rows}, &n)
	return n, err
}
