package deliver

import (
	"context"
	"time"
)

// leaseCheckWait limits how long a pop that does not wait for messages waits for a lease check.
const leaseCheckWait = 2 * time.Second

// checkLeases is called when a new request has found nothing. Its consumer may just have ended a lease
// with queen.ack, which the hot list has to ask the database about. The result is as for
// hotlist.List.CheckLeases.
func (s *Service) checkLeases(req *Request) <-chan struct{} {
	if s.HotList == nil || req.Route != Wildcard || s.inMaintenance() {
		return nil
	}
	return s.HotList.CheckLeases(req.Tenant, req.Queue, req.Query.Group)
}

// anyReady reports whether the ring has partitions to claim from.
func (p *poll) anyReady() bool {
	return p.HotList.Ready(p.req.Tenant, p.req.Queue, p.req.Query.Group) > 0
}

// serveWithoutWait serves a request that does not wait for messages.
func (p *Parked) serveWithoutWait(ctx context.Context) error {
	p.chooseBatch(ctx)
	if done, err := p.forwardAttempt(ctx); done {
		return err
	}
	return p.attemptWithoutWait(ctx)
}

// attemptWithoutWait claims for such a request on this broker.
func (p *poll) attemptWithoutWait(ctx context.Context) error {
	if err := p.attemptPastLocks(ctx, first); err != nil || p.result != nil || p.searched {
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
	return p.attemptPastLocks(ctx, claim)
}
