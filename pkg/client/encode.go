package client

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// marshal returns a json.RawMessage unchanged, and encodes other values without escaping HTML.
func marshal(value any) (json.RawMessage, error) {
	if raw, ok := value.(json.RawMessage); ok {
		return raw, nil
	}
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), nil
}

// encodeJSON is marshal for a request or a part of one. It rejects invalid UTF-8, which encoding/json would replace
// by U+FFFD, so that a name would become another. The error quotes no value, because some are credentials.
func encodeJSON(value any) (json.RawMessage, error) {
	encoded, err := marshal(value)
	if _, raw := value.(json.RawMessage); raw || err != nil {
		return encoded, err
	}
	// Few requests have that character, so the others need no reflection.
	if !bytes.Contains(encoded, []byte(`\ufffd`)) && !bytes.ContainsRune(encoded, utf8.RuneError) {
		return encoded, nil
	}
	if path, found := findInvalidText(reflect.ValueOf(value)); found {
		return nil, fmt.Errorf("%s is not valid UTF-8", cmp.Or(strings.TrimPrefix(path, "."), "the text"))
	}
	return encoded, nil
}

// findInvalidText returns the path in the JSON of v, such as .entries[2].queue, of a string that is not valid UTF-8.
func findInvalidText(v reflect.Value) (path string, found bool) {
	switch v.Kind() {
	case reflect.String:
		return "", !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return findInvalidText(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			if path, found := findInvalidText(v.Index(i)); found {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
	case reflect.Map:
		for key, member := range v.Seq2() {
			if _, found := findInvalidText(key); found {
				return fmt.Sprintf(".%q", key), true
			}
			if path, found := findInvalidText(member); found {
				return fmt.Sprintf(".%v%s", key, path), true
			}
		}
	case reflect.Struct:
		for field, member := range v.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "-" || !field.IsExported() && !field.Anonymous {
				continue
			}
			if path, found := findInvalidText(member); found && field.Anonymous {
				return path, true
			} else if found {
				return "." + cmp.Or(name, field.Name) + path, true
			}
		}
	}
	return "", false
}
