package deliver

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// turn is what a group gives one of its pops to do. The pop must use it or drop it.
type turn struct {
	kind     turnKind
	claimed  []store.Popped    // served
	checkout *hotlist.Checkout // alone
	state    hotlist.State     // search: that of the ring
	err      error             // aborted
	end      func()            // lets another pop have such a turn; called under group.mu, and may be nil
}

type turnKind uint8

const (
	none    turnKind = iota // nothing: the pop looks at its own state again
	linger                  // wait for a full batch, and then ask
	search                  // have the database search the queue
	alone                   // claim the candidates in a transaction of its own
	served                  // deliver what a round has claimed
	aborted                 // its round has failed
)

// claimsHere reports whether a turn has tied the pop to this broker.
func (t *turn) claimsHere() bool { return t.kind >= alone }

// claimInGroup takes turns until the pop has messages or the ring has none.
func (p *popState) claimInGroup(ctx context.Context, how mode) (err error) {
	for began := time.Now(); ; {
		if p.turn.kind == none && p.Maintenance() {
			return nil
		}
		if p.turn.kind <= linger {
			p.dropTurn()
			t, err := p.ask(ctx)
			if p.turn = t; err != nil {
				return err
			}
		}
		switch p.turn.kind {
		case none, linger:
			if !p.mustConfirm(how) {
				return p.Suspensions.Known(p.req.Tenant)
			}
			p.turn = turn{kind: search, state: hotlist.Empty}
			fallthrough
		case search:
			return p.searchQueue(ctx)
		case served:
			return p.deliverTurn(ctx)
		case alone:
			err = p.claimAlone(ctx)
		case aborted:
			err = p.recoverClaim(ctx)
		}
		if err != nil || p.result != nil || len(p.givenUp) > 0 {
			return err
		}
		if time.Since(began) >= lockTimeout {
			return p.outOfTime()
		}
	}
}

// dropTurn ends the pop's turn, and undoes what it has not used of it.
func (p *popState) dropTurn() {
	t, g := p.turn, p.group
	p.turn = turn{}
	t.checkout.Abandon()
	switch {
	case t.kind == served:
		p.releaseMemory()
		p.handBack(context.Background(), t.claimed)
	case t.kind == aborted && sqlcall.Ambiguous(t.err):
		_ = p.abandonLease(context.Background()) // the pop needs no new id
	case t.end != nil:
		g.mu.Lock()
		defer g.mu.Unlock()
		if t.end(); t.kind == search && (p.result != nil || !p.searched) {
			g.announced.Store(true) // the next pop may find messages too
		}
		g.schedule()
	}
}

// deliverTurn delivers the messages of a round, unless the client has disconnected meanwhile.
func (p *popState) deliverTurn(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		p.dropTurn()
		return err
	}
	claimed := p.turn.claimed
	p.turn = turn{}
	return p.deliver(ctx, claimed)
}

// recoverClaim handles a failed round. If that may have claimed messages, they are handed back and the pop goes on.
// The lease of a peer's pop is the peer's to hand back.
func (p *popState) recoverClaim(ctx context.Context) error {
	err := p.turn.err
	p.turn = turn{}
	p.metrics.claimed(p.req.Route, 0, err)
	if !sqlcall.Ambiguous(err) || p.peer != nil {
		return err
	}
	return p.abandonLease(ctx)
}

// claimAlone claims from the candidates of the turn, and checks them in with their results.
func (p *popState) claimAlone(ctx context.Context) error {
	c := p.turn.checkout
	defer p.dropTurn()
	if err := p.admitClaim(ctx); err != nil {
		return err
	}
	defer p.releaseMemory()
	defer p.leaveSlot()
	p.emptyClaims++
	return p.take(ctx, func(ctx context.Context, args store.Pop) (store.PopResult, error) {
		args.Known, args.PartitionIDs = p.known(c.Partitions()...), c.IDs()
		result, err := p.Store.PopList(ctx, p.req.Queue, c.Partitions(), c.SkipWindow(), args)
		if err != nil {
			return result, err
		}
		// No state at all means that the queue does not exist. Without a ring, the next turn is a search, which
		// registers the group.
		if result.Unseeded || len(result.States) == 0 {
			p.HotList.DropGroup(p.req.Tenant, p.req.Queue, p.req.Query.Group)
		}
		if p.group.limited.Store(result.Limit.Shared); result.Limit.Shared {
			c.Limit(result.Limit.Wait, result.Limit.Full)
		}
		c.Return(p.results(&result))
		return result, nil
	})
}

// results converts the database's states of the candidates for the hot list.
func (p *popState) results(r *store.PopResult) []hotlist.Result {
	vs, claimed := make([]hotlist.Result, 0, len(r.States)), r.Claimed
	for i := range r.States {
		s := &r.States[i]
		v := hotlist.Result{Partition: s.Partition, Kind: hotlist.Nothing, Until: s.Until, LastOffset: s.LastOffset}
		for ; len(claimed) > 0 && claimed[0].Partition == s.Partition; claimed = claimed[1:] {
			v.PartitionID, v.BatchEnd, v.Count = claimed[0].Log(), claimed[0].Last(), v.Count+claimed[0].Messages()
		}
		if s.Delayed > 0 {
			v.Until = time.Now().Add(s.Delayed)
		}
		switch {
		case s.State == store.StateTook:
			p.took(&v)
		case s.State == store.StateShare:
			v.Kind = hotlist.ShareWaits
		case s.State == store.StateFull:
			v.Kind = hotlist.ShareFull
		case s.State == store.StateHeld:
			if v.Kind = hotlist.Held; s.Delayed == 0 {
				v.Until = time.Time{}
			}
		case s.Locked && v.Count > 0:
			v.Kind = hotlist.More
		case s.Locked && r.Limit.Full:
			continue // it keeps its place
		case s.Locked:
			v.Kind = hotlist.Locked
		case s.Delayed > 0 && wire.Unordered(s.Partition):
			v.Kind = hotlist.Assigned
		case s.Delayed > 0:
			v.Kind = hotlist.Delayed
		case s.State == store.StateLeased:
			v.Kind = hotlist.Leased
		}
		vs = append(vs, v)
	}
	return vs
}

// took fills in the result for a partition that is leased or acknowledged up to its delivered messages.
func (p *popState) took(v *hotlist.Result) {
	v.Kind, v.Lease = hotlist.Took, hotlist.TagOf(p.worker)
	if p.req.Query.AutoAck {
		v.Kind = hotlist.TookAutoAck
	}
	if s := p.req.Query.LeaseSeconds; s > 0 {
		v.Until = time.Now().Add(time.Duration(s) * time.Second)
	}
}
