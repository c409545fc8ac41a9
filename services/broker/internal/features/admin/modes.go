package admin

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// ModeTimeout limits reading and storing a mode, so that the broker reports its local state even
// while the database is unresponsive.
const ModeTimeout = 5 * time.Second

// Modes holds the maintenance modes. SetPush and SetPop change one on this broker and then in the
// database.
type Modes interface {
	PushMaintenance() bool
	SetPush(ctx context.Context, on bool) (stored bool)
	SetPop(ctx context.Context, on bool) (stored bool)
}

// SetPushMaintenance pauses or resumes the pushes of all tenants. It may return entry.ErrNotStored.
func (s *Service) SetPushMaintenance(ctx context.Context, call *entry.Call, on bool) error {
	return s.setMode(ctx, call, s.deps.Modes.SetPush, on)
}

// SetPopMaintenance is like SetPushMaintenance for pops.
func (s *Service) SetPopMaintenance(ctx context.Context, call *entry.Call, on bool) error {
	return s.setMode(ctx, call, s.deps.Modes.SetPop, on)
}

// SetSwitches is like SetPushMaintenance for keys and timers.
func (s *Service) SetSwitches(ctx context.Context, call *entry.Call, change store.KVSwitchChange) error {
	return s.setFlag(call, func() bool { return s.deps.Switches.SetSwitches(ctx, change) })
}

func (s *Service) setMode(ctx context.Context, call *entry.Call, set func(context.Context, bool) bool, on bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ModeTimeout)
	defer cancel()
	return s.setFlag(call, func() bool { return set(ctx, on) })
}

func (s *Service) setFlag(call *entry.Call, set func() (stored bool)) error {
	if err := call.Enter(entry.Operate); err != nil {
		return err
	}
	defer s.deps.Announcer.FlagsChanged()
	if !set() {
		return entry.ErrNotStored
	}
	return nil
}
