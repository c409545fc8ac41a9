package fetch

import (
	"strings"

	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
)

// Result is the outcome of a fetch.
type Result struct {
	Entries []Entry    // in the order of the request
	Paused  bool       // nothing was read because of pop maintenance
	Buffer  pop.Buffer // the output of the Encoder, or the memory of the messages
}

// Release returns the memory of the result to the budget.
func (r *Result) Release() { r.Buffer.Release() }

// Entry is the outcome for one partition.
type Entry struct {
	wire.FetchResult
	// Messages is set by a fetch without an Encoder. Payloads and headers are valid until Release.
	Messages []wire.FetchRecord
}

// Encoder writes messages in the caller's format while their segment is decoded, so that no payload
// is copied on its way to the caller. The byte limits of a fetch apply to its output. It must not block.
type Encoder interface {
	// Append appends a message, which is valid only during the call. first marks the start of an entry.
	// Output that exceeds a limit is removed from dst.
	Append(dst []byte, first bool, m *wire.FetchRecord) []byte
	// Finish appends the whole result. During the call, each entry's Records holds its output of Append.
	Finish(dst []byte, r *Result) []byte
}

// keepMessages is the default Encoder, which provides the memory of Entry.Messages.
type keepMessages struct{}

// Append pads each message, so that the limits also cover its other fields.
func (keepMessages) Append(dst []byte, _ bool, m *wire.FetchRecord) []byte {
	m.TransactionID = strings.Clone(m.TransactionID)
	return append(pop.Keep(dst, &m.Payload, &m.Headers), make([]byte, recordBytes+len(m.TransactionID))...)
}

func (keepMessages) Finish(dst []byte, r *Result) []byte {
	for _, e := range r.Entries {
		for i := range e.Messages {
			dst = pop.Keep(dst, &e.Messages[i].Payload, &e.Messages[i].Headers)
		}
	}
	return dst
}
