package ephemeral

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// maxTenants limits the grants that are read and the rates that are tracked.
	maxTenants     = 10_000
	grantsInterval = 5 * time.Second
)

// gate holds the switch, the grants and the rates.
type gate struct {
	cfg       config.Ephemeral
	store     Database
	switches  *limits.Flags
	outsiders *outsiders
	grants    atomic.Pointer[map[uuid.UUID]Quota]

	mu    sync.Mutex // protects rates and its limiters
	rates *simplelru.LRU[uuid.UUID, *rate.Limiter]
}

func newGate(cfg config.Ephemeral, db *pgdb.DB, others *outsiders, log *slog.Logger) *gate {
	g := &gate{cfg: cfg, store: Database{db}, outsiders: others, switches: limits.NewFlags(store.New(db), log, limits.Flag{Key: FlagEphemeral, Name: "ephemeral", Default: true})}
	g.rates, _ = simplelru.NewLRU[uuid.UUID, *rate.Limiter](maxTenants, nil) // it fails only for a size below 1
	g.grants.Store(&map[uuid.UUID]Quota{})
	return g
}

func (g *gate) enabled() bool { return g.switches.InForce().On(0) }

func (g *gate) readGrants(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	rows, err := g.store.EphemeralQuotas(ctx, maxTenants)
	if err != nil {
		return err
	}
	grants := make(map[uuid.UUID]Quota, len(rows))
	for _, row := range rows {
		grants[row.Tenant] = row
	}
	g.grants.Store(&grants)
	return nil
}

// admit checks the switch, the tenant's grant and the mesh. The broker that receives a request calls it.
func (g *gate) admit(tenant uuid.UUID) error {
	grant, granted := (*g.grants.Load())[tenant]
	switch {
	case !g.enabled():
		return wire.EphemeralErrorf(wire.CodeEphemeralDisabled, "an operator has switched ephemeral queues off")
	case granted && !grant.Enabled:
		return wire.EphemeralErrorf(wire.CodeFeatureGated, "ephemeral queues are disabled for this tenant")
	case !granted && g.cfg.RequireGrant && (!g.cfg.ExemptDefault || tenant != store.DefaultTenant()):
		return wire.EphemeralErrorf(wire.CodeFeatureGated, "this tenant has no grant for ephemeral queues: it needs a row in queen.ephemeral_quota")
	}
	return g.outsiders.check()
}

func (g *gate) allowance(tenant uuid.UUID) memqueue.Allowance {
	grant := (*g.grants.Load())[tenant]
	return memqueue.Allowance{Bytes: grant.MaxBytes, Queues: grant.MaxQueues}
}

// takeRate charges pushed messages to the tenant's rate. The owner of the queue calls it.
func (g *gate) takeRate(tenant uuid.UUID, messages int) error {
	own := (*g.grants.Load())[tenant].MaxMsgsPerSec
	g.mu.Lock()
	defer g.mu.Unlock()
	known, _ := g.rates.Get(tenant)
	bucket, ok := limits.TakeRate(known, own, g.cfg.Rate, g.cfg.Burst, messages)
	if known == nil {
		g.rates.Add(tenant, bucket)
	}
	if !ok {
		return wire.EphemeralErrorf(wire.CodeRateLimited, "the tenant may push %.0f ephemeral messages a second, in bursts of %d", bucket.Limit(), bucket.Burst())
	}
	return nil
}
