package wire

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// Limits of texts that are not names.
const (
	// MaxErrorBytes is how much of an ack's error is kept. It also limits a search in errors.
	// queen.error_bytes_v1 has the same value.
	MaxErrorBytes = 4096
	// MaxTextBytes limits every text that has no limit of its own. It has room for a page token made of
	// escaped names.
	MaxTextBytes = 16 << 10
)

// errorText reads the error of an ack. A long one is shortened, because rejecting the ack would leave
// its message leased.
func (f *Fields) errorText(previous string) string {
	text := f.textStart("error", previous, MaxErrorBytes)
	if len(text) <= MaxErrorBytes {
		return text
	}
	f.Warn(`member "error" is shortened to ` + strconv.Itoa(MaxErrorBytes) + " bytes")
	// The cut may split a character, which is then dropped.
	return strings.Clone(strings.ToValidUTF8(text[:MaxErrorBytes], ""))
}

// quotedStart cuts a JSON string far enough behind limit that its content still exceeds limit, so that
// a huge one is never copied.
func quotedStart(quoted []byte, limit int) []byte {
	const escape = len(`\u0000`)
	enough := escape * (limit + escape)
	if len(quoted) <= enough+escape {
		return quoted
	}
	end := 1
	for end < enough {
		switch {
		case bytes.HasPrefix(quoted[end:], []byte(`\u`)):
			end += escape
		case quoted[end] == '\\':
			end += len(`\n`)
		default:
			end++
		}
	}
	return append(slices.Clip(quoted[:end]), '"')
}

// ExpandedLength returns the length of a JSON value plus the exponents of its numbers. PostgreSQL
// writes numbers out in full, so a short value can take gigabytes there.
func ExpandedLength(value []byte) int {
	const exponentCap = 1 << 24 // prevents overflow, and is beyond what PostgreSQL accepts
	n := len(value)
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case '"':
			for i++; i < len(value) && value[i] != '"'; i++ {
				if value[i] == '\\' {
					i++
				}
			}
		case 'e', 'E': // also the end of true and false, which no digit follows
			exponent := 0
			for ; i+1 < len(value) && (value[i+1] == '+' || value[i+1] == '-' || '0' <= value[i+1] && value[i+1] <= '9'); i++ {
				if digit := value[i+1]; digit >= '0' {
					exponent = min(10*exponent+int(digit-'0'), exponentCap)
				}
			}
			n += exponent
		}
	}
	return n
}
