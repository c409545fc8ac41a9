package browse

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/segment"
)

// Criteria say what a search looks for in messages. All that are not empty must match.
type Criteria struct {
	// Contains is text in the payload.
	Contains string
	// Header is "name", "name=value" or "name: value", in any letter case.
	Header string
	// TransactionID is a whole id, as a user has pasted it.
	TransactionID string
}

// Empty reports whether every message matches.
func (c Criteria) Empty() bool { return c == Criteria{} }

// filter applies Criteria. It is not safe for concurrent use.
type filter struct {
	text   *matcher // nil matches every payload
	header string
	ids    []string // nil matches every id
}

func newFilter(c Criteria) *filter {
	f := &filter{header: strings.TrimSpace(c.Header)}
	if c.Contains != "" {
		f.text = newMatcher(c.Contains)
	}
	if c.TransactionID != "" {
		f.ids = spellings(c.TransactionID)
	}
	return f
}

// bare removes what surrounds a value that is copied from a log, from JSON or from a mail: white space,
// invisible characters, quotes, commas and semicolons.
func bare(pasted string) string {
	return strings.TrimFunc(pasted, func(r rune) bool {
		return unicode.In(r, unicode.White_Space, unicode.Cf, unicode.Quotation_Mark) || strings.ContainsRune("`,;", r)
	})
}

// spellings returns the ids that a pasted text can stand for. The sidecar has only hashes, so they must be listed.
func spellings(pasted string) []string {
	id := bare(pasted)
	ids := []string{pasted, strings.TrimSpace(pasted), id}
	if uuid.Validate(id) == nil {
		ids = append(ids, strings.ToLower(id), strings.ToUpper(id))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// hashes returns the hashes of the wanted ids, or nil if any id matches.
func (f *filter) hashes() (hashes [][]byte) {
	for _, id := range f.ids {
		hashes = append(hashes, segment.AppendHash(nil, id))
	}
	return hashes
}

// matches tests a frame that is not encrypted or has been opened.
func (f *filter) matches(frame *segment.Frame) bool {
	return f.matchesID(frame) && (f.header == "" || hasHeader(frame.Headers, f.header)) && (f.text == nil || f.text.in(frame.Payload))
}

func (f *filter) matchesID(frame *segment.Frame) bool {
	return f.ids == nil || slices.Contains(f.ids, frame.TransactionID)
}

// onlyID reports whether a frame can be tested without its encryption key.
func (f *filter) onlyID() bool { return f.header == "" && f.text == nil }

// hasHeader tries every separator in wanted, because both names and values can contain them.
func hasHeader(object []byte, wanted string) bool {
	var headers map[string]string
	if len(object) == 0 || json.Unmarshal(object, &headers) != nil {
		return false
	}
	same := func(a, b string) bool { return strings.EqualFold(bare(a), bare(b)) }
	for name, value := range headers {
		if same(name, wanted) {
			return true
		}
		for i, r := range wanted {
			if (r == '=' || r == ':') && same(name, wanted[:i]) && same(value, wanted[i+1:]) {
				return true
			}
		}
	}
	return false
}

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
