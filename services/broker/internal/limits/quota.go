package limits

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
)

// Quotas holds the switches, quotas and usage, and admits or rejects calls. It is safe for
// concurrent use.
type Quotas struct {
	cfg     QuotaConfig
	store   QuotaStore
	log     *slog.Logger
	metrics *quotaMetrics

	switches *Flags

	quotas  atomic.Pointer[snapshot] // nil until the first successful read
	tenants *lru.Cache[uuid.UUID, *tenant]
	broker  *rate.Limiter
	hot     atomic.Int64
	stale   atomic.Bool // the quotas must be read whatever their age
}

// snapshot is the result of one read of all quotas and usage.
type snapshot struct {
	byTenant map[uuid.UUID]KVQuota
	at       time.Time
}

// NewQuotas returns Quotas that apply only the configured rates until the quotas are read, or reject
// every call if grants are required.
func NewQuotas(cfg QuotaConfig, db QuotaStore, meter metric.Meter, log *slog.Logger) *Quotas {
	cfg.ReadBurst, cfg.WriteBurst = cmp.Or(cfg.ReadBurst, 2*cfg.ReadRate), cmp.Or(cfg.WriteBurst, 2*cfg.WriteRate)
	k := &Quotas{cfg: cfg, store: db, log: log, broker: limiter(cfg.BrokerRate, cfg.BrokerRate), switches: NewFlags(db, log, switchFlags()...)}
	k.tenants, _ = lru.New[uuid.UUID, *tenant](cfg.MaxTenants) // it fails only for a size below 1
	k.metrics = newQuotaMetrics(meter, k)
	return k
}

// Start reads the switches and quotas once before the first request.
func (k *Quotas) Start(ctx context.Context) error {
	return errors.Join(k.switches.Read(ctx), k.readQuotas(ctx))
}

// Flags returns the switches, which the caller must have polled.
func (k *Quotas) Flags() *Flags { return k.switches }

// Run checks every second, until ctx ends, whether the quotas are due to be read, because a tenant can
// approach a limit at any time.
func (k *Quotas) Run(ctx context.Context) error {
	every := time.NewTicker(hotFloor)
	defer every.Stop()
	var outage outage
	var last time.Time
	for {
		if k.countHot(); k.stale.Swap(false) || time.Since(last) >= k.maxAge(outage.on) {
			outage.tell(ctx, k.log, k.readQuotas(ctx))
			last = time.Now()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-every.C:
		}
	}
}

// Reload has the switches and the quotas read again within a second. It does not block.
func (k *Quotas) Reload() {
	k.stale.Store(true)
	k.Kick()
}

// maxAge returns the time after which the quotas can be read again.
func (k *Quotas) maxAge(failed bool) time.Duration {
	if failed || k.hot.Load() > 0 {
		// Subtract half a tick, because ticks arrive slightly early or late.
		return max(k.cfg.Refresh/hotShare, hotFloor) - hotFloor/2
	}
	return k.cfg.Refresh - hotFloor/2
}

// countHot counts the tenants that are close to a limit.
func (k *Quotas) countHot() {
	hot := int64(0)
	for _, t := range k.tenants.Values() {
		if t.isHot() {
			hot++
		}
	}
	k.hot.Store(hot)
}

// outage logs when reads of the quotas start to fail and when they recover.
type outage struct{ on bool }

func (o *outage) tell(ctx context.Context, log *slog.Logger, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil && !o.on:
		log.WarnContext(ctx, "quotas cannot be read, keeping the previous values", logging.Err(err))
	case err == nil && o.on:
		log.InfoContext(ctx, "quotas can be read again")
	}
	o.on = err != nil
}

// readQuotas reads the quotas and usage, and applies them to the tenants in memory.
func (k *Quotas) readQuotas(ctx context.Context) error {
	list, err := k.store.KVQuotas(ctx, k.cfg.MaxTenants)
	if err != nil {
		return err
	}
	next := &snapshot{byTenant: make(map[uuid.UUID]KVQuota, len(list)), at: time.Now()}
	for i := range list {
		next.byTenant[list[i].Tenant] = list[i]
	}
	k.quotas.Store(next)
	for _, t := range k.tenants.Values() {
		t.adopt(next.quota(t.id), &k.cfg)
	}
	return nil
}

// quota returns a tenant's quota. A tenant without a row is enabled and has no limits.
func (r *snapshot) quota(id uuid.UUID) KVQuota {
	if r != nil {
		if q, ok := r.byTenant[id]; ok {
			return q
		}
	}
	return KVQuota{Tenant: id, Enabled: true}
}

// tenant returns the state of a tenant, creating it if it is not in memory.
func (k *Quotas) tenant(id uuid.UUID) *tenant {
	if t, ok := k.tenants.Get(id); ok {
		return t
	}
	made := &tenant{id: id}
	made.adopt(k.quotas.Load().quota(id), &k.cfg)
	if known, ok, _ := k.tenants.PeekOrAdd(id, made); ok {
		return known
	}
	return made
}

// Horizon returns how far ahead a tenant may schedule timers: the configured horizon or the
// tenant's own, whichever is shorter.
func (k *Quotas) Horizon(id uuid.UUID) time.Duration {
	q := k.quotas.Load().quota(id)
	if q.MaxHorizonS == nil || *q.MaxHorizonS >= int64(k.cfg.Horizon/time.Second) {
		return k.cfg.Horizon
	}
	return time.Duration(max(*q.MaxHorizonS, 0)) * time.Second
}

// QuotaSummary describes the quotas that were last read.
type QuotaSummary struct {
	Tenants int           // tenants with a stored quota or usage
	Age     time.Duration // time since the last read; 0 before the first
	Hot     int           // tenants close to a limit
}

// Summary returns the size and age of the loaded quotas.
func (k *Quotas) Summary() QuotaSummary {
	r := k.quotas.Load()
	if r == nil {
		return QuotaSummary{}
	}
	return QuotaSummary{Tenants: len(r.byTenant), Age: time.Since(r.at), Hot: int(k.hot.Load())}
}

const (
	// While a tenant is close to a limit, quotas are read hotShare times as often, but at most once
	// per hotFloor.
	hotShare = 10
	hotFloor = time.Second
	// pauseRetry is the Retry-After of a request that a switch rejected. It is long because
	// switches are changed by hand.
	pauseRetry = 5 * time.Second
	// releasePercent is the share of a quota below which a blocked tenant may write again. The gap keeps a tenant at its
	// limit from being blocked and released in turn.
	releasePercent = 90
	// hotPercent is the share of a quota above which usage is read more often.
	hotPercent = 80
)

// QuotaConfig holds the limits of tenants on keys and timers.
type QuotaConfig struct {
	// RequireGrant rejects tenants without a quota row. It defaults to on under tenancy.
	RequireGrant bool `envconfig:"QUEEN_KV_REQUIRE_GRANT" default:"false"`
	// ExemptDefault is set if RequireGrant is on only because of tenancy. The default tenant then
	// needs no quota row, so that switching tenancy on does not lock out existing clients.
	ExemptDefault bool

	// The rates are operations per second and tenant, and the bursts are how many may arrive at
	// once. A rate of 0 means no limit, and a burst of 0 twice the rate. The defaults stop only a flood:
	// pushes and pops are protected by the separate, small pool of keys and timers.
	ReadRate   int `envconfig:"QUEEN_KV_READ_RATE" default:"10000" between:"0,10_000_000"`
	ReadBurst  int `envconfig:"QUEEN_KV_READ_BURST" default:"0" between:"0,10_000_000"`
	WriteRate  int `envconfig:"QUEEN_KV_WRITE_RATE" default:"5000" between:"0,10_000_000"`
	WriteBurst int `envconfig:"QUEEN_KV_WRITE_BURST" default:"0" between:"0,10_000_000"`
	// BrokerRate bounds the operations of all tenants together; 0 sets no bound.
	BrokerRate int `envconfig:"QUEEN_KV_CELL_RATE" default:"20000" between:"0,10_000_000"`
	// MaxTenants is how many tenants are remembered.
	MaxTenants int `envconfig:"QUEEN_KV_MAX_TENANTS" default:"10000" between:"1,1_000_000"`

	// Refresh is how often quotas and usage are read.
	Refresh time.Duration `envconfig:"QUEEN_KV_QUOTA_REFRESH_MS" default:"30000" between:"0,86_400_000" floor:"1000"`

	// Horizon is how far ahead timers may be scheduled.
	Horizon time.Duration
}

// QuotaStore persists switches, quotas and usage.
type QuotaStore interface {
	FlagStore
	KVQuotas(ctx context.Context, tenants int) ([]KVQuota, error)
}

// Positions of the switches in FlagBits. A switch that is not stored is on.
const (
	kvSwitch = iota
	scheduleSwitch
	fireSwitch
)

func switchFlags() []Flag {
	return []Flag{
		kvSwitch:       {Key: store.FlagKV, Name: "kv", Default: true},
		scheduleSwitch: {Key: store.FlagTimersSchedule, Name: "timersSchedule", Default: true},
		fireSwitch:     {Key: store.FlagTimersFire, Name: "timersFire", Default: true},
	}
}

// Switches returns the switches that are in effect in this process.
func (k *Quotas) Switches() store.KVSwitches {
	b := k.switches.InForce()
	return store.KVSwitches{KV: b.On(kvSwitch), TimersSchedule: b.On(scheduleSwitch), TimersFire: b.On(fireSwitch)}
}

// RefreshSwitches reads the switches and returns them. If the read fails, it returns their previous
// values.
func (k *Quotas) RefreshSwitches(ctx context.Context) store.KVSwitches {
	_ = k.switches.Read(ctx) // the polling loop logs failures
	return k.Switches()
}

// SetSwitches changes switches, as Flags.Change does.
func (k *Quotas) SetSwitches(ctx context.Context, c store.KVSwitchChange) (stored bool) {
	return k.switches.Change(ctx, c.Flags())
}

// Kick has the switches read now. It does not block.
func (k *Quotas) Kick() { k.switches.Kick() }
