package routes

import (
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/deliver"
)

// popJSON renders the messages of one pop. Consecutive messages mostly end with the same members,
// so it copies those from the previous message.
type popJSON struct {
	tail     wire.PopTail // of the previous message
	tailSize int
}

// Append implements deliver.Encoder.
func (e *popJSON) Append(dst []byte, r *deliver.Result, m *deliver.Message) []byte {
	first := len(dst) == 0
	if first {
		dst = wire.AppendPopStart(dst, r.PopHeader)
	} else if m.PopTail == e.tail {
		return wire.AppendPopMessage(dst, false, &m.PopMessage, dst[len(dst)-e.tailSize:])
	}
	head := wire.AppendPopMessage(dst, first, &m.PopMessage, nil)
	dst = wire.AppendPopTail(head, &r.PopHeader, &m.PopTail)
	e.tail, e.tailSize = m.PopTail, len(dst)-len(head)
	return dst
}

// Finish implements deliver.Encoder.
func (*popJSON) Finish(dst []byte, r *deliver.Result) []byte {
	return wire.AppendPopEndDamaged(dst, r.PopHeader, r.Damaged)
}

// popBody returns the body for the outcome of a pop; releasing it releases the result. A report on
// conflation needs a body even without messages, because clients take a 204 for a broker without conflation.
func popBody(r *deliver.Result, err error) (deliver.Buffer, error) {
	switch {
	case r == nil:
		return deliver.Buffer{}, err
	case r.Paused:
		return deliver.Buffer{Bytes: []byte(wire.PopPausedConflation)}, err
	case r.PartitionsClaimed == 0:
		return deliver.Buffer{Bytes: wire.AppendPopEnd(wire.AppendPopStart(nil, r.PopHeader), r.PopHeader)}, err
	}
	return r.Buffer, err
}
