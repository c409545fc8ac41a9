package wire

import (
	"encoding/json"

	"github.com/go-json-experiment/json/jsontext"
)

var operationsNames = NewNames("operations")

// FindOperations finds the operations in the body of POST /api/v1/kv or POST /api/v1/timers: an
// array, or an object with one under "operations". The result is a part of body; what its
// elements are, the caller finds out.
func FindOperations(body []byte) (json.RawMessage, Warnings, error) {
	if jsontext.Value(body).Kind() == '[' {
		ops, err := bareArray(body)
		return ops, nil, err
	}
	f := ReadObject(body, operationsNames)
	ops := f.Raw("operations")
	switch {
	case ops == nil:
		f.Fail(badBody("missing field `operations`: an array of operations is needed"))
	case ops[0] != '[':
		f.wrongKind("operations", "an array")
	}
	if f.err != nil {
		return nil, nil, f.err
	}
	return ops, f.Warnings(), nil
}

func bareArray(body []byte) (json.RawMessage, error) {
	p, err := newParser(body)
	if err != nil {
		return nil, err
	}
	ops, err := p.raw()
	if err != nil {
		return nil, err
	}
	return ops, p.finish()
}
