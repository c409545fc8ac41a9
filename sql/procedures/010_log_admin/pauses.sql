-- Pausing and resuming a consumer group, in a whole queue or in one partition.
--
-- Locks: those of groups.sql, in its order, with the pause rows after the cursors. A pause
-- first takes the queue row FOR NO KEY UPDATE, see 001_log_schema/holds.sql. The group's advisory
-- locks exclude every other transaction that would wait for its pause rows.

-- Reports whether a group has a subscription or a cursor in a queue.
CREATE OR REPLACE FUNCTION queen.log_group_reads_v1(p_queue_id UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.log_subscription_record_v1(p_queue_id, p_group)) OR EXISTS (
        SELECT FROM queen.log_partitions AS p
        JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE p.queue_id = p_queue_id);
END
$$;

-- Builds the members that all responses of this file share, with the warning if there is one.
CREATE OR REPLACE FUNCTION queen.log_hold_response_v1(p_group TEXT, p_queue TEXT, p_partition TEXT, p_warning TEXT)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object(
        'success', TRUE, 'consumerGroup', p_group, 'queueName', p_queue, 'partitionName', p_partition, 'warning', p_warning))
$$;

-- Pauses a group in one partition or, if p_partition is NULL, in the whole queue. A NULL p_until
-- means until it is resumed. Pausing again replaces the end and keeps the start.
CREATE OR REPLACE FUNCTION queen.log_pause_v1(p_group TEXT, p_queue TEXT, p_partition TEXT, p_until TIMESTAMPTZ, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue   UUID;
    v_warning TEXT;
    v_since   TIMESTAMPTZ;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    v_warning := NULLIF(concat_ws('; ',
        CASE WHEN NOT queen.log_group_reads_v1(v_queue, p_group) THEN 'the group has not read this queue yet' END,
        CASE WHEN p_partition IS NOT NULL AND NOT EXISTS (SELECT FROM queen.log_logs_named_v1(v_queue, p_partition))
             THEN 'the partition does not exist yet' END), '');
    PERFORM FROM queen.queues AS q WHERE q.id = v_queue FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Queue not found');
    END IF;
    PERFORM queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    UPDATE queen.queues AS q SET has_pauses = TRUE WHERE q.id = v_queue AND NOT q.has_pauses;
    INSERT INTO queen.log_pauses AS z (queue_id, consumer_group, partition_name, paused_until)
    VALUES (v_queue, p_group, p_partition, COALESCE(p_until, 'infinity'))
    ON CONFLICT (queue_id, consumer_group, partition_name) DO UPDATE
    SET paused_until = excluded.paused_until, paused_at = CASE WHEN z.paused_until > now() THEN z.paused_at ELSE excluded.paused_at END
    RETURNING z.paused_at INTO v_since;
    PERFORM queen.log_group_moved_v1(v_queue, p_group); -- the new end may be earlier than the one that brokers know
    RETURN queen.log_hold_response_v1(p_group, p_queue, p_partition, v_warning)
        || jsonb_build_object('paused', TRUE, 'since', queen.iso_ms_v1(v_since), 'until', queen.iso_ms_v1(p_until));
END
$$;

-- Ends the pause, the halts and the retry delays of one partition. Only a halt gets fresh budgets.
CREATE OR REPLACE FUNCTION queen.log_resume_partition_v1(p_group TEXT, p_queue TEXT, p_partition TEXT, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue  UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_pids   UUID[] := ARRAY(SELECT p.id FROM queen.log_logs_named_v1(v_queue, p_partition) AS p ORDER BY 1);
    v_halted UUID[];
    v_waits  UUID[];
    v_until  TIMESTAMPTZ;
    v_paused BOOLEAN;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_queue IS NULL THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Queue not found');
    END IF;
    SELECT array_agg(c.partition_id) FILTER (WHERE c.halted_offset IS NOT NULL), array_agg(c.partition_id) FILTER (WHERE c.halted_offset IS NULL)
    INTO v_halted, v_waits
    FROM unnest(v_pids) AS u (pid)
    CROSS JOIN LATERAL (
        SELECT x.partition_id, x.halted_offset FROM queen.log_consumers AS x
        WHERE x.partition_id BETWEEN u.pid AND queen.log_last_cursor_id_v1(u.pid) AND x.consumer_group = p_group
          AND (x.halted_offset IS NOT NULL OR x.retry_at > now())
        ORDER BY x.partition_id FOR UPDATE) AS c;
    PERFORM queen.log_release_holds_v1(v_halted, p_group) WHERE v_halted IS NOT NULL;
    UPDATE queen.log_consumers AS c SET retry_at = now() WHERE c.partition_id = ANY (v_waits) AND c.consumer_group = p_group;
    DELETE FROM queen.log_pauses AS z WHERE z.queue_id = v_queue AND z.consumer_group = p_group AND z.partition_name = p_partition
    RETURNING z.paused_until INTO v_until;
    IF v_pids = '{}' AND v_until IS NULL THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Partition not found');
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue, p_group);
    PERFORM queen.log_refresh_flags_v1(v_queue);
    v_paused := EXISTS (SELECT FROM queen.log_group_pause_v1(v_queue, p_group));
    RETURN queen.log_hold_response_v1(p_group, p_queue, p_partition, CASE
               WHEN v_paused THEN 'the whole group is paused in this queue, so the partition is not delivered until the group is resumed'
               WHEN v_until IS NULL AND NOT queen.log_group_reads_v1(v_queue, p_group) THEN 'the group has not read this queue yet' END)
        || jsonb_build_object('paused', v_paused,
               'resumed', (COALESCE(v_halted, v_waits) IS NOT NULL OR v_until > now()) IS TRUE);
END
$$;

-- Ends the retry delays of a group in at most p_limit partitions of a queue with ids above p_after. Their messages keep
-- the retries that they have used. r_after is where the next call starts, or NULL after the last.
CREATE OR REPLACE FUNCTION queen.log_end_waits_step_v1(
    p_group TEXT, p_queue TEXT, p_tenant UUID, p_after UUID, p_limit INTEGER, OUT r_after UUID, OUT r_ended BIGINT)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_page  UUID[];
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    v_page := ARRAY(
        SELECT c.partition_id
        FROM queen.log_consumers AS c
        JOIN queen.log_partitions AS p ON p.id = queen.log_pid_v1(c.partition_id)
        WHERE c.consumer_group = p_group AND c.retry_at > now() AND c.partition_id > p_after AND p.queue_id = v_queue
        ORDER BY c.partition_id
        LIMIT p_limit);
    r_after := v_page[p_limit];
    v_page := ARRAY(
        SELECT c.partition_id FROM queen.log_consumers AS c
        WHERE c.partition_id = ANY (v_page) AND c.consumer_group = p_group AND c.retry_at > now()
        ORDER BY c.partition_id
        FOR UPDATE);
    UPDATE queen.log_consumers AS c SET retry_at = now() WHERE c.partition_id = ANY (v_page) AND c.consumer_group = p_group;
    r_ended := cardinality(v_page);
    IF r_ended > 0 THEN
        PERFORM queen.log_group_moved_v1(v_queue, p_group);
    END IF;
END
$$;

-- Runs one step of resuming a group in a queue: it ends the halts of at most p_limit partitions with
-- ids above p_after. The last step also ends the group's pause. r_after, r_done and r_answer are as
-- in log_seek_step_v1.
CREATE OR REPLACE FUNCTION queen.log_resume_step_v1(
    p_group      TEXT,
    p_queue      TEXT,
    p_tenant     UUID,
    p_after      UUID,
    p_limit      INTEGER,
    p_done       BIGINT,
    OUT r_after  UUID,
    OUT r_done   BIGINT,
    OUT r_answer JSONB
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue  UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_page   UUID[];
    v_halted UUID[];
    v_until  TIMESTAMPTZ;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    r_done := p_done;
    IF v_queue IS NULL THEN
        r_answer := jsonb_build_object('success', FALSE, 'error', 'Queue not found');
        RETURN;
    END IF;
    v_page := ARRAY(
        SELECT c.partition_id
        FROM queen.log_consumers AS c
        JOIN queen.log_partitions AS p ON p.id = queen.log_pid_v1(c.partition_id)
        WHERE c.consumer_group = p_group AND c.halted_offset IS NOT NULL AND c.partition_id > p_after AND p.queue_id = v_queue
        ORDER BY c.partition_id
        LIMIT p_limit);
    v_halted := ARRAY(
        SELECT c.partition_id FROM queen.log_consumers AS c
        WHERE c.partition_id = ANY (v_page) AND c.consumer_group = p_group AND c.halted_offset IS NOT NULL
        ORDER BY c.partition_id
        FOR UPDATE);
    PERFORM queen.log_release_holds_v1(v_halted, p_group);
    r_done := p_done + cardinality(v_halted);
    r_after := v_page[p_limit];
    IF r_after IS NULL THEN
        DELETE FROM queen.log_pauses AS z WHERE z.queue_id = v_queue AND z.consumer_group = p_group AND z.partition_name IS NULL
        RETURNING z.paused_until INTO v_until;
        r_answer := queen.log_hold_response_v1(p_group, p_queue, NULL,
                        CASE WHEN v_until IS NULL AND NOT queen.log_group_reads_v1(v_queue, p_group) THEN 'the group has not read this queue yet' END)
            || jsonb_build_object('paused', FALSE, 'resumed', (r_done > 0 OR v_until > now()) IS TRUE, 'partitionsResumed', r_done,
                   'partitionsWaiting', (
                       SELECT count(*) FROM queen.log_consumers AS c JOIN queen.log_partitions AS p ON p.id = queen.log_pid_v1(c.partition_id)
                       WHERE c.consumer_group = p_group AND c.retry_at > now() AND p.queue_id = v_queue),
                   'pausesRemaining', (
                       SELECT count(*) FROM queen.log_pauses AS z
                       WHERE z.queue_id = v_queue AND z.consumer_group = p_group AND z.paused_until > now()));
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue, p_group);
    PERFORM queen.log_refresh_flags_v1(v_queue);
END
$$;
