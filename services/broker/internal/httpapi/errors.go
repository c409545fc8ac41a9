package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/wire"
)

// Errors that this package raises itself. The table in status.go gives each its status.
var (
	errNoRoute     = errors.New("no such route")
	errMethod      = errors.New("method not allowed")
	errPanic       = errors.New("panic")
	errInvalid     = errors.New("invalid argument")
	errNotFound    = errors.New("not found")
	errProcedure   = errors.New("procedure reported an error")
	errNotStored   = errors.New("change was not stored")
	errMaintenance = errors.New("push maintenance is on")
	errUnhealthy   = errors.New("database is unreachable")
)

func badRequest(text string) error { return &wire.Error{Status: http.StatusBadRequest, Text: text} }

// callError is a failed database call. Its text is sent to the client.
type callError struct {
	verb string
	err  error
}

func (e *callError) Error() string { return fmt.Sprintf("%s failed: %v", e.verb, e.err) }
func (e *callError) Unwrap() error { return e.err }

// resultError returns the error that the JSON result of a procedure reports, or nil. A
// procedure marks an invalid argument with the member "invalid". Apart from that it can
// fail in only one way, so the caller says what a top-level "error" member means.
func resultError(doc []byte, meaning error) error {
	if !bytes.Contains(doc, []byte(`"error"`)) {
		return nil // avoids parsing a result that may be megabytes long
	}
	var result struct {
		Error   json.RawMessage `json:"error"`
		Invalid json.RawMessage `json:"invalid"`
	}
	switch {
	case json.Unmarshal(doc, &result) != nil, result.Error == nil, string(result.Error) == "null":
		return nil //nolint:nilerr // a document that is not an object reports no error
	case result.Invalid != nil:
		return errInvalid
	}
	return meaning
}

// routingError translates the errors of echo's router.
func routingError(err error) error {
	if he, ok := errors.AsType[*echo.HTTPError](err); ok {
		switch he.Code {
		case http.StatusNotFound:
			return errNoRoute
		case http.StatusMethodNotAllowed:
			return errMethod
		}
	}
	return err
}
