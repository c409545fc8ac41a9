package timers

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func TestBackoffDoublesWithFullJitter(t *testing.T) {
	t.Parallel()
	const almost = 1 - 1e-12
	for failures, most := range map[int]time.Duration{
		0: time.Second, 1: 2 * time.Second, 2: 4 * time.Second, 3: 8 * time.Second, 5: 32 * time.Second, 6: time.Minute, 1000: time.Minute,
	} {
		require.Equal(t, time.Second, backoff(time.Second, time.Minute, failures, 0), "%d failures, least", failures)
		require.InDelta(t, most, backoff(time.Second, time.Minute, failures, almost), 1e3, "%d failures, most", failures)
	}
	require.Equal(t, 1500*ms, backoff(time.Second, time.Minute, 1, 0.5))
	require.Equal(t, time.Second, backoff(time.Second, time.Second, 9, almost), "minimum equals maximum")
}

// failing makes every call with this name return err.
func (b *bubble) failing(call string, err error) {
	b.db.set(func(f *fakeDB) {
		f.inject = func(name string, _ int) error {
			if name == call {
				return err
			}
			return nil
		}
	})
}

func (b *bubble) attempts() (out []int) {
	b.db.set(func(f *fakeDB) {
		for _, t := range f.timers {
			out = append(out, t.Attempts)
		}
	})
	return out
}

func (b *bubble) failures() (out []TimerFailure) {
	b.db.set(func(f *fakeDB) { out = slices.Clone(f.failures) })
	return out
}

func TestATransientFailureSpendsNoAttempt(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	cfg.TransientBackoff = 700 * ms
	inBubble(t, cfg, func(b *bubble) {
		b.failing(callFire, errDeadlock)
		b.db.add(3, 0)
		report, r := b.s.pass(b.Context())
		require.Equal(b, []int{3, 3, 0}, []int{report.Claimed, report.Failed, report.Fired})
		require.Equal(b, []int{0, 0, 0}, b.attempts())
		require.Equal(b, 700*ms, b.failures()[0].Backoff)
		require.EqualValues(b, 3, b.metric("queen.timers.fire_failures class=transient"))
		require.True(b, r.work)
		require.Equal(b, 1, r.pressure)

		b.db.set(func(f *fakeDB) { f.inject = nil })
		b.advance(699 * ms)
		report, _ = b.s.pass(b.Context())
		require.Zero(b, report.Claimed)
		b.advance(ms)
		report, _ = b.s.pass(b.Context())
		require.Equal(b, 3, report.Fired)
	})
}

func TestPermanentFailureIsDeadLettered(t *testing.T) {
	t.Parallel()
	for _, attempts := range []int{1, 2, 5} {
		cfg := defaults()
		cfg.MaxAttempts = attempts
		inBubble(t, cfg, func(b *bubble) {
			b.db.poison = "t0000"
			b.db.add(1, 0)
			b.start()
			for n := 1; n < attempts; n++ {
				for len(b.failures()) < n {
					b.advance(10 * ms)
				}
				require.Equal(b, []int{n}, b.attempts())
				require.Empty(b, b.calls(callDeadLetter))
			}
			b.advance(5 * time.Minute)
			require.Len(b, b.failures(), attempts)
			for n, f := range b.failures() {
				require.False(b, f.Transient)
				require.Equal(b, errRejected.Error(), f.Error)
				require.GreaterOrEqual(b, f.Backoff, time.Second)
				require.LessOrEqual(b, f.Backoff, min(time.Second<<(n+1), time.Minute))
			}
			require.Equal(b, []TimerLetter{{
				TimerKey: TimerKey{Tenant: store.DefaultTenant(), Queue: "q", Key: "t0000"}, Payload: []byte(`{}`), Error: errRejected.Error(),
			}}, b.db.deadLetters)
			require.Zero(b, b.db.left())
			require.Empty(b, b.announced)
		})
	}
}

func TestADeadLetterThatFailsIsTriedAgain(t *testing.T) {
	t.Parallel()
	for _, err := range []error{errDeadlock, errRejected} {
		cfg := defaults()
		cfg.MaxAttempts = 1
		inBubble(t, cfg, func(b *bubble) {
			b.db.poison = "t0000"
			b.failing(callDeadLetter, err)
			b.db.add(1, 0)
			b.start()
			b.advance(5 * time.Minute)
			require.Greater(b, len(b.calls(callDeadLetter)), 3)
			require.Equal(b, 1, b.db.left(), "it is not lost")
			b.db.set(func(f *fakeDB) { f.inject = nil })
			b.advance(2 * time.Minute)
			require.Zero(b, b.db.left())
		})
	}
}

func TestIsolationFailsOnlyTheFaultyTimer(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		b.db.poison = "t0004"
		b.db.add(20, 0)
		for i, f := range b.db.timers {
			f.Partition = fmt.Sprint("p", i%4)
		}
		report, r := b.s.pass(b.Context())
		require.Equal(b, []int{20, 19, 1}, []int{report.Claimed, report.Fired, report.Failed})
		require.Equal(b, []int{1}, b.attempts())
		require.Len(b, b.calls(callFire), 1+4+6, "all, each segment, and halves of the one that fails")
		require.Len(b, b.announced, 3+3)
		require.Zero(b, r.pressure, "a permanent failure adds no pressure")
	})
}

func TestTransientFailureEndsIsolation(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		b.db.poison = "t0009"
		b.db.set(func(f *fakeDB) {
			f.inject = func(call string, n int) error {
				if call == callFire && n >= 4 {
					return errDeadlock
				}
				return nil
			}
		})
		b.db.add(10, 0)
		report, _ := b.s.pass(b.Context())
		require.Equal(b, 5, report.Fired)
		require.Len(b, b.calls(callFire), 4, "the others are not tried")
		require.Equal(b, slices.Repeat([]int{0}, 5), b.attempts())
		for _, f := range b.db.timers {
			require.False(b, f.leased)
			require.Equal(b, b.db.now().Add(time.Second), f.until)
		}
	})
}

// An incomplete schema is not the timers' fault, so they must not be dead-lettered.
func TestSchemaErrorUsesAttemptsButNeverDeadLetters(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		b.failing(callFire, errMissing)
		b.db.add(2, 0)
		b.start()
		b.advance(20 * time.Minute)
		require.Greater(b, b.attempts()[0], 8)
		require.Empty(b, b.calls(callDeadLetter))
		require.False(b, b.failures()[0].Transient)
		require.Greater(b, b.metric("queen.timers.fire_failures class=configuration"), 16.0)
		b.db.set(func(f *fakeDB) { f.inject = nil })
		b.advance(2 * time.Minute)
		require.Zero(b, b.db.left(), "they fire once the schema is repaired")
	})
}

func TestFireIsNotRetriedAfterLostResponse(t *testing.T) {
	t.Parallel()
	for name, committed := range map[string]bool{"the fire had committed": true, "the fire had not": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, defaults(), func(b *bubble) {
				lose := func(name string) error {
					if name == callFire {
						return errGone
					}
					return nil
				}
				if committed {
					b.db.after = lose
				} else {
					b.failing(callFire, errGone)
				}
				b.db.add(3, 0)
				report, r := b.s.pass(b.Context())
				require.Len(b, b.calls(callFire), 1)
				require.Equal(b, []string{"q/p 3"}, b.announced, "the partition is announced in both cases")
				require.Equal(b, 1, r.pressure)
				if committed {
					require.Equal(b, []int{3, 0}, []int{report.Fired, report.Failed})
					return
				}
				require.Equal(b, []int{0, 3}, []int{report.Fired, report.Failed})
				require.Equal(b, []int{0, 0, 0}, b.attempts())
				b.db.set(func(f *fakeDB) { f.inject = nil })
				b.advance(time.Second)
				_, _ = b.s.pass(b.Context())
				require.Zero(b, b.db.left())
			})
		})
	}
}

func TestUnreleasedTimersFireLater(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		resumeFails bool
		after       time.Duration
	}{
		"when they are resumed":    {false, ReleaseTimeout},
		"when their lease expires": {true, defaults().Lease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inBubble(t, defaults(), func(b *bubble) {
				b.db.set(func(f *fakeDB) {
					f.inject = func(call string, n int) error {
						if call == callFire && n == 1 || call == callFail || call == callResume && c.resumeFails {
							return errDeadlock
						}
						return nil
					}
				})
				b.db.add(3, 0)
				b.start()
				b.advance(c.after - time.Second)
				require.Equal(b, 3, b.db.left())
				b.advance(1100 * ms)
				require.Zero(b, b.db.left())
			})
		})
	}
}

func TestStaleSegmentIsReleasedAndSweeperBacksOff(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		b.db.cost[callFire] = ms // lets the next claim finish before any timer is released
		b.db.add(3, 0)
		b.db.set(func(f *fakeDB) {
			f.inject = func(call string, _ int) error {
				if call == callFire {
					f.set(func(f *fakeDB) { f.timers = f.timers[1:] }) // another sweeper has taken the first timer
				}
				return nil
			}
		})
		report, r := b.s.pass(b.Context())
		require.Equal(b, []int{3, 0}, []int{report.Stale, report.Fired})
		require.True(b, r.emptyClaim, "the pause is that of an empty claim")
		require.Empty(b, b.announced)
		for _, f := range b.db.timers {
			require.False(b, f.leased)
			require.False(b, f.visible().After(b.db.now()))
			require.Zero(b, f.Attempts)
		}
	})
}

func TestLargeTimersAreClaimedFewAtATime(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	cfg.MaxFireBytes = 64 << 10
	inBubble(t, cfg, func(b *bubble) {
		b.db.add(500, 0)
		for _, f := range b.db.timers {
			f.Payload = []byte(`"` + string(make([]byte, 4<<10)) + `"`)
		}
		report, _ := b.s.pass(b.Context())
		require.Equal(b, 500, report.Fired)
		sizes := b.db.sizes(callClaim)
		require.Equal(b, []int{200, 15, 15}, sizes[:3], "as many as one fire may hold")
	})
}

// Timers claimed together with one that packs slowly are released instead of waiting for it.
func TestTimersAreReleasedAfterPackTimeout(t *testing.T) {
	t.Parallel()
	inBubble(t, defaults(), func(b *bubble) {
		b.s.builder.timeout = 0 // for one timer each
		b.db.add(5, 0)
		for _, f := range b.db.timers {
			f.PayloadZstd, f.Payload = true, compressed(b.T, "7")
		}
		report, _ := b.s.pass(b.Context())
		require.Equal(b, []int{5, 0, 0}, []int{report.Fired, report.Stale, report.Failed})
		require.Equal(b, []string{"t0000", "t0001", "t0002", "t0003", "t0004"}, b.db.fired)
		require.Len(b, b.db.failures, 4)
		for _, f := range b.db.failures {
			require.True(b, f.Transient)
			require.Zero(b, f.Backoff)
		}
	})
}

func TestBatchSizesReachTheStore(t *testing.T) {
	t.Parallel()
	cfg := defaults()
	cfg.ClaimBatch, cfg.ExpireBatch = 17, 44
	inBubble(t, cfg, func(b *bubble) {
		b.db.add(100, 0)
		_, err := b.s.Once(b.Context())
		require.NoError(b, err)
		require.Equal(b, 17, b.db.sizes(callClaim)[0])
		require.Equal(b, dueCap, b.db.sizes(callDue)[0])
		require.Equal(b, 44, b.db.sizes(callExpire)[0])
	})
}
