package retention_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// workload runs many operations concurrently, each in a loop until stop.
type workload struct {
	t      *testing.T
	cancel context.CancelFunc
	loops  sync.WaitGroup
	rng    *rand.Rand
	turns  sync.Map // name -> *atomic.Int64
}

// newWorkload also returns the context that its loops should use.
func newWorkload(t *testing.T) (context.Context, *workload) {
	t.Helper()
	rng, _ := harness.Seeded(t)
	x := &workload{t: t, rng: rng}
	ctx, cancel := context.WithCancel(t.Context())
	x.cancel = cancel
	t.Cleanup(x.stop)
	return ctx, x
}

func (x *workload) stop() {
	x.cancel()
	x.loops.Wait()
}

// loopPause returns the mean pause of a loop. The quick tests run at a fifth of the rate, so that
// they do not starve the tests beside them.
func loopPause(millis time.Duration) time.Duration {
	return longtest.Pick(5*millis, millis) * time.Millisecond
}

// loop repeats an operation with its own random source. An error fails the test unless the workload
// is stopping.
func (x *workload) loop(ctx context.Context, name string, pause time.Duration, do func(ctx context.Context, rng *rand.Rand) error) {
	rng := rand.New(rand.NewPCG(x.rng.Uint64(), 2))
	count, _ := x.turns.LoadOrStore(name, new(atomic.Int64))
	x.loops.Go(func() {
		for ctx.Err() == nil {
			if err := do(ctx, rng); err != nil && ctx.Err() == nil {
				x.t.Errorf("%s: %v", name, err)
				return
			}
			count.(*atomic.Int64).Add(1)
			select {
			case <-ctx.Done():
			case <-time.After(time.Duration(rng.Int64N(int64(2*pause) + 1))):
			}
		}
	})
}

// requireProgress requires that every loop completed at least one iteration.
func (x *workload) requireProgress() {
	x.t.Helper()
	x.turns.Range(func(name, count any) bool {
		n := count.(*atomic.Int64).Load()
		x.t.Logf("%s: %d", name, n)
		require.Positive(x.t, n, name)
		return true
	})
}

// ledger counts the messages of one queue whose push was acknowledged.
type ledger struct {
	queue      string
	partitions int
	kept       atomic.Int64 // acknowledged
	again      atomic.Int64 // rejected and retried
}

// items returns up to n messages for random partitions. They have ids, so retries are safe.
func (l *ledger) items(rng *rand.Rand, n int) []harness.Item {
	items := make([]harness.Item, 1+rng.IntN(n))
	for i := range items {
		items[i] = harness.Item{Queue: l.queue, Partition: fmt.Sprintf("part-%02d", rng.IntN(l.partitions)),
			TransactionID: fmt.Sprintf("%016x", rng.Uint64()), Payload: i}
	}
	return items
}

// push stores all the items, retrying those that are rejected.
func (l *ledger) push(ctx context.Context, b *harness.Broker, items []harness.Item) error {
	// Wait for the response even when the test is stopping, so that every stored item is counted.
	ctx = context.WithoutCancel(ctx)
	for range 10 {
		results, err := b.TryPush(ctx, items...)
		if err != nil {
			return err
		}
		var rejected []harness.Item
		for i, r := range results {
			switch r.Status {
			case "queued", "duplicate":
				l.kept.Add(1)
			default:
				rejected = append(rejected, items[i])
			}
		}
		if len(rejected) == 0 {
			return nil
		}
		l.again.Add(int64(len(rejected)))
		items = rejected
	}
	return fmt.Errorf("%d messages were rejected on every attempt", len(items))
}

// followPartitions records every partition that is created, with its queue.
func followPartitions(t *testing.T, db *harness.Database) {
	t.Helper()
	db.Exec(t, `CREATE TABLE public.created_partitions (id UUID, queue_id UUID, name TEXT)`)
	db.Exec(t, `GRANT INSERT ON public.created_partitions TO PUBLIC`)
	db.Exec(t, `CREATE FUNCTION public.note_partition() RETURNS trigger LANGUAGE plpgsql AS $f$
		BEGIN INSERT INTO public.created_partitions VALUES (NEW.id, NEW.queue_id, NEW.name); RETURN NULL; END $f$`)
	db.Exec(t, `CREATE TRIGGER zz_partitions AFTER INSERT ON queen.log_partitions FOR EACH ROW EXECUTE FUNCTION public.note_partition()`)
}

// requireNothingLost requires that each acknowledged message either still exists or has its removal
// recorded in the history.
func (l *ledger) requireNothingLost(t *testing.T, db *harness.Database) {
	t.Helper()
	var live, removed int64
	db.Row(t, `
		SELECT COALESCE((SELECT sum(s.end_offset - s.base_offset + 1) FROM queen.log_segments AS s WHERE s.partition_id = ANY (ids)), 0)::bigint,
		       COALESCE((SELECT sum(h.messages_deleted) FROM queen.retention_history AS h WHERE h.queue_id = ANY (queues)), 0)::bigint
		FROM (SELECT array_agg(x.id) AS ids, array_agg(DISTINCT q.id) AS queues
		      FROM public.created_partitions AS x JOIN queen.queues AS q ON q.id = x.queue_id WHERE q.name = $1) AS mine`,
		[]any{l.queue}, []any{&live, &removed})
	t.Logf("%s: %d acknowledged, %d live, %d removed, %d tried again", l.queue, l.kept.Load(), live, removed, l.again.Load())
	require.Equal(t, l.kept.Load(), live+removed, l.queue)
}
