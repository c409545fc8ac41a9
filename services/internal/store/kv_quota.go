package store

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// KVQuota holds a tenant's limits and its last measured usage. A nil limit means unlimited.
type KVQuota struct {
	Tenant          uuid.UUID `json:"tenant"`
	Granted         bool      `json:"granted"` // there is a quota row
	Enabled         bool      `json:"enabled"`
	MaxRows         *int64    `json:"maxRows"`
	MaxBytes        *int64    `json:"maxBytes"`
	MaxTimers       *int64    `json:"maxTimers"`
	MaxHorizonS     *int64    `json:"maxHorizonS"` // seconds
	MaxReadsPerSec  *int64    `json:"maxReadsPerSec"`
	MaxWritesPerSec *int64    `json:"maxWritesPerSec"`
	KVRows          int64     `json:"kvRows"`
	KVBytes         int64     `json:"kvBytes"`
	TimerRows       int64     `json:"timerRows"`
	ComputedAtMs    int64     `json:"computedAtMs"` // Unix time of the measurement, 0 for none
}

// KVQuotas reads the quotas and usage of up to tenants tenants (kv_quota_refresh_v1). Tenants with
// a quota come first, then those closest to a limit.
func (s *Store) KVQuotas(ctx context.Context, tenants int) ([]KVQuota, error) {
	var quotas []KVQuota
	err := sqlcall.ForAll(s.db).Decode(ctx, "read quotas", &quotas, `SELECT queen.kv_quota_refresh_v1($1)`, tenants)
	return quotas, err
}

// KVSwitches are the operator's kill switches. A switch that is not stored is on.
type KVSwitches struct {
	KV             bool
	TimersSchedule bool
	TimersFire     bool
}

// KVSwitches reads the switches.
func (s *Store) KVSwitches(ctx context.Context) (KVSwitches, error) {
	recorded, err := s.Flags(ctx, FlagKV, FlagTimersSchedule, FlagTimersFire)
	on := func(f Flag) bool {
		enabled, ok := recorded[f]
		return enabled || !ok
	}
	return KVSwitches{KV: on(FlagKV), TimersSchedule: on(FlagTimersSchedule), TimersFire: on(FlagTimersFire)}, err
}

// KVSwitchChange changes some switches. A nil field leaves its switch unchanged.
type KVSwitchChange struct {
	KV, TimersSchedule, TimersFire *bool
}

// Flags returns the flags that the change sets.
func (c KVSwitchChange) Flags() map[Flag]bool {
	flags := make(map[Flag]bool)
	for flag, enabled := range map[Flag]*bool{FlagKV: c.KV, FlagTimersSchedule: c.TimersSchedule, FlagTimersFire: c.TimersFire} {
		if enabled != nil {
			flags[flag] = *enabled
		}
	}
	return flags
}
