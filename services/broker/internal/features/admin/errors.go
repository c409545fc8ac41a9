package admin

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/queenmq/queen/pkg/store"
)

// The reasons of a ResultError.
var (
	ErrNotFound  = errors.New("not found")
	ErrInvalid   = errors.New("invalid argument")
	ErrProcedure = errors.New("procedure reported an error")
)

// Errors for an unknown queue or partition, in the form that the procedures use.
var (
	ErrNoQueue     = &ResultError{ErrNotFound, store.RawJSON(`{"error":"Queue not found"}`)}
	ErrNoPartition = &ResultError{ErrNotFound, store.RawJSON(`{"error":"Partition not found"}`)}
)

var (
	// ErrMaintenance rejects a replay or ends a redrive.
	ErrMaintenance = errors.New("push maintenance is on")
	// ErrNoDeadLetter means that a dead letter was replayed or deleted, or never existed.
	ErrNoDeadLetter = errors.New("no such dead letter")
	// ErrNotStored means that a mode or a switch has changed on this broker only.
	ErrNotStored = errors.New("change was not stored")
)

// ResultError is a result of a procedure that reports an error.
type ResultError struct {
	Reason error
	Result store.RawJSON // meant for the client
}

func (e *ResultError) Error() string { return e.Reason.Error() + ": " + string(e.Result) }
func (e *ResultError) Unwrap() error { return e.Reason }

// checked returns a result, or the *ResultError that it reports. A procedure marks an invalid argument
// with the member "invalid". Apart from that it can fail in only one way, so the caller says what a
// top-level "error" member means.
func checked(doc store.RawJSON, meaning error) (store.RawJSON, error) {
	var result struct {
		Error   json.RawMessage `json:"error"`
		Invalid json.RawMessage `json:"invalid"`
	}
	switch {
	case !bytes.Contains(doc, []byte(`"error"`)), // avoids parsing a result that may be megabytes long
		json.Unmarshal(doc, &result) != nil, result.Error == nil, string(result.Error) == "null":
		return doc, nil //nolint:nilerr // a document that is not an object reports no error
	case result.Invalid != nil:
		meaning = ErrInvalid
	}
	return nil, &ResultError{meaning, doc}
}
