package popfusion_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/fusion/popfusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// call is one transaction, which blocks until the test responds to it.
type call struct {
	store.MultiPop
	reply chan response
}

type response struct {
	takes []int // messages by claim; none: as many as asked for
	err   error
}

func (c *call) response(a response) {
	c.reply <- a
	synctest.Wait()
}

func (c *call) partitions() (names []string) {
	for i := range c.Claims {
		names = append(names, c.Claims[i].Partition)
	}
	return names
}

type fakeStore struct{ calls chan *call }

func (f *fakeStore) PopMulti(_ context.Context, m store.MultiPop) ([]store.PopServed, error) {
	c := &call{m, make(chan response)}
	f.calls <- c
	a := <-c.reply
	if a.err != nil {
		return nil, a.err
	}
	served := make([]store.PopServed, len(m.Claims))
	for i := range served {
		take := m.Claims[i].Budget
		if a.takes != nil {
			take = a.takes[i]
		}
		if take > 0 {
			served[i].Partition = m.Claims[i].Partition
			served[i].Segments = []store.PoppedSegment{{Take: take}}
		}
	}
	return served, nil
}

type fixture struct {
	t     *testing.T
	fuser *popfusion.Fuser
	store *fakeStore
	gate  *admission.Gate
	wg    sync.WaitGroup
	// These are copied into every claim.
	age time.Duration
}

const (
	maxWait    = 10 * time.Second
	maxWaiting = 8
	slots      = 4
)

func on(t *testing.T, cfg popfusion.Config, test func(t *testing.T, b *fixture)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &fixture{t: t, store: &fakeStore{calls: make(chan *call, 100)}}
		var err error
		b.gate, err = admission.New(admission.Config{Slots: slots, MaxWait: maxWait, MaxWaiting: maxWaiting}, noop.Meter{})
		require.NoError(t, err)
		b.fuser, err = popfusion.New(cfg, popfusion.Deps{Store: b.store, Admission: b.gate, Meter: noop.Meter{}})
		require.NoError(t, err)
		test(t, b)
		b.wg.Wait()
		require.Empty(t, b.store.calls)
		time.Sleep(time.Second) // lets the throttle's timers fire
	})
}

func keyOf(group string) popfusion.Key {
	return popfusion.Key{Tenant: uuid.UUID{1}, Queue: "q", Group: group}
}

// request is a running claim.
type request struct {
	out  popfusion.Outcome
	err  error
	done bool
	at   time.Time
}

// pop claims a partition; without a name it finds none left.
func (b *fixture) pop(ctx context.Context, group, partition string, want int) *request {
	b.t.Helper()
	r := &request{}
	b.wg.Go(func() {
		claim := popfusion.Claim{Want: want, Age: b.age}
		claim.Choose = func() (store.PopClaim, bool) {
			return store.PopClaim{Partition: partition, Budget: want, MaxBytes: 20 << 20}, partition != ""
		}
		r.out, r.err = b.fuser.Do(ctx, keyOf(group), claim)
		r.done, r.at = true, time.Now()
	})
	synctest.Wait()
	return r
}

func (b *fixture) ask(partition string, want int) *request {
	return b.pop(context.Background(), "g", partition, want)
}

// next is the call that has come in.
func (b *fixture) next() *call {
	b.t.Helper()
	synctest.Wait()
	select {
	case c := <-b.store.calls:
		return c
	default:
		b.t.Fatal("no call")
		return nil
	}
}

func (b *fixture) idle() bool {
	synctest.Wait()
	return len(b.store.calls) == 0
}

func (b *fixture) served(r *request, partition string, take int) {
	b.t.Helper()
	require.True(b.t, r.done)
	require.NoError(b.t, r.err)
	require.Equal(b.t, popfusion.Served, r.out.State)
	require.Equal(b.t, partition, r.out.Served.Partition)
	require.Equal(b.t, take, r.out.Served.Segments[0].Take)
}

func TestPopsThatArriveDuringACallShareTheNextOne(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		first := b.ask("a", 1)
		c := b.next()
		require.Equal(t, []string{"a"}, c.partitions(), "the first goes at once")
		more := []*request{b.ask("b", 1), b.ask("c", 2)}
		other := b.pop(context.Background(), "h", "a", 1)
		b.next().response(response{})
		b.served(other, "a", 1)
		require.True(t, b.idle(), "a group has one batch at a time")
		c.response(response{})
		b.served(first, "a", 1)
		c = b.next()
		require.Equal(t, []string{"b", "c"}, c.partitions())
		c.response(response{takes: []int{1, 0}})
		b.served(more[0], "b", 1)
		require.Equal(t, popfusion.Missed, more[1].out.State)
	})
}

func TestABatchHasAtMostMaxClaims(t *testing.T) {
	on(t, popfusion.Config{MaxClaims: 2}, func(t *testing.T, b *fixture) {
		b.ask("a", 1)
		c := b.next()
		for _, partition := range []string{"b", "c", "d"} {
			b.ask(partition, 1)
		}
		for _, want := range [][]string{{"b", "c"}, {"d"}} {
			c.response(response{})
			c = b.next()
			require.Equal(t, want, c.partitions())
		}
		c.response(response{})
	})
}

func TestTheClaimsOfABatchShareAByteLimit(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		for n := 1; n <= 4; n *= 2 {
			first := b.ask("first", 1)
			c := b.next()
			for i := range n {
				b.ask(strconv.Itoa(i), 1)
			}
			c.response(response{})
			b.served(first, "first", 1)
			c = b.next()
			for _, claim := range c.Claims {
				require.Equal(t, int64(min(20<<20, 32<<20/n)), claim.MaxBytes)
			}
			c.response(response{})
		}
	})
}

func TestAPartitionIsClaimedOncePerBatch(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		b.ask("a", 1)
		c := b.next()
		one, two, none := b.ask("b", 1), b.ask("b", 1), b.ask("", 1)
		c.response(response{})
		c = b.next()
		require.Equal(t, []string{"b"}, c.partitions())
		require.Equal(t, popfusion.Missed, two.out.State)
		require.True(t, none.done)
		require.Equal(t, popfusion.NoPartition, none.out.State)
		c.response(response{})
		b.served(one, "b", 1)
		none = b.ask("", 1)
		require.True(t, none.done, "no pop has a partition: no call")
	})
}

func TestErrors(t *testing.T) {
	t.Parallel()
	rejected := &pgconn.PgError{Severity: "ERROR", Code: "22000", Message: "data exception"}
	aborted := &pgconn.PgError{Severity: "ERROR", Code: "40P01", Message: "deadlock detected"}
	t.Run("a permanent error makes every pop claim alone", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			r := b.ask("a", 1)
			b.next().response(response{err: rejected})
			require.NoError(t, r.err)
			require.Equal(t, popfusion.Missed, r.out.State)
			require.False(t, b.fuser.Fuses(keyOf("g")))
			require.True(t, b.fuser.Fuses(keyOf("h")))
			time.Sleep(time.Second)
			require.True(t, b.fuser.Fuses(keyOf("g")))
		})
	})
	t.Run("an abort is tried again", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			r := b.ask("a", 1)
			b.next().response(response{err: aborted})
			time.Sleep(50 * time.Millisecond)
			b.next().response(response{})
			b.served(r, "a", 1)
		})
	})
	t.Run("a lost response fails every pop", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			r := b.ask("a", 1)
			b.next().response(response{err: context.DeadlineExceeded})
			require.ErrorIs(t, r.err, context.DeadlineExceeded)
		})
	})
	t.Run("a group that only misses goes alone", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			miss := func() {
				require.True(t, b.fuser.Fuses(keyOf("g")))
				b.runCall(0, 1, 0)
			}
			for range 3 { // single misses are caused by other brokers
				miss()
				b.runCall(0, 1, 1)
			}
			for range 4 {
				miss()
				done, err := b.fuser.Pace(t.Context(), keyOf("g"), popfusion.Claim{})
				require.NoError(t, err)
				done(1, 1)
			}
			require.False(t, b.fuser.Fuses(keyOf("g")))
			time.Sleep(time.Second)
			require.True(t, b.fuser.Fuses(keyOf("g")))
		})
	})
	t.Run("no fuser fuses nothing", func(t *testing.T) {
		var none *popfusion.Fuser
		require.False(t, none.Fuses(keyOf("g")))
		done, err := none.Pace(t.Context(), keyOf("g"), popfusion.Claim{})
		require.NoError(t, err)
		done(1, 1)
	})
}

// runCall runs one call of an idle group, which takes lasts.
func (b *fixture) runCall(lasts time.Duration, want, take int) {
	b.t.Helper()
	b.ask("a", want)
	c := b.next()
	time.Sleep(lasts)
	c.response(response{takes: []int{take}})
}

func TestSmallBatchesAreThrottled(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		start := time.Now()
		b.runCall(time.Millisecond, 100, 99)
		r := b.ask("b", 100)
		require.True(t, b.idle(), "less was delivered than was asked for")
		time.Sleep(10*time.Millisecond - time.Since(start) - 1)
		require.True(t, b.idle())
		time.Sleep(time.Nanosecond)
		b.next().response(response{takes: []int{100}})
		b.served(r, "b", 100)
		b.ask("c", 100)
		b.next().response(response{takes: []int{1}})
		require.Zero(t, time.Since(start)-10*time.Millisecond, "full batches go at once")
	})
}

func TestOneFullBatchEndsTheThrottle(t *testing.T) {
	on(t, popfusion.Config{}, func(_ *testing.T, b *fixture) {
		b.runCall(time.Millisecond, 100, 1)
		for _, partition := range []string{"a", "b", "c"} {
			b.ask(partition, 100)
		}
		time.Sleep(9 * time.Millisecond)
		b.next().response(response{takes: []int{1, 100, 1}})
		b.runCall(0, 100, 100)
	})
}

func TestASettledThrottleEndsWithTheSecondFullBatch(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		for range 2 {
			b.runCall(time.Millisecond, 100, 1)
			time.Sleep(9 * time.Millisecond)
		}
		b.runCall(time.Millisecond, 100, 100)
		r := b.ask("b", 100)
		require.True(t, b.idle())
		time.Sleep(9 * time.Millisecond)
		b.next().response(response{takes: []int{100}})
		b.served(r, "b", 100)
		b.runCall(0, 100, 100)
	})
}

func TestAGroupThatIsBehindIsNotThrottled(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		b.runCall(time.Millisecond, 100, 1)
		b.age = 4 * popfusion.MaxPaceDefault
		b.ask("a", 100)
		require.True(t, b.idle())
		b.age++
		b.ask("b", 100)
		b.next().response(response{takes: []int{1, 1}})
		b.runCall(0, 100, 1)
	})
}

func TestAGroupGoesAloneForLongerWhileItKeepsMissing(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		for range 2 {
			for _, millis := range []int{10, 20, 40, 80, 160, 320, 640, 1000, 1000} {
				for range 4 {
					b.runCall(0, 1, 0)
				}
				time.Sleep(time.Duration(millis)*time.Millisecond - 1)
				require.False(t, b.fuser.Fuses(keyOf("g")))
				time.Sleep(time.Nanosecond)
				require.True(t, b.fuser.Fuses(keyOf("g")))
			}
			b.runCall(0, 1, 1)
		}
	})
}

func TestTheThrottleIntervalIsLimited(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		b.runCall(time.Second, 10, 1)
		start := time.Now()
		b.ask("b", 10)
		c := b.next()
		require.Zero(t, time.Since(start), "the last call is long ago")
		c.response(response{takes: []int{1}})
		b.ask("c", 10)
		time.Sleep(popfusion.MaxPaceDefault - 1)
		require.True(t, b.idle())
		time.Sleep(time.Nanosecond)
		b.next().response(response{})
	})
	t.Run("none", func(t *testing.T) {
		on(t, popfusion.Config{MaxPace: -1}, func(_ *testing.T, b *fixture) {
			for range 3 {
				b.runCall(0, 10, 1)
			}
		})
	})
}

func TestPopsOfOneMessageAreNeverHeld(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		start := time.Now()
		for range 5 {
			b.runCall(0, 1, 1)
		}
		require.Zero(t, time.Since(start))
	})
}

func TestPopsOfSeveralPartitionsAreThrottled(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		start := time.Now()
		done, err := b.fuser.Pace(t.Context(), keyOf("g"), popfusion.Claim{})
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		done(1, 100)
		at := make(chan time.Duration, 3)
		for range cap(at) {
			b.wg.Go(func() {
				_, _ = b.fuser.Pace(context.Background(), keyOf("g"), popfusion.Claim{})
				at <- time.Since(start)
			})
		}
		for i := range cap(at) {
			require.Equal(t, time.Duration(10*(i+1))*time.Millisecond, <-at, "one per interval")
		}
		done(0, 0)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = b.fuser.Pace(ctx, keyOf("g"), popfusion.Claim{})
		require.ErrorIs(t, err, context.Canceled)
		done(100, 100)
		_, err = b.fuser.Pace(t.Context(), keyOf("g"), popfusion.Claim{})
		require.NoError(t, err)
		require.Equal(t, 30*time.Millisecond, time.Since(start), "full: at once")
	})
}

func TestAStuckBatchDoesNotBlockTheNext(t *testing.T) {
	on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
		stuck := b.ask("a", 1)
		first := b.next()
		r := b.ask("b", 1)
		time.Sleep(100*time.Millisecond - 1)
		require.True(t, b.idle())
		time.Sleep(time.Nanosecond)
		b.next().response(response{})
		b.served(r, "b", 1)
		first.response(response{})
		b.served(stuck, "a", 1)
	})
}

func TestWaitingHasBounds(t *testing.T) {
	t.Parallel()
	t.Run("a client that leaves", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			b.ask("a", 1)
			c := b.next()
			ctx, cancel := context.WithCancel(context.Background())
			r := b.pop(ctx, "g", "b", 1)
			cancel()
			synctest.Wait()
			require.ErrorIs(t, r.err, context.Canceled)
			require.ErrorIs(t, b.pop(ctx, "g", "b", 1).err, context.Canceled)
			c.response(response{})
			require.True(t, b.idle(), "it claims nothing")
		})
	})
	t.Run("a client that leaves during its batch gets what was claimed", func(t *testing.T) {
		on(t, popfusion.Config{}, func(_ *testing.T, b *fixture) {
			ctx, cancel := context.WithCancel(context.Background())
			r := b.pop(ctx, "g", "b", 1)
			c := b.next()
			cancel()
			c.response(response{})
			b.served(r, "b", 1)
		})
	})
	t.Run("as many as admission allows", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			b.ask("a", 1)
			c := b.next()
			for i := range maxWaiting - 1 {
				require.False(t, b.ask(strconv.Itoa(i), 1).done)
			}
			require.ErrorIs(t, b.ask("z", 1).err, popfusion.ErrOverloaded)
			c.response(response{})
			b.next().response(response{})
		})
	})
	t.Run("as long as admission allows", func(t *testing.T) {
		on(t, popfusion.Config{}, func(t *testing.T, b *fixture) {
			var releases []func()
			for range slots {
				release, err := b.gate.Acquire(t.Context(), admission.Push)
				require.NoError(t, err)
				releases = append(releases, release)
			}
			start := time.Now()
			r := b.ask("a", 1)
			time.Sleep(maxWait + time.Second)
			synctest.Wait()
			require.ErrorIs(t, r.err, popfusion.ErrOverloaded)
			require.LessOrEqual(t, r.at.Sub(start), maxWait)
			for _, release := range releases {
				release()
			}
			r = b.ask("a", 1)
			b.next().response(response{})
			b.served(r, "a", 1)
		})
	})
}
