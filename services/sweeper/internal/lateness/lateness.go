// Package lateness exports per-tenant gauges of how late timers fire. Package timers has the
// histogram over all tenants.
package lateness

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/telemetry"
	"github.com/queenmq/queen/services/internal/meters"
)

// TenantsMax is the number of tenants that get their own series, in order of first appearance.
// Timers of further tenants only increment a counter.
const TenantsMax = 1024

// Recorder tracks lateness per tenant. It is safe for concurrent use.
type Recorder struct {
	dropped meters.Counter

	mu      sync.RWMutex // protects the tenants map; taken before the lock of a Quantiles
	tenants map[uuid.UUID]*telemetry.Quantiles
}

// New returns a Recorder that initially tracks only the default tenant.
func New(meter metric.Meter) *Recorder {
	r := &Recorder{
		dropped: meters.NewCounter(meter, "queen.timers.fire_lag_tenants_dropped", "", "Timers fired for tenants whose lag is not shown, because too many others are.").FromZero(),
		tenants: map[uuid.UUID]*telemetry.Quantiles{store.DefaultTenant(): telemetry.NewQuantiles()},
	}
	meters.Gauges(meter, "queen.timers.fire_lag", "s", "How late timers of a tenant were fired: median and 99th percentile of the last minutes.", r.observe)
	return r
}

func (r *Recorder) observe(observe func(float64, ...string)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for tenant, lags := range r.tenants {
		lags.Each(func(quantile string, value float64) { observe(value, "tenant", tenant.String(), "quantile", quantile) })
	}
}

// Fired records the lateness of one fired timer.
func (r *Recorder) Fired(ctx context.Context, tenant uuid.UUID, late time.Duration) {
	if lags := r.of(tenant); lags != nil {
		lags.Observe(late.Seconds())
		return
	}
	r.dropped.Add(ctx, 1)
}

// of returns the quantiles of a tenant, or nil if the tenant is new and TenantsMax is reached.
func (r *Recorder) of(tenant uuid.UUID) *telemetry.Quantiles {
	r.mu.RLock()
	lags, full := r.tenants[tenant], len(r.tenants) >= TenantsMax
	r.mu.RUnlock()
	if lags != nil || full {
		return lags
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if lags = r.tenants[tenant]; lags == nil && len(r.tenants) < TenantsMax {
		lags = telemetry.NewQuantiles()
		r.tenants[tenant] = lags
	}
	return lags
}
