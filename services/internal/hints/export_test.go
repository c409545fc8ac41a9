package hints

import (
	"context"
	"time"

	"github.com/hashicorp/memberlist"
)

// Internal limits, exported for tests.
const (
	MaxPayload  = maxPayload
	MaxDatagram = maxDatagram
	FlushBytes  = flushBytes
	BatchLimit  = batchLimit
	InboxLimit  = inboxLimit
)

// Errors of Decode.
var (
	ErrVersion   = errVersion
	ErrMalformed = errMalformed
)

// Encode packs hints that fit one payload.
func Encode(hints ...Hint) (payload []byte, ok bool) {
	var e encoder
	e.reset()
	for i := range hints {
		if !e.add(&hints[i]) {
			return nil, false
		}
	}
	return e.buf, true
}

// Decode reads a payload.
func Decode(payload []byte) ([]Hint, error) { return decode(payload, nil) }

// Shorten drops a field from a hint.
func Shorten(h *Hint) bool { return h.shorten() }

// SetDiscoveryInterval shortens the intervals of peer discovery.
func (p *Pool) SetDiscoveryInterval(interval time.Duration) {
	p.timing.retry, p.timing.refresh = interval, 5*interval
}

// Limit sets the capacity of the batch.
func (p *Pool) Limit(n int) { p.batch.limit = n }

// Wrap wraps the pool's transport.
func (p *Pool) Wrap(wrap func(memberlist.Transport) memberlist.Transport) { p.wrap = wrap }

// Accept injects a payload as if memberlist had received it.
func (p *Pool) Accept(payload []byte) { p.accept(payload) }

// Peer parses one entry of the peer list.
func Peer(entry string, port int) (string, int) {
	q := parsePeer(entry, port)
	return q.host, q.port
}

// Want simulates a member with the given role. Flush sends the batch.
func (p *Pool) Want(r Role) {
	p.members.set("x", &member{role: r})
	empty := []member{}
	p.members.list.Store(&empty)
}
func (p *Pool) Flush(ctx context.Context) { p.flush(ctx) }

// LimitToOneFlush stops automatic flushing after the first flush.
func (p *Pool) LimitToOneFlush() { p.timing.flush, p.timing.burst = time.Hour, 1 }

// Waiting returns the number of unsent hints.
func (p *Pool) Waiting() int { return p.batch.len() }

// Sent and Overrun count datagrams.
func (p *Pool) Sent() int64    { return p.counts.datagrams[dirSent].Load() }
func (p *Pool) Overrun() int64 { return p.counts.datagrams[dirOverrun].Load() }

// Take merges hints as a pool does before it sends them.
func Take(list ...Hint) []Hint {
	b := newBatch(batchLimit)
	for i := range list {
		b.add(&list[i])
	}
	return b.take(flushBytes, nil)
}
