package retention_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// disableLockTimeout makes the leader's session wait for locks without a practical limit.
func (b *bench) disableLockTimeout() {
	b.T.Helper()
	require.NoError(b.T, b.onLeader(`SET lock_timeout = 0; SET statement_timeout = 0`))
}

// A locked partition makes the step time out, but the leader keeps its session and its lock.
func TestAStepGivesUpOnAPartitionThatIsHeld(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.Fill("q", "p", 10, time.Hour)
	require.NoError(t, b.m.SetLockWait(t.Context(), 20*time.Millisecond))
	b.holding(pid, func(ctx context.Context, _ pgx.Tx) {
		_, err := b.m.RetentionStep(ctx, pid, ago(0), nil, 10)
		require.True(t, sqlcall.Locked(err), "%v", err)
		_, err = b.m.TxnsStep(ctx, pid, time.Now(), 10)
		require.True(t, sqlcall.Locked(err), "%v", err)
		got, err := b.session().TryLock(ctx)
		require.NoError(t, err)
		require.False(t, got)
	})
	require.Equal(t, []int64{0}, b.Bases(pid))
	require.Equal(t, int64(1), b.step(pid, ago(0), nil, 10).Deleted)
}

// After meeting one locked partition, a leader can wait less for the others.
func TestTheWaitForAPartitionCanBeShortened(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	for wait, want := range map[time.Duration]string{
		20 * time.Millisecond: "20ms", retention.StepLockWait: "1s", time.Nanosecond: "1ms", // 0 would mean no limit
	} {
		require.NoError(t, b.m.SetLockWait(t.Context(), wait))
		require.Equal(t, want, b.setting("lock_timeout"))
	}
	require.NoError(t, b.m.SetLockWait(t.Context(), 20*time.Millisecond))
	require.NoError(t, b.m.Unlock(t.Context()))
	_, err := b.m.TryLock(t.Context())
	require.NoError(t, err)
	require.Equal(t, "1s", b.setting("lock_timeout"))
}

// A step that waited for a push sees the segment that the push wrote.
func TestAStepThatWaitedForAPush(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.disableLockTimeout()
	pid := b.Fill("q", "p", 10, time.Hour)
	steps := make(chan error, 1)
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		require.NoError(t, pushIn(ctx, tx, "p"))
		go func() {
			_, err := b.m.RetentionStep(t.Context(), pid, ago(time.Minute), nil, 10)
			steps <- err
		}()
		require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
	})
	require.NoError(t, <-steps)
	require.Equal(t, []int64{10}, b.Bases(pid))
	require.Zero(t, b.WrongWatermarks())
}

// A push that waited for a step that emptied its partition sets the watermark again.
func TestAPushThatWaitedForAStep(t *testing.T) {
	t.Parallel()
	for name, partitions := range map[string][]string{"one partition": {"a"}, "several": {"a", "b"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeader(t)
			segs := func() (all []store.PushSegment) {
				for _, partition := range partitions {
					all = append(all, sqltest.Fresh("q", partition, 3))
				}
				return all
			}
			b.Push(segs()...)
			pushed := make(chan error, 1)
			b.InTx(func(ctx context.Context, tx pgx.Tx) {
				_, err := tx.Exec(ctx, `SELECT queen.log_retention_step_v1(id, 'infinity', NULL, 10), queen.log_txns_purge_step_v1(id, 'infinity', 10)
					FROM queen.log_partitions`)
				require.NoError(t, err)
				go func() {
					_, err := b.Store.PushBundle(t.Context(), segs(), store.WaitForLocks)
					pushed <- err
				}()
				require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
			})
			require.NoError(t, <-pushed)
			require.Zero(t, b.WrongWatermarks())
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE oldest_live_at IS NULL`))
		})
	}
}

// Cleanup skips a partition that a push, a cursor creation or a consumer has locked.
func TestCleanupSkipsLockedPartitions(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.dead("q", "p")
	for i, lock := range []string{
		`SELECT FROM queen.log_partitions WHERE id = $1 FOR NO KEY UPDATE`,
		`SELECT FROM queen.log_partitions WHERE id = $1 FOR KEY SHARE`,
		`SELECT FROM queen.log_consumers WHERE partition_id = $1 FOR UPDATE`,
	} {
		free := b.dead("q", fmt.Sprint("free", i))
		b.InTx(func(ctx context.Context, tx pgx.Tx) {
			_, err := tx.Exec(ctx, lock, pid)
			require.NoError(t, err)
			c := b.cleanup(retention.PartitionKey{}, 10)
			require.Equal(t, int64(1), c.Deleted, lock)
			require.Equal(t, 2, c.Examined)
		})
		require.True(t, b.exists(pid), lock)
		require.False(t, b.exists(free), lock)
	}
	require.Equal(t, int64(1), b.cleanup(retention.PartitionKey{}, 10).Deleted)
}

// Cleanup checks a partition again under its locks, and that check decides.
func TestTheCleanupDecidesUnderItsLocks(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid := b.dead("q", "p")
	b.Exec(`CREATE SEQUENCE public.asked`)
	b.Exec(`CREATE OR REPLACE FUNCTION queen.log_partition_dead_v1(p_pid UUID, p_cutoff TIMESTAMPTZ) RETURNS BOOLEAN LANGUAGE sql
		AS $$ SELECT nextval('public.asked') = 1 $$`)
	require.Zero(t, b.cleanup(retention.PartitionKey{}, 10).Deleted)
	require.True(t, b.exists(pid))
	require.Equal(t, int64(2), b.Count(`SELECT last_value FROM public.asked`))
}

// A push that resolved the id before the cleanup writes nothing and fails, and its retry creates
// the partition again. The store retries by itself if the caller supplied the id.
func TestAPushThatRacesACleanup(t *testing.T) {
	t.Parallel()
	for name, known := range map[string]bool{"by name": false, "by id": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeader(t)
			pid := b.dead("q", "p")
			seg := sqltest.Fresh("q", "p", 1)
			if known {
				seg.PartitionID = pid
			}
			pushed := make(chan error, 1)
			b.InTx(func(ctx context.Context, tx pgx.Tx) {
				_, err := tx.Exec(ctx, `SELECT queen.log_partition_cleanup_step_v1(now() - interval '30 days', 10)`)
				require.NoError(t, err)
				go func() {
					_, err := b.Store.PushBundle(t.Context(), []store.PushSegment{seg}, store.WaitForLocks)
					pushed <- err
				}()
				require.NoError(t, sqltest.WaitUntilBlocked(ctx, tx, 1))
			})
			if err := <-pushed; !known {
				require.True(t, sqltest.Aborted(err), "%v", err)
				require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_segments`))
				b.Queued(seg)
			}
			require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_segments WHERE partition_id <> $1 AND base_offset = 0`, pid))
			require.Zero(t, b.WrongWatermarks())
		})
	}
}

// Pushes, pops and all maintenance steps run concurrently, and cleanup deletes partitions as soon
// as they are empty. There must be no deadlock, no lost write and no wrong watermark.
func TestMaintenanceAmongTraffic(t *testing.T) {
	t.Parallel()
	const partitions = 12
	rounds := longtest.Pick(25, 80)
	b := setupLeader(t)
	b.disableLockTimeout()
	var pushed atomic.Int64
	var group errgroup.Group
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var traffic errgroup.Group
	for range 3 {
		traffic.Go(func() error {
			for range rounds {
				var segs []store.PushSegment
				for _, partition := range rand.Perm(partitions)[:1+rand.IntN(3)] {
					segs = append(segs, sqltest.Fresh("q", fmt.Sprint("partition", partition), 1+rand.IntN(3)))
				}
				if err := pushUntilStored(t.Context(), b.Store, segs); err != nil {
					return err
				}
				for _, s := range segs {
					pushed.Add(int64(s.Count))
				}
			}
			return nil
		})
	}
	traffic.Go(func() error {
		for range rounds {
			if err := pushUntilStored(t.Context(), b.Store, []store.PushSegment{sqltest.Fresh("doomed", "p", 1), sqltest.Fresh("doomed", "p2", 1)}); err != nil {
				return err
			}
			if err := b.Try(`SELECT queen.delete_queue_v1($1)`, "doomed"); err != nil {
				return fmt.Errorf("delete: %w", err)
			}
		}
		return nil
	})
	traffic.Go(func() error {
		for i := range rounds {
			p := store.Pop{Tenant: store.DefaultTenant(), Group: fmt.Sprintf("g%d", i%3), Budget: 100, AutoAck: true, MaxPartitions: partitions}
			if _, err := b.Store.PopWildcard(t.Context(), "q", p); err != nil && !sqltest.Aborted(err) {
				return fmt.Errorf("pop: %w", err)
			}
		}
		return nil
	})
	for range 2 {
		m := b.session()
		group.Go(func() error { return runMaintenance(ctx, b, m) })
	}
	err := traffic.Wait()
	// The pushes may never have left a partition empty for a whole round of steps.
	assert.Eventually(t, func() bool {
		return b.Count(`SELECT count(*) FROM queen.retention_history WHERE retention_type = '__partition_deleted__'`) > 0
	}, 30*time.Second, 5*time.Millisecond, "a partition was cleaned up")
	stop()
	require.NoError(t, group.Wait())
	require.NoError(t, err)

	require.Zero(t, b.WrongWatermarks())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_txns AS t WHERE NOT EXISTS (SELECT 1 FROM queen.log_partitions AS p WHERE p.id = t.partition_id)`))
	var stored, gone int64
	b.One([]any{&stored}, `SELECT coalesce(sum(end_offset - base_offset + 1), 0) FROM queen.log_segments`)
	b.One([]any{&gone}, `SELECT coalesce(sum(h.messages_deleted), 0) FROM queen.retention_history AS h WHERE h.retention_type = 'retention'`)
	require.Equal(t, pushed.Load(), stored+gone, "each message is stored, or in the history")
}

// pushUntilStored retries a push for as long as it is aborted.
func pushUntilStored(ctx context.Context, s *store.Store, segs []store.PushSegment) error {
	for {
		_, err := s.PushBundle(ctx, segs, store.WaitForLocks)
		if err == nil {
			return nil
		}
		if !sqltest.Aborted(err) {
			return fmt.Errorf("push: %w", err)
		}
	}
}

// runMaintenance runs every kind of maintenance step on all partitions of queue q until ctx ends.
func runMaintenance(ctx context.Context, b *bench, m *retention.Session) error {
	// Steps are not cancelled, because a lost response would fail the test.
	work := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		var partitions []uuid.UUID
		var queue uuid.UUID
		err := b.DB.Do(work, "test", func(ctx context.Context, conn *pgx.Conn) error {
			return conn.QueryRow(ctx, `SELECT coalesce(array_agg(p.id), '{}'), coalesce((array_agg(q.id))[1], gen_random_uuid())
				FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = 'q'`).Scan(&partitions, &queue)
		})
		if err != nil {
			return err
		}
		now := time.Now().Add(-time.Millisecond)
		shared := rand.IntN(len(partitions) + 1)
		if _, err := m.SharedRetentionStep(work, queue, partitions[:shared], &now, nil, 1+rand.IntN(20)); err != nil {
			return err
		}
		if _, err := m.SharedTxnsStep(work, partitions[:shared], now, 1+rand.IntN(20)); err != nil {
			return err
		}
		for _, pid := range partitions[shared:] {
			if _, err := m.RetentionStep(work, pid, &now, nil, 1+rand.IntN(20)); err != nil {
				return err
			}
			if _, err := m.TxnsStep(work, pid, now, 1+rand.IntN(20)); err != nil {
				return err
			}
		}
		if _, err := m.CleanupStep(work, now, retention.PartitionKey{}, 10); err != nil {
			return err
		}
		if _, err := m.WalkStep(work, uuid.Nil, 100, true); err != nil {
			return err
		}
	}
	return nil
}
