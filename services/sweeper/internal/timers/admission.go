package timers

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/services/sweeper/internal/kv"
)

// database is Database, or the fake of a test.
type database interface {
	TimersDue(ctx context.Context, shards []int16, limit int) (Due, error)
	TimersClaim(ctx context.Context, c TimerClaim) ([]ClaimedTimer, error)
	TimersFire(ctx context.Context, segs []FireSegment) ([]FireResult, error)
	TimersFail(ctx context.Context, timers []HeldTimer, f TimerFailure) (Failed, error)
	TimerDeadLetter(ctx context.Context, l TimerLetter, minAttempts int) (bool, error)
	TimersResume(ctx context.Context, within time.Duration) error
	OthersAtWork(ctx context.Context) (bool, error)
	FireEnabled(ctx context.Context) (bool, error)
}

// extraSlots is the number of calls that may run in addition to the fires: one to probe, claim or
// read the switches, and one for key maintenance.
const extraSlots = 2

// admission limits the concurrent database calls of this process. A call acquires its slot before
// its connection. In the opposite order, calls holding connections and calls holding slots could
// wait for each other.
type admission struct {
	db    database
	keys  kv.Store
	slots *semaphore.Weighted
}

func newAdmission(db database, keys kv.Store, fires int) *admission {
	return &admission{db: db, keys: keys, slots: semaphore.NewWeighted(int64(fires + extraSlots))}
}

func admitted[T any](ctx context.Context, a *admission, call func() (T, error)) (T, error) {
	if err := a.slots.Acquire(ctx, 1); err != nil {
		var none T
		return none, err
	}
	defer a.slots.Release(1)
	return call()
}

func (a *admission) TimersDue(ctx context.Context, shards []int16, limit int) (Due, error) {
	return admitted(ctx, a, func() (Due, error) { return a.db.TimersDue(ctx, shards, limit) })
}

func (a *admission) TimersClaim(ctx context.Context, c TimerClaim) ([]ClaimedTimer, error) {
	return admitted(ctx, a, func() ([]ClaimedTimer, error) { return a.db.TimersClaim(ctx, c) })
}

func (a *admission) TimersFire(ctx context.Context, segs []FireSegment) ([]FireResult, error) {
	return admitted(ctx, a, func() ([]FireResult, error) { return a.db.TimersFire(ctx, segs) })
}

func (a *admission) TimersFail(ctx context.Context, timers []HeldTimer, f TimerFailure) (Failed, error) {
	return admitted(ctx, a, func() (Failed, error) { return a.db.TimersFail(ctx, timers, f) })
}

func (a *admission) TimerDeadLetter(ctx context.Context, l TimerLetter, minAttempts int) (bool, error) {
	return admitted(ctx, a, func() (bool, error) { return a.db.TimerDeadLetter(ctx, l, minAttempts) })
}

func (a *admission) TimersResume(ctx context.Context, within time.Duration) error {
	_, err := admitted(ctx, a, func() (struct{}, error) { return struct{}{}, a.db.TimersResume(ctx, within) })
	return err
}

func (a *admission) OthersAtWork(ctx context.Context) (bool, error) {
	return admitted(ctx, a, func() (bool, error) { return a.db.OthersAtWork(ctx) })
}

func (a *admission) FireEnabled(ctx context.Context) (bool, error) {
	return admitted(ctx, a, func() (bool, error) { return a.db.FireEnabled(ctx) })
}

func (a *admission) KVExpire(ctx context.Context, shards []int16, rows int) (kv.Expired, error) {
	return admitted(ctx, a, func() (kv.Expired, error) { return a.keys.KVExpire(ctx, shards, rows) })
}

func (a *admission) KVMeasure(ctx context.Context, shards []int16, tenants int) (kv.Usage, error) {
	return admitted(ctx, a, func() (kv.Usage, error) { return a.keys.KVMeasure(ctx, shards, tenants) })
}

func (a *admission) SweepTables(ctx context.Context) ([]kv.TableSize, error) {
	return admitted(ctx, a, func() ([]kv.TableSize, error) { return a.keys.SweepTables(ctx) })
}
