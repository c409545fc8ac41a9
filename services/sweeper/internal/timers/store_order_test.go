package timers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

const otherPartition = `,"partition":"other"`

// drainTimers claims and fires until nothing can be claimed.
func (b *bench) drainTimers() {
	b.T.Helper()
	for claimed := b.claim(200); len(claimed) > 0; claimed = b.claim(200) {
		b.fire(bundled(claimed)...)
	}
}

// passTimers lets an interval pass for the leases, backoffs and parked timers.
func (b *bench) passTimers(interval string) {
	b.T.Helper()
	b.Exec(`UPDATE queen.log_timers SET claimed_until = claimed_until - $1::text::interval, updated_at = updated_at - $1::text::interval`, interval)
}

func TestTimersWithEqualDueTimesKeepTheOrderOfTheRequest(t *testing.T) {
	t.Parallel()
	b := setup(t)
	keys := strings.Fields("m z a é Z b y c")
	var ops []string
	for _, key := range keys {
		ops = append(ops, schedule(key, -1000))
	}
	b.timers(ops...)
	for range keys {
		b.fire(bundled(b.claim(1))...)
	}
	require.Equal(t, keys, b.delivered())
}

func TestTimersOfAPartitionAreClaimedByOneSweeperAtATime(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.backlog(1000)
	want := b.instants(0, 1000)
	for range 5 {
		claimed := b.claim(200)
		require.Len(t, claimed, 200)
		require.Empty(t, b.claim(200))
		b.fire(bundled(claimed)...)
		b.passTimers("1 second") // after a stall, the second claim has parked the rest
	}
	require.Equal(t, want, b.delivered())
}

// A sweeper splits a claim by bytes, and may fail or lose any part of it.
func TestTimersFireDoesNotOvertake(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -3000), schedule("b", -2000), schedule("c", -1000), schedule("d", -1000))
	claimed := b.claim(10)
	require.False(t, b.fire(bundled(claimed[3:])...)[0].Fired, "the earlier ones are claimed")
	b.fail(TimerFailure{Backoff: time.Hour, MaxAttempts: 5}, claimed[1])
	require.False(t, b.fire(bundled([]ClaimedTimer{claimed[0], claimed[2]})...)[0].Fired, "one in between has failed")
	b.drainTimers()
	require.Equal(t, []string{"a"}, b.delivered())

	b.passTimers("1 hour")
	claimed = b.claim(10)
	b.timers(schedule("overdue", -60_000))
	require.True(t, b.fire(bundled(claimed)...)[0].Fired, "a timer that was set after the claim does not hold it up")
	b.drainTimers()
	require.Equal(t, []string{"a", "b", "c", "d", "overdue"}, b.delivered())
}

func TestTimersThatHaveFailedAreTriedAgainTogether(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("a", -2000), schedule("b", -1000))
	claimed := b.claim(10)
	b.fail(TimerFailure{Backoff: time.Hour, MaxAttempts: 5}, claimed[1])
	b.fail(TimerFailure{MaxAttempts: 5}, claimed[0])
	require.Equal(t, []string{"a", "b"}, timerKeys(b.claim(10)))
}

func TestTimersOfAStuckPartitionHoldUpNoOthers(t *testing.T) {
	t.Parallel()
	const timers, first = 2000, ` WHERE timer_key = 'first'`
	for name, stick := range map[string]string{
		"abandoned claim": `claim_token = gen_random_uuid(), claimed_until = now() + INTERVAL '1 hour', updated_at = now() - INTERVAL '2 s'`,
		"backoff":         `attempts = 1, claimed_until = now() + INTERVAL '1 hour'`,
		"missing key":     `key_id = 'missing'`,
		"locked timer":    ``,
	} {
		for _, statistics := range []string{`SELECT`, `ANALYZE queen.log_timers`} {
			t.Run(name+" after "+statistics, func(t *testing.T) {
				t.Parallel()
				b := setup(t)
				b.backlog(timers)
				b.timers(schedule("first", -3_600_000))
				want := b.instants(0, timers+1)
				b.timers(schedule("other", 0, otherPartition))
				b.Exec(statistics)
				hold := `SELECT FROM queen.log_timers` + first + ` FOR UPDATE`
				if stick != "" {
					b.Exec(`UPDATE queen.log_timers SET ` + stick + first)
					hold = `SELECT`
				}
				b.Inside(hold, func() {
					require.Equal(t, []string{"other"}, timerKeys(b.claim(200)))
					require.Empty(t, b.claim(200))
				})
				if stick != "" {
					// Within a minute, only a few of the parked timers return.
					require.Less(t, b.rowsRead(claimAll), int64(timers/2))
				}

				b.Exec(`DELETE FROM queen.log_timers WHERE timer_key = 'other'`)
				b.Exec(`UPDATE queen.log_timers SET key_id = NULL, claimed_until = NULL` + first)
				b.passTimers("1 second")
				b.drainTimers()
				require.Equal(t, want, b.delivered())
			})
		}
	}
}

func TestTimersGoOnWhenTheStuckOneLeaves(t *testing.T) {
	t.Parallel()
	for name, ops := range map[string][]string{
		"cancelled":               {cancel("a")},
		"postponed":               {schedule("a", 3_600_000)},
		"moved":                   {schedule("a", 3_600_000, otherPartition)},
		"cancelled with the last": {cancel("a"), cancel("d")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.timers(schedule("a", -4000), schedule("b", -3000), schedule("c", -2000), schedule("d", -1000))
			b.fail(TimerFailure{Backoff: time.Hour, MaxAttempts: 5}, b.claim(1)...)
			require.Empty(t, b.claim(10))
			b.timers(ops...)
			b.passTimers(fmt.Sprint(len(ops), " seconds"))
			require.Equal(t, []string{"b", "c", "d"}[:4-len(ops)], timerKeys(b.claim(10)))
		})
	}
}

func TestTimersOfALockedPartitionHoldUpNoOthers(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(sqltest.Fresh("q", "Default", 1))
	b.timers(schedule("a", -2000), schedule("other", -1000, otherPartition))
	b.Inside(`SELECT FROM queen.log_partitions FOR NO KEY UPDATE`, func() {
		results := b.fire(bundled(b.claim(10))...)
		require.Equal(t, []bool{false, true}, []bool{results[0].Fired, results[1].Fired})
	})
	waiting := b.peek("a")
	require.Equal(t, []any{0., "another transaction has locked the partition"}, []any{waiting["attempts"], waiting["lastError"]})
	b.passTimers("2 seconds")
	require.True(t, b.fire(bundled(b.claim(10))...)[0].Fired)
}

func TestTimersClaimDoesNotReadTheBacklog(t *testing.T) {
	t.Parallel()
	for _, partitions := range []int{1, 5000} {
		for _, statistics := range []string{`SELECT`, `ANALYZE queen.log_timers`} {
			b := setup(t)
			b.Exec(statistics) // of the empty table
			b.backlog(10_000)
			b.spread(partitions)
			require.Less(t, b.rowsRead(strings.Replace(claimAll, "1000)", "200)", 1)), int64(2500), "%d partitions, %s", partitions, statistics)
		}
	}
}

func TestTimerThatIsSetWhileItFiresIsANewOne(t *testing.T) {
	t.Parallel()
	for name, finish := range map[string]func(b *bench, claimed []ClaimedTimer){
		"fired": func(b *bench, claimed []ClaimedTimer) { require.True(b.T, b.fire(bundled(claimed)...)[0].Fired) },
		"failed": func(b *bench, claimed []ClaimedTimer) {
			out := b.fail(TimerFailure{MaxAttempts: 1}, claimed...)
			require.Equal(b.T, []ExhaustedTimer{{TimerKey: claimed[0].TimerKey, Attempts: 1}}, out.Exhausted, "under the key of the claim")
			archived, err := b.calls.TimerDeadLetter(b.T.Context(), TimerLetter{TimerKey: claimed[0].TimerKey, Payload: []byte("1")}, 1)
			require.NoError(b.T, err)
			require.False(b.T, archived, "the new timer is not at fault")
		},
		"abandoned": func(b *bench, _ []ClaimedTimer) { b.lapse() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.timers(schedule("k", -1000))
			claimed := b.claim(1)
			set := b.timers(schedule("k", 3_600_000))[0]
			require.Equal(t, "scheduled", set["status"])

			require.EqualValues(t, 1, b.Count(`SELECT queen.log_timers_count_v1($1, 'q', '')`, store.DefaultTenant()))
			require.Len(t, b.Document(`SELECT queen.log_timers_list_v1($1, 'q')`, store.DefaultTenant())["rows"], 1)

			finish(b, claimed)
			b.drainTimers()
			require.Len(t, b.delivered(), 1)
			require.Equal(t, set["messageId"], b.peek("k")["messageId"])
			require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.log_timers`))
		})
	}
}

func TestTimersFailFindsATimerThatMovesWhileItWaits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.timers(schedule("k", -1000))
	claimed := b.claim(1)
	failed := make(chan int, 1)
	b.WhileRunning(fmt.Sprintf(`SELECT queen.log_timers_apply_v1('[%s]', '%s')`, schedule("k", 0), store.DefaultTenant()), func() {
		go func() {
			out, _ := b.calls.TimersFail(t.Context(), heldOf(claimed), TimerFailure{Transient: true, MaxAttempts: 5})
			failed <- out.Failed
		}()
	})
	require.Equal(t, 1, <-failed)
	require.Len(t, b.claim(10), 2)
}
