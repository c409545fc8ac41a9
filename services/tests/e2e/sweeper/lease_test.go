package sweeper_test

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

// A fire that arrives after its lease has ended, and after another sweeper has fired the timers,
// has no effect.
func TestLateFireIsStale(t *testing.T) {
	t.Parallel()
	c := own(t)
	late, _, held := c.holdFire(t, shortLease)
	claims := harness.Value[int](t, c.DB, `SELECT count(claim_token) FROM queen.log_timers`) // their lease may be over already
	require.Positive(t, claims)
	harness.StartSweeper(t, c.DB, shortLease)
	c.fired(t)
	held.Release()
	harness.Eventually(t, timeout, "the late fire is counted as stale", func() bool {
		return metricOf(t, late, `queen_timers_fired_total{result="stale"}`) == float64(claims)
	})
	require.Zero(t, metricOf(t, late, `queen_timers_fired_total{result="fired"}`))
	c.requireOnce(t)
}

// A sweeper stalls for longer than its lease and resumes before any other takes over. Its fire is
// stale, and it claims the timers again.
func TestLateFireWithoutARivalClaimsAgain(t *testing.T) {
	t.Parallel()
	c := own(t)
	_, _, held := c.holdFire(t, shortLease)
	harness.Eventually(t, timeout, "the lease ends", func() bool { return c.claimed(t) == 0 })
	held.Release()
	c.requireOnce(t)
}

const (
	pauseTestTime     = 2 * time.Second
	longPauseTestTime = 3 * time.Minute
	rivals            = 3
)

// TestSweepersStealLapsedLeases pauses sweepers at random for longer than their leases, while
// timers are scheduled, rescheduled and cancelled.
func TestSweepersStealLapsedLeases(t *testing.T) {
	t.Parallel()
	c := own(t)
	var all []*harness.Sweeper
	for range rivals {
		all = append(all, harness.StartSweeper(t, c.DB, "QUEEN_SWEEPER_LEASE_MS=200", "QUEEN_SWEEPER_CLAIM_BATCH=20",
			"QUEEN_SWEEPER_MAX_FIRE_BYTES=300", "QUEEN_SWEEPER_MAX_SLEEP_MS=100"))
	}
	ctx, stop := context.WithTimeout(t.Context(), longtest.Pick(pauseTestTime, longPauseTestTime))
	defer stop()
	rng, _ := harness.Seeded(t)
	var wg sync.WaitGroup
	feeders := [2]*feeder{}
	for i := range feeders {
		f := &feeder{fixture: c, prefix: fmt.Sprintf("f%d-", i), rng: rand.New(rand.NewPCG(rng.Uint64(), 2)), latest: map[string]promise{}}
		feeders[i] = f
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := f.feed(context.WithoutCancel(ctx)); err != nil {
					t.Error(err)
					return
				}
				pass(ctx, longtest.Pick(30, 0))
			}
		})
	}
	pauses := 0
	for ctx.Err() == nil {
		victim := all[rng.IntN(len(all))]
		victim.Pause(t)
		pass(ctx, 100+rng.IntN(300)) // a random moment is what the test needs
		victim.Resume(t)
		pass(ctx, rng.IntN(60))
		pauses++
	}
	wg.Wait()
	for _, f := range feeders {
		c.promises = append(c.promises, f.delivered...)
		for _, p := range f.latest {
			c.promises = append(c.promises, p)
		}
	}
	stale := 0.0
	for _, s := range all {
		stale += metricOf(t, s, `queen_timers_fired_total{result="stale"}`)
	}
	t.Logf("%d pauses, %d timers, %.0f stale", pauses, len(c.promises), stale)
	c.requireOnce(t)
}

// pass sleeps for millis milliseconds or until ctx ends.
func pass(ctx context.Context, millis int) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Duration(millis) * time.Millisecond):
	}
}

// feeder schedules timers, and reschedules or cancels some of them.
type feeder struct {
	*fixture
	prefix    string
	rng       *rand.Rand
	latest    map[string]promise // the latest schedule of each key
	delivered []promise
}

// feed sends one request and updates the expected deliveries from the response.
func (f *feeder) feed(ctx context.Context) error {
	var ops []object
	for i := range 8 {
		key := fmt.Sprintf("%s%d", f.prefix, f.rng.IntN(400)*8+i)
		op := schedule(f.queue, key, fmt.Sprintf("part-%d", f.rng.IntN(5)), f.rng.IntN(200)-50)
		if f.rng.IntN(10) == 0 {
			op = object{"op": "cancel", "queue": f.queue, "timerKey": key}
		}
		ops = append(ops, op)
	}
	a, err := f.operate(ctx, ops...)
	if err != nil {
		return err
	}
	var response struct {
		Results []struct{ Status, MessageID string } `json:"results"`
	}
	if err := decode(a, &response); err != nil {
		return err
	}
	for i, r := range response.Results {
		key := ops[i]["timerKey"].(string)
		last, known := f.latest[key]
		switch r.Status {
		case "scheduled": // so the key's previous timer, if any, was delivered
			if known {
				f.delivered = append(f.delivered, last)
			}
			f.latest[key] = promise{id: r.MessageID, partition: ops[i]["partition"].(string)}
		case "rescheduled":
			f.latest[key] = promise{id: r.MessageID, partition: ops[i]["partition"].(string)}
		case "cancelled":
			delete(f.latest, key)
		case "absent", "too_late":
		default:
			return fmt.Errorf("%v returned %+v", ops[i], r)
		}
	}
	return nil
}
