package signal_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/signal"
)

var hubTenant = uuid.UUID{15: 1}

func topic(queue, partition, class string) signal.Topic {
	return signal.Topic{Tenant: hubTenant, Queue: queue, Partition: partition, Class: class}
}

// waiter is a registered waiter that counts its wakes.
type waiter struct {
	*signal.Waiter
	tokens chan struct{}
}

// idle registers a waiter and makes it idle.
func idle(h *signal.Hub, t signal.Topic) *waiter {
	w := &waiter{tokens: make(chan struct{}, 16)}
	w.Waiter = h.Register(t, signal.SleeperFunc(func() { w.tokens <- struct{}{} }))
	w.Rest()
	return w
}

// woken reports whether a waiter was woken, and consumes that wake.
func woken(w *waiter) bool {
	select {
	case <-w.tokens:
		return true
	default:
		return false
	}
}

func count(ws []*waiter) (n int) {
	for _, w := range ws {
		if woken(w) {
			n++
		}
	}
	return n
}

func register(h *signal.Hub, n int, t signal.Topic) []*waiter {
	ws := make([]*waiter, n)
	for i := range ws {
		ws[i] = idle(h, t)
	}
	return ws
}

func TestOnePartitionWakesOneWaiterOfEveryClass(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	a := register(h, 3, topic("q", "", "a"))
	b := register(h, 3, topic("q", "", "b"))
	mine := register(h, 2, topic("q", "p1", "a"))
	other := register(h, 2, topic("q", "p2", "a"))
	elsewhere := register(h, 2, topic("r", "", "a"))

	h.Wake(hubTenant, "q", "p1")
	require.True(t, woken(a[0]), "the longest waiting is first")
	require.Equal(t, 0, count(a[1:]))
	require.Equal(t, 1, count(b))
	require.Equal(t, 1, count(mine))
	require.Equal(t, 0, count(other))
	require.Equal(t, 0, count(elsewhere))

	h.Wake(hubTenant, "q", "p2")
	require.Equal(t, 1, count(a))
	require.Equal(t, 1, count(other))
}

func TestUnknownPartitionWakesWaitersInAChain(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	ws := register(h, 3, topic("q", "", "a"))
	partition := register(h, 2, topic("q", "p", "a"))
	h.Wake(hubTenant, "q", "")
	require.Equal(t, 1, count(partition))
	for i := range ws {
		require.True(t, woken(ws[i]))
		require.Equal(t, signal.Wide, ws[i].Begin())
		require.Zero(t, count(ws))
		if i < 2 {
			ws[i].Served()
		}
	}
	require.False(t, ws[2].Rest())
	require.Zero(t, count(ws[:2]), "the last one found nothing")
}

func TestPassWakesAnotherWaiterOfTheClass(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	ws := register(h, 3, topic("q", "", "a"))
	partition := idle(h, topic("q", "p", "a"))
	h.Wake(hubTenant, "q", "x")
	require.True(t, woken(ws[0]))
	ws[0].Pass()
	require.Equal(t, 1, count(ws))
	require.False(t, woken(partition))
}

func TestFoundWakesOneOfItsTopic(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	all := map[signal.Topic][]*waiter{}
	for _, tp := range []signal.Topic{topic("q", "", "a"), topic("q", "p", "a"), topic("q", "", "b"), topic("", "", "a")} {
		all[tp] = register(h, 2, tp)
	}
	for tp, ws := range all {
		h.Found(tp)
		require.Equal(t, 1, count(ws))
		for _, others := range all {
			require.Zero(t, count(others))
		}
	}
	h.Found(topic("nowhere", "", "a"))
	h.Found(topic("q", "other", "a"))
}

func TestDiscoveryIsWokenByAllQueuesOfItsTenantOnly(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	mine := register(h, 2, topic("", "", "g/ns"))
	foreign := idle(h, signal.Topic{Tenant: uuid.UUID{1}, Class: "g/ns"})
	h.Wake(hubTenant, "q", "p")
	h.Wake(hubTenant, "r", "p") // a different partition with the same name
	require.Equal(t, 2, count(mine))
	require.False(t, woken(foreign))
}

func TestRepeatedWakesAreCoalescedUntilTheNextTick(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := signal.NewHub()
		ws := register(h, 5, topic("q", "", "a"))
		for range 100 {
			h.Wake(hubTenant, "q", "p")
		}
		require.Equal(t, 1, count(ws))
		time.Sleep(signal.Tick)
		synctest.Wait()
		require.Equal(t, 1, count(ws))
		time.Sleep(10 * signal.Tick)
		synctest.Wait()
		require.Equal(t, 0, count(ws), "the partition was not announced again")
	})
}

func TestAnnouncementDuringACheckIsNotMissed(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	w := h.Register(topic("q", "", "a"), signal.SleeperFunc(func() { t.Error("notified while busy") }))
	require.Zero(t, w.Begin())
	h.Wake(hubTenant, "q", "p")
	require.True(t, w.Rest())
	require.Equal(t, signal.Partition, w.Begin())
	require.False(t, w.Rest())
	w.Close()
}

func TestMissedWakesGoToBusyWaiters(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	defer h.Close()
	ws := register(h, 4, topic("q", "", "a"))
	for i := range 3 { // ws[3] stays idle
		h.Wake(hubTenant, "q", fmt.Sprint(i))
		require.True(t, woken(ws[i]))
	}
	h.Wake(hubTenant, "q", "3")
	require.True(t, woken(ws[3]))
	h.Wake(hubTenant, "q", "4")
	h.Wake(hubTenant, "q", "")
	require.Zero(t, count(ws))
	require.True(t, ws[0].Rest())
	require.True(t, ws[1].Rest())
	require.False(t, ws[2].Rest(), "two missed wakes cause two more checks")
}

func TestWakeOfALeavingWaiterGoesToTheNext(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*waiter){
		"token not taken":     func(w *waiter) { w.Close() },
		"check not completed": func(w *waiter) { w.Begin(); w.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := signal.NewHub()
			defer h.Close()
			ws := register(h, 2, topic("q", "", "a"))
			h.Wake(hubTenant, "q", "p")
			leave(ws[0])
			require.True(t, woken(ws[1]))
			require.Equal(t, signal.Partition, ws[1].Begin())
		})
	}
}

func TestConsumedWakeIsNotPassedOn(t *testing.T) {
	t.Parallel()
	for name, consume := range map[string]func(*waiter){
		"served": func(w *waiter) { w.Served() },
		"empty":  func(w *waiter) { w.Rest() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := signal.NewHub()
			defer h.Close()
			ws := register(h, 2, topic("q", "", "a"))
			h.Wake(hubTenant, "q", "p")
			require.True(t, woken(ws[0]))
			ws[0].Begin()
			consume(ws[0])
			ws[0].Close()
			require.False(t, woken(ws[1]))
		})
	}
}

func TestCloseEndsEveryWait(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	ws := append(register(h, 3, topic("q", "", "a")), register(h, 2, topic("q", "p", "a"))...)
	h.Close()
	h.Close()
	<-h.Done()
	require.Equal(t, 5, count(ws))
	require.True(t, ws[0].Rest(), "no waiter becomes idle after Close")
	h.Wake(hubTenant, "q", "p")
	h.Found(topic("q", "", "a"))
	require.Zero(t, count(ws))
	late := h.Register(topic("q", "", "a"), signal.SleeperFunc(func() {}))
	require.True(t, late.Rest())
	late.Close()
}

func TestRouseReachesIdleAndBusyWaiters(t *testing.T) {
	t.Parallel()
	h := signal.NewHub()
	ws := append(register(h, 3, topic("q", "", "a")), register(h, 2, topic("q", "p", "a"))...)
	ws = append(ws, idle(h, topic("", "", "a")))
	busy := h.Register(topic("q", "", "a"), signal.SleeperFunc(func() { t.Error("woken while busy") }))
	h.WakeAll()
	require.Equal(t, 6, count(ws))
	require.True(t, busy.Rest(), "a busy waiter checks again")
	for _, w := range append(ws, &waiter{Waiter: busy}) {
		w.Close()
	}
	late := idle(h, topic("q", "", "a"))
	require.False(t, woken(late), "earlier wakes do not reach a later waiter")
	late.Close()
}

// Workers check only when they are woken, and they register and close constantly. Every announced
// unit of work must still be found.
func TestNoWakeIsLostAmongBusyAndLeavingWaiters(t *testing.T) {
	t.Parallel()
	const units, workers = 2000, 8
	h := signal.NewHub()
	var available, taken atomic.Int64
	take := func() bool {
		for {
			n := available.Load()
			if n == 0 {
				return false
			}
			if available.CompareAndSwap(n, n-1) {
				taken.Add(1)
				return true
			}
		}
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for n := 0; ; n++ {
				tokens := make(chan struct{}, 1)
				w := h.Register(topic("q", "", "a"), signal.SleeperFunc(func() { tokens <- struct{}{} }))
				for ; ; w.Begin() {
					if take() {
						w.Served()
						break
					}
					if w.Rest() {
						continue
					}
					select {
					case <-tokens:
					case <-done:
						w.Close()
						return
					}
					if n%7 == 0 {
						break // close without consuming the wake
					}
				}
				w.Close()
			}
		})
	}
	for i := range units {
		available.Add(1)
		h.Wake(hubTenant, "q", fmt.Sprint(i))
	}
	require.Eventually(t, func() bool { return taken.Load() == units }, 20*time.Second, time.Millisecond)
	close(done)
	wg.Wait()
	h.Close()
}

func BenchmarkWakeWithoutWaiters(b *testing.B) {
	b.ReportAllocs()
	h := signal.NewHub()
	for b.Loop() {
		h.Wake(hubTenant, "q", "p")
	}
}

func BenchmarkWakeAmongTenThousandWaiters(b *testing.B) {
	b.ReportAllocs()
	h := signal.NewHub()
	for i := range 10_000 {
		idle(h, topic("q", fmt.Sprint(i), "g"))
	}
	w := idle(h, topic("q", "", "g"))
	partitions := make([]string, 1024)
	for i := range partitions {
		partitions[i] = fmt.Sprint("p", i)
	}
	i := 0
	for b.Loop() {
		h.Wake(hubTenant, "q", partitions[i%len(partitions)])
		i++
		if woken(w) {
			w.Rest()
		}
	}
	h.Close()
}

func TestAFreedPartitionWakesOneOfItsGroupEveryTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // the fake clock keeps ticks from delivering coalesced wakes
		h := signal.NewHub()
		defer h.Close()
		a, b := register(h, 3, topic("q", "", "a")), register(h, 3, topic("q", "", "b"))
		pinned := register(h, 3, topic("q", "p", "a"))
		all := register(h, 3, topic("", "", "a"))
		for i := range a {
			h.Free(hubTenant, "q", "a")
			require.True(t, woken(a[i]), "releases are not coalesced")
		}
		require.Zero(t, count(b))
		require.Zero(t, count(pinned))
		require.Zero(t, count(all))
		h.Free(hubTenant, "nowhere", "a")

		for i := range pinned {
			h.FreePinned(hubTenant, "q", "p", "a")
			require.True(t, woken(pinned[i]))
		}
		require.Equal(t, 1, count(all), "discovery wakes are coalesced")
		require.Zero(t, count(b))
		h.FreePinned(hubTenant, "q", "other", "a")
		require.Equal(t, 1, count(all))
		h.FreePinned(hubTenant, "", "p", "a")
		require.Equal(t, 1, count(all), "only the partition name is known")
	})
}
