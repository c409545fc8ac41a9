package auth

import "github.com/queenmq/queen/services/broker/internal/entry"

// Kind says why a request is rejected.
type Kind int

// The kinds of rejection.
const (
	Unauthenticated Kind = iota + 1 // the token is missing or not valid
	Malformed                       // the tenant header cannot be read
	Unavailable                     // the token cannot be checked now, and may be valid
)

// Error rejects a request. Existing clients may match Text.
type Error struct {
	Kind   Kind
	Text   string
	Detail string // may be empty
}

func (e *Error) Error() string { return e.Text }

func unauthenticated(text, detail string) error { return &Error{Unauthenticated, text, detail} }

func unavailable(detail string) error { return &Error{Unavailable, "Signing keys unavailable", detail} }

func forbid(detail string) error { return &entry.ForbiddenError{Detail: detail} }
