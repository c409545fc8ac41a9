package pop

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

const (
	// conflatingGroups limits the groups that are remembered as conflating.
	conflatingGroups = 16384
	// conflictLogEvery is the least time between two log lines about conflicts.
	conflictLogEvery = time.Minute
)

// policies remembers which groups conflate. Only pops that the hot list serves use it, to choose
// their candidates and to respond to an empty ring. What is delivered never depends on it: every
// claim reads the stored policy and corrects the entry. Deleting a group drops its ring on every
// broker, so the next pop makes such a claim.
type policies struct {
	conflating *lru.Cache[groupKey, struct{}]
	mu         sync.Mutex // protects conflicts
	conflicts  logging.Quiet
}

func newPolicies() (*policies, error) {
	conflating, err := lru.New[groupKey, struct{}](conflatingGroups)
	if err != nil {
		return nil, fmt.Errorf("create the cache of conflation policies: %w", err)
	}
	return &policies{conflating: conflating, conflicts: logging.Quiet{Every: conflictLogEvery}}, nil
}

// named reports whether the request has a consumer group. Queue mode never conflates.
func (p *poll) named() bool { return p.req.Query.Group != store.QueueModeGroup }

// assumePolicy sets the policy that holds until a claim reports the stored one. An empty ring leads
// to no claim, so the database is asked if the request does not confirm the cached policy.
func (p *poll) assumePolicy(ctx context.Context) error {
	q, c := &p.req.Query, &p.conflation
	if !p.named() {
		return nil
	}
	*c = store.Conflation{Asked: q.Conflation == wire.ConflationOn, MaxPartitions: q.ConflatedPartitions()}
	if !p.inRing() {
		c.Any, c.All = c.Asked, c.Asked
		return nil
	}
	p.cachedPolicy = p.policies.conflating.Contains(p.groupKey())
	c.Any, c.All = p.cachedPolicy, p.cachedPolicy
	if c.Asked == p.cachedPolicy || p.waited || p.anyReady() || p.inMaintenance() {
		return nil
	}
	if link, _ := p.route(); link != nil {
		return nil // the preferred broker has the ring
	}
	release, err := p.admit(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := p.Store.ResolveConflation(ctx, p.req.Tenant, p.req.Queue, q.Group, q.AutoAck, c); err != nil {
		return err
	}
	p.cachePolicy()
	return nil
}

// cachePolicy remembers the policy that the database has reported.
func (p *poll) cachePolicy() {
	if p.conflation.All == p.cachedPolicy || !p.inRing() {
		return
	}
	k := p.groupKey()
	if p.cachedPolicy = p.conflation.All; p.cachedPolicy {
		p.policies.conflating.Add(groupKey{k.tenant, strings.Clone(k.queue), strings.Clone(k.group)}, struct{}{})
	} else {
		p.policies.conflating.Remove(k)
	}
}

// maxPartitions returns the limit on the partitions of the response.
func (p *poll) maxPartitions() int {
	if p.conflation.All {
		return p.conflation.MaxPartitions
	}
	return p.partitionLimit()
}

// conflict reports whether the request asks for a policy other than the stored one.
func (p *poll) conflict() bool {
	switch p.req.Query.Conflation {
	case wire.ConflationOn:
		return !p.conflation.All
	case wire.ConflationOff:
		return p.conflation.Any
	default:
		return false
	}
}

// conclude finishes a request that succeeded. An empty one gets a result if there is something to
// report about conflation.
func (p *poll) conclude(ctx context.Context) {
	if !p.conflation.Any && !p.conflation.Asked {
		return
	}
	switch {
	case p.result != nil:
	case p.inMaintenance():
		if p.conflation.Asked {
			p.result = &Result{Paused: true}
		}
		return
	case p.conflation.All || p.conflict():
		p.result = &Result{PopHeader: p.header()}
		p.result.LeaseID = ""
	}
	if p.conflict() {
		p.reportConflict(ctx)
	}
}

func (p *poll) reportConflict(ctx context.Context) {
	p.metrics.conflicts.Add(1)
	p.policies.mu.Lock()
	suppressed, ok := p.policies.conflicts.Speak()
	p.policies.mu.Unlock()
	if ok {
		p.Logger.WarnContext(ctx, "a pop's conflation parameter conflicts with the stored policy of its group; to change the policy, delete the group with its metadata",
			slog.String(logging.KeyTenant, p.req.Tenant.String()), slog.String(logging.KeyQueue, p.req.Queue), slog.String(logging.KeyGroup, p.req.Query.Group),
			slog.Bool(logging.KeyRequested, p.conflation.Asked), slog.Int(logging.KeyNotLogged, suppressed))
	}
}
