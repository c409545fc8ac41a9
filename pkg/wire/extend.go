package wire

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// DefaultExtendSeconds is how far a lease is extended when the body says nothing.
const DefaultExtendSeconds = 60

var extendNames = NewNames("seconds").Ignoring(KindLease)

// ReadExtend reads the body of a lease extension: the seconds. A body that is empty, or no JSON
// object at all, means the default. A fraction is cut off, and what is out of range becomes the
// nearest bound.
func ReadExtend(body []byte) (seconds int, w Warnings, err error) {
	f := ReadOptionalObject(body, extendNames)
	if f.err != nil && (CheckPayload(body) != nil || jsontext.Value(body).Kind() != '{') {
		return DefaultExtendSeconds, Warnings{"the body is no JSON object and is ignored"}, nil //nolint:nilerr // the warning reports it
	}
	text, given := f.scalar("seconds")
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
	ExpiresAt string // earliest expiry among the renewed, "" without any
}

// AppendExtendResult renders the answer of a lease extension.
func AppendExtendResult(dst []byte, r ExtendResult) []byte {
	dst = append(dst, `{"leaseId":`...)
	dst = appendString(dst, r.LeaseID)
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
	return append(dst, '}')
}
