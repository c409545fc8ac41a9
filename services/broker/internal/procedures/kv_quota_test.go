package procedures_test

import (
	"encoding/json"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
)

func TestKVQuotas(t *testing.T) {
	t.Parallel()
	b := setup(t)
	quotas := func(n int) []limits.KVQuota {
		out, err := b.store.KVQuotas(t.Context(), n)
		require.NoError(t, err)
		return out
	}
	require.Empty(t, quotas(10))
	tenant := func(n byte) uuid.UUID { return uuid.UUID{15: n} }
	b.Exec(`INSERT INTO queen.kv_quota (tenant_id, enabled, max_rows, max_bytes, max_timers, max_timer_horizon_s, max_reads_per_sec, max_writes_per_sec) VALUES
		($1, TRUE, 100, 1000, 10, 60, 5, 6), ($2, FALSE, 100, NULL, NULL, NULL, NULL, NULL), ($3, TRUE, NULL, NULL, 10, NULL, NULL, NULL)`, tenant(1), tenant(2), tenant(3))
	b.Exec(`INSERT INTO queen.kv_usage (tenant_id, computed_at, kv_rows, kv_bytes, timer_rows) VALUES
		($1, '2030-01-01T00:00:00.123456Z', 20, 10, 1), ($2, now(), 50, 1, 0), ($3, now(), 500, 5, 9), ($4, now(), 1, 1, 1), ($5, now(), 2, 1, 1)`,
		tenant(1), tenant(2), tenant(3), tenant(4), tenant(5))
	b.Exec(`INSERT INTO queen.kv_quota (tenant_id) VALUES ($1)`, tenant(6))
	all := quotas(10)
	var order []byte
	for _, q := range all {
		order = append(order, q.Tenant[15])
	}
	require.Equal(t, []byte{3, 2, 1, 6, 5, 4}, order, "the granted, then the closest to a limit, then the largest")
	require.Equal(t, limits.KVQuota{
		Tenant: tenant(1), Granted: true, Enabled: true, MaxRows: ptr[int64](100), MaxBytes: ptr[int64](1000), MaxTimers: ptr[int64](10), MaxHorizonS: ptr[int64](60),
		MaxReadsPerSec: ptr[int64](5), MaxWritesPerSec: ptr[int64](6), KVRows: 20, KVBytes: 10, TimerRows: 1, ComputedAtMs: 1893456000123,
	}, all[2])
	require.Equal(t, limits.KVQuota{Tenant: tenant(6), Granted: true, Enabled: true}, all[3])
	require.False(t, all[1].Enabled)
	require.Equal(t, []any{false, true}, []any{all[4].Granted, all[4].Enabled}, "without a quota")
	require.Len(t, quotas(2), 2)
	require.Len(t, quotas(0), 1, "at least one")
}

func TestKVSwitches(t *testing.T) {
	t.Parallel()
	b := setup(t)
	read := func() store.KVSwitches {
		s, err := b.store.KVSwitches(t.Context())
		require.NoError(t, err)
		return s
	}
	require.Equal(t, store.KVSwitches{KV: true, TimersSchedule: true, TimersFire: true}, read(), "what is not recorded is on")
	require.NoError(t, b.store.SetFlags(t.Context(), nil))
	require.NoError(t, b.store.SetFlags(t.Context(), store.KVSwitchChange{KV: ptr(false), TimersFire: ptr(false)}.Flags()))
	require.Equal(t, store.KVSwitches{TimersSchedule: true}, read())
	require.NoError(t, b.store.SetFlags(t.Context(), store.KVSwitchChange{KV: ptr(true), TimersSchedule: ptr(false)}.Flags()))
	require.Equal(t, store.KVSwitches{KV: true}, read())
	var value json.RawMessage
	b.One([]any{&value}, `SELECT value FROM queen.system_state WHERE key = 'timers_fire_enabled'`)
	require.JSONEq(t, `{"enabled":false}`, string(value))
	b.Exec(`UPDATE queen.system_state SET value = '{}' WHERE key = 'timers_fire_enabled'`)
	require.True(t, read().TimersFire)
}
