package procedures_test

import (
	"fmt"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/internal/store"
)

// allRowsRead returns how many rows a call reads from all tables, by any kind of scan. Its changes are undone.
func (b *bench) allRowsRead(call string) int64 {
	b.t.Helper()
	const read = `SELECT sum(seq_tup_read + COALESCE(idx_tup_fetch, 0))::bigint FROM pg_stat_xact_user_tables`
	ctx := b.t.Context()
	tx, err := b.Session().Begin(ctx)
	require.NoError(b.t, err)
	defer func() { _ = tx.Conn().Close(ctx) }()
	var before, after int64
	require.NoError(b.t, tx.QueryRow(ctx, read).Scan(&before))
	_, err = tx.Exec(ctx, `SELECT queen.`+call)
	require.NoError(b.t, err, call)
	require.NoError(b.t, tx.QueryRow(ctx, read).Scan(&after))
	require.NoError(b.t, tx.Rollback(ctx))
	return after - before
}

func TestCallsForASmallQueueReadNothingOfALargeNeighbour(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const rows = 4000
	pid, _ := b.withDeadLetter("q", "g")
	b.Cursor(pid, "g", -1)
	b.writeWebhook(webhookWrite("q", "g"), webhooks.WebhookCreated)
	b.Exec(`SELECT queen.send('q', '1'), queen.send('q', '2', deliver_at => now() + interval '2 days')`)
	b.Exec(`WITH q AS (INSERT INTO queen.queues (tenant_id, name) VALUES (gen_random_uuid(), 'large') RETURNING id, tenant_id),
		n AS (SELECT q.*, generate_series(1, $1) AS n FROM q),
		p AS (INSERT INTO queen.log_partitions (queue_id, name, last_offset) SELECT id, n, 0 FROM n RETURNING id, name),
		c AS (INSERT INTO queen.log_consumers (partition_id, consumer_group, halted_offset) SELECT id, 'g', 0 FROM p),
		d AS (INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT p.id, 'g', n FROM p, n WHERE p.name = '1'),
		s AS (INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload) SELECT n % 64, tenant_id, id, 'large', 'p', '1' FROM n)
		INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", payload)
		SELECT now() + (n - 2000) * interval '1 s', tenant_id, id, 'large', 'p', '1' FROM n`, rows)
	b.Exec(`ANALYZE`)
	tenant := fmt.Sprintf(`'%s'`, store.DefaultTenant())
	filter := fmt.Sprintf(`'{"_tenant": "%s", "queue": "q", "toQueue": "q"}'`, store.DefaultTenant())
	for _, call := range []string{
		`log_purge_delayed_step_v1(` + tenant + `, 'q', NULL, FALSE, NULL, NULL, NULL, 5000)`,
		`log_purge_staged_step_v1(` + tenant + `, 'q', NULL, FALSE, NULL, NULL, NULL, 5000)`,
		`log_staged_discard_all_v1(` + tenant + `, 'q')`,
		`staging_backlog_v1(` + tenant + `, 100000, 10)`,
		`sqs_unused_v1(` + tenant + `, gen_random_uuid(), 'new')`,
		`get_dlq_messages_v1(` + filter + `)`, `get_dlq_messages_v1()`, `get_dlq_summary_v1(` + filter + `, 10, 1000)`,
		`get_dlq_signatures_v1(` + filter + `)`, `log_dlq_purge_step_v1(` + filter + `, 100)`,
		`log_redrive_plan_v1(` + filter + `, 100)`, `log_redrive_count_v1(` + filter + `)`, `log_dlq_groups_v1(` + tenant + `, 'q', NULL)`,
		`get_partition_liveness_v1()`, `list_queues_v1()`, `get_namespaces_v1()`, `get_consumer_groups_v4()`,
		`log_lagging_list_v1(0, ` + tenant + `, 10)`, `log_group_details_v1('g', ` + tenant + `, NULL, NULL, 10)`,
		`log_group_summaries_v1(` + tenant + `, NULL)`, `log_wait_stopped_state_v1(` + tenant + `, 'q', 'g', NULL, NULL)`,
		`webhook_get_v1(` + tenant + `, 'q', 'g', FALSE)`,
	} {
		require.Less(t, b.allRowsRead(call), int64(rows/10), call)
	}
}

func TestAWaitForAQueueReadsOneRowForEachRangeThatWasPassed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const ranges = 500
	b.Exec(`WITH q AS (INSERT INTO queen.queues (name) VALUES ('q') RETURNING id),
		p AS (INSERT INTO queen.log_partitions (queue_id, name, last_offset) SELECT id, generate_series(1, $1), 0 FROM q RETURNING id)
		INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) SELECT id, 'g', 0 FROM p`, ranges)
	b.Exec(`CREATE TABLE public.asked AS SELECT array_agg($1::uuid) AS tenants, array_agg('g'::text) AS groups, array_agg(id) AS pids,
		array_agg(0::bigint) AS offsets FROM queen.log_partitions`, store.DefaultTenant())
	require.InDelta(t, ranges, b.allRowsRead(`log_wait_states_v1(tenants, groups, pids, offsets, offsets, FALSE) FROM public.asked`), 10)
}

// buffersOf returns how many buffers the second run of a call uses, with the generic plans that a session may choose
// after it has served a large queue. Its changes are undone.
func (b *bench) buffersOf(call string) int64 {
	b.t.Helper()
	ctx, conn := b.t.Context(), b.Session()
	defer func() { _ = conn.Close(ctx) }()
	var plan []struct {
		Plan struct {
			Hit  int64 `json:"Shared Hit Blocks"`
			Read int64 `json:"Shared Read Blocks"`
		}
	}
	for range 2 {
		_, err := conn.Exec(ctx, `BEGIN; SET LOCAL plan_cache_mode = force_generic_plan`)
		require.NoError(b.t, err)
		require.NoError(b.t, conn.QueryRow(ctx, `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) SELECT queen.`+call).Scan(&plan), call)
		_, err = conn.Exec(ctx, `ROLLBACK`)
		require.NoError(b.t, err)
	}
	return plan[0].Plan.Hit + plan[0].Plan.Read
}

func TestBuffersDoNotGrowWithANeighbourInTheSameTenant(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid, _ := b.withDeadLetter("q", "g")
	b.Cursor(pid, "g", -1)
	b.Exec(`INSERT INTO queen.queues (name, namespace) VALUES ('empty', 'label')`)
	b.Exec(`SELECT queen.log_pop_labels_v1($1, 'label', '', 'g', 'all', '', FALSE)`, store.DefaultTenant())
	tenant, nobody := fmt.Sprintf(`'%s'`, store.DefaultTenant()), fmt.Sprintf(`'%s'`, uuid.Nil)
	filter := fmt.Sprintf(`'{"_tenant": "%s", "queue": "q"}'`, store.DefaultTenant())
	const empty = `ARRAY(SELECT id FROM queen.queues WHERE name = 'empty')`
	before := map[string]int64{}
	for _, call := range []string{
		`list_messages_v1(` + filter + `)`, `list_messages_v1(` + filter + `::jsonb || '{"status": "dead_letter"}')`,
		`has_unlisted_messages_v1(` + filter + `)`, `get_analytics_v1(` + filter + `)`,
		`log_pop_sample_v1(ARRAY(SELECT id FROM queen.queues WHERE name = 'q'), 'g', 64, now())`,
		`log_pop_empty_scan_v1(` + empty + `, 'g', 'epoch', now(), TRUE)`,
		`log_pop_queue_v1(` + tenant + `, 'empty', 'new', 'all', '', FALSE, FALSE)`,
		`log_has_pending_v1('empty', 'g')`, `log_pop_estimate_v1('q', 'g', 1, 10)`, `log_discover_has_pending_v1('label', '', 'g')`,
		`log_seek_step_v1('g', 'q', TRUE, NULL, ` + tenant + `, ` + nobody + `, 1000, 0)`,
		`log_delete_group_step_v1('g', 'q', TRUE, ` + tenant + `, ` + nobody + `, 1000, 0)`,
		`log_purge_step_v1(` + tenant + `, 'q', NULL, 'traces', TRUE, NULL, '', 1000, 1000)`,
	} {
		before[call] = b.buffersOf(call)
	}
	b.addLargeNeighbour()
	for call, alone := range before {
		assert.Less(t, b.buffersOf(call), 2*alone+60, call) // indexes get deeper
	}
}

func TestDeadLettersOfManyPartitionsAreFoundBehindThoseOfANeighbour(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const partitions = 2000
	b.withDeadLetter("q", "g")
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, generate_series(1, $1) FROM queen.queues`, partitions)
	b.addLargeNeighbour()
	require.Less(t, b.buffersOf(`get_dlq_messages_v1('{"queue": "q", "limit": 1}')`), int64(4*partitions))
	require.Less(t, b.buffersOf(`get_dlq_messages_v1('{"queue": "large", "limit": 1}')`), int64(partitions))
}

// addLargeNeighbour adds a queue to the default tenant. Each of its partitions has a cursor, a segment, a dead letter and a trace.
func (b *bench) addLargeNeighbour() {
	b.Exec(`WITH q AS (INSERT INTO queen.queues (name) VALUES ('large') RETURNING id),
		p AS (INSERT INTO queen.log_partitions (queue_id, name, last_offset) SELECT id, generate_series(1, 12000), 0 FROM q RETURNING id, queue_id),
		c AS (INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT id, 'g' FROM p),
		s AS (INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob) SELECT id, 0, 0, now(), '' FROM p),
		d AS (INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT id, 'g', 0 FROM p)
		INSERT INTO queen.message_traces (partition_id, transaction_id, queue_id) SELECT id, 't', queue_id FROM p`)
	b.Exec(`ANALYZE`)
}

func TestTheStepsOfARedriveDoNotReadTheWholeBacklog(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const rows = 4000
	pid, _ := b.withDeadLetter("q", "g")
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT $1, 'g' || n % 2, n FROM generate_series(1, $2) AS n`, pid, rows)
	filter := func(most int) string {
		return fmt.Sprintf(`'{"_tenant": "%s", "queue": "q", "toQueue": "q", "most": %d}'`, store.DefaultTenant(), most)
	}
	for most, want := range map[int]int64{rows: rows, rows + 1: rows + 1, rows + 2: rows + 1} {
		require.Equal(t, want, b.Count(`SELECT (queen.log_redrive_count_v1(`+filter(most)+`) -> 'ready')::bigint`))
	}
	for range 2 {
		require.Less(t, b.allRowsRead(`log_redrive_count_v1(`+filter(100)+`)`), int64(rows/10))
		require.Less(t, b.allRowsRead(fmt.Sprintf(`log_dlq_groups_v1('%s', 'q', NULL)`, store.DefaultTenant())), int64(rows/10))
		b.Exec(`ANALYZE queen.log_dlq, queen.log_partitions`)
	}
}

func TestAnEmptyPopByLabelLooksUpNoLimitForEachPartition(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`WITH q AS (INSERT INTO queen.queues (name, has_limits) VALUES ('q', TRUE) RETURNING id),
		l AS (INSERT INTO queen.log_limits (queue_id, consumer_group, partition_rate, partition_burst) SELECT id, 'g', 0.001, 1 FROM q),
		p AS (INSERT INTO queen.log_partitions (queue_id, name, last_offset, last_write_at)
			SELECT id, generate_series(1, 1000), 1, now() - interval '1 hour' FROM q RETURNING id)
		INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, limited_until) SELECT id, 'g', 0, now() + interval '900 s' FROM p`)
	const queues = `ARRAY(SELECT id FROM queen.queues)`
	for _, call := range []string{`log_pop_sample_v1(` + queues + `, 'g', 64, now())`, `log_has_pending_v1('q', 'g')`} {
		reads := b.ReadsOf(b.Session(), []string{"log_limits"}, `SELECT queen.`+call)["log_limits"]
		require.Less(t, reads.Scans+reads.Rows, int64(20), call)
	}
	// Later searches leave the partitions out, unless the ack of a lease could give one its allowance back.
	const passed = `SELECT (queen.log_unheld_from_v1(` + queues + `, 'g', 'epoch', now(), now() + interval '1 minute') = now())::int`
	require.EqualValues(t, 1, b.Count(passed))
	b.Exec(`UPDATE queen.log_consumers SET worker_id = 'w' WHERE partition_id = (SELECT id FROM queen.log_partitions WHERE name = '1')`)
	require.Zero(t, b.Count(passed))
}

func TestASyncTakesOnlyAFewLargeWebhooks(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for group := range 5 {
		b.writeWebhook(webhookWrite("q", fmt.Sprint(group)), webhooks.WebhookCreated)
	}
	b.Exec(`UPDATE queen.webhooks SET settings = settings || jsonb_build_object('filter', repeat('x', 100000))`)
	broker := webhookBroker()
	require.Len(t, b.syncWebhooks(broker).Changed, 3)
	require.Len(t, b.syncWebhooks(broker).Changed, 2)
}
