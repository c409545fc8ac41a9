package memqueue

import (
	"strconv"
	"strings"
	"time"
)

// Limits of the routes of ephemeral queues.
const (
	MaxEphemeralNameBytes = 512
	// MaxEphemeralItems limits the messages of a push or a pop, the acks of a request, and the
	// entries of a list.
	MaxEphemeralItems = 10_000
	MaxEphemeralWait  = 5 * time.Minute
)

// What a push to a full ephemeral queue does.
const (
	PolicyReject     = "reject"
	PolicyDropOldest = "dropOldest"
)

// Pop is the query of GET /api/v1/ephemeral/pop.
type Pop struct {
	Queue     string
	Partition string // "" for all
	Group     string
	Batch     int
	Wait      time.Duration // 0 for a pop that does not wait
	AutoAck   bool
}

// Ack settles one message, or asks for its redelivery.
type Ack struct {
	ID     string
	Failed bool
}

// Message is one delivery from an ephemeral queue.
type Message struct {
	Partition string
	Sequence  uint64
	Attempts  int
	Payload   []byte // one of the payloads of a push
}

// Size returns an upper bound of the rendered size of the message. The partition appears twice, and
// escapes can double it.
func (m *Message) Size() int { return 112 + 4*len(m.Partition) + len(m.Payload) }

// PopSize returns an upper bound of the size of a pop's response.
func PopSize(queue string, messages []Message) int {
	size := 32 + 2*len(queue)
	for i := range messages {
		size += messages[i].Size()
	}
	return size
}

// ParseID splits a message id. The partition may contain colons.
func ParseID(id string) (epoch, partition string, sequence uint64, ok bool) {
	rest, ok := strings.CutPrefix(id, "e:")
	epoch, rest, _ = strings.Cut(rest, ":")
	last := strings.LastIndexByte(rest, ':')
	sequence, err := strconv.ParseUint(rest[last+1:], 10, 64)
	return epoch, rest[:max(last, 0)], sequence, ok && last >= 0 && err == nil
}

// Outcome is the result of one ack.
type Outcome uint8

// The outcomes.
const (
	OutcomeUnknown     Outcome = iota // there is no such lease
	OutcomeStale                      // the queue has lost its contents since the pop
	OutcomeAcked                      // the message is settled
	OutcomeRedelivered                // the message is available again
	OutcomeDropped                    // the message failed for the last time
)
