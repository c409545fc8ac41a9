package pop

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/cache/hotlist"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/fusion/ackfusion"
	"github.com/queenmq/queen/services/broker/internal/fusion/popfusion"
	"github.com/queenmq/queen/services/broker/internal/fusion/pushfusion"
	"github.com/queenmq/queen/services/broker/internal/notify/wake"
)

const (
	// maxRides bounds the pops that ride with the acks of one transaction,
	// maxRideBatch their batches and maxRideBytes all that they claim, decoded: the
	// acks wait for them.
	maxRides     = 32
	maxRideBatch = 100
	maxRideBytes = 16 << 20
	// undone is how long a partition that was taken for a ride which does not happen
	// stays away. The end of its lease brings it back.
	undone = time.Second
)

// rides are parked pops that claim partitions in the transaction that ends the leases
// they wait for.
type rides struct {
	list []ride
	next store.Next
}

// ride is one of them: claim number claim of pops number group, or a handover.
type ride struct {
	parked       *Parked
	ctx          context.Context
	cancel       context.CancelFunc
	checkout     *hotlist.Checkout
	row          int
	handed       bool // handover number claim
	left         bool // out of the transaction, for lack of memory
	group, claim int
	served       *store.PopServed // by a handover
}

// Board finds a parked pop for every partition that the rows release, has something to
// deliver, and is waited for. A pop that reads in batches rides only when its batch
// is there, as otherwise it would claim crumbs.
func (s *Service) Board(rows []store.AckRow) ackfusion.Rides {
	var r rides
	for i := range rows {
		if len(r.list) == maxRides {
			break
		}
		s.board(&r, i, &rows[i])
	}
	if len(r.list) == 0 {
		return nil
	}
	for i := range r.next.Pops {
		m := &r.next.Pops[i]
		m.Bound(maxRideBytes * int64(len(m.Claims)) / int64(len(r.list)))
	}
	return &r
}

// Coming tells of a message that is about to follow the one of a row, while a pop waits
// for just one.
func (s *Service) Coming(row *store.AckRow) <-chan struct{} {
	if s.Following == nil || row.Count != 1 {
		return nil
	}
	t, partition, ok := s.stop(row)
	if !ok {
		return nil
	}
	written := s.Following(pushfusion.Key{Tenant: t.Tenant, Queue: t.Queue, Partition: partition}, row.End)
	if written == nil || s.nextBatch(t) != 1 {
		return nil
	}
	return written
}

// Muster waits until a pop rests for each of the rows that are of the queue and the group
// of the first one, and reports whether that happened in time.
func (s *Service) Muster(rows []store.AckRow, limit time.Duration) bool {
	t, _, ok := s.stop(&rows[0])
	if !ok {
		return false
	}
	n := 0
	for i := range rows[:min(len(rows), maxRides)] {
		if partition, _ := s.Partitions.Get(rows[i].PartitionID); partition.Tenant == t.Tenant && partition.Queue == t.Queue && rows[i].Group == t.Class {
			n++
		}
	}
	return s.Hub.Muster(t, n, limit)
}

// stop is where pops wait that could ride with a row, and the name of its partition.
func (s *Service) stop(row *store.AckRow) (t wake.Topic, partition string, ok bool) {
	lane, ok := s.Partitions.Get(row.PartitionID)
	ok = ok && s.HotList != nil && lane.Queue != "" && s.Fusion.Fuses(popfusion.Key{Tenant: lane.Tenant, Queue: lane.Queue, Group: row.Group})
	return wake.Topic{Tenant: lane.Tenant, Queue: lane.Queue, Class: row.Group}, lane.Partition, ok
}

// nextBatch is the batch of the pop whose turn it is; 0 when none rests that would ride.
func (s *Service) nextBatch(t wake.Topic) (batch int) {
	s.Hub.Seize(t, func(o wake.Sleeper) bool {
		if p, ok := o.(*Parked); ok && p.rides() {
			batch = p.budget()
		}
		return false // nobody is taken before there is a partition
	})
	return batch
}

func (s *Service) board(r *rides, i int, row *store.AckRow) {
	t, partition, ok := s.stop(row)
	if !ok {
		return
	}
	batch := s.nextBatch(t)
	if batch == 0 {
		return
	}
	c := s.HotList.Retake(row.PartitionID, row.Group, batch)
	if c == nil {
		return
	}
	owner := s.Hub.Seize(t, func(o wake.Sleeper) bool {
		p, ok := o.(*Parked)
		return ok && p.rides() && p.budget() <= batch
	})
	if p, ok := owner.(*Parked); ok {
		if n, ok := p.seize(); ok {
			n.checkout, n.row = c, i
			r.add(n, row)
			return
		}
	}
	c.Return([]hotlist.Result{{Partition: partition, Kind: hotlist.Leased, Until: time.Now().Add(undone)}})
}

// rides says whether the request may be served by somebody else's transaction.
func (p *Parked) rides() bool {
	return p.mayRide() && !p.holds.holds(&p.req)
}

// mayRide says so of requests like this one.
func (p *poll) mayRide() bool {
	q := &p.req.Query
	return p.inRing() && q.Partitions == 1 && !q.AutoAck && q.Batch <= maxRideBatch
}

// seize makes a resting request look, without a goroutine of its own.
func (p *Parked) seize() (n ride, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != resting || p.stopping() || p.suspended() || p.deserted() != nil {
		if p.state == resting {
			go p.resume() // which ends it
		}
		return ride{}, false
	}
	ctx, cancel := context.WithCancel(trace.ContextWithSpan(context.Background(), p.span))
	p.state, p.cancel = looking, cancel
	return ride{parked: p, ctx: ctx, cancel: cancel}, true
}

// add makes a ride a handover where its messages are in memory, and puts it into the
// call of its group otherwise.
func (r *rides) add(n ride, row *store.AckRow) {
	p := &n.parked.poll
	if h, ok := p.handover(n.checkout, row); ok {
		h.Row = n.row
		n.handed, n.claim = true, len(r.next.Handovers)
		r.next.Handovers = append(r.next.Handovers, h)
		r.list = append(r.list, n)
		return
	}
	claim, ok := p.board(n.checkout)
	if n.left = !ok; n.left {
		r.list = append(r.list, n)
		return
	}
	for n.group = range r.next.Pops {
		if m := &r.next.Pops[n.group]; m.Tenant == p.req.Tenant && m.Queue == p.req.Queue && m.Group == p.req.Query.Group {
			n.claim = len(m.Claims)
			m.Claims = append(m.Claims, claim)
			r.list = append(r.list, n)
			return
		}
	}
	n.group = len(r.next.Pops)
	r.next.Pops = append(r.next.Pops, store.MultiPop{
		Tenant: p.req.Tenant, Queue: p.req.Queue, Group: p.req.Query.Group, Claims: []store.PopClaim{claim},
	})
	r.list = append(r.list, n)
}

// Next are the claims.
func (r *rides) Next() store.Next { return r.next }

// Requests adds those of the pops.
func (r *rides) Requests(set *dbcall.SpanSet) {
	for i := range r.list {
		set.Add(r.list[i].parked.span)
	}
}

// Land has every pop go on with what it got.
func (r *rides) Land(served store.NextServed, err error) (handed []int) {
	for i := range r.list {
		n := &r.list[i]
		var got *store.PopServed
		ok := false
		if err == nil && !n.left {
			got, ok = n.got(r.next.Handovers, &served)
		}
		n.parked.metrics.rode(n.handed, ok)
		if !ok {
			go n.inVain(err)
			continue
		}
		handed = append(handed, n.row)
		if n.handed {
			n.served = got
			continue
		}
		go n.arrive(got)
	}
	go r.handOut()
	return handed
}

// handOut answers the pops that were handed their partitions, one after the other: their messages
// are decoded already, and a goroutine for each would cost more than rendering them.
func (r *rides) handOut() {
	for i := range r.list {
		if n := &r.list[i]; n.served != nil {
			n.arrive(n.served)
		}
	}
}

// got is what the ride was served.
func (n *ride) got(handovers []store.Handover, served *store.NextServed) (*store.PopServed, bool) {
	if n.handed {
		last := served.Handed[n.claim]
		if last == store.Refused {
			return nil, false
		}
		return n.parked.handed(n.checkout, &handovers[n.claim], last), true
	}
	s := &served.Pops[n.group][n.claim]
	return s, len(s.Segments) > 0
}

// arrive answers the pop.
func (n *ride) arrive(s *store.PopServed) {
	defer n.cancel()
	p := n.parked
	err := p.got(n.ctx, n.checkout, s)
	p.releaseMemory()
	p.waiter.Served()
	p.passOn()
	p.finish(n.ctx, err)
}

// inVain has the pop look for itself. A transaction that failed may have leased the partition
// all the same: under a name that nobody is told, so that no renewal keeps it from
// those that wait for it. An outage that the transaction has waited out is the pop's answer.
func (n *ride) inVain(err error) {
	defer n.cancel()
	n.checkout.Return(nil)
	p := n.parked
	p.releaseMemory()
	if errors.Is(err, pgdb.ErrPool) {
		p.finish(n.ctx, err)
		return
	}
	if err != nil {
		worker, err := p.IDs.New()
		if err != nil {
			p.finish(n.ctx, errors.Join(ErrFailed, err))
			return
		}
		p.worker = worker.String()
	}
	p.run(n.ctx, claim)
}
