package admin

import (
	"github.com/queenmq/queen/services/internal/wire"
)

// Notify is the body of POST /internal/api/notify.
type Notify struct {
	Queue     string
	Partition string // empty when the partition is not known
}

var notifyNames = wire.NewNames(wire.KindQueue, wire.KindPartition)

// ReadNotify reads the body of POST /internal/api/notify.
func ReadNotify(body []byte) (Notify, wire.Warnings, error) {
	f := wire.ReadObject(body, notifyNames)
	n := Notify{Queue: f.Name(wire.KindQueue, wire.KindQueue), Partition: f.Name(wire.KindPartition, wire.KindPartition)}
	if n.Queue == "" {
		f.Fail(wire.Invalid("missing field `queue`: a name is needed"))
	}
	if f.Err() != nil {
		return Notify{}, nil, f.Err()
	}
	return n, f.Warnings(), nil
}

// SwitchChange is the body of a request that changes the switches for keys and timers. A nil field
// leaves its switch unchanged.
type SwitchChange struct{ KV, TimersSchedule, TimersFire *bool }

// ReadSwitchChange reads a SwitchChange. At least one switch must be given.
func ReadSwitchChange(body []byte) (SwitchChange, wire.Warnings, error) {
	f := wire.ReadObject(body, switchNames)
	read := func(name string) *bool {
		if !f.Has(name) {
			return nil
		}
		if !f.Given(name) {
			f.WrongKind(name, "a boolean")
		}
		on := f.Bool(name, false)
		return &on
	}
	c := SwitchChange{KV: read("kv"), TimersSchedule: read("timersSchedule"), TimersFire: read("timersFire")}
	if c == (SwitchChange{}) {
		f.Fail(wire.Invalid("none of kv, timersSchedule and timersFire is given"))
	}
	if f.Err() != nil {
		return SwitchChange{}, nil, f.Err()
	}
	return c, f.Warnings(), nil
}

var switchNames = wire.NewNames("kv", "timersSchedule", "timersFire")
