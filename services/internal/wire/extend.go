package wire

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// DefaultExtendSeconds is the length of an extension whose body does not specify one.
const DefaultExtendSeconds = 60

var extendNames = NewNames("seconds").Ignoring(KindLease)

// ReadExtend returns the seconds in the body of a lease extension. An empty body selects the default.
// The value is truncated to a whole number and clamped to its range.
func ReadExtend(body []byte) (seconds int, w Warnings, err error) {
	f := ReadOptionalObject(body, extendNames)
	text, given := f.Scalar("seconds")
	if !given {
		return DefaultExtendSeconds, f.Warnings(), f.err
	}
	sent, err := strconv.ParseFloat(text, 64) // infinite when it is out of range
	if errors.Is(err, strconv.ErrSyntax) || strings.Trim(text, "0123456789+-.eE") != "" {
		f.Invalid("seconds", "a number")
		sent = DefaultExtendSeconds
	}
	return int(max(1, min(sent, math.MaxInt32))), f.Warnings(), f.err
}

// ExtendResult is the outcome of a lease extension.
type ExtendResult struct {
	LeaseID   string
	Renewed   int
	ExpiresAt string // earliest expiry of the renewed leases, or "" if there are none
}

// ExtendResponse is the response to a lease extension. Clients read the expiry under one of three names.
type ExtendResponse struct {
	LeaseID        string  `json:"leaseId"`
	Success        bool    `json:"success"`
	Renewed        int     `json:"renewed"`
	NewExpiresAt   *string `json:"newExpiresAt"`
	ExpiresAt      *string `json:"expiresAt"`
	LeaseExpiresAt *string `json:"lease_expires_at"`
	Code           AckCode `json:"code,omitempty"`
}

// Response returns the response that reports r.
func (r ExtendResult) Response() ExtendResponse {
	if r.Renewed == 0 {
		return ExtendResponse{LeaseID: r.LeaseID, Code: CodeLeaseLost}
	}
	at := &r.ExpiresAt
	return ExtendResponse{LeaseID: r.LeaseID, Success: true, Renewed: r.Renewed, NewExpiresAt: at, ExpiresAt: at, LeaseExpiresAt: at}
}
