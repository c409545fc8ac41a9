package limits

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
)

// Defaults of QuotaConfig.
const (
	MaxTenantsDefault     = 10000
	RefreshDefault        = 30 * time.Second
	ReleasePercentDefault = 90
	HotPercentDefault     = 80
	HorizonDefault        = 90 * 24 * time.Hour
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

// QuotaConfig holds the limits. In the first group of fields, zero values take the defaults.
type QuotaConfig struct {
	MaxTenants     int           // number of tenants whose rates and usage are kept in memory
	Refresh        time.Duration // interval between reads of the quotas
	ReleasePercent int           // percentage of a limit below which a blocked tenant is unblocked
	HotPercent     int           // percentage of a limit from which quotas are read more often
	Horizon        time.Duration // how far ahead timers may be scheduled

	// RequireGrant rejects tenants without a quota row.
	RequireGrant bool
	// ExemptDefault exempts the default tenant from RequireGrant.
	ExemptDefault bool
	// Token bucket rates per second and sizes, for each tenant. A rate of 0 means no limit.
	ReadRate, ReadBurst, WriteRate, WriteBurst int
	// BrokerRate limits the operations per second of all tenants together, with a burst of one
	// second. 0 means no limit.
	BrokerRate int
}

func (c QuotaConfig) withDefaults() QuotaConfig {
	c.MaxTenants = cmp.Or(c.MaxTenants, MaxTenantsDefault)
	c.Refresh = cmp.Or(c.Refresh, RefreshDefault)
	c.ReleasePercent = cmp.Or(c.ReleasePercent, ReleasePercentDefault)
	c.HotPercent = cmp.Or(c.HotPercent, HotPercentDefault)
	c.Horizon = cmp.Or(c.Horizon, HorizonDefault)
	return c
}

// QuotaStore persists switches, quotas and usage.
type QuotaStore interface {
	FlagStore
	KVQuotas(ctx context.Context, tenants int) ([]store.KVQuota, error)
}

// QuotaDeps are the dependencies of a Quotas.
type QuotaDeps struct {
	Store  QuotaStore
	Meter  metric.Meter
	Logger *slog.Logger
}
