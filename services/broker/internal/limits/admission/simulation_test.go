package admission

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/queenmq/queen/pkg/logtest"
	"github.com/queenmq/queen/pkg/longtest"
)

// database simulates PostgreSQL's group commit. Transactions compute on a fixed number of cores,
// and a WAL flush completes all that were waiting when it began.
type database struct {
	cores   chan struct{}
	compute time.Duration
	flush   func() time.Duration // nil if commits do not wait for a flush

	mu      sync.Mutex
	waiting int
	next    chan struct{} // closed when the next flush completes
	busy    bool
}

func newDatabase(cores int, compute time.Duration, flush func() time.Duration) *database {
	return &database{cores: make(chan struct{}, cores), compute: compute, flush: flush, next: make(chan struct{})}
}

func constant(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func (d *database) transaction() {
	d.cores <- struct{}{}
	time.Sleep(d.compute)
	<-d.cores
	if d.flush == nil {
		return
	}
	d.mu.Lock()
	own := d.next
	d.waiting++
	if !d.busy {
		d.busy = true
		go d.flushAll()
	}
	d.mu.Unlock()
	<-own
}

func (d *database) flushAll() {
	for {
		d.mu.Lock()
		if d.busy = d.waiting > 0; !d.busy {
			d.mu.Unlock()
			return
		}
		d.waiting = 0
		batch := d.next
		d.next = make(chan struct{})
		d.mu.Unlock()
		time.Sleep(d.flush())
		close(batch)
	}
}

// run holds the results of a simulation.
type run struct {
	served   [classes]int
	rejected int
	slowest  time.Duration // longest wait for a slot
	budgets  []int         // after each tick
}

// changes returns how often the budget changed after the given tick.
func (r *run) changes(since int) (n int) {
	for i := since + 1; i < len(r.budgets); i++ {
		if r.budgets[i] != r.budgets[i-1] {
			n++
		}
	}
	return n
}

// simulate runs the given number of closed-loop clients per class for a number of ticks.
func simulate(t *testing.T, g *Gate, db *database, clients [classes]int, ticks int) *run {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(ticks)*g.cfg.Tick+time.Millisecond)
	defer cancel()
	r := &run{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for c, n := range clients {
		for range n {
			wg.Go(func() {
				for ctx.Err() == nil {
					began := time.Now()
					release, err := g.Acquire(ctx, Class(c))
					waited := time.Since(began)
					if err == nil {
						db.transaction()
						g.Commit()
						release()
					}
					mu.Lock()
					r.slowest = max(r.slowest, waited)
					switch {
					case err == nil:
						r.served[c]++
					case ctx.Err() == nil:
						r.rejected++
					}
					mu.Unlock()
				}
			})
		}
	}
	wg.Go(func() { _ = g.Run(ctx) })
	for range ticks {
		time.Sleep(g.cfg.Tick)
		synctest.Wait()
		g.mu.Lock()
		r.budgets = append(r.budgets, g.controller.budget)
		g.mu.Unlock()
	}
	wg.Wait()
	return r
}

func newGate(t *testing.T, cfg Config, meter metric.Meter) *Gate {
	t.Helper()
	g, err := New(cfg, meter)
	require.NoError(t, err)
	return g
}

var allClasses = [classes]int{Push: 20, Pop: 20, Ack: 20, Maint: 5}

func requireNoStarvation(t *testing.T, r *run) {
	t.Helper()
	total := 0
	for _, n := range r.served {
		total += n
	}
	for c, share := range SharesDefault().normalize() {
		require.Greater(t, float64(r.served[c]), share*float64(total)/2, "%s of %v", Class(c), r.served)
	}
	require.Zero(t, r.rejected)
	require.Less(t, r.slowest, 5*time.Second)
}

func TestFastDatabaseWithoutFlushesGetsAPinnedBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 16, Tick: 100 * time.Millisecond}, noop.Meter{})
		r := simulate(t, g, newDatabase(1000, 400*time.Microsecond, nil), allClasses, 8)
		require.True(t, g.controller.pinned)
		require.Equal(t, 16, r.budgets[3])
		require.Zero(t, r.changes(3))
		requireNoStarvation(t, r)
	})
}

// A request that finds nothing to do releases its slot immediately. That must not be mistaken for a
// fast commit.
func TestSlotsThatCommitNothingDoNotPinTheBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 32}, noop.Meter{})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if release, err := g.Acquire(ctx, Pop); err == nil {
						release()
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		simulate(t, g, newDatabase(1000, time.Millisecond, constant(4*time.Millisecond)), [classes]int{Push: 10}, 10)
		cancel()
		wg.Wait()
		require.False(t, g.controller.pinned)
	})
}

// One flush completes any number of transactions, so the highest concurrency is the best.
func TestSlowFlushesLetTheBudgetGrow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 48, Tick: 100 * time.Millisecond}, noop.Meter{})
		r := simulate(t, g, newDatabase(1000, 300*time.Microsecond, constant(8*time.Millisecond)), allClasses, 40)
		require.Equal(t, 48, r.budgets[19])
		require.Zero(t, r.changes(19), r.budgets)
		require.InDelta(t, 8, float64(g.controller.smoothed)/float64(time.Millisecond), 1)
		requireNoStarvation(t, r)
	})
}

// A few transactions saturate two cores, and more would only queue inside the database.
func TestSaturatedDatabaseKeepsTheFloor(t *testing.T) {
	t.Parallel()
	for _, compute := range []time.Duration{time.Millisecond, 5 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(t, Config{Slots: 32, Init: 32, Tick: 100 * time.Millisecond}, noop.Meter{})
			r := simulate(t, g, newDatabase(2, compute, constant(300*time.Microsecond)), allClasses, 40)
			require.Equal(t, 21, r.budgets[19], r.budgets)
			require.Zero(t, r.changes(19), r.budgets)
			requireNoStarvation(t, r)
		})
	}
}

func TestSmallestPoolsServeAllClasses(t *testing.T) {
	t.Parallel()
	for _, slots := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(t, Config{Slots: slots, Tick: 100 * time.Millisecond}, noop.Meter{})
			r := simulate(t, g, newDatabase(2, 2*time.Millisecond, constant(3*time.Millisecond)), allClasses, 60)
			require.Equal(t, slots, r.budgets[0])
			require.Zero(t, r.changes(0))
			requireNoStarvation(t, r)
		})
	}
}

func TestAStallOfTheDiskDoesNotMoveTheBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 32, Tick: 100 * time.Millisecond}, noop.Meter{})
		began := time.Now()
		flush := func() time.Duration {
			if since := time.Since(began); since > 1600*time.Millisecond && since < 1800*time.Millisecond {
				return 600 * time.Millisecond
			}
			return 10 * time.Millisecond
		}
		r := simulate(t, g, newDatabase(1000, 300*time.Microsecond, flush), allClasses, 40)
		require.Equal(t, 32, r.budgets[14])
		require.Zero(t, r.changes(14), r.budgets)
	})
}

func TestATransactionStuckBehindALockIsNotTakenForSaturation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 32, Init: 32, Tick: 100 * time.Millisecond}, noop.Meter{})
		stuck, err := g.Acquire(t.Context(), Push)
		require.NoError(t, err)
		background, err := g.Acquire(t.Context(), Maint)
		require.NoError(t, err)
		r := simulate(t, g, newDatabase(1000, 300*time.Microsecond, constant(4*time.Millisecond)), allClasses, 20)
		stuck()
		background()
		require.Equal(t, 32, r.budgets[0])
		require.Zero(t, r.changes(0), r.budgets)
	})
}

// Ten concurrent transactions saturate the two cores, so a raised cap is reverted.
func TestCapOfASingleClassFollowsThroughput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log, lines := logtest.NewRecorder()
		g := newGate(t, Config{Slots: 32, Min: 10, Init: 10, Trace: log}, noop.Meter{})
		simulate(t, g, newDatabase(2, 2500*time.Microsecond, constant(4*time.Millisecond)), [classes]int{Push: 60}, longtest.Pick(15, 60))
		require.InDelta(t, 10, g.controller.classes[Push].cap, 1)
		require.Contains(t, lines.String(), `msg=admission decision=raise lane=push from=10 to=11`)
		require.Contains(t, lines.String(), `msg=admission decision=revert lane=push`)
		require.Equal(t, strings.Count(lines.String(), "\n"), strings.Count(lines.String(), "decision="))
	})
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t, Config{Slots: 16, Min: 8, Init: 8}, noop.Meter{})
		simulate(t, g, newDatabase(1000, time.Millisecond, constant(5*time.Millisecond)), [classes]int{Push: 24}, longtest.Pick(30, 50))
		require.Equal(t, 16, g.controller.classes[Push].cap)
		require.Equal(t, g.cfg.Init, g.controller.classes[Ack].cap)
	})
}

func TestPopCapFollowsTheAgeOfReadyPartitions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		g := newGate(t, Config{Slots: 32, Min: 10, Init: 10, PopAge: func() (time.Duration, int) {
			asked++
			return time.Second, 100 // the age does not improve with a higher cap
		}}, noop.Meter{})
		simulate(t, g, newDatabase(1000, time.Millisecond, constant(20*time.Millisecond)), [classes]int{Pop: 60}, 20)
		require.Positive(t, asked)
		require.Less(t, asked, 20, "PopAge is called only when its result is needed")
		require.InDelta(t, 10, g.controller.classes[Pop].cap, 1)
	})
}

func TestStateIsShownAsMetrics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reader := sdk.NewManualReader()
		g := newGate(t, Config{Slots: 2, MaxWaiting: 1}, sdk.NewMeterProvider(sdk.WithReader(reader)).Meter("test"))
		simulate(t, g, newDatabase(1000, time.Millisecond, constant(9*time.Millisecond)), [classes]int{Push: 1}, 1)
		for range 2 {
			_, err := g.Acquire(t.Context(), Ack)
			require.NoError(t, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = g.Acquire(ctx, Push) }()
		synctest.Wait()
		_, err := g.Enter(t.Context(), Push)
		require.ErrorIs(t, err, ErrOverloaded)
		_, err = g.Enter(t.Context(), Maint)
		require.NoError(t, err)

		var rm metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &rm))
		got := make(map[string]float64)
		for _, m := range rm.ScopeMetrics[0].Metrics {
			switch data := m.Data.(type) {
			case metricdata.Gauge[float64]:
				for _, p := range data.DataPoints {
					got[strings.TrimSpace(m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder()))] = p.Value
				}
			case metricdata.Sum[int64]:
				for _, p := range data.DataPoints {
					got[m.Name+" "+p.Attributes.Encoded(attribute.DefaultEncoder())] = float64(p.Value)
				}
			}
		}
		for name, want := range map[string]float64{
			"queen.admission.budget": 2, "queen.admission.inflight lane=ack": 2, "queen.admission.inflight lane=push": 0,
			"queen.admission.inflight lane=pop": 0, "queen.admission.inflight lane=maint": 0, "queen.admission.waiting lane=push": 1,
			"queen.admission.waiting lane=ack": 0, "queen.admission.entered lane=maint": 1, "queen.admission.refused lane=push": 1,
		} {
			require.Equal(t, want, got[name], name)
		}
		require.InDelta(t, 100, got["queen.admission.trains_per_s"], 10)
		require.InDelta(t, 1, got["queen.admission.txn_per_train"], 0.01)
		require.InDelta(t, 10, got["queen.admission.cycle_ms"], 0.5)
	})
}
