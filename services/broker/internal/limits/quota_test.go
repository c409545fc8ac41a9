package limits_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/wire"
)

var acme = uuid.UUID{15: 7}

// fakeStore returns preset switches and quotas.
type fakeStore struct {
	mu          sync.Mutex // protects the fields below
	switches    store.KVSwitches
	quotas      []limits.KVQuota
	err         error
	reads       int // reads of the quotas
	switchReads int // reads of the switches
	tenants     int
}

func (f *fakeStore) Flags(context.Context, ...store.Flag) (map[store.Flag]bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	recorded := map[store.Flag]bool{
		store.FlagKV: f.switches.KV, store.FlagTimersSchedule: f.switches.TimersSchedule, store.FlagTimersFire: f.switches.TimersFire,
	}
	f.switchReads++
	return recorded, f.err
}

func (f *fakeStore) SetFlags(_ context.Context, flags map[store.Flag]bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return f.err
	}
	for flag, on := range flags {
		switch flag {
		case store.FlagKV:
			f.switches.KV = on
		case store.FlagTimersSchedule:
			f.switches.TimersSchedule = on
		case store.FlagTimersFire:
			f.switches.TimersFire = on
		}
	}
	return nil
}

func (f *fakeStore) KVQuotas(_ context.Context, tenants int) ([]limits.KVQuota, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reads++
	f.tenants = tenants
	return slices.Clone(f.quotas), f.err // the caller reads them without the lock
}

func (f *fakeStore) set(change func(*fakeStore)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

func (f *fakeStore) count(what *int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return *what
}

var errDown = errors.New("down")

// run starts a keeper with all switches on. It must be called in a synctest bubble.
func run(t *testing.T, cfg limits.QuotaConfig, quotas ...limits.KVQuota) (*limits.Quotas, *fakeStore) {
	t.Helper()
	f := &fakeStore{switches: store.KVSwitches{KV: true, TimersSchedule: true, TimersFire: true}, quotas: quotas}
	k := brokertest.Quotas(cfg, f, logtest.New(t))
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 2)
	go func() { done <- k.Run(ctx) }()
	go func() { done <- k.Flags().Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, errors.Join(<-done, <-done))
	})
	synctest.Wait()
	return k, f
}

func limit(n int64) *int64 { return &n }

// rejected requires a rejection with the given code, and returns its Retry-After.
func rejected(t *testing.T, err error, code string) time.Duration {
	t.Helper()
	var r *wire.RejectionError
	require.ErrorAs(t, err, &r)
	require.Equal(t, code, r.Code, r)
	return r.RetryAfter
}

func one(t *testing.T, k *limits.Quotas, d limits.KVDemand) {
	t.Helper()
	_, err := k.KV(acme, d)
	require.NoError(t, err)
}

func TestRatesAreKeptPerTenantAndKind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{ReadRate: 2, ReadBurst: 4, WriteRate: 1, WriteBurst: 2})
		one(t, k, limits.KVDemand{Reads: 4})
		_, err := k.KV(acme, limits.KVDemand{Reads: 1})
		require.Equal(t, 500*time.Millisecond, rejected(t, err, "rate_limited"))
		one(t, k, limits.KVDemand{Writes: 2})
		_, err = k.Timers(acme, limits.TimersDemand{Schedules: 2})
		require.Equal(t, 2*time.Second, rejected(t, err, "rate_limited"))
		_, err = k.KV(uuid.UUID{15: 8}, limits.KVDemand{Reads: 4, Writes: 2})
		require.NoError(t, err, "another tenant has buckets of its own")

		time.Sleep(500 * time.Millisecond)
		one(t, k, limits.KVDemand{Reads: 1})
		_, err = k.KV(acme, limits.KVDemand{Reads: 1})
		rejected(t, err, "rate_limited")
	})
}

func TestCallLargerThanTheBurstPassesAndLeavesADebt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{WriteRate: 10, WriteBurst: 20})
		one(t, k, limits.KVDemand{Writes: 50})
		_, err := k.KV(acme, limits.KVDemand{Writes: 1})
		require.Equal(t, 3100*time.Millisecond, rejected(t, err, "rate_limited"))
		time.Sleep(5 * time.Second) // 3 s to repay the debt and 2 s to fill the bucket
		one(t, k, limits.KVDemand{Writes: 50})
	})
}

func TestRejectedCallTakesNoTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{ReadRate: 1, ReadBurst: 5, WriteRate: 1, WriteBurst: 1})
		one(t, k, limits.KVDemand{Writes: 1})
		for range 10 {
			_, err := k.KV(acme, limits.KVDemand{Reads: 5, Writes: 1})
			rejected(t, err, "rate_limited")
		}
		one(t, k, limits.KVDemand{Reads: 5})
	})
}

func TestZeroRateSetsNoBound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{})
		one(t, k, limits.KVDemand{Reads: 1 << 30, Writes: 1 << 30})
		one(t, k, limits.KVDemand{Reads: 1 << 30, Writes: 1 << 30})
	})
}

func TestDefaultRatesStopOnlyAFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := brokertest.Defaults(limits.QuotaConfig{})
		k, _ := run(t, limits.QuotaConfig{ReadRate: d.ReadRate, WriteRate: d.WriteRate, BrokerRate: d.BrokerRate})
		flooding, admitted := uuid.New(), 0
		for range 20_000 {
			if _, err := k.Timers(flooding, limits.TimersDemand{Schedules: 1}); err == nil {
				admitted++
			}
		}
		require.Equal(t, 10_000, admitted)
		_, err := k.KV(uuid.New(), limits.KVDemand{Reads: 1000, Writes: 1000})
		require.NoError(t, err, "another tenant")
	})
}

func TestBrokerRateLimitsAllTenantsTogether(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{BrokerRate: 10})
		one(t, k, limits.KVDemand{Reads: 5, Writes: 5})
		_, err := k.KV(uuid.UUID{15: 8}, limits.KVDemand{Reads: 1})
		require.Equal(t, 100*time.Millisecond, rejected(t, err, "rate_limited"))
	})
}

func TestQuotaSetsTheRatesOfATenant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{ReadRate: 100, ReadBurst: 400, WriteRate: 100, WriteBurst: 200},
			limits.KVQuota{Tenant: acme, Granted: true, Enabled: true, MaxReadsPerSec: limit(1), MaxWritesPerSec: limit(0)})
		one(t, k, limits.KVDemand{Reads: 4}) // the burst keeps its ratio to the rate
		_, err := k.KV(acme, limits.KVDemand{Reads: 1})
		require.Equal(t, time.Second, rejected(t, err, "rate_limited"))
		_, err = k.KV(acme, limits.KVDemand{Writes: 1})
		require.Equal(t, quotaDefaults.Refresh, rejected(t, err, "rate_limited"),
			"a rate of 0 admits nothing until the quota changes")

		f.set(func(f *fakeStore) { f.quotas = nil })
		time.Sleep(quotaDefaults.Refresh + time.Second)
		one(t, k, limits.KVDemand{Reads: 100})
	})
}

func TestGateRejectsInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{RequireGrant: true, ReadRate: 1, ReadBurst: 1},
			limits.KVQuota{Tenant: acme, Granted: true, Enabled: false, MaxRows: limit(0)})
		write := limits.KVDemand{Reads: 1, Writes: 1, Rows: 1}
		f.set(func(f *fakeStore) { f.switches.KV = false })
		time.Sleep(2 * time.Second)
		_, err := k.KV(acme, write)
		require.Positive(t, rejected(t, err, "kv_disabled"))
		write.InTransaction = true
		_, err = k.KV(acme, write)
		require.Zero(t, rejected(t, err, "kv_disabled"), "a transaction need not come again")

		f.set(func(f *fakeStore) { f.switches.KV = true })
		time.Sleep(2 * time.Second)
		_, err = k.KV(acme, write)
		rejected(t, err, "feature_gated")

		f.set(func(f *fakeStore) { f.quotas[0].Enabled = true })
		time.Sleep(quotaDefaults.Refresh)
		_, err = k.KV(acme, write)
		rejected(t, err, "kv_quota_exceeded")

		f.set(func(f *fakeStore) { f.quotas[0].MaxRows = nil })
		time.Sleep(quotaDefaults.Refresh)
		_, err = k.KV(acme, write)
		require.NoError(t, err)
		_, err = k.KV(acme, write)
		rejected(t, err, "rate_limited")
	})
}

func TestGrantIsNeededOnlyWhereItIsRequired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, tc := range []struct {
			required bool
			quotas   []limits.KVQuota
			pass     bool
		}{
			{false, nil, true},
			{true, nil, false},
			{true, []limits.KVQuota{{Tenant: acme, Granted: true, Enabled: true}}, true},
			{true, []limits.KVQuota{{Tenant: acme, Granted: true, Enabled: false}}, false},
			{false, []limits.KVQuota{{Tenant: acme, Granted: true, Enabled: false}}, false},
			{true, []limits.KVQuota{{Tenant: acme, Granted: false, Enabled: true}}, false}, // a usage row is not a grant
			{false, []limits.KVQuota{{Tenant: acme, Granted: false, Enabled: true}}, true},
		} {
			k, _ := run(t, limits.QuotaConfig{RequireGrant: tc.required}, tc.quotas...)
			_, err := k.KV(acme, limits.KVDemand{Reads: 1})
			_, timerErr := k.Timers(acme, limits.TimersDemand{Schedules: 1})
			if tc.pass {
				require.NoError(t, errors.Join(err, timerErr), tc)
				continue
			}
			rejected(t, err, "feature_gated")
			rejected(t, timerErr, "feature_gated")
		}
	})
}

func TestDefaultTenantCanBeExemptFromGrants(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		read := limits.KVDemand{Reads: 1}
		k, _ := run(t, limits.QuotaConfig{RequireGrant: true, ExemptDefault: true})
		_, err := k.KV(store.DefaultTenant(), read)
		require.NoError(t, err)
		_, err = k.KV(uuid.New(), read)
		rejected(t, err, "feature_gated")

		k, _ = run(t, limits.QuotaConfig{RequireGrant: true})
		_, err = k.KV(store.DefaultTenant(), read)
		rejected(t, err, "feature_gated")
	})
}

func TestUnreadableGrantIsARetryableRejection(t *testing.T) {
	t.Parallel()
	k := brokertest.Quotas(limits.QuotaConfig{RequireGrant: true}, &fakeStore{err: errDown}, logtest.New(t))
	require.Error(t, k.Start(t.Context()))
	_, err := k.KV(acme, limits.KVDemand{Reads: 1})
	require.Positive(t, rejected(t, err, "kv_unavailable"))
	_, err = k.Timers(acme, limits.TimersDemand{Schedules: 1})
	require.Positive(t, rejected(t, err, "timers_unavailable"))
}

// full returns the quota of a tenant that is limited to 100 rows and uses the given number.
func full(rows, computedAtMs int64) limits.KVQuota {
	return limits.KVQuota{Tenant: acme, Granted: true, Enabled: true, MaxRows: limit(100), KVRows: rows, ComputedAtMs: computedAtMs}
}

var aRow = limits.KVDemand{Writes: 1, Rows: 1}

func TestOccupancyBlocksAtTheLimitAndReleasesWellBelow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{}, full(99, 1))
		one(t, k, aRow)
		_, err := k.KV(acme, aRow)
		rejected(t, err, "kv_quota_exceeded")
		one(t, k, limits.KVDemand{Reads: 1})
		one(t, k, limits.KVDemand{Writes: 1}) // a delete

		for _, tc := range []struct {
			rows, at int64
			pass     bool
		}{{80, 1, true}, {100, 2, false}, {90, 3, false}, {89, 4, true}} {
			f.set(func(f *fakeStore) { f.quotas = []limits.KVQuota{full(tc.rows, tc.at)} })
			time.Sleep(quotaDefaults.Refresh)
			charge, err := k.KV(acme, aRow)
			charge.Refund()
			require.Equal(t, tc.pass, err == nil, tc)
		}
	})
}

func TestOversizedCallDoesNotBlockTheTenant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{}, full(95, 1))
		_, err := k.KV(acme, limits.KVDemand{Writes: 6, Rows: 6})
		rejected(t, err, "kv_quota_exceeded")
		one(t, k, limits.KVDemand{Writes: 5, Rows: 5})
		_, err = k.KV(acme, aRow)
		rejected(t, err, "kv_quota_exceeded")
	})
}

func TestBytesAndTimersHaveLimitsToo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{}, limits.KVQuota{
			Tenant: acme, Granted: true, Enabled: true, MaxBytes: limit(10), KVBytes: 4, MaxTimers: limit(3), TimerRows: 1,
		})
		one(t, k, limits.KVDemand{Writes: 1, Rows: 1, Bytes: 6})
		_, err := k.KV(acme, limits.KVDemand{Writes: 1, Rows: 1, Bytes: 1})
		rejected(t, err, "kv_quota_exceeded")

		_, err = k.Timers(acme, limits.TimersDemand{Schedules: 3, Others: true})
		rejected(t, err, "timers_quota_exceeded")
		_, err = k.Timers(acme, limits.TimersDemand{Schedules: 2})
		require.NoError(t, err)
		_, err = k.Timers(acme, limits.TimersDemand{Schedules: 1})
		rejected(t, err, "timers_quota_exceeded")
		_, err = k.Timers(acme, limits.TimersDemand{Others: true})
		require.NoError(t, err, "only schedules are rejected")
	})
}

func TestChargeIsRefundedOnceAndOnlyBeforeTheNextMeasurement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{}, full(0, 1))
		whole := limits.KVDemand{Writes: 1, Rows: 100}
		charge, err := k.KV(acme, whole)
		require.NoError(t, err)
		charge.Refund()
		charge.Refund()
		charge, err = k.KV(acme, whole)
		require.NoError(t, err, "it was refunded once")
		_, err = k.KV(acme, aRow)
		rejected(t, err, "kv_quota_exceeded")

		f.set(func(f *fakeStore) { f.quotas = []limits.KVQuota{full(50, 1)} })
		time.Sleep(quotaDefaults.Refresh)
		_, err = k.KV(acme, aRow)
		rejected(t, err, "kv_quota_exceeded") // the same measurement was read again

		f.set(func(f *fakeStore) { f.quotas = []limits.KVQuota{full(50, 2)} })
		time.Sleep(quotaDefaults.Refresh)
		charge.Refund()
		_, err = k.KV(acme, limits.KVDemand{Writes: 1, Rows: 51})
		rejected(t, err, "kv_quota_exceeded")
		one(t, k, limits.KVDemand{Writes: 1, Rows: 50})
		var none *limits.Charge
		none.Refund()
	})
}

func TestQuotasAreReadMoreOftenNearALimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{}, full(79, 1))
		one(t, k, limits.KVDemand{Reads: 1})
		before := f.count(&f.reads)
		time.Sleep(20 * time.Second)
		require.Equal(t, before, f.count(&f.reads))
		require.Zero(t, k.Summary().Hot)

		one(t, k, aRow) // 80 of 100 rows
		time.Sleep(20 * time.Second)
		require.InDelta(t, before+7, f.count(&f.reads), 1, "every three seconds")
		require.Equal(t, 1, k.Summary().Hot)
		require.Equal(t, 1, k.Summary().Tenants)
		require.Equal(t, quotaDefaults.MaxTenants, f.count(&f.tenants))
	})
}

func TestFailedReadKeepsThePreviousQuotas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, f := run(t, limits.QuotaConfig{}, full(100, 1))
		f.set(func(f *fakeStore) { f.switches.TimersSchedule = false })
		time.Sleep(2 * time.Second)
		f.set(func(f *fakeStore) { f.err = errDown })
		time.Sleep(2 * quotaDefaults.Refresh)
		require.Equal(t, store.KVSwitches{KV: true, TimersFire: true}, k.Switches())
		_, err := k.KV(acme, aRow)
		rejected(t, err, "kv_quota_exceeded")
		require.GreaterOrEqual(t, k.Summary().Age, quotaDefaults.Refresh)

		before := f.count(&f.reads)
		f.set(func(f *fakeStore) { f.err = nil })
		time.Sleep(4 * time.Second)
		require.Greater(t, f.count(&f.reads), before, "a failed read is retried soon")
	})
}

func TestScheduleIsRejectedWithAHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, _ := run(t, limits.QuotaConfig{})
		require.True(t, k.SetSwitches(t.Context(), store.KVSwitchChange{TimersSchedule: new(bool)}))
		for others, hinted := range map[bool]bool{true: true, false: false} {
			_, err := k.Timers(acme, limits.TimersDemand{Schedules: 1, Others: others})
			require.Positive(t, rejected(t, err, "timers_disabled"))
			var r *wire.RejectionError
			require.ErrorAs(t, err, &r)
			require.Equal(t, hinted, r.Hint != "")
		}
		one(t, k, limits.KVDemand{Reads: 1})
		_, err := k.Timers(acme, limits.TimersDemand{Others: true})
		require.NoError(t, err)
	})
}

func TestTenantHorizonShortensTheConfiguredOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for own, want := range map[int64]time.Duration{-1: 0, 0: 0, 59: 59 * time.Second, 60: time.Minute, 61: time.Minute, 1 << 62: time.Minute} {
			k, _ := run(t, limits.QuotaConfig{Horizon: time.Minute}, limits.KVQuota{Tenant: acme, Enabled: true, MaxHorizonS: limit(own)})
			require.Equal(t, want, k.Horizon(acme), own)
			require.Equal(t, time.Minute, k.Horizon(uuid.UUID{}))
		}
	})
}

var quotaDefaults = brokertest.Defaults(limits.QuotaConfig{})
