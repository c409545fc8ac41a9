package deliver_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

type result struct {
	popped *deliver.Result
	err    error
	took   time.Duration
}

// start runs a pop in the background until it has finished or is idle.
func (b *fixture) start(ctx context.Context, req deliver.Request) <-chan result {
	out := make(chan result, 1)
	begin := time.Now()
	go func() {
		popped, err := b.svc.Pop(ctx, req)
		out <- result{popped, err, time.Since(begin)}
	}()
	synctest.Wait()
	return out
}

func TestEmptyLongPollTakesItsTimeout(t *testing.T) {
	t.Parallel()
	for timeout, want := range map[time.Duration]time.Duration{
		0:                       0,
		1500 * time.Millisecond: 1500 * time.Millisecond,
		30 * time.Second:        29750 * time.Millisecond,
	} {
		t.Run(timeout.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				q := query(true, timeout)
				for _, req := range []deliver.Request{wildcard(q), specific(q), {Tenant: tenant, Route: deliver.Discover, Query: q}} {
					a := <-b.start(t.Context(), req)
					require.NoError(t, a.err)
					require.Nil(t, a.popped)
					require.Equal(t, want, a.took, req.Route)
				}
			})
		})
	}
}

func TestReChecksBackOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		<-b.start(t.Context(), specific(query(true, 5*time.Second)))
		require.Equal(t, 1, b.store.count("specific"), "the first attempt is a claim; the probe says that no other is worth it")
		var gaps []int64
		calls := b.store.allCalls()
		for i := 1; i < len(calls); i++ {
			gaps = append(gaps, calls[i].at.Sub(calls[i-1].at).Milliseconds())
		}
		require.Equal(t, []int64{100, 100, 100, 800, 1000, 1000, 1000}, gaps)
	})
}

func TestAWakeIsServedAtOnce(t *testing.T) {
	t.Parallel()
	for name, req := range map[string]deliver.Request{
		"wildcard": wildcard(query(true, 10*time.Second)),
		"specific": {Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: query(true, 10*time.Second)},
		"discover": {Tenant: tenant, Route: deliver.Discover, Query: query(true, 10*time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				out := b.start(t.Context(), req)
				time.Sleep(4 * time.Second)
				b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
				b.list.Mark(tenant, "q", "p", 1)
				a := <-out
				require.NoError(t, a.err)
				require.Len(t, a.popped.Messages(), 1)
				require.Equal(t, 4*time.Second, a.took)
				b.svc.Close()
			})
		})
	}
}

func TestMessagesThatOnlyTimeMakesVisibleAreFound(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
		b.store.due = time.Now().Add(2500 * time.Millisecond)
		a := <-b.start(t.Context(), specific(query(true, 10*time.Second)))
		require.NotNil(t, a.popped)
		require.LessOrEqual(t, a.took, 3500*time.Millisecond)
	})
}

func TestAReCheckProbesInsteadOfClaiming(t *testing.T) {
	t.Parallel()
	for name, req := range map[string]deliver.Request{
		"specific": {Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: query(true, time.Second)},
		"discover": {Tenant: tenant, Route: deliver.Discover, Query: query(true, time.Second)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := setup(t, config.Flow{})
				<-b.start(t.Context(), req)
				require.Positive(t, b.store.count("pending"))
				require.Equal(t, 1, b.store.count(name))
			})
		})
	}
}

func TestALeavingClientEndsItsPopAndHoldsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		ctx, cancel := context.WithCancel(t.Context())
		out := b.start(ctx, wildcard(query(true, 10*time.Second)))
		for range 2 { // parked pops hold no slot
			release, err := b.gate.Acquire(t.Context(), limits.ClassPop)
			require.NoError(t, err)
			defer release()
		}
		cancel()
		a := <-out
		require.ErrorIs(t, a.err, context.Canceled)
		require.Zero(t, a.took)
		require.Equal(t, 1, b.store.count("wildcard"))
	})
}

func TestAnEmptyWakeUpResetsTheBackOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		out := b.start(t.Context(), specific(query(true, 10*time.Second)))
		time.Sleep(5500 * time.Millisecond)
		before := b.store.total()
		b.hub.Wake(tenant, "q", "p")
		time.Sleep(350 * time.Millisecond)
		require.Equal(t, before+4, b.store.total(), "at once, then every 100 ms")
		b.svc.Close()
		<-out
	})
}

func TestCloseEndsParkedPopsEmpty(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		out := b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		time.Sleep(time.Second)
		b.svc.Close()
		a := <-out
		require.NoError(t, a.err)
		require.Nil(t, a.popped)
		require.Equal(t, time.Second, a.took)

		a = <-b.start(t.Context(), wildcard(query(true, 10*time.Second)))
		require.Zero(t, a.took, "later ones do not park")
	})
}

func TestWakeOfALeavingClientServesAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		ctx, cancel := context.WithCancel(t.Context())
		first := b.start(ctx, specific(query(true, 20*time.Second)))
		second := b.start(t.Context(), specific(query(true, 20*time.Second)))
		time.Sleep(5 * time.Second)
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
		cancel()
		b.hub.Wake(tenant, "q", "p")
		a := <-first
		require.ErrorIs(t, a.err, context.Canceled)
		a = <-second
		require.NotNil(t, a.popped)
		require.Equal(t, 5*time.Second, a.took)
		b.svc.Close()
	})
}

func TestManyParkedPopsShareTheirReChecks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pops = 200
		b := setup(t, config.Flow{})
		b.store.hidden = true // leased or delayed: the probe alone cannot help
		outs := make([]<-chan result, 0, pops)
		for range pops {
			outs = append(outs, b.start(t.Context(), specific(query(true, 15*time.Second))))
			time.Sleep(5 * time.Millisecond)
		}
		b.store.forgetCalls()
		time.Sleep(10 * time.Second)
		looks := b.store.count("specific")
		require.Less(t, looks, 60, "of %d parked pops in ten seconds", pops)
		require.Greater(t, looks, 7)
		for _, out := range outs {
			require.NoError(t, (<-out).err)
		}
	})
}

func TestOverload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{MaxParked: 1})
		parked := b.start(t.Context(), specific(query(true, 15*time.Second)))
		a := <-b.start(t.Context(), specific(query(true, 15*time.Second)))
		require.ErrorIs(t, a.err, deliver.ErrOverloaded)

		releases := make([]func(), 0, 2)
		for range 2 {
			release, err := b.gate.Acquire(t.Context(), limits.ClassPop)
			require.NoError(t, err)
			releases = append(releases, release)
		}
		a = <-b.start(t.Context(), specific(query(false, 0)))
		require.ErrorIs(t, a.err, deliver.ErrOverloaded)
		require.Equal(t, limits.MaxWaitDefault, a.took)
		require.Equal(t, 1, b.store.count("specific"))

		// The parked one only misses re-checks.
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
		for _, release := range releases {
			release()
		}
		a = <-parked
		require.NoError(t, a.err)
		require.NotNil(t, a.popped)
	})
}

func TestMinPopWaitHoldsTheClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.minWait = 300
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1", "2")}, []store.Popped{b.claimOf(t, "p", 0, "3", "4")},
			[]store.Popped{b.claimOf(t, "p", 0, "5")}, []store.Popped{b.claimOf(t, "p", 0, "6", "7")})
		q := query(true, 10*time.Second)
		q.Batch = 2
		for i, want := range []time.Duration{
			0, // a full batch is there
			0,
			300 * time.Millisecond, // one message short
			0,
		} {
			synctest.Wait() // the ring exists after the first pop
			b.list.Mark(tenant, "q", fmt.Sprint("full", i), 1)
			a := <-b.start(t.Context(), wildcard(q))
			require.NotNil(t, a.popped)
			require.Equal(t, want, a.took)
		}
		require.Equal(t, 1, b.store.settings, "the setting is remembered")

		// There is no lingering for a batch of 1, without wait, or on other routes.
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")}, []store.Popped{b.claimOf(t, "p", 0, "1")}, []store.Popped{b.claimOf(t, "p", 0, "1")})
		one := q
		one.Batch = 1
		now := q
		now.Wait = false
		for i, req := range []deliver.Request{
			wildcard(one), wildcard(now), {Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: q},
		} {
			b.list.Mark(tenant, "q", fmt.Sprint("other", i), 1)
			a := <-b.start(t.Context(), req)
			require.NotNil(t, a.popped)
			require.Zero(t, a.took)
		}
	})
}

func TestMinPopWaitEndsWhenTheBatchIsFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.minWait = 10_000
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
		out := b.start(t.Context(), wildcard(wire.PopQuery{Batch: 2, Wait: true, Timeout: 30 * time.Second, Group: "g"}))
		time.Sleep(900 * time.Millisecond)
		synctest.Wait()
		require.Zero(t, b.store.count("wildcard"), "an under-full batch is not claimed")
		full := []store.Popped{b.claimOf(t, "p", 0, "1", "2")}
		b.store.mu.Lock()
		b.store.claims[0] = full
		b.store.mu.Unlock()
		a := <-out
		require.NotNil(t, a.popped)
		require.Equal(t, time.Second, a.took)
	})
}

func TestMinPopWaitEndsAtTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.minWait = 60_000
		b.store.add([]store.Popped{b.claimOf(t, "p", 0, "1")})
		a := <-b.start(t.Context(), wildcard(wire.PopQuery{Batch: 10, Wait: true, Timeout: 2 * time.Second, Group: "g"}))
		require.NotNil(t, a.popped)
		require.Equal(t, 2*time.Second, a.took)
	})
}

func TestMinPopWaitDoesNotDelayTheFirstContactOfAGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		b.store.minWait = 60_000
		out := b.start(t.Context(), wildcard(query(true, time.Second)))
		require.Equal(t, 1, b.store.count("wildcard"), "it registers although nothing is pending")
		<-out
	})
}

func TestNowMeansTheDatabaseTimeOfTheFirstAttempt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, config.Flow{})
		req := deliver.Request{Tenant: tenant, Route: deliver.Specific, Queue: "q", Partition: "p", Query: query(true, 5*time.Second)}
		req.Query.SubFrom, b.store.hidden = "now", true
		first := time.Now().Add(-time.Hour).UTC().Format(time.RFC3339Nano)
		require.NoError(t, (<-b.start(t.Context(), req)).err)
		synctest.Wait()
		var starts []string
		for _, c := range b.store.callsOf("specific") {
			starts = append(starts, c.args.SubFrom)
		}
		require.Equal(t, []string{"now", first, first}, starts[:3])
	})
}
