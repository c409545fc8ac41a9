package browse

import (
	"bytes"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// matcher finds a text in payloads, however a producer has encoded the JSON and however a viewer has
// formatted it. It is not safe for concurrent use.
type matcher struct {
	// A backslash in the text is either meant literally or was copied from JSON, so both are tried.
	literal, unescaped []byte
	buf                []byte
}

func newMatcher(text string) *matcher {
	return &matcher{
		literal:   bytes.TrimSpace(normalise(nil, []byte(text), false)),
		unescaped: bytes.TrimSpace(normalise(nil, []byte(text), true)),
	}
}

// in reports whether a payload contains the text.
func (m *matcher) in(payload []byte) bool {
	m.buf = normalise(m.buf[:0], payload, true)
	return bytes.Contains(m.buf, m.literal) || len(m.unescaped) > 0 && bytes.Contains(m.buf, m.unescaped)
}

// normalise appends text to the empty dst in lower case and without the white space around JSON
// punctuation. It treats strings like the rest, because a search text can begin inside one.
func normalise(dst, text []byte, unescape bool) []byte {
	afterPunctuation := false
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if r == '\\' && unescape {
			r, size = decodeEscape(text)
		}
		text = text[size:]
		switch r {
		case '{', '}', '[', ']', ':', ',':
			dst, afterPunctuation = append(bytes.TrimRight(dst, " \t\r\n"), byte(r)), true
		case ' ', '\t', '\r', '\n':
			if !afterPunctuation {
				dst = append(dst, byte(r))
			}
		default:
			// Going through upper case also unites letters with two lower cases, such as sigma.
			dst, afterPunctuation = utf8.AppendRune(dst, unicode.ToLower(unicode.ToUpper(r))), false
		}
	}
	return dst
}

// decodeEscape returns the character of the JSON escape at the start of text, and its length. A
// backslash that starts no escape stands for itself.
func decodeEscape(text []byte) (r rune, size int) {
	if first, ok := codeUnit(text); ok {
		second, _ := codeUnit(text[codeUnitSize:])
		if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
			return pair, 2 * codeUnitSize
		}
		return first, codeUnitSize
	}
	if len(text) > 1 {
		if i := strings.IndexByte(`"\/bfnrt`, text[1]); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2
		}
	}
	return '\\', 1
}

const codeUnitSize = len(`\u0000`)

// codeUnit reads an escape of the form \uXXXX.
func codeUnit(text []byte) (rune, bool) {
	if len(text) < codeUnitSize || !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0, false
	}
	n, err := strconv.ParseUint(string(text[2:codeUnitSize]), 16, 16)
	return rune(n), err == nil //nolint:gosec // it has 16 bits
}
