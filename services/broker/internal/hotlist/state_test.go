package hotlist

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
)

const (
	window = 5 * time.Second
	delay  = 20 * time.Second
)

// The queue configurations under test.
var (
	plain    = queues.QueueSettings{}
	windowed = queues.QueueSettings{WindowBuffer: 5}
	delayed  = queues.QueueSettings{DelayedProcessing: 20}
	both     = queues.QueueSettings{DelayedProcessing: 20, WindowBuffer: 5}
)

func setupQueue(t testing.TB, s queues.QueueSettings) *fixture {
	b := setup(t, config.Hotlist{})
	b.store.settings["q"] = s
	b.reseed()
	return b
}

func (b *fixture) push(n int)    { b.Mark(tenant, "q", "p", n) }
func (b *fixture) back()         { b.MarkGroup(tenant, "q", "p", "g") }
func (b *fixture) acked()        { b.Promote(idOf("p"), "g", CurrentLease) }
func (b *fixture) rows()         { b.store.list("p"); b.reseed(); b.store.list() }
func (b *fixture) is(k Kind)     { b.result(resultOf(b, k)) }
func (b *fixture) taken(end int) { b.result(leasedTo(b, int64(end))) }

func resultOf(b *fixture, k Kind) Result {
	v := Result{Partition: "p", PartitionID: idOf("p"), Kind: k}
	if k == Leased {
		v.Until = b.now().Add(250 * time.Millisecond)
	}
	return v
}

// leasedTo builds the result of a one-minute lease on offsets 0 to end, in a partition whose last
// offset is 9.
func leasedTo(b *fixture, end int64) Result {
	return Result{Partition: "p", PartitionID: idOf("p"), Kind: Took, Until: b.now().Add(time.Minute), BatchEnd: end, LastOffset: 9}
}

func autoAckedTo(end int64) Result {
	return Result{Partition: "p", PartitionID: idOf("p"), Kind: TookAutoAck, BatchEnd: end, LastOffset: 9}
}

type want struct {
	state state
	due   time.Duration // the exact park time, if it has no jitter
	until time.Duration // the longest park time, if it has jitter
}

func TestTransitions(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		queue queues.QueueSettings
		do    func(b *fixture)
		want  want
	}{
		// Signals.
		{"a signal makes an idle partition ready", plain, func(b *fixture) { b.push(1) }, want{state: ready}},
		{"a signal waits for the delay and the grace", delayed, func(b *fixture) { b.push(1) }, want{state: wheel, due: delay + Grace}},
		{"a signal waits for the window", windowed, func(b *fixture) { b.push(1) }, want{state: wheel, due: window}},
		{"a delay takes precedence over a window", both, func(b *fixture) { b.push(1000) }, want{state: wheel, due: delay + Grace}},
		{"a full batch ends the window at once", windowed, func(b *fixture) { b.push(100) }, want{state: ready}},
		{"one message short of a batch does not end the window", windowed, func(b *fixture) { b.push(99) }, want{state: wheel, due: window}},
		{"signals add up to the batch", windowed, func(b *fixture) { b.push(99); b.push(1) }, want{state: ready}},
		{"a second signal does not extend the window", windowed, func(b *fixture) { b.push(1); b.pass(2 * time.Second); b.push(1) }, want{state: wheel, due: window - 2*time.Second}},
		{"signals never shorten a delay", delayed, func(b *fixture) { b.push(1000); b.pass(time.Second); b.push(1000) }, want{state: wheel, due: delay + Grace - time.Second}},
		{"a row makes an idle partition ready", plain, (*fixture).rows, want{state: ready}},
		{"a row of a delayed queue leaves the delay to SQL", delayed, (*fixture).rows, want{state: ready}},
		{"a row does not unpark a partition", delayed, func(b *fixture) { b.push(1); b.rows() }, want{state: wheel, due: delay + Grace}},
		{"a moved cursor makes an idle partition ready", delayed, (*fixture).back, want{state: ready}},
		{"a moved cursor unparks a leased partition", plain, func(b *fixture) { b.push(1); b.taken(9); b.back() }, want{state: ready}},
		{"a moved cursor ends a deferral", delayed, func(b *fixture) { b.push(1); b.back() }, want{state: ready}},
		{"a signal does not unpark a leased partition", plain, func(b *fixture) { b.push(1); b.taken(9); b.push(1) }, want{state: wheel, due: LeaseParkMax}},
		{"a full batch unparks a leased partition", windowed, func(b *fixture) { b.push(100); b.taken(9); b.push(100) }, want{state: ready}},
		{"a parked partition becomes ready when due", windowed, func(b *fixture) { b.push(1); b.pass(window + 2*WheelTick) }, want{state: ready}},

		// Check-in after a successful claim.
		{"a leased partition is parked for a second", plain, func(b *fixture) { b.push(1); b.taken(9) }, want{state: wheel, due: LeaseParkMax}},
		{"a shorter lease parks it until the lease ends", plain, func(b *fixture) {
			b.push(1)
			v := leasedTo(b, 9)
			v.Until = b.now().Add(400 * time.Millisecond)
			b.result(v)
		}, want{state: wheel, due: 400 * time.Millisecond}},
		{"a lease without an end is bounded", plain, func(b *fixture) {
			b.push(1)
			v := leasedTo(b, 9)
			v.Until = time.Time{}
			b.result(v)
		}, want{state: wheel, due: LeaseParkMax}},
		{"auto-ack with messages left stays ready", plain, func(b *fixture) { b.push(1); b.result(autoAckedTo(8)) }, want{state: ready}},
		{"auto-ack of everything becomes idle", plain, func(b *fixture) { b.push(1); b.result(autoAckedTo(9)) }, want{state: idle}},
		{"auto-ack of everything, with a new signal", plain, func(b *fixture) {
			b.push(1)
			c := b.take(1)
			b.push(1)
			c.Return([]Result{autoAckedTo(9)})
		}, want{state: ready}},
		{"auto-ack of a window waits for the next", windowed, func(b *fixture) {
			b.push(100)
			c := b.take(1)
			b.pass(time.Second)
			b.push(1)
			b.pass(time.Second)
			c.Return([]Result{autoAckedTo(9)})
		}, want{state: wheel, due: window - time.Second}},

		// Check-in with other results.
		{"an empty claim becomes idle", plain, func(b *fixture) { b.push(1); b.is(Nothing) }, want{state: idle}},
		{"an empty claim, but marked meanwhile", plain, func(b *fixture) {
			b.push(1)
			c := b.take(1)
			b.push(1)
			c.Return([]Result{resultOf(b, Nothing)})
		}, want{state: ready}},
		{"an empty claim, but a row meanwhile", plain, func(b *fixture) {
			b.push(1)
			c := b.take(1)
			b.rows()
			c.Return([]Result{resultOf(b, Nothing)})
		}, want{state: ready}},
		{"an empty claim is parked while messages may be hidden", windowed, func(b *fixture) { b.push(100); b.is(Nothing) }, want{state: wheel, due: LeaseParkMax}},
		{"an empty claim is parked until the slack ends", delayed, func(b *fixture) {
			b.push(1)
			b.pass(delay + visibilitySlack - 10*time.Millisecond)
			b.is(Nothing)
		}, want{state: wheel, due: 50 * time.Millisecond}},
		{"an empty claim becomes idle after the slack", delayed, func(b *fixture) {
			b.push(1)
			b.pass(delay + visibilitySlack)
			b.is(Nothing)
		}, want{state: idle}},
		{"leased by another", plain, func(b *fixture) { b.push(1); b.is(Leased) }, want{state: wheel, due: 550 * time.Millisecond}},
		{"leased for long", plain, func(b *fixture) {
			b.push(1)
			b.result(Result{Partition: "p", Kind: Leased, Until: b.now().Add(time.Hour)})
		}, want{state: wheel, due: LeaseParkMax}},
		{"leased with an expiry in the past", plain, func(b *fixture) {
			b.push(1)
			b.result(Result{Partition: "p", Kind: Leased, Until: b.now().Add(-time.Hour)})
		}, want{state: wheel, due: Grace}},
		{"locked", plain, func(b *fixture) { b.push(1); b.is(Locked) }, want{state: wheel, until: LockPark + LockJitter}},
		{"no result", plain, func(b *fixture) { b.push(1); b.take(1).Return(nil) }, want{state: ready}},
		{"abandoned", plain, func(b *fixture) { b.push(1); b.take(1).Abandon() }, want{state: ready}},

		// Released leases.
		{"acked, nothing left", plain, func(b *fixture) { b.push(1); b.taken(9); b.acked() }, want{state: idle}},
		{"acked, something left", plain, func(b *fixture) { b.push(1); b.taken(8); b.acked() }, want{state: ready}},
		{"acked, marked since", plain, func(b *fixture) { b.push(1); b.taken(9); b.push(1); b.acked() }, want{state: ready}},
		{"acked, marked while checked out", plain, func(b *fixture) {
			b.push(1)
			c := b.take(1)
			b.push(1)
			c.Return([]Result{leasedTo(b, 9)})
			b.acked()
		}, want{state: ready}},
		{"acked, marked since, within the window", windowed, func(b *fixture) {
			b.push(100)
			b.taken(9)
			b.push(1)
			b.pass(100 * time.Millisecond)
			b.acked()
		}, want{state: wheel, due: window - 100*time.Millisecond}},
		{"acked after a failed claim", plain, func(b *fixture) {
			b.push(1)
			b.taken(9)
			b.pass(LeaseParkMax + 2*WheelTick)
			b.is(Leased)
			b.acked()
		}, want{state: idle}},
		{"acked, marked before a failed claim", plain, func(b *fixture) {
			b.push(1)
			b.taken(9)
			b.push(1)
			b.pass(LeaseParkMax + 2*WheelTick)
			b.is(Leased)
			b.acked()
		}, want{state: ready}},
		{"acked while ready again", plain, func(b *fixture) { b.push(1); b.taken(9); b.pass(LeaseParkMax + 2*WheelTick); b.acked() }, want{state: idle}},
		{"acked during a claim", plain, func(b *fixture) {
			b.push(1)
			b.taken(8)
			b.pass(LeaseParkMax + 2*WheelTick)
			c := b.take(1)
			b.acked()
			c.Return([]Result{resultOf(b, Leased)})
		}, want{state: ready}},
		{"acked before the check-in, something left", plain, func(b *fixture) {
			b.push(1)
			c := b.take(1)
			b.rows() // records the partition id
			b.acked()
			c.Return([]Result{leasedTo(b, 8)})
		}, want{state: ready}},
		{"an ack does not end a deferral", delayed, func(b *fixture) {
			b.rows()
			b.is(Nothing)
			b.pass(time.Minute)
			b.is(Nothing)
			b.push(1)
			b.acked()
		}, want{state: wheel, due: delay + Grace}},
		{"an ack leaves an idle partition alone", plain, func(b *fixture) { b.rows(); b.is(Nothing); b.acked() }, want{state: idle}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, tc.queue)
			tc.do(b)
			b.check()
			require.Equal(t, tc.want.state, b.stateOf("p"))
			if tc.want.state != wheel {
				return
			}
			if tc.want.until > 0 {
				require.LessOrEqual(t, b.due("p"), tc.want.until)
				require.GreaterOrEqual(t, b.due("p"), LockPark)
				return
			}
			require.Equal(t, tc.want.due, b.due("p"))
		})
	}
}

func TestSkipWindowOnlyAfterTheRingHasAppliedIt(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		queue queues.QueueSettings
		do    func(b *fixture)
		want  bool
	}{
		{"no window", plain, func(b *fixture) { b.push(1) }, false},
		{"window elapsed", windowed, func(b *fixture) { b.push(1); b.pass(window + 2*WheelTick) }, true},
		{"full batch", windowed, func(b *fixture) { b.push(100) }, true},
		{"a row of unknown age", windowed, (*fixture).rows, false},
		{"a moved cursor", windowed, (*fixture).back, false},
		{"under a delay", both, func(b *fixture) { b.push(100); b.pass(delay + Grace + 2*WheelTick) }, false},
		{"settings not read", windowed, func(b *fixture) { b.push(100); b.Changed(tenant, "q") }, false},
		{"settings read again", windowed, func(b *fixture) {
			b.push(100)
			b.Changed(tenant, "q")
			require.NoError(b.t, b.queueOf().refresh(b.t.Context()))
		}, true},
		{"outdated settings", windowed, func(b *fixture) { b.push(100); b.pass(3 * queues.SettingsAgeDefault) }, false},
		{"remainder of a batch whose window ended", windowed, func(b *fixture) { b.push(100); b.result(autoAckedTo(5)) }, true},
		{"remainder of a batch whose window SQL applied", windowed, func(b *fixture) { b.rows(); b.result(autoAckedTo(5)) }, false},
		{"signals after a failed claim", windowed, func(b *fixture) {
			b.push(60)
			b.pass(window + 2*WheelTick)
			b.is(Locked)
			b.push(40)
		}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			b := setupQueue(t, tc.queue)
			tc.do(b)
			c := b.take(1)
			require.Equal(t, tc.want, c.SkipWindow())
			c.Abandon()
		})
	}
}

func TestCheckoutDoesNotMixSkipWindowValues(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, windowed)
	b.store.list("row")
	b.reseed()
	b.Mark(tenant, "q", "full", 100)
	first, second := b.take(2), b.take(2)
	require.Len(t, first.Partitions(), 1)
	require.Len(t, second.Partitions(), 1)
	require.NotEqual(t, first.SkipWindow(), second.SkipWindow())
}

func TestChangedDeferralUnparksPartitions(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, delayed)
	b.push(1)
	b.store.settings["q"] = plain
	b.Changed(tenant, "q")
	require.Equal(t, wheel, b.stateOf("p"), "until the settings are reloaded")
	b.waker.take()
	require.NoError(t, b.queueOf().refresh(t.Context()))
	require.Equal(t, ready, b.stateOf("p"))
	require.Equal(t, []string{""}, b.waker.take())
	b.check()
}

func TestSettingsExpireAfterTheConfiguredMaxAge(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.deps.Settings = queues.NewSettings(queues.SettingsConfig{MaxAge: 5 * time.Second, Now: b.now}, b.store)
	b.Changed(tenant, "q")
	require.NoError(t, b.queueOf().refresh(t.Context()))

	for i, d := range []time.Duration{5*time.Second - 1, 1} {
		b.advance(d)
		require.NoError(t, b.queueOf().refresh(t.Context()))
		require.Equal(t, 2+i, b.store.reads)
	}
}

func TestSettingsAreReloadedAfterExpiryOrChange(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	refresh := func() { require.NoError(t, b.queueOf().refresh(t.Context())) }
	b.advance(queues.SettingsAgeDefault - 1)
	refresh()
	require.Equal(t, 1, b.store.reads)
	b.advance(1)
	refresh()
	require.Equal(t, 2, b.store.reads)
	b.Changed(tenant, "q")
	refresh()
	require.Equal(t, 3, b.store.reads)
}
