package wire

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// CheckPayload checks that a push would accept payload, so that it can be copied into a response
// unchanged. It must be valid UTF-8 and exactly one JSON value, nested at most MaxDepth deep.
// Whitespace around the value is allowed. The error never quotes the payload.
func CheckPayload(payload []byte) error {
	if plainValue(payload, 0, plainDepth) == len(payload) {
		return nil
	}
	if !utf8.Valid(payload) {
		return errors.New("not valid UTF-8")
	}
	if tooDeep(payload) {
		return fmt.Errorf("nested deeper than %d levels", MaxDepth)
	}
	p := decoders.Get().(*Parser)
	defer func() {
		p.read(nil) // drop the reference to the payload
		decoders.Put(p)
	}()
	p.read(payload)
	if _, err := p.dec.ReadValue(); err != nil || len(bytes.TrimLeft(payload[p.dec.InputOffset():], Blanks)) > 0 {
		return errors.New("not one JSON value")
	}
	return nil
}
