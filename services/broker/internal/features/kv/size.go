package kv

import (
	"bytes"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// valueSize returns the size of a well-formed JSON value as kv_value_size_v1 counts it: no
// whitespace between tokens, the shortest escapes in strings, and numbers without an exponent. The
// client's formatting therefore does not matter, and a short text such as 1e100000 is rejected
// before PostgreSQL expands it.
func valueSize(value []byte) int {
	size := 0
	for i := 0; i < len(value); {
		read, counted := 1, 1
		switch c := value[i]; {
		case c == '"':
			read, counted = stringSize(value[i:])
		case c == '-' || isDigit(c):
			read, counted = numberSize(value[i:])
		case c <= ' ':
			counted = 0
		}
		i, size = i+read, size+counted
	}
	return size
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// stringSize measures the string at the start of text.
func stringSize(text []byte) (read, size int) {
	saved := 0
	for read = 1; text[read] != '"'; read++ {
		if text[read] != '\\' {
			continue
		}
		read++
		switch text[read] {
		case '/':
			saved++
		case 'u':
			unit, _ := strconv.ParseUint(string(text[read+1:read+5]), 16, 16)
			saved += len(`\u0000`) - codeUnitSize(rune(unit))
		}
	}
	return read + 1, read + 1 - saved
}

// codeUnitSize returns the number of bytes that a UTF-16 code unit needs in a JSON string.
func codeUnitSize(r rune) int {
	switch {
	case utf16.IsSurrogate(r):
		return utf8.UTFMax / 2
	case bytes.ContainsRune([]byte("\"\\\b\f\n\r\t"), r):
		return len(`\n`)
	case r < ' ':
		return len(`\u0000`)
	}
	return utf8.RuneLen(r)
}

// numberSize measures the number at the start of text, as PostgreSQL prints a NUMERIC:
// all digits of the fraction are kept, and zero has no sign.
func numberSize(text []byte) (read, size int) {
	var whole, fraction, leadingZeros, exponent int
	counter := &whole
	for ; read < len(text); read++ {
		c := text[read]
		if c == '.' {
			counter = &fraction
		} else if isDigit(c) {
			if c == '0' && leadingZeros == whole+fraction {
				leadingZeros++
			}
			*counter++
		} else if c != '-' {
			break
		}
	}
	if read < len(text) && (text[read] == 'e' || text[read] == 'E') {
		start := read + 1
		for read = start + 1; read < len(text) && isDigit(text[read]); {
			read++
		}
		e, _ := strconv.ParseInt(string(text[start:read]), 10, 32) // saturates on overflow
		exponent = int(e)
	}
	size = 1
	if leadingZeros < whole+fraction {
		size = max(1, whole+exponent-leadingZeros)
		if text[0] == '-' {
			size++
		}
	}
	if scale := fraction - exponent; scale > 0 {
		size += len(".") + scale
	}
	return read, size
}
