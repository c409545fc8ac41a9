package streams

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// CycleRequest is a cycle with what the database needs to recognise a repeat. wire.CycleRequest is
// released, and gets no new fields.
type CycleRequest struct {
	wire.CycleRequest
	ackIdentity []byte // for store.CycleAck.Hash
}

// The first two parts of store.CycleAck.Hash, which digests may follow. One that is absent has all its bits set.
const (
	offsetAt      = 16 // after the hash of the transaction id
	identityBytes = offsetAt + 8
)

//nolint:gochecknoglobals // constants
var (
	ackName    = wire.NewNames("ack")
	offsetName = wire.NewNames("offset")
)

// ReadCycle reads the body of a cycle.
func ReadCycle(body []byte, keys *entry.DigestKeys) (CycleRequest, wire.Warnings, error) {
	cycle, warnings, err := wire.ReadCycle(body)
	req := CycleRequest{CycleRequest: cycle}
	if err != nil || cycle.Ack == nil {
		return req, warnings, err
	}
	req.ackIdentity = bytes.Repeat([]byte{0xff}, identityBytes)
	if id := cycle.Ack.TransactionID; id != "" {
		hash := segment.Hash(id)
		copy(req.ackIdentity, hash[:])
	}
	if ack := wire.ReadObject(wire.ReadObject(body, ackName).Raw("ack"), offsetName); ack.Given("offset") {
		binary.BigEndian.PutUint64(req.ackIdentity[offsetAt:], uint64(ack.Int("offset", 0, 0, math.MaxInt))) // wire.ReadCycle has checked it
	} else if !cycle.ReleaseLease && len(cycle.StateOps)+len(cycle.Sinks) > 0 {
		// A cycle that writes nothing gets no digest: a filter sends the same one for each message that it drops.
		req.ackIdentity = append(req.ackIdentity, keys.Digests(body)...)
	}
	return req, warnings, nil
}
