package kv

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/queenmq/queen/services/internal/wire"
)

var (
	kvPutNames    = wire.NewNames("value", "ttlSeconds", "forever", "expect", "required").Mistake("version", "expect")
	kvDeleteNames = wire.NewNames("expect", "required").Mistake("version", "expect").Strict()
	kvPageNames   = wire.NewNames("namespace", "prefix", "after", "limit", "keysOnly", "includeExpired", "contains")
)

// FieldInPathError reports a body member that the path already specifies.
type FieldInPathError struct{ Field string }

// Error implements error.
func (e *FieldInPathError) Error() string {
	return "field `" + e.Field + "` is in the path and must not be in the body"
}

// ReadPut reads the body of a PUT on one key. It returns the members in the form that
// AppendOperation takes, for example `,"value":1,"forever":true`.
func ReadPut(body []byte) ([]byte, wire.Warnings, error) {
	return kvMembers(wire.ReadObject(body, kvPutNames))
}

// ReadDelete is like ReadPut for a DELETE. The body may be empty or null, and unknown members
// are rejected.
func ReadDelete(body []byte) ([]byte, wire.Warnings, error) {
	return kvMembers(wire.ReadOptionalObject(body, kvDeleteNames))
}

func kvMembers(f *wire.Fields) ([]byte, wire.Warnings, error) {
	for _, other := range f.Unknown() {
		if name, ok := wire.MatchWord(string(other), "op", "ns", "namespace", "key"); ok {
			return nil, nil, &FieldInPathError{name}
		}
	}
	if f.Err() != nil {
		return nil, nil, f.Err()
	}
	return f.AppendMembers(nil), f.Warnings(), nil
}

// AppendOperation renders an array with a single operation on one key. members is the result of
// ReadPut or ReadDelete.
func AppendOperation(dst []byte, op, namespace, key string, members []byte) []byte {
	dst = append(dst, `[{"op":"`...)
	dst = append(dst, op...)
	dst = append(dst, `","ns":`...)
	dst = wire.AppendString(dst, namespace)
	dst = append(dst, `,"key":`...)
	dst = wire.AppendString(dst, key)
	dst = append(dst, members...)
	return append(dst, `}]`...)
}

// Page is the body of a request to list keys.
type Page struct {
	Namespace, Prefix, After string
	Limit                    int // 0 if not given
	KeysOnly, IncludeExpired bool
	Contains                 string
}

// ReadPage reads the body of a request to list keys. It clamps the limit to its range.
func ReadPage(body []byte) (Page, wire.Warnings, error) {
	f := wire.ReadObject(body, kvPageNames)
	page := Page{
		Namespace: keyText(f, "namespace"), Prefix: keyText(f, "prefix"), After: keyText(f, "after"), Contains: keyText(f, "contains"),
		Limit: f.Clamped("limit", 0, 1, pageMax), KeysOnly: f.Bool("keysOnly", false), IncludeExpired: f.Bool("includeExpired", false),
	}
	return page, f.Warnings(), f.Err()
}

// keyText is like Text but rejects characters that PostgreSQL cannot store, because replacing them
// would select other keys.
func keyText(f *wire.Fields, name string) string {
	if value := f.Value(name); value != nil && value[0] == '"' {
		if text, err := jsontext.AppendUnquote(nil, value); err != nil {
			f.Reject(name, "holds an unpaired surrogate")
		} else if slices.Contains(text, 0) {
			f.Reject(name, "holds a zero character")
		}
	}
	return f.Text(name)
}

// Lost describes the failed precondition of a required operation, which rolled back its whole
// batch.
type Lost struct {
	Known   bool // the other fields are set
	Index   int
	Reason  string
	Version int64
	Value   json.RawMessage
}

// AppendLost renders a Lost as a response.
func AppendLost(dst []byte, l Lost) []byte {
	dst = append(dst, `{"ok":false,"reason":"kv_precondition"`...)
	if !l.Known {
		return append(dst, '}')
	}
	dst = append(dst, `,"failedIndex":`...)
	dst = strconv.AppendInt(dst, int64(l.Index), 10)
	dst = append(dst, `,"kvReason":`...)
	dst = wire.AppendString(dst, l.Reason)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendInt(dst, l.Version, 10)
	dst = append(dst, `,"value":`...)
	if len(l.Value) == 0 {
		dst = append(dst, "null"...)
	} else {
		dst = append(dst, l.Value...)
	}
	return append(dst, '}')
}
