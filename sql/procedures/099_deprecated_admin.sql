-- Released functions for managing queues, groups and roles that this build does not call.
--
-- Locks: configuring takes those of configure_queue_v3. Seeks
-- and deletions take those listed in 010_log_admin.sql. They handle whole queues in one transaction, so
-- they hold many locks for long. log_timers_lanes_v1 takes those of log_provision_v1.
-- Re-applying is safe: CREATE OR REPLACE only.

-- configure_queue_v3 for brokers of generations 6 and 7. The list is that of those releases and never changes.
CREATE OR REPLACE FUNCTION queen.configure_queue_v2(p_queue TEXT, p_options JSONB, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN queen.configure_queue_v3(p_queue, p_options, p_tenant, ARRAY[
        'namespace', 'task', 'priority', 'leaseTime', 'retryLimit', 'retryDelay', 'maxSize', 'ttl', 'deadLetterQueue',
        'dlqAfterMaxRetries', 'delayedProcessing', 'windowBuffer', 'retentionSeconds', 'completedRetentionSeconds',
        'retentionEnabled', 'encryptionEnabled', 'maxWaitTimeSeconds', 'minPopWaitTime', 'dedupWindowSeconds',
        'retryDelayActive', 'retryBackoff', 'retryMaxDelay', 'maxDeliveries', 'onExhausted', 'maxSizeActive']);
END
$$;

-- configure_queue_v3 for brokers of generation 5, with the list of that release. Their retryDelay and maxSize are
-- documented to have no effect, so neither is passed on.
CREATE OR REPLACE FUNCTION queen.configure_queue_v1(
    p_queue   TEXT,
    p_options JSONB,
    p_tenant  UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN queen.configure_queue_v3(p_queue, CASE WHEN jsonb_typeof(p_options) = 'object' THEN p_options - 'retryDelay' - 'maxSize' ELSE p_options END, p_tenant, ARRAY[
        'namespace', 'task', 'priority', 'leaseTime', 'retryLimit', 'deadLetterQueue',
        'dlqAfterMaxRetries', 'delayedProcessing', 'windowBuffer', 'retentionSeconds', 'completedRetentionSeconds',
        'retentionEnabled', 'encryptionEnabled', 'maxWaitTimeSeconds', 'minPopWaitTime', 'dedupWindowSeconds']);
END
$$;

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

-- Deletes a group from one queue in one transaction.
CREATE OR REPLACE FUNCTION queen.delete_consumer_group_for_queue_v1(
    p_group           TEXT,
    p_queue           TEXT,
    p_delete_metadata BOOLEAN DEFAULT TRUE,
    p_tenant          UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT s.r_answer || jsonb_build_object('queueName', p_queue)
    FROM queen.log_delete_group_step_v1(p_group, COALESCE(p_queue, ''), p_delete_metadata, p_tenant,
                                        '00000000-0000-0000-0000-000000000000', 2147483647, 0) AS s
$$;

-- One transaction, so that PUBLIC can never execute the functions.
BEGIN;

-- Is application_tenant_v2 for the session's role alone.
CREATE OR REPLACE FUNCTION queen.application_tenant_v1()
RETURNS UUID
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT queen.application_tenant_v2(NULL, NULL, NULL)
$$;

-- Is application_close_v1 under the name that generation 6 has released.
CREATE OR REPLACE FUNCTION queen.application_restrict_v1(p_function REGPROCEDURE)
RETURNS VOID
LANGUAGE sql
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT queen.application_close_v1()
$$;

SELECT queen.application_close_v1();

COMMIT;

-- The released name of log_resolve_partitions_v1.
CREATE OR REPLACE FUNCTION queen.log_timers_lanes_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[])
RETURNS UUID[]
LANGUAGE sql
AS $$
    SELECT queen.log_resolve_partitions_v1(p_tenants, p_queues, p_partitions)
$$;

-- Returns log_consumption_v1 for one partition.
CREATE OR REPLACE FUNCTION queen.log_lane_progress_v1(p_pid UUID)
RETURNS TABLE (r_done BIGINT, r_leased BOOLEAN, r_named BIGINT, r_queue_mode BOOLEAN, r_lease TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT c.r_done, c.r_leased, c.r_named, c.r_queue_mode, c.r_lease FROM queen.log_consumption_v1(ARRAY[p_pid]) AS c
$$;

-- Their last callers were the former bodies of the functions in 012_configure*.sql.
BEGIN;
DROP FUNCTION IF EXISTS queen.queue_default_columns_v1(JSONB);
DROP FUNCTION IF EXISTS queen.queue_options_with_flags_v1(JSONB);
DROP FUNCTION IF EXISTS queen.queue_switched_off_v1(queen.queues, JSONB);
DROP FUNCTION IF EXISTS queen.queue_switched_on_v1(queen.queues, queen.queues, TEXT[]);
DROP FUNCTION IF EXISTS queen.sqs_options_v1(queen.queues);
COMMIT;
