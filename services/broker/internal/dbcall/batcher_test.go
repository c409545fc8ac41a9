package dbcall_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

type (
	waiter = dbcall.Waiter[int, int]
	policy = dbcall.Policy[int, int]
)

// run adds the inputs 1 to n a millisecond apart to a batcher whose batches take 10 ms, and
// returns the batches in the order in which they started.
func run(t *testing.T, p policy, n int) (batches [][]int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		p.Flush = func(batch []*waiter) {
			var inputs []int
			for _, w := range batch {
				inputs = append(inputs, w.In)
			}
			mu.Lock()
			batches = append(batches, inputs)
			mu.Unlock()
			time.Sleep(10 * time.Millisecond)
			for _, w := range batch {
				w.Finish(-w.In, nil)
			}
		}
		b := dbcall.NewBatcher(p)
		var callers sync.WaitGroup
		for i := 1; i <= n; i++ {
			callers.Go(func() {
				if out, err := b.Do(t.Context(), i, nil); err != nil || out != -i {
					t.Errorf("input %d got %d, %v", i, out, err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		callers.Wait()
	})
	return batches
}

func TestPolicyDecidesTheBatches(t *testing.T) {
	t.Parallel()
	const halfStep = 500 * time.Microsecond
	for name, c := range map[string]struct {
		policy policy
		want   [][]int
	}{
		"one batch at a time": {policy{}, [][]int{{1}, {2, 3, 4, 5}}},
		"two at a time":       {policy{Concurrency: 2}, [][]int{{1}, {2}, {3, 4, 5}}},
		"a stuck batch":       {policy{StuckAfter: 5 * halfStep}, [][]int{{1}, {2, 3}, {4, 5}}},
		"a size limit": {
			policy{Accept: func(batch []*waiter, _ *waiter) bool { return len(batch) < 3 }},
			[][]int{{1}, {2, 3, 4}, {5}},
		},
		"a delayed start": {
			policy{NotBefore: func(waiting []*waiter, _ time.Time) time.Time { return waiting[0].Since.Add(3 * halfStep) }},
			[][]int{{1, 2}, {3, 4, 5}},
		},
		"a wait for a slot": {
			policy{Acquire: func() (func(), error) { time.Sleep(5 * halfStep); return func() {}, nil }},
			[][]int{{1, 2, 3}, {4, 5}},
		},
	} {
		require.Equal(t, c.want, run(t, c.policy, 5), name)
	}
}

func TestAFailedAcquireFailsTheBatch(t *testing.T) {
	t.Parallel()
	full := errors.New("no slot")
	b := dbcall.NewBatcher(policy{
		Acquire: func() (func(), error) { return nil, full },
		Flush:   func([]*waiter) { t.Error("flushed without a slot") },
	})
	for range 2 {
		_, err := b.Do(t.Context(), 1, nil)
		require.ErrorIs(t, err, full)
	}
}

func TestOnlyAWaiterThatIsStillQueuedIsWithdrawn(t *testing.T) {
	t.Parallel()
	started, proceed, closed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	close(closed)
	b := dbcall.NewBatcher(policy{Flush: func(batch []*waiter) {
		close(started) // panics if a withdrawn waiter is flushed
		<-proceed
		dbcall.FinishAll(batch, 7, nil)
	}})
	taken := dbcall.NewWaiter[int, int](t.Context(), 1)
	b.Add(taken)
	<-started

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := b.Do(ended, 2, nil)
	require.ErrorIs(t, err, context.Canceled)
	_, err = b.Do(t.Context(), 3, closed)
	require.ErrorIs(t, err, limits.ErrOverloaded)

	go close(proceed)
	out, err := b.Wait(ended, taken, closed)
	require.NoError(t, err)
	require.Equal(t, 7, out)
}
