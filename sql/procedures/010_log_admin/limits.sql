-- Reading and setting the limits of a consumer group.
--
-- Locks: those of a pause (pauses.sql), with the rows of log_limits and log_share_limits in place of the pause's.

-- Returns the limits of a group in a queue, with nulls for those that it lacks.
CREATE OR REPLACE FUNCTION queen.log_limits_v1(p_tenant UUID, p_queue TEXT, p_group TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((
        SELECT jsonb_build_object('success', TRUE, 'consumerGroup', p_group, 'queueName', p_queue) || queen.log_limits_json_v1(l)
        FROM queen.queues AS q LEFT JOIN queen.log_limits AS l ON l.queue_id = q.id AND l.consumer_group = p_group
        WHERE q.tenant_id = p_tenant AND q.name = p_queue), jsonb_build_object('success', FALSE, 'error', 'Queue not found'))
$$;

-- Deletes the limits of a group, and reports whether it had any.
CREATE OR REPLACE FUNCTION queen.log_delete_limits_v1(p_queue_id UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    DELETE FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    DELETE FROM queen.log_share_limits AS s WHERE s.queue_id = p_queue_id AND s.consumer_group = p_group;
    RETURN TRUE;
END
$$;

-- Makes the leases that a group already has count against its limits on running messages. The caller holds the row l.
CREATE OR REPLACE FUNCTION queen.log_count_leases_v1(l queen.log_limits)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_separator TEXT := (SELECT q.fairness_separator FROM queen.queues AS q WHERE q.id = l.queue_id);
BEGIN
    WITH leases AS MATERIALIZED (
        SELECT (k.c).partition_id AS id, queen.log_share_key_v1(v_separator, k.r_name) AS share FROM queen.log_leases_in_v1(l.queue_id, l.consumer_group) AS k
    ), shares AS (
        INSERT INTO queen.log_share_limits AS s (queue_id, consumer_group, share, running)
        SELECT l.queue_id, l.consumer_group, k.share, array_agg(k.id) FROM leases AS k WHERE l.share_max_running IS NOT NULL GROUP BY k.share
        ON CONFLICT (queue_id, consumer_group, share) DO UPDATE SET running = excluded.running
    )
    UPDATE queen.log_limits AS x SET running = CASE WHEN l.max_running IS NOT NULL THEN ARRAY(SELECT k.id FROM leases AS k) END
    WHERE x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group;
END
$$;

-- Replaces the limits of a group, or deletes them if all are NULL. What the group has used stays counted, so a
-- program that sets its limits at every start gains no burst by that. Such a program may be the first to name the queue, so that is created.
CREATE OR REPLACE FUNCTION queen.log_set_limits_v1(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_rate DOUBLE PRECISION, p_burst INTEGER, p_partition_rate DOUBLE PRECISION, p_partition_burst INTEGER,
    p_max_running INTEGER DEFAULT NULL, p_share_max_running INTEGER DEFAULT NULL, p_share_rate DOUBLE PRECISION DEFAULT NULL, p_share_burst INTEGER DEFAULT NULL)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_none    BOOLEAN := num_nonnulls(p_rate, p_partition_rate, p_max_running, p_share_max_running, p_share_rate) = 0;
    v_queue   UUID;
    v_changed BOOLEAN;
    v_limits  queen.log_limits;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF NOT v_none AND NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue) THEN
        PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[NULL]);
    END IF;
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Queue not found');
    END IF;
    PERFORM queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    IF v_none THEN
        v_changed := queen.log_delete_limits_v1(v_queue, p_group);
        PERFORM queen.log_refresh_flags_v1(v_queue);
    ELSE
        UPDATE queen.queues AS q SET has_limits = TRUE WHERE q.id = v_queue AND NOT q.has_limits;
        INSERT INTO queen.log_limits AS l (
            queue_id, consumer_group, rate, burst, partition_rate, partition_burst, max_running, share_max_running, share_rate, share_burst)
        VALUES (v_queue, p_group, p_rate, p_burst, p_partition_rate, p_partition_burst, p_max_running, p_share_max_running, p_share_rate, p_share_burst)
        ON CONFLICT (queue_id, consumer_group) DO UPDATE
        SET rate = p_rate, burst = p_burst, partition_rate = p_partition_rate, partition_burst = p_partition_burst,
            max_running = p_max_running, share_max_running = p_share_max_running, share_rate = p_share_rate, share_burst = p_share_burst
        WHERE queen.log_limits_json_v1(l) <> queen.log_limits_json_v1(excluded)
        RETURNING l.* INTO v_limits;
        v_changed := FOUND;
        IF num_nonnulls(v_limits.max_running, v_limits.share_max_running, v_limits.running) > 0 THEN
            PERFORM queen.log_count_leases_v1(v_limits);
        END IF;
    END IF;
    IF v_changed THEN
        PERFORM queen.log_group_moved_v1(v_queue, p_group); -- partitions may be due earlier than brokers know
    END IF;
    RETURN queen.log_limits_v1(p_tenant, p_queue, p_group) || jsonb_build_object('changed', v_changed);
END
$$;
