package wire

import (
	"slices"
	"strconv"
	"strings"
)

// HeaderWarning is the response header that carries Warnings.
const HeaderWarning = "Queen-Warning"

// MaxWarnings bounds the warnings of one request, so that its header stays within the 4 KiB
// that proxies allow by default.
const MaxWarnings = 8

// Warnings name the parts of a request that were ignored or read as something else. Each is
// a short text of printable ASCII.
type Warnings []string

// With returns w with more appended, without duplicates and limited to MaxWarnings.
func (w Warnings) With(more ...string) Warnings {
	for _, text := range more {
		if len(w) < MaxWarnings && !slices.Contains(w, text) {
			w = append(slices.Clip(w), text)
		}
	}
	return w
}

// String is the value of the header.
func (w Warnings) String() string { return strings.Join(w, "; ") }

// quote makes a client's text safe for a header and a log line: short, quoted and ASCII.
func quote(sent string) string {
	const enough = 40
	if len(sent) > enough {
		return strconv.QuoteToASCII(strings.ToValidUTF8(sent[:enough], "")) + "..."
	}
	return strconv.QuoteToASCII(sent)
}

// WarnOnce adds at most one warning about a name or word, because the items of a request tend to
// repeat a mistake.
func (p *Parser) WarnOnce(about string, text func() string) {
	if len(p.warnings) < MaxWarnings && !slices.Contains(p.warned, about) {
		p.warned = append(p.warned, about)
		p.warnings = p.warnings.With(text())
	}
}
