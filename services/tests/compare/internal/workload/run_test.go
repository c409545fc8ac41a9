package workload

import (
	"bytes"
	"context"
	"errors"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// memoryQueue takes 10 ms for each push, and lets a test change the third one.
type memoryQueue struct {
	batches chan [][]byte
	pushes  int
	third   func(batch [][]byte) ([][]byte, error)
	delay   time.Duration // of each receive
}

func (q *memoryQueue) Producer(context.Context, int) (Producer, error) { return q, nil }
func (q *memoryQueue) Consumer(context.Context, int) (Consumer, error) { return q, nil }
func (q *memoryQueue) Ack(context.Context) error                       { return nil }

func (q *memoryQueue) Push(_ context.Context, _ int, payloads [][]byte) (err error) {
	time.Sleep(10 * time.Millisecond)
	var batch [][]byte
	for _, payload := range payloads {
		batch = append(batch, bytes.Clone(payload))
	}
	if q.pushes++; q.pushes == 3 && q.third != nil {
		batch, err = q.third(batch)
	}
	q.batches <- batch
	return err
}

func (q *memoryQueue) Receive(ctx context.Context) ([][]byte, error) {
	time.Sleep(q.delay)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case batch := <-q.batches:
		return batch, nil
	}
}

// measure runs the queue on a fake clock.
func measure(t *testing.T, q *memoryQueue, ordered bool, changes ...func(*Run)) (result Result, err error) {
	if runtime.GOOS != "linux" {
		t.Skip("a measurement reads /proc")
	}
	synctest.Test(t, func(t *testing.T) {
		q.batches = make(chan [][]byte, 1000)
		load := Load{Partitions: 4, Batch: 2, Producers: 1, Consumers: 1, Backlog: 10}
		run := Run{Load: load, Queue: q, Ordered: ordered, Warmup: 105 * time.Millisecond, Duration: time.Second}
		for _, change := range changes {
			change(&run)
		}
		result, err = run.Measure(t.Context())
	})
	return result, err
}

func TestRateAndLatencyCoverTheWindow(t *testing.T) {
	t.Parallel()
	slowInWarmup := func(batch [][]byte) ([][]byte, error) {
		time.Sleep(50 * time.Millisecond)
		return batch, nil
	}
	result, err := measure(t, &memoryQueue{third: slowInWarmup}, true)
	require.NoError(t, err)
	require.Equal(t, 200.0, result.Rate)
	require.InDelta(t, 10, result.P99, 0.1)
}

func TestProducersWaitForSlowConsumers(t *testing.T) {
	t.Parallel()
	q := &memoryQueue{delay: 100 * time.Millisecond}
	result, err := measure(t, q, true)
	require.NoError(t, err)
	require.Equal(t, 20.0, result.Rate)
	require.LessOrEqual(t, q.pushes, 11+5, "the receives until the end of the window, and the backlog")
	require.EqualValues(t, 2*q.pushes, result.Messages.Delivered, "the backlog is checked too")
}

func TestWindowOfAWorkerHoldsWholeBatches(t *testing.T) {
	t.Parallel()
	result, err := measure(t, &memoryQueue{delay: 400 * time.Millisecond}, true, func(r *Run) { r.Load.Worker = "any" })
	require.NoError(t, err)
	require.InEpsilon(t, 5, result.Rate, 0.01)
}

func TestCountedRunEndsAfterItsMessages(t *testing.T) {
	t.Parallel()
	counted := func(r *Run) { r.Load.Messages, r.Servers.Worker, r.Warmup, r.Duration = 400, os.Getpid(), 0, time.Hour }
	result, err := measure(t, &memoryQueue{}, true, counted)
	require.NoError(t, err)
	require.InDelta(t, 410, result.Messages.Delivered, 10)
	require.Len(t, result.Memory, MemoryParts)
	require.Positive(t, slices.Min(result.Memory))

	_, err = measure(t, &memoryQueue{delay: 2 * lossTimeout}, true, counted)
	require.ErrorContains(t, err, "the worker handled 0 of 400 messages")
}

func TestVariantsOfTheLoad(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change    func(*Run)
		rate, p99 float64
	}{
		"no consumers":          {func(r *Run) { r.Load.Consumers = 0 }, 200, 10},
		"spread":                {func(r *Run) { r.Load.Spread = true }, 200, 10},
		"intended delay":        {func(r *Run) { r.Load.Delay = 4 * time.Millisecond }, 200, 6},
		"fixed rate":            {func(r *Run) { r.Load.Rate = 40 }, 40, 10},
		"too high a fixed rate": {func(r *Run) { r.Load.Rate = 400 }, 200, 555},
	} {
		result, err := measure(t, &memoryQueue{}, true, c.change)
		require.NoError(t, err, name)
		require.Equal(t, c.rate, result.Rate, name)
		require.InEpsilon(t, c.p99, result.P99, 0.02, name)
	}
}

func TestRandomProducersAreIndependent(t *testing.T) {
	t.Parallel()
	l := Load{Batch: 1, Rate: 300, Producers: 300, Random: true}
	pushes, intervals := 0, map[time.Duration]bool{}
	for producer := range l.Producers {
		next := l.schedule(producer)
		for due := next(0); due < 10*time.Second; due = next(0) {
			pushes++
			intervals[due/(time.Second/300)] = true
		}
	}
	require.InEpsilon(t, 3000, pushes, 0.05)
	require.InEpsilon(t, 0.632*3000, len(intervals), 0.05, "a Poisson process leaves 1/e of its mean intervals empty")
}

func TestRandomProducersChooseTheQueueAtRandom(t *testing.T) {
	t.Parallel()
	const queues, pushes = 60, 6000
	l := Load{Batch: 1, Random: true, Queues: queues, Partitions: queues * pushes}
	partitions, perQueue, repeats := map[int]bool{}, make([]int, queues), 0
	for n := range pushes {
		p := l.firstPartition(n, false)
		partitions[p] = true
		perQueue[l.QueueOf(p)]++
		if l.QueueOf(p) == l.QueueOf(l.firstPartition(n+1, false)) {
			repeats++
		}
	}
	require.Len(t, partitions, pushes, "every partition is new")
	require.InEpsilon(t, pushes/queues, repeats, 0.4)
	for _, n := range perQueue {
		require.InEpsilon(t, pushes/queues, n, 0.4)
	}
}

func TestOnlyQuietProducersPushToTheSecondQueue(t *testing.T) {
	t.Parallel()
	l, used := Load{Batch: 1, Producers: 5, Quiet: 2, Hot: 2, Queues: 2, Partitions: 6}, map[int]bool{}
	for n := range 30 {
		own, quiet := l.ofProducer(n % l.Producers)
		used[l.firstPartition(n, quiet)] = true
		require.Equal(t, n%l.Producers < l.Quiet, l.QueueOf(l.firstPartition(n, quiet)) == 1)
		require.Equal(t, quiet, own.Rate == l.Quiet)
	}
	require.Equal(t, map[int]bool{0: true, 2: true, 1: true, 3: true, 5: true}, used)
}

// lateJob waits for a second, and then finishes an item each millisecond, up to 500.
type lateJob struct {
	Queue
	began time.Time
}

func (lateJob) Start(context.Context) error { return nil }

func (j lateJob) Done(context.Context) (int64, error) {
	return min(max(time.Since(j.began).Milliseconds()-1000, 0), 500), nil
}

func TestJobIsTimedFromItsFirstProgress(t *testing.T) {
	t.Parallel()
	of := func(items int) (Result, error) {
		return measure(t, &memoryQueue{}, true, func(r *Run) { r.Queue, r.Load.Stored = lateJob{began: time.Now()}, items })
	}
	result, err := of(500)
	require.NoError(t, err)
	require.Equal(t, 1000.0, result.Rate)
	_, err = of(501)
	require.ErrorContains(t, err, "finished 500 of 501")
	_, err = of(499)
	require.ErrorContains(t, err, "finished 500 of 499")
}

func swap(b [][]byte) ([][]byte, error) { return [][]byte{b[1], b[0]}, nil }

func TestWrongDeliveryYieldsNoStatistics(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func([][]byte) ([][]byte, error){
		"messages lost: 1":         func(b [][]byte) ([][]byte, error) { return b[1:], nil },
		"messages out of order: 1": swap,
		"corrupt payload":          func(b [][]byte) ([][]byte, error) { return append(b, []byte("{}")), nil },
	} {
		result, err := measure(t, &memoryQueue{third: change}, true)
		require.ErrorContains(t, err, want)
		require.Zero(t, result)
	}
}

func TestAllowedDeviationsAreCounted(t *testing.T) {
	t.Parallel()
	result, err := measure(t, &memoryQueue{third: swap}, false)
	require.NoError(t, err)
	require.EqualValues(t, 1, result.Messages.OutOfOrder)

	result, err = measure(t, &memoryQueue{third: func(b [][]byte) ([][]byte, error) { return append(b, b[0]), nil }}, true)
	require.NoError(t, err)
	require.EqualValues(t, 1, result.Messages.Duplicates)

	result, err = measure(t, &memoryQueue{third: func([][]byte) ([][]byte, error) { return nil, errors.New("no room") }}, true)
	require.NoError(t, err)
	require.EqualValues(t, 1, result.FailedRequests)
	require.Equal(t, "push: no room", result.FirstFailure)
}
