package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

// seededAtOnce is the most partitions that get their cursors in the registration's transaction.
const seededAtOnce = 10_000

// subscribeAmong registers group g in mode new on a queue with this many partitions, none of which
// has a message for it. It reports whether seeding is pending. Partition "first" is in the first
// page.
func (b *popBench) subscribeAmong(partitions int) (pending bool) {
	b.t.Helper()
	b.lay("q", "old", laid{0, 1, hour, nil})
	b.Exec(`INSERT INTO queen.log_partitions (id, queue_id, name)
		SELECT x.id::uuid, q.id, x.name FROM queen.queues AS q,
		(VALUES (lpad('1', 32, '0'), 'first'), (repeat('f', 32), 'last')) AS x (id, name)`)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start)
		SELECT q.id, 'l' || g, 4, 5 FROM queen.queues AS q, generate_series(4, $1) AS g`, partitions)
	p := popArgs("g", 5)
	p.SubMode = "new"
	r := b.must(b.store.PopWildcard(b.t.Context(), "q", p))
	require.Empty(b.t, r.Claimed)
	return r.Seeding
}

// subscribePaged leaves group g with all pages pending. The short form avoids creating enough
// partitions for that, and resets the registration of a small queue instead.
func (b *popBench) subscribePaged() {
	b.t.Helper()
	if !b.subscribeAmong(longtest.Pick(50, seededAtOnce+1)) {
		b.Exec(`DELETE FROM queen.log_consumers; DELETE FROM queen.consumer_watermarks;
			UPDATE queen.consumer_groups_metadata SET seed_page = 0, seed_from = subscription_timestamp`)
	}
}

// seedRest seeds the remaining pages and returns their number.
func (b *popBench) seedRest() (pages int) {
	b.t.Helper()
	for ; ; pages++ {
		more, err := b.store.SeedNext(b.t.Context())
		require.NoError(b.t, err)
		if !more {
			return pages
		}
	}
}

func TestLargeQueueIsSeededInPagesAfterTheRegistration(t *testing.T) {
	t.Parallel()
	const atTheEnd = `SELECT count(*) FROM queen.log_consumers AS c JOIN queen.log_partitions AS p
		ON p.id = c.partition_id WHERE c.committed = p.last_offset`
	small := longtest.Pick(100, seededAtOnce)
	for _, c := range []struct{ partitions, cursors, pages int }{{small, small, 0}, {seededAtOnce + 1, 0, 256}} {
		b := setupPop(t)
		require.Equal(t, c.pages > 0, b.subscribeAmong(c.partitions))
		require.EqualValues(t, c.cursors, b.Count(atTheEnd))
		require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.queues AS q, queen.log_queue_groups_v1(q.id)`), "retention waits for the group")
		require.Equal(t, c.pages, b.seedRest())
		require.EqualValues(t, c.partitions, b.Count(atTheEnd))
	}
}

func TestFirstContactsContinueWhileAPageIsSeeded(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.subscribePaged()
	b.Queued(segment("q", "first", 1))
	b.Queued(segment("q", "last", 2))
	listed, err := b.hotlistReseed(t.Context(), store.DefaultTenant(), "q", "g", uuid.Nil, 100)
	require.NoError(t, err)
	require.Len(t, listed, 2, "only partitions that have something for the group")

	release := b.hold(`SELECT queen.log_seed_next_v1()`)
	require.Zero(t, b.seedRest(), "a second broker leaves it to the first")
	require.Equal(t, []span{{"last", 0, 0}}, b.wildcard("q", listArgs(5, 5)), "a pop does not wait for the page")
	release()
	require.Equal(t, []span{{"first", 0, 0}}, b.wildcard("q", listArgs(5, 5)))
	require.Equal(t, 255, b.seedRest(), "another broker resumes after the first page")
}

func TestDeletingAGroupStopsItsSeeding(t *testing.T) {
	t.Parallel()
	for _, metadata := range []bool{true, false} {
		b := setupPop(t)
		b.subscribePaged()
		_, err := b.store.DeleteGroupStep(t.Context(), store.DefaultTenant(), "q", "g", metadata, admin.GroupStep{})
		require.NoError(t, err)
		require.Zero(t, b.seedRest())
	}
}

func TestSeeksAndSubscriptionChangesApplyToUnseededCursors(t *testing.T) {
	t.Parallel()
	for change, want := range map[string][]span{
		`update_consumer_group_subscription_v1('g', now())`:      {{"last", 0, 0}},
		`update_consumer_group_subscription_v1('g', 'epoch')`:    {{"last", 0, 0}},
		`log_seek_partition_v1('g', 'q', 'old', FALSE, 'epoch')`: {{"last", 0, 0}, {"old", 0, 0}},
	} {
		for _, paged := range []bool{false, true} {
			b := setupPop(t)
			b.subscribePaged()
			b.Queued(segment("q", "last", 1))
			b.Exec(`SELECT queen.` + change)
			if paged {
				b.seedRest()
			}
			require.ElementsMatch(t, want, b.wildcard("q", listArgs(5, 5)), "%s, paged: %t", change, paged)
		}
	}
}
