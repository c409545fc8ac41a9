package listing

import (
	"regexp"
	"strings"
)

var (
	idPattern     = regexp.MustCompile(`(?i:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})|\b(?:0x)?[0-9a-fA-F]{16,}\b`)
	datePattern   = regexp.MustCompile(`\d{4}-\d{2}-\d{2}(?:[T ]\d{2}:\d{2}(?::\d{2}(?:\.\d+)?)?(?:Z|[+-]\d{2}(?::?\d{2})?)?)?`)
	numberPattern = regexp.MustCompile(`\d+`)
)

// Signature replaces the ids, dates and numbers in an error, as queen.dlq_signature_v1 does.
func Signature(text string) string {
	text = idPattern.ReplaceAllStringFunc(text, func(id string) string {
		if strings.Trim(strings.TrimPrefix(id, "0x"), "0123456789") == "" {
			return id
		}
		return "<id>"
	})
	text = numberPattern.ReplaceAllLiteralString(datePattern.ReplaceAllLiteralString(text, "<date>"), "<n>")
	return firstChars(strings.Join(strings.Fields(text), " "), 120)
}

func firstChars(text string, n int) string {
	for i := range text {
		if n--; n < 0 {
			return text[:i]
		}
	}
	return text
}
