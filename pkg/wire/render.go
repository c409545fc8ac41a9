package wire

import (
	"encoding/binary"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"
)

// appendString renders a JSON string. Its input has been checked on the way in,
// or comes from the database, which holds only valid UTF-8; anything else is
// rendered with replacement characters.
func appendString(dst []byte, s string) []byte {
	if !standsAsItIs(s) {
		dst, _ = jsontext.AppendQuote(dst, s) // the error only tells of a replacement
		return dst
	}
	dst = append(dst, '"')
	dst = append(dst, s...)
	return append(dst, '"')
}

// standsAsItIs says that a string needs no escapes and no check: printable ASCII.
// Eight bytes are tested at once (Warren, Hacker's Delight, 6-1): each term sets the high
// bit of some byte if there is one of its kind.
func standsAsItIs(s string) bool {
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

// appendUUID renders a quoted UUID without an intermediate string.
func appendUUID(dst []byte, id uuid.UUID) []byte {
	const digits = "0123456789abcdef"
	const blank = `"00000000-0000-0000-0000-000000000000"`
	at := len(dst) + 1
	dst = append(dst, blank...)
	for i, b := range id {
		if i == 4 || i == 6 || i == 8 || i == 10 {
			at++
		}
		dst[at], dst[at+1] = digits[b>>4], digits[b&15]
		at += 2
	}
	return dst
}

// appendOptional renders "" as null.
func appendOptional(dst []byte, s string) []byte {
	if s == "" {
		return append(dst, "null"...)
	}
	return appendString(dst, s)
}

func appendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, "true"...)
	}
	return append(dst, "false"...)
}

// AppendError renders the generic error envelope.
func AppendError(dst []byte, text string) []byte {
	dst = append(dst, `{"error":`...)
	return append(appendString(dst, text), '}')
}
