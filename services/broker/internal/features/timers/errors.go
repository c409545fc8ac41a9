package timers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// Error codes of the timer routes.
const (
	CodeMisconfigured = "timers_misconfigured"
	CodeError         = "timers_error"
)

// Reasons for rejecting a request. The procedure adds its own, which start with QTIMER.
const (
	ReasonBadBody           = "timers_bad_body"
	ReasonBadOp             = "timers_bad_op"
	ReasonTooManyOps        = "timers_too_many_ops"
	ReasonServerOwned       = "timers_server_owned_field"
	ReasonQueueRequired     = "timers_queue_required"
	ReasonDelayRequired     = "timers_delay_required"
	ReasonPayloadRequired   = "timers_payload_required"
	ReasonPayloadNotBase64  = "timers_payload_not_base64"
	ReasonPayloadTooLarge   = "timers_payload_too_large"
	ReasonEncryptedConflict = "timers_encrypted_conflict"
	ReasonHorizon           = "timers_horizon"
)

// badRequest returns the error for an invalid request.
func badRequest(reason, format string, args ...any) *wire.RejectionError {
	return &wire.RejectionError{Code: entry.CodeTimersBadRequest, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// Reasons for failures that the request did not cause.
const (
	reasonPool       = "timers_pool_exhausted"
	reasonTimeout    = "timers_timeout"
	reasonConnection = "connection"
	reasonUnreadable = "timers_result_unreadable"
	reasonMissing    = "timers_result_missing"
)

// retryAfter is the delay before the retry of a call that found the database busy or unavailable.
const retryAfter = time.Second

// procedurePrefix starts the texts of the errors that the timer procedures raise.
const procedurePrefix = "QTIMER"

// rejectionOf converts an error of the store to an API error.
func rejectionOf(err error) *wire.RejectionError {
	var rejected *RequestError
	r := failure(err)
	if errors.As(err, &rejected) {
		r = rejectedFor(rejected)
	}
	r.Cause = err
	return r
}

func rejectedFor(r *RequestError) *wire.RejectionError {
	if strings.HasPrefix(r.Text, procedurePrefix) {
		return &wire.RejectionError{Code: entry.CodeTimersBadRequest, Reason: r.Text, Detail: r.Hint}
	}
	return badRequest(ReasonPayloadNotBase64, "%s", r.Text) // the error comes from PostgreSQL's base64 decoder
}

// failure maps the errors that the request did not cause.
func failure(err error) *wire.RejectionError {
	text, fromServer := dbcall.ServerText(err)
	_, noKey := sqlcall.MissingKey(err)
	switch {
	case noKey:
		return unavailable(wire.CodeKeyMissing, text)
	case errors.Is(err, pgdb.ErrExhausted):
		return unavailable(reasonPool, "all connections for timers are in use")
	case errors.Is(err, pgdb.ErrPool):
		return unavailable(reasonConnection, "the database cannot be reached")
	case errors.Is(err, pgdb.ErrStandbyWait):
		return unavailable(reasonTimeout, dbcall.Detail(err))
	case errors.Is(err, context.DeadlineExceeded), dbcall.Canceled(err), errors.Is(err, sqlcall.ErrLocked):
		return unavailable(reasonTimeout, dbcall.TimeoutText)
	case sqlcall.Unreadable(err):
		return broken(CodeError, reasonUnreadable, err.Error())
	case !fromServer:
		return unavailable(reasonConnection, "the connection to the database was lost")
	}
	switch sqlcall.Classify(err) {
	case sqlcall.Transient:
		return unavailable(text, "")
	case sqlcall.RetryLater:
		return broken(CodeMisconfigured, "", text)
	}
	return broken(CodeError, "", text)
}

func unavailable(reason, detail string) *wire.RejectionError {
	return &wire.RejectionError{
		Code: limits.CodeTimersUnavailable, Reason: reason, Detail: detail, RetryAfter: retryAfter,
	}
}

// broken returns an error that a retry will not fix.
func broken(code, reason, detail string) *wire.RejectionError {
	return &wire.RejectionError{Code: code, Reason: reason, Detail: detail}
}
