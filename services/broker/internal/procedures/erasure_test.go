package procedures_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// tenantInserts gives the insert of one row for the tenant $1, for the tables in which a row needs no queue.
var tenantInserts = map[string]string{
	"queen.kv":                       `(tenant_id, namespace, key, value, version) VALUES ($1, 'n', 'k', '1', 1)`,
	"queen.kv_quota":                 `(tenant_id) VALUES ($1)`,
	"queen.kv_usage":                 `(tenant_id, computed_at) VALUES ($1, now())`,
	"queen.ephemeral_quota":          `(tenant_id) VALUES ($1)`,
	"queen.queue_defaults":           `VALUES ($1, '{}', '{}')`,
	"queen.ephemeral_queues":         `(tenant_id, queue, options) VALUES ($1, 'q', '{}')`,
	"queen_streams.quota":            `(tenant_id) VALUES ($1)`,
	"queen_streams.queries":          `(tenant_id, name, source_queue, config_hash) VALUES ($1, 'n', 'q', 'h')`,
	"queen.application_roles":        `(tenant_id, role, role_name, origin) VALUES ($1, 1, 'shop', random())`,
	"queen.consumer_polls":           `VALUES ($1, 'g', 1, now())`,
	"queen.consumer_groups_metadata": `(tenant_id, namespace, consumer_group, subscription_mode, subscription_timestamp) VALUES ($1, 'n', 'g', 'all', now())`,
	"queen.message_traces":           `(tenant_id, partition_id, transaction_id) VALUES ($1, gen_random_uuid(), 't')`,
	"queen.retention_history":        `(tenant_id, retention_type) VALUES ($1, 'retention')`,
	"queen.log_staged":               `(tenant_id, shard, message_id, queue, partition, payload) VALUES ($1, 63, gen_random_uuid(), 'new', 'p', '1')`,
	"queen.log_staged_delayed":       `(tenant_id, deliver_at, message_id, queue, partition, payload) VALUES ($1, now(), gen_random_uuid(), 'new', 'p', '1')`,
	"queen.encrypting_names":         `VALUES ($1, 'old')`,
	"queen.log_staged_deletions":     `VALUES ($1, 'old', now(), pg_current_snapshot())`,
	"queen.log_timers":               `(tenant_id, queue, timer_key, partition, deliver_at, txn, message_id, payload) VALUES ($1, 'q', 'k', 'p', now(), 't', gen_random_uuid(), '1')`,
	"queen.log_schedules":            `(tenant_id, queue, schedule_key, partition, every_ms, next_at, payload) VALUES ($1, 'q', 'k', 'p', 1000, now(), '1')`,
}

func segmentOfTenant(tenant uuid.UUID, queue, partition string) store.PushSegment {
	seg := sqltest.Fresh(queue, partition, 1)
	seg.Tenant = tenant
	return seg
}

// fillTenant gives a tenant rows in every table, a partition that was cleaned up, and a deleted queue that
// still has rows. It returns the ids of all that the tenant has had.
func (b *bench) fillTenant(tenant uuid.UUID) (ids []string) {
	for table, insert := range tenantInserts {
		b.Exec(`INSERT INTO `+table+` `+insert, tenant)
	}
	own := strings.NewReplacer("FROM queen_streams.queries", "FROM queen_streams.queries WHERE tenant_id = q.tenant_id",
		"subscription_timestamp) SELECT q.id, 'g', 'all', now()", "subscription_timestamp, tenant_id) SELECT q.id, 'g', 'all', now(), q.tenant_id")
	for _, queue := range []string{"kept", "deleted"} {
		pid := b.Queued(segmentOfTenant(tenant, queue, "p")).PartitionID
		for _, table := range slices.Backward(slices.Sorted(maps.Keys(queueRows))) {
			if insert := queueRows[table]; insert != "" && table != "queen.stats" {
				b.Exec(`INSERT INTO `+table+` `+own.Replace(insert)+` FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE p.id = $1`, pid)
			}
		}
		hook := webhookWrite(queue, "g")
		hook.Tenant = tenant
		b.writeWebhook(hook, webhooks.WebhookCreated)
	}
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name, created_at, last_write_at)
		SELECT id, 'idle', '2000-01-01', '2000-01-01' FROM queen.queues WHERE tenant_id = $1`, tenant)
	b.Exec(`INSERT INTO queen_streams.state (query_id, partition_id, key, value) SELECT id, gen_random_uuid(), 'k', '1' FROM queen_streams.queries WHERE tenant_id = $1`, tenant)
	b.One([]any{&ids}, `SELECT ARRAY(SELECT unnest(ARRAY[q.tenant_id, q.id, p.id])::TEXT FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
		WHERE q.tenant_id = $1 UNION SELECT id::TEXT FROM queen_streams.queries WHERE tenant_id = $1)`, tenant)
	require.EqualValues(b.t, 2, b.Count(`SELECT (queen.log_partition_cleanup_step_v1('2001-01-01') ->> 'deleted')::INT`))
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, generate_series(1, 1000) FROM queen.queues WHERE tenant_id = $1 AND name = 'deleted'`, tenant)
	b.Exec(`SELECT queen.delete_queue_v1('deleted', $1)`, tenant)
	return ids
}

// rowsNaming returns the rows that contain one of the ids, for each table that has any. An entry of log_writes counts as a row.
func (b *bench) rowsNaming(ids []string) map[string]string {
	var tables []string
	b.One([]any{&tables}, `SELECT array_agg(schemaname || '.' || tablename) FROM pg_tables WHERE schemaname LIKE 'queen%' AND tablename <> 'suspended_tenants'`)
	source := strings.NewReplacer("queen.log_writes", "(SELECT written_at, unnest(queue_ids), unnest(partition_ids), unnest(last_offsets) FROM queen.log_writes)",
		"queen.stats", "(SELECT * FROM queen.stats WHERE stat_type <> 'system')")
	found := map[string]string{}
	for _, table := range tables {
		var rows *string
		if b.One([]any{&rows}, `SELECT string_agg(r::TEXT, E'\n' ORDER BY r::TEXT) FROM `+source.Replace(table)+` AS r WHERE r::TEXT ~ $1`, strings.Join(ids, "|")); rows != nil {
			found[table] = *rows
		}
	}
	return found
}

func (b *bench) suspendFully(tenant uuid.UUID) {
	require.NoError(b.t, b.store.SuspendTenant(b.t.Context(), tenant))
	require.NoError(b.t, b.store.AwaitWriters(b.t.Context(), []uuid.UUID{tenant}, time.Second))
}

func (b *bench) beginErasure(tenant uuid.UUID) {
	b.suspendFully(tenant)
	outcome, err := b.store.EraseTenant(b.t.Context(), tenant)
	require.NoError(b.t, err)
	require.Equal(b.t, "begun", outcome)
}

// finishErasure returns the rows of each step.
func (b *bench) finishErasure(tenant uuid.UUID, limit int) (steps []int64) {
	for b.described(tenant)["state"] != "erased" {
		rows, err := b.store.ErasureStep(b.t.Context(), tenant, limit)
		require.NoError(b.t, err)
		require.Positive(b.t, rows)
		steps = append(steps, rows)
	}
	return steps
}

func TestEveryTableHasARuleForTheErasureOfATenant(t *testing.T) {
	t.Parallel()
	var tables, ruled, keptWithOwner []string
	setup(t).One([]any{&tables, &ruled, &keptWithOwner}, `SELECT
		ARRAY(SELECT schemaname || '.' || tablename FROM pg_tables WHERE schemaname LIKE 'queen%'),
		ARRAY(SELECT DISTINCT r_table FROM queen.tenant_tables_v1()),
		ARRAY(SELECT r_table FROM queen.tenant_tables_v1() JOIN pg_attribute ON attrelid = to_regclass(r_table)
		      WHERE r_rule = 'kept' AND attname ~ '(tenant|queue|partition|query|trace)_id')`)
	require.ElementsMatch(t, ruled, tables, "add a new table to queen.tenant_tables_v1, and to tenantInserts or queueRows")
	require.ElementsMatch(t, []string{"queen.suspended_tenants", "queen.spool_erasures"}, keptWithOwner)
}

func TestErasureRemovesEveryRowOfOneTenant(t *testing.T) {
	t.Parallel()
	for name, tenants := range map[string][2]uuid.UUID{"default": {store.DefaultTenant(), uuid.New()}, "other": {uuid.New(), store.DefaultTenant()}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, leaving, staying := setup(t), tenants[0], tenants[1]
			gone, kept := b.fillTenant(leaving), b.fillTenant(staying)
			b.Push(segmentOfTenant(leaving, "kept", "shared"), segmentOfTenant(staying, "kept", "shared"))
			b.Exec(`INSERT INTO queen.message_traces (partition_id, transaction_id) VALUES (gen_random_uuid(), $1)`, store.DefaultTenant().String())
			b.Exec(`SELECT queen.log_refresh_all_stats_v1()`)
			var tables []string
			b.One([]any{&tables}, `SELECT array_agg(DISTINCT r_table) FROM queen.tenant_tables_v1() WHERE r_rule <> 'kept'`)
			require.ElementsMatch(t, tables, slices.Collect(maps.Keys(b.rowsNaming(gone))), "the test fills every table")
			before := b.rowsNaming(kept)

			b.beginErasure(leaving)
			require.LessOrEqual(t, slices.Max(b.finishErasure(leaving, 200)), int64(200))
			require.Empty(t, b.rowsNaming(gone))
			require.Equal(t, before, b.rowsNaming(kept))
			b.Exec(`SELECT queen.log_refresh_all_stats_v1(), queen.kv_usage_step_v1('{0}'), queen.metrics_fold_partitions_v1(100),
				queen.consumer_polls_record_v1(ARRAY[$1::UUID], '{g}', '{q}', '{""}', '{""}', '{0}')`, leaving)
			require.Empty(t, b.rowsNaming(gone))
		})
	}
}

func TestErasureStepsAreBoundedInRowsAndBytes(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), uuid.New()
	b.Exec(`ALTER TABLE queen.log_staged ALTER payload SET STORAGE EXTERNAL`)
	defer b.Exec(`ALTER TABLE queen.log_staged ALTER payload SET STORAGE EXTENDED`)
	b.Exec(`INSERT INTO queen.log_staged (tenant_id, shard, message_id, queue, partition, payload)
		SELECT $1, g, gen_random_uuid(), 'q', 'p', repeat('x', 8 << 20) FROM generate_series(1, 5) AS g`, tenant)
	b.addKeys(tenant, 25)
	b.beginErasure(tenant)
	require.Equal(t, []int64{4, 1, 10, 10, 5, 1}, b.finishErasure(tenant, 10))
}

func TestErasureWaitsForARefreshThatStillSawTheTenant(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), uuid.New()
	b.Queued(segmentOfTenant(tenant, "q", "p"))
	b.Exec(`SELECT queen.log_refresh_all_stats_v1(); DELETE FROM queen.stats WHERE stat_type IN ('namespace', 'task');
		DELETE FROM queen.tenant_stats; DELETE FROM queen.backlog_samples`)
	b.beginErasure(tenant)
	b.InTx(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT queen.log_stats_finish_v1(0, 0)`)
		for rows := int64(1); err == nil && rows > 0; {
			rows, err = b.store.ErasureStep(ctx, tenant, 100)
		}
		require.ErrorIs(t, err, sqlcall.ErrLocked)
	})
	b.finishErasure(tenant, 100)
	require.Empty(t, b.rowsNaming([]string{tenant.String()}))
}
