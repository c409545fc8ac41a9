package segment

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/queenmq/queen/services/internal/envelope"
)

// keyPrefix starts a zstd skippable frame of envelope.IDSize bytes. In front of a blob, that frame
// tells SQL the id of the key. queen.log_push_multi_v2 moves the id into a column and stores the rest.
const keyPrefix = "\x5e\x2a\x4d\x18\x10\x00\x00\x00"

// WithoutKeyID returns a blob as it is stored.
func WithoutKeyID(blob []byte) []byte {
	if n := len(keyPrefix) + envelope.IDSize; len(blob) > n && bytes.HasPrefix(blob, []byte(keyPrefix)) {
		return blob[n:]
	}
	return blob
}

// Open replaces the envelope of a sealed frame with its payload, and leaves other frames alone.
// Every reader that hands out payloads calls it. The payload is written to *buf, which grows as
// needed and may be reused for the next frame. The error wraps envelope.ErrUnknownKey or
// ErrCorrupt.
func (f *Frame) Open(keys *envelope.Keyring, buf *[]byte) error {
	if !f.Sealed {
		return nil
	}
	payload, err := keys.Open((*buf)[:0], f.Payload)
	if errors.Is(err, envelope.ErrUnknownKey) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	*buf, f.Payload, f.Sealed = payload, payload, false
	return nil
}
