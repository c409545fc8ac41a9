-- Reads from which the broker builds and repairs its hot list. A "ring" is the hot list of one group
-- on one queue. A partition is "probably pending" if it has offsets beyond the cursor, leased or not.
--
-- Locks: none. Re-applying is safe because each function is replaced, or dropped and created in one
-- transaction.

-- Returns one page of the probably pending partitions of a queue, in id order.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_hotlist_reseed_v1(TEXT, TEXT, UUID, INTEGER, UUID);
CREATE FUNCTION queen.log_hotlist_reseed_v1(
    p_queue    TEXT,
    p_group    TEXT,
    p_after_id UUID,
    p_limit    INTEGER,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_id UUID, r_name TEXT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
    v_from  TIMESTAMPTZ := queen.log_seeding_from_v1(v_queue, p_group);
BEGIN
    RETURN QUERY
    SELECT p.id, p.name
    FROM queen.log_partitions AS p
    LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    WHERE p.queue_id = v_queue AND p.id > p_after_id AND p.last_offset > COALESCE(c.committed, -1)
      AND (c.partition_id IS NOT NULL OR queen.log_worth_contact_v1(p.id, p.log_start, p.last_offset, p.last_write_at, v_from))
    ORDER BY p.id
    LIMIT GREATEST(p_limit, 1);
END
$$;
COMMIT;

-- Returns, for each ring, up to p_limit probably pending partitions that were written in the last
-- p_seconds. r_ring is the position in the arrays, from 0. It reads only the queue's range of the write
-- index, so it is cheap enough to call every second. last_write_at lags by up to a second.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_hotlist_recent_v1(UUID[], TEXT[], TEXT[], INTEGER, INTEGER, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_hotlist_recent_v1(UUID[], TEXT[], TEXT[], INTEGER, INTEGER);
CREATE FUNCTION queen.log_hotlist_recent_v1(
    p_tenants UUID[],
    p_queues  TEXT[],
    p_groups  TEXT[],
    p_seconds INTEGER,
    p_limit   INTEGER
)
RETURNS TABLE (r_ring INTEGER, r_id UUID, r_name TEXT)
LANGUAGE sql STABLE
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
    SELECT (u.ord - 1)::integer, x.id, x.name
    FROM unnest(p_tenants, p_queues, p_groups) WITH ORDINALITY AS u (tenant, queue, consumer_group, ord)
    JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
    CROSS JOIN LATERAL (
        SELECT p.id, p.name
        FROM queen.log_partitions AS p
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = u.consumer_group
        WHERE p.queue_id = q.id AND p.last_write_at >= now() - make_interval(secs => p_seconds)
          AND p.last_offset > COALESCE(c.committed, -1)
        LIMIT GREATEST(p_limit, 1)) AS x
$$;
COMMIT;

-- Returns everything that a lost hint could have reported (invariant lost-hints), in one row per ring.
--   r_age              age of the group's registration on the queue; NULL without one
--   r_moved_at         when its cursors were moved, if that was within p_seconds
--   r_delay, r_window  delayedProcessing and windowBuffer of the queue, in seconds
--   r_ids, r_names     the partitions of log_hotlist_recent_v1, plus the probably pending ones among
--                      p_doubt_names; p_doubt_rings holds the ring of each name, from 0
CREATE OR REPLACE FUNCTION queen.log_hotlist_watch_v1(
    p_tenants     UUID[],
    p_queues      TEXT[],
    p_groups      TEXT[],
    p_seconds     INTEGER,
    p_limit       INTEGER,
    p_doubt_rings INTEGER[],
    p_doubt_names TEXT[]
)
RETURNS TABLE (r_age INTERVAL, r_moved_at TIMESTAMPTZ, r_delay INTEGER, r_window INTEGER, r_ids UUID[], r_names TEXT[])
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_queues UUID[] := ARRAY(
        SELECT (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = u.tenant AND q.name = u.queue)
        FROM unnest(p_tenants, p_queues) AS u (tenant, queue));
BEGIN
    RETURN QUERY
    WITH parts AS MATERIALIZED (
        SELECT x.r_ring, array_agg(x.r_id) AS ids, array_agg(x.r_name) AS names
        FROM (
            SELECT * FROM queen.log_hotlist_recent_v1(p_tenants, p_queues, p_groups, p_seconds, p_limit)
            UNION
            SELECT d.ring, p.id, p.name
            FROM unnest(p_doubt_rings, p_doubt_names) AS d (ring, name)
            CROSS JOIN LATERAL queen.log_partition_named_v1(v_queues[d.ring + 1], d.name) AS p
            WHERE p.last_offset > COALESCE((
                SELECT c.committed FROM queen.log_consumers AS c
                WHERE c.partition_id = p.id AND c.consumer_group = p_groups[d.ring + 1]), -1)
        ) AS x
        GROUP BY x.r_ring
    )
    SELECT clock_timestamp() - m.created_at, CASE WHEN m.moved_at >= now() - make_interval(secs => p_seconds) THEN m.moved_at END,
           COALESCE(q.delayed_processing, 0), COALESCE(q.window_buffer, 0), l.ids, l.names
    FROM unnest(p_tenants, v_queues, p_groups) WITH ORDINALITY AS u (tenant, queue_id, consumer_group, ord)
    LEFT JOIN LATERAL (SELECT x.delayed_processing, x.window_buffer FROM queen.queues AS x WHERE x.id = u.queue_id OFFSET 0) AS q ON TRUE
    LEFT JOIN LATERAL (
        SELECT x.created_at, x.moved_at FROM queen.consumer_groups_metadata AS x
        WHERE x.tenant_id = u.tenant AND x.consumer_group = u.consumer_group AND x.queue_id = u.queue_id
          AND x.partition_name = '' AND x.namespace = '' AND x.task = '' OFFSET 0) AS m ON TRUE
    LEFT JOIN parts AS l ON l.r_ring = u.ord - 1
    ORDER BY u.ord;
END
$$;
