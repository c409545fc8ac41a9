package config

import (
	"errors"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// The types below replace the fields of a configuration struct while envconfig decodes them. Its
// own parsers accept undocumented spellings (0x10, t, 1e3) and reject documented ones (yes, on).

type boolValue bool

// allowedError is a parse error whose text describes the allowed values.
type allowedError string

func (e allowedError) Error() string { return string(e) }

func (b *boolValue) Decode(text string) error {
	v, err := ParseBool(text)
	*b = boolValue(v)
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
	return false, allowedError("true/false, 1/0, yes/no or on/off (any case)")
}

type intValue int64

func (i *intValue) Decode(text string) error {
	v, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return allowedError("a whole number")
	}
	*i = intValue(v)
	return nil
}

type floatValue float64

func (f *floatValue) Decode(text string) error {
	v, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil || math.IsNaN(v) || math.IsInf(v, 0) {
		return allowedError("a decimal number")
	}
	*f = floatValue(v)
	return nil
}

type millisValue time.Duration

func (m *millisValue) Decode(text string) error {
	v, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil || v < 0 || v > math.MaxInt64/int64(time.Millisecond) {
		return allowedError("a whole number of milliseconds, 0 or more,")
	}
	*m = millisValue(time.Duration(v) * time.Millisecond)
	return nil
}

type choiceValue string

func (c *choiceValue) Decode(text string) error {
	*c = choiceValue(strings.ToLower(strings.TrimSpace(text)))
	return nil
}

// standIn picks the type that envconfig decodes for one field.
func (f field) standIn() reflect.Type {
	switch {
	case f.value.Type() == reflect.TypeFor[time.Duration]():
		return reflect.TypeFor[millisValue]()
	case f.choices != nil:
		return reflect.TypeFor[choiceValue]()
	case isText(f.value.Type()):
		return f.value.Type()
	}
	switch f.value.Kind() {
	case reflect.Bool:
		return reflect.TypeFor[boolValue]()
	case reflect.Int, reflect.Int32, reflect.Int64:
		return reflect.TypeFor[intValue]()
	case reflect.Float64:
		return reflect.TypeFor[floatValue]()
	}
	return f.value.Type()
}

// assign checks a decoded value and stores it in the field.
func (f field) assign(decoded reflect.Value) error {
	if f.value.CanInt() && decoded.CanInt() && f.value.OverflowInt(decoded.Int()) {
		return allowedError("a whole number that fits its range")
	}
	if f.choices != nil && !contains(f.choices, decoded.String()) {
		return allowedError(strings.Join(f.choices, " or "))
	}
	if f.isString() && !f.secret {
		decoded.SetString(TrimCR(decoded.String()))
	}
	f.value.Set(decoded.Convert(f.value.Type()))
	return nil
}

func contains(list []string, s string) bool {
	for _, v := range list {
		if v == s {
			return true
		}
	}
	return false
}

// allowedText returns the description of the allowed values from a decoder's error.
func allowedText(err error) string {
	var allowed allowedError
	if errors.As(err, &allowed) {
		return string(allowed)
	}
	return err.Error()
}
