package store

import (
	"encoding/json"
	"errors"
	"fmt"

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
		cause = &TxRejectedError{Reason: TxReasonAckRejected, Code: wire.CodeAlreadyCommitted, Text: pg.Hint + "; " + rolledBack, cause: cause}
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
