package store

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// KVBadRequest is the KVRequestError reason for invalid operations that have no more specific reason.
const KVBadRequest = "kv_bad_request"

// KVRequestError is the error of key/value operations that were rejected as invalid. Nothing was
// written.
type KVRequestError struct {
	Reason   string // the API's error code, such as kv_bad_ttl
	Detail   string // names the operation and describes valid input
	TooLarge bool   // a key or a value is over its limit
	cause    error
}

// Error implements error.
func (e *KVRequestError) Error() string { return e.Reason + ": " + e.Detail }

// Unwrap returns the database error.
func (e *KVRequestError) Unwrap() error { return e.cause }

// KVPreconditionError is the error of a call in which a required write was not applied. Nothing was
// written. It is an expected outcome rather than a failure.
type KVPreconditionError struct {
	// Known reports whether the other fields are set. They are not if the database truncated a long
	// error detail.
	Known   bool
	Index   int // position of the operation
	Reason  string
	Version int64           // version of the conflicting row, 0 if there is none
	Value   json.RawMessage // value of the conflicting row
	cause   error
}

// Error implements error.
func (e *KVPreconditionError) Error() string { return "a required precondition was lost" }

// Unwrap returns the database error.
func (e *KVPreconditionError) Unwrap() error { return e.cause }

// KVApply applies one tenant's operations atomically (kv_apply_v1). ops is a JSON array, and the
// result is an array with one element per operation. Invalid operations return *KVRequestError, and a
// required write that was not applied returns *KVPreconditionError.
func (s *Store) KVApply(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return s.kvOperations(ctx, `SELECT queen.kv_apply_v1($1, $2)`, tenant, ops)
}

// KVTogether is like KVApply for a batch of operations from several callers (kv_together_v1). It
// waits only briefly for a locked key. After any error the operations must be retried one by one.
func (s *Store) KVTogether(ctx context.Context, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	return s.kvOperations(ctx, `SELECT queen.kv_together_v1($1, $2)`, tenant, ops)
}

func (s *Store) kvOperations(ctx context.Context, call string, tenant uuid.UUID, ops json.RawMessage) (json.RawMessage, error) {
	var out []byte
	caller := sqlcall.For(s.db, tenant).ConfirmedIf(func() bool { return noWriteApplied(out) })
	if err := caller.Row(ctx, "key/value operations", call, []any{[]byte(ops), tenant}, &out); err != nil {
		return nil, KVError(err)
	}
	return out, nil
}

// noWriteApplied reports whether the results include writes, and none of those was applied.
func noWriteApplied(text []byte) (none bool) {
	if !bytes.Contains(text, []byte(`"applied": false`)) { // saves decoding the usual result
		return false
	}
	var results []struct {
		Applied *bool `json:"applied"` // nil for a read
	}
	if json.Unmarshal(text, &results) != nil {
		return true
	}
	for _, r := range results {
		if r.Applied != nil && *r.Applied {
			return false
		}
		none = none || r.Applied != nil
	}
	return none
}

// KVPage selects one page of a namespace. A zero Limit means 100.
type KVPage struct {
	Namespace, Prefix, After string
	Limit                    int
	KeysOnly, IncludeExpired bool
	// Contains is a part of the key. The broker applies it to the pages of KVList.
	Contains string
}

// KVList returns one page of a namespace for the console (kv_list_v1). A malformed namespace
// returns *KVRequestError.
func (s *Store) KVList(ctx context.Context, tenant uuid.UUID, p KVPage) (json.RawMessage, error) {
	var limit *int
	if p.Limit != 0 {
		limit = &p.Limit
	}
	out, err := sqlcall.For(s.db, tenant).JSON(ctx, "list keys", `SELECT queen.kv_list_v1($1, $2, $3, $4, $5, $6, $7)`,
		tenant, p.Namespace, p.Prefix, p.After, limit, p.KeysOnly, p.IncludeExpired)
	return out, KVError(err)
}

// KVNamespaces lists a tenant's namespaces with their row counts (kv_namespaces_v1).
func (s *Store) KVNamespaces(ctx context.Context, scope sqlcall.Scope) (json.RawMessage, error) {
	out, err := sqlcall.Within(s.db, scope).JSON(ctx, "list namespaces", `SELECT queen.kv_namespaces_v1($1)`, scope.Tenant)
	return out, KVError(err)
}

// KVError converts the errors that the key/value procedures raise to *KVRequestError or *KVPreconditionError,
// and returns other errors unchanged.
func KVError(err error) error {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return err
	}
	switch {
	case pg.Code == "23514" && pg.ConstraintName == "": // raised by the procedure, not by a constraint
		return kvPrecondition(pg, err)
	case (pg.Code == "22023" || pg.Code == "22001") && pg.TableName == "kv":
		return &KVRequestError{Reason: pg.Message, Detail: pg.Detail, TooLarge: pg.Code == "22001", cause: err}
	case sqlcall.UnstorableJSON(err):
		return &KVRequestError{Reason: KVBadRequest, Detail: fmt.Sprintf("the operations cannot be stored as JSON: %s", pg.Message), cause: err}
	}
	return err
}

func kvPrecondition(pg *pgconn.PgError, cause error) *KVPreconditionError {
	if pg.Hint != "" { // from log_transaction_keys_v1
		cause = &TxRefused{Reason: TxReasonAckRejected, Code: wire.CodeAlreadyCommitted, Text: pg.Hint + "; " + rolledBack, cause: cause}
	}
	var result struct {
		Index   int             `json:"index"`
		Reason  string          `json:"reason"`
		Version int64           `json:"version"`
		Value   json.RawMessage `json:"value"`
	}
	if json.Unmarshal([]byte(pg.Detail), &result) != nil {
		return &KVPreconditionError{cause: cause}
	}
	return &KVPreconditionError{
		Known: true, Index: result.Index, Reason: result.Reason, Version: result.Version, Value: result.Value, cause: cause,
	}
}
