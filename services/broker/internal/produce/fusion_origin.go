package produce

import (
	"errors"
	"slices"
)

var errAbandoned = errors.New("the broker that forwarded the push has abandoned it")

// Origin is the connection over which another broker has forwarded a request.
type Origin struct {
	// Fence must not have been revoked when the request commits (invariant forwarded-pushes).
	Fence int64
	// Closed withdraws the request, whose fence would otherwise fail its bundle.
	Closed <-chan struct{}
}

// abandoned reports whether the origin of a message has closed.
func (m *Message) abandoned() bool {
	o := m.owner.origin
	if o == nil {
		return false
	}
	select {
	case <-o.Closed:
		return true
	default:
		return false
	}
}

func (pb *pendingSegment) hasAbandoned() bool {
	return slices.ContainsFunc(pb.messages, (*Message).abandoned)
}

// dropAbandoned fails the abandoned messages. The next message with the same transaction id, if there is
// one, is stored instead.
func (pb *pendingSegment) dropAbandoned() {
	listed, successors := map[*Message]bool{}, map[*Message]*Message{}
	for _, m := range pb.messages {
		listed[m] = true
	}
	pb.messages, pb.packed, pb.marked = nil, false, false
	for _, p := range pb.parts {
		for i := range p.Messages {
			switch m := &p.Messages[i]; {
			case listed[m] && m.abandoned():
				m.fail(errAbandoned)
			case listed[m]:
				pb.messages = append(pb.messages, m)
			case !listed[m.follows] || m.follows.Outcome != Failed || m.abandoned():
			case successors[m.follows] != nil:
				m.follows = successors[m.follows]
			default:
				successors[m.follows], m.follows = m, nil
				pb.messages = append(pb.messages, m)
			}
		}
	}
}

// fences returns the fences of the messages that are left.
func (pb *pendingSegment) fences() (fences []int64) {
	for _, m := range pb.messages {
		if o := m.owner.origin; o != nil && !slices.Contains(fences, o.Fence) {
			fences = append(fences, o.Fence)
		}
	}
	return fences
}

// announce announces the messages of a segment that have just been queued.
func (w *writer) announce(pb *pendingSegment) {
	own, forwarded := 0, 0
	for _, m := range pb.messages {
		switch {
		case m.Outcome != Queued:
		case m.owner.origin == nil:
			own++
		default:
			forwarded++
		}
	}
	p := pb.partition
	if own > 0 {
		w.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, own, pb.claimedBy...)
	}
	if forwarded > 0 {
		w.LocalAnnouncer.Pushed(p.Tenant, p.Queue, p.Partition, forwarded, pb.claimedBy...)
	}
}
