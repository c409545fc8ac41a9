package wire

import (
	"fmt"
)

// Codes of an EphemeralError, besides CodeRateLimited and CodeFeatureGated.
const (
	CodeEphemeralBadRequest      = "ephemeral_bad_request"
	CodeEphemeralQuota           = "ephemeral_quota_exceeded"
	CodeEphemeralNotFound        = "ephemeral_queue_not_found"
	CodeEphemeralFull            = "queue_full"
	CodeEphemeralConfigureFailed = "ephemeral_configure_failed"
	CodeEphemeralDeleteFailed    = "ephemeral_delete_failed"
	CodeEphemeralUnavailable     = "ephemeral_unavailable"
	CodeEphemeralOwnerMoved      = "owner_moved"
	CodeEphemeralForwardFailed   = "ephemeral_forward_failed"
	CodeEphemeralDisabled        = "ephemeral_disabled"
)

// EphemeralError rejects a request on an ephemeral queue. Clients branch on the code.
type EphemeralError struct {
	Code, Text string
	Cause      error `json:"-"` // for the log; may be nil
}

// EphemeralErrorf returns an EphemeralError with a formatted text.
func EphemeralErrorf(code, format string, args ...any) *EphemeralError {
	return &EphemeralError{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e *EphemeralError) Error() string {
	if e.Cause != nil {
		return e.Text + ": " + e.Cause.Error()
	}
	return e.Text
}

// Unwrap returns the cause.
func (e *EphemeralError) Unwrap() error { return e.Cause }
