package entry

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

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
