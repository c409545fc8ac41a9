package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// load runs producers and consumers on one queue. They keep retrying through failures of the
// brokers and of PostgreSQL.
type load struct {
	t          *testing.T
	b          *harness.Broker
	l          *ledger
	queue      string
	groups     []string
	partitions []string
	cancel     context.CancelFunc
	enough     context.CancelFunc // stops the producers
	pushers    sync.WaitGroup
	readers    sync.WaitGroup
}

// loadOptions sets the size of a load.
type loadOptions struct {
	pushers, readers int
	pushSize         int // maximum items per push
	popStyle         popStyle
	limit            time.Duration // timeout of the whole load
}

// client returns the HTTP client for one worker.
func (o loadOptions) client(b *harness.Broker) *harness.Client {
	if o.popStyle.steady {
		return b.ForLoad()
	}
	return b.Client
}

const progressLimit = 60 * time.Second

// startLoad starts the clients, with the consumers split between two groups. It sets a retry limit
// so high that no nack leads to a dead letter.
func startLoad(t *testing.T, b *harness.Broker, queue string, rng *rand.Rand, o loadOptions) *load {
	t.Helper()
	b.Configure(t, queue, `{"retryLimit":1000000}`)
	x := &load{t: t, b: b, l: newLedger(), queue: queue, groups: []string{"g0", "g1"}, partitions: partitions(8)}
	var ctx, pushing context.Context
	ctx, x.cancel = context.WithTimeout(t.Context(), o.limit)
	pushing, x.enough = context.WithCancel(ctx)
	t.Cleanup(x.stop)
	for i := range o.pushers {
		w := newWorker(t, o.client(b), x.l, queue, "", rng.Uint64(), true)
		x.pushers.Go(func() {
			for n := 0; pushing.Err() == nil; n++ {
				w.push(ctx, fmt.Sprintf("%d-%d", i, n), x.partitions, 1+w.rng.IntN(o.pushSize))
				if !o.popStyle.steady {
					// Consumers that let leases expire must be able to keep up.
					sleep(pushing, longtest.Pick(50*time.Millisecond, 10*time.Millisecond))
				}
			}
		})
	}
	for i := range o.readers {
		w := newWorker(t, o.client(b), x.l, queue, x.groups[i%len(x.groups)], rng.Uint64(), true)
		w.popStyle = o.popStyle
		w.popStyle.careful = pushing.Done()
		x.readers.Go(func() { w.consume(ctx, x.partitions) })
	}
	return x
}

// stop stops all clients and waits for them.
func (x *load) stop() {
	x.enough()
	x.cancel()
	x.pushers.Wait()
	x.readers.Wait()
}

// advance waits until n more pushes are acknowledged, and returns how long that took.
func (x *load) advance(n int, within time.Duration) time.Duration {
	x.t.Helper()
	began, before := time.Now(), x.l.pushedCount()
	harness.Eventually(x.t, within, fmt.Sprintf("%d more pushes are acknowledged", n), func() bool { return x.l.pushedCount() >= before+n })
	return time.Since(began)
}

// drainPushes stops the producers after their current push.
func (x *load) drainPushes() {
	x.enough()
	x.pushers.Wait()
}

// finish stops the producers, waits until every group has committed everything, and verifies the
// ledger.
func (x *load) finish() {
	x.t.Helper()
	x.drainPushes()
	harness.Eventually(x.t, progressLimit, "every group has committed everything", func() bool { return caughtUp(x.t, x.b, x.queue, x.groups...) })
	x.verify()
}

// verify stops the consumers and checks the delivery guarantees.
func (x *load) verify() {
	x.t.Helper()
	x.stop()
	x.l.verify(x.t, x.l.offsets(x.t, x.b, x.queue), x.groups...)
	require.Empty(x.t, x.b.DLQ(x.t, x.queue, ""))
}

// footprint is the resource use of an idle broker.
type footprint struct{ goroutines, heap float64 }

const (
	// spareGoroutines is how many more goroutines an idle broker may have after a load, for idle
	// client and pool connections and pending timers. A leak of one goroutine per request would far
	// exceed it.
	spareGoroutines = 60
	// heapLimit bounds a broker's heap after a small load.
	heapLimit = 256 << 20
)

func footprints(t *testing.T, b *harness.Broker) []footprint {
	t.Helper()
	out := make([]footprint, len(b.Each))
	for i, one := range b.Each {
		out[i] = footprint{one.Metric(t, "go_goroutines"), one.Metric(t, "go_memstats_heap_inuse_bytes")}
	}
	return out
}

// requireNoLeak requires that idle brokers return to about their resource use before the load, and
// that none of their sessions is stuck.
func requireNoLeak(t *testing.T, b *harness.Broker, before []footprint) {
	t.Helper()
	b.CloseIdle()
	var now []footprint
	harness.Eventually(t, 30*time.Second, "no session is busy", func() bool {
		return harness.Value[int](t, b.DB, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND pid <> pg_backend_pid() AND application_name = 'queen-broker'
			AND (state IN ('active', 'idle in transaction') AND clock_timestamp() - state_change > interval '3 seconds')`) == 0
	})
	deadline := time.Now().Add(30 * time.Second)
	for leaking := true; leaking; time.Sleep(100 * time.Millisecond) {
		now, leaking = footprints(t, b), false
		for i := range now {
			leaking = leaking || now[i].goroutines > before[i].goroutines+spareGoroutines
		}
		require.True(t, time.Now().Before(deadline), "goroutines: %+v, before the load %+v", now, before)
	}
	for i := range now {
		require.Less(t, now[i].heap, float64(heapLimit), "broker %d", i)
	}
	harness.Eventually(t, 30*time.Second, "no session is left behind", func() bool {
		return harness.Value[int](t, b.DB, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND application_name = 'queen-broker'`) <= sessionsOf(len(b.Each))
	})
}

// sessionsOf returns the combined pool size of n test brokers.
func sessionsOf(n int) int { return 12 * n }
