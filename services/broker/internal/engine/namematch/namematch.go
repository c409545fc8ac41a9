// Package namematch finds a text in names, ignoring letter case and Unicode composition. PostgreSQL's
// lower and ILIKE cannot do that, because they follow the database's locale.
package namematch

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
)

// Containing returns a function that reports whether a name contains text. White space around text is ignored.
func Containing(text string) func(name string) bool {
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
