-- Reads from which the broker builds and repairs its hot list. It has a list of partitions for each
-- group on each queue. A partition is "probably pending" if it has offsets beyond the cursor, leased or not.
--
-- A held partition is listed only if its hold ends within p_ahead seconds, together with the
-- microseconds until then. The _v1 forms list no held partition.
--
-- Locks: none.

-- Returns one page of the probably pending partitions of a queue, in id order. The limit of the whole group holds none
-- of them: the broker applies that to its list, and must know them all when handed-back messages end the wait early.
CREATE OR REPLACE FUNCTION queen.log_hotlist_reseed_v2(
    p_queue    TEXT,
    p_group    TEXT,
    p_after_id UUID,
    p_limit    INTEGER,
    p_tenant   UUID,
    p_ahead    INTEGER
)
RETURNS TABLE (r_id UUID, r_name TEXT, r_wait_us BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_now              TIMESTAMPTZ := statement_timestamp();
    v_limit            TIMESTAMPTZ := v_now + make_interval(secs => p_ahead);
    v_queue            UUID;
    v_pauses_or_limits BOOLEAN;
    v_from             TIMESTAMPTZ;
    v_limited          TIMESTAMPTZ;
BEGIN
    SELECT q.id, z.r_some INTO v_queue, v_pauses_or_limits
    FROM queen.queues AS q CROSS JOIN LATERAL queen.log_group_holds_v1(q.id, q.has_pauses OR q.has_limits, p_group, v_now) AS z
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN;
    ELSIF v_pauses_or_limits THEN
        IF queen.log_paused_until_v1(v_queue, p_group, NULL) > v_limit THEN
            RETURN;
        END IF;
        v_limited := queen.log_limited_until_v2(v_queue, p_group, NULL, NULL);
    END IF;
    v_from := queen.log_seeding_from_v1(v_queue, p_group);
    RETURN QUERY
    SELECT x.id, x.name, queen.log_wait_us_v1(x.held_until, v_now)
    FROM (
        SELECT p.id, p.name, NULLIF(queen.log_held_until_v2(v_queue, v_pauses_or_limits, p_group, p.name, c), v_limited) AS held_until
        FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE p.queue_id = v_queue AND p.id > p_after_id AND p.last_offset > COALESCE(c.committed, -1)
          AND (c.partition_id IS NOT NULL OR queen.log_worth_contact_v1(p.id, p.log_start, p.last_offset, p.last_write_at, v_from))
          AND (NULLIF(queen.log_held_until_v2(v_queue, v_pauses_or_limits, p_group, p.name, c), v_limited) > v_limit) IS NOT TRUE
        ORDER BY p.id
        LIMIT GREATEST(p_limit, 1)) AS x;
END
$$;

-- Returns, for each group and queue, up to p_limit probably pending partitions that were written in the last
-- p_seconds, with the end of their hold. r_ring is the position in the arrays, from 0.
--
-- It reads the writes of that period, and the cursors of those in its queues, whatever the number of partitions.
-- log_writes has those of the last minute. The index adds older ones, and those of an earlier generation.
--
-- p_known_* name pushes that the caller need not hear of, each by its first partition and the last offset there.
CREATE OR REPLACE FUNCTION queen.log_hotlist_recent_v2(
    p_tenants       UUID[],
    p_queues        TEXT[],
    p_groups        TEXT[],
    p_seconds       INTEGER,
    p_limit         INTEGER,
    p_ahead         INTEGER,
    p_known_pids    UUID[] DEFAULT NULL,
    p_known_offsets BIGINT[] DEFAULT NULL
)
RETURNS TABLE (r_ring INTEGER, r_id UUID, r_name TEXT, r_held_until TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now     TIMESTAMPTZ := statement_timestamp();
    v_limit   TIMESTAMPTZ := v_now + make_interval(secs => p_ahead);
    v_since   TIMESTAMPTZ := now() - make_interval(secs => p_seconds);
    v_indexed TIMESTAMPTZ := CASE WHEN p_seconds > 60 THEN v_since - queen.log_write_lag_v1() ELSE v_since END;
    v_queues  UUID[] := ARRAY(
        SELECT (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = u.tenant AND q.name = u.queue)
        FROM unnest(p_tenants, p_queues) AS u (tenant, queue));
BEGIN
    RETURN QUERY
    SELECT r.ord - 1, x.id, x.name, x.held_until
    FROM (
        SELECT l.queue_id, array_agg(l.pid) AS pids, array_agg(l.last_offset) AS offsets
        FROM (
            SELECT e.queue_id, e.pid, max(e.last_offset) AS last_offset
            FROM (
                SELECT unnest(w.queue_ids), unnest(w.partition_ids), unnest(w.last_offsets) FROM queen.log_writes AS w
                WHERE w.written_at >= v_since
                  AND ((w.partition_ids[1], w.last_offsets[1]) IN (SELECT unnest(p_known_pids), unnest(p_known_offsets))) IS NOT TRUE
                UNION ALL
                SELECT k.queue_id, k.id, k.last_offset FROM queen.log_partitions AS k
                WHERE k.queue_id = ANY (v_queues) AND k.last_write_at >= v_indexed AND queen.log_written_at_v1(k.last_write_at, k.written_at) >= v_since
                  AND (v_indexed = v_since AND k.written_at >= k.last_write_at) IS NOT TRUE
            ) AS e (queue_id, pid, last_offset)
            WHERE (e.queue_id IN (SELECT unnest(v_queues))) IS TRUE -- in this form the planner hashes the queues
            GROUP BY e.queue_id, e.pid) AS l
        GROUP BY l.queue_id) AS written
    CROSS JOIN LATERAL unnest(array_positions(v_queues, written.queue_id)) AS r (ord)
    CROSS JOIN LATERAL (SELECT k.id, k.has_pauses, k.has_limits FROM queen.queues AS k WHERE k.id = written.queue_id OFFSET 0) AS q
    CROSS JOIN LATERAL queen.log_group_holds_v1(q.id, q.has_pauses OR q.has_limits, p_groups[r.ord], v_now) AS z
    CROSS JOIN LATERAL (
        SELECT p.id, p.name, queen.log_held_until_v2(q.id, z.r_some, p_groups[r.ord], p.name, c) AS held_until
        FROM (
            SELECT u.pid FROM (SELECT unnest(written.pids), unnest(written.offsets)) AS u (pid, last_offset)
            WHERE u.last_offset > COALESCE((
                SELECT GREATEST(k.committed, k.assigned_end) FROM queen.log_consumer_of_v1(u.pid, p_groups[r.ord]) AS k), -1)
            OFFSET 0) AS pending
        CROSS JOIN LATERAL queen.log_partition_of_v1(pending.pid) AS p
        LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_groups[r.ord]) AS c ON TRUE
        WHERE (z.r_until > v_limit) IS NOT TRUE
          AND (queen.log_held_until_v2(q.id, z.r_some, p_groups[r.ord], p.name, c) > v_limit) IS NOT TRUE
        LIMIT GREATEST(p_limit, 1)) AS x
    ORDER BY r.ord;
END
$$;

-- Returns everything that a lost hint could have reported (invariant lost-hints), in one row per group and queue.
--   r_age              age of the group's registration on the queue; NULL without one
--   r_moved_at         when its cursors were moved, if that was within p_seconds
--   r_delay, r_window  delayedProcessing and windowBuffer of the queue, in seconds
--   r_paused_for       how long the group stays paused in the whole queue, at most a year; NULL if it is not
--   r_ids, r_names     the partitions of log_hotlist_recent_v2, plus the probably pending ones among
--                      p_doubt_names and among the first p_limit whose wait ended in the last p_seconds or
--                      ends in the next two; p_doubt_rings has each name's position in p_groups, from 0
--   r_waits_us         for each of them, the time until its hold ends, or 0
CREATE OR REPLACE FUNCTION queen.log_hotlist_watch_v2(
    p_tenants       UUID[],
    p_queues        TEXT[],
    p_groups        TEXT[],
    p_seconds       INTEGER,
    p_limit         INTEGER,
    p_doubt_rings   INTEGER[],
    p_doubt_names   TEXT[],
    p_ahead         INTEGER,
    p_known_pids    UUID[] DEFAULT NULL,
    p_known_offsets BIGINT[] DEFAULT NULL
)
RETURNS TABLE (r_age INTERVAL, r_moved_at TIMESTAMPTZ, r_delay INTEGER, r_window INTEGER, r_paused_for INTERVAL,
               r_ids UUID[], r_names TEXT[], r_waits_us BIGINT[])
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_now    TIMESTAMPTZ := statement_timestamp();
    v_queues UUID[] := ARRAY(
        SELECT (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = u.tenant AND q.name = u.queue)
        FROM unnest(p_tenants, p_queues) AS u (tenant, queue));
BEGIN
    RETURN QUERY
    WITH lists AS MATERIALIZED (
        SELECT (u.ord - 1)::integer AS list_no, u.tenant, u.queue_id, u.consumer_group, q.delayed_processing, q.window_buffer, z.r_until, z.r_some
        FROM unnest(p_tenants, v_queues, p_groups) WITH ORDINALITY AS u (tenant, queue_id, consumer_group, ord)
        LEFT JOIN LATERAL (
            SELECT x.delayed_processing, x.window_buffer, x.has_pauses, x.has_limits FROM queen.queues AS x WHERE x.id = u.queue_id OFFSET 0) AS q ON TRUE
        CROSS JOIN LATERAL queen.log_group_holds_v1(u.queue_id, q.has_pauses OR q.has_limits, u.consumer_group, v_now) AS z
    ), waits AS MATERIALIZED (
        -- The index has no queue, so it is read once for all queues of a group.
        SELECT g.name AS consumer_group, p.queue_id, p.name,
               row_number() OVER (PARTITION BY g.name, p.queue_id ORDER BY c.retry_at <= v_now, c.retry_at) AS place
        FROM (SELECT DISTINCT x FROM unnest(p_groups) AS x) AS g (name)
        CROSS JOIN LATERAL (
            SELECT queen.log_pid_v1(x.partition_id) AS partition_id, max(x.retry_at) AS retry_at FROM queen.log_consumers AS x
            WHERE x.consumer_group = g.name AND x.retry_at >= v_now - make_interval(secs => p_seconds)
              AND x.retry_at <= v_now + make_interval(secs => LEAST(p_ahead, 2)) GROUP BY 1) AS c
        CROSS JOIN LATERAL queen.log_partition_of_v1(c.partition_id) AS p
    ), named AS (
        SELECT d.list_no, d.name FROM unnest(p_doubt_rings, p_doubt_names) AS d (list_no, name)
        UNION ALL
        SELECT r.list_no, w.name FROM waits AS w JOIN lists AS r USING (queue_id, consumer_group) WHERE w.place <= p_limit
    ), parts AS MATERIALIZED (
        SELECT x.r_ring, array_agg(x.r_id) AS ids, array_agg(x.r_name) AS names,
               array_agg(COALESCE(queen.log_wait_us_v1(x.r_held_until, v_now), 0)) AS waits
        FROM (
            SELECT * FROM queen.log_hotlist_recent_v2(p_tenants, p_queues, p_groups, p_seconds, p_limit, p_ahead, p_known_pids, p_known_offsets)
            UNION
            SELECT r.list_no, p.id, p.name, queen.log_held_until_v2(r.queue_id, r.r_some, r.consumer_group, p.name, c)
            FROM named AS d
            JOIN lists AS r USING (list_no)
            CROSS JOIN LATERAL queen.log_partition_named_v1(r.queue_id, d.name) AS p
            LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, r.consumer_group) AS c ON TRUE
            WHERE p.last_offset > COALESCE(c.committed, -1)
        ) AS x
        WHERE (x.r_held_until > v_now + make_interval(secs => p_ahead)) IS NOT TRUE
        GROUP BY x.r_ring
    )
    SELECT clock_timestamp() - m.created_at, CASE WHEN m.moved_at >= now() - make_interval(secs => p_seconds) THEN m.moved_at END,
           COALESCE(r.delayed_processing, 0), COALESCE(r.window_buffer, 0),
           CASE WHEN r.r_until IS NOT NULL THEN LEAST(r.r_until, v_now + interval '1 year') - clock_timestamp() END,
           l.ids, l.names, l.waits
    FROM lists AS r
    LEFT JOIN LATERAL (
        SELECT x.created_at, x.moved_at FROM queen.consumer_groups_metadata AS x
        WHERE x.tenant_id = r.tenant AND x.consumer_group = r.consumer_group AND x.queue_id = r.queue_id
          AND x.partition_name = '' AND x.namespace = '' AND x.task = '' OFFSET 0) AS m ON TRUE
    LEFT JOIN parts AS l ON l.r_ring = r.list_no
    ORDER BY r.list_no;
END
$$;

-- Returns the positions, from 0, of the given cursors that have no lease and are probably pending. An
-- expired lease still counts, because the transaction that will end it may be open.
CREATE OR REPLACE FUNCTION queen.log_hotlist_unleased_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_groups TEXT[])
RETURNS INTEGER[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT i - 1
        FROM generate_series(1, cardinality(p_tenants)) AS i
        CROSS JOIN LATERAL (SELECT k.id FROM queen.queues AS k WHERE k.tenant_id = p_tenants[i] AND k.name = p_queues[i] OFFSET 0) AS q
        CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, p_partitions[i]) AS p
        CROSS JOIN LATERAL queen.log_consumer_of_v1(p.id, p_groups[i]) AS c
        WHERE c.worker_id IS NULL AND p.last_offset > c.committed);
END
$$;
