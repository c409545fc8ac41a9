package pop

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/pgdb"
)

const (
	// maxHold is the largest minPopWaitTime that takes effect.
	maxHold = time.Minute
	// holdLooks is how many times a lingering pop checks whether its batch is full. The interval
	// stays between the two bounds below.
	holdLooks   = 10
	minHoldLook = 20 * time.Millisecond
	maxHoldLook = 250 * time.Millisecond
)

// lookAfterHold implements minPopWaitTime: it waits until the batch is full, that time has passed
// or the deadline is reached, and then claims. It waits before the claim, without a slot or a
// connection, because a claimed batch cannot grow.
func (p *Parked) lookAfterHold(ctx context.Context, how mode) error {
	if p.suspended() {
		return nil
	}
	window := p.window(ctx)
	if window <= 0 {
		return p.lookAndSchedule(ctx, how)
	}
	if p.inRing() && p.ringEmpty() {
		return nil
	}
	var g gathering
	if err := p.estimate(ctx, &g); err != nil {
		return err
	}
	if g.there > 0 && g.there < p.budget() && !p.gather(ctx, window, &g) {
		return ctx.Err()
	}
	return p.lookAndSchedule(ctx, how)
}

// gathering tracks how full the batch of a lingering pop is.
type gathering struct {
	there   int   // messages that one claim could take
	news    int64 // the hot list's count of announced messages at that time
	counted bool  // the hot list has such a count
}

// estimate asks how much one claim could take now.
func (p *poll) estimate(ctx context.Context, g *gathering) error {
	release, err := p.admit(ctx)
	if err != nil {
		return err
	}
	defer release()
	q := &p.req.Query
	g.news, g.counted = p.HotList.News(p.req.Tenant, p.req.Queue, q.Group)
	g.there, err = p.Store.PopEstimate(ctx, p.req.Tenant, p.req.Queue, q.Group, q.Partitions, p.budget())
	return err
}

// full reports whether the batch is full. It queries the database only when enough messages were
// announced to the hot list. Errors are left to the next check or to the claim.
func (p *poll) full(ctx context.Context, g *gathering) bool {
	n, counted := p.HotList.News(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	if counted && g.counted && int64(g.there)+n-g.news < int64(p.budget()) {
		return false
	}
	return p.estimate(ctx, g) == nil && g.there >= p.budget()
}

// gather waits until the batch is full, the window has passed or the deadline is reached. It
// returns false if the request ended meanwhile.
func (p *poll) gather(ctx context.Context, window time.Duration, g *gathering) bool {
	end := time.NewTimer(min(window, time.Until(p.deadline)))
	defer end.Stop()
	look := time.NewTicker(min(max(window/holdLooks, minHoldLook), maxHoldLook))
	defer look.Stop()
	began := time.Now()
	defer func() { p.metrics.held(time.Since(began)) }()
	for {
		select {
		case <-end.C:
			return true
		case <-p.Hub.Done():
			return true // stopping: deliver what there is
		case <-ctx.Done():
			return false
		case <-look.C:
			if p.suspended() || p.full(ctx, g) {
				return true
			}
		}
	}
}

// window returns how long this request lingers. One request at a time refreshes the queue's
// options. The others use the previous value, as all do while the database is unavailable.
func (p *poll) window(ctx context.Context) time.Duration {
	if p.req.Route != Wildcard || p.req.Query.Batch <= 1 {
		return 0
	}
	q, refresh := p.Settings.Last(p.req.Tenant, p.req.Queue)
	if refresh {
		if release, err := p.admit(ctx); err == nil {
			defer release()
			if fresh, err := p.Settings.Read(pgdb.Until(ctx, time.Now()), p.req.Tenant, p.req.Queue); err == nil {
				q = fresh
			}
		}
	}
	return min(time.Duration(q.MinPopWaitMillis)*time.Millisecond, maxHold)
}
