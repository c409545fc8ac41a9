package wire

import (
	"fmt"
	"strings"
)

// Error reports a malformed request. Text is sent to the client.
type Error struct{ Text string }

// Error implements error.
func (e *Error) Error() string { return e.Text }

// Clip shortens client input for use in an error message.
func Clip[T string | []byte](sent T) string {
	const enough = 80
	if len(sent) <= enough {
		return string(sent)
	}
	return strings.ToValidUTF8(string(sent[:enough]), "") + "…"
}

// Invalid returns the *Error for a malformed request. Its text is meant for the client.
func Invalid(format string, args ...any) error {
	return &Error{strings.TrimPrefix(fmt.Sprintf(format, args...), "jsontext: ")}
}
