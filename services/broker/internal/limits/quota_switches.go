package limits

import (
	"context"

	"github.com/queenmq/queen/pkg/store"
)

// Positions of the switches in the Set. A switch that is not stored is on.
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

// SetSwitches applies a change in this process and then stores it. If it returns false, the change
// could not be stored and applies only to this process.
func (k *Quotas) SetSwitches(ctx context.Context, c store.KVSwitchChange) (mirrored bool) {
	return k.switches.Change(ctx, c.Flags())
}

// Kick makes Run read the switches now. It does not block.
func (k *Quotas) Kick() { k.switches.Kick() }
