package browse

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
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
