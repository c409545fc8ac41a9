package store

import (
	"bytes"
	"strconv"
)

const (
	// expandedBytes is the size above which a dead letter may be one that queen.page_row_v1 does not list.
	expandedBytes = 8 << 20
	// exponentZeros is the number of zeros from which an exponent is restored. No 64-bit integer has as
	// many, so none becomes a float for its consumer.
	exponentZeros = 20
)

// restoreExponents undoes the expansion of numbers in a large payload that jsonb has printed. Releases
// before schema generation 7 stored such payloads, which could otherwise be too large to replay.
func restoreExponents(printed []byte) []byte {
	if len(printed) <= expandedBytes {
		return printed
	}
	var out []byte
	copied, inString := 0, false
	for i := 0; i < len(printed); i++ {
		switch c := printed[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && '0' <= c && c <= '9':
			end := len(printed) - len(bytes.TrimLeft(printed[i:], "0123456789."))
			if digits, exponent := splitZeros(printed[i:end]); end-i-len(digits) >= exponentZeros {
				out = append(append(out, printed[copied:i]...), digits...)
				out, copied = strconv.AppendInt(append(out, 'e'), int64(exponent), 10), end
			}
			i = end - 1
		}
	}
	if out == nil {
		return printed
	}
	return append(out, printed[copied:]...)
}

// splitZeros writes a number without a sign or an exponent as digits times a power of ten.
func splitZeros(number []byte) (digits []byte, exponent int) {
	if fraction, ok := bytes.CutPrefix(number, []byte("0.")); ok {
		significant := max(len(bytes.TrimLeft(fraction, "0")), 1)
		return fraction[len(fraction)-significant:], -len(fraction)
	}
	if bytes.IndexByte(number, '.') >= 0 {
		return number, 0
	}
	digits = bytes.TrimRight(number, "0")
	return digits, len(number) - len(digits)
}
