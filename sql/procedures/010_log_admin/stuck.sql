-- The list of a group's stuck partitions, and the skipping of the message that holds one up.
--
-- Locks: the list takes only those of a SELECT. A skip takes those of groups.sql, in its order.

-- Returns the offset that a skip would dead-letter, or NULL if nothing is pending. That is the head,
-- except that a conflating group with no failure and no lease gets the newest visible message next.
CREATE OR REPLACE FUNCTION queen.log_skip_offset_v1(q queen.queues, p queen.log_partitions, c queen.log_consumers, p_conflates BOOLEAN)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
    v_passed BIGINT := queen.log_passed_v1(p.id, p.replay_end, c.consumer_group, COALESCE(c.committed, -1));
    v_head   BIGINT := queen.log_head_v1(c, greatest(p.log_start, v_passed + 1), least(p.last_offset, c.range_end));
BEGIN
    IF p_conflates AND v_head IS NOT NULL AND num_nonnulls(queen.log_stopped_at_v1(c), c.retry_at, c.batch_end) = 0 THEN
        RETURN greatest(v_head, (
            SELECT s.end_offset FROM queen.log_segments AS s
            WHERE s.partition_id = p.id
              AND (s.only_group IS NULL OR s.only_group = c.consumer_group AND NOT (SELECT queen.log_push_pending_v1(p.id, v_head - 1, q.delayed_processing, now())))
              AND queen.log_delay_start_v1(s.created_at, s.clock_at, COALESCE(q.delayed_processing, 0))
                <= now() - make_interval(secs => COALESCE(q.delayed_processing, 0))
            ORDER BY s.base_offset DESC
            LIMIT 1));
    END IF;
    RETURN v_head;
END
$$;

-- Returns the cursor of a group, placed after its ranges. Without one, only the group is set, and committed for a subscription from p_start.
CREATE OR REPLACE FUNCTION queen.log_cursor_or_start_v1(p queen.log_partitions, p_group TEXT, p_start TIMESTAMPTZ)
RETURNS queen.log_consumers
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c queen.log_consumers;
BEGIN
    SELECT * INTO c FROM queen.log_consumer_of_v1(p.id, p_group);
    IF NOT FOUND AND p_start IS NOT NULL THEN
        c.committed := queen.log_seed_offset_v1(p.id, p.log_start, p.last_offset, p_start);
    END IF;
    c.consumer_group := p_group;
    c.committed := greatest(c.committed, c.assigned_end);
    RETURN c;
END
$$;

-- Returns the names of a group's stuck partitions in order, at most p_limit of them: those that are held, whose leases keep
-- expiring, or whose handler runs for long. A partition has one state, the first of halted, paused, waiting, expiring and running. A pause of the
-- whole group lists the partitions that have messages for it.
--
-- An unordered partition has a row for each such range instead, except for a pause. r_key orders the rows, and is the stored name
-- followed by the position of a range.
--
-- Each state has its own limited query, which the planner serves from the index of names when many
-- partitions are in that state, and from the state's partial index when few are.
CREATE OR REPLACE FUNCTION queen.log_stuck_names_v2(
    p_queue_id UUID, p_group TEXT, p_state TEXT, p_after TEXT, p_partition TEXT, p_limit BIGINT)
RETURNS TABLE (r_key TEXT, r_state TEXT, r_range UUID)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_paused BOOLEAN := EXISTS (SELECT FROM queen.log_group_pause_v1(p_queue_id, p_group));
    v_start  TIMESTAMPTZ := COALESCE((SELECT r.r_at FROM queen.log_subscription_record_v1(p_queue_id, p_group) AS r), '-infinity');
BEGIN
    RETURN QUERY
    WITH parts AS NOT MATERIALIZED (
        SELECT p.name, c.halted_offset, c.retry_at, f.r_pending > 0 AS pending,
               queen.log_long_running_v1(c) AND NOT queen.log_expiring_v1(c) AS running
        FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        CROSS JOIN LATERAL queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, v_start) AS n
        CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, COALESCE(c.committed, n.r_next - 1)) AS f
        WHERE p.queue_id = p_queue_id AND (p_after IS NULL OR p.name > p_after) AND (p_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_partition)))
    ), ranges AS NOT MATERIALIZED (
        SELECT p.name || lpad((r.committed + 1)::TEXT, 19, '0') AS key, r.partition_id, CASE
                   WHEN r.halted_offset IS NOT NULL THEN 'halted'
                   WHEN queen.log_paused_until_v1(p_queue_id, p_group, p.name) > now() THEN NULL
                   WHEN r.retry_at > now() THEN 'waiting'
                   WHEN queen.log_expiring_v1(r) THEN 'expiring' ELSE 'running' END AS state
        FROM queen.log_partitions AS p
        CROSS JOIN LATERAL (SELECT x.* FROM queen.log_ranges_v1(p.id, p_group) AS x WHERE x.range_end > x.committed AND (
            x.halted_offset IS NOT NULL OR x.retry_at > now() OR queen.log_expiring_v1(x) OR queen.log_long_running_v1(x)) OFFSET 0) AS r
        WHERE p.queue_id = p_queue_id AND queen.log_unordered_v1(p.id) AND (p_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_partition)))
    ), pauses AS NOT MATERIALIZED (
        SELECT z.partition_name AS name FROM queen.log_pauses AS z
        WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name IS NOT NULL AND z.paused_until > now()
          AND (p_after IS NULL OR z.partition_name > p_after) AND (p_partition IS NULL OR z.partition_name = p_partition)
    )
    (SELECT l.name, 'halted', NULL::UUID FROM parts AS l
     WHERE COALESCE(p_state = 'halted', TRUE) AND l.halted_offset IS NOT NULL
     ORDER BY l.name LIMIT p_limit)
    UNION
    (SELECT z.name, 'paused', NULL::UUID FROM pauses AS z
     WHERE COALESCE(p_state = 'paused', TRUE) AND (
         SELECT c.halted_offset FROM queen.log_partition_named_v1(p_queue_id, z.name) AS p
         JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group) IS NULL
     ORDER BY z.name LIMIT p_limit)
    UNION
    (SELECT l.name, 'paused', NULL::UUID FROM parts AS l
     WHERE COALESCE(p_state = 'paused', TRUE) AND v_paused AND l.halted_offset IS NULL AND l.pending
     ORDER BY l.name LIMIT p_limit)
    UNION
    (SELECT l.name, 'waiting', NULL::UUID FROM parts AS l
     WHERE COALESCE(p_state = 'waiting', TRUE) AND NOT v_paused AND l.halted_offset IS NULL AND l.retry_at > now()
       AND NOT EXISTS (SELECT FROM pauses AS z WHERE z.name = l.name)
     ORDER BY l.name LIMIT p_limit)
    UNION
    (SELECT e.r_partition, 'expiring', NULL::UUID FROM queen.log_expiring_cursors_v1() AS e
     WHERE COALESCE(p_state = 'expiring', TRUE) AND e.r_queue_id = p_queue_id AND e.r_group = p_group AND e.r_pid = queen.log_pid_v1(e.r_pid)
       AND (p_after IS NULL OR e.r_partition > p_after) AND (p_partition IS NULL OR e.r_partition = p_partition)
     ORDER BY e.r_partition LIMIT p_limit)
    UNION
    (SELECT l.name, 'running', NULL::UUID FROM parts AS l
     WHERE COALESCE(p_state = 'running', TRUE) AND NOT v_paused AND l.running AND NOT EXISTS (SELECT FROM pauses AS z WHERE z.name = l.name)
     ORDER BY l.name LIMIT p_limit)
    UNION
    (SELECT r.key, r.state, r.partition_id FROM ranges AS r
     WHERE r.state = COALESCE(p_state, r.state) AND (p_after IS NULL OR r.key > p_after)
     ORDER BY r.key LIMIT p_limit)
    ORDER BY 1
    LIMIT p_limit;
END
$$;

-- Lists a page of a group's stuck partitions by name, or returns NULL for an unknown queue. p_state and
-- p_partition filter, and p_after is the name after which the page starts. The broker reads each
-- transaction id from the segment with the base offset "segment".
CREATE OR REPLACE FUNCTION queen.log_stuck_v1(
    p_group TEXT, p_queue TEXT, p_tenant UUID, p_state TEXT, p_partition TEXT, p_after TEXT, p_limit BIGINT, p_offset BIGINT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_queue     queen.queues;
    v_pause     queen.log_pauses;
    v_conflates BOOLEAN;
    v_start     TIMESTAMPTZ;
    v_rows      JSONB[];
    v_names     TEXT[];
BEGIN
    SELECT * INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    SELECT * INTO v_pause FROM queen.log_group_pause_v1(v_queue.id, p_group);
    v_conflates := queen.log_conflates_v1(p_tenant, v_queue.id, p_group);
    v_start := (SELECT r.r_at FROM queen.log_subscription_record_v1(v_queue.id, p_group) AS r);

    SELECT array_agg(queen.log_name_json_v1('partition', COALESCE((p.part).name, n.r_name)) || jsonb_build_object(
               'partitionId', (p.part).id,
               'state', n.r_state,
               'offset', h.head,
               'segment', (SELECT s.r_base FROM queen.log_segment_at_v1((p.part).id, h.head) AS s),
               'attempts', COALESCE(CASE WHEN n.r_state IN ('expiring', 'running') THEN (c.cur).attempt_count WHEN h.failed THEN (c.cur).failed_attempts END, 0),
               'lastError', CASE WHEN n.r_state = 'expiring' THEN queen.log_expiring_text_v1(c.cur)
                                 WHEN n.r_state = 'running' THEN queen.log_long_running_text_v1(c.cur) WHEN h.failed THEN (c.cur).last_error END,
               'since', queen.iso_ms_v1(CASE n.r_state WHEN 'paused' THEN least(z.paused_at, v_pause.paused_at)
                                                       WHEN 'expiring' THEN (c.cur).first_expiry_at
                                                       WHEN 'running' THEN queen.log_running_since_v1(c.cur) ELSE (c.cur).failed_at END),
               'until', CASE WHEN n.r_state NOT IN ('expiring', 'running') THEN
                   queen.iso_ms_v1(NULLIF(queen.log_held_until_v2(v_queue.id, v_queue.has_pauses OR v_queue.has_limits, p_group, n.r_name, c.cur), 'infinity')) END
           ) || jsonb_strip_nulls(jsonb_build_object('worker', CASE WHEN queen.log_worker_holds_v1(c.cur) THEN (c.cur).worker_name END))
             || queen.sealed_error_members_v1(CASE WHEN n.r_state <> 'expiring' AND h.failed THEN (c.cur).sealed_error END)
           ORDER BY n.r_key), array_agg(n.r_key ORDER BY n.r_key)
    INTO v_rows, v_names
    FROM (
        SELECT x.*, CASE WHEN x.r_range IS NULL THEN x.r_key ELSE left(x.r_key, -19) END AS r_name
        FROM queen.log_stuck_names_v2(v_queue.id, p_group, p_state, p_after, p_partition, p_offset + p_limit + 1) AS x
        ORDER BY x.r_key
        OFFSET p_offset
    ) AS n
    LEFT JOIN LATERAL (
        SELECT x::queen.log_partitions AS part FROM queen.log_one_log_named_v1(v_queue.id, n.r_name) AS x OFFSET 0) AS p ON TRUE
    CROSS JOIN LATERAL (
        SELECT CASE WHEN n.r_range IS NULL THEN queen.log_cursor_or_start_v1(p.part, p_group, v_start)
                    ELSE (SELECT x::queen.log_consumers FROM queen.log_consumer_of_v1(n.r_range, p_group) AS x) END AS cur
        OFFSET 0) AS c
    LEFT JOIN LATERAL (
        SELECT x.paused_at FROM queen.log_pauses AS x
        WHERE x.queue_id = v_queue.id AND x.consumer_group = p_group AND x.partition_name = queen.log_user_name_v1(n.r_name) AND x.paused_until > now()
        OFFSET 0) AS z ON TRUE
    CROSS JOIN LATERAL (
        SELECT queen.log_skip_offset_v1(v_queue, p.part, c.cur, v_conflates) AS head,
               num_nonnulls((c.cur).halted_offset, (c.cur).retry_at) > 0 AS failed
        OFFSET 0) AS h;

    RETURN queen.page_v1('partitions', v_rows, v_names, p_limit) || jsonb_build_object(
        'paused', v_pause.id IS NOT NULL,
        'pausedSince', queen.iso_ms_v1(v_pause.paused_at),
        'pausedUntil', queen.iso_ms_v1(NULLIF(v_pause.paused_until, 'infinity')));
END
$$;

-- Lists a tenant's groups whose leases keep expiring, those with the most such partitions first. Each has the partition
-- with the most expiries.
CREATE OR REPLACE FUNCTION queen.log_expiring_groups_v1(p_tenant UUID)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_partitions BIGINT, r_partition TEXT, r_expiries INTEGER)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT e.r_queue, e.r_group, count(*), (array_agg(queen.log_user_name_v1(e.r_partition) ORDER BY e.r_expiries DESC, e.r_partition))[1], max(e.r_expiries)
    FROM queen.log_expiring_cursors_v1() AS e
    WHERE e.r_tenant = p_tenant
    GROUP BY 1, 2
    ORDER BY 3 DESC, 1, 2
$$;

-- Returns the open range whose next message is at p_offset, or else the row of log_shown_v1. It is NULL without a cursor.
CREATE OR REPLACE FUNCTION queen.log_skip_cursor_v1(p_pid UUID, p_group TEXT, p_offset BIGINT)
RETURNS queen.log_consumers
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(
        (SELECT r::queen.log_consumers FROM queen.log_ranges_v1(p_pid, p_group) AS r WHERE r.committed + 1 = p_offset AND r.range_end > r.committed),
        (SELECT queen.log_shown_v1(c) FROM queen.log_consumer_of_v1(p_pid, p_group) AS c))
$$;

-- Prepares a skip, which the broker completes by dead-lettering r_offset. r_missing is 'queue',
-- 'partition' or 'group' if that is unknown, and r_offset is NULL if nothing is pending. If p_offset is
-- given and differs from r_offset, nothing changes.
--
-- A group that is subscribed or paused may have no cursor yet, and gets the one that its first pop
-- would create. Any other group is rejected, because the cursor of a misspelt name would block
-- retention.
--
-- In an unordered partition, r_pid is the range of the message at p_offset, or else that of log_shown_v1. A name with both logs
-- means the unordered one if only that has the message at p_offset or, without an offset, has a stuck one.
CREATE OR REPLACE FUNCTION queen.log_skip_begin_v1(
    p_group       TEXT,
    p_queue       TEXT,
    p_partition   TEXT,
    p_offset      BIGINT,
    p_tenant      UUID,
    OUT r_missing TEXT,
    OUT r_pid     UUID,
    OUT r_offset  BIGINT,
    OUT r_error   TEXT
)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_id        UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_queue     queen.queues;
    v_partition queen.log_partitions;
    v_cursor    queen.log_consumers;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT * INTO v_queue FROM queen.queues AS q WHERE q.id = v_id;
    SELECT * INTO v_partition FROM queen.log_partitions AS p
    WHERE p.id = (
        SELECT n.id FROM queen.log_logs_named_v1(v_id, p_partition) AS n
        CROSS JOIN LATERAL queen.log_skip_cursor_v1(n.id, p_group, p_offset) AS c
        ORDER BY (queen.log_head_v1(c, n.log_start, n.last_offset) = p_offset) IS NOT TRUE,
                 p_offset IS NULL AND num_nonnulls(c.halted_offset, c.retry_at, c.worker_id) = 0,
                 queen.log_unordered_v1(n.id)
        LIMIT 1)
    FOR KEY SHARE;
    IF NOT FOUND THEN
        r_missing := CASE WHEN v_id IS NULL THEN 'queue' ELSE 'partition' END;
        RETURN;
    END IF;
    r_pid := v_partition.id;
    SELECT * INTO v_cursor FROM queen.log_consumers AS c WHERE c.partition_id = r_pid AND c.consumer_group = p_group FOR UPDATE;
    IF queen.log_has_ranges_v1(v_cursor) THEN
        r_pid := (queen.log_skip_cursor_v1(r_pid, p_group, p_offset)).partition_id;
        -- Without open ranges, a review moves the cursor to the next message. It locks ranges, so no wait for another may follow it.
        PERFORM queen.log_review_ranges_v1(r_pid, p_group) WHERE r_pid = v_partition.id;
        SELECT * INTO v_cursor FROM queen.log_consumers AS c WHERE c.partition_id = r_pid AND c.consumer_group = p_group FOR UPDATE;
    ELSIF NOT FOUND THEN
        IF queen.log_paused_until_v1(v_id, p_group, p_partition) IS NULL AND NOT queen.log_group_reads_v1(v_id, p_group) THEN
            r_missing := 'group';
            RETURN;
        END IF;
        v_cursor.committed := queen.log_pop_seed_v1(r_pid, v_id, p_group, v_partition.log_start, v_partition.last_offset, NULL, NULL);
        v_cursor.consumer_group := p_group;
    END IF;
    r_offset := queen.log_skip_offset_v1(v_queue, v_partition, v_cursor, queen.log_conflates_v1(p_tenant, v_id, p_group));
    r_error := CASE WHEN num_nonnulls(v_cursor.halted_offset, v_cursor.retry_at) > 0 THEN v_cursor.last_error
                    WHEN queen.log_expiring_v1(v_cursor) THEN format('the lease expired %s times in a row', queen.log_expiries_v1(v_cursor))
                    WHEN queen.log_long_running_v1(v_cursor) THEN format('the handler ran for %s s', queen.seconds_since_v1(queen.log_running_since_v1(v_cursor))) END;
    IF r_offset IS NULL OR r_offset <> p_offset THEN
        RETURN;
    END IF;
    IF v_cursor.partition_id IS NULL THEN
        INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, skipped)
        VALUES (r_pid, p_group, r_offset - 1, queen.log_skipped_at_start_v1(v_partition.log_start, r_offset - 1, 'start'))
        ON CONFLICT DO NOTHING;
    ELSIF r_offset > queen.log_head_v1(v_cursor, v_partition.log_start, v_partition.last_offset) THEN
        -- The cursor passes the replays for other groups, and what conflation leaves out. That makes the message the head.
        UPDATE queen.log_consumers AS c
        SET committed = r_offset - 1, gaps = queen.log_gaps_after_v1(c.gaps, c.committed, r_offset),
            total_consumed = c.total_consumed + r_offset - 1 - queen.log_passed_v1(r_pid, v_partition.replay_end, p_group, c.committed)
        WHERE c.partition_id = r_pid AND c.consumer_group = p_group;
    END IF;
END
$$;

-- Ends a skip: it tells the searches for pending partitions that the cursor has moved.
CREATE OR REPLACE FUNCTION queen.log_skip_end_v1(p_group TEXT, p_queue TEXT, p_tenant UUID)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    PERFORM queen.log_group_moved_v1(v_queue, p_group);
END
$$;
