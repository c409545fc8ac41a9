package workload

import (
	"bytes"
	"context"
	"errors"
	"runtime"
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
func measure(t *testing.T, q *memoryQueue, ordered bool) (result Result, err error) {
	if runtime.GOOS != "linux" {
		t.Skip("a measurement reads /proc")
	}
	synctest.Test(t, func(t *testing.T) {
		q.batches = make(chan [][]byte, 1000)
		load := Load{Partitions: 4, Batch: 2, Producers: 1, Consumers: 1, Backlog: 10}
		result, err = Run{Load: load, Queue: q, Ordered: ordered, Warmup: 105 * time.Millisecond, Duration: time.Second}.Measure(t.Context())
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
