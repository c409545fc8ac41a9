package deliver

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	// maxLinger is the largest minPopWaitTime that takes effect.
	maxLinger = time.Minute
	// lingerChecks is how many times a lingering pop checks whether its batch is full. The interval
	// stays between the two bounds below.
	lingerChecks   = 10
	minLingerCheck = 20 * time.Millisecond
	maxLingerCheck = 250 * time.Millisecond
)

// awaitBatch implements minPopWaitTime: it waits until the batch is full, that time has passed or the deadline is
// reached, and reports whether to claim. It waits before the claim, without a slot or a connection, because a claimed
// batch cannot grow.
func (p *popState) awaitBatch(ctx context.Context, window time.Duration) (bool, error) {
	if window <= 0 {
		return true, nil
	}
	if p.HotList.Peek(p.req.Tenant, p.req.Queue, p.req.Query.Group) == hotlist.Empty {
		return false, nil
	}
	var g batchFill
	if err := p.estimate(ctx, &g); err != nil {
		return false, err
	}
	if g.available > 0 && g.available < p.budget() && !p.linger(ctx, window, &g) {
		return false, ctx.Err()
	}
	return true, nil
}

// batchFill tracks how full the batch of a lingering pop is.
type batchFill struct {
	available int   // messages that one claim could take
	announced int64 // the hot list's count of announced messages at that time
	counted   bool  // the hot list has such a count
}

// estimate asks how much one claim could take now.
func (p *popState) estimate(ctx context.Context, g *batchFill) error {
	release, err := p.admit(ctx)
	if err != nil {
		return err
	}
	defer release()
	q := &p.req.Query
	g.announced, g.counted = p.HotList.Announced(p.req.Tenant, p.req.Queue, q.Group)
	g.available, err = p.Store.PopEstimate(ctx, p.req.Tenant, p.req.Queue, q.Group, p.maxPartitions(), p.budget())
	return err
}

// full reports whether the batch is full. It queries the database only when enough messages were
// announced to the hot list. Errors are left to the next check or to the claim.
func (p *popState) full(ctx context.Context, g *batchFill) bool {
	n, counted := p.HotList.Announced(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	if counted && g.counted && int64(g.available)+n-g.announced < int64(p.budget()) {
		return false
	}
	return p.estimate(ctx, g) == nil && g.available >= p.budget()
}

// linger waits until the batch is full, the window has passed or the deadline is reached. It
// returns false if the request ended meanwhile.
func (p *popState) linger(ctx context.Context, window time.Duration, g *batchFill) bool {
	end := time.NewTimer(min(window, time.Until(p.deadline)))
	defer end.Stop()
	check := time.NewTicker(min(max(window/lingerChecks, minLingerCheck), maxLingerCheck))
	defer check.Stop()
	began := time.Now()
	defer func() { p.metrics.lingered(time.Since(began)) }()
	for {
		select {
		case <-end.C:
			return true
		case <-p.Hub.Done():
			return true // stopping: deliver what there is
		case <-ctx.Done():
			return false
		case <-check.C:
			if p.Maintenance() || p.Suspensions.Known(p.req.Tenant) != nil || p.full(ctx, g) {
				return true
			}
		}
	}
}

// window returns how long this request lingers.
func (p *popState) window(ctx context.Context) time.Duration {
	if p.req.Route != Wildcard || p.batch() <= 1 {
		return 0
	}
	return min(time.Duration(p.queueOptions(ctx).MinPopWaitMillis)*time.Millisecond, maxLinger)
}

// queueOptions returns the options of the queue. One request at a time refreshes them. The others
// use the previous value, as all do while the database is unavailable.
func (p *popState) queueOptions(ctx context.Context) queues.Options {
	q, refresh := p.Settings.Last(p.req.Tenant, p.req.Queue)
	if refresh {
		if release, err := p.admit(ctx); err == nil {
			defer release()
			if fresh, err := p.Settings.Read(pgdb.Until(ctx, time.Now()), p.req.Tenant, p.req.Queue); err == nil {
				q = fresh
			}
		}
	}
	return q
}
