package config

import (
	"encoding"
	"errors"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Decode implements envconfig.Decoder. The parsers of envconfig accept undocumented spellings (0x10, t) and reject
// documented ones (yes, on). The text of an error describes the allowed values.
func (f field) Decode(text string) error {
	word := strings.ToLower(strings.TrimSpace(text))
	if u, ok := f.value.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	switch {
	case f.choices != nil && !slices.Contains(f.choices, word):
		return errors.New(strings.Join(f.choices, " or "))
	case f.choices != nil:
		f.value.SetString(word)
	case f.value.Kind() == reflect.Bool:
		on, err := ParseBool(word)
		f.value.SetBool(on)
		return err
	case f.value.CanInt():
		return f.setWhole(word)
	case f.value.CanFloat():
		x, err := strconv.ParseFloat(word, 64)
		if err != nil || math.IsNaN(x) || math.IsInf(x, 0) {
			return errors.New("a decimal number")
		}
		f.value.SetFloat(x)
	case f.secret:
		f.value.SetString(text)
	default:
		f.value.SetString(TrimCR(text))
	}
	return nil
}

func (f field) isMillis() bool { return f.value.Type() == reflect.TypeFor[time.Duration]() }

func (f field) setWhole(text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if f.isMillis() && (err != nil || n < 0 || n > math.MaxInt64/int64(time.Millisecond)) {
		return errors.New("a whole number of milliseconds, 0 or more,")
	}
	if err != nil || f.value.OverflowInt(n) {
		return errors.New("a whole number")
	}
	if n, err = f.bounded(n); f.isMillis() {
		n *= int64(time.Millisecond)
	}
	f.value.SetInt(n)
	return err
}

// ParseBool parses true/false, 1/0, yes/no and on/off, ignoring case and surrounding whitespace.
// All boolean settings use it.
func ParseBool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "1", "yes", "on":
		return true, nil
	case "false", "0", "no", "off":
		return false, nil
	}
	return false, errors.New("true/false, 1/0, yes/no or on/off (any case)")
}

// TrimCR removes the carriage return that an environment file saved on Windows leaves at the end of each value.
// It would become a part of a folder's name or of a claim's.
func TrimCR(value string) string { return strings.TrimRight(value, "\r") }
