-- Where the data of a tenant is: one rule for every table, from which tenants are listed and erased.
--
-- Locks: only those of a SELECT.

-- Lists every table with the rule that erases a tenant from it. An erasure applies the rules that have an r_order.
--
--   queues      the steps of queue deletion
--   rows        the rows x that meet r_where are deleted; $1 is the tenant, and $2 the rows of a step
--   statistics  the same, between two statistics refreshes
--   writes      the tenant's entries are taken out of rows that it shares with others
--   dependent   the rows go with their queue, partition, subscription, segment or trace
--   grants      only the owner may change it, so application_erase_grants_v1 does
--   kept        it has no data of a tenant, or only the record of a suspension, an erasure or the size of a spool
--
-- r_listed says that an index starts with tenant_id. r_size is the stored bytes of a row. r_key is the rest of the
-- primary key of a table that can be large, from which a step continues instead of passing over the deleted entries.
CREATE OR REPLACE FUNCTION queen.tenant_tables_v1()
RETURNS TABLE (r_order INT, r_table TEXT, r_rule TEXT, r_listed BOOLEAN, r_where TEXT, r_size TEXT, r_key TEXT)
LANGUAGE sql IMMUTABLE
AS $$
    VALUES
        (10, 'queen.queues', 'queues', TRUE, NULL, NULL, NULL),
        (15, 'queen.queue_defaults', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (17, 'queen.encrypting_names', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (20, 'queen.log_timers', 'rows', TRUE, 'x.tenant_id = $1', 'pg_column_size(x.payload)', 'queue, timer_key'),
        (30, 'queen.log_schedules', 'rows', TRUE, 'x.tenant_id = $1', 'pg_column_size(x.payload)', 'queue, schedule_key'),
        (40, 'queen.log_staged_delayed', 'rows', TRUE, 'x.tenant_id = $1', 'pg_column_size(x.payload)', NULL),
        -- The order keeps the search off the primary key, where it would pass over the rows of other tenants.
        (50, 'queen.log_staged', 'rows', FALSE, 'x.ctid = ANY (ARRAY(
            SELECT s.ctid FROM generate_series(0, 63) AS g (shard) CROSS JOIN LATERAL (
                SELECT y.ctid FROM queen.log_staged AS y WHERE y.shard = g.shard AND y.tenant_id = $1
                ORDER BY hashtextextended(y.queue, 0) LIMIT $2) AS s
            LIMIT $2))', 'pg_column_size(x.payload)', NULL),
        (60, 'queen.log_staged_deletions', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (70, 'queen.kv', 'rows', TRUE, 'x.tenant_id = $1', 'pg_column_size(x.value)', 'namespace, key'),
        (80, 'queen_streams.state', 'rows', FALSE,
            'x.query_id = ANY (ARRAY(SELECT q.id FROM queen_streams.queries AS q WHERE q.tenant_id = $1))', 'pg_column_size(x.value)', NULL),
        (90, 'queen_streams.queries', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (100, 'queen.ephemeral_queues', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (110, 'queen.consumer_groups_metadata', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (120, 'queen.consumer_polls', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        (130, 'queen.message_traces', 'rows', TRUE, 'x.tenant_id = $1', 'pg_column_size(x.data)', NULL),
        (140, 'queen.retention_history', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL),
        -- In these two tables, a row with neither a tenant nor a partition belongs to the default tenant.
        (150, 'queen.message_traces', 'rows', FALSE, 'x.tenant_id IS NULL AND $1 = ''00000000-0000-0000-0000-000000000001''
            AND NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = x.partition_id)', 'pg_column_size(x.data)', NULL),
        (160, 'queen.retention_history', 'rows', FALSE, 'x.tenant_id IS NULL AND $1 = ''00000000-0000-0000-0000-000000000001''
            AND NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = x.partition_id)', NULL, NULL),
        (170, 'queen.log_writes', 'writes', FALSE, NULL, NULL, NULL),
        -- Nobody reads the events of a queue that is gone, whoever had it.
        (180, 'queen.partition_events', 'rows', FALSE, 'NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.id = x.queue_id)', NULL, NULL),
        (190, 'queen.stats', 'statistics', FALSE, 'x.tenant_id = $1 AND x.stat_type IN (''namespace'', ''task'')', NULL, NULL),
        (200, 'queen.tenant_stats', 'statistics', FALSE, 'x.tenant_id = $1', NULL, NULL),
        (210, 'queen.backlog_counts', 'statistics', FALSE,
            'x.sampled_at = ANY (ARRAY(SELECT s.sampled_at FROM queen.backlog_samples AS s)) AND x.tenant_id = $1', NULL, 'sampled_at'),
        (220, 'queen.kv_usage', 'rows', TRUE, 'x.tenant_id = $1', NULL, NULL)
    UNION ALL
    SELECT NULL, unnest(t.names), t.rule, t.listed, NULL, NULL, NULL
    FROM (VALUES
        ('dependent', FALSE, ARRAY['queen.log_partitions', 'queen.log_segments', 'queen.log_segment_keys', 'queen.log_txns',
            'queen.log_consumers', 'queen.log_dlq', 'queen.log_pauses', 'queen.log_limits', 'queen.log_share_limits', 'queen.consumer_watermarks',
            'queen.queue_lag_metrics', 'queen.queue_parked_replica', 'queen.message_trace_names', 'queen.webhooks',
            'queen.sqs_queues', 'queen.sqs_messages', 'queen.sqs_counts', 'queen.sqs_fairness', 'queen.sqs_dedup', 'queen.sqs_move_tasks']),
        ('grants', TRUE, ARRAY['queen.kv_quota', 'queen.ephemeral_quota', 'queen_streams.quota', 'queen.application_roles']),
        ('kept', FALSE, ARRAY['queen.scan_starts', 'queen.scan_rewinds']),
        ('kept', TRUE, ARRAY['queen.suspended_tenants']),
        ('kept', FALSE, ARRAY['queen.schema_files', 'queen.system_state', 'queen.log_staged_shards', 'queen.backlog_samples',
            'queen.spool_files', 'queen.spool_fences', 'queen.spool_reports', 'queen.spool_erasures', 'queen.webhook_leases',
            'queen.worker_metrics', 'queen.worker_metrics_summary', 'queen.system_metrics'])
    ) AS t (rule, listed, names)
$$;

-- Lists up to p_limit tenants after p_after, ascending: the default one, and those that have data, a grant or a
-- suspension. NULL means from the start, or all. It takes one index probe for each table and tenant.
CREATE OR REPLACE FUNCTION queen.tenant_ids_v1(p_after UUID, p_limit INT)
RETURNS SETOF UUID
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    -- The scan starts at p_after itself and may meet the tenant of deleted queues, so it reads two more.
    c_scan CONSTANT TEXT := '(
        WITH RECURSIVE found (id) AS (
            (SELECT x.tenant_id FROM %1$s AS x WHERE %2$s AND x.tenant_id >= $1 ORDER BY x.tenant_id LIMIT 1)
            UNION ALL
            SELECT (SELECT x.tenant_id FROM %1$s AS x WHERE %2$s AND x.tenant_id > f.id ORDER BY x.tenant_id LIMIT 1)
            FROM found AS f WHERE f.id IS NOT NULL)
        SELECT f.id FROM found AS f LIMIT $2::BIGINT + 2)';
BEGIN
    RETURN QUERY EXECUTE format(
        'SELECT DISTINCT u.id FROM (
             %s
             UNION ALL SELECT s.id FROM generate_series(0, 63) AS g (shard) CROSS JOIN LATERAL %s AS s
             UNION ALL SELECT q.former_tenant_id FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1()
             UNION ALL SELECT ''00000000-0000-0000-0000-000000000001'') AS u
         WHERE u.id <> queen.deleted_tenant_v1() AND ($3 OR u.id > $1) ORDER BY u.id LIMIT $2',
        (SELECT string_agg(format(c_scan, t.r_table, 'TRUE'), ' UNION ALL ') FROM queen.tenant_tables_v1() AS t WHERE t.r_listed),
        format(c_scan, 'queen.log_staged', 'x.shard = g.shard'))
    USING COALESCE(p_after, '00000000-0000-0000-0000-000000000000'), p_limit, p_after IS NULL;
END
$$;
