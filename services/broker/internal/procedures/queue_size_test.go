package procedures_test

import (
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func TestBoundedQueuesAreCountedAsInTheStatistics(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("empty", `{"maxSize": 7}`, false)
	b.configure("large", `{"maxSize": 7}`, false)
	b.configure("inactive", `{"maxSize": 7, "maxSizeActive": false}`, false)
	b.configure("unbounded", `{}`, false)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start)
		SELECT q.id, n, 19, n % 21 FROM queen.queues AS q, generate_series(1, $1::int) AS n WHERE q.name = 'large'`, longtest.Pick(200, 100_000))
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed)
		SELECT p.id, g.name, p.name::int * g.step % 20
		FROM queen.log_partitions AS p, (VALUES ('a', 3), ('b', 7), ('__QUEUE_MODE__', 2)) AS g (name, step) WHERE p.name::int % g.step <> 0`)
	b.Exec(`SELECT queen.log_refresh_all_stats_v1()`)

	queues, err := b.store.BoundedQueues(t.Context())
	require.NoError(t, err)
	ids := map[string]uuid.UUID{}
	for _, q := range queues {
		require.EqualValues(t, 7, q.MaxSize)
		ids[q.Name] = q.ID
	}
	require.Len(t, ids, 2)
	began := time.Now()
	pending, err := b.store.QueuesPending(t.Context(), []uuid.UUID{ids["large"], uuid.New(), ids["empty"]})
	require.NoError(t, err)
	t.Logf("counted in %s", time.Since(began))
	want := b.Count(`SELECT pending_messages FROM queen.queue_figures_v1($1)`, ids["large"])
	require.Positive(t, want)
	require.Equal(t, []int64{want, 0, 0}, pending)
}

func TestDelayedAndStagedMessagesCountTowardsMaxSize(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"maxSize": 10}`, false)
	const count = `SELECT (queen.queues_pending_v1(ARRAY[id]))[1] FROM queen.queues WHERE name = 'q'`
	tables, session := []string{"log_staged", "log_staged_delayed"}, b.Session()
	stage := func(tenant uuid.UUID, queue string, n int) {
		b.Exec(`WITH m AS (SELECT $1::UUID AS tenant, gen_random_uuid() AS id, $2::TEXT AS queue, 'p' || i AS part FROM generate_series(1, $3::INT) AS i),
			d AS (INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", payload) SELECT now() + INTERVAL '1 day', m.*, '1' FROM m)
			INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload) SELECT queen.log_staged_shard_v1(queue, part), m.*, '1' FROM m`, tenant, queue, n)
	}
	requireCount := func(want int64) {
		t.Helper()
		require.Equal(t, want, b.Count(count))
		for table, reads := range b.ReadsOf(session, tables, count) {
			require.Zero(t, reads.Scans, table)
			require.LessOrEqual(t, reads.Rows, want, table)
		}
	}
	requireCount(0) // this plans the call for empty tables
	stage(store.DefaultTenant(), "other", 1000)
	stage(uuid.New(), "q", 1000)
	stage(store.DefaultTenant(), "q", 3)
	requireCount(6)
	b.Exec(`ANALYZE queen.log_staged, queen.log_staged_delayed`)
	requireCount(6)
	stage(store.DefaultTenant(), "q", 1000)
	requireCount(10) // the count stops at maxSize
}
