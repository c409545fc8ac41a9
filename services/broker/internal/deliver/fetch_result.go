package deliver

import (
	"strings"

	"github.com/queenmq/queen/pkg/wire"
)

// FetchResult is the outcome of a fetch.
type FetchResult struct {
	Entries []FetchEntry // in the order of the request
	Paused  bool         // nothing was read because of pop maintenance
	Buffer  Buffer       // the output of the FetchEncoder, or the memory of the messages
}

// Release returns the memory of the result to the budget.
func (r *FetchResult) Release() { r.Buffer.Release() }

// FetchEntry is the outcome for one partition.
type FetchEntry struct {
	wire.FetchResult
	// Messages is set by a fetch without an FetchEncoder. Payloads and headers are valid until Release.
	Messages []wire.FetchRecord
}

// FetchEncoder writes messages in the caller's format while their segment is decoded, so that no payload
// is copied on its way to the caller. The byte limits of a fetch apply to its output. It must not block.
type FetchEncoder interface {
	// Append appends a message, which is valid only during the call. first marks the start of an entry.
	// Output that exceeds a limit is removed from dst.
	Append(dst []byte, first bool, m *wire.FetchRecord) []byte
	// Finish appends the whole result. During the call, each entry's Records holds its output of Append.
	Finish(dst []byte, r *FetchResult) []byte
}

// keepRecords is the default FetchEncoder, which provides the memory of FetchEntry.Messages.
type keepRecords struct{}

// Append pads each message, so that the limits also cover its other fields.
func (keepRecords) Append(dst []byte, _ bool, m *wire.FetchRecord) []byte {
	m.TransactionID = strings.Clone(m.TransactionID)
	return append(Keep(dst, &m.Payload, &m.Headers), make([]byte, recordBytes+len(m.TransactionID))...)
}

func (keepRecords) Finish(dst []byte, r *FetchResult) []byte {
	for _, e := range r.Entries {
		for i := range e.Messages {
			dst = Keep(dst, &e.Messages[i].Payload, &e.Messages[i].Headers)
		}
	}
	return dst
}
