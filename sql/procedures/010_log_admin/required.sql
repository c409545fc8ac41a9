-- The group functions that Queen keeps from the original Queen, as wrappers. No service calls them.
--
-- Locks: those of groups.sql. Seeks and deletions handle whole queues in one transaction, so they hold many
-- locks for long.

-- Seeks over a whole queue in one transaction.
CREATE OR REPLACE FUNCTION queen.log_seek_consumer_group_v1(
    p_group     TEXT,
    p_queue     TEXT,
    p_to_end    BOOLEAN DEFAULT FALSE,
    p_timestamp TIMESTAMPTZ DEFAULT NULL,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT s.r_answer
    FROM queen.log_seek_step_v1(p_group, p_queue, p_to_end, p_timestamp, p_tenant,
                                '00000000-0000-0000-0000-000000000000', 2147483647, 0) AS s
$$;

-- Deletes a group in one transaction. All queues, subscriptions and cursors are locked in order
-- before anything is deleted.
CREATE OR REPLACE FUNCTION queen.log_delete_consumer_group_v1(
    p_group           TEXT,
    p_delete_metadata BOOLEAN DEFAULT TRUE,
    p_tenant          UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queues TEXT[];
    v_queue  TEXT;
    v_step   RECORD;
BEGIN
    SELECT COALESCE(array_agg(l.name ORDER BY l.id), '{}') INTO v_queues
    FROM (
        SELECT q.id, q.name::TEXT AS name FROM queen.queues AS q
        WHERE q.tenant_id = p_tenant AND q.name IN (SELECT g.r_queue FROM queen.log_group_queues_v1(p_group, p_tenant) AS g)
        ORDER BY q.id
        FOR KEY SHARE
    ) AS l;
    -- One lock covers all queues. The second call records that it is held, so the steps take no
    -- more.
    PERFORM pg_advisory_xact_lock(queen.log_group_key_v1(p_tenant, p_group));
    PERFORM queen.log_try_lock_group_v1(p_tenant, p_group);
    PERFORM 1
    FROM queen.queues AS q
    JOIN queen.log_partitions AS p ON p.queue_id = q.id
    JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    WHERE q.tenant_id = p_tenant AND q.name = ANY (v_queues)
    ORDER BY c.partition_id
    FOR UPDATE OF c;
    PERFORM 1 FROM queen.consumer_groups_metadata AS m WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group ORDER BY m.id FOR UPDATE;

    SELECT * INTO v_step FROM queen.log_delete_group_step_v1(
        p_group, NULL, p_delete_metadata, p_tenant, '00000000-0000-0000-0000-000000000000', 2147483647, 0);
    FOREACH v_queue IN ARRAY v_queues LOOP
        SELECT * INTO v_step FROM queen.log_delete_group_step_v1(
            p_group, v_queue, p_delete_metadata, p_tenant, '00000000-0000-0000-0000-000000000000', 2147483647, v_step.r_done);
    END LOOP;
    RETURN v_step.r_answer;
END
$$;

-- Lists the partitions of all queues in which a group lags by at least that time.
CREATE OR REPLACE FUNCTION queen.get_lagging_partitions_v1(
    p_min_lag_seconds INTEGER DEFAULT 0,
    p_tenant          UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_lagging_list_v1(COALESCE(p_min_lag_seconds, 0), p_tenant, NULL)
$$;

-- Describes a group in all its queues, without paging.
CREATE OR REPLACE FUNCTION queen.get_consumer_group_details_v1(
    p_consumer_group TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_group_details_v1(p_consumer_group, p_tenant, NULL, NULL, NULL)
$$;
