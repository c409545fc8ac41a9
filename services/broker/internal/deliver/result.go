package deliver

import (
	"strings"

	"github.com/queenmq/queen/pkg/wire"
)

// Message is a delivered message. Its lease is that of its Result.
type Message struct {
	wire.PopMessage // ids, offset, headers and payload
	wire.PopTail    // partition, time and attempt
}

// Result is the outcome of a pop. It is nil if there is nothing to deliver or to report. A Result
// without messages reports the group's conflation policy, or Paused.
type Result struct {
	wire.PopHeader
	Damaged []wire.PopDamage // claimed partitions that are left out
	Paused  bool             // pop maintenance ended a request for conflation
	Buffer  Buffer           // the output of Request.Encoder, or the memory of Messages

	messages []Message
}

// Messages returns the messages of a request without an Encoder, in the order of delivery. Their
// payloads and headers are valid until Release.
func (r *Result) Messages() []Message {
	if r == nil {
		return nil
	}
	return r.messages
}

// Release returns the memory of the result to the budget. It does not end the lease.
func (r *Result) Release() {
	if r != nil {
		r.Buffer.Release()
	}
}

// Encoder writes messages in the caller's format while their segment is decoded, so that no payload
// is copied on its way to the caller. It runs in an admission slot and must not block.
type Encoder interface {
	// Append appends a message, which is valid only during the call. If the partition then turns out
	// to be damaged, its output is removed from dst.
	Append(dst []byte, r *Result, m *Message) []byte
	// Finish follows the last message, when r is complete. It is not called if there is none.
	Finish(dst []byte, r *Result) []byte
}

// keepMessages is the default Encoder, which fills Result.Messages.
type keepMessages struct{}

func (keepMessages) Append(dst []byte, r *Result, m *Message) []byte {
	kept := *m
	kept.TransactionID, kept.ProducerSub = strings.Clone(m.TransactionID), strings.Clone(m.ProducerSub)
	dst = Keep(dst, &kept.Data, &kept.Headers)
	r.messages = append(r.messages, kept)
	return dst
}

// Finish points all messages at the final buffer, which may have moved as it grew.
func (keepMessages) Finish(dst []byte, r *Result) []byte {
	dst = dst[:0]
	for i := range r.messages {
		dst = Keep(dst, &r.messages[i].Data, &r.messages[i].Headers)
	}
	return dst
}
