package procedures_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// deliveryLog records the batches that concurrent consumers receive.
type deliveryLog struct {
	mu     sync.Mutex
	holder map[uuid.UUID]string
	next   map[uuid.UUID]int64
	total  int64
}

// claim records a batch. It fails if a partition has two holders, or if an offset is skipped or
// repeated.
func (l *deliveryLog) claim(p store.Popped, worker string) (last int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if other := l.holder[p.PartitionID]; other != "" {
		return 0, fmt.Errorf("%s: leased to %s and to %s", p.Partition, other, worker)
	}
	l.holder[p.PartitionID] = worker
	for _, s := range p.Segments {
		first := s.Base + int64(s.Start)
		if first != l.next[p.PartitionID] {
			return 0, fmt.Errorf("%s: delivered %d, wanted %d", p.Partition, first, l.next[p.PartitionID])
		}
		l.next[p.PartitionID] = first + int64(s.Take)
		l.total += int64(s.Take)
	}
	return l.next[p.PartitionID] - 1, nil
}

func (l *deliveryLog) release(pid uuid.UUID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holder, pid)
}

func (l *deliveryLog) done(want int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total >= want
}

// Every kind of pop runs concurrently with pushes. A partition must have one live batch at a time,
// and deliver each offset once and in order.
func TestConcurrentPopsDeliverEachPartitionInOrder(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const partitions, frames = 10, 4
	rounds := longtest.Pick(4, 12)
	names := make([]string, partitions)
	for i := range names {
		names[i] = fmt.Sprintf("partition%d", i)
	}
	l := &deliveryLog{holder: map[uuid.UUID]string{}, next: map[uuid.UUID]int64{}}
	group, ctx := errgroup.WithContext(t.Context())
	group.Go(func() error {
		for range rounds {
			segs := make([]store.PushSegment, partitions)
			for i, n := range names {
				segs[i] = sqltest.Fresh("q", n, frames)
			}
			if _, err := b.store.PushBundle(ctx, segs, store.WaitForLocks); err != nil {
				return err
			}
		}
		return nil
	})
	for n := range longtest.Pick(6, 16) {
		worker := fmt.Sprintf("w%d", n)
		p := store.Pop{Tenant: store.DefaultTenant(), Group: "g", Budget: 1 + n, Worker: worker, MaxPartitions: 1 + n%3, LeaseSeconds: 600}
		group.Go(func() error {
			for i := 0; !l.done(int64(partitions * rounds * frames)); i++ {
				popped, err := anyPop(ctx, b.store, i+n, names, p)
				if err != nil {
					return err
				}
				for _, batch := range popped {
					last, err := l.claim(batch, worker)
					if err != nil {
						return err
					}
					l.release(batch.PartitionID)
					out, err := b.ackAt(ctx, batch.PartitionID, "g", worker, last, true, 0)
					if err != nil {
						return err
					}
					if !out.OK {
						return fmt.Errorf("ack of %s by %s: %s", batch.Partition, worker, out.Error)
					}
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
	require.Equal(t, int64(partitions*rounds*frames), l.total)
	require.Equal(t, int64(partitions), b.Count(`SELECT count(*) FROM queen.log_consumers AS c JOIN queen.log_partitions AS p
		ON p.id = c.partition_id WHERE c.committed = p.last_offset AND c.worker_id IS NULL`))
}

func anyPop(ctx context.Context, s *calls.All, n int, names []string, p store.Pop) ([]store.Popped, error) {
	switch n % 4 {
	case 0:
		return claimedBy(s.PopWildcard(ctx, "q", p))
	case 1:
		return claimedBy(s.PopSpecific(ctx, "q", names[n%len(names)], p))
	case 2:
		return claimedBy(s.PopDiscover(ctx, "", "", p))
	default:
		k := n % len(names)
		return claimedBy(s.PopList(ctx, "q", append(append([]string{}, names[k:]...), names[:k]...), false, p))
	}
}

// The pop runs while the push that creates the partition commits.
func TestPopOfAConcurrentlyCreatedPartitionReturnsItsID(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	for i := range longtest.Pick(8, 40) {
		partition := fmt.Sprintf("partition%d", i)
		group, ctx := errgroup.WithContext(t.Context())
		group.Go(func() error {
			_, err := b.store.PushBundle(ctx, []store.PushSegment{sqltest.Fresh("q", partition, 1)}, store.WaitForLocks)
			return err
		})
		for n := range 3 {
			group.Go(func() error { return popUntilServed(ctx, b, partition, fmt.Sprintf("g%d", n), n == 0) })
		}
		require.NoError(t, group.Wait())
	}
}

// popUntilServed pops one partition, through the JSON function or the store, until it gets
// messages.
func popUntilServed(ctx context.Context, b *popBench, partition, group string, wire bool) error {
	for ctx.Err() == nil {
		var id string
		var n int
		var err error
		if wire {
			err = b.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
				return conn.QueryRow(ctx, `SELECT r ->> 'partitionId', jsonb_array_length(r -> 'segments')
					FROM queen.log_pop_specific_v1('q', $1, $2, 10, 60, 'w', FALSE, 'all', '') AS r`, partition, group).Scan(&id, &n)
			})
		} else {
			var popped []store.Popped
			popped, err = claimedBy(b.store.PopSpecific(ctx, "q", partition, popArgs(group, 10)))
			if n = len(popped); n > 0 {
				id = popped[0].PartitionID.String()
			}
		}
		if err != nil {
			return err
		}
		if n > 0 {
			if id == "" || id == uuid.Nil.String() {
				return fmt.Errorf("%s: delivered without a partition id", partition)
			}
			return nil
		}
	}
	return ctx.Err()
}

// List pops in every order, single-partition pops and registrations create cursors for the same
// groups concurrently, while the queue is repeatedly deleted.
func TestFirstContactsAndBulkSeedsDoNotDeadlock(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	names := make([]string, 12)
	for i := range names {
		names[i] = fmt.Sprintf("partition%d", i)
	}
	group, ctx := errgroup.WithContext(t.Context())
	group.Go(func() error {
		for range longtest.Pick(5, 15) {
			segs := make([]store.PushSegment, len(names))
			for i, n := range names {
				segs[i] = sqltest.Fresh("q", n, 1)
			}
			if _, err := b.store.PushBundle(ctx, segs, store.WaitForLocks); err != nil {
				return fmt.Errorf("push: %w", err)
			}
			if _, err := b.store.DeleteQueue(ctx, store.DefaultTenant(), "q"); err != nil {
				return fmt.Errorf("delete: %w", err)
			}
		}
		return nil
	})
	for n := range 7 {
		group.Go(func() error {
			for i := range longtest.Pick(20, 60) {
				p := popArgs(fmt.Sprintf("g%d", i/4), 100)
				p.MaxPartitions = len(names)
				if _, err := anyPop(ctx, b.store, i+n, names, p); err != nil {
					return fmt.Errorf("pop %d: %w", (i+n)%4, err)
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
}
