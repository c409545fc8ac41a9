package procedures_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// Overlapping bundles in random partition order, which also create the partitions, neither deadlock
// nor leave gaps in the offsets.
func TestConcurrentBundlesKeepEveryPartitionInOrder(t *testing.T) {
	t.Parallel()
	const pushers, partitions = 16, 8
	rounds := longtest.Pick(6, 25)
	b := setup(t)
	var group errgroup.Group
	for range pushers {
		group.Go(func() error {
			for range rounds {
				var bundle []store.PushSegment
				for _, partition := range rand.Perm(partitions)[:1+rand.IntN(partitions)] {
					// Two queues exercise the ordering of both queue and partition inserts.
					bundle = append(bundle, sqltest.Fresh(fmt.Sprintf("q%d", partition%2), fmt.Sprintf("p%d", partition), 1+rand.IntN(5)))
				}
				if _, err := b.store.PushBundle(t.Context(), bundle, store.WaitForLocks); err != nil {
					return err
				}
			}
			return nil
		})
	}
	require.NoError(t, group.Wait(), "40P01 here is a broken lock order")

	require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM queen.queues`))
	require.EqualValues(t, partitions, b.Count(`SELECT count(*) FROM queen.log_partitions`))
	for _, table := range []string{"log_segments", "log_txns"} {
		require.Zero(t, b.Count(`SELECT count(*) FROM (
			SELECT base_offset, created_at,
				lag(end_offset, 1, -1::bigint) OVER part AS before, lag(created_at, 1, '-infinity') OVER part AS earlier
			FROM queen.`+table+` WINDOW part AS (PARTITION BY partition_id ORDER BY base_offset)) s
			WHERE base_offset <> before + 1 OR created_at < earlier`), "contiguous ranges and monotone stamps in %s", table)
	}
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions p
		WHERE last_offset <> (SELECT max(end_offset) FROM queen.log_segments s WHERE s.partition_id = p.id)`))
}

// Provisioning inserts in unique key order, whatever the order in the call. So a session that waits
// for the first key holds none of the later ones.
func TestProvisioningInsertsInKeyOrder(t *testing.T) {
	t.Parallel()
	const backwards = `SELECT array_agg(n ORDER BY n DESC) FROM (SELECT chr(g) AS n FROM generate_series(65, 90) AS g) AS x`
	cases := map[string]string{ // $1 is the list of names
		"queues":     `SELECT queen.log_provision_v1(array_fill('00000000-0000-0000-0000-000000000001'::uuid, ARRAY[cardinality($1::text[])]), $1, '{}')`,
		"partitions": `SELECT queen.log_provision_v1(array_fill('00000000-0000-0000-0000-000000000001'::uuid, ARRAY[cardinality($1::text[])]), array_fill('q'::text, ARRAY[cardinality($1::text[])]), $1)`,
	}
	for name, call := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.configure("q", `{}`, false)
			var names []string
			b.One([]any{&names}, backwards)
			waiter := make(chan error, 1)
			require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
				return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
					if _, err := tx.Exec(ctx, call, names[len(names)-1:]); err != nil {
						return err
					}
					go func() {
						waiter <- b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
							_, err := conn.Exec(ctx, call, names)
							return err
						})
					}()
					if err := sqltest.WaitUntilBlocked(ctx, tx, 1); err != nil {
						return err
					}
					_, err := tx.Exec(ctx, call, names) // deadlocks if the waiting session holds one of them
					return err
				})
			}))
			require.NoError(t, <-waiter)
		})
	}
}

// When many pushes race with the same id on a new partition, exactly one stores it.
func TestConcurrentDuplicatesAreStoredOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for id := range uint64(20) {
		stored := make(chan bool, 8)
		var group errgroup.Group
		for range cap(stored) {
			group.Go(func() error {
				v, err := b.store.PushBundle(t.Context(), []store.PushSegment{segment("q", "p", id)}, store.WaitForLocks)
				if err == nil {
					stored <- v[0].Status == store.PushQueued
				}
				return err
			})
		}
		require.NoError(t, group.Wait())
		close(stored)
		winners := 0
		for won := range stored {
			if won {
				winners++
			}
		}
		require.Equal(t, 1, winners, "id %d", id)
	}
	require.EqualValues(t, 20, b.Count(`SELECT count(*) FROM queen.log_segments`))
}

// A push waits for the partition while its queue is being deleted.
func TestPushThatWaitsForADeletedPartitionWritesNothing(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(segment("q", "p", 1))
	pushed := make(chan error, 1)
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `SELECT queen.delete_queue_v1('q')`); err != nil {
				return err
			}
			go func() {
				_, err := b.store.PushBundle(t.Context(), []store.PushSegment{segment("q", "p", 2)}, store.WaitForLocks)
				pushed <- err
			}()
			return sqltest.WaitUntilBlocked(ctx, tx, 1)
		})
	}))
	err := <-pushed
	require.Equal(t, sqlcall.Transient, sqlcall.Classify(err), "%v", err)
	require.False(t, sqlcall.Ambiguous(err))
	for _, table := range []string{"queues", "log_partitions", "log_segments", "log_txns"} {
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.`+table), table)
	}
	require.Zero(t, b.Queued(segment("q", "p", 2)).BaseOffset, "a second attempt creates the queue anew")
}

// Pushes race with deletions of their queue. Each push is either deleted with the queue or creates
// it again, and no orphaned rows remain.
func TestDeletionRacesPush(t *testing.T) {
	t.Parallel()
	b := setup(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var pushers, deleters errgroup.Group
	done := make(chan struct{})
	for range 6 {
		pushers.Go(func() error {
			for range 60 {
				for {
					_, err := b.store.PushBundle(ctx, []store.PushSegment{sqltest.Fresh("q", "a", 2), sqltest.Fresh("q", "b", 1), sqltest.Fresh("r", "a", 1)}, store.WaitForLocks)
					if err == nil {
						break
					}
					if !sqltest.Aborted(err) {
						return err
					}
				}
			}
			return nil
		})
	}
	var deleted int
	deleters.Go(func() error {
		for {
			select {
			case <-done:
				return nil
			default:
			}
			doc, err := b.store.DeleteQueue(ctx, store.DefaultTenant(), "q")
			if err != nil {
				return err
			}
			if object(t, doc)["deleted"] == true {
				deleted++
			}
		}
	})
	err := pushers.Wait()
	close(done)
	require.NoError(t, errors.Join(err, deleters.Wait()))
	require.Positive(t, deleted)

	b.assertNoOrphans()
	require.EqualValues(t, 360, b.Count(`SELECT count(*) FROM queen.log_segments s JOIN queen.log_partitions p ON p.id = s.partition_id
		JOIN queen.queues q ON q.id = p.queue_id WHERE q.name = 'r'`), "the neighbour queue lost nothing and gained nothing twice")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_partitions p
		WHERE last_offset <> (SELECT COALESCE(max(end_offset), -1) FROM queen.log_segments s WHERE s.partition_id = p.id)`))
}

// assertNoOrphans checks the tables that have no foreign key to their partition.
func (b *bench) assertNoOrphans() {
	b.t.Helper()
	for _, table := range []string{"log_txns", "log_dlq"} {
		require.Zero(b.t, b.Count(`SELECT count(*) FROM queen.`+table+` t
			WHERE NOT EXISTS (SELECT 1 FROM queen.log_partitions p WHERE p.id = t.partition_id)`), "rows of %s without a partition", table)
	}
	require.Zero(b.t, b.Count(`SELECT count(*) FROM queen.log_segments s FULL JOIN queen.log_txns t
		ON t.partition_id = s.partition_id AND t.base_offset = s.base_offset
		WHERE s.end_offset IS DISTINCT FROM t.end_offset OR s.created_at IS DISTINCT FROM t.created_at`))
}

// Creating a cursor and pushing can lock the same partition at once without waiting.
func TestPartitionLockLeavesKeyShareAlone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.Queued(segment("q", "p", 1)).PartitionID
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `SELECT queen.log_push_one_v1('q', 'p', 1, $1, -1, 'x')`, hash(2)); err != nil {
				return err
			}
			return insertCursor(ctx, b, pid, "g")
		})
	}))
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `INSERT INTO queen.log_consumers (partition_id, consumer_group) VALUES ($1, 'h')`, pid); err != nil {
				return err
			}
			b.Queued(segment("q", "p", 3))
			return nil
		})
	}))
}

func insertCursor(ctx context.Context, b *bench, pid uuid.UUID, group string) error {
	return b.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, `SET lock_timeout = '5s'`); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, `INSERT INTO queen.log_consumers (partition_id, consumer_group) VALUES ($1, $2)`, pid, group); err != nil {
			return err
		}
		_, err := conn.Exec(ctx, `RESET lock_timeout`)
		return err
	})
}
