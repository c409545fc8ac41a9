package pop

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/cache/leases"
	"github.com/queenmq/queen/services/broker/internal/limits/budget"
	"github.com/queenmq/queen/services/broker/internal/notify/wake"
	"github.com/queenmq/queen/services/broker/internal/peers/forward"
)

// peerPop is a pop that has arrived at another broker, which forwards its claims to this one. Between
// claims it is only a waiter in the hub, so the pops of all brokers are woken in one order.
type peerPop struct {
	*Service
	woken  func()
	waiter *wake.Waiter // nil unless the pop waits
	watch  *watch
}

// peerClaim is the part of a poll that claims for another broker.
type peerClaim struct {
	*forward.Claim
	claimed  []store.Popped
	memory   budget.Hold // for the blobs, until they are sent
	oversize int64       // their size, if they were handed back for it
}

var errHandedBack = errors.New("the claim cannot be sent to the peer, and was handed back")

// ForPeer is forward.Engine.Pop.
func (s *Service) ForPeer(woken func()) forward.ServedPop { return &peerPop{Service: s, woken: woken} }

// Claim implements forward.ServedPop.
func (r *peerPop) Claim(ctx context.Context, c *forward.Claim, respond func(*forward.Claimed) bool) forward.Reason {
	switch {
	case r.HotList == nil:
		return forward.Incompatible
	case r.inMaintenance():
		return forward.Unavailable
	}
	p := r.newPoll(Request{Tenant: c.Tenant, Queue: c.Queue, Query: c.Query}, c.Lease)
	p.peer, p.waited = &peerClaim{Claim: c, memory: r.Replies.Budget().Hold()}, c.Waited
	defer p.peer.memory.Release()
	err := r.attempt(ctx, &p)
	if errors.Is(err, ErrOverloaded) {
		return forward.Overloaded
	}
	if result := p.resultForPeer(err); !respond(result) {
		p.handBack(ctx, result.Partitions)
	}
	return ""
}

func (r *peerPop) attempt(ctx context.Context, p *poll) error {
	if err := p.assumePolicy(ctx); err != nil {
		return err
	}
	if p.chooseBatch(ctx); p.peer.Wait == 0 {
		return p.attemptWithoutWait(ctx)
	}
	p.deadline = time.Now().Add(p.peer.Wait)
	how := claim
	if r.waiter == nil {
		how, r.waiter, r.watch = first, r.Hub.Register(p.topic(), wake.Func(r.woken)), r.rechecks.join(p.topic(), &p.req)
		r.noteParked(r.peersParked.Add(1))
	}
	err := p.attemptAndSchedule(ctx, how, r.watch)
	if p.result != nil {
		p.passOn(r.waiter)
	} else if how == first {
		r.checkLeases(&p.req)
	}
	return err
}

// keepForPeer takes the place of decoding, which the other broker does. A claim that cannot be sent is handed back.
func (p *poll) keepForPeer(ctx context.Context, claimed []store.Popped) error {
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
func (p *poll) registerForAck(claimed []store.Popped) {
	if p.count > forward.MaxMessages || p.Registry == nil {
		return
	}
	var hashes []byte
	hash := func(_ int, f segment.Frame) error {
		hashes = segment.AppendHash(hashes, f.TransactionID)
		return nil
	}
	leased, left := make([]leases.Partition, len(claimed)), forward.MaxBytes
	for i := range claimed {
		c := &claimed[i]
		hashes, leased[i] = hashes[:0], leases.Partition{Partition: c.PartitionID, Group: p.req.Query.Group}
		for _, s := range c.Segments {
			if left -= decodedSize(s.Blob); left < 0 || p.Reader.Unpack(s.Blob, s.Start, s.Take, hash) != nil {
				return // the ack takes another path
			}
		}
		p.Registry.Delivered(c.PartitionID, p.req.Query.Group, p.worker, batchEnd(c), hashes, p.rememberedFor())
	}
	p.Registry.Keep(p.worker, leased, p.rememberedFor())
}

func (p *poll) resultForPeer(err error) *forward.Claimed {
	if errors.Is(err, errHandedBack) {
		return &forward.Claimed{Oversize: p.peer.oversize, Failed: p.peer.oversize == 0}
	}
	if err != nil {
		return &forward.Claimed{Failed: true, Unsure: !errors.Is(err, context.Canceled) && store.Ambiguous(err)}
	}
	claimed := p.peer.claimed
	return &forward.Claimed{
		Partitions: claimed, Conflation: p.conflation, Waits: p.peer.Wait > 0 && len(claimed) == 0,
		Autopilot: wire.PopAutopilot{Batch: p.chosen.batch, Partitions: p.chosen.partitions},
	}
}

// Wait implements forward.ServedPop. A wake-up that finds the ring empty, as most re-checks do, goes no
// further than this broker.
func (r *peerPop) Wait(woken bool) (due bool) {
	t := r.watch.topic
	for ; woken || r.waiter.Rest(); woken = false {
		if r.stopping() || r.inMaintenance() || !r.ringEmpty(groupKey{t.Tenant, t.Queue, t.Class}) {
			return true
		}
	}
	return false
}

// Close implements forward.ServedPop.
func (r *peerPop) Close() {
	if r.waiter != nil {
		r.waiter.Close()
		r.rechecks.leave(r.watch, false)
		r.peersParked.Add(-1)
	}
}
