package wire

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
)

// AppendString renders a JSON string. Its input was validated with the request or comes from the
// database, so it should be valid UTF-8. Invalid bytes become replacement characters.
func AppendString(dst []byte, s string) []byte {
	if !needsNoEscape(s) {
		dst, _ = jsontext.AppendQuote(dst, s) // the error only reports that a character was replaced
		return dst
	}
	dst = append(dst, '"')
	dst = append(dst, s...)
	return append(dst, '"')
}

// AppendObject renders an object, with its names in order. Unlike Marshal, it keeps the white space within the values.
func AppendObject(dst []byte, members map[string]json.RawMessage) []byte {
	dst = append(dst, '{')
	for i, name := range slices.Sorted(maps.Keys(members)) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(append(AppendString(dst, name), ':'), members[name]...)
	}
	return append(dst, '}')
}

// needsNoEscape reports whether s is printable ASCII that needs no escaping. It tests eight bytes at
// a time (Warren, Hacker's Delight, 6-1): each term sets a high bit if the word contains one class
// of unwanted byte.
func needsNoEscape[T string | []byte](s T) bool {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; len(s) >= 8; s = s[8:] {
		w := binary.LittleEndian.Uint64([]byte(s[:8]))
		if (w|(w+ones)|(w-' '*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&highs != 0 {
			return false
		}
	}
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			return false
		}
	}
	return true
}

// AppendUUID appends the canonical text of an id, 36 bytes, without an intermediate string.
func AppendUUID(dst []byte, id uuid.UUID) []byte {
	const digits = "0123456789abcdef"
	const blank = "00000000-0000-0000-0000-000000000000"
	dst = append(dst, blank...)
	text := dst[len(dst)-len(blank):]
	for i, at := range [...]uint8{0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34} {
		text[at], text[at+1] = digits[id[i]>>4], digits[id[i]&15]
	}
	return dst
}

// appendUUID renders an id as a JSON string.
func appendUUID(dst []byte, id uuid.UUID) []byte {
	return append(AppendUUID(append(dst, '"'), id), '"')
}

// appendOptional renders "" as null.
func appendOptional(dst []byte, s string) []byte {
	if s == "" {
		return append(dst, "null"...)
	}
	return AppendString(dst, s)
}
