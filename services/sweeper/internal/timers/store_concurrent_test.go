package timers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const claimAll = `SELECT count(*) FROM queen.log_timers_claim_v2(ARRAY(SELECT g::smallint FROM generate_series(0, 63) AS g), NULL, 60000, 1000)`

// A claim skips timers that another claim or a request has locked.
func TestTimersClaimSkipsLockedRows(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for i := range 30 {
		b.timers(schedule(fmt.Sprintf("k%02d", i), -1000, fmt.Sprintf(`,"partition":"p%d"`, i)))
	}
	b.Inside(`SELECT queen.log_timers_apply_v1('[{"op":"cancel","queue":"q","timerKey":"k07"},`+schedule("k08", 0)+`]', '00000000-0000-0000-0000-000000000001')`, func() {
		first := b.claim(10)
		require.Len(t, first, 10)
		b.Exec(`UPDATE queen.log_timers SET claim_token = NULL, claimed_until = NULL` + ` WHERE timer_key NOT IN ('k07', 'k08')`)
		all := timerKeys(b.claim(1000))
		require.Len(t, all, 28)
		require.NotContains(t, all, "k07")
		require.NotContains(t, all, "k08")
	})
	b.lapse()
	b.Inside(claimAll, func() { require.Empty(t, b.claim(1000), "all of it is in other hands") })
}

// Concurrent claims take disjoint sets of timers, earliest first.
func TestTimersConcurrentClaimsAreDisjoint(t *testing.T) {
	t.Parallel()
	for _, perTenant := range []int{0, 7} {
		b := setup(t)
		b.backlog(3000)
		b.spread(500)
		claim := fmt.Sprintf(`CREATE TABLE queen.claim_%%d AS SELECT r_timer_key AS key FROM queen.log_timers_claim_v2(
			ARRAY(SELECT g::smallint FROM generate_series(0, 63) AS g), NULL, 60000, 200, NULLIF(%d, 0))`, perTenant)
		b.Inside(fmt.Sprintf(claim, 0), func() {
			b.Inside(fmt.Sprintf(claim, 1), func() {
				b.Inside(fmt.Sprintf(claim, 2), func() {
					b.Inside(fmt.Sprintf(claim, 3), func() {})
				})
			})
		})
		sizes := make([]int64, 4)
		for i := range sizes {
			sizes[i] = b.Count(fmt.Sprintf(`SELECT count(*) FROM queen.claim_%d`, i))
			require.Positive(t, sizes[i], "claim %d", i)
		}
		require.EqualValues(t, 200, sizes[1])
		require.Equal(t, b.Count(`SELECT count(DISTINCT key) FROM (TABLE queen.claim_0 UNION ALL TABLE queen.claim_1 UNION ALL TABLE queen.claim_2 UNION ALL TABLE queen.claim_3) AS c`),
			sizes[0]+sizes[1]+sizes[2]+sizes[3], "no timer twice")
	}
}

// applyBehind runs an operation that has to wait for the transaction of a statement, and returns its status.
func (b *bench) applyBehind(statement, op string) any {
	b.T.Helper()
	var results []map[string]any
	var group errgroup.Group
	b.WhileRunning(statement, func() {
		group.Go(func() (err error) {
			results, err = b.applyTimers(op)
			return err
		})
	})
	require.NoError(b.T, group.Wait())
	return results[0]["status"]
}

// A cancel that meets a claim in progress is too late, and a schedule makes a new timer.
func TestTimersCancelMeetsClaim(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for op, status := range map[string]string{cancel("k"): "too_late", schedule("k", 5000): "scheduled"} {
		b.Exec(`DELETE FROM queen.log_timers`)
		b.timers(schedule("k", -1000))
		require.Equal(t, status, b.applyBehind(claimAll, op), op)
		require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_timers WHERE claim_token IS NOT NULL`))
	}
}

// A cancel that is too late must not lock the row, because firing would then skip it.
func TestTimersTooLateHoldsNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("k", -1000))
	segs := bundled(b.claim(1))
	b.Inside(fmt.Sprintf(`SELECT queen.log_timers_apply_v1('[%s]', '%s')`, cancel("k"), store.DefaultTenant()), func() {
		require.True(t, b.fire(segs...)[0].Fired)
	})
}

// Firing does not wait for a timer that a request has locked; the segment is stale instead. A
// request that meets a firing in progress finds the timer delivered.
func TestTimersRescheduleMeetsFire(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("k", -1000), schedule("l", -1000, `,"partition":"p"`))
	segs := bundled(b.claim(10))
	b.Inside(`SELECT FROM queen.log_timers WHERE timer_key = 'k' FOR UPDATE`, func() {
		results := b.fire(segs...)
		require.Equal(t, []bool{false, true}, []bool{results[0].Fired, results[1].Fired})
	})
	require.Equal(t, []string{"l"}, b.delivered())

	// fireNew claims a new timer k, and returns the statement that fires it.
	fireNew := func() string {
		b.Exec(`DELETE FROM queen.log_timers`)
		b.timers(schedule("k", -1000))
		return fmt.Sprintf(`SELECT queen.log_timers_fire_v1(ARRAY['%s'::uuid], ARRAY['q'], ARRAY['Default'], ARRAY[1], ARRAY['0123456789abcdef'::bytea],
			ARRAY['k;'::bytea], ARRAY['k'], ARRAY[1], ARRAY['%s'::uuid])`, store.DefaultTenant(), b.claim(1)[0].Token)
	}
	require.Equal(t, "scheduled", b.applyBehind(fireNew(), schedule("k", 60_000)))
	// A cancel reads the committed row, which is still claimed.
	b.Inside(fireNew(), func() { require.Equal(t, "too_late", b.timers(cancel("k"))[0]["status"]) })
	require.Equal(t, "absent", b.timers(cancel("k"))[0]["status"])
}

// Failing and dead-lettering wait for a locked row and then check its new version.
func TestTimersFailWaits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("k", -1000))
	claimed := b.claim(1)
	done := make(chan Failed, 1)
	var group errgroup.Group
	b.WhileRunning(`UPDATE queen.log_timers SET claim_token = gen_random_uuid()`, func() {
		group.Go(func() error {
			out, err := b.calls.TimersFail(t.Context(), heldOf(claimed), TimerFailure{MaxAttempts: 1})
			done <- out
			return err
		})
	})
	require.NoError(t, group.Wait())
	require.Zero(t, (<-done).Failed)
	require.Zero(t, b.Count(`SELECT attempts FROM queen.log_timers`))
}

// Sweepers share a backlog and take over each other's expired leases, while requests reschedule and
// cancel timers and pushes write to the same partitions. Every timer that is not cancelled is
// delivered exactly once.
func TestTimersAreDeliveredOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	const partitions = 7
	timers := longtest.Pick(150, 600)
	name := func(i int) string { return fmt.Sprintf("k%03d", i) }
	for i := 0; i < timers; i += 50 {
		var ops []string
		for k := i; k < i+50; k++ {
			ops = append(ops, schedule(name(k), -1000, fmt.Sprintf(`,"partition":"p%d"`, k%partitions)))
		}
		b.timers(ops...)
	}
	var expected, delivered atomic.Int64
	var settled atomic.Bool // set when all requests are done
	expected.Store(int64(timers))
	going := func() bool { return ctx.Err() == nil && (!settled.Load() || delivered.Load() != expected.Load()) }
	var group errgroup.Group
	for s := range 4 {
		group.Go(func() error {
			for going() {
				n, err := b.sweepOnce(ctx, 16*s)
				if err != nil {
					return err
				}
				delivered.Add(n)
			}
			return ctx.Err()
		})
	}
	group.Go(func() error {
		defer settled.Store(true)
		for _, i := range rand.Perm(timers) {
			op := schedule(name(i), -500, fmt.Sprintf(`,"partition":"p%d"`, rand.IntN(partitions)))
			if rand.IntN(3) == 0 {
				op = cancel(name(i))
			}
			all, err := b.applyTimers(op)
			if err != nil {
				return err
			}
			switch all[0]["status"] {
			case "cancelled":
				expected.Add(-1)
			case "scheduled": // the timer was already delivered, so this is a new one
				expected.Add(1)
			}
		}
		return nil
	})
	group.Go(func() error {
		for going() {
			if _, err := b.PushRepeating(ctx, sqltest.Fresh("q", fmt.Sprintf("p%d", rand.IntN(partitions)), 2), sqltest.Fresh("q", "p0", 1)); err != nil {
				return err
			}
		}
		return nil
	})
	require.NoError(t, group.Wait())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_timers`))
	const ofTimers = `substring(blob, 1, 1) IN ('k', '\xf4')` // the second begins the key of a timer that has moved
	require.Equal(t, expected.Load(), b.Count(`SELECT sum(end_offset - base_offset + 1) FROM queen.log_segments WHERE `+ofTimers))
	require.Equal(t, expected.Load(), b.Count(`SELECT sum(regexp_count(convert_from(blob, 'UTF8'), ';')) FROM queen.log_segments WHERE `+ofTimers), "frames and what they say")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions p
		WHERE last_offset <> (SELECT COALESCE(max(end_offset), -1) FROM queen.log_segments s WHERE s.partition_id = p.id)`))
}

// sweepOnce claims some timers, often with too short a lease, and fires or releases them. It
// returns how many were delivered.
func (b *bench) sweepOnce(ctx context.Context, first int) (fired int64, err error) {
	lease := []time.Duration{time.Millisecond, time.Minute}[rand.IntN(2)]
	claimed, err := b.calls.TimersClaim(ctx, TimerClaim{Shards: sharding.From(first), Lease: lease, Rows: 1 + rand.IntN(60), PerTenant: rand.IntN(12)})
	if err != nil {
		return 0, err
	}
	if rand.IntN(6) == 0 {
		_, err := b.calls.TimersFail(ctx, heldOf(claimed), TimerFailure{MaxAttempts: 1000})
		return 0, err
	}
	segs := bundled(claimed)
	results, err := b.calls.TimersFire(ctx, segs)
	var stale []ClaimedTimer
	for i, v := range results {
		if v.Fired {
			fired += int64(len(segs[i].Keys))
			continue
		}
		for k, key := range segs[i].Keys {
			stale = append(stale, ClaimedTimer{TimerKey: TimerKey{Tenant: segs[i].Tenant, Queue: segs[i].Queue, Key: key}, Token: segs[i].Tokens[k]})
		}
	}
	if err == nil && len(stale) > 0 {
		_, err = b.calls.TimersFail(ctx, heldOf(stale), TimerFailure{Transient: true, MaxAttempts: 1000})
	}
	return fired, err
}

// Requests in opposite orders never deadlock, with each other or with sweepers.
func TestTimersInOppositeOrdersDoNotDeadlock(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var group errgroup.Group
	for range 5 {
		group.Go(func() error {
			for range longtest.Pick(12, 40) {
				var ops []string
				for _, i := range rand.Perm(12) {
					op := schedule(fmt.Sprintf("k%d", i), -rand.IntN(2000), fmt.Sprintf(`,"partition":"p%d"`, i%3))
					if rand.IntN(2) == 0 {
						op = cancel(fmt.Sprintf("k%d", i))
					}
					ops = append(ops, op)
				}
				if _, err := b.applyTimers(ops...); err != nil {
					return err
				}
			}
			return nil
		})
	}
	for range 3 {
		group.Go(func() error {
			for range longtest.Pick(18, 60) {
				claimed, err := b.calls.TimersClaim(t.Context(), TimerClaim{Shards: sharding.From(rand.IntN(64)), Lease: time.Second, Rows: 20})
				if err != nil {
					return err
				}
				slices.Reverse(claimed)
				if rand.IntN(2) == 0 {
					_, err = b.calls.TimersFail(t.Context(), heldOf(claimed), TimerFailure{MaxAttempts: 9})
				} else {
					_, err = b.calls.TimersFire(t.Context(), bundled(claimed))
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait(), "40P01 here is a broken lock order")
}

// A request that waited for a timer while it moved holds the lock of the moved row, and goes on to
// later keys. A sweeper must therefore lock that row at the place of its former key.
func TestTimersThatHaveMovedKeepTheirPlaceInTheLockOrder(t *testing.T) {
	t.Parallel()
	release := func(b *bench, claimed []ClaimedTimer) (int, error) {
		out, err := b.calls.TimersFail(b.T.Context(), heldOf(claimed), TimerFailure{MaxAttempts: 9})
		return out.Failed, err
	}
	claimAgain := func(b *bench) []ClaimedTimer {
		b.lapse()
		return b.claim(2)
	}
	for name, prepare := range map[string]func(*bench, []ClaimedTimer) func() (int, error){
		"release under the former key": func(b *bench, claimed []ClaimedTimer) func() (int, error) {
			return func() (int, error) { return release(b, claimed) }
		},
		"release under the new key": func(b *bench, _ []ClaimedTimer) func() (int, error) {
			claimed := claimAgain(b)
			return func() (int, error) { return release(b, claimed) }
		},
		"dead-letter": func(b *bench, _ []ClaimedTimer) func() (int, error) {
			claimed := claimAgain(b)
			_, err := release(b, claimed)
			require.NoError(b.T, err)
			return func() (int, error) {
				counts, err := b.deadLetter(1, claimed[0].TimerKey, claimed[1].TimerKey)
				return counts[0], err
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.timers(schedule("a", -1000), schedule("b", -1000))
			claimed := b.claim(2)
			b.timers(schedule("a", 3_600_000))
			sweep := prepare(b, claimed)

			var group errgroup.Group
			var handled int
			b.InTx(func(ctx context.Context, request pgx.Tx) {
				_, err := request.Exec(ctx, `SELECT FROM queen.log_timers WHERE former_key = 'a' FOR UPDATE`)
				require.NoError(t, err)
				group.Go(func() (err error) {
					handled, err = sweep()
					return err
				})
				require.NoError(t, sqltest.WaitUntilBlocked(ctx, request, 1))
				_, err = request.Exec(ctx, `SELECT FROM queen.log_timers WHERE timer_key = 'b' FOR UPDATE NOWAIT`)
				require.NoError(t, err, "the sweeper has locked the later key first")
			})
			require.NoError(t, group.Wait())
			require.Equal(t, 2, handled)
		})
	}
}

// Timers that have had the same key share a place in the lock order, and a request meets them from the oldest on.
func TestTimersOfOneKeyAreLockedOldestFirst(t *testing.T) {
	t.Parallel()
	for _, deadLetter := range []bool{false, true} {
		t.Run(fmt.Sprint("dead-letter=", deadLetter), func(t *testing.T) {
			t.Parallel()
			const timers = 6
			b := setup(t)
			var claimed []ClaimedTimer
			for n := 1; n <= timers; n++ { // each one makes the previous one move
				b.timers(schedule("k", -1000))
				b.lapse()
				claimed = b.claim(n)
			}
			require.Len(t, claimed, timers)
			slices.Reverse(claimed)
			sweep := func() error {
				_, err := b.calls.TimersFail(t.Context(), heldOf(claimed), TimerFailure{MaxAttempts: 1})
				return err
			}
			if deadLetter {
				require.NoError(t, sweep())
				var keys []TimerKey
				for _, c := range claimed {
					keys = append(keys, c.TimerKey)
				}
				sweep = func() error {
					_, err := b.deadLetter(1, keys...)
					return err
				}
			}

			var group errgroup.Group
			b.InTx(func(ctx context.Context, request pgx.Tx) {
				_, err := request.Exec(ctx, `SELECT FROM queen.log_timers ORDER BY created_at LIMIT 1 FOR UPDATE`)
				require.NoError(t, err)
				group.Go(sweep)
				require.NoError(t, sqltest.WaitUntilBlocked(ctx, request, 1))
				_, err = request.Exec(ctx, `SELECT FROM queen.log_timers FOR UPDATE NOWAIT`)
				require.NoError(t, err, "the sweeper has locked a newer timer first")
			})
			require.NoError(t, group.Wait())
		})
	}
}
