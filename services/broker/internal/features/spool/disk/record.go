package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/bits"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/dedup"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/segment"
)

const (
	marker = "\xffQS\x01"

	// The positions of the fields of a header.
	lengthAt   = 4
	bodySumAt  = 8
	hashAt     = 12
	timeAt     = 16
	flagsAt    = 24
	sumAt      = 25
	headerSize = 29

	flagSealed = 1 // in the header
	flagTrace  = 1 // in the body
	flagSecret = 2 // in the body

	// The positions of the fields of a body.
	messageIDAt = 16
	fenceAt     = 32
	bodyFlagsAt = 40
	fixedSize   = 41
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrUnreadable means that a record has valid checksums but content that this version cannot read.
var ErrUnreadable = errors.New("unreadable spool record")

// Partition names the destination of a message.
type Partition = dedup.Partition

// Message is one spooled message.
type Message struct {
	Partition Partition
	Frame     segment.Frame
	At        time.Time // when the broker received it
	// Fence is the fence of a push that may have stored the message already, or 0.
	Fence int64
	// Secret says that its queue encrypted when the broker received it.
	Secret bool
}

// hashOf is stored in records, so it must stay the same in every process and version. It is FNV-1a.
func hashOf(p *Partition) uint32 {
	h := uint32(2166136261)
	for _, b := range p.Tenant {
		h = (h ^ uint32(b)) * 16777619
	}
	for _, name := range [...]string{p.Queue, "\x00", p.Partition} {
		for i := range len(name) {
			h = (h ^ uint32(name[i])) * 16777619
		}
	}
	return h
}

// texts returns the names, which are stored in this order.
func (m *Message) texts() [4]string {
	return [...]string{m.Partition.Queue, m.Partition.Partition, m.Frame.TransactionID, m.Frame.ProducerSub}
}

// fieldSize returns the stored size of a field of n bytes.
func fieldSize(n int) int { return (bits.Len(uint(n)|1)+6)/7 + n }

// cutField returns the field at the start of body, and what follows it.
func cutField(body []byte) (field, rest []byte, err error) {
	n, width := binary.Uvarint(body)
	if width <= 0 || n > uint64(len(body)-width) {
		return nil, nil, fmt.Errorf("%w: a field is cut short", ErrUnreadable)
	}
	return body[width:][:n], body[width:][n:], nil
}

// size returns the length of the record.
func (m *Message) size(key *envelope.Key) int64 {
	n := fixedSize + fieldSize(len(m.Frame.Headers)) + len(m.Frame.Payload)
	if m.Frame.HasTrace {
		n += len(m.Frame.TraceID)
	}
	for _, text := range m.texts() {
		n += fieldSize(len(text))
	}
	if key != nil {
		n = envelope.Size(n)
	}
	return int64(headerSize + n)
}

func (m *Message) appendBody(dst []byte) []byte {
	dst = append(append(dst, m.Partition.Tenant[:]...), m.Frame.MessageID[:]...)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(m.Fence))
	var flags byte
	if m.Secret {
		flags = flagSecret
	}
	if m.Frame.HasTrace {
		dst = append(append(dst, flags|flagTrace), m.Frame.TraceID[:]...)
	} else {
		dst = append(dst, flags)
	}
	for _, text := range m.texts() {
		dst = append(binary.AppendUvarint(dst, uint64(len(text))), text...)
	}
	dst = append(binary.AppendUvarint(dst, uint64(len(m.Frame.Headers))), m.Frame.Headers...)
	return append(dst, m.Frame.Payload...)
}

// encoder builds records. One goroutine owns it.
type encoder struct {
	key   *envelope.Key // nil writes in the clear
	plain []byte
}

// append appends the record of a message for the file with the given id.
func (e *encoder) append(dst []byte, file uuid.UUID, m *Message) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, headerSize)...)
	var flags byte
	if e.key == nil {
		dst = m.appendBody(dst)
	} else {
		e.plain = m.appendBody(e.plain[:0])
		dst, flags = e.key.Seal(dst, e.plain), flagSealed
	}
	r := Record{At: m.At, hash: hashOf(&m.Partition), flags: flags, body: dst[start+headerSize:]}
	r.appendHeader(dst[:start], file)
	return dst
}

func (r *Record) appendHeader(dst []byte, file uuid.UUID) []byte {
	dst = binary.LittleEndian.AppendUint32(append(dst, marker...), uint32(len(r.body)))
	dst = binary.LittleEndian.AppendUint32(dst, crc32.Checksum(r.body, castagnoli))
	dst = binary.LittleEndian.AppendUint32(dst, r.hash)
	dst = append(binary.LittleEndian.AppendUint64(dst, uint64(r.At.UnixMilli())), r.flags)
	return binary.LittleEndian.AppendUint32(dst, headerSum(file, dst[len(dst)-sumAt:]))
}

// headerSum starts from the last four bytes of the file's id.
func headerSum(file uuid.UUID, header []byte) uint32 {
	return crc32.Update(binary.LittleEndian.Uint32(file[12:]), castagnoli, header[:sumAt])
}

// Record is a record with valid checksums.
type Record struct {
	Start, End int64 // its position in the file
	At         time.Time
	hash       uint32
	flags      byte
	body       []byte
}

// Decode reads the message of a record into m, whose payload and headers then share memory with
// the record. The names that m already has are reused if they are the same. The error wraps
// envelope.ErrUnknownKey or ErrUnreadable.
func (r *Record) Decode(keys *envelope.Keyring, m *Message) (err error) {
	body := r.body
	if r.flags&flagSealed != 0 {
		if body, err = keys.Open(nil, body); errors.Is(err, envelope.ErrUnknownKey) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
	}
	if len(body) < fixedSize || r.flags&^flagSealed != 0 || body[bodyFlagsAt]&^(flagTrace|flagSecret) != 0 {
		return fmt.Errorf("%w: too short, or unknown flags", ErrUnreadable)
	}
	m.At, m.Fence = r.At, int64(binary.LittleEndian.Uint64(body[fenceAt:]))
	m.Partition.Tenant, m.Frame.MessageID = uuid.UUID(body), uuid.UUID(body[messageIDAt:])
	m.Frame.HasTrace, m.Frame.TraceID, m.Secret = body[bodyFlagsAt]&flagTrace != 0, uuid.Nil, body[bodyFlagsAt]&flagSecret != 0
	if body = body[fixedSize:]; m.Frame.HasTrace {
		body = body[copy(m.Frame.TraceID[:], body):]
	}
	var field []byte
	for _, text := range [...]*string{&m.Partition.Queue, &m.Partition.Partition, &m.Frame.TransactionID, &m.Frame.ProducerSub} {
		if field, body, err = cutField(body); err != nil {
			return err
		}
		if *text != string(field) {
			*text = string(field)
		}
	}
	if m.Frame.Headers, m.Frame.Payload, err = cutField(body); len(m.Frame.Headers) == 0 {
		m.Frame.Headers = nil
	}
	return err
}
