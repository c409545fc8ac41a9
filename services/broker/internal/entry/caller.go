package entry

import (
	"time"

	"github.com/google/uuid"
)

// Roles is a set of roles.
type Roles uint8

// The roles.
const (
	Admin Roles = 1 << iota
	ReadWrite
	ReadOnly
	WriteOnly
)

// Names returns the names of the roles in the set, beginning with the most privileged.
func (r Roles) Names() []string {
	names := []string{}
	for i, name := range [...]string{"admin", "read-write", "read-only", "write-only"} {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Caller is the sender of a request. Requests with the same token share one, so it must not be
// modified.
type Caller struct {
	Subject string // empty without a token, or if the token has none
	Roles   Roles
	Tenant  uuid.UUID
	Expires time.Time // zero if the token does not expire
	// AcceptedUntil is Expires plus the allowed clock skew.
	AcceptedUntil time.Time
	// Exempt callers need no role, because the operator has opened their request to anyone.
	Exempt bool
}

// Wait returns how long a request of this caller may wait, at most limit. The wait ends when the
// token expires. A token that is accepted only because of the clock skew may wait until that has
// passed too, or its client would poll without a pause until then.
func (c *Caller) Wait(limit time.Duration) time.Duration {
	if c.Expires.IsZero() {
		return limit
	}
	left := time.Until(c.Expires)
	if left <= 0 {
		left = time.Until(c.AcceptedUntil)
	}
	return max(min(limit, left), 0)
}
