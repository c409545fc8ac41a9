-- The depth of a queue.
--
-- Locks: only those of a SELECT.

-- Returns the backlog of a queue for its slowest group or for p_group, or NULL for an unknown
-- queue. A partition in which the group has no position counts as entirely pending. With p_list, at
-- most 10,000 partitions are listed.
--
-- Holds and conflation belong to a group, so they count only if p_group is given. Nothing in a held
-- partition is ready. A conflating group runs its handler once per partition, so its effective
-- counts are numbers of partitions.
CREATE OR REPLACE FUNCTION queen.log_queue_depth_v1(
    p_queue  TEXT,
    p_group  TEXT DEFAULT NULL,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_list   BOOLEAN DEFAULT TRUE
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    c_shown CONSTANT INTEGER := 10000;
    v_queue      UUID;
    v_sqs        BOOLEAN;
    v_paused     BOOLEAN;
    v_conflation BOOLEAN;
    v_start      TIMESTAMPTZ;
    v_named      RECORD;
    v_sums       JSONB;
BEGIN
    SELECT q.id, q.has_sqs AND COALESCE(p_group = '__sqs__', TRUE) INTO v_queue, v_sqs
    FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    v_paused := EXISTS (SELECT FROM queen.log_group_pause_v1(v_queue, p_group));
    v_conflation := queen.log_conflates_v1(p_tenant, v_queue, p_group) IS TRUE;
    v_start := COALESCE((SELECT r.r_at FROM queen.log_subscription_record_v1(v_queue, p_group) AS r), '-infinity');
    SELECT * INTO v_named FROM queen.log_queue_starts_v2(v_queue);
    WITH parts AS MATERIALIZED (
        SELECT p.name, t.pending, n.processing, h.held,
               CASE WHEN h.held THEN 0 ELSE greatest(t.pending - n.processing - COALESCE(b.r_delayed, 0), 0) END AS ready
        FROM queen.log_partitions AS p
        LEFT JOIN LATERAL (
            SELECT k.r_slowest AS slowest, k.r_leased AS leased, NULL::TIMESTAMPTZ AS held_until
            FROM queen.log_progress_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at,
                v_named.r_groups, v_named.r_starts, v_named.r_checksum) AS k
            WHERE p_group IS NULL
            UNION ALL
            SELECT k.committed, CASE WHEN k.lease_expires_at > now() THEN greatest(k.batch_end - k.committed, 0) END,
                   queen.log_held_until_v1(v_queue, FALSE, p_group, NULL, k)
            FROM queen.log_consumers AS k
            WHERE k.partition_id = p.id AND k.consumer_group = p_group
        ) AS c ON TRUE
        CROSS JOIN LATERAL queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, v_start) AS o
        CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, COALESCE(c.slowest, o.r_next - 1)) AS f
        LEFT JOIN LATERAL (
            SELECT * FROM queen.sqs_count_backlog_v1(p.id, p.log_start, p.last_offset, CASE WHEN p_group IS NULL THEN v_named.r_groups END, v_named.r_starts)
            WHERE v_sqs AND f.r_pending > 0
            OFFSET 0
        ) AS b ON v_sqs
        CROSS JOIN LATERAL (SELECT COALESCE(b.r_pending, f.r_pending) AS pending) AS t
        CROSS JOIN LATERAL (SELECT least(COALESCE(c.leased::BIGINT, 0) + COALESCE(b.r_in_flight, 0), t.pending) AS processing) AS n
        -- The pauses are read once, which is much faster than a lookup for each partition.
        CROSS JOIN LATERAL (
            SELECT (v_paused OR c.held_until > now() OR p.name IN (
                SELECT z.partition_name FROM queen.log_pauses AS z
                WHERE z.queue_id = v_queue AND z.consumer_group = p_group AND z.paused_until > now())) IS TRUE AS held
        ) AS h
        WHERE p.queue_id = v_queue
    )
    SELECT jsonb_build_object(
               'pending', s.pending, 'processing', s.processing, 'ready', s.ready,
               'partitionsPending', s.with_pending, 'partitionsReady', s.with_ready, 'conflation', v_conflation,
               'effectivePending', CASE WHEN v_conflation THEN s.with_pending ELSE s.pending END,
               'effectiveReady', CASE WHEN v_conflation THEN s.with_ready ELSE s.ready END)
           || CASE WHEN p_group IS NULL THEN '{}'
                   ELSE jsonb_build_object('partitionsWithWork', s.with_pending - s.held, 'partitionsHeld', s.held) END
           || CASE WHEN p_list THEN jsonb_build_object('partitions', (
                  SELECT COALESCE(jsonb_agg(jsonb_build_object('partition', l.name, 'pending', l.pending,
                      'processing', l.processing, 'ready', l.ready) ORDER BY l.name COLLATE "C"), '[]')
                  FROM (SELECT x.* FROM parts AS x ORDER BY x.name COLLATE "C" LIMIT c_shown) AS l)) ELSE '{}' END
           || CASE WHEN p_list AND s.partitions > c_shown THEN '{"partitionsTruncated": true}' ELSE '{}' END::JSONB
    INTO v_sums
    FROM (
        SELECT count(*) AS partitions, COALESCE(sum(l.pending), 0) AS pending, COALESCE(sum(l.processing), 0) AS processing,
               COALESCE(sum(l.ready), 0) AS ready, count(*) FILTER (WHERE l.pending > 0) AS with_pending,
               count(*) FILTER (WHERE l.ready > 0) AS with_ready, count(*) FILTER (WHERE l.pending > 0 AND l.held) AS held
        FROM parts AS l
    ) AS s;
    RETURN jsonb_build_object('queue', p_queue, 'group', p_group) || v_sums;
END
$$;
