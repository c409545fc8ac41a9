package hints

import (
	"iter"
)

// Stats is a snapshot of a pool for the status routes.
type Stats struct {
	Port  int
	Alive int // other members
	Peers []PeerStatus
	// Sent, Received and Dropped count hints. Refused counts rejected datagrams and streams.
	Sent, Received, Dropped, Refused int64
}

// PeerStatus describes one address of a configured peer, which may be this process.
type PeerStatus struct {
	Host      string
	Port      int
	IP        string // empty if the name does not resolve
	Connected bool
}

// Stats returns the current statistics without network calls.
func (p *Pool) Stats() Stats {
	s := Stats{
		Port: p.cfg.Port, Alive: len(p.members.snapshot()),
		Sent: total(&p.counts.sent), Received: total(&p.counts.received), Dropped: total(&p.counts.dropped),
		Refused: p.counts.datagrams[dirRejected].Load(),
	}
	p.addrs.mu.Lock()
	list := p.addrs.list
	p.addrs.mu.Unlock()
	if list == nil { // discovery has not run yet
		for _, q := range p.cfg.peers() {
			list = append(list, peerAddr{peer: q})
		}
	}
	for _, f := range list {
		st := PeerStatus{Host: f.peer.host, Port: f.peer.port}
		if f.addr.IsValid() {
			st.IP, st.Connected = f.addr.Addr().String(), p.isConnected(f.addr)
		}
		s.Peers = append(s.Peers, st)
	}
	return s
}

func withRole(list []member, role Role) iter.Seq[member] {
	return func(yield func(member) bool) {
		for _, m := range list {
			if m.role == role && !yield(m) {
				return
			}
		}
	}
}
