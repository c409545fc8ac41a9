package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
)

const (
	flagTrace     = 1
	flagProducer  = 2
	flagEncrypted = 4
	flagSealed    = 64
	knownFlags    = flagTrace | flagProducer | flagEncrypted | flagSealed

	lenSize = 4
	idSize  = 16
	// minBody is flags, message id and the length of an empty transaction id.
	minBody = 1 + idSize + 2

	// MaxIDBytes is the longest transaction id or producer sub a frame can hold.
	MaxIDBytes = 1<<16 - 1
)

var (
	// ErrCorrupt reports a blob that is not a valid segment.
	ErrCorrupt = errors.New("corrupt segment")
	// ErrTooLarge reports a segment whose decoded size exceeds the limit.
	ErrTooLarge = errors.New("segment larger than allowed")
	// ErrFieldTooLong reports an id that is too long for its length field.
	ErrFieldTooLong = errors.New("field is longer than 65535 bytes")
)

// Frame is one message of a segment.
type Frame struct {
	MessageID     uuid.UUID
	TraceID       uuid.UUID // meaningful with HasTrace
	HasTrace      bool
	Encrypted     bool // by Queen or, according to a timer's own flag, by the client
	Sealed        bool // Payload is an envelope that Build wrote; see Open
	TransactionID string
	ProducerSub   string // "" when absent
	Payload       []byte // JSON as the client sent it, or an encryption envelope
	Headers       []byte // a JSON object of strings, or nil; never encrypted
}

// Size is the encoded length, with the length prefix and the headers.
func (f *Frame) Size() int {
	n := lenSize + minBody + len(f.TransactionID) + len(f.Payload) + headerSize(f.Headers)
	if f.HasTrace {
		n += idSize
	}
	if f.ProducerSub != "" {
		n += 2 + len(f.ProducerSub)
	}
	return n
}

// sizeWith is Size for a frame that is encrypted with key, which may be nil.
func (f *Frame) sizeWith(key *envelope.Key) int {
	if key == nil {
		return f.Size()
	}
	return f.Size() - len(f.Payload) + envelope.Size(len(f.Payload))
}

// appendTo appends the encoded frame to dst, and encrypts its payload unless key is nil. Its length
// fits the u32 because pack has checked the total size of all frames.
func (f *Frame) appendTo(dst []byte, key *envelope.Key) ([]byte, error) {
	if f.Sealed {
		return dst, errors.New("a sealed frame must be opened before it is packed again")
	}
	if len(f.TransactionID) > MaxIDBytes {
		return dst, fmt.Errorf("transaction id: %w", ErrFieldTooLong)
	}
	if len(f.ProducerSub) > MaxIDBytes {
		return dst, fmt.Errorf("producer sub: %w", ErrFieldTooLong)
	}
	var flags byte
	if f.HasTrace {
		flags |= flagTrace
	}
	if f.ProducerSub != "" {
		flags |= flagProducer
	}
	if f.Encrypted {
		flags |= flagEncrypted
	}
	if key != nil {
		flags |= flagEncrypted | flagSealed
	}
	dst = binary.LittleEndian.AppendUint32(dst, uint32(f.sizeWith(key)-lenSize-headerSize(f.Headers)))
	dst = append(dst, flags)
	dst = append(dst, f.MessageID[:]...)
	if f.HasTrace {
		dst = append(dst, f.TraceID[:]...)
	}
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(f.TransactionID)))
	dst = append(dst, f.TransactionID...)
	if f.ProducerSub != "" {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(f.ProducerSub)))
		dst = append(dst, f.ProducerSub...)
	}
	if key != nil {
		return key.Seal(dst, f.Payload), nil
	}
	return append(dst, f.Payload...), nil
}

// cutBody splits a decoded buffer into the first frame's body and the rest.
func cutBody(buf []byte) (body, rest []byte, err error) {
	if len(buf) < lenSize {
		return nil, nil, fmt.Errorf("%w: %d trailing bytes", ErrCorrupt, len(buf))
	}
	n := uint64(binary.LittleEndian.Uint32(buf))
	if n < minBody || n > uint64(len(buf)-lenSize) {
		return nil, nil, fmt.Errorf("%w: frame of %d bytes where %d follow", ErrCorrupt, n, len(buf)-lenSize)
	}
	return buf[lenSize : lenSize+n], buf[lenSize+n:], nil
}

// parseBody decodes a frame. Its payload and strings alias body, because copying the ids would be
// the only per-message allocation on the pop path.
func parseBody(body []byte) (Frame, error) {
	var f Frame
	flags := body[0]
	if flags&^knownFlags != 0 {
		return f, fmt.Errorf("%w: unknown flags %#x", ErrCorrupt, flags)
	}
	f.MessageID = uuid.UUID(body[1 : 1+idSize])
	rest := body[1+idSize:]
	if flags&flagTrace != 0 {
		if len(rest) < idSize {
			return f, fmt.Errorf("%w: trace id cut short", ErrCorrupt)
		}
		f.HasTrace, f.TraceID, rest = true, uuid.UUID(rest[:idSize]), rest[idSize:]
	}
	txn, rest, err := cutField(rest, "transaction id")
	if err != nil {
		return f, err
	}
	f.TransactionID = alias(txn)
	if flags&flagProducer != 0 {
		var sub []byte
		if sub, rest, err = cutField(rest, "producer sub"); err != nil {
			return f, err
		}
		f.ProducerSub = alias(sub)
	}
	f.Encrypted, f.Sealed = flags&flagEncrypted != 0, flags&flagSealed != 0
	f.Payload = rest
	return f, nil
}

// alias returns a string that shares memory with b. It is valid only while b is unchanged.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// clone detaches the frame from the buffer it was read from.
func (f Frame) clone() Frame {
	f.TransactionID = strings.Clone(f.TransactionID)
	f.ProducerSub = strings.Clone(f.ProducerSub)
	f.Payload = append([]byte(nil), f.Payload...)
	f.Headers = bytes.Clone(f.Headers)
	return f
}

// cutField splits b into a u16-prefixed field and the rest.
func cutField(b []byte, name string) (field, rest []byte, err error) {
	if len(b) < 2 {
		return nil, nil, fmt.Errorf("%w: %s cut short", ErrCorrupt, name)
	}
	n := int(binary.LittleEndian.Uint16(b))
	if len(b)-2 < n {
		return nil, nil, fmt.Errorf("%w: %s cut short", ErrCorrupt, name)
	}
	return b[2 : 2+n], b[2+n:], nil
}
