package wire

import "time"

// RejectionError is the error for a rejected request on keys or timers. Clients branch on the
// code and may read the reason. The detail is human-readable. Its JSON is the body of the response.
type RejectionError struct {
	Code   string `json:"error"`            // such as kv_bad_request
	Reason string `json:"reason,omitempty"` // a more specific cause
	Detail string `json:"detail,omitempty"` // what is wrong, and what is allowed
	// RetryAfter is when the request may be sent again; the header carries whole
	// seconds, rounded up. Zero leaves it out.
	RetryAfter time.Duration `json:"-"`
	// Hint goes into the header x-queen-timers-hint, unless it is empty.
	Hint string `json:"-"`
	// Cause is the underlying error, if any. It is not sent to the client.
	Cause error `json:"-"`
}

// Codes that keys and timers share.
const (
	CodeRateLimited     = "rate_limited"
	CodeFeatureGated    = "feature_gated"
	CodePayloadTooLarge = "payload_too_large"
)

// Error implements error.
func (r *RejectionError) Error() string {
	text := r.Code
	if r.Reason != "" {
		text += ": " + r.Reason
	}
	if r.Detail != "" {
		text += ": " + r.Detail
	}
	return text
}

// Unwrap returns the cause.
func (r *RejectionError) Unwrap() error { return r.Cause }

// RetrySeconds returns the value of the Retry-After header, or 0 if there is none.
func (r *RejectionError) RetrySeconds() int {
	if r.RetryAfter <= 0 {
		return 0
	}
	return int((r.RetryAfter + time.Second - 1) / time.Second)
}
