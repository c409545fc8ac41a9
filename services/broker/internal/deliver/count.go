package deliver

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
)

// queue returns the key under which the request is counted. A discovery pop names no queue.
func (p *poll) queue() collector.Key {
	if p.req.Route == Discover {
		return collector.Key{}
	}
	return collector.Queue(p.req.Tenant, p.req.Queue)
}

// pollTarget returns the key under which the request shows that its group is polling.
func (r *Request) pollTarget() store.PollTarget {
	if r.Route == Discover {
		return store.PollTarget{Tenant: r.Tenant, Group: r.Query.Group, Namespace: r.Query.Namespace, Task: r.Query.Task}
	}
	return store.PollTarget{Tenant: r.Tenant, Group: r.Query.Group, Queue: r.Queue}
}

// tally counts the claimed messages. Those of a discovery pop are counted under the queue of their
// partition.
func (p *poll) tally(claimed []store.Popped) {
	now := time.Now()
	for i := range claimed {
		n := deliveryOf(&claimed[i], now)
		if p.req.Query.AutoAck {
			n.AckSuccess = n.PopMessages
		}
		if p.req.Route == Discover {
			p.Counters.Add(collector.Lane(claimed[i].PartitionID), &n)
			continue
		}
		p.delivered.Add(&n)
	}
}

// deliveryOf counts the messages of a partition and their age. If this machine's clock is behind
// the database's, the age is 0 and not negative.
func deliveryOf(c *store.Popped, now time.Time) (n collector.Counts) {
	for i := range c.Segments {
		s := &c.Segments[i]
		n.PopMessages += int64(s.Take)
		created, err := time.Parse(time.RFC3339Nano, s.CreatedAt)
		if err != nil {
			continue // the database never writes such a time
		}
		age := max(now.Sub(created).Microseconds(), 0)
		n.LagMicros += age * int64(s.Take)
		n.MaxLagMicros = max(n.MaxLagMicros, age)
	}
	return n
}

// countResult counts a finished request. The queue's counters skip requests that were rejected or
// whose client disconnected.
func (p *Parked) countResult(ctx context.Context, err error) {
	p.Consumers.End(p.activity)
	switch p.metrics.countResult(ctx, p.req.Route, p.count, err) {
	case delivered:
		p.delivered.PopRequests = 1
		p.Counters.Add(p.queue(), &p.delivered)
	case empty:
		p.Counters.Add(p.queue(), &collector.Counts{PopRequests: 1, PopEmpty: 1})
	case failed:
		p.Counters.DatabaseFailed()
	}
}
