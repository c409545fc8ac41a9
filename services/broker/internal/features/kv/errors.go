package kv

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Codes of failures that the request did not cause.
const (
	codeMisconfigured = "kv_misconfigured"
	codeError         = "kv_error"
)

// retryAfter is the delay before the retry of a call that found the database busy or unavailable.
const retryAfter = time.Second

// codeCanceled is the SQLSTATE of a statement timeout.
const codeCanceled = "57014"

// paused rejects a write while the connection pool is exhausted.
func paused() error {
	return unavailable("kv_standalone_paused", "writes outside transactions are paused while all connections for keys are in use")
}

// rejection converts an error of the store to an API error.
func rejection(err error) error {
	var requested *store.KVRequestError
	r := failure(err)
	if errors.As(err, &requested) {
		r = rejectedFor(requested)
	}
	r.Cause = err
	return r
}

func rejectedFor(r *store.KVRequestError) *wire.RejectionError {
	out := &wire.RejectionError{Code: entry.CodeKVBadRequest, Reason: r.Reason, Detail: r.Detail}
	if r.TooLarge {
		out.Code = wire.CodePayloadTooLarge
	}
	return out
}

// failed reports whether a rejection is caused by the broker or the database, not by the request.
func failed(r *wire.RejectionError) bool {
	return r.Code == limits.CodeKVUnavailable || r.Code == codeMisconfigured || r.Code == codeError
}

// failure maps the errors that the request did not cause.
func failure(err error) *wire.RejectionError {
	text, fromServer := dbcall.ServerText(err)
	switch {
	case errors.Is(err, pgdb.ErrExhausted):
		return unavailable("kv_pool_exhausted", "all connections for keys are in use")
	case errors.Is(err, pgdb.ErrPool):
		return unavailable("connection", "the database cannot be reached")
	case errors.Is(err, pgdb.ErrStandbyWait):
		return unavailable("kv_timeout", dbcall.Detail(err))
	case errors.Is(err, context.DeadlineExceeded), pgdb.SQLState(err) == codeCanceled, errors.Is(err, sqlcall.ErrLocked):
		return unavailable("kv_timeout", dbcall.TimeoutText)
	case !fromServer:
		return unavailable("connection", "the connection to the database was lost")
	}
	switch sqlcall.Classify(err) {
	case sqlcall.Transient:
		return unavailable(text, "")
	case sqlcall.RetryLater:
		return &wire.RejectionError{Code: codeMisconfigured, Detail: text}
	}
	return &wire.RejectionError{Code: codeError, Detail: text}
}

func unavailable(reason, detail string) *wire.RejectionError {
	return &wire.RejectionError{
		Code: limits.CodeKVUnavailable, Reason: reason, Detail: detail, RetryAfter: retryAfter,
	}
}

func misread(reason, detail string) error {
	return &wire.RejectionError{Code: codeError, Reason: reason, Detail: detail}
}
