package wire

import (
	"fmt"
	"net/http"
	"strings"
)

// Error reports a malformed request. Text is sent to the client. The readers set Status to 400.
type Error struct {
	Status int
	Text   string
}

// Error implements error.
func (e *Error) Error() string { return e.Text }

// clip shortens client input for use in an error message.
func clip[T string | []byte](sent T) string {
	const enough = 80
	if len(sent) <= enough {
		return string(sent)
	}
	return strings.ToValidUTF8(string(sent[:enough]), "") + "…"
}

// Invalid returns the *Error for a malformed request. Its text is meant for the client.
func Invalid(format string, args ...any) error {
	return &Error{http.StatusBadRequest, strings.TrimPrefix(fmt.Sprintf(format, args...), "jsontext: ")}
}
