package client

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
)

const (
	// maxSafeInteger is the largest integer that shares its float64 with no other, and safeDigits its length.
	maxSafeInteger = 1<<53 - 1
	safeDigits     = 16
)

// decodeJSON is json.Unmarshal, except that an interface gets an integer beyond 2^53 as a json.Number.
func decodeJSON(data []byte, value any) error {
	if !hasLongNumber(data) || !json.Valid(data) {
		return json.Unmarshal(data, value)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err := decoder.Decode(value)
	restoreFloats(reflect.ValueOf(value), map[any]bool{})
	return err
}

// hasLongNumber reports whether the text has safeDigits digits in a row that are no fraction. Such a run covers one of
// the bytes that the loop visits, so ordinary payloads cost almost nothing.
func hasLongNumber(data []byte) bool {
	isDigit := func(i int) bool { return i >= 0 && i < len(data) && data[i]-'0' <= 9 }
	for i := safeDigits - 1; i < len(data); i += safeDigits {
		if !isDigit(i) {
			continue
		}
		start := i
		for isDigit(start - 1) {
			start--
		}
		for isDigit(i) {
			i++
		}
		if i-start >= safeDigits && (start == 0 || data[start-1] != '.') {
			return true
		}
	}
	return false
}

// restoreFloats replaces the json.Numbers in interfaces by the float64 that json.Unmarshal gives, unless that would round
// an integer. seen has the pointers that were followed, because the caller's value may have had a cycle.
func restoreFloats(v reflect.Value, seen map[any]bool) {
	if !v.IsValid() || !v.CanInterface() && v.Kind() != reflect.Struct && v.Kind() != reflect.Pointer {
		return // json does not write there
	}
	switch v.Kind() { //nolint:exhaustive // the other kinds hold no interface
	case reflect.Interface:
		n, isNumber := reflect.TypeAssert[json.Number](v)
		if !isNumber {
			restoreFloats(v.Elem(), seen)
			return
		}
		whole, fraction, _ := strings.Cut(string(n), ".")
		isInteger := !strings.ContainsAny(whole, "eE") && strings.Trim(fraction, "0") == ""
		if f, err := n.Float64(); err == nil && v.CanSet() && v.NumMethod() == 0 && (!isInteger || max(f, -f) <= maxSafeInteger) {
			v.Set(reflect.ValueOf(f))
		}
	case reflect.Pointer:
		if address := [2]any{v.Type(), v.Pointer()}; !seen[address] {
			seen[address] = true
			restoreFloats(v.Elem(), seen)
		}
	case reflect.Struct:
		for field, member := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				restoreFloats(member, seen)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			restoreFloats(v.Index(i), seen)
		}
	case reflect.Map:
		for key, member := range v.Seq2() {
			settable := reflect.New(member.Type()).Elem()
			settable.Set(member)
			restoreFloats(settable, seen)
			v.SetMapIndex(key, settable)
		}
	}
}
