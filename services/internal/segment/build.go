package segment

import (
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/envelope"
)

// Destination names the partition that a segment is written to.
type Destination struct {
	Tenant    uuid.UUID
	Queue     string
	Partition string
	// Key encrypts every payload of the segment. If it is nil, they are stored in the clear.
	Key *envelope.Key
}

// Packed is a segment that is ready to be stored.
type Packed struct {
	Destination
	Count  int    // number of messages
	Hashes []byte // HashSize bytes per message, in message order
	Blob   []byte // the encoded and compressed frames
}

// Build packs messages into one segment for a partition. Every writer calls it:
// pushes, transactions, dead-letter replays and timers. A step that must apply to
// all stored messages, or that depends on their tenant or queue, belongs here.
// The linter rejects calls of Pack from the services.
//
// Build neither modifies nor retains messages, and allocates only Hashes and Blob.
// It returns the errors of Pack.
func (p *Packer) Build(to Destination, messages []Frame) (Packed, error) {
	blob, hashes, err := p.pack(messages, to.Key)
	if err != nil {
		return Packed{}, err
	}
	return Packed{Destination: to, Count: len(messages), Hashes: hashes, Blob: blob}, nil
}
