package timers

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// tenantsMax is the number of tenants that get their own series, in order of first appearance.
// Timers of further tenants only increment a counter.
const tenantsMax = 1024

// tenantLateness exports how late the timers of each tenant fire. It is safe for concurrent use.
type tenantLateness struct {
	dropped meters.Counter

	mu      sync.RWMutex // protects the tenants map; taken before the lock of a Quantiles
	tenants map[uuid.UUID]*telemetry.Quantiles
}

// newTenantLateness returns a tenantLateness that initially tracks only the default tenant.
func newTenantLateness(meter metric.Meter) *tenantLateness {
	r := &tenantLateness{
		dropped: meters.NewCounter(meter, "queen.timers.fire_lag_tenants_dropped", "", "Timers fired for tenants whose lag is not shown, because too many others are.").FromZero(),
		tenants: map[uuid.UUID]*telemetry.Quantiles{store.DefaultTenant(): telemetry.NewQuantiles()},
	}
	meters.Gauges(meter, "queen.timers.fire_lag", "s", "How late timers of a tenant were fired: median and 99th percentile of the last minutes.", r.observe)
	return r
}

func (r *tenantLateness) observe(observe func(float64, ...string)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for tenant, lags := range r.tenants {
		lags.Each(func(quantile string, value float64) { observe(value, "tenant", tenant.String(), "quantile", quantile) })
	}
}

// fired records the lateness of one fired timer.
func (r *tenantLateness) fired(ctx context.Context, tenant uuid.UUID, late time.Duration) {
	if lags := r.of(tenant); lags != nil {
		lags.Observe(late.Seconds())
		return
	}
	r.dropped.Add(ctx, 1)
}

// of returns the quantiles of a tenant, or nil if the tenant is new and tenantsMax is reached.
func (r *tenantLateness) of(tenant uuid.UUID) *telemetry.Quantiles {
	r.mu.RLock()
	lags, full := r.tenants[tenant], len(r.tenants) >= tenantsMax
	r.mu.RUnlock()
	if lags != nil || full {
		return lags
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if lags = r.tenants[tenant]; lags == nil && len(r.tenants) < tenantsMax {
		lags = telemetry.NewQuantiles()
		r.tenants[tenant] = lags
	}
	return lags
}
