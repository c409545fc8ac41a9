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

// AppendExtendResult renders the response to a lease extension.
func AppendExtendResult(dst []byte, r ExtendResult) []byte {
	dst = append(dst, `{"leaseId":`...)
	dst = AppendString(dst, r.LeaseID)
	dst = append(dst, `,"success":`...)
	dst = appendBool(dst, r.Renewed > 0)
	dst = append(dst, `,"renewed":`...)
	dst = strconv.AppendInt(dst, int64(r.Renewed), 10)
	for _, key := range []string{"newExpiresAt", "expiresAt", "lease_expires_at"} {
		dst = append(dst, `,"`...)
		dst = append(dst, key...)
		dst = append(dst, `":`...)
		dst = appendOptional(dst, r.ExpiresAt)
	}
	if r.Renewed == 0 {
		dst = appendCode(dst, CodeLeaseLost)
	}
	return append(dst, '}')
}
