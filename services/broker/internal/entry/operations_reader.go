package entry

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"
)

// OpReader reads a JSON array of operations on keys or timers in one pass, without copying it. Its zero value
// is ready for Reset. It accepts duplicate members and invalid UTF-8: its users reject duplicates of the members
// that they read, and jsonb rejects the rest.
type OpReader struct {
	dec       jsontext.Decoder
	buf       bytes.Buffer
	input     []byte
	malformed func(error) error
}

// Reset starts on a new array. malformed converts an error of the syntax to that of the caller's API.
func (r *OpReader) Reset(input []byte, malformed func(error) error) {
	r.input, r.malformed, r.buf = input, malformed, *bytes.NewBuffer(input)
	r.dec.Reset(&r.buf, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// Next returns the kind of the next value.
func (r *OpReader) Next() jsontext.Kind { return r.dec.PeekKind() }

// Start returns the position in the input at which the next value starts.
func (r *OpReader) Start() int {
	return len(r.input) - len(bytes.TrimLeft(r.input[r.Offset():], " \t\r\n,:"))
}

// Offset returns the position in the input behind what has been read.
func (r *OpReader) Offset() int { return int(r.dec.InputOffset()) }

// Value reads the next value. The result is a part of the input.
func (r *OpReader) Value() ([]byte, error) {
	value, err := r.dec.ReadValue()
	if err != nil {
		return nil, r.malformed(err)
	}
	end := r.Offset()
	return r.input[end-len(value) : end : end], nil
}

// Elements reads the array that comes next. It calls read for each element, which must read one value.
func (r *OpReader) Elements(read func() error) error {
	err := r.bracket()
	for err == nil && r.Next() != ']' && r.Next() != 0 {
		err = read()
	}
	if err != nil {
		return err
	}
	return r.bracket()
}

// Members is like Elements for an object. read gets each name as JSON.
func (r *OpReader) Members(read func(quotedName []byte) error) error {
	err := r.bracket()
	for err == nil && r.Next() == '"' {
		var name []byte
		if name, err = r.Value(); err == nil {
			err = read(name)
		}
	}
	if err != nil {
		return err
	}
	return r.bracket()
}

func (r *OpReader) bracket() error {
	if _, err := r.dec.ReadToken(); err != nil {
		return r.malformed(err)
	}
	return nil
}
