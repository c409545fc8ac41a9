package pop

import (
	"context"
	"math"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/hotlist"
	"github.com/queenmq/queen/services/broker/internal/fusion/popfusion"
	"github.com/queenmq/queen/services/broker/internal/notify/wake"
)

const (
	// smallBatchCandidates is how many partitions a claim may name although its batch needs fewer.
	// Some may turn out to be leased or empty.
	smallBatchCandidates = 64
	// maxRounds limits the empty claims of one attempt. Each removes its candidates from the ring.
	maxRounds = 8
)

// inRing reports whether the hot list serves the request.
func (p *poll) inRing() bool { return p.HotList != nil && p.req.Route == Wildcard }

func (p *poll) fusionKey() popfusion.Key {
	return popfusion.Key{Tenant: p.req.Tenant, Queue: p.req.Queue, Group: p.req.Query.Group, AutoAck: p.req.Query.AutoAck}
}

// fusionClaim returns a claim with what the throttle needs to know.
func (p *poll) fusionClaim() popfusion.Claim {
	age, _ := p.HotList.Age(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	return popfusion.Claim{Age: age}
}

// claimFused claims one partition in a transaction shared with other pops of the group. If the
// ring was wrong about that partition, the pop claims it alone. That claim is not throttled, since
// the request has already waited once.
func (p *poll) claimFused(ctx context.Context, how mode) error {
	var c *hotlist.Checkout
	defer func() { c.Abandon() }()
	claim := p.fusionClaim()
	claim.Want, claim.MaxStoredBytes = p.budget(), &p.memory.stored
	claim.Choose = func() (store.PopClaim, bool) {
		if p.inMaintenance() {
			return store.PopClaim{}, false
		}
		c, _ = p.HotList.Checkout(p.req.Tenant, p.req.Queue, p.req.Query.Group, 1, p.budget())
		return p.claimFor(c)
	}
	out, err := p.Fusion.Do(ctx, p.fusionKey(), claim)
	switch {
	case err != nil:
		return err
	case out.State == popfusion.Missed:
		// Keep the partition checked out. Back in the ring, every shared claim would miss it again.
		return p.claimAlone(ctx, how, c)
	case out.State != popfusion.Served:
		c.Return(nil) // marks it ready again
		return p.claimUnlessEmpty(ctx, how, false)
	}
	return p.deliverFused(ctx, c, &out.Served)
}

// deliverFused delivers the messages that a shared claim took from the checked-out partition.
func (p *poll) deliverFused(ctx context.Context, c *hotlist.Checkout, s *store.PopServed) error {
	p.metrics.claimed(p.req.Route, 1, nil)
	claimed := []store.Popped{s.Popped}
	v := hotlist.Result{Partition: s.Partition, LastOffset: s.LastOffset}
	p.took(&v, claimed)
	c.Return([]hotlist.Result{v})
	return p.deliver(ctx, claimed)
}

// claimFor builds the claim for the one checked-out partition. It returns false if there is no
// partition, or no memory for the claim.
func (p *poll) claimFor(c *hotlist.Checkout) (store.PopClaim, bool) {
	names := c.Partitions()
	if len(names) == 0 {
		return store.PopClaim{}, false
	}
	known := p.known(names...)
	if !p.tryReserve(len(known) > 0) {
		return store.PopClaim{}, false
	}
	args := p.args()
	p.memory.stored = args.MaxStoredBytes
	return store.PopClaim{
		Partition: names[0], Budget: args.Budget, LeaseSeconds: args.LeaseSeconds, Worker: args.Worker, MaxBytes: args.MaxBytes,
		SkipWindow: c.SkipWindow(), Known: known, PartitionID: c.IDs()[0],
	}, true
}

// fullness returns how many messages the request got and how many it wanted. A response with the
// maximum number of partitions counts as full, unless autopilot chose that number.
func (p *poll) fullness() (took, want int) {
	if p.count == 0 || p.partitions == p.maxPartitions() && p.chosen.partitions == 0 {
		return p.count, p.count
	}
	return p.count, p.budget()
}

// anyReady reports whether the ring has partitions to claim from.
func (p *poll) anyReady() bool {
	_, ready := p.HotList.Age(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	return ready > 0
}

// ringEmpty reports whether a claim would find nothing.
func (s *Service) ringEmpty(k groupKey) bool {
	if _, ready := s.HotList.Age(k.tenant, k.queue, k.group); ready > 0 {
		return false
	}
	c, state := s.HotList.Checkout(k.tenant, k.queue, k.group, 1, 1)
	c.Abandon() // a partition may have become ready just now
	return state == hotlist.Empty
}

// passOn tells the hub that a waiter was served, and wakes another if more partitions are ready.
func (p *poll) passOn(w *wake.Waiter) {
	w.Served()
	if p.inRing() && p.anyReady() {
		w.Pass()
	}
}

// checkout takes twice as many candidates from the ring as the claim may deliver, and four times as
// many again after each empty claim.
func (p *poll) checkout(emptyClaims int) (*hotlist.Checkout, hotlist.State) {
	q := &p.req.Query
	p.chooseShare()
	most := min(2*p.maxPartitions(), max(2*p.budget(), smallBatchCandidates))
	k, messages := min(most<<(2*emptyClaims), max(most, smallBatchCandidates)), p.budget()<<(2*emptyClaims)
	if p.conflation.All { // a partition delivers one message, however many are pending
		messages = math.MaxInt32
	}
	return p.HotList.Checkout(p.req.Tenant, p.req.Queue, q.Group, k, messages)
}

// claimFromRing claims from the partitions that the hot list names. An empty ring costs neither a slot
// nor a connection. Candidates are checked out after the slot is acquired, so a request that waits
// for admission does not keep partitions from others.
func (p *poll) claimFromRing(ctx context.Context, how mode) error {
	ready := p.anyReady()
	if ready {
		p.chooseShare()
		if p.partitionLimit() == 1 && !p.conflation.All && p.Fusion.Fuses(p.fusionKey()) {
			return p.claimFused(ctx, how)
		}
		done, err := p.Fusion.Pace(ctx, p.fusionKey(), p.fusionClaim())
		if err != nil {
			return err
		}
		defer func() { done(p.fullness()) }()
	}
	return p.claimUnlessEmpty(ctx, how, ready)
}

// claimUnlessEmpty claims with a call of its own, unless the ring is empty. ready means that the ring is
// known to have partitions.
func (p *poll) claimUnlessEmpty(ctx context.Context, how mode, ready bool) error {
	if ready {
		return p.claimAlone(ctx, how, nil)
	}
	c, state := p.checkout(0)
	if state == hotlist.Empty && !p.shouldRevalidate(how) {
		return nil
	}
	return p.claimAlone(ctx, how, c)
}

// claimAlone acquires a slot and claims from the candidates in c, if any, and then from further
// ones.
func (p *poll) claimAlone(ctx context.Context, how mode, c *hotlist.Checkout) error {
	defer c.Abandon()
	if err := p.admitClaim(ctx); err != nil {
		return err
	}
	defer p.leaveSlot()
	for round := range maxRounds {
		if round > 0 || c == nil {
			var state hotlist.State
			if c, state = p.checkout(round); state != hotlist.Served {
				return p.unserved(ctx, how, state)
			}
		}
		unseeded, err := p.serve(ctx, c)
		switch {
		case err != nil || p.result != nil:
			return err
		case unseeded:
			return p.unserved(ctx, how, hotlist.Unknown)
		}
	}
	if p.anyReady() {
		p.Hub.Found(p.topic()) // a parked pop continues from here
	}
	return nil
}

// unserved handles a ring without candidates. The caller holds a slot.
func (p *poll) unserved(ctx context.Context, how mode, state hotlist.State) error {
	if state == hotlist.Empty && !p.shouldRevalidate(how) {
		return nil
	}
	if !p.deadline.IsZero() {
		if !p.contacts.beginSearch(p.searchKey()) {
			return nil
		}
		defer p.endSearch()
	}
	if err := p.contact(ctx); err != nil {
		return err
	}
	// A search that lost a race, or found a partition that the ring lacks, does not confirm the
	// ring.
	if !p.race.lost() && (state != hotlist.Empty || p.result == nil) {
		p.contacts.searched.Add(p.groupKey(), time.Now())
	}
	// An empty ring for a deleted queue would keep a new pop from creating it.
	if state != hotlist.Empty && (!p.waited || !p.race.miss.Unregistered) {
		p.contacts.seed(p.groupKey())
	}
	return nil
}

// serve claims from the candidates and checks them in with their results. unseeded means that the
// group is not registered for the queue, which only the database knows.
func (p *poll) serve(ctx context.Context, c *hotlist.Checkout) (unseeded bool, err error) {
	defer c.Abandon()
	names, ids := c.Partitions(), c.IDs()
	err = p.take(ctx, func(ctx context.Context, args store.Pop) ([]store.Popped, error) {
		args.Known, args.PartitionIDs = p.known(names...), ids
		result, err := p.Store.PopList(ctx, p.req.Queue, names, c.SkipWindow(), args)
		if err != nil {
			return nil, err
		}
		// No state at all means that the queue does not exist.
		unseeded = result.Unseeded || len(result.States) == 0
		c.Return(p.results(&result))
		return result.Claimed, nil
	})
	if unseeded {
		// Do this even if messages were claimed, so that the next pop registers the group.
		p.HotList.DropGroup(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	}
	return unseeded, err
}

// results converts the database's states of the candidates for the hot list.
func (p *poll) results(r *store.PopListResult) []hotlist.Result {
	vs := make([]hotlist.Result, 0, len(r.States))
	for i := range r.States {
		s := &r.States[i]
		v := hotlist.Result{Partition: s.Partition, Kind: hotlist.Nothing, Until: s.Until, LastOffset: s.LastOffset}
		switch {
		case s.State == store.StateTook:
			p.took(&v, r.Claimed)
		case s.State == store.StateHeld:
			v.Kind, v.Until = hotlist.Held, time.Time{}
			if s.Delayed > 0 {
				v.Until = time.Now().Add(s.Delayed)
			}
		case s.State == store.StateLeased && s.Locked:
			v.Kind = hotlist.Locked
		case s.Delayed > 0:
			v.Kind, v.Until = hotlist.Delayed, time.Now().Add(s.Delayed)
		case s.State == store.StateLeased:
			v.Kind = hotlist.Leased
		}
		vs = append(vs, v)
	}
	return vs
}

// took fills in the result for a partition that delivered messages.
func (p *poll) took(v *hotlist.Result, claimed []store.Popped) {
	v.Kind, v.Lease = hotlist.Took, hotlist.TagOf(p.worker)
	if p.req.Query.AutoAck {
		v.Kind = hotlist.TookAutoAck
	}
	if s := p.req.Query.LeaseSeconds; s > 0 {
		v.Until = time.Now().Add(time.Duration(s) * time.Second)
	}
	for i := range claimed {
		if claimed[i].Partition == v.Partition {
			v.PartitionID, v.BatchEnd, v.Count = claimed[i].PartitionID, batchEnd(&claimed[i]), claimed[i].Messages()
		}
	}
}

// batchEnd returns the last claimed offset of a partition.
func batchEnd(c *store.Popped) int64 {
	last := &c.Segments[len(c.Segments)-1]
	return last.Base + int64(last.Start+last.Take) - 1
}
