-- The depth of a queue.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Returns the backlog of a queue for its slowest group or for p_group, or NULL for an unknown
-- queue. A partition in which the group has no cursor counts as entirely pending. Conflation is not
-- implemented, so the effective counts equal the plain ones. At most 10,000 partitions are listed.
CREATE OR REPLACE FUNCTION queen.log_queue_depth_v1(
    p_queue  TEXT,
    p_group  TEXT DEFAULT NULL,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c_shown CONSTANT INTEGER := 10000;
    v_queue UUID;
    v_sums  JSONB;
BEGIN
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    WITH parts AS MATERIALIZED (
        SELECT p.name, f.r_pending AS pending, least(COALESCE(c.leased, 0), f.r_pending)::BIGINT AS processing
        FROM queen.log_partitions AS p
        LEFT JOIN LATERAL (
            SELECT k.r_slowest AS slowest, k.r_leased AS leased
            FROM queen.log_cursor_figures_v1() AS k
            WHERE p_group IS NULL AND k.r_partition_id = p.id
            UNION ALL
            SELECT k.committed, CASE WHEN k.lease_expires_at > now() THEN greatest(k.batch_end - k.committed, 0) END
            FROM queen.log_consumers AS k
            WHERE k.partition_id = p.id AND k.consumer_group = p_group
        ) AS c ON TRUE
        CROSS JOIN LATERAL queen.log_lane_figures_v1(p.log_start, p.last_offset, c.slowest) AS f
        WHERE p.queue_id = v_queue
    ), shown AS (
        SELECT l.* FROM parts AS l ORDER BY l.name COLLATE "C" LIMIT c_shown
    )
    SELECT jsonb_build_object(
               'pending', s.pending, 'processing', s.processing, 'ready', s.pending - s.processing,
               'partitionsPending', s.with_pending, 'partitionsReady', s.with_ready,
               'conflation', FALSE, 'effectivePending', s.pending, 'effectiveReady', s.pending - s.processing,
               'partitions', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('partition', l.name, 'pending', l.pending,
                       'processing', l.processing, 'ready', l.pending - l.processing) ORDER BY l.name COLLATE "C"), '[]')
                   FROM shown AS l)
           ) || CASE WHEN s.partitions > c_shown THEN '{"partitionsTruncated": true}' ELSE '{}' END::JSONB
    INTO v_sums
    FROM (
        SELECT count(*) AS partitions, COALESCE(sum(l.pending), 0) AS pending, COALESCE(sum(l.processing), 0) AS processing,
               count(*) FILTER (WHERE l.pending > 0) AS with_pending,
               count(*) FILTER (WHERE l.pending > l.processing) AS with_ready
        FROM parts AS l
    ) AS s;
    RETURN jsonb_build_object('queue', p_queue, 'group', p_group) || v_sums;
END
$$;
