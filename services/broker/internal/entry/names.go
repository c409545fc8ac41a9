package entry

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/queenmq/queen/pkg/wire"
)

// MaxKeyBytes limits the key of a timer or a schedule.
const MaxKeyBytes = 1024

// Invalid returns the *wire.Error for a malformed request. Its text is meant for the client.
func Invalid(format string, args ...any) error {
	return &wire.Error{Text: fmt.Sprintf(format, args...)}
}

// CheckNames validates the names that a call refers to. Each may be empty.
func CheckNames(queue, partition, group string) error {
	return cmp.Or(wire.CheckName(wire.KindQueue, queue), wire.CheckName(wire.KindPartition, partition), wire.CheckName(wire.KindGroup, group))
}

// TextProblem returns the reason why s cannot be passed to PostgreSQL as text, or "" if it can.
func TextProblem(s string) string {
	switch {
	case len(s) > wire.MaxTextBytes:
		return fmt.Sprintf("longer than %d bytes", wire.MaxTextBytes)
	case !utf8.ValidString(s):
		return "not valid UTF-8"
	case strings.ContainsRune(s, 0):
		return "holds a NUL"
	}
	return ""
}

// KeyProblem is like TextProblem for the key of a timer or a schedule.
func KeyProblem(key string) string {
	switch {
	case key == "":
		return "missing in the path"
	case len(key) > MaxKeyBytes:
		return fmt.Sprintf("longer than %d bytes", MaxKeyBytes)
	}
	return TextProblem(key)
}
