package limits

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

const (
	// While a tenant is close to a limit, quotas are read hotShare times as often, but at most once
	// per hotFloor.
	hotShare = 10
	hotFloor = time.Second
	// pauseRetry is the Retry-After of a request that a switch rejected. It is long because
	// switches are changed by hand.
	pauseRetry = 5 * time.Second
)

// QuotaConfig holds the limits of tenants on keys and timers.
type QuotaConfig struct {
	// RequireGrant rejects tenants without a quota row. It defaults to on under tenancy.
	RequireGrant bool `envconfig:"QUEEN_KV_REQUIRE_GRANT" default:"false"`
	// ExemptDefault is set if RequireGrant is on only because of tenancy. The default tenant then
	// needs no quota row, so that switching tenancy on does not lock out existing clients.
	ExemptDefault bool

	// The rates are operations per second and tenant, and the bursts are how many may arrive at
	// once. A rate of 0 means no limit.
	ReadRate   int `envconfig:"QUEEN_KV_READ_RATE" default:"200" between:"0,10_000_000"`
	ReadBurst  int `envconfig:"QUEEN_KV_READ_BURST" default:"400" between:"1,10_000_000"`
	WriteRate  int `envconfig:"QUEEN_KV_WRITE_RATE" default:"100" between:"0,10_000_000"`
	WriteBurst int `envconfig:"QUEEN_KV_WRITE_BURST" default:"200" between:"1,10_000_000"`
	// BrokerRate bounds the operations of all tenants together; 0 sets no bound.
	BrokerRate int `envconfig:"QUEEN_KV_CELL_RATE" default:"2000" between:"0,10_000_000"`
	// MaxTenants is how many tenants are remembered.
	MaxTenants int `envconfig:"QUEEN_KV_MAX_TENANTS" default:"10000" between:"1,1_000_000"`

	// Refresh is how often quotas and usage are read.
	Refresh time.Duration `envconfig:"QUEEN_KV_QUOTA_REFRESH_MS" default:"30000" between:"0,86_400_000" floor:"1000"`
	// ReleasePercent is the share of a quota below which a blocked tenant may write again.
	ReleasePercent int `envconfig:"QUEEN_KV_QUOTA_RELEASE_PERCENT" default:"90" floor:"1" ceiling:"99"`
	// HotPercent is the share of a quota above which usage is read more often.
	HotPercent int `envconfig:"QUEEN_KV_QUOTA_HOT_PERCENT" default:"80" floor:"1" ceiling:"100"`

	// Horizon is how far ahead timers may be scheduled.
	Horizon time.Duration
}

// QuotaStore persists switches, quotas and usage.
type QuotaStore interface {
	FlagStore
	KVQuotas(ctx context.Context, tenants int) ([]store.KVQuota, error)
}
