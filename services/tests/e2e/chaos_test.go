package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// stuckAfter is how long a partition may have deliverable messages while consumers are waiting.
	stuckAfter = 5 * time.Second

	// chaosRounds is the number of rounds of faults.
	chaosRounds = 8

	// chaosStride is the minimum number of acknowledged pushes between two faults.
	chaosStride = 2000
)

// TestChaos kills three brokers and restarts their PostgreSQL while producers send single messages
// in a closed loop and consumers ack and nack them. That is the benchmark's W1 load,
// which saturates the machine. Every acknowledged push must reach every group, in order within each
// partition. After the last fault no partition may be stuck and nothing may have leaked.
func TestChaos(t *testing.T) {
	longtest.Skip(t) // crash_test.go and outage_test.go inject each fault alone
	rng, seed := harness.Seeded(t)
	t.Logf("seed %d", seed)
	inst := harness.StartSetup(t, harness.Setup{Brokers: 3, Server: true, Env: []string{"QUEEN_STMT_TIMEOUT_MS=3000", "QUEEN_PUSH_DEADLINE_MS=4000"}})
	before := footprints(t, inst.Broker)
	x := startLoad(t, inst.Broker, queueName(t), rng, loadOptions{
		pushers: 64, readers: 16, pushSize: 1, popStyle: popStyle{lease: 3, wait: 2000, batch: 100, steady: true}, limit: 20 * time.Minute,
	})
	x.advance(chaosStride, progressLimit) // warm up partitions and connections
	t.Logf("%.0f pushes a second before the first fault", 4*chaosStride/x.advance(4*chaosStride, progressLimit).Seconds())
	c := &chaos{t: t, inst: inst, rng: rng, load: x}
	for range chaosRounds {
		c.round()
	}
	inst.DB.Pool.Reset() // the restarts also ended the test's own sessions
	x.advance(chaosStride, progressLimit)
	x.drainPushes()
	x.requireNothingStuck(progressLimit)
	x.verify()
	requireNoLeak(t, inst.Broker, before)
	t.Logf("%d pushes, %d deliveries, %d acks", x.l.pushedCount(), len(x.l.deliveries), len(x.l.acks))
}

// chaos injects the faults of one run.
type chaos struct {
	t    *testing.T
	inst *harness.Installation
	rng  *rand.Rand
	load *load
}

// round kills each broker and restarts PostgreSQL in both modes. The order and the pauses are
// random, so that faults overlap.
func (c *chaos) round() {
	type fault struct {
		name string
		run  func()
	}
	var faults []fault
	restarts := newRestarts(c.inst.Each)
	for i := range c.inst.Each {
		for range 2 {
			delay := c.millis(1200)
			faults = append(faults, fault{fmt.Sprintf("broker %d killed, back after %s", i, delay), func() { restarts.kill(c.t.Context(), i, delay) }})
		}
	}
	for _, mode := range []string{pglocal.ModeFast, pglocal.ModeImmediate} {
		faults = append(faults, fault{"PostgreSQL restarted, " + mode, func() { require.NoError(c.t, c.inst.Server.Restart(c.t.Context(), mode)) }})
	}
	c.rng.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	began := time.Now()
	for _, f := range faults {
		c.load.advance(chaosStride, progressLimit)
		select { // a random moment is what the test needs
		case <-c.t.Context().Done():
		case <-time.After(c.millis(900)):
		}
		c.t.Logf("%6.2fs, %d pushed: %s", time.Since(began).Seconds(), c.load.l.pushedCount(), f.name)
		f.run()
	}
	require.NoError(c.t, restarts.wait())
}

func (c *chaos) millis(below int) time.Duration {
	return time.Duration(c.rng.IntN(below)) * time.Millisecond
}

// restarts brings killed brokers back in the background.
type restarts struct {
	brokers []*harness.Broker
	wg      sync.WaitGroup
	turn    []sync.Mutex // turn[i] is held from the kill of broker i until it is back
	mu      sync.Mutex   // protects err
	err     error
}

func newRestarts(brokers []*harness.Broker) *restarts {
	return &restarts{brokers: brokers, turn: make([]sync.Mutex, len(brokers))}
}

func (r *restarts) kill(ctx context.Context, i int, delay time.Duration) {
	r.turn[i].Lock()
	r.brokers[i].Kill()
	r.wg.Go(func() {
		defer r.turn[i].Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
		if err := r.brokers[i].TryRestart(ctx); err != nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.err = fmt.Errorf("restart broker %d: %w", i, err)
		}
	})
}

func (r *restarts) wait() error {
	r.wg.Wait()
	return r.err
}

// offer identifies deliverable messages of a partition for a group. since changes whenever the
// cursor, the log or the lease changes.
type offer struct{ partition, group, since string }

// offers returns the partitions that have deliverable messages and no live lease.
func (x *load) offers() map[offer]bool {
	x.t.Helper()
	rows, err := x.b.DB.Pool.Query(x.t.Context(), `
		SELECT p.name, g.name, coalesce(c.committed, -1) || ' of ' || p.last_offset || ', leased ' || coalesce(c.lease_acquired_at::text, 'never')
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		CROSS JOIN unnest($2::text[]) AS g(name)
		LEFT JOIN queen.log_consumers c ON c.partition_id = p.id AND c.consumer_group = g.name
		WHERE q.name = $1 AND p.last_offset > coalesce(c.committed, -1) AND coalesce(c.lease_expires_at < clock_timestamp(), TRUE)`,
		x.queue, x.groups)
	require.NoError(x.t, err)
	defer rows.Close()
	out := map[offer]bool{}
	for rows.Next() {
		var o offer
		require.NoError(x.t, rows.Scan(&o.partition, &o.group, &o.since))
		out[o] = true
	}
	require.NoError(x.t, rows.Err())
	return out
}

// requireNothingStuck waits until every group has committed everything. Consumers of every group
// are waiting throughout, so no partition may keep the same deliverable messages for long.
func (x *load) requireNothingStuck(within time.Duration) {
	x.t.Helper()
	first := map[offer]time.Time{}
	harness.Eventually(x.t, within, "every group has committed everything", func() bool {
		now, open := time.Now(), x.offers()
		for o := range first {
			if !open[o] {
				delete(first, o)
			}
		}
		for o := range open {
			if first[o].IsZero() {
				first[o] = now
			}
			require.Less(x.t, now.Sub(first[o]), stuckAfter, "partition %s is stuck for %s at %s", o.partition, o.group, o.since)
		}
		return len(open) == 0 && caughtUp(x.t, x.b, x.queue, x.groups...)
	})
}
