package store

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// rawKey is the only key of the object that wraps a payload which jsonb cannot hold.
const rawKey = "$raw"

// maxExponent is the largest exponent that is stored as a JSON number. jsonb accepts far larger
// ones but prints all their zeros, so ten bytes could become 131 kB of text.
const maxExponent = 64

// maxGrowth is the number of bytes by which exponents may lengthen a payload that is stored as jsonb.
// A payload larger than that may double.
const maxGrowth = 64 << 10

// maxValues is the number of keys and values above which a payload is not stored as jsonb. PostgreSQL needs
// about 100 bytes for each while it parses or lists one, cannot be interrupted meanwhile, and fails at 16 million.
const maxValues = 100_000

// DecodeSnapshot returns the original bytes of a payload stored as {"$raw": base64}. It returns any
// other snapshot unchanged.
func DecodeSnapshot(snapshot []byte) []byte {
	if !isRawForm(snapshot) {
		return snapshot
	}
	var form map[string]string
	if json.Unmarshal(snapshot, &form) != nil {
		return snapshot
	}
	raw, err := base64.StdEncoding.DecodeString(form[rawKey])
	if err != nil {
		return snapshot
	}
	return raw
}

// AsJSON makes a payload safe to embed in a response. It returns the payload unchanged if a push
// would accept it, and as {"$raw": base64} otherwise. Timers carry arbitrary bytes, which could
// break the response or inject members into it.
func AsJSON(payload []byte) []byte {
	if wire.CheckPayload(payload) == nil {
		return payload
	}
	return rawForm(payload)
}

// Snapshot returns a payload as it is stored in jsonb: wrapped as {"$raw": base64} if jsonb is known to reject it.
func Snapshot(payload []byte) []byte {
	if wire.CheckPayload(payload) != nil || isRawForm(payload) || !fitsJSONB(payload) {
		return rawForm(payload)
	}
	return payload
}

// WriteSnapshot calls write with the Snapshot of a payload, and again with the wrapped payload if jsonb
// rejects that (invariant dead-letters-accept-any-payload).
func WriteSnapshot(payload []byte, write func(snapshot []byte) error) error {
	err := write(Snapshot(payload))
	if sqlcall.UnstorableJSON(err) {
		return write(rawForm(payload))
	}
	return err
}

func rawForm(payload []byte) []byte {
	out := []byte(`{"` + rawKey + `":"`)
	out = base64.StdEncoding.AppendEncode(out, payload)
	return append(out, `"}`...)
}

// isRawForm reports whether a payload is an object whose only key is rawKey, however that is
// escaped. For most payloads, checking the first key is enough.
func isRawForm(payload []byte) bool {
	d := json.NewDecoder(bytes.NewReader(payload))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return false
	}
	if key, err := d.Token(); err != nil || key != rawKey {
		return false
	}
	var object map[string]json.RawMessage
	return json.Unmarshal(payload, &object) == nil && len(object) == 1
}

// fitsJSONB scans for content that jsonb rejects or inflates: an escaped NUL or lone surrogate,
// invalid UTF-8, exponents that are large or many, and too many values. The server still enforces
// its nesting and size limits. The payload is valid JSON, so a backslash occurs only inside a
// string.
func fitsJSONB(payload []byte) bool {
	if manyValues(payload) || !utf8.Valid(payload) || wire.ExpandedLength(payload)-len(payload) > max(len(payload), maxGrowth) {
		return false
	}
	inString := false
	for i := 0; i < len(payload); i++ {
		switch c := payload[i]; {
		case c == '"':
			inString = !inString
		case c == '\\':
			skip, ok := escape(payload[i:])
			if !ok {
				return false
			}
			i += skip - 1
		case !inString && (c == 'e' || c == 'E') && !modestExponent(payload[i+1:]):
			return false
		}
	}
	return true
}

// manyValues reports whether valid JSON has more than maxValues keys and values.
func manyValues(payload []byte) bool {
	if len(payload) <= maxValues {
		return false
	}
	values, inString := 1, false
	for i := 0; i < len(payload) && values <= maxValues; i++ {
		switch c := payload[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == ',' || c == ':' || c == '[' || c == '{'):
			values++
		}
	}
	return values > maxValues
}

// escape returns the length of the escape sequence at the start of s. A surrogate pair counts as
// one sequence.
func escape(s []byte) (length int, ok bool) {
	if len(s) < 2 || s[1] != 'u' {
		return 2, len(s) >= 2
	}
	r, ok := codeUnit(s)
	switch {
	case !ok || r == 0:
		return 0, false
	case !utf16.IsSurrogate(r):
		return 6, true
	}
	low, ok := codeUnit(s[6:])
	return 12, ok && utf16.DecodeRune(r, low) != utf8.RuneError
}

// codeUnit parses a \uXXXX escape.
func codeUnit(s []byte) (rune, bool) {
	if len(s) < 6 || s[0] != '\\' || s[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(s[2:6]), 16, 16)
	return rune(n), err == nil
}

// modestExponent reports whether the digits after an "e" are at most maxExponent. The "e" of true
// and false has no digits and passes.
func modestExponent(s []byte) bool {
	s = bytes.TrimLeft(s, "+-0")
	n := 0
	for _, c := range s {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + int(c-'0')
		if n > maxExponent {
			return false
		}
	}
	return true
}
