-- Replays for one consumer group. Such a segment is part of its partition, but all other groups step over it and do not
-- count it as pending (invariant group-replays). A cursor stays in front of it until its next claim, so whatever
-- reads positions must use the functions of this file.
--
-- The segments are linked from the newest to the oldest, because building an index would block pushes for a scan of all messages.
-- Each also sums up a span of 1, 3, 7, 15 or more replays that ends with itself, and links to the replay before that
-- span. Reaching any replay, and counting those on the way, thus takes a logarithmic number of lookups.
--
-- Locks: only those of a SELECT.

-- Returns the replay that ends at p_end, or no row if retention has deleted it. r_span has the first offset of its span
-- (first), the end of the replay before that (before), its number of segments (size) and its messages by group (counts).
CREATE OR REPLACE FUNCTION queen.log_replay_at_v1(p_pid UUID, p_end BIGINT)
RETURNS TABLE (r_first BIGINT, r_group TEXT, r_previous BIGINT, r_span JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT s.base_offset, s.only_group, s.previous_replay_end, COALESCE(s.replay_span, jsonb_build_object(
               'first', s.base_offset, 'before', s.previous_replay_end, 'size', 1, 'counts', jsonb_build_object(s.only_group, p_end - s.base_offset + 1)))
    FROM (
        SELECT g.base_offset, g.only_group, g.previous_replay_end, g.replay_span FROM queen.log_segments AS g
        WHERE g.partition_id = p_pid AND g.base_offset <= p_end ORDER BY g.base_offset DESC LIMIT 1) AS s
    WHERE s.only_group IS NOT NULL
$$;

-- Returns replay_span for a new replay after the one that ends at p_previous. It joins the last two spans if they are equally long.
CREATE OR REPLACE FUNCTION queen.log_replay_span_v1(p_pid UUID, p_previous BIGINT, p_group TEXT, p_count INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT b.r_span || jsonb_build_object('size', 2 * (b.r_span -> 'size')::BIGINT + 1, 'counts', (
            SELECT jsonb_object_agg(t.key, t.n)
            FROM (
                SELECT e.key, sum(e.value::BIGINT) AS n
                FROM unnest(ARRAY[a.r_span -> 'counts', b.r_span -> 'counts', jsonb_build_object(p_group, p_count)]) AS c, jsonb_each(c) AS e
                GROUP BY e.key) AS t))
        FROM queen.log_replay_at_v1(p_pid, p_previous) AS a
        CROSS JOIN LATERAL queen.log_replay_at_v1(p_pid, (a.r_span ->> 'before')::BIGINT) AS b
        WHERE a.r_span -> 'size' = b.r_span -> 'size');
END
$$;

-- Lists the replays from p_low to p_high that are not pending for a group, newest first. Each row is a range of offsets of
-- which r_count are such replays. With p_exact all of them are, and the list ends after p_limit ranges that do not touch.
-- The search starts with the replay that ends at p_end. The limits and p_end may be NULL.
--
-- A NULL group stands for all groups together, for which a replay is pending until its own group has completed it.
CREATE OR REPLACE FUNCTION queen.log_not_pending_ranges_v1(
    p_pid UUID, p_group TEXT, p_low BIGINT, p_high BIGINT, p_exact BOOLEAN, p_limit BIGINT DEFAULT NULL, p_end BIGINT DEFAULT NULL)
RETURNS TABLE (r_first BIGINT, r_last BIGINT, r_count BIGINT)
LANGUAGE plpgsql STABLE ROWS 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    s       RECORD;
    v_whole BOOLEAN;
    v_above BIGINT; -- the first offset of the previous row
BEGIN
    SELECT COALESCE(p_end, p.replay_end), greatest(p_low, p.log_start), least(p_high, p.replay_end) INTO p_end, p_low, p_high
    FROM queen.log_partition_of_v1(p_pid) AS p;
    WHILE p_end >= p_low LOOP
        SELECT * INTO s FROM queen.log_replay_at_v1(p_pid, p_end);
        EXIT WHEN NOT FOUND;
        r_first := s.r_span ->> 'first';
        r_last := p_end;
        r_count := 0;
        v_whole := r_first > p_high;
        IF r_first >= p_low AND p_end <= p_high THEN
            SELECT COALESCE(sum(c.value::BIGINT) FILTER (WHERE d.done >= p_end), 0), bool_and(d.done >= p_end OR d.done < r_first) INTO r_count, v_whole
            FROM jsonb_each(s.r_span -> 'counts') AS c
            CROSS JOIN LATERAL (SELECT queen.log_not_pending_to_v1(p_pid, p_group, c.key, p_end) OFFSET 0) AS d (done);
            v_whole := v_whole AND (NOT p_exact OR r_count IN (0, p_end - r_first + 1));
        END IF;
        IF NOT v_whole THEN
            r_first := greatest(s.r_first, p_low);
            r_last := queen.log_not_pending_to_v1(p_pid, p_group, s.r_group, least(p_end, p_high));
            r_count := r_last - r_first + 1;
        END IF;
        IF r_count > 0 THEN
            p_limit := p_limit - (r_last + 1 IS DISTINCT FROM v_above)::INT;
            EXIT WHEN p_limit < 0;
            v_above := r_first;
            RETURN NEXT;
        END IF;
        p_end := CASE WHEN v_whole THEN (s.r_span ->> 'before')::BIGINT ELSE s.r_previous END;
    END LOOP;
END
$$;

-- Returns the first offset from p_next on that is not in log_not_pending_ranges_v1.
CREATE OR REPLACE FUNCTION queen.log_first_pending_v1(p_pid UUID, p_group TEXT, p_next BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET jit = off
AS $$
DECLARE
    r     RECORD;
    v_end BIGINT; -- the end of a span that has the result in it
BEGIN
    <<spans>>
    LOOP
        FOR r IN SELECT * FROM queen.log_not_pending_ranges_v1(p_pid, p_group, p_next, v_end - 1, FALSE, NULL, v_end) AS x ORDER BY x.r_first LOOP
            EXIT WHEN r.r_first > p_next;
            v_end := r.r_last;
            CONTINUE spans WHEN r.r_count <= r.r_last - r.r_first;
            p_next := r.r_last + 1;
        END LOOP;
        RETURN p_next;
    END LOOP;
END
$$;

-- Returns the offset after which a partition has only replays.
CREATE OR REPLACE FUNCTION queen.log_before_replays_v1(p_pid UUID)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_last  BIGINT := (SELECT p.last_offset FROM queen.log_partition_of_v1(p_pid) AS p);
    v_first BIGINT;
BEGIN
    LOOP
        SELECT CASE WHEN (SELECT sum(c.value::BIGINT) FROM jsonb_each(s.r_span -> 'counts') AS c) = v_last - (s.r_span -> 'first')::BIGINT + 1
                    THEN (s.r_span -> 'first')::BIGINT ELSE s.r_first END
        INTO v_first FROM queen.log_replay_at_v1(p_pid, v_last) AS s;
        EXIT WHEN NOT FOUND;
        v_last := v_first - 1;
    END LOOP;
    RETURN v_last;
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
    LOOP
        SELECT g.end_offset, g.only_group INTO s FROM queen.log_segments AS g
        WHERE g.partition_id = p_pid AND g.end_offset >= p_next AND g.base_offset >= COALESCE((
            SELECT h.base_offset FROM queen.log_segments AS h WHERE h.partition_id = p_pid AND h.base_offset <= p_next
            ORDER BY h.base_offset DESC LIMIT 1), 0)
        ORDER BY g.base_offset LIMIT 1;
        EXIT WHEN s.only_group IS NULL OR s.only_group = p_group;
        p_next := queen.log_first_pending_v1(p_pid, COALESCE(p_group, ''), s.end_offset + 1); -- no group has an empty name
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
        SELECT c.committed FROM queen.log_consumer_of_v1(p_pid, p_group) AS c
        WHERE (p_group <> '__QUEUE_MODE__' OR queen.log_queue_mode_counts_v1((SELECT p.queue_id FROM queen.log_partition_of_v1(p_pid) AS p))
               OR (SELECT k.r_named = 0 FROM queen.log_consumption_v1(ARRAY[p_pid]) AS k)));
END
$$;

-- Returns the offset, at most p_last, up to which the replays for p_owner are not pending for p_group. The function is inlined.
CREATE OR REPLACE FUNCTION queen.log_not_pending_to_v1(p_pid UUID, p_group TEXT, p_owner TEXT, p_last BIGINT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT least(p_last, CASE WHEN p_group IS NULL THEN queen.log_replays_done_v1(p_pid, p_owner) WHEN p_group = p_owner THEN -1 END)
$$;

-- Counts the replays from p_next on that are not pending for a group.
CREATE OR REPLACE FUNCTION queen.log_count_not_pending_v1(p_pid UUID, p_group TEXT, p_next BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE COST 1
SET plan_cache_mode = force_generic_plan
SET jit = off
AS $$
BEGIN
    RETURN (SELECT COALESCE(sum(r.r_count), 0) FROM queen.log_not_pending_ranges_v1(p_pid, p_group, p_next, NULL, FALSE) AS r);
END
$$;

-- Returns the next offset that a group needs in a partition, and the numbers of retained and of pending messages. p_committed is
-- NULL if it has no position. With a NULL group, it is that of the slowest one. The first four parameters are the partition's.
-- The planner inlines the function, so only a position in front of a replay or of unordered messages costs a call.
CREATE OR REPLACE FUNCTION queen.log_pending_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_replay_end BIGINT, p_group TEXT, p_committed BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_total BIGINT, r_pending BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN r.unordered THEN COALESCE(lower(queen.log_unordered_pending_v1(p_pid, p_group, n.next, p_last, p_replay_end)), p_last + 1)
                WHEN r.ahead THEN queen.log_first_pending_v1(p_pid, p_group, n.next) ELSE n.next END,
           greatest(p_last - p_log_start + 1, 0),
           CASE WHEN r.unordered THEN queen.log_count_offsets_v1(queen.log_unordered_pending_v1(p_pid, p_group, n.next, p_last, p_replay_end))
                ELSE greatest(p_last - n.next + 1, 0) - CASE WHEN r.ahead THEN queen.log_count_not_pending_v1(p_pid, p_group, n.next) ELSE 0 END END
    FROM (SELECT greatest(p_committed + 1, p_log_start)) AS n (next),
         LATERAL (SELECT p_replay_end IS NOT NULL AND p_replay_end >= n.next, n.next <= p_last AND queen.log_unordered_v1(p_pid)) AS r (ahead, unordered)
$$;
