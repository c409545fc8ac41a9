package entry

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/queenmq/queen/services/internal/wire"
)

// MaxKeyBytes limits the key of a timer or a schedule.
const MaxKeyBytes = 1024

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

// NameContains returns a function that reports whether a name contains text, ignoring letter case, Unicode composition
// and white space around text. PostgreSQL's lower and ILIKE cannot do that, because they follow the database's locale.
func NameContains(text string) func(name string) bool {
	text = fold(strings.TrimSpace(text))
	return func(name string) bool { return strings.Contains(fold(name), text) }
}

func fold(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII }) {
		return strings.ToLower(text)
	}
	// Folding alone would keep the Turkish İ and ı apart from i.
	return cases.Fold().String(strings.ToLower(strings.ToUpper(norm.NFC.String(text))))
}
