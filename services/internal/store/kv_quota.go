package store

import (
	"context"
)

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
