package wire

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// CheckPayload tells whether payload is what a push accepts, and so can stand in a response
// as it is: valid UTF-8, exactly one JSON value, nested at most MaxDepth deep. Blanks around
// the value are allowed. The error says what is wrong and quotes nothing of the payload.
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
	p := decoders.Get().(*parser)
	defer func() {
		p.read(nil) // lets go of the payload
		decoders.Put(p)
	}()
	p.read(payload)
	if _, err := p.dec.ReadValue(); err != nil || len(bytes.TrimLeft(payload[p.dec.InputOffset():], blanks)) > 0 {
		return errors.New("not one JSON value")
	}
	return nil
}
