package deliver

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file makes the claims of a round for the pops that wait in line.

const (
	// roundCandidates limits the partitions that the claims of a round name. A round takes no further pop once it has
	// that many, and a pop of more claims alone.
	roundCandidates = 256
	// roundBytes limits the messages of one claim in a round. More gain nothing from sharing, and would delay the rest.
	roundBytes = 1 << 20
	// aloneFor is how long a group claims alone after the database has found it not ordinary.
	aloneFor = 10 * time.Second
	// smallBatchCandidates is how many partitions a claim may name although its batch needs fewer. Some may turn out to
	// be leased or empty.
	smallBatchCandidates = 64
	// limitedCandidates is how many it names at least under the limits of a group or its shares.
	limitedCandidates = 16
)

// forming is a round while it takes its claims.
type forming struct {
	claims     []*round.Claim
	candidates int
}

// TakeClaims is round.Deps.TakeClaims.
func (s *Service) TakeClaims(r *round.Runner, pushed []store.PushSegment) []*round.Claim {
	var queues []queueKey
	pushes := make(map[queueKey][]hotlist.Push, len(pushed))
	for i := range pushed {
		if wire.Unordered(pushed[i].Partition) {
			continue
		}
		k := queueKey{pushed[i].Tenant, pushed[i].Queue}
		if pushes[k] == nil {
			queues = append(queues, k)
		}
		pushes[k] = append(pushes[k], hotlist.Push{Partition: pushed[i].Partition, Count: pushed[i].Count})
	}
	var f forming
	for _, g := range s.groups.takeDue(r, queues) {
		g.serve(&f, pushes[g.queueKey])
	}
	return f.claims
}

// serve gives the ready partitions, and those of the round's pushes, to the pops in the order of their arrival.
func (g *group) serve(f *forming, pushes []hotlist.Push) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.releaseClosed(); g.parked.Len()+g.asking.Len() == 0 || g.throttled() {
		return
	}
	announced, before := g.announced.Swap(false), len(f.claims)
	for _, line := range g.lines() {
		for p := head(line); p != nil; p = head(line) {
			if f.candidates >= roundCandidates {
				g.announced.Store(true)
				g.schedule()
				return
			}
			if !g.servePop(p, f, &pushes) {
				break
			}
		}
	}

	state := g.HotList.Peek(g.tenant, g.queue, g.name)
	if len(f.claims) > before && state == hotlist.Empty {
		g.startThrottle()
	}
	if p := head(&g.parked); announced && state != hotlist.Empty && state != hotlist.Served {
		if p == nil {
			g.announced.Store(true) // for a pop that is about to park
		} else if t := g.takeSearch(true, state); t.kind != none {
			g.give(p, t)
		}
	}
	for e := g.asking.Front(); e != nil; {
		p, _ := e.Value.(*popState)
		e = e.Next()
		if t, ok := g.withoutCandidates(p, state); ok {
			g.give(p, t)
		}
	}
	if state == hotlist.Served && g.asking.Len() > 0 { // a parked partition has become due meanwhile
		g.schedule()
	}
}

// servePop takes the first pop of a line out of it, and reports whether there was anything for it. The caller holds g.mu.
func (g *group) servePop(p *popState, f *forming, pushes *[]hotlist.Push) bool {
	if p.line == &g.parked {
		switch {
		case p.mustLeave():
			g.give(p, turn{})
			return true
		case p.chosen.lingers, p.peer == nil && p.batch() > 1 && g.HotList.HasMinPopWait(g.tenant, g.queue):
			if g.HotList.Peek(g.tenant, g.queue, g.name) != hotlist.Served || g.lingering >= g.HotList.Ready(g.tenant, g.queue, g.name) {
				return false
			}
			g.lingering++
			g.give(p, turn{kind: linger, end: func() { g.lingering-- }})
			return true
		}
	}
	shares := p.mayShare()
	if !shares {
		pushes = nil // a claim of its own would not see them
	}
	c := p.checkout(pushes)
	if c == nil {
		return false
	}
	unordered := slices.ContainsFunc(c.Partitions(), wire.Unordered)
	if g.unordered.Store(unordered); shares && !unordered && len(c.Partitions()) <= roundCandidates {
		if claim := p.roundClaim(c); claim != nil {
			p.dequeue()
			f.claims, f.candidates = append(f.claims, claim), f.candidates+len(claim.Partitions)
			return true
		}
	}
	p.alone = false
	g.give(p, turn{kind: alone, checkout: c})
	return true
}

// mustLeave reports whether a parked pop may no longer be served here: its caller's rule fails, or another broker
// has become the preferred one.
func (p *popState) mustLeave() bool {
	if p.req.Recheck != nil && p.req.Recheck(context.Background(), &p.req) != nil {
		return true
	}
	link, _ := p.route()
	return link != nil
}

// mayShare reports whether the pop's next claim is likely to be ordinary and small. The caller holds g.mu.
func (p *popState) mayShare() bool {
	recent, _ := p.sizes.Peek(p.source())
	return !p.alone && !p.conflation.All && recent.claim == 0 && p.memory.rejected == 0 && time.Now().After(p.group.aloneUntil)
}

// checkout takes the candidates of a claim from the ring, or returns nil. They are twice as many as the claim may deliver
// unless that is one, and four times as many again after each empty claim.
func (p *popState) checkout(pushes *[]hotlist.Push) *hotlist.Checkout {
	p.chooseShare()
	most, wider := min(2*p.maxPartitions(), max(2*p.budget(), smallBatchCandidates)), 2*min(p.emptyClaims, 8)
	if p.maxPartitions() == 1 {
		most = 1 // a second one would be kept from the next pop
	}
	k, messages := min(most<<wider, max(most, smallBatchCandidates)), p.budget()<<wider
	if p.conflation.All { // a partition delivers one message, however many are pending
		messages = math.MaxInt32
	}
	if p.group.limited.Load() { // the claim divides the group's allowance among its candidates
		k, messages = max(k, limitedCandidates), math.MaxInt32
	}
	c, _ := p.HotList.Checkout(p.req.Tenant, p.req.Queue, p.req.Query.Group, k, messages, pushes)
	return c
}

// roundClaim returns the claim of the candidates, or nil if its memory is not available at once.
func (p *popState) roundClaim(c *hotlist.Checkout) *round.Claim {
	bytes, ok := p.reserveForRound()
	if !ok {
		return nil
	}
	q, began := &p.req.Query, time.Now()
	claim := &round.Claim{Queue: p.req.Queue, Partitions: c.Partitions(), OnlyPushes: c.OnlyPushes(), Span: p.span, Pop: store.Pop{
		Tenant: p.req.Tenant, Group: q.Group, Budget: p.budget(), LeaseSeconds: q.LeaseSeconds, Worker: p.worker, WorkerName: q.WorkerName, Concurrent: q.Concurrent,
		AutoAck: q.AutoAck, MaxPartitions: p.partitionLimit(), MaxBytes: bytes, Known: p.known(c.Partitions()...), PartitionIDs: c.IDs(),
	}}
	claim.Done = func(err error) { p.group.claimed(p, c, claim, time.Since(began), err) }
	return claim
}

// claimed applies the result of a round to one of its pops. A pop that got nothing returns to the head of its line.
func (g *group) claimed(p *popState, c *hotlist.Checkout, claim *round.Claim, took time.Duration, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var t turn
	switch {
	case err != nil:
		// Without the round's pushes, a parked pop would not have noticed the failure.
		if sqlcall.Ambiguous(err) || took >= claimTimeout && !c.OnlyPushes() {
			t = turn{kind: aborted, err: err}
		}
		p.alone = true
		c.Abandon()
	case claim.Declined != 0:
		if claim.Declined == round.ForGroup {
			g.aloneUntil = time.Now().Add(aloneFor)
		}
		t = turn{kind: alone, checkout: c}
	default:
		if messagesOf(claim.Result.Claimed) >= claim.Budget {
			g.endThrottle()
		}
		p.limit = store.PopLimit{} // a round serves no group that has one
		g.limited.Store(false)
		c.Return(p.results(&claim.Result))
		p.metrics.claimed(p.req.Route, len(claim.Result.Claimed), nil)
		if len(claim.Result.Claimed) > 0 {
			g.give(p, turn{kind: served, claimed: claim.Result.Claimed})
			return
		}
		p.emptyClaims++
	}
	if p.releaseMemory(); t.kind != none || p.recalled || g.closed(p.line) {
		g.give(p, t)
		return
	}
	p.element = p.line.PushFront(p)
	g.schedule()
}

// throttle spaces the claims of a group that keeps up with a busy broker. A claim, its response and its ack cost nearly the
// same for one message as for fifty, and would otherwise be made for the few messages of every round.
type throttle struct {
	until time.Time
	timer *time.Timer // schedules the group at that time
}

// throttled reports whether the group must not claim yet. It is then scheduled for when it may. The caller holds g.mu.
func (g *group) throttled() bool {
	t := &g.throttle
	wait := time.Until(t.until)
	switch {
	case wait <= 0:
		return false
	case t.timer == nil:
		t.timer = time.AfterFunc(wait, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.schedule()
		})
	default:
		t.timer.Reset(wait)
	}
	return true
}

// startThrottle follows the claims of a round, if they have left no partition ready. The caller holds g.mu.
func (g *group) startThrottle() {
	if interval := g.Rounds.For(g.tenant, g.queue).ClaimInterval(); interval > 0 {
		g.throttle.until = time.Now().Add(interval)
	}
}

// endThrottle follows a full batch, which may have left messages. The caller holds g.mu.
func (g *group) endThrottle() { g.throttle.until = time.Time{} }

// leaseCheckWait limits how long a pop that does not wait for messages waits for a lease check.
const leaseCheckWait = 2 * time.Second

// checkLeases is called when a new request has found nothing. Its consumer may just have ended a lease
// with queen.ack, which the hot list has to ask the database about. The result is as for
// hotlist.List.CheckLeases.
func (s *Service) checkLeases(req *Request) <-chan struct{} {
	if req.Route != Wildcard || s.Maintenance() {
		return nil
	}
	return s.HotList.CheckLeases(req.Tenant, req.Queue, req.Query.Group)
}

// anyReady reports whether the ring has partitions to claim from.
func (p *popState) anyReady() bool {
	return p.HotList.Ready(p.req.Tenant, p.req.Queue, p.req.Query.Group) > 0
}

// serveWithoutWait serves a request that does not wait for messages.
func (p *Parked) serveWithoutWait(ctx context.Context) error {
	p.chooseBatch(ctx)
	if done, err := p.forwardAttempt(ctx); done {
		return err
	}
	return p.claimWithoutWait(ctx)
}

// claimWithoutWait claims for such a request on this broker.
func (p *popState) claimWithoutWait(ctx context.Context) error {
	if err := p.attempt(ctx, first); err != nil || p.result != nil || p.searched {
		return err
	}
	if checked := p.checkLeases(&p.req); checked != nil {
		limit := time.NewTimer(leaseCheckWait)
		defer limit.Stop()
		select {
		case <-checked:
		case <-limit.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	// The check of another pop may have made a partition ready too.
	if p.group == nil || !p.anyReady() {
		return nil
	}
	return p.attempt(ctx, claim)
}
