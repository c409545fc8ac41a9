package wire

import "bytes"

// A plain value is JSON (RFC 8259) without whitespace between tokens, without exponents, and with
// only printable ASCII and no escapes in its strings. Such strings are scanned eight bytes at a
// time. The JSON library scans one byte at a time, which otherwise dominates the cost of a push.
//
// Each function here takes the offset where a token starts and returns the offset where it ends.
const (
	notPlain   = -1 // the value may still be valid JSON
	plainDepth = 32 // maximum nesting of a plain value; below MaxDepth
)

func plainValue(text []byte, at, depth int) int {
	switch byteAt(text, at) {
	case '"':
		return plainString(text, at)
	case '{':
		return plainElements(text, at+1, depth-1, '}')
	case '[':
		return plainElements(text, at+1, depth-1, ']')
	case 't':
		return plainWord(text, at, "true")
	case 'f':
		return plainWord(text, at, "false")
	case 'n':
		return plainWord(text, at, "null")
	case '-':
		at++
	}
	return plainNumber(text, at)
}

// byteAt returns 0, which is not part of any token, for notPlain and for the end of the text.
func byteAt(text []byte, at int) byte {
	if uint(at) < uint(len(text)) {
		return text[at]
	}
	return 0
}

func plainElements(text []byte, at, depth int, closing byte) int {
	if depth < 0 {
		return notPlain
	}
	for more := byteAt(text, at) != closing; more; {
		if closing == '}' {
			if at = plainString(text, at); byteAt(text, at) != ':' {
				return notPlain
			}
			at++
		}
		at = plainValue(text, at, depth)
		if more = byteAt(text, at) == ','; more {
			at++
		}
	}
	if byteAt(text, at) != closing {
		return notPlain
	}
	return at + 1
}

func plainString(text []byte, at int) int {
	if byteAt(text, at) != '"' {
		return notPlain
	}
	rest := text[at+1:]
	n := bytes.IndexByte(rest, '"')
	if n < 0 || !needsNoEscape(rest[:n]) {
		return notPlain
	}
	return at + n + 2
}

func plainWord(text []byte, at int, word string) int {
	if end := at + len(word); end <= len(text) && string(text[at:end]) == word {
		return end
	}
	return notPlain
}

func plainNumber(text []byte, at int) int {
	end := plainDigits(text, at)
	if byteAt(text, at) == '0' && end > at+1 {
		return notPlain
	}
	if byteAt(text, end) == '.' {
		end = plainDigits(text, end+1)
	}
	if c := byteAt(text, end); c == 'e' || c == 'E' {
		return notPlain
	}
	return end
}

// plainDigits requires at least one digit.
func plainDigits(text []byte, at int) int {
	end := at
	for byteAt(text, end)-'0' <= 9 {
		end++
	}
	if end == at {
		return notPlain
	}
	return end
}
