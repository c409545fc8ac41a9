package deliver

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
)

// maxForwardedBytes limits the blobs of a forwarded claim. A larger one gains nothing from sharing, and
// would delay the other calls of its link.
const maxForwardedBytes = 1 << 20

// route returns the link for the next claim, or nil and the reason to claim here.
func (p *popState) route() (*peers.Link, peers.Reason) {
	link, reason := p.Forwarder.Route(p.req.Tenant, p.req.Queue)
	q := &p.req.Query
	switch {
	case reason == peers.Off:
	// Only claims from the hot list share anything. A forwarded autoAck claim holds a lease for a moment,
	// during which a pop that does not wait would take the partition for drained.
	case p.group == nil, p.chosen.lingers, q.AutoAck && (!q.Wait || q.Timeout <= 0), p.peer != nil:
		return nil, peers.Ineligible
	case link != nil:
		if recent, _ := p.sizes.Peek(p.source()); recent.claim > 0 {
			return nil, peers.Large
		}
	}
	return link, reason
}

// forwardAttempt has the preferred broker of the queue make an attempt. If done is false, the caller
// makes it.
func (p *Parked) forwardAttempt(ctx context.Context) (done bool, err error) {
	if p.Maintenance() {
		p.forwarded.Close()
		return true, nil
	}
	link, reason := p.route()
	if link != nil {
		if reason, err = p.claimAt(ctx, link); reason == "" {
			return true, err
		}
	}
	p.forwarded.Close()
	p.Forwarder.CountLocal(peers.ClaimCall, reason)
	if reason != peers.Preferred && (p.group != nil || !p.deadline.IsZero()) {
		p.Forwarder.NeedHints()
	}
	p.worker = p.Forwarder.LeaseAt(nil, p.worker)
	return false, nil
}

// claimAt forwards a claim and decodes its messages. It returns a reason if the claim must be made here.
func (p *Parked) claimAt(ctx context.Context, link *peers.Link) (peers.Reason, error) {
	id, err := p.IDs.New()
	if err != nil {
		return "", err
	}
	if p.req.Query.Concurrent {
		// The peer may be of the previous release, which passes only the id to the database (log_concurrent_lease_v1).
		id[6] = 0x80 | id[6]&0x0f
	}
	defer p.releaseMemory()
	response, _ := p.expect()
	if err := p.reserve(ctx, response, 0); err != nil {
		p.forwarded.Close()
		return "", err
	}
	if p.forwarded == nil {
		p.forwarded = peers.NewPop(p.wokenByPeer)
	}
	claim := p.forwardedClaim(p.Forwarder.LeaseAt(link, id.String()))
	c, err := p.forwarded.Claim(ctx, link, claim)
	// Without a result, the id stays with the peer, and returnLost may get it at any time.
	if errors.Is(err, peers.ErrLost) || err == nil && !c.Waits {
		p.worker = claim.Lease
	}
	switch {
	case errors.Is(err, peers.ErrLost), err == nil && c.Unsure:
		if err := p.abandonLease(ctx); err != nil {
			return "", err
		}
		return peers.Failed, nil
	case err != nil:
		return peers.ReasonOf(err), nil
	case ctx.Err() != nil:
		p.handBack(ctx, c.Partitions)
		return "", ctx.Err()
	case c.Oversize > 0:
		seen := p.memory.expected
		seen.claim = c.Oversize
		p.noteSizes(seen)
		return peers.Large, nil
	case c.Failed, p.req.Query.AutoAck && c.Conflation.Any: // the local claim returns the error
		p.handBack(ctx, c.Partitions)
		return peers.Failed, nil
	}
	if !p.memory.response.TryGrow(int64(p.room(c.Partitions))) { // a local claim waits for memory before it leases
		p.handBack(ctx, c.Partitions)
		return peers.Large, nil
	}
	p.Forwarder.CountForwarded(peers.ClaimCall)
	p.HotList.DropUnused(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	return "", p.deliverForwarded(ctx, c)
}

func (p *popState) forwardedClaim(lease string) *peers.Claim {
	c := &peers.Claim{Tenant: p.req.Tenant, Queue: p.req.Queue, Query: p.req.Query, Lease: lease, Waited: p.waited}
	if c.Query.AutoAck {
		c.Query.AutoAck, c.Query.UnorderedBatch = false, math.MaxInt32 // fewer ranges to acknowledge
	}
	if !p.deadline.IsZero() {
		c.Wait = max(time.Until(p.deadline), 1)
	}
	c.MaxBytes, c.MaxStoredBytes = p.forwardedBounds()
	return c
}

func (p *popState) deliverForwarded(ctx context.Context, c *peers.Claimed) (err error) {
	if !p.waited || len(c.Partitions) > 0 { // otherwise the peer may not have read the policy
		p.conflation = c.Conflation
	}
	p.chosen = autopilot{batch: c.Autopilot.Batch, partitions: c.Autopilot.Partitions}
	p.limit = store.PopLimit{Limited: c.RateLimited}
	p.cachePolicy()
	claimed := c.Partitions
	if p.req.Query.AutoAck && len(claimed) > 0 {
		if claimed, err = p.acknowledge(ctx, claimed); len(claimed) == 0 {
			return err
		}
	}
	return p.deliver(ctx, claimed)
}

// acknowledge ends the lease of a forwarded autoAck claim, now that its messages are here (invariant
// forwarded-claims). It returns the partitions that were acknowledged, and hands the others back.
func (p *popState) acknowledge(ctx context.Context, claimed []store.Popped) (acked []store.Popped, err error) {
	rows, batchOf := make([]store.AckRow, 0, len(claimed)), make([]int, 0, len(claimed))
	for i := range claimed {
		for k := range claimed[i].Cursors() { // a limit on running messages gives each a range of its own
			rows = append(rows, store.AckRow{PartitionID: k.ID, Group: p.req.Query.Group, Worker: p.worker, End: k.Last, Count: k.Count})
			batchOf = append(batchOf, i)
		}
	}
	results, err := p.Rounds.Ack(ctx, rows)
	left, last := len(rows), -1
	for i, r := range results {
		if r.State == round.Committed {
			c := claimed[batchOf[i]]
			c.DeliveryAttempt = 1
			if left--; batchOf[i] != last {
				acked, last = append(acked, c), batchOf[i]
			}
			p.Announcer.Released(p.req.Tenant, rows[i].PartitionID, p.req.Query.Group, p.worker, p.req.Queue, c.Partition, true)
		} else if r.Err != nil {
			err = r.Err
		}
	}
	if left > 0 {
		p.handBack(ctx, claimed)
	}
	return acked, err
}

// wokenByPeer resumes a pop that waits for its preferred broker.
func (p *Parked) wokenByPeer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.awaitsPeer {
		p.awaitsPeer = false
		go p.resume()
	} else {
		p.peerWoke = true
	}
}

// rest makes the pop wait for whoever serves it: a peer, its group or the hub. It returns true if the pop must make
// another attempt instead. The caller holds p.mu.
func (p *Parked) rest() (again bool) {
	again, p.peerWoke = p.peerWoke, false
	switch {
	case p.forwarded.Waits():
		p.awaitsPeer = !again
		return again
	case p.group != nil:
		p.inLine = p.group.park(&p.popState, p.Woken)
		return !p.inLine
	}
	return p.waiter.Rest()
}

// A lost claim may still wait in a pooler or run in the database, and its broker may be dead. It is
// therefore handed back again after pauses that double from firstRepeat to lastRepeat. They add up to more
// than the default statement timeout.
const (
	firstRepeat = 2 * time.Second
	lastRepeat  = 32 * time.Second
)

// unusedLease is a lease whose messages no client has received (invariant forwarded-claims).
type unusedLease struct {
	id      string
	cursors []store.CursorKey // nil if they are unknown
	repeat  time.Duration     // the pause before it is handed back again; 0 for never
}

type leaseWaiter = dbcall.Waiter[unusedLease, struct{}]

// handBack ends the lease on the claimed partitions, without counting a delivery. It undoes the autoAck of a round.
func (p *popState) handBack(ctx context.Context, claimed []store.Popped) {
	if len(claimed) == 0 {
		return
	}
	lease := unusedLease{id: p.worker}
	for i := range claimed {
		for k := range claimed[i].Cursors() {
			lease.cursors = append(lease.cursors, store.CursorKey{PartitionID: k.ID, Group: p.req.Query.Group})
		}
	}
	_, _ = p.unused.Do(context.WithoutCancel(ctx), lease, nil) // returnLeases logs a failure
}

// abandonLease hands back whatever a claim without a result has leased. The pop continues under a new id.
func (p *popState) abandonLease(ctx context.Context) error {
	lease := unusedLease{id: p.worker, repeat: firstRepeat}
	_, _ = p.unused.Do(context.WithoutCancel(ctx), lease, nil)
	id, err := p.IDs.New()
	p.worker = p.Forwarder.LeaseAt(nil, id.String())
	return err
}

// returnLost hands back whatever the peer of a closed link has leased for the pops of this broker. If it is this
// broker that stops, the peer does that.
func (s *Service) returnLost(ids []string) {
	if s.stopping() {
		return
	}
	leases := make([]*leaseWaiter, len(ids))
	for i, id := range ids {
		leases[i] = dbcall.NewWaiter[unusedLease, struct{}](context.Background(), unusedLease{id: id, repeat: firstRepeat})
	}
	s.unused.Add(leases...)
}

// returnLeases hands back a batch of leases. Those of a closed link thus share the search for their
// cursors, which reads all of them.
func (s *Service) returnLeases(batch []*leaseWaiter) {
	defer dbcall.FinishAll(batch, struct{}{}, nil)
	defer s.repeatLater(batch)
	leases := make(map[string][]store.CursorKey, len(batch))
	for _, w := range batch {
		leases[w.In.id] = w.In.cursors
	}
	ctx, cancel := context.WithTimeoutCause(s.Admission.Admitting(context.Background(), limits.ClassBackground), recheckTimeout, pgdb.ErrAbandoned)
	defer cancel()
	err := dbcall.RetryRead(ctx, time.Now().Add(claimTimeout), func(ctx context.Context) error {
		returned, err := s.Store.ReturnLeases(ctx, leases)
		for _, r := range returned {
			s.Announcer.Released(r.Tenant, r.PartitionID, r.Group, "", r.Queue, r.Partition, false)
		}
		return err
	})
	if err != nil {
		s.Logger.WarnContext(ctx, "could not hand back unused leases, which will expire", slog.Int(logging.KeyCount, len(batch)), logging.Err(err))
	}
}

// repeatLater schedules the next return of the lost leases of a batch, which stay together.
func (s *Service) repeatLater(batch []*leaseWaiter) {
	due := map[time.Duration][]*leaseWaiter{}
	for _, w := range batch {
		if pause := w.In.repeat; pause > 0 && pause <= lastRepeat && !s.stopping() {
			due[pause] = append(due[pause], dbcall.NewWaiter[unusedLease, struct{}](context.Background(), unusedLease{id: w.In.id, repeat: 2 * pause}))
		}
	}
	for pause, leases := range due {
		time.AfterFunc(pause, func() { s.unused.Add(leases...) })
	}
}
