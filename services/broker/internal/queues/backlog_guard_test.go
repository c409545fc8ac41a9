package queues_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// bench is a Backlog on a fake database with one queue, "q", whose maxSize is 100.
type bench struct {
	*queues.Backlog
	t                            *testing.T
	id                           uuid.UUID
	pending, lists, counts, cost atomic.Int64
	down, stalled                atomic.Bool
}

func (b *bench) call(ctx context.Context) error {
	if b.stalled.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	if b.down.Load() {
		return errors.New("connection refused")
	}
	return nil
}

func (b *bench) BoundedQueues(ctx context.Context) ([]queues.BoundedQueue, error) {
	b.lists.Add(1)
	return []queues.BoundedQueue{{ID: b.id, Tenant: store.DefaultTenant(), Name: "q", MaxSize: 100}}, b.call(ctx)
}

func (b *bench) QueuesPending(ctx context.Context, _ []uuid.UUID) ([]int64, error) {
	b.counts.Add(1)
	time.Sleep(time.Duration(b.cost.Load()))
	return []int64{b.pending.Load()}, b.call(ctx)
}

func (b *bench) QueueHasPartition(ctx context.Context, _ uuid.UUID, _ []uuid.UUID) (bool, error) {
	return true, b.call(ctx)
}

func (b *bench) push(queue string, n int) error {
	defer synctest.Wait()
	return b.Admit(b.t.Context(), store.DefaultTenant(), maps.All(map[string]int{queue: n}), nil)
}

// pushFor pushes every 100 ms and returns the time spent waiting and the number of rejections.
func (b *bench) pushFor(queue string, d time.Duration) (waited time.Duration, rejected int) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		began := time.Now()
		if b.push(queue, 0) != nil {
			rejected++
		}
		waited += time.Since(began)
	}
	return waited, rejected
}

func run(t *testing.T, test func(t *testing.T, b *bench)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &bench{t: t, id: uuid.New()}
		b.Backlog = queues.NewBacklog(b, noop.Meter{}, slog.New(slog.DiscardHandler))
		ended := make(chan error)
		go func() { ended <- b.Run(t.Context()) }()
		t.Cleanup(func() { require.NoError(t, <-ended) })
		test(t, b)
	})
}

func TestQueriesFollowTimeAndNotPushes(t *testing.T) {
	t.Parallel()
	run(t, func(t *testing.T, b *bench) {
		time.Sleep(time.Minute)
		require.Zero(t, b.lists.Load(), "an idle broker sends no query")

		b.pushFor("other", 10*queues.SlowInterval)
		require.Equal(t, []int64{10, 0}, []int64{b.lists.Load(), b.counts.Swap(0)})

		b.pending.Store(49)
		b.pushFor("q", 10*queues.SlowInterval)
		require.EqualValues(t, 10, b.counts.Swap(0), "below half the bound")

		b.pending.Store(50)
		b.pushFor("q", 10*queues.FastInterval)
		require.EqualValues(t, 10, b.counts.Swap(0), "from half the bound")
	})
}

func TestOnlyACountRejects(t *testing.T) {
	t.Parallel()
	run(t, func(t *testing.T, b *bench) {
		require.NoError(t, b.push("q", 1000))
		require.NoError(t, b.push("q", 1000), "consumers may have kept up")
		for _, step := range []struct {
			pending int64
			full    bool
		}{{99, false}, {100, true}, {99, false}} {
			b.pending.Store(step.pending)
			time.Sleep(queues.FastInterval)
			require.Equal(t, step.full, b.push("q", 1) != nil, "%d pending", step.pending)
		}
	})
}

func TestASlowCountRunsLessOftenAndDelaysNoPush(t *testing.T) {
	t.Parallel()
	run(t, func(t *testing.T, b *bench) {
		b.pending.Store(100)
		b.cost.Store(int64(250 * time.Millisecond))
		refusal, ok := errors.AsType[*wire.RejectionError](b.push("q", 1))
		require.True(t, ok)
		require.Equal(t, 5, refusal.RetrySeconds(), "the time until the next count")
		waited, rejected := b.pushFor("q", 49*time.Second)
		require.Equal(t, []int64{0, 490, 10}, []int64{int64(waited), int64(rejected), b.counts.Load()})
	})
}

func TestAnOutageEndsRejectionsAtMaxAge(t *testing.T) {
	t.Parallel()
	run(t, func(t *testing.T, b *bench) {
		b.pending.Store(100)
		require.Error(t, b.push("q", 1))
		b.down.Store(true)
		time.Sleep(queues.BacklogMaxAge)
		require.Error(t, b.push("q", 1))
		time.Sleep(time.Millisecond)
		waited, rejected := b.pushFor("q", time.Minute)
		require.Equal(t, []int64{0, 0}, []int64{int64(waited), int64(rejected)})

		b.down.Store(false)
		b.pushFor("q", 2*time.Second)
		require.Error(t, b.push("q", 1))
	})
}

func TestAStalledDatabaseDelaysOnlyTheFirstPushes(t *testing.T) {
	t.Parallel()
	run(t, func(t *testing.T, b *bench) {
		b.stalled.Store(true)
		waited, _ := b.pushFor("other", 2*time.Minute)
		require.Equal(t, 2*queues.BacklogMaxWait, waited, "for the running read, and for the one behind it")
	})
}
