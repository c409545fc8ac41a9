// Package headers validates the headers of a message. They are kept as a JSON object of strings,
// or nil if there are none. queen.headers_fault_v1 applies the same rules in SQL.
package headers

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// MaxCount is the largest number of headers of one message.
	MaxCount = 64
	// MaxBytes limits the UTF-8 bytes of all names and values of one message.
	MaxBytes = 8 << 10
)

var errNotAnObject = errors.New(`headers must be an object of strings, such as {"source":"web"}`)

// Parse validates a JSON value and returns a copy of it without blanks. The result is nil for no
// input, null and an empty object. The error is meant for the client.
func Parse(raw []byte) ([]byte, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var buf bytes.Buffer
	if err := json.Compact(&buf, raw); err != nil || !utf8.Valid(raw) {
		return nil, errNotAnObject
	}
	object := buf.Bytes()
	switch {
	case string(object) == "null", string(object) == "{}":
		return nil, nil
	case object[0] != '{':
		return nil, errNotAnObject
	}
	if _, err := names(object); err != nil {
		return nil, err
	}
	return object, nil
}

// Has reports whether parsed headers contain a name, in any letter case.
func Has(object []byte, name string) bool {
	all, _ := names(object) // Parse has validated it
	return slices.ContainsFunc(all, func(n []byte) bool { return bytes.EqualFold(n, []byte(name)) })
}

// With returns parsed headers with one more. It fails if the result is not valid, as when it
// exceeds a limit. object is not modified.
func With(object []byte, name, value string) ([]byte, error) {
	added, err := json.Marshal(map[string]string{name: value})
	if err != nil {
		return nil, fmt.Errorf("encode the header: %w", err)
	}
	if object != nil {
		added = slices.Concat(object[:len(object)-1], []byte(","), added[1:])
	}
	return Parse(added)
}

// names checks the members of a valid, compact JSON object and returns their names.
func names(object []byte) ([][]byte, error) {
	var all [][]byte
	size := 0
	// rest begins with the brace or comma before a member.
	for rest := object; len(rest) > 2; {
		name, after, ok := cutString(rest[1:])
		switch {
		case !ok:
			return nil, errors.New("a name in headers contains NUL or an unpaired surrogate")
		case len(name) == 0:
			return nil, errors.New("a name in headers is empty")
		case len(all) == MaxCount:
			return nil, fmt.Errorf("headers has more than the %d entries that are allowed", MaxCount)
		case slices.ContainsFunc(all, func(n []byte) bool { return bytes.Equal(n, name) }):
			return nil, fmt.Errorf("the header %.64q is given twice", name)
		case after[1] != '"':
			return nil, fmt.Errorf("the value of the header %.64q must be a string", name)
		}
		var value []byte
		if value, rest, ok = cutString(after[1:]); !ok {
			return nil, fmt.Errorf("the value of the header %.64q contains NUL or an unpaired surrogate", name)
		}
		if size += len(name) + len(value); size > MaxBytes {
			return nil, fmt.Errorf("the names and values of headers have more than the %d bytes that are allowed", MaxBytes)
		}
		all = append(all, name)
	}
	return all, nil
}

// cutString decodes the valid JSON string at the start of b. ok is false if PostgreSQL's jsonb
// would reject it.
func cutString(b []byte) (text, rest []byte, ok bool) {
	end, escaped := 1, false
	for ; b[end] != '"'; end++ {
		if b[end] != '\\' {
			continue
		}
		escaped = true
		switch r := escapeAt(b[end:]); {
		case r == 0:
			return nil, nil, false
		case !utf16.IsSurrogate(r):
			end++
		case utf16.DecodeRune(r, escapeAt(b[end+escapeLen:])) == utf8.RuneError:
			return nil, nil, false
		default:
			end += escapeLen + 1
		}
	}
	if !escaped {
		return b[1:end], b[end+1:], true
	}
	var s string
	err := json.Unmarshal(b[:end+1], &s)
	return []byte(s), b[end+1:], err == nil
}

const escapeLen = len(`\u0000`)

// escapeAt returns the code of the \u escape at the start of b, or -1 if there is none.
func escapeAt(b []byte) rune {
	if len(b) < escapeLen || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	code, _ := strconv.ParseUint(string(b[2:escapeLen]), 16, 16) // valid JSON has four hex digits here
	return rune(code)
}
