package timers

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/headers"
	"github.com/queenmq/queen/services/internal/wire"
)

// Kind is the type of a timer operation.
type Kind uint8

// The values of Kind.
const (
	Unknown Kind = iota // rejected by the procedure
	Schedule
	Reschedule
	Cancel
)

var kindNames = [...]string{Unknown: "unknown", Schedule: "schedule", Reschedule: "reschedule", Cancel: "cancel"}

// String returns the operation's name in the API.
func (k Kind) String() string { return kindNames[k] }

func (k Kind) schedules() bool { return k == Schedule || k == Reschedule }

// The members that the scan reads. A duplicate is rejected, because the scan could check one
// occurrence while the database uses the other.
const (
	fieldOp = iota
	fieldQueue
	fieldKey
	fieldPartition
	fieldDelay
	fieldTxn
	fieldPayload
	fieldZstd
	fieldEncrypted
	fieldHeaders
	fields
)

func fieldOf(key []byte) int {
	switch string(key) {
	case "op":
		return fieldOp
	case "queue":
		return fieldQueue
	case "timerKey":
		return fieldKey
	case "partition":
		return fieldPartition
	case "delayMs":
		return fieldDelay
	case "txn":
		return fieldTxn
	case "payload":
		return fieldPayload
	case "payloadZstd":
		return fieldZstd
	case "encrypted":
		return fieldEncrypted
	case "headers":
		return fieldHeaders
	}
	return fields
}

// scan is the state of one pass over the operations of a call. It is pooled, and its buffers are
// reused.
type scan struct {
	edge *Edge
	entry.OpReader
	ops     []byte
	array   string // the array's name in the request, for error texts
	horizon time.Duration

	kinds        []Kind
	starts       []int // offset in ops of the first member of each schedule
	schedules    []schedule
	soonest      time.Duration
	payloadBytes int64

	ids     []uuid.UUID
	scratch []byte // buffer for unescaped strings
	// values holds the members of the current operation. Missing ones are nil.
	values [fields][]byte
	// payloadEnd is the offset in ops behind the current operation's payload.
	payloadEnd int
}

func (s *scan) begin(e *Edge, ops []byte, inTransaction bool) {
	s.edge, s.ops, s.array = e, ops, "operations"
	if inTransaction {
		s.array = "timers"
	}
	s.kinds, s.starts, s.soonest, s.payloadBytes = s.kinds[:0], s.starts[:0], 0, 0
	s.schedules = s.schedules[:0]
	s.Reset(ops, s.malformed)
}

// scratchKept is the largest scratch buffer that a pooled scan keeps.
const scratchKept = 64 << 10

// forget drops all references to the request's memory.
func (s *scan) forget() {
	s.ops, s.values = nil, [fields][]byte{}
	s.Reset(nil, nil)
	if cap(s.scratch) > scratchKept {
		s.scratch = nil
	}
}

// run checks every operation and returns the error of the first invalid one.
func (s *scan) run() error {
	if s.Next() != '[' {
		return s.malformed(errors.New("an array of operations is needed"))
	}
	if err := s.Elements(s.operation); err != nil {
		return err
	}
	if rest := bytes.TrimLeft(s.ops[s.Offset():], " \t\r\n"); len(rest) > 0 {
		return s.malformed(errors.New("unexpected data after the array"))
	}
	return nil
}

func (s *scan) malformed(err error) error {
	return badRequest(ReasonBadBody, "%s: %s", s.array, strings.TrimPrefix(err.Error(), "jsontext: "))
}

// reject returns an error that names the current operation.
func (s *scan) reject(reason, format string, args ...any) *wire.RejectionError {
	at := s.array + "[" + strconv.Itoa(len(s.kinds)) + "]"
	r := badRequest(reason, format, args...)
	r.Detail = at + ": " + r.Detail
	return r
}

// operation reads one operation, and validates it if it is a schedule.
func (s *scan) operation() error {
	if len(s.kinds) == s.edge.maxOps {
		return badRequest(ReasonTooManyOps, "%s: more than %d in one call", s.array, s.edge.maxOps)
	}
	if s.Next() != '{' {
		if _, err := s.Value(); err != nil {
			return err
		}
		return s.reject(ReasonBadOp, "must be an object")
	}
	start := s.Start() + len("{")
	s.values = [fields][]byte{}
	if err := s.Members(s.member); err != nil {
		return err
	}
	kind := s.kind()
	if kind.schedules() {
		if err := s.check(); err != nil {
			return err
		}
		s.starts = append(s.starts, start)
		s.noteSchedule()
	}
	s.kinds = append(s.kinds, kind)
	return nil
}

// member reads the value of one member into s.values.
func (s *scan) member(quoted []byte) error {
	key, _ := s.text(quoted) // a name with an invalid surrogate matches no known member
	if len(key) > 0 && key[0] == '_' {
		return s.reject(ReasonServerOwned, "names that begin with an underscore are reserved for the server")
	}
	field := fieldOf(key)
	value, err := s.Value()
	switch {
	case err != nil, field == fields:
		return err
	case s.values[field] != nil:
		return s.reject(ReasonBadOp, "%q is given twice", key)
	// The database reads members as text before it checks them. A payload and headers have their own limits.
	case field != fieldHeaders && (field != fieldPayload || value[0] != '"') && tooLong(value):
		return s.reject(ReasonBadOp, "%q must have at most %d bytes, with numbers written out in full", key, wire.MaxTextBytes)
	}
	if s.values[field] = value; field == fieldPayload {
		s.payloadEnd = s.Offset()
	}
	return nil
}

// tooLong reports whether a member exceeds wire.MaxTextBytes. PostgreSQL itself bounds the exponent of
// a single number.
func tooLong(value []byte) bool {
	return len(value) > wire.MaxTextBytes || !isNumber(value) && wire.ExpandedLength(value) > wire.MaxTextBytes
}

// text returns the content of a JSON string, copying it only if it has escapes. ok is false if the
// value is not a string or contains an unpaired surrogate.
func (s *scan) text(value []byte) (text []byte, ok bool) {
	if len(value) == 0 || value[0] != '"' {
		return nil, false
	}
	if inner := value[1 : len(value)-1]; bytes.IndexByte(inner, '\\') < 0 {
		return inner, true
	}
	var err error
	s.scratch, err = jsontext.AppendUnquote(s.scratch[:0], value)
	return s.scratch, err == nil
}

func (s *scan) kind() Kind {
	op, _ := s.text(s.values[fieldOp])
	for k := Schedule; k <= Cancel; k++ {
		if string(op) == kindNames[k] {
			return k
		}
	}
	return Unknown
}

// check validates the members of a schedule.
func (s *scan) check() error {
	if queue, _ := s.text(s.values[fieldQueue]); len(queue) == 0 {
		return s.reject(ReasonQueueRequired, "queue must be a text that is not empty")
	}
	if delay := s.values[fieldDelay]; !isNumber(delay) {
		return s.reject(ReasonDelayRequired, "delayMs must be a number of milliseconds from now")
	}
	if payload := s.values[fieldPayload]; len(payload) == 0 || payload[0] != '"' {
		return s.reject(ReasonPayloadRequired, "payload must be a base64 text or other JSON, or else payloadJson any JSON value")
	}
	if err := s.checkNames(); err != nil {
		return err
	}
	if err := s.checkDelay(); err != nil {
		return err
	}
	if _, err := headers.Parse(s.values[fieldHeaders]); err != nil {
		return s.reject(ReasonBadOp, "%v", err)
	}
	return s.checkPayload()
}

// isNumber reports whether value, which is well-formed JSON or empty, is a number.
func isNumber(value []byte) bool {
	return len(value) > 0 && (value[0] == '-' || '0' <= value[0] && value[0] <= '9')
}

// checkNames applies the limits for the names of a message, because the timer becomes one when it
// fires. The procedure reports missing names.
func (s *scan) checkNames() error {
	for _, n := range [...]struct {
		field      int
		name, kind string
	}{{fieldQueue, "queue", wire.KindQueue}, {fieldPartition, "partition", wire.KindPartition}, {fieldTxn, "txn", wire.KindTransactionID}} {
		text, ok := s.text(s.values[n.field])
		switch {
		case !ok && text != nil:
			return s.reject(ReasonBadOp, "%s: holds an unpaired surrogate", n.name)
		case isPlain(text):
			continue
		}
		if err := wire.CheckName(n.kind, string(text)); err != nil {
			return s.reject(ReasonBadOp, "%s: %s", n.name, strings.TrimPrefix(err.Error(), n.kind+": "))
		}
	}
	return nil
}

// isPlain reports whether a name is short printable ASCII and therefore within every limit. Nearly
// all names are, and skip the full check.
func isPlain(name []byte) bool {
	if len(name) > wire.MaxQueueNameChars {
		return false
	}
	for _, c := range name {
		if c < ' ' || c >= 0x7f {
			return false
		}
	}
	return true
}

// checkDelay checks the delay against the horizon. A negative delay means now.
func (s *scan) checkDelay() error {
	// The only possible error is an overflow, and the result is then infinite.
	millis, _ := strconv.ParseFloat(string(s.values[fieldDelay]), 64)
	if allowed := s.horizon.Milliseconds(); millis > float64(allowed) {
		r := s.reject(ReasonHorizon, "delayMs is beyond the horizon of %d milliseconds", allowed)
		r.Code = entry.CodeTimerHorizon
		return r
	}
	delay := time.Duration(max(millis, 0) * float64(time.Millisecond))
	if len(s.starts) == 0 || delay < s.soonest {
		s.soonest = delay
	}
	return nil
}

func (s *scan) checkPayload() error {
	text, ok := s.text(s.values[fieldPayload])
	size := 0
	if ok {
		size, ok = decodedSize(text)
	}
	switch {
	case !ok:
		return s.reject(ReasonPayloadNotBase64, "payload must be base64 with its padding; blanks and line breaks are allowed in it, and payloadJson takes a plain string")
	case size > s.edge.maxPayload:
		r := s.reject(ReasonPayloadTooLarge, "payload has %d bytes, %d are allowed", size, s.edge.maxPayload)
		r.Code = wire.CodePayloadTooLarge
		return r
	}
	s.payloadBytes += int64(size)
	return nil
}

// The member that stamp inserts. It goes first in its object, so it ends with a comma.
const (
	idHead = `"_messageId":"`
	idTail = `",`
	idSize = len(idHead) + 36 + len(idTail)
)

// stamp returns a copy of the operations with a new message id in each schedule.
func (s *scan) stamp(source *produce.IDs) ([]byte, error) {
	s.ids = slices.Grow(s.ids[:0], len(s.starts))[:len(s.starts)]
	if err := source.Fill(s.ids); err != nil {
		return nil, err
	}
	out := make([]byte, 0, len(s.ops)+len(s.starts)*idSize)
	done := 0
	for i, start := range s.starts {
		out = append(out, s.ops[done:start]...)
		out = append(out, idHead...)
		out = appendUUID(out, &s.ids[i])
		out = append(out, idTail...)
		done = start
	}
	return append(out, s.ops[done:]...), nil
}

func appendUUID(dst []byte, id *uuid.UUID) []byte {
	dst = append(hex.AppendEncode(dst, id[:4]), '-')
	dst = append(hex.AppendEncode(dst, id[4:6]), '-')
	dst = append(hex.AppendEncode(dst, id[6:8]), '-')
	dst = append(hex.AppendEncode(dst, id[8:10]), '-')
	return hex.AppendEncode(dst, id[10:])
}
