package timerpoll_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/pkg/logtest"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/notify/timerpoll"
)

// fixture is a poller with a fake store, for use in a synctest bubble.
type fixture struct {
	*timerpoll.Poller
	t      *testing.T
	began  time.Time
	parked chan struct{}

	mu      sync.Mutex
	timers  []time.Time // due times of the stored timers
	probes  []time.Time
	polls   []time.Time
	cost    time.Duration // duration of a poll
	err     error         // returned by probes and polls
	waiting atomic.Int64
	linked  atomic.Bool
}

// TimersDue implements timerpoll.Store.
func (b *fixture) TimersDue(_ context.Context, shards []int16, limit int) (store.TimersDue, error) {
	require.Len(b.t, shards, store.SweepShards)
	require.Equal(b.t, 1, limit)
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.probes = append(b.probes, now)
	if len(b.timers) == 0 {
		return store.TimersDue{}, b.err
	}
	next := slices.MinFunc(b.timers, time.Time.Compare).Sub(now)
	return store.TimersDue{Next: &next}, b.err
}

func (b *fixture) poll(context.Context) error {
	b.mu.Lock()
	b.polls = append(b.polls, time.Now())
	cost, err := b.cost, b.err
	b.mu.Unlock()
	time.Sleep(cost)
	return err
}

// set runs change while holding the fixture's lock.
func (b *fixture) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// live runs a test in a synctest bubble, with the poller's loop running.
func live(t *testing.T, test func(t *testing.T, b *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &fixture{t: t, began: time.Now(), parked: make(chan struct{}, 1)}
		var err error
		b.Poller, err = timerpoll.New(timerpoll.Deps{
			Store: b, Linked: b.linked.Load, Waiting: func() int { return int(b.waiting.Load()) }, FirstParked: b.parked,
			Polls: []func(context.Context) error{b.poll}, Meter: noop.Meter{}, Logger: logtest.New(t),
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- b.Run(ctx) }()
		synctest.Wait()
		test(t, b)
		cancel()
		require.NoError(t, <-done)
	})
}

func (b *fixture) park() {
	if b.waiting.Add(1) == 1 {
		b.parked <- struct{}{}
	}
	synctest.Wait()
}

func (b *fixture) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// at converts times to durations since the start of the test.
func (b *fixture) at(times []time.Time) []time.Duration {
	list := make([]time.Duration, len(times))
	for i, t := range times {
		list[i] = t.Sub(b.began)
	}
	return list
}

func TestNothingIsDoneWhileNoPopWaits(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.set(func() { b.timers = []time.Time{time.Now()} })
		for range 100 {
			b.Due(0)
			b.pass(time.Minute)
		}
		require.Empty(t, b.probes)
		require.Empty(t, b.polls)
	})
}

func TestNothingIsDoneWhileASweeperIsLinked(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.linked.Store(true)
		b.set(func() { b.timers = []time.Time{time.Now()} })
		b.park()
		b.Due(0)
		b.pass(time.Minute)
		require.Empty(t, b.probes)
		require.Empty(t, b.polls)

		b.linked.Store(false)
		b.pass(timerpoll.ProbeEvery)
		require.NotEmpty(t, b.polls, "polling starts when the sweeper leaves")
		b.linked.Store(true)
		b.pass(timerpoll.ProbeEvery)
		n := len(b.polls)
		b.pass(time.Minute)
		require.Len(t, b.polls, n)
	})
}

func TestPollingStartsWhenATimerIsDueSoon(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		const due = 10*time.Second + 100*time.Millisecond
		b.set(func() { b.timers = []time.Time{time.Now().Add(due)} })
		b.park()
		b.pass(due)
		b.set(func() { b.timers = nil }) // a sweeper has claimed the timer
		b.pass(time.Minute)
		for i, at := range b.at(b.probes) {
			require.Equal(t, time.Duration(i)*timerpoll.ProbeEvery, at)
		}
		polls := b.at(b.polls)
		require.Equal(t, 10*time.Second, polls[0])
		require.Equal(t, due+timerpoll.PollFor-timerpoll.PollEvery, polls[len(polls)-1])
		for i := range polls[1:] {
			require.Equal(t, timerpoll.PollEvery, polls[i+1]-polls[i])
		}
	})
}

func TestPollingContinuesWhileATimerStaysDue(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.set(func() { b.timers = []time.Time{time.Now().Add(-time.Hour)} })
		b.park()
		b.pass(time.Minute)
		require.Len(t, b.polls, int(time.Minute/timerpoll.PollEvery)+1)
	})
}

func TestLocalTimersNeedNoProbe(t *testing.T) {
	t.Parallel()
	for in, polls := range map[time.Duration]int{
		-time.Hour:                               int(timerpoll.PollFor / timerpoll.PollEvery),
		0:                                        int(timerpoll.PollFor / timerpoll.PollEvery),
		timerpoll.ProbeEvery:                     int((timerpoll.ProbeEvery + timerpoll.PollFor) / timerpoll.PollEvery),
		timerpoll.ProbeEvery + 1:                 0, // left to a probe
		time.Duration(1<<63 - 1):                 0,
		-time.Duration(1<<63-1) - 1:              int(timerpoll.PollFor / timerpoll.PollEvery),
		time.Hour:                                0,
		timerpoll.ProbeEvery - time.Second:       int(timerpoll.PollFor / timerpoll.PollEvery),
		timerpoll.ProbeEvery - timerpoll.PollFor: int(timerpoll.PollFor / timerpoll.PollEvery),
	} {
		t.Run(in.String(), func(t *testing.T) {
			t.Parallel()
			live(t, func(t *testing.T, b *fixture) {
				b.park()
				b.pass(10 * time.Millisecond)
				b.Due(in)
				synctest.Wait()
				b.pass(time.Minute)
				require.Len(t, b.polls, polls)
				if polls > 0 {
					require.Equal(t, 10*time.Millisecond, b.at(b.polls)[0])
				}
			})
		})
	}
}

// A pop that parks while a timer is overdue triggers a poll immediately.
func TestFirstParkedPopTriggersAPoll(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.set(func() { b.timers = []time.Time{time.Now()} })
		b.pass(time.Hour)
		b.park()
		require.Equal(t, []time.Duration{time.Hour}, b.at(b.probes))
		require.Equal(t, []time.Duration{time.Hour}, b.at(b.polls))
		// Many short waits cause no more probes and polls than one long wait.
		b.set(func() { b.timers = nil })
		for range 1000 {
			b.waiting.Store(0)
			b.pass(time.Millisecond)
			b.park()
		}
		require.Len(t, b.probes, int(time.Second/timerpoll.ProbeEvery)+1)
		require.LessOrEqual(t, len(b.polls), int(time.Second/timerpoll.PollEvery)+1)
	})
}

func TestSlowPollsStayWithinTheirShare(t *testing.T) {
	t.Parallel()
	for _, cost := range []time.Duration{time.Millisecond, timerpoll.PollEvery / timerpoll.Share, 10 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(cost.String(), func(t *testing.T) {
			t.Parallel()
			live(t, func(t *testing.T, b *fixture) {
				b.set(func() { b.cost, b.timers = cost, []time.Time{time.Now()} })
				b.park()
				b.pass(10 * time.Minute)
				took := time.Duration(len(b.polls)) * cost
				spared := min(cost, timerpoll.PollEvery/timerpoll.Share) // cheap polls are limited by PollEvery instead
				require.InEpsilon(t, (10*time.Minute*spared/(timerpoll.PollEvery/timerpoll.Share))/timerpoll.Share, took, 0.05)
				require.LessOrEqual(t, took, 10*time.Minute/timerpoll.Share+timerpoll.Reserve+cost)
			})
		})
	}
}

func TestOneSlowPollDoesNotDelayTheNext(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.set(func() { b.cost, b.timers = timerpoll.Reserve-timerpoll.PollEvery, []time.Time{time.Now()} })
		b.park()
		b.set(func() { b.cost = time.Millisecond })
		b.pass(time.Minute)
		polls := b.at(b.polls)
		require.Equal(t, timerpoll.Reserve-timerpoll.PollEvery, polls[1])
		for i := range polls[2:] {
			require.Equal(t, timerpoll.PollEvery, polls[i+2]-polls[i+1])
		}
	})
}

func TestPollerBacksOffAfterErrors(t *testing.T) {
	t.Parallel()
	live(t, func(t *testing.T, b *fixture) {
		b.set(func() { b.err = errors.New("no database") })
		b.set(func() { b.timers = []time.Time{time.Now()} })
		b.park()
		b.pass(10 * time.Second)
		require.Len(t, b.probes, int(10*time.Second/timerpoll.RetryAfter)+1)
		require.Empty(t, b.polls, "no timer is known")
		for range 10 {
			b.Due(0)
			b.pass(timerpoll.RetryAfter)
		}
		require.LessOrEqual(t, len(b.polls), 11)
		b.set(func() { b.err, b.polls = nil, nil })
		b.pass(timerpoll.RetryAfter + 10*timerpoll.PollEvery)
		require.GreaterOrEqual(t, len(b.polls), 10, "polling resumes after recovery")
	})
}

func TestDueDoesNotAllocate(t *testing.T) {
	l, err := timerpoll.New(timerpoll.Deps{Meter: noop.Meter{}})
	require.NoError(t, err)
	for _, in := range []time.Duration{0, time.Hour} {
		require.Zero(t, testing.AllocsPerRun(100, func() { l.Due(in) }))
	}
}
