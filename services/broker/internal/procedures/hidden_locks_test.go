package procedures_test

import (
	"context"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// PostgreSQL waits for locks implicitly in three places, and the lock order must account for them:
//
//   - The second update of a row in one transaction checks its foreign key again, and so
//     locks the parent row FOR KEY SHARE after the child.
//   - INSERT ... ON CONFLICT DO NOTHING waits for a transaction that is updating the
//     conflicting row.
//   - FOR KEY SHARE SKIP LOCKED of a row that was updated since the statement began follows
//     its newer versions, and waits for a transaction that has locked them.

// deletion starts the deletion of queue q. These tests call procedures directly, because the broker's
// call releases its locks after a short wait and tries again, which would also hide a deadlock.
func (b *popBench) deletion(group *errgroup.Group) {
	group.Go(func() error { return b.Try(`SELECT queen.delete_queue_v1('q')`) })
}

// promptly runs a statement that must not wait for a lock.
func (b *popBench) promptly(sql string, args ...any) {
	b.t.Helper()
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '200ms'`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, sql, args...)
		return err
	})
}

func TestADeletionWaitsForAnAckAndThePopThatSharesItsTransaction(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{n: 2})
	require.Len(t, b.wildcard("q", popArgs("g", 1)), 1)
	var group errgroup.Group
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT queen.log_ack_at_v1($1, 'g', 'w-g', 0)`, pid); err != nil {
			return err
		}
		b.deletion(&group)
		if err := sqltest.WaitUntilBlocked(ctx, tx, 1); err != nil {
			return err
		}
		var offset int64
		return tx.QueryRow(ctx, `SELECT r_start_idx FROM queen.log_pop_v1('q', 'p', 'g', 1, 60, 'next')`).Scan(&offset)
	})
	require.NoError(t, group.Wait())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers`))
}

func TestDeletionWaitsForATransactionThatWritesAPartitionTwice(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(context.Context, *bench) error{
		"bundle": func(ctx context.Context, b *bench) error {
			return failure(b.PushRepeating(ctx, segment("q", "p", 2), segment("q", "p", 3)))
		},
		"transaction": func(ctx context.Context, b *bench) error {
			_, err := b.store.Transaction(ctx, store.Transaction{
				Tenant: store.DefaultTenant(), Pushes: []store.PushSegment{segment("q", "p", 2), segment("q", "p", 3)},
			})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			b.Queued(segment("q", "p", 1))
			release := b.hold(`SELECT FROM queen.log_partitions FOR NO KEY UPDATE`)
			var group errgroup.Group
			group.Go(func() error { return write(t.Context(), b.bench) })
			b.waiting(1)
			b.deletion(&group)
			b.waiting(2)
			release()
			require.NoError(t, group.Wait())
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_txns`))
		})
	}
}

// The deletion has already locked the cursors, so it would not hold one that was created now.
func TestNoCursorIsMadeWhileItsQueueIsBeingDeleted(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{n: 1})
	b.start(pid, "slow", -1)
	release := b.hold(`SELECT FROM queen.log_consumers FOR UPDATE`)
	var group errgroup.Group
	b.deletion(&group)
	b.waiting(1)
	require.Empty(t, b.specific("q", "p", popArgs("g", 1)))
	require.Equal(t, int64(1), b.cursors(pid))
	release()
	require.NoError(t, group.Wait())
}

// The scan is stopped between two queues, of which the second is then configured and deleted.
func TestAnEmptyScanDoesNotWaitForADeletionThatWaitsForItsCursor(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.Exec(`INSERT INTO queen.queues (id, name) VALUES (repeat('1', 32)::uuid, 'first'), (repeat('2', 32)::uuid, 'q')`)
	b.start(b.lay("q", "p"), "g", -1)
	b.Exec(`CREATE FUNCTION queen.stop() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
		CREATE TRIGGER stop BEFORE INSERT ON queen.consumer_watermarks FOR EACH ROW EXECUTE FUNCTION queen.stop()`)
	release := b.hold(`SELECT pg_advisory_xact_lock(1)`)
	var group errgroup.Group
	group.Go(func() error {
		return b.db.Do(t.Context(), "scan", func(ctx context.Context, conn *pgx.Conn) error {
			return failure(conn.Exec(ctx, `SELECT FROM queen.log_consumers FOR UPDATE;
				SELECT queen.log_pop_empty_scan_v1(ARRAY(SELECT id FROM queen.queues), 'g', now(), now(), TRUE)`))
		})
	})
	b.waiting(1)
	b.option("q", "lease_time", 5)
	b.deletion(&group)
	b.waiting(2)
	release()
	require.NoError(t, group.Wait())
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.consumer_watermarks`), "of the queue that stays")
}

// The refresh is stopped in the statement that locks new queues, its first after an advisory lock.
func TestARefreshDoesNotWaitForTheDeletionOfAQueueJustConfigured(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p")
	b.Exec(`CREATE OR REPLACE FUNCTION queen.queue_figures_v1(p_queue UUID) RETURNS SETOF queen.stats LANGUAGE plpgsql STABLE AS $$
		BEGIN PERFORM pg_advisory_xact_lock(1) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory'; END $$`)
	release := b.hold(`SELECT pg_advisory_xact_lock(1)`)
	var group errgroup.Group
	group.Go(func() error { return failure(b.store.RefreshStatsNow(t.Context())) })
	b.waiting(1)
	b.option("q", "lease_time", 5)
	b.hold(`SELECT FROM queen.queues FOR UPDATE`)
	release()
	require.NoError(t, group.Wait())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.stats WHERE stat_type = 'queue'`))
}

// A subscription change may hold the group's records for other queues while it waits for this one.
func TestAGroupsDeletionThatWaitsForACursorHoldsNoRecord(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.lay("q", "p", laid{n: 1})
	require.Len(t, b.wildcard("q", popArgs("g", 1)), 1)
	release := b.hold(`SELECT FROM queen.log_consumers FOR UPDATE`)
	var group errgroup.Group
	group.Go(func() error {
		return b.Try(`SELECT queen.log_delete_group_step_v1('g', 'q', TRUE, $1, $2, $3, 0)`, store.DefaultTenant(), uuid.Nil, admin.GroupStepLanes)
	})
	b.waiting(1)
	b.promptly(`SELECT FROM queen.consumer_groups_metadata FOR UPDATE`)
	release()
	require.NoError(t, group.Wait())
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.consumer_groups_metadata`))
}

// Each call tries to create a row that already exists and that another transaction is updating.
func TestInsertsDoNotWaitForExistingRows(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]string{
		"first contact": `SELECT queen.log_first_contact_v1(ARRAY(SELECT id FROM queen.log_partitions), 'g', 'all', '')`,
		"registration":  `SELECT FROM queen.log_pop_wildcard_bin_v1('q', 'g', 1, 60, 'w', FALSE, 1, 'all', '')`,
		"provisioning": `SELECT queen.log_provision_v1(array_agg(q.tenant_id), array_agg(q.name::text), array_agg(n))
			FROM queen.queues AS q, unnest('{old,new}'::text[]) AS n`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			b.start(b.lay("q", "old", laid{n: 1}), "g", -1)
			b.lay("q", "other", laid{n: 1})
			b.hold(`UPDATE queen.log_consumers SET committed = 0; UPDATE queen.log_partitions SET log_start = 0 WHERE name = 'old'`)
			const rows = `SELECT (SELECT count(*) FROM queen.log_consumers) + (SELECT count(*) FROM queen.log_partitions)`
			before := b.Count(rows)
			b.promptly(call)
			require.Equal(t, before+1, b.Count(rows))
		})
	}
}

func TestBundleWithANewPartitionDoesNotWaitForItsOtherQueues(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.Queued(segment("held", "p", 1))
	b.hold(`SELECT FROM queen.queues FOR UPDATE; UPDATE queen.queues SET lease_time = 5; UPDATE queen.log_partitions SET log_start = 0`)
	b.promptly(`SELECT queen.log_push_multi_v1('{held,q}', '{p,new}', '{1,1}', ARRAY[$1::bytea, $1], '{-2,-2}', ARRAY[$1::bytea, $1],
		p_wait_ms => 0)`, hash(2))
	require.Equal(t, int64(2), b.Count(`SELECT count(*) FROM queen.log_segments`), "the new partition is written, the held one is not")
}

// The rows are stored in the reverse of their key order, which is the lock order.
func TestDeletionsThatWaitForTheFirstRowHoldNoneOfTheOthers(t *testing.T) {
	t.Parallel()
	const ids = `FROM unnest('{2,1}'::text[]) AS n, CAST(repeat(n, 32) AS uuid) AS made (id)`
	const deleteQueue = `SELECT queen.delete_queue_v1('q')`
	for name, c := range map[string]struct{ table, key, fill, remove string }{
		"dead letters of a queue": {
			"log_dlq", "id",
			`(id, partition_id, consumer_group, "offset") SELECT made.id, p.id, n, 0 ` + ids + `, queen.log_partitions AS p`,
			deleteQueue,
		},
		"records of a queue": {
			"consumer_groups_metadata", "id",
			`(id, queue_id, consumer_group, subscription_mode, subscription_timestamp)
				SELECT made.id, q.id, (3 - n::int)::text, 'all', now() ` + ids + `, queen.queues AS q`,
			deleteQueue,
		},
		"watermarks of a queue": {
			"consumer_watermarks", "consumer_group",
			`(queue_id, consumer_group) SELECT q.id, n ` + ids + `, queen.queues AS q`,
			deleteQueue,
		},
		"records of a group": {
			"consumer_groups_metadata", "id",
			`(id, tenant_id, consumer_group, namespace, subscription_mode, subscription_timestamp)
				SELECT made.id, q.tenant_id, 'g', (3 - n::int)::text, 'all', now() ` + ids + `, queen.queues AS q`,
			`SELECT queen.log_delete_group_step_v1('g', NULL, TRUE, tenant_id, '00000000-0000-0000-0000-000000000000', 1, 0) FROM queen.queues`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			b.lay("q", "p")
			b.Exec(`INSERT INTO queen.` + c.table + c.fill)
			release := b.hold(`SELECT FROM queen.` + c.table + ` ORDER BY ` + c.key + ` LIMIT 1 FOR UPDATE`)
			var group errgroup.Group
			group.Go(func() error {
				_, err := b.Query(`SELECT count(*)::text FROM (` + c.remove + `) AS x`)
				return err
			})
			b.waiting(1)
			b.promptly(`SELECT FROM queen.` + c.table + ` ORDER BY ` + c.key + ` DESC LIMIT 1 FOR UPDATE`)
			release()
			require.NoError(t, group.Wait())
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.`+c.table))
		})
	}
}
