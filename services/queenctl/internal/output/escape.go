package output

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// unsafe reports whether a terminal would act on a character instead of showing it: C0 and C1
// controls, line separators, and the characters that reorder text.
func unsafe(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Escape makes text safe for one line of a terminal. It replaces control characters, including
// line breaks and tabs, and invalid UTF-8 with escapes such as \n, \x1b and \u202e.
func Escape(text string) string { return escape(text, "") }

// escapeLines is Escape for text of several lines. It keeps line feeds and tabs.
func escapeLines(text string) string { return escape(text, "\n\t") }

func escape(text, keep string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, unsafe) {
		return text
	}
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 || unsafe(r) && !strings.ContainsRune(keep, r) {
			quoted := strconv.QuoteToASCII(text[:size])
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// escapeQuoted replaces unsafe characters in encoded JSON or YAML with \u escapes. They can occur
// only between double quotes there, so the document keeps its value.
func escapeQuoted(document []byte) []byte {
	out := make([]byte, 0, len(document))
	for _, r := range string(document) {
		if r != '\n' && unsafe(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}

// Truncate shortens text to at most n characters, of which the last is then an ellipsis.
func Truncate(text string, n int) string {
	if utf8.RuneCountInString(text) <= n {
		return text
	}
	if n < 1 {
		return ""
	}
	return string([]rune(text)[:n-1]) + "…"
}
