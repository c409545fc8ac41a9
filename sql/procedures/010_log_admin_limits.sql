-- Setting and reading the rate limits of a consumer group.
--
-- Locks: as for a pause (010_log_admin_pauses.sql), with the row of log_limits in place of the pause's.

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

-- Replaces the limits of a group, or deletes them if both rates are NULL. What the group has used stays counted, so a
-- program that sets its limits at every start gains no burst by that.
CREATE OR REPLACE FUNCTION queen.log_set_limits_v1(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_rate DOUBLE PRECISION, p_burst INTEGER, p_partition_rate DOUBLE PRECISION, p_partition_burst INTEGER)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue   UUID;
    v_changed BOOLEAN;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Queue not found');
    END IF;
    PERFORM queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    IF COALESCE(p_rate, p_partition_rate) IS NULL THEN
        DELETE FROM queen.log_limits AS l WHERE l.queue_id = v_queue AND l.consumer_group = p_group;
        v_changed := FOUND;
        PERFORM queen.log_clear_has_pauses_v1(v_queue);
    ELSE
        UPDATE queen.queues AS q SET has_pauses = TRUE WHERE q.id = v_queue AND NOT q.has_pauses;
        INSERT INTO queen.log_limits AS l (queue_id, consumer_group, rate, burst, partition_rate, partition_burst)
        VALUES (v_queue, p_group, p_rate, p_burst, p_partition_rate, p_partition_burst)
        ON CONFLICT (queue_id, consumer_group) DO UPDATE
        SET rate = p_rate, burst = p_burst, partition_rate = p_partition_rate, partition_burst = p_partition_burst
        WHERE (l.rate, l.burst, l.partition_rate, l.partition_burst) IS DISTINCT FROM (p_rate, p_burst, p_partition_rate, p_partition_burst);
        v_changed := FOUND;
    END IF;
    IF v_changed THEN
        PERFORM queen.log_group_moved_v1(v_queue, p_group); -- partitions may be due earlier than brokers know
    END IF;
    RETURN queen.log_limits_v1(p_tenant, p_queue, p_group) || jsonb_build_object('changed', v_changed);
END
$$;
