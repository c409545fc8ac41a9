package wire

import (
	"fmt"
	"strconv"
	"strings"
)

// Codes of an EphemeralError, besides CodeRateLimited and CodeFeatureGated.
const (
	CodeEphemeralBadRequest      = "ephemeral_bad_request"
	CodeEphemeralQuota           = "ephemeral_quota_exceeded"
	CodeEphemeralNotFound        = "ephemeral_queue_not_found"
	CodeEphemeralFull            = "queue_full"
	CodeEphemeralConfigureFailed = "ephemeral_configure_failed"
	CodeEphemeralDeleteFailed    = "ephemeral_delete_failed"
	CodeEphemeralUnavailable     = "ephemeral_unavailable"
	CodeEphemeralOwnerMoved      = "owner_moved"
	CodeEphemeralForwardFailed   = "ephemeral_forward_failed"
	CodeEphemeralDisabled        = "ephemeral_disabled"
)

// EphemeralError rejects a request on an ephemeral queue. Clients branch on the code.
type EphemeralError struct {
	Code, Text string
	Cause      error `json:"-"` // for the log; may be nil
}

// EphemeralErrorf returns an EphemeralError with a formatted text.
func EphemeralErrorf(code, format string, args ...any) *EphemeralError {
	return &EphemeralError{Code: code, Text: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e *EphemeralError) Error() string {
	if e.Cause != nil {
		return e.Text + ": " + e.Cause.Error()
	}
	return e.Text
}

// Unwrap returns the cause.
func (e *EphemeralError) Unwrap() error { return e.Cause }

// EphemeralMessage is one delivery from an ephemeral queue.
type EphemeralMessage struct {
	Partition string
	Sequence  uint64
	Attempts  int
	Payload   []byte // an element of EphemeralPush.Payloads
}

// Size returns an upper bound of the rendered size of the message. The partition appears twice, and
// escapes can double it.
func (m *EphemeralMessage) Size() int { return 112 + 4*len(m.Partition) + len(m.Payload) }

// EphemeralPopSize returns an upper bound of what AppendEphemeralPop appends.
func EphemeralPopSize(queue string, messages []EphemeralMessage) int {
	size := 32 + 2*len(queue)
	for i := range messages {
		size += messages[i].Size()
	}
	return size
}

// AppendEphemeralPop renders the response to a pop. A message id is "e:epoch:partition:sequence".
func AppendEphemeralPop(dst []byte, queue, epoch string, messages []EphemeralMessage) []byte {
	dst = append(appendString(append(dst, `{"queue":`...), queue), `,"messages":[`...)
	for i, m := range messages {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(append(dst, `{"id":`...), "e:"+epoch+":"+m.Partition+":"+strconv.FormatUint(m.Sequence, 10))
		dst = appendString(append(dst, `,"partition":`...), m.Partition)
		dst = strconv.AppendInt(append(dst, `,"attempts":`...), int64(m.Attempts), 10)
		dst = append(append(append(dst, `,"payload":`...), m.Payload...), '}')
	}
	return append(dst, "]}"...)
}

// ParseEphemeralID splits a message id. The partition may contain colons.
func ParseEphemeralID(id string) (epoch, partition string, sequence uint64, ok bool) {
	rest, ok := strings.CutPrefix(id, "e:")
	epoch, rest, _ = strings.Cut(rest, ":")
	last := strings.LastIndexByte(rest, ':')
	sequence, err := strconv.ParseUint(rest[last+1:], 10, 64)
	return epoch, rest[:max(last, 0)], sequence, ok && last >= 0 && err == nil
}

// EphemeralOutcome is the result of one ack.
type EphemeralOutcome uint8

// The outcomes.
const (
	OutcomeUnknown     EphemeralOutcome = iota // there is no such lease
	OutcomeStale                               // the queue has lost its contents since the pop
	OutcomeAcked                               // the message is settled
	OutcomeRedelivered                         // the message is available again
	OutcomeDropped                             // the message failed for the last time
)

// AppendEphemeralAcks renders the response to acks. Clients know four outcomes, so a dropped message
// is reported as redelivered, with an additional member.
func AppendEphemeralAcks(dst []byte, acks []EphemeralAck, outcomes []EphemeralOutcome) []byte {
	texts := [...]string{`"unknown"`, `"stale"`, `"acked"`, `"redelivered"`, `"redelivered","dropped":true`}
	dst = append(dst, `{"results":[`...)
	for i, outcome := range outcomes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendString(append(dst, `{"id":`...), acks[i].ID)
		dst = append(append(append(dst, `,"outcome":`...), texts[outcome]...), '}')
	}
	return append(dst, "]}"...)
}
