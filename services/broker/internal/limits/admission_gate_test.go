package limits_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newAdmission(t *testing.T, cfg limits.AdmissionConfig) *limits.Admission {
	t.Helper()
	g := brokertest.Admission(cfg)
	return g
}

// hold takes n slots and returns their release functions.
func hold(t *testing.T, g *limits.Admission, c limits.Class, n int) []func() {
	t.Helper()
	releases := make([]func(), n)
	for i := range releases {
		var err error
		releases[i], err = g.Acquire(t.Context(), c)
		require.NoError(t, err)
	}
	return releases
}

// enqueue starts a request that waits for a slot, sends name to served when it gets one, and
// releases it.
func enqueue(t *testing.T, g *limits.Admission, c limits.Class, name string, served chan<- string) {
	t.Helper()
	go func() {
		release, err := g.Acquire(t.Context(), c)
		if err != nil {
			served <- name + ": " + err.Error()
			return
		}
		served <- name
		release()
	}()
	synctest.Wait()
}

func TestAcquireTimesOutAfterMaxWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 2})
		hold(t, g, limits.ClassPush, 2)
		start := time.Now()
		_, err := g.Acquire(t.Context(), limits.ClassPush)
		require.ErrorIs(t, err, limits.ErrOverloaded)
		require.Equal(t, limits.MaxWaitDefault, time.Since(start))
	})
}

func TestFullQueueRejectsImmediately(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 2, MaxWaiting: 1})
		held := hold(t, g, limits.ClassPush, 2)
		served := make(chan string, 1)
		enqueue(t, g, limits.ClassPush, "first", served)
		start := time.Now()
		_, err := g.Acquire(t.Context(), limits.ClassPush)
		require.ErrorIs(t, err, limits.ErrOverloaded)
		require.Zero(t, time.Since(start))
		held[0]()
		require.Equal(t, "first", <-served)
	})
}

func TestOneClassLeavesAThirdOfManySlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 30})
		held := hold(t, g, limits.ClassPush, 20)
		served := make(chan string, 1)
		enqueue(t, g, limits.ClassPush, "push", served)
		require.Empty(t, served)
		hold(t, g, limits.ClassRound, 10)
		held[0]()
		require.Equal(t, "push", <-served)
	})
}

func TestOneClassMayTakeAllOfFewSlots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 8})
		held := hold(t, g, limits.ClassPop, 8)
		served := make(chan string, 1)
		enqueue(t, g, limits.ClassAck, "ack", served)
		require.Empty(t, served)
		held[0]()
		require.Equal(t, "ack", <-served)
	})
}

func TestAcksAreServedBeforePopsBeforePushesBeforeMaintenance(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 1})
		held := hold(t, g, limits.ClassPush, 1)
		served := make(chan string, 4)
		enqueue(t, g, limits.ClassMaint, "maint", served)
		enqueue(t, g, limits.ClassPush, "push", served)
		enqueue(t, g, limits.ClassPop, "pop", served)
		enqueue(t, g, limits.ClassAck, "ack", served)
		held[0]()
		for _, want := range []string{"ack", "pop", "push", "maint"} {
			require.Equal(t, want, <-served)
		}
	})
}

func TestClassesBelowTheirShareAreServedFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 10})
		acks := hold(t, g, limits.ClassAck, 8) // their share is 3
		hold(t, g, limits.ClassPop, 2)         // their share is 4
		served := make(chan string, 4)
		enqueue(t, g, limits.ClassAck, "ack", served)
		enqueue(t, g, limits.ClassPush, "push", served)
		enqueue(t, g, limits.ClassPop, "pop", served)
		acks[0]() // each request passes the slot to the next
		for _, want := range []string{"pop", "push", "ack"} {
			require.Equal(t, want, <-served)
		}
	})
}

// load runs n clients per class, each holding its slot for a millisecond at a time. It returns the
// number of requests served per class.
func load(t *testing.T, g *limits.Admission, n int, duration time.Duration) map[limits.Class]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	served := map[limits.Class]int{}
	for _, c := range []limits.Class{limits.ClassPush, limits.ClassPop, limits.ClassAck, limits.ClassMaint} {
		for range n {
			wg.Go(func() {
				for {
					release, err := g.Acquire(ctx, c)
					if err != nil {
						return
					}
					time.Sleep(time.Millisecond)
					release()
					mu.Lock()
					served[c]++
					mu.Unlock()
				}
			})
		}
	}
	wg.Wait()
	return served
}

// A small pool has only one or two slots, so every share rounds down to zero.
func TestNoClassStarvesWhateverTheBudget(t *testing.T) {
	t.Parallel()
	for _, slots := range []int{1, 2, 3, 21} {
		synctest.Test(t, func(t *testing.T) {
			g := newAdmission(t, limits.AdmissionConfig{Slots: slots})
			served := load(t, g, 25, time.Second)
			total := float64(served[limits.ClassPush] + served[limits.ClassPop] + served[limits.ClassAck] + served[limits.ClassMaint])
			require.InDelta(t, float64(1000*slots), total, float64(50*slots))
			for c, share := range map[limits.Class]float64{limits.ClassPush: 0.25, limits.ClassPop: 0.40, limits.ClassAck: 0.30, limits.ClassMaint: 0.05} {
				require.InDelta(t, share, float64(served[c])/total, 0.05, "%s of %d", c, slots)
			}
		})
	}
}

func TestRequestsThatShareATransactionAreCountedWithTheQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 1, MaxWaiting: 3})
		leave, err := g.Enter(t.Context(), limits.ClassPush)
		require.NoError(t, err)
		_, err = g.Enter(t.Context(), limits.ClassPush)
		require.NoError(t, err)
		held := hold(t, g, limits.ClassPush, 1)
		served := make(chan string, 1)
		enqueue(t, g, limits.ClassPush, "third", served)
		for range 2 {
			_, err = g.Enter(t.Context(), limits.ClassPush)
			require.ErrorIs(t, err, limits.ErrOverloaded)
			_, err = g.Acquire(t.Context(), limits.ClassPush)
			require.ErrorIs(t, err, limits.ErrOverloaded)
		}
		_, err = g.Enter(t.Context(), limits.ClassAck)
		require.NoError(t, err, "every class has its own bound")
		leave()
		_, err = g.Enter(t.Context(), limits.ClassPush)
		require.NoError(t, err)
		held[0]()
		require.Equal(t, "third", <-served)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = g.Enter(ctx, limits.ClassPush)
		require.ErrorIs(t, err, context.Canceled)
	})
}

func TestCancelledWaiterLeavesTheQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newAdmission(t, limits.AdmissionConfig{Slots: 1})
		held := hold(t, g, limits.ClassPush, 1)
		ctx, cancel := context.WithCancel(t.Context())
		gone := make(chan error, 1)
		go func() {
			_, err := g.Acquire(ctx, limits.ClassAck)
			gone <- err
		}()
		synctest.Wait()
		served := make(chan string, 1)
		enqueue(t, g, limits.ClassPush, "push", served)
		cancel()
		require.ErrorIs(t, <-gone, context.Canceled)
		held[0]()
		require.Equal(t, "push", <-served)
		hold(t, g, limits.ClassPop, 1)
	})
}

func TestSharedTimeoutFiresWithinOnePercentOfMaxWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const most, step = limits.MaxWaitDefault, limits.MaxWaitDefault / 100
		g := newAdmission(t, limits.AdmissionConfig{})
		var waiters sync.WaitGroup
		for after, want := range map[time.Duration]time.Duration{0: most, step - 1: most - step + 1, step: most, 2 * most: most} {
			waiters.Go(func() {
				time.Sleep(after)
				began := time.Now()
				<-g.Timeout()
				assert.Equal(t, want, time.Since(began), "beginning after %s", after)
			})
		}
		waiters.Wait()
	})
}

func TestStuckFeaturesAndQueuesLeaveSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := limits.NewAdmission(limits.AdmissionConfig{Slots: 32, MaxWaiting: 100}, noop.Meter{})
		fill := func(acquire func() (func(), error)) (held int) {
			for ; ; held++ {
				if _, err := acquire(); err != nil {
					require.ErrorIs(t, err, limits.ErrOverloaded)
					return held
				}
			}
		}
		require.Equal(t, 11, fill(func() (func(), error) { return g.AcquirePop(t.Context(), "locked") }))
		require.Equal(t, 11, fill(func() (func(), error) { return g.Acquire(t.Context(), limits.ClassSQS) }))
		require.Equal(t, 6, fill(func() (func(), error) { return g.Acquire(t.Context(), limits.ClassDelayed) }))
		require.Equal(t, 4, fill(func() (func(), error) { return g.AcquirePop(t.Context(), "free") }))
	})
}
