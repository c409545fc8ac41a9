-- How the MessageRetentionPeriod of an SQS queue relates to its options (invariant sqs-retention).
--
-- In a queue that CreateQueue made, it is retentionSeconds. If that rule is off, or the queue was native first, the queue has
-- a period of its own. That ends a message only for SQS consumers (sqs_expire_step_v1), and the log keeps it until the native
-- groups have read it too. In a queue that was native first, only the options delete from the log.
--
-- Locks: the expiry takes cursors of __sqs__ with SKIP LOCKED, then open messages.

-- Returns the age at which the options of a queue delete unread messages, or NULL.
CREATE OR REPLACE FUNCTION queen.queue_max_age_v1(q queen.queues)
RETURNS INT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT least(CASE WHEN q.retention_enabled AND q.retention_seconds > 0 THEN q.retention_seconds END,
                 CASE WHEN q.max_wait_time_seconds > 0 THEN q.max_wait_time_seconds END)
$$;

-- Returns the period of its own that an SQS queue has, or NULL.
CREATE OR REPLACE FUNCTION queen.sqs_own_period_v1(q queen.queues, s queen.sqs_queues)
RETURNS INT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN (q.retention_enabled AND q.retention_seconds > 0) IS NOT TRUE THEN COALESCE((s.attributes ->> 'MessageRetentionPeriod')::INT, 1209600)
                WHEN s.adopted THEN (s.attributes ->> 'MessageRetentionPeriod')::INT END
$$;

-- Returns the time before which that period has ended the messages of a queue, or NULL. Those that were stored
-- before retention_since get a whole period from then.
CREATE OR REPLACE FUNCTION queen.sqs_own_cutoff_v1(p_queue_id UUID)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (
        SELECT c.at FROM queen.queues AS q, queen.sqs_queues AS s, LATERAL (SELECT now() - make_interval(secs => queen.sqs_own_period_v1(q, s))) AS c (at)
        WHERE q.id = p_queue_id AND s.queue_id = p_queue_id AND s.retention_since < c.at
          AND (queen.queue_max_age_v1(q) <= queen.sqs_own_period_v1(q, s)) IS NOT TRUE);
END
$$;

-- Lists the queues that store messages beyond that period.
CREATE OR REPLACE FUNCTION queen.sqs_expiring_v1()
RETURNS UUID[]
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT ARRAY(
        SELECT s.queue_id FROM queen.sqs_queues AS s
        CROSS JOIN LATERAL (SELECT queen.sqs_own_cutoff_v1(s.queue_id) OFFSET 0) AS c (at)
        WHERE c.at IS NOT NULL AND s.adopted_through IS NULL AND c.at > (
            SELECT p.oldest_live_at FROM queen.log_partitions AS p WHERE p.queue_id = s.queue_id AND p.oldest_live_at IS NOT NULL
            ORDER BY p.oldest_live_at LIMIT 1))
$$;

-- Deletes the open messages that have expired in the next partitions of a queue, in (oldest_live_at, id) order, which native
-- groups may keep for any time. r_at and r_id are the position for the next call, or NULL after the last partition.
CREATE OR REPLACE FUNCTION queen.sqs_expire_step_v1(
    p_queue_id UUID, p_after_at TIMESTAMPTZ, p_after_id UUID, OUT r_at TIMESTAMPTZ, OUT r_id UUID, OUT r_expired BOOLEAN)
LANGUAGE plpgsql
SET lock_timeout = '250ms'
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    c_partitions CONSTANT INT := 200;
    c_segments   CONSTANT INT := 200;
    v_cutoff TIMESTAMPTZ := queen.sqs_own_cutoff_v1(p_queue_id);
    v_pids   UUID[];
    v_lasts  BIGINT[];
BEGIN
    PERFORM queen.register_writer_v1();
    WITH page AS MATERIALIZED (
        SELECT p.id, p.oldest_live_at, queen.sqs_first_open_v1(p.id) AS first FROM queen.log_partitions AS p
        WHERE p.queue_id = p_queue_id AND p.oldest_live_at < v_cutoff AND NOT queen.queue_suspended_v1(p_queue_id)
          AND (p.oldest_live_at, p.id) > (COALESCE(p_after_at, '-infinity'), COALESCE(p_after_id, '00000000-0000-0000-0000-000000000000'))
        ORDER BY p.oldest_live_at, p.id
        LIMIT c_partitions
    )
    SELECT array_agg(p.id), array_agg(b.last), (SELECT x.oldest_live_at FROM page AS x OFFSET c_partitions - 1), (SELECT x.id FROM page AS x OFFSET c_partitions - 1)
    INTO v_pids, v_lasts, r_at, r_id
    FROM page AS p
    CROSS JOIN LATERAL (
        SELECT queen.log_retention_reach_v1(p.id, s.base_offset, v_cutoff, c_segments) - 1
        FROM (SELECT x.base_offset FROM queen.log_segments AS x WHERE x.partition_id = p.id AND x.base_offset <= p.first
              ORDER BY x.base_offset DESC LIMIT 1) AS s
        OFFSET 0) AS b (last)
    CROSS JOIN LATERAL (
        SELECT FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, p.id, '__sqs__') AND b.last >= p.first
        ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE SKIP LOCKED) AS locked;
    r_expired := v_pids IS NOT NULL;
    IF r_expired THEN
        PERFORM queen.sqs_delete_through_v1(u.pid, u.last) FROM unnest(v_pids, v_lasts) AS u (pid, last);
        PERFORM queen.sqs_advance_v1(v_pids, '{}');
    END IF;
END
$$;
