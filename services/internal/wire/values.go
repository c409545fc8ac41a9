package wire

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
)

// Has reports whether a name was sent, even if its value is null or empty.
func (f *Fields) Has(name string) bool { return f.fields[f.names.index(name)].sent != nil }

// Given reports whether a name has a value other than null or an empty parameter.
func (f *Fields) Given(name string) bool { return f.given(f.names.index(name)) }

// Raw returns the JSON of a member, which may be null. It returns nil if the member is absent.
func (f *Fields) Raw(name string) []byte { return f.fields[f.names.index(name)].value }

// Value is like Raw but returns nil unless the value is Given.
func (f *Fields) Value(name string) []byte {
	if i := f.names.index(name); f.given(i) {
		return f.fields[i].value
	}
	return nil
}

// Within reports whether a member has at most maxBytes of JSON and maxTokens tokens, which are its names, scalars and
// brackets. Check that before decoding a member into maps or slices, which take many times its size.
func (f *Fields) Within(name string, maxBytes, maxTokens int) bool {
	if len(f.Raw(name)) > maxBytes {
		return false
	}
	dec := jsontext.NewDecoder(bytes.NewBuffer(f.Raw(name)), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for range maxTokens + 1 {
		if _, err := dec.ReadToken(); err != nil {
			return true // the end, since the value has been validated
		}
	}
	return false
}

// Invalid rejects the value of a name and says what is allowed.
func (f *Fields) Invalid(name, allowed string) {
	if f.query {
		f.Reject(name, "must be %s", allowed)
		return
	}
	f.Reject(name, "%s is allowed here, got %s", allowed, Clip(f.Raw(name)))
}

// WrongKind records that the value of a name is not of the allowed kind.
func (f *Fields) WrongKind(name, allowed string) {
	f.Reject(name, "%s is allowed here, got %s", allowed, KindName(jsontext.Value(f.Raw(name)).Kind()))
}

// Scalar returns a value as text, without quotes and surrounding whitespace.
func (f *Fields) Scalar(name string) (text string, given bool) {
	value := f.Value(name)
	if len(value) > MaxTextBytes {
		f.tooLong(name, MaxTextBytes)
		return "", false
	}
	if value != nil && !f.query && value[0] == '"' {
		return strings.TrimSpace(string(unquoteKey(value))), true
	}
	text = strings.TrimSpace(string(value))
	return text, text != ""
}

// Text is TextUpTo with the limit MaxTextBytes.
func (f *Fields) Text(name string) string { return f.TextUpTo(name, MaxTextBytes) }

// TextUpTo returns a string, or "" if it is not given, and rejects one of more than limit bytes. In a
// body, characters that PostgreSQL cannot store are replaced.
func (f *Fields) TextUpTo(name string, limit int) string { return f.text(name, "", limit) }

// text is like TextUpTo but returns previous if the two are equal, because items repeat most of their
// strings.
func (f *Fields) text(name, previous string, limit int) string {
	text := f.textStart(name, previous, limit)
	if len(text) > limit {
		f.tooLong(name, limit)
	}
	return text
}

func (f *Fields) tooLong(name string, limit int) { f.Reject(name, "must have at most %d bytes", limit) }

// textStart returns a string. Of one that exceeds limit it may return only a start that does too.
func (f *Fields) textStart(name, previous string, limit int) string {
	switch value := f.Value(name); {
	case value == nil || f.query:
		return string(value)
	case value[0] == '"':
		return FreeTextOf(quotedStart(value, limit), previous)
	}
	f.WrongKind(name, "a string")
	return ""
}

// Name returns a name of the given kind, validated as by CheckName, or "" if it is not given. A
// partition or a transaction id may be sent as a number; the name is then the digits as written.
func (f *Fields) Name(name, kind string) string { return f.name(name, kind, "") }

func (f *Fields) name(name, kind, previous string) string {
	value := f.Value(name)
	switch {
	case value == nil:
		return ""
	case f.query:
		f.Fail(CheckName(kind, string(value)))
		return string(value)
	case value[0] == '"':
		value = quotedStart(value, MaxTextBytes)
	case (kind == KindPartition || kind == KindTransactionID) && jsontext.Value(value).Kind() == '0':
		value = []byte(`"` + string(value[:min(len(value), MaxTextBytes)]) + `"`) // more is too long anyway
	default:
		f.WrongKind(name, "a string")
		return ""
	}
	s, problem := nameOf(value, kind, previous)
	if problem != "" {
		f.Reject(name, "%s", problem)
	}
	return s
}

// Int returns a whole number from lowest to highest. It may be sent as a string.
func (f *Fields) Int(name string, fallback, lowest, highest int) int {
	text, given := f.Scalar(name)
	if !given {
		return fallback
	}
	n, err := strconv.Atoi(strings.TrimSuffix(text, ".0")) // as Python writes the result of a division
	if err != nil || n < lowest || n > highest {
		f.Invalid(name, wholeNumber(lowest, highest))
		return fallback
	}
	return n
}

func wholeNumber(lowest, highest int) string {
	if highest == math.MaxInt {
		return fmt.Sprintf("a whole number from %d", lowest)
	}
	return fmt.Sprintf("a whole number from %d to %d", lowest, highest)
}

// Limit is like Int for a page size. It lowers any number above highest to highest.
func (f *Fields) Limit(name string, fallback, lowest, highest int) int {
	if n, ok := f.anyInt(name); ok && n > highest {
		return highest
	}
	return f.Int(name, fallback, lowest, highest)
}

// Clamped is like Limit and also raises any number below lowest to lowest.
func (f *Fields) Clamped(name string, fallback, lowest, highest int) int {
	if n, ok := f.anyInt(name); ok {
		return min(max(n, lowest), highest)
	}
	return f.Int(name, fallback, lowest, highest)
}

// anyInt reads a whole number of any size, saturating on overflow.
func (f *Fields) anyInt(name string) (n int, ok bool) {
	text, _ := f.Scalar(name)
	if !f.query && strings.ContainsAny(text, ".eE") { // JSON encoders write large numbers as 1e+21
		x, err := strconv.ParseFloat(text, 64)
		const exact = 1 << 53
		return int(min(max(x, -exact), exact)), (err == nil || errors.Is(err, strconv.ErrRange)) && x == math.Trunc(x)
	}
	n, err := strconv.Atoi(text)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// Bool returns a boolean, which may be sent as a string in any letter case. A query also accepts 1,
// 0, yes and no.
func (f *Fields) Bool(name string, fallback bool) bool {
	value, ok := f.boolean(name, fallback)
	switch {
	case ok:
	case f.query:
		f.Invalid(name, "true or false, 1 or 0, yes or no")
	case f.Raw(name)[0] == '"':
		f.Invalid(name, "true or false")
	default:
		f.WrongKind(name, "a boolean")
	}
	return value
}

func (f *Fields) boolean(name string, fallback bool) (value, ok bool) {
	text, given := f.Scalar(name)
	switch text = strings.ToLower(text); {
	case text == "true", f.query && (text == "1" || text == "yes"):
		return true, true
	case text == "false", f.query && (text == "0" || text == "no"):
		return false, true
	}
	return fallback, !given
}

// Word returns one of the given words in its documented spelling, or "" if the value is not given.
func (f *Fields) Word(name string, words ...string) string {
	text, given := f.Scalar(name)
	word, ok := MatchWord(text, words...)
	if given && !ok {
		f.Invalid(name, "one of "+strings.Join(words, ", "))
	}
	return word
}

// Time returns an instant in one of the forms of ParseTime. It is zero only if none is given.
func (f *Fields) Time(name string) time.Time {
	at, _ := f.Instant(name)
	return at
}

// Instant is like Time and also returns the text that it parsed, or "".
func (f *Fields) Instant(name string) (at time.Time, text string) {
	text, _ = f.Scalar(name)
	if text == "" || f.query && text == "null" {
		if f.names.strict && f.Value(name) != nil {
			f.Invalid(name, TimeForms)
		}
		return time.Time{}, ""
	}
	if f.query {
		text = restorePlus(text)
	} else if kind := jsontext.Value(f.Raw(name)).Kind(); kind != '"' && kind != '0' {
		f.WrongKind(name, "a string")
	}
	at, ok := ParseTime(text, time.Now())
	if !ok {
		f.Invalid(name, TimeForms)
	}
	return at, text
}
