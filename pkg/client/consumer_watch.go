package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
)

const (
	// watchInterval is how often a consumer looks at its claims. It leaves out those younger than half of
	// it, so fast handlers cause no request.
	watchInterval = time.Second
	// A stop that lasts for longStopTicks such intervals is logged, because it would look like a hang.
	longStopTicks = 3
	// checkTimeout keeps a broker that does not respond from delaying the next checks for long.
	checkTimeout = 5 * time.Second
	// maxCheckedLeases is the broker's limit for one request.
	maxCheckedLeases = 1000
	checkPath        = "/api/v1/leases/check"
)

// partitionLease names the lease of a claim to the broker.
type partitionLease struct {
	LeaseID     string `json:"leaseId"`
	PartitionID string `json:"partitionId"`
	Group       string `json:"consumerGroup,omitempty"`
	// Offset is where a lease is to be shortened.
	Offset *int64 `json:"offset,omitempty"`
}

func (p *claim) partitionLease() partitionLease {
	return partitionLease{LeaseID: p.lease.id, PartitionID: p.partitionID, Group: p.messages[0].Group}
}

// watch reports hung handlers, and stops the claims that an operator has paused or ended, until ctx ends.
func (c *Consumer) watch(ctx context.Context) {
	for stopTicks := 0; sleep(ctx, watchInterval); {
		claims := c.claimsOlderThan(watchInterval / 2)
		for _, p := range claims {
			c.reportSlowHandler(p)
		}
		claims = slices.DeleteFunc(claims, func(p *claim) bool { return p.lost.Load() })
		if c.stopping.Err() != nil {
			for _, p := range claims {
				c.reportStop(ctx, p)
			}
			if stopTicks++; stopTicks == longStopTicks && c.running.Load() > 0 {
				c.log.WarnContext(ctx, "queen: the stop waits for running handlers", "handlers", c.running.Load())
			}
		}
		c.writeOverdueProgress(ctx, claims)
		for some := range slices.Chunk(claims, maxCheckedLeases) {
			err := c.checkLeases(ctx, some)
			c.unchecked.Store(routeBlocked(err)) // Outages are reported by pops and renewals.
			if err != nil {
				c.log.DebugContext(ctx, "queen: leases were not checked", "error", err)
			}
		}
	}
}

// routeBlocked reports whether a check of leases has failed as it does behind a proxy that does not pass its route on.
func routeBlocked(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.StatusCode < http.StatusInternalServerError && !hasStatus(e, http.StatusTooManyRequests, http.StatusRequestTimeout)
}

// claimsOlderThan returns the unfinished claims that were popped at least that long ago.
func (c *Consumer) claimsOlderThan(age time.Duration) (claims []*claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ofPartition := range c.claims {
		for _, p := range ofPartition {
			if time.Since(p.lease.received) >= age {
				claims = append(claims, p)
			}
		}
	}
	return claims
}

// reportSlowHandler warns when a handler has outlasted both the lease and its timeout, and whenever that time has doubled.
func (c *Consumer) reportSlowHandler(p *claim) {
	call := p.latest.Load()
	if call == nil || call.returned.Load() {
		return
	}
	if running := time.Since(call.began); running>>call.reports >= max(c.options.Lease, c.config.HandlerTimeout) {
		call.reports++
		c.log.WarnContext(p.ctx, "queen: a handler is still running and holds up its partition; HandlerTimeout limits that",
			p.messages[call.first].logAttributes("running", running.Round(time.Second))...)
	}
}

// writeOverdueProgress acknowledges the messages before calls that take long, so that an operator sees and
// skips the message that hangs. It does not wait for the result, because the claims' own acks follow anyway.
func (c *Consumer) writeOverdueProgress(ctx context.Context, claims []*claim) {
	var acks []Ack
	for _, p := range claims {
		call := p.latest.Load()
		if call != nil && call.progressDue && !call.returned.Load() && call.own.Load() == nil && time.Since(call.began) >= progressInterval {
			call.progressDue = false
			acks = append(acks, p.messages[call.first-1].Ack(AckCompleted))
		}
	}
	if len(acks) > 0 {
		c.writing.Go(func() { _, _ = c.sendAcks(ctx, acks) })
	}
}

// checkLeases asks the broker for the states of the claims' leases, and applies them.
func (c *Consumer) checkLeases(ctx context.Context, claims []*claim) error {
	leases := make([]partitionLease, len(claims))
	for i, p := range claims {
		leases[i] = p.partitionLease()
	}
	states, err := c.leaseStates(ctx, checkPath, leases)
	for i, state := range states {
		c.applyState(claims[i], state)
	}
	return err
}

// leaseStates sends leases once to a route that returns a state for each.
func (c *Consumer) leaseStates(ctx context.Context, path string, leases []partitionLease) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var response struct {
		States []string `json:"states"`
	}
	request := Request{Method: http.MethodPost, Path: path, Body: map[string]any{"leases": leases}, MaxAttempts: 1}
	if err := c.client.Do(ctx, request, &response); err != nil {
		return nil, err
	}
	if len(response.States) != len(leases) {
		return nil, fmt.Errorf("the response to %d leases has %d states", len(leases), len(response.States))
	}
	return response.States, nil
}

// applyState applies the broker's state of a lease to its claim. A pause lets the running handler finish.
func (c *Consumer) applyState(p *claim, state string) {
	p.paused.Store(state == "paused")
	if state == "ended" {
		c.loseLease(p, ErrLeaseLost)
	}
}

// loseLease ends a claim whose lease has ended, and logs that unless it was expected.
func (c *Consumer) loseLease(p *claim, reason error) {
	if p.lose() {
		c.log.WarnContext(p.ctx, "queen: a lease was lost", "partition", p.messages[0].Partition, "error", reason)
	}
}
