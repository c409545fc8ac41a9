-- Replays for one consumer group. Such a segment is part of its partition, but all other groups step over it and do not
-- count it as pending (invariant group-replays). A cursor stays in front of it until its next claim, so whatever
-- reads positions must use the functions of this file.
--
-- The segments are linked from the newest to the oldest, because building an index would block pushes for a scan of all messages.
--
-- Locks: only those of a SELECT.

-- Lists the offsets from p_next on that are replays for one group, newest first.
CREATE OR REPLACE FUNCTION queen.log_group_replays_v1(p_pid UUID, p_next BIGINT)
RETURNS TABLE (r_first BIGINT, r_last BIGINT, r_group TEXT)
LANGUAGE plpgsql STABLE ROWS 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    v_end BIGINT := (SELECT p.replay_end FROM queen.log_partitions AS p WHERE p.id = p_pid);
BEGIN
    WHILE v_end >= p_next LOOP
        SELECT greatest(s.base_offset, p_next), s.end_offset, s.only_group, s.previous_replay_end INTO r_first, r_last, r_group, v_end
        FROM queen.log_segments AS s WHERE s.partition_id = p_pid AND s.base_offset <= v_end ORDER BY s.base_offset DESC LIMIT 1;
        EXIT WHEN r_group IS NULL; -- retention has deleted it
        RETURN NEXT;
    END LOOP;
END
$$;

-- Returns the only group that receives the message at an offset, or NULL.
CREATE OR REPLACE FUNCTION queen.log_only_group_v1(p_pid UUID, p_offset BIGINT)
RETURNS TEXT
LANGUAGE sql STABLE
SET enable_seqscan = off
AS $$
    SELECT s.only_group FROM queen.log_segments AS s WHERE s.partition_id = p_pid AND s.base_offset <= p_offset ORDER BY s.base_offset DESC LIMIT 1
$$;

-- Returns the first offset from p_next on that is no replay for another group. With a NULL group, it steps over all of them.
CREATE OR REPLACE FUNCTION queen.log_step_over_v1(p_pid UUID, p_group TEXT, p_next BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    s RECORD;
BEGIN
    FOR s IN
        SELECT g.end_offset, g.only_group FROM queen.log_segments AS g
        WHERE g.partition_id = p_pid AND g.end_offset >= p_next AND g.base_offset >= COALESCE((
            SELECT h.base_offset FROM queen.log_segments AS h WHERE h.partition_id = p_pid AND h.base_offset <= p_next
            ORDER BY h.base_offset DESC LIMIT 1), 0)
        ORDER BY g.base_offset
    LOOP
        EXIT WHEN s.only_group IS NULL OR s.only_group = p_group;
        p_next := s.end_offset + 1;
    END LOOP;
    RETURN p_next;
END
$$;

-- Returns the last offset that a cursor has passed, or would step over. p_replay_end is that of its partition.
-- The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_passed_v1(p_pid UUID, p_replay_end BIGINT, p_group TEXT, p_committed BIGINT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_replay_end > p_committed THEN queen.log_step_over_v1(p_pid, p_group, p_committed + 1) - 1 ELSE p_committed END
$$;

-- Reports whether the queue mode counts as a consumer of a queue beside named groups: it has popped the queue within
-- a week. One stray pop would otherwise keep messages pending for ever. Brokers record polls late, so a new
-- subscription counts too.
CREATE OR REPLACE FUNCTION queen.log_queue_mode_counts_v1(p_queue_id UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.queues AS q CROSS JOIN LATERAL queen.consumer_last_poll_v1(q, '__QUEUE_MODE__') AS l
        WHERE q.id = p_queue_id AND now() - INTERVAL '7 days' < greatest(l.r_at, (
            SELECT max(m.created_at) FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = q.id AND m.consumer_group = '__QUEUE_MODE__')));
END
$$;

-- Returns the offset up to which a group has completed its replays, or NULL if none of them waits for it. The
-- queue mode counts as in log_consumption_v1.
CREATE OR REPLACE FUNCTION queen.log_replays_done_v1(p_pid UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_nestloop = on
SET enable_sort = on
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT c.committed FROM queen.log_consumers AS c
        WHERE c.partition_id = p_pid AND c.consumer_group = p_group
          AND (p_group <> '__QUEUE_MODE__' OR queen.log_queue_mode_counts_v1((SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = p_pid))
               OR (SELECT k.r_named = 0 FROM queen.log_consumption_v1(ARRAY[p_pid]) AS k)));
END
$$;

-- Returns the replays from p_next on that are not pending for a group: their number, the first offset that is none of them, and
-- their offsets. A NULL group stands for all groups together, for which a replay is pending until its own group has completed it.
CREATE OR REPLACE FUNCTION queen.log_not_pending_v1(
    p_pid UUID, p_group TEXT, p_next BIGINT, OUT r_count BIGINT, OUT r_next BIGINT, OUT r_offsets INT8MULTIRANGE)
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_nestloop = on
SET jit = off
AS $$
BEGIN
    SELECT COALESCE(sum(e.last - r.r_first + 1), 0), COALESCE(range_agg(int8range(r.r_first, e.last + 1)), '{}')
    INTO r_count, r_offsets
    FROM queen.log_group_replays_v1(p_pid, p_next) AS r
    CROSS JOIN LATERAL (SELECT least(r.r_last, CASE WHEN p_group IS NULL THEN queen.log_replays_done_v1(p_pid, r.r_group) END) OFFSET 0) AS e (last)
    WHERE r.r_group IS DISTINCT FROM p_group AND e.last >= r.r_first;
    r_next := lower(int8multirange(int8range(p_next, NULL)) - r_offsets);
END
$$;

-- Returns the next offset that a group needs in a partition, and the numbers of retained and of pending messages. p_committed is
-- NULL if it has no position. With a NULL group, it is that of the slowest one. The first four parameters are the partition's.
-- The planner inlines the function, so only a position in front of a replay costs a call.
CREATE OR REPLACE FUNCTION queen.log_pending_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_replay_end BIGINT, p_group TEXT, p_committed BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_total BIGINT, r_pending BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN r.ahead THEN (queen.log_not_pending_v1(p_pid, p_group, n.next)).r_next ELSE n.next END,
           greatest(p_last - p_log_start + 1, 0),
           greatest(p_last - n.next + 1, 0) - CASE WHEN r.ahead THEN (queen.log_not_pending_v1(p_pid, p_group, n.next)).r_count ELSE 0 END
    FROM (SELECT greatest(p_committed + 1, p_log_start)) AS n (next),
         LATERAL (SELECT p_replay_end IS NOT NULL AND p_replay_end >= n.next) AS r (ahead)
$$;
