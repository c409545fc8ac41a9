package procedures_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// advisoryLocksMax is how many advisory locks one transaction may hold.
const advisoryLocksMax = 78

// spread creates the queues q1, q2, ... in namespace ns, each with partitions p1, p2, ... of one
// message.
func (b *popBench) spread(queues, partitions int) {
	b.t.Helper()
	b.Exec(`INSERT INTO queen.queues (name, namespace) SELECT 'q' || n, 'ns' FROM generate_series(1, $1::int) AS n ON CONFLICT DO NOTHING`, queues)
	b.Exec(`WITH made AS (
			INSERT INTO queen.log_partitions (queue_id, name, last_offset)
			SELECT q.id, 'p' || n, 0 FROM queen.queues AS q, generate_series(1, $1::int) AS n RETURNING id)
		INSERT INTO queen.log_segments SELECT id, 0, 0, now(), '\x01' FROM made`, partitions)
}

// withinLockBound runs a query for one number, and checks the advisory locks of its transaction.
func (b *popBench) withinLockBound(query string) (n int) {
	b.t.Helper()
	var locks int
	b.inTx(func(ctx context.Context, tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, query).Scan(&n); err != nil {
			return err
		}
		return tx.QueryRow(ctx, `SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()`).Scan(&locks)
	})
	require.LessOrEqual(b.t, locks, advisoryLocksMax, query)
	return n
}

// These pops of group g return the number of partitions that they served.
const (
	discoverAll = `SELECT jsonb_array_length(queen.log_pop_discover_wire_v1('ns', '', 'g', 1000, 60, 'w', TRUE, 0, 'all', '') -> 'partitions')`
	wildcardAll = `SELECT cardinality(blobs) FROM queen.log_pop_wildcard_bin_v1('q1', 'g', 1000, 60, 'w', TRUE, 0, 'all', '')`
	listAll     = `SELECT cardinality(blobs) FROM queen.log_pop_list_v1('q1', 'g',
		ARRAY(SELECT 'p' || n FROM generate_series(1, 64) AS n), 1000, 60, 'w', TRUE, 0, 'all', '')`
)

func TestPopsServeAnyNumberOfNewPartitionsWithFewAdvisoryLocks(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	many := longtest.Pick(100, 512)
	for _, c := range []struct {
		pop                string
		queues, partitions int
	}{
		{discoverAll, 1, many}, {discoverAll, many / 2, 2}, {discoverAll, 12, 2}, {discoverAll, 13, 2}, {discoverAll, 24, 1}, {discoverAll, 25, 1},
		{wildcardAll, 1, many}, {wildcardAll, 1, 64}, {wildcardAll, 1, 65}, {discoverAll, 11, 4}, {discoverAll, 12, 4}, {listAll, 1, 64},
	} {
		for _, registered := range []bool{false, true} {
			b.Exec(`DELETE FROM queen.queues; DELETE FROM queen.consumer_groups_metadata`)
			if registered {
				b.spread(c.queues, 0)
				require.Zero(t, b.withinLockBound(discoverAll), "a registration and an empty scan")
			}
			b.spread(c.queues, c.partitions)
			require.Equal(t, c.queues*c.partitions, b.withinLockBound(c.pop), "%+v, registered: %t", c, registered)
		}
	}
}

func TestListPopsOfNewPartitionsDoNotExcludeEachOther(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(1, 128)
	b.registered("q1", "g")
	b.hold(strings.Replace(listAll, "(1, 64)", "(65, 128)", 1))
	require.Equal(t, 64, b.withinLockBound(listAll))
}

// A concurrent first contact prevents the pop from locking the whole queue or group.
func TestContendedFirstContactsEventuallyServeEveryPartition(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ queues, partitions int }{{1, 100}, {60, 1}} {
		b := setupPop(t)
		b.spread(c.queues, 0)
		b.discover("ns", "", popArgs("g", 1))
		b.spread(c.queues, c.partitions)
		b.hold(`SELECT queen.log_pop_v1('q1', 'p1', 'g', 1, 60, 'other')`)
		for left := c.queues*c.partitions - 1; left > 0; {
			served := b.withinLockBound(discoverAll)
			require.Positive(t, served, "%+v: %d left", c, left)
			left -= served
		}
	}
}

func TestPopDuringPageSeedingServesMostPartitionsWithFewAdvisoryLocks(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(1, 400)
	b.Exec(`INSERT INTO queen.consumer_groups_metadata (consumer_group, queue_id, subscription_mode, subscription_timestamp, seed_page, seed_from)
		SELECT 'g', id, 'all', 'epoch', 0, 'epoch' FROM queen.queues`)
	release := b.hold(`SELECT queen.log_seed_next_v1()`)
	served := b.withinLockBound(wildcardAll)
	require.EqualValues(t, b.Count(`SELECT count(*) FROM queen.log_partitions WHERE get_byte(uuid_send(id), 0) % 4 > 0`), served)
	release()
	require.Equal(t, 400-served, b.withinLockBound(wildcardAll))
}

func TestEmptyScansReachEveryQueueWithFewAdvisoryLocks(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(100, 0)
	require.Zero(t, b.withinLockBound(discoverAll))
	b.Exec(`DELETE FROM queen.consumer_watermarks`)
	for range 5 {
		require.Zero(t, b.withinLockBound(discoverAll))
	}
	require.EqualValues(t, 100, b.Count(`SELECT count(*) FROM queen.consumer_watermarks`))
}

func TestSeeksAndDeletionsOfAGroupTakeFewAdvisoryLocks(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(100, 2)
	require.Equal(t, 200, b.withinLockBound(discoverAll))
	require.Equal(t, 2, b.withinLockBound(`SELECT (queen.log_seek_consumer_group_v1('g', 'q1', TRUE) -> 'partitionsUpdated')::int`))
	require.Equal(t, 200, b.withinLockBound(`SELECT (queen.log_delete_consumer_group_v1('g') -> 'deletedPartitions')::int`))
}

func TestEmptyPopReportsContention(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.spread(1, 1)
	misses := func(group string) (m [3]store.PopMiss) {
		for i, route := range []string{"partition", "queue", "labels"} {
			r := b.searches("ns", "q1", "p1")[route](popArgs(group, 1))
			require.Empty(t, r.Claimed, route)
			m[i] = r.Miss
		}
		return m
	}
	const first = `SELECT queen.log_pop_discover_wire_v1('ns', '', '%s', 1, 60, 'first', FALSE, 1, 'all', '')`
	contended := store.PopMiss{Contended: true}

	release := b.hold(fmt.Sprintf(first, "g"))
	require.Equal(t, [3]store.PopMiss{contended, {Contended: true, Unregistered: true}, {Unregistered: true}}, misses("g"), "a registration")
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.consumer_watermarks`))
	release()
	require.Zero(t, misses("g"), "a lease is not contention")

	for name, change := range map[string]string{
		"a claim":         `UPDATE queen.log_consumers SET worker_id = NULL`,
		"a first contact": `DELETE FROM queen.log_consumers`,
	} {
		b.Exec(change)
		release = b.hold(fmt.Sprintf(first, "g"))
		require.Equal(t, [3]store.PopMiss{contended, contended, contended}, misses("g"), name)
		release()
	}
}
