package deliver

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// peerPop is a pop that has arrived at another broker, which forwards its claims to this one. It waits in the line of
// its group, so the pops of all brokers are served in one order.
type peerPop struct {
	popState
	woken  func()
	joined bool
	inLine chan struct{} // closed with its turn; nil unless it is parked, or has a turn from then
}

// peerClaim is the part of a popState that claims for another broker.
type peerClaim struct {
	*peers.Claim
	claimed  []store.Popped
	memory   limits.Reservation // for the blobs, until they are sent
	oversize int64              // their size, if they were handed back for it
}

var errHandedBack = errors.New("the claim cannot be sent to the peer, and was handed back")

// ForPeer is peers.Engine.Pop.
func (s *Service) ForPeer(woken func()) peers.ServedPop {
	return &peerPop{popState: popState{Service: s}, woken: woken}
}

// Claim implements peers.ServedPop. If a round has claimed for the pop since it was parked, that is the result.
func (r *peerPop) Claim(ctx context.Context, c *peers.Claim, respond func(*peers.Claimed) bool) peers.Reason {
	r.leaveLine()
	switch {
	case r.Maintenance(), r.stopping():
		return peers.Unavailable
	case !r.joined:
		r.popState, r.joined = r.newPopState(ctx, Request{Tenant: c.Tenant, Queue: c.Queue, Query: c.Query}, c.Lease), true
		r.joinGroup()
		r.peerPops.Add(1)
	case c.Lease != r.worker:
		r.dropTurn()
	}
	r.worker, r.waited, r.peer = c.Lease, c.Waited, &peerClaim{Claim: c, memory: r.Replies.Budget().Reservation()}
	defer r.peer.memory.Release()
	err := r.serveForPeer(ctx)
	if errors.Is(err, ErrOverloaded) {
		return peers.Overloaded
	}
	if result := r.resultForPeer(err); !respond(result) {
		r.handBack(ctx, result.Partitions)
	}
	return ""
}

func (p *popState) serveForPeer(ctx context.Context) error {
	defer p.dropTurn()
	if err := p.Suspensions.Known(p.req.Tenant); err != nil {
		return err
	}
	if !p.turn.claimsHere() {
		if err := p.assumePolicy(ctx); err != nil {
			return err
		}
		p.chooseBatch(ctx)
	}
	if p.peer.Wait == 0 {
		return p.claimWithoutWait(ctx)
	}
	isFirst := p.deadline.IsZero()
	p.deadline = time.Now().Add(p.peer.Wait)
	err := p.attempt(ctx, claim)
	if isFirst && p.result == nil {
		p.checkLeases(&p.req)
	}
	return err
}

// keepForPeer takes the place of decoding, which the other broker does. A claim that cannot be sent is handed back.
func (p *popState) keepForPeer(ctx context.Context, claimed []store.Popped) error {
	if len(claimed) == 0 {
		return nil
	}
	size, err := p.trimAll(ctx, claimed)
	if err != nil || size > p.peer.MaxStoredBytes { // the peer's own claim reports any damage
		p.leaveSlot()
		p.handBack(ctx, claimed)
		p.peer.oversize = size
		return errHandedBack
	}
	p.peer.claimed = claimed
	p.peer.memory.Set(size)
	p.result, p.count, p.partitions = &Result{}, messagesOf(claimed), len(claimed)
	p.remember(claimed)
	p.measure(claimed)
	p.registerForAck(claimed)
	return nil
}

// registerForAck records a claim that is small enough for its ack to be forwarded.
func (p *popState) registerForAck(claimed []store.Popped) {
	if p.count > peers.MaxMessages {
		return
	}
	var hashes []byte
	hash := func(_ int, f segment.Frame) error {
		hashes = segment.AppendHash(hashes, f.TransactionID)
		return nil
	}
	leased, left := make([]settle.LeasedPartition, 0, len(claimed)), peers.MaxBytes
	for i := range claimed {
		c := &claimed[i]
		hashes = hashes[:0]
		for _, s := range c.Segments {
			if left -= decodedSize(s.Blob); left < 0 || p.Reader.Unpack(s.Blob, s.Start, s.Take, hash) != nil {
				return // the ack takes another path
			}
		}
		leased = p.register(leased, c, hashes)
	}
	p.Registry.Keep(p.worker, leased, p.rememberedFor())
}

func (p *popState) resultForPeer(err error) *peers.Claimed {
	if errors.Is(err, errHandedBack) {
		return &peers.Claimed{Oversize: p.peer.oversize, Failed: p.peer.oversize == 0}
	}
	if err != nil {
		return &peers.Claimed{Failed: true, Unsure: !errors.Is(err, context.Canceled) && sqlcall.Ambiguous(err)}
	}
	claimed := p.peer.claimed
	return &peers.Claimed{
		Partitions: claimed, Conflation: p.conflation, RateLimited: p.limit.Limited, Waits: p.peer.Wait > 0 && len(claimed) == 0,
		Autopilot: wire.PopAutopilot{Batch: p.chosen.batch, Partitions: p.chosen.partitions},
	}
}

// Wait implements peers.ServedPop.
func (r *peerPop) Wait(woken bool) (due bool) {
	if woken {
		return true
	}
	given := make(chan struct{})
	if !r.group.park(&r.popState, func() { close(given); r.woken() }) {
		return true
	}
	r.inLine = given
	return false
}

// leaveLine takes the pop back from its group, which may have to finish a round first.
func (r *peerPop) leaveLine() {
	if r.inLine != nil && !r.group.withdraw(&r.popState) {
		<-r.inLine
	}
	r.inLine = nil
}

// Close implements peers.ServedPop.
func (r *peerPop) Close() {
	if r.joined {
		r.leaveLine()
		r.leaveGroup()
		r.peerPops.Add(-1)
	}
}

// trimAll prepares the segments of a peer's claim for sending, and returns the size of their blobs. It trims
// no more once that exceeds the peer's limit.
func (p *popState) trimAll(ctx context.Context, claimed []store.Popped) (size int64, err error) {
	seen, err := p.awaitSegments(ctx, claimed)
	if err != nil {
		return 0, err
	}
	p.noteSizes(seen)
	for i := range claimed {
		for j := range claimed[i].Segments {
			s := &claimed[i].Segments[j]
			if size <= p.peer.MaxStoredBytes {
				if err := p.trim(ctx, &claimed[i], s); err != nil {
					return 0, err
				}
			}
			size += int64(len(s.Blob))
		}
	}
	return size, nil
}

// trim replaces a segment that is worth caching by one that has only the claimed messages. Otherwise each
// small pop would read, send and decode the whole segment.
func (p *popState) trim(ctx context.Context, c *store.Popped, s *store.PoppedSegment) error {
	cached, err := p.cached(ctx, c, s)
	if cached == nil {
		return err
	}
	frames := make([]segment.Frame, 0, s.Take)
	err = cached.Unpack(s.Start, s.Take, func(_ int, f segment.Frame) error {
		err := f.Open(p.Keys, new([]byte)) // Pack takes no envelopes, and the link is encrypted
		frames = append(frames, f)
		return err
	})
	if err != nil {
		return err
	}
	blob, _, err := p.Packer.Pack(frames) //nolint:forbidigo // this segment is only sent, and never stored
	if err != nil {
		return err
	}
	*s = store.PoppedSegment{Base: s.Base + int64(s.Start), Take: s.Take, Count: s.Take, CreatedAt: s.CreatedAt, Blob: blob}
	return nil
}
