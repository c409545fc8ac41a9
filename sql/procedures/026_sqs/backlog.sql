-- The backlog of SQS queues, for listings and statistics. The cursor of __sqs__ shows neither
-- the messages that were deleted behind an open one nor those in flight, so these functions count the open messages.
-- The lag is the longest time for which a message has been visible: one in flight or delayed waits for no consumer.
--
-- The functions for a partition return no row if it has no open message. The cursors then give the right numbers,
-- also for a native group with the name __sqs__. A low COST keeps calls that never run from changing a caller's plan.
--
-- Locks: only those of a SELECT.

-- Reports whether a tenant has an SQS queue, which reserves the group __sqs__.
CREATE OR REPLACE FUNCTION queen.tenant_has_sqs_v1(p_tenant UUID)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT EXISTS (SELECT FROM queen.sqs_queues AS s JOIN queen.queues AS q ON q.id = s.queue_id WHERE q.tenant_id = p_tenant)
$$;

-- Returns the first open offset of a partition, or NULL.
CREATE OR REPLACE FUNCTION queen.sqs_first_open_v1(p_pid UUID)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    RETURN (SELECT o.r_first FROM queen.sqs_open_v1() AS o WHERE o.r_pid = p_pid ORDER BY o.r_last LIMIT 1);
END
$$;

-- Counts the backlog of a partition. With p_groups and p_starts, as from log_queue_starts_v2, it includes what the other
-- groups have not completed. r_since is the start of the lag, or NULL.
--
-- Everything behind the first c_visible_rows visible rows counts as visible, so that a large backlog cannot make the
-- statistics of all queues time out. Receives take the oldest messages, so they have rarely got further.
CREATE OR REPLACE FUNCTION queen.sqs_count_backlog_v1(p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_groups TEXT[], p_starts TIMESTAMPTZ[])
RETURNS TABLE (r_pending BIGINT, r_in_flight BIGINT, r_delayed BIGINT, r_since TIMESTAMPTZ)
LANGUAGE plpgsql STABLE COST 1 ROWS 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
    c_visible_rows CONSTANT INTEGER := 10000;
    v_end        BIGINT; -- the last offset that is examined
    v_done       BIGINT; -- all later messages are pending, except replays for one group
    v_replay_end BIGINT;
BEGIN
    -- Callers may derive p_last from a count that leaves such replays out.
    SELECT p.replay_end, CASE WHEN p.replay_end IS NULL THEN p_last ELSE p.last_offset END INTO v_replay_end, p_last
    FROM queen.log_partition_of_v1(p_pid) AS p;
    SELECT min(v.visible_at), CASE WHEN count(*) = c_visible_rows THEN max(v.last_offset) ELSE p_last END INTO r_since, v_end
    FROM (
        SELECT m.visible_at, m.last_offset FROM queen.sqs_messages AS m
        WHERE m.partition_id = p_pid AND m.visible_at <= statement_timestamp()
        ORDER BY m.last_offset
        LIMIT c_visible_rows
    ) AS v;
    IF p_groups IS NOT NULL THEN
        SELECT min(c.committed) INTO v_done FROM queen.log_consumers AS c
        WHERE c.partition_id = p_pid AND c.consumer_group <> '__sqs__' AND (c.consumer_group <> '__QUEUE_MODE__' OR c.consumer_group = ANY (p_groups));
    END IF;
    IF cardinality(p_groups) > 1 THEN
        SELECT least(v_done, min(n.r_next) - 1) INTO v_done
        FROM unnest(p_groups, p_starts) AS g (name, at)
        CROSS JOIN LATERAL queen.log_start_offset_v1(p_pid, p_log_start, p_last, NULL, NULL, g.at) AS n
        WHERE g.name <> '__sqs__' AND NOT EXISTS (
            SELECT FROM queen.log_consumer_of_v1(p_pid, g.name) AS c);
    END IF;
    IF v_done < p_last THEN
        v_done := greatest(v_done, p_log_start - 1);
        SELECT least(r_since, t.r_at) INTO r_since
        FROM queen.log_pending_v1(p_pid, p_log_start, p_last, v_replay_end, NULL, v_done) AS f
        CROSS JOIN LATERAL queen.log_pending_since_v1(p_pid, f.r_wanted) AS t;
    END IF;
    v_done := least(v_done, v_end);
    SELECT p_last - v_done + sum(n.below), sum(o.r_in_flight), sum(least(o.r_delayed, n.below)) INTO r_pending, r_in_flight, r_delayed
    FROM queen.sqs_open_v1() AS o
    CROSS JOIN LATERAL (SELECT greatest(least(o.r_last, v_done) - o.r_first + 1, 0)) AS n (below)
    WHERE o.r_pid = p_pid AND o.r_last <= v_end;
    IF v_replay_end > v_done THEN
        r_pending := r_pending - queen.log_count_not_pending_v1(p_pid, CASE WHEN p_groups IS NULL THEN '__sqs__' END, v_done + 1);
    END IF;
    IF r_pending IS NOT NULL THEN
        RETURN NEXT;
    END IF;
END
$$;

-- Shortens a page of partitions that could have too many of SQS queues for one statement, because counting
-- their messages is much slower than reading cursors.
CREATE OR REPLACE FUNCTION queen.sqs_page_size_v1(p_limit INTEGER)
RETURNS INTEGER
LANGUAGE plpgsql STABLE
SET enable_nestloop = on
SET enable_seqscan = off
AS $$
DECLARE
    c_partitions CONSTANT INTEGER := 10000;
BEGIN
    PERFORM FROM queen.sqs_queues AS s
    CROSS JOIN LATERAL (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = s.queue_id OFFSET 0) AS p
    OFFSET c_partitions LIMIT 1;
    RETURN CASE WHEN FOUND THEN least(p_limit, c_partitions) ELSE p_limit END;
END
$$;

-- Returns the counted backlog of __sqs__ in a partition, and no row for another group. It is for callers that treat
-- that group apart or disable nested loops. Others use log_backlog_v1, and both are inlined.
CREATE OR REPLACE FUNCTION queen.sqs_group_backlog_v1(p_group TEXT, p_pid UUID, p_next BIGINT, p_lag BIGINT)
RETURNS TABLE (r_pending BIGINT, r_in_flight BIGINT, r_delayed BIGINT, r_since TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT b.* FROM queen.sqs_count_backlog_v1(p_pid, p_next, p_next + p_lag - 1, NULL, NULL) AS b
    WHERE p_group = '__sqs__' AND p_lag > 0
    OFFSET 0
$$;

-- Returns the backlog of __sqs__ in a whole queue, and the member "sqs" of the API. r_busy counts the partitions with
-- messages in flight. A native queue has no row.
CREATE OR REPLACE FUNCTION queen.sqs_queue_backlog_v1(p_queue_id UUID)
RETURNS TABLE (r_pending BIGINT, r_busy BIGINT, r_since TIMESTAMPTZ, r_json JSONB)
LANGUAGE plpgsql STABLE COST 1 ROWS 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT (n.visible + n.in_flight + n.delayed)::BIGINT, n.busy,
           (SELECT min((SELECT min(m.visible_at) FROM queen.sqs_messages AS m
                        WHERE m.queue_id = p_queue_id AND m.blocked = b.blocked AND m.visible_at <= statement_timestamp()))
            FROM (VALUES (FALSE), (TRUE)) AS b (blocked)),
           jsonb_build_object('sqs', jsonb_build_object(
               'fifo', s.fifo, 'visible', n.visible, 'inFlight', n.in_flight, 'delayed', n.delayed,
               'deadLetterQueue', s.dead_letter_queue, 'maxReceives', s.max_receives,
               'isDeadLetterQueue', EXISTS (
                   SELECT FROM queen.sqs_queues AS x
                   WHERE x.dead_letter_queue = q.name AND (SELECT y.tenant_id FROM queen.queues AS y WHERE y.id = x.queue_id) = q.tenant_id
                   OFFSET 0)))
    FROM queen.sqs_queues AS s
    JOIN queen.queues AS q ON q.id = s.queue_id
    CROSS JOIN (
        SELECT c.r_visible AS visible, c.r_in_flight AS in_flight, c.r_delayed AS delayed, (
            SELECT count(DISTINCT m.partition_id) FROM queen.sqs_messages AS m
            WHERE m.queue_id = p_queue_id AND num_nonnulls(m.token) = 1 AND m.visible_at > statement_timestamp()) AS busy
        FROM queen.sqs_counts_v1(p_queue_id) AS c
    ) AS n
    WHERE s.queue_id = p_queue_id AND s.adopted_through IS NULL;
END
$$;

-- Returns the status that a message of an SQS queue has for __sqs__. r_ahead means that it is deleted, although the
-- cursor has not passed it.
CREATE OR REPLACE FUNCTION queen.sqs_message_status_v1(p_pid UUID, p_off BIGINT, OUT r_status TEXT, OUT r_ahead BOOLEAN)
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    r_status := COALESCE((
        SELECT CASE WHEN o.r_first > p_off THEN NULL WHEN o.r_in_flight > 0 THEN 'processing' ELSE 'pending' END
        FROM queen.sqs_open_v1() AS o
        WHERE o.r_pid = p_pid AND o.r_last >= p_off
        ORDER BY o.r_last
        LIMIT 1), 'completed');
    r_ahead := r_status = 'completed' AND queen.sqs_first_open_v1(p_pid) < p_off;
END
$$;
