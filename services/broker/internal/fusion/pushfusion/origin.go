package pushfusion

import "slices"

// Origin is the connection over which another broker has forwarded a request.
type Origin struct {
	// Fence must not have been revoked when the request commits (invariant forwarded-pushes).
	Fence int64
	// Closed ends the retries of the request, whose fence would otherwise keep failing its bundle.
	Closed <-chan struct{}
}

func (o *Origin) closed() bool {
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

// fences returns the fences of the messages that are left.
func (pb *batch) fences() (fences []int64) {
	for _, m := range pb.messages {
		if o := m.owner.origin; o != nil && !slices.Contains(fences, o.Fence) {
			fences = append(fences, o.Fence)
		}
	}
	return fences
}

// announce announces the messages of a batch that have just been queued.
func (w *writer) announce(pb *batch) {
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
		w.Announcer.Pushed(p.Tenant, p.Queue, p.Partition, own)
	}
	if forwarded > 0 {
		w.LocalAnnouncer.Pushed(p.Tenant, p.Queue, p.Partition, forwarded)
	}
}
