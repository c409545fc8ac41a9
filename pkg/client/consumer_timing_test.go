package client_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func take(d time.Duration) client.Handler[int] {
	return func(context.Context, *client.Delivery[int]) error {
		time.Sleep(d)
		return nil
	}
}

func TestTimeSliceEndsOnlyWhileNoHandlerIsFree(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		config client.ConsumerConfig
		check  int
		last   string
	}{
		"no handler is free":             {client.ConsumerConfig{Concurrency: 1}, 0, "p0/10 retry"},
		"a longer slice":                 {client.ConsumerConfig{Concurrency: 1, TimeSlice: 3 * time.Second}, 0, "p0/28 retry"},
		"a handler is free":              {client.ConsumerConfig{}, 0, "p0/99 completed"},
		"there is no other partition":    {client.ConsumerConfig{Concurrency: 1, Partition: "p0"}, 0, "p0/99 completed"},
		"the broker cannot check leases": {client.ConsumerConfig{}, http.StatusNotFound, "p0/10 retry"},
		"the check fails for a while":    {client.ConsumerConfig{}, http.StatusServiceUnavailable, "p0/99 completed"},
	} {
		b := &scriptedBroker{partitions: 1, each: 100, override: always("check", tc.check, "")}
		require.NoError(t, b.run(t, time.Minute, tc.config, take(110*time.Millisecond)))
		require.Contains(t, b.acks[len(b.acks)-1], tc.last, name)
	}
}

func TestSlicesThatEndTogetherAreAllHandedBack(t *testing.T) {
	t.Parallel()
	b := &scriptedBroker{partitions: 64, each: 3}
	require.NoError(t, b.run(t, time.Minute, client.ConsumerConfig{}, func(_ context.Context, d *client.Delivery[int]) error {
		time.Sleep(3 * time.Second)
		if d.PartitionID != "p0" {
			time.Sleep(time.Millisecond)
		}
		return nil
	}))
	require.Equal(t, 64, strings.Count(fmt.Sprint(b.acks), "/1 retry"))
}

func TestPopsShrinkForAWhileAfterATimeSlice(t *testing.T) {
	t.Parallel()
	b := &scriptedBroker{partitions: 1, each: 100}
	require.NoError(t, b.run(t, time.Minute, client.ConsumerConfig{Concurrency: 1}, take(110*time.Millisecond)))
	require.Equal(t, []string{"500", "20", "20", "500"}, b.batches[:4])
}

func TestPauseOrEndOfALeaseStopsItsBatchWithinThreeSeconds(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]error{"paused": nil, "ended": client.ErrLeaseLost} {
		var cause error
		b := &scriptedBroker{partitions: 1, each: 500, override: always("check", http.StatusOK, `{"states":["`+state+`"]}`)}
		require.NoError(t, b.run(t, time.Minute, client.ConsumerConfig{}, func(ctx context.Context, _ *client.Delivery[int]) error {
			time.Sleep(700 * time.Millisecond)
			cause = context.Cause(ctx)
			return nil
		}))
		require.Equal(t, want, cause)
		acks := map[string][]string{"paused": {"p0/1 completed", "p0/2 retry"}, "ended": {"p0/0 completed", "p0/1 retry"}}
		require.Equal(t, [][]string{acks[state]}, b.acks)
	}
}

func TestHungHandlerIsLoggedLessAndLessOften(t *testing.T) {
	t.Parallel()
	for running, warnings := range map[time.Duration]int{59 * time.Second: 0, 62 * time.Second: 1, 9 * time.Minute: 4} {
		b := &scriptedBroker{partitions: 1, each: 1}
		require.NoError(t, b.run(t, 10*time.Minute, client.ConsumerConfig{}, take(running)))
		require.Equal(t, warnings, strings.Count(b.log.String(), "a handler is still running"), running)
	}
}

func TestHandlerTimeout(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		handler  client.Handler[int]
		ack, log string
	}{
		"in time":          {take(9 * time.Second), "p0/0 completed", "^$"},
		"a late success":   {take(14 * time.Second), "p0/0 completed", "^$"},
		"no result at all": {take(16 * time.Second), "p0/0 failed", "is left running"},
		"an error": {func(ctx context.Context, _ *client.Delivery[int]) error {
			<-ctx.Done()
			return ctx.Err()
		}, "p0/0 failed", "the handler timed out after 10s"},
	} {
		b := &scriptedBroker{partitions: 1, each: 1}
		require.NoError(t, b.run(t, time.Minute, client.ConsumerConfig{HandlerTimeout: 10 * time.Second}, tc.handler))
		require.Equal(t, [][]string{{tc.ack}}, b.acks, name)
		require.Regexp(t, tc.log, b.log.String(), name)
	}
}

func TestExponentialBackoff(t *testing.T) {
	t.Parallel()
	for attempt, want := range map[int]time.Duration{0: time.Second, 1: time.Second, 3: 4 * time.Second, 7: time.Minute, math.MaxInt32: time.Minute} {
		got := client.ExponentialBackoff(time.Second, time.Minute)(attempt)
		require.InEpsilon(t, want, got, 0.101)
		require.LessOrEqual(t, got, time.Minute)
	}
	require.InEpsilon(t, client.MaxRetryDelay, client.ExponentialBackoff(time.Second, 0)(99), 0.101)
}

// singles has the nth pop deliver a message with the value n and the nth of the given members.
func singles(members ...string) *scriptedBroker {
	return &scriptedBroker{delivered: true, override: func(route string, n int) (int, string) {
		if route != "pop" || n > len(members) {
			return 0, ""
		}
		return http.StatusOK, fmt.Sprintf(`{"leaseId":"l%d","messages":[{"partitionId":"p%[1]d","offset":0,"data":%[1]d,%s}]}`, n, members[n-1])
	}}
}

func TestSuspectsRunAloneUntilTheyHaveTakenTooLong(t *testing.T) {
	t.Parallel()
	const ordinary, suspect, repeated = `"deliveryAttempt":1`, `"suspect":true,"deliveryAttempt":2`, `"suspect":true,"deliveryAttempt":3`
	for name, tc := range map[string]struct {
		messages []string
		each     int // seconds
		starts   []int
		isolated int
	}{
		"one after another":                                         {[]string{suspect, suspect, suspect}, 14, []int{0, 14, 28}, 3},
		"together after 30 seconds":                                 {[]string{suspect, suspect, suspect, suspect}, 16, []int{0, 16, 32, 32}, 2},
		"always alone after another crash":                          {[]string{repeated, repeated, repeated}, 40, []int{0, 40, 80}, 3},
		"after running handlers":                                    {[]string{ordinary, suspect}, 9, []int{0, 9}, 1},
		"but not after one that hangs":                              {[]string{ordinary, suspect}, 300, []int{0, 10}, 1},
		"others are handed back, and popped again after 30 seconds": {[]string{suspect, ordinary, ordinary}, 300, []int{0, 30}, 1},
	} {
		var mu sync.Mutex
		var first time.Time
		var starts []int
		b := singles(tc.messages...)
		b.latency = time.Millisecond // With a single poller, this fixes the order.
		require.NoError(t, b.run(t, 10*time.Minute, client.ConsumerConfig{Concurrency: 8}, func(context.Context, *client.Delivery[int]) error {
			mu.Lock()
			if first.IsZero() {
				first = time.Now()
			}
			starts = append(starts, int(time.Since(first).Seconds()))
			mu.Unlock()
			time.Sleep(time.Duration(tc.each) * time.Second)
			return nil
		}))
		require.Equal(t, tc.starts, starts, name)
		require.Equal(t, tc.isolated, b.counts["isolate"], name)
	}
}

func TestOnlyOneSuspectWaitsForAHandlerThatHangs(t *testing.T) {
	t.Parallel()
	b := singles(`"suspect":false`, `"suspect":true`, `"suspect":true`, `"suspect":true`)
	b.latency = time.Millisecond
	require.NoError(t, b.run(t, 11*time.Second, client.ConsumerConfig{Concurrency: 8}, func(ctx context.Context, d *client.Delivery[int]) error {
		if !d.Suspect {
			<-ctx.Done()
		}
		return nil
	}))
	require.Equal(t, 3, b.counts["isolate"])
}

func TestCancelledConsumerHandsBackWhatWaitsForASuspect(t *testing.T) {
	t.Parallel()
	b := singles(`"suspect":true`, `"suspect":true`)
	b.latency = time.Millisecond
	require.NoError(t, b.run(t, 5*time.Second, client.ConsumerConfig{}, func(ctx context.Context, _ *client.Delivery[int]) error {
		<-ctx.Done()
		return errors.New("interrupted")
	}))
	require.ElementsMatch(t, [][]string{{"p1/0 retry"}, {"p2/0 retry"}}, b.acks)
}

func TestStopAndCancelLeavesAHandlerRunningWhenItsContextEnds(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		timeout, needs, took time.Duration
		abandoned            bool
	}{
		"in time":                {10 * time.Second, 9 * time.Second, 9 * time.Second, false},
		"too late":               {10 * time.Second, 11 * time.Second, 10 * time.Second, true},
		"in the least time":      {0, 900 * time.Millisecond, time.Second, false},
		"beyond the least time":  {0, 1100 * time.Millisecond, time.Second, true},
		"beyond the first lease": {time.Hour, 5 * time.Minute, 5 * time.Minute, false},
	} {
		b := &scriptedBroker{partitions: 1, each: 2, counts: map[string]int{}}
		synctest.Test(t, func(t *testing.T) {
			c, _ := client.New(client.Config{HTTPClient: &http.Client{Transport: b}, Logger: slog.New(slog.DiscardHandler)})
			consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: "q"}, take(tc.needs))
			require.NoError(t, err)
			consumer.UseOwnGate()
			go func() { _ = consumer.Run(t.Context()) }()
			time.Sleep(time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), tc.timeout)
			defer cancel()
			began := time.Now()
			require.Equal(t, tc.abandoned, consumer.StopAndCancel(ctx) != nil, name)
			require.InDelta(t, tc.took, time.Since(began), float64(100*time.Millisecond), name)
			want := map[bool][]string{true: {"p0/0 retry"}, false: {"p0/0 completed", "p0/1 retry"}}
			require.Equal(t, [][]string{want[tc.abandoned]}, b.acks, name)
			time.Sleep(tc.needs) // The test may leave no goroutine behind.
		})
	}
}
