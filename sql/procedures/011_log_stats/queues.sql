-- The management views of queues: the list, the details and the depth.
--
-- Locks: only those of a SELECT.

-- Counts the segments and retained messages of one queue. Returns zeros for an unknown queue.
CREATE OR REPLACE FUNCTION queen.log_queue_message_stats_v1(
    p_queue  TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (segments BIGINT, messages BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(sum(s.n), 0)::BIGINT, COALESCE(sum(greatest(p.last_offset - p.log_start + 1, 0)), 0)::BIGINT
    FROM queen.queues AS q
    JOIN queen.log_partitions AS p ON p.queue_id = q.id
    CROSS JOIN LATERAL (SELECT count(*) AS n FROM queen.log_segments AS g WHERE g.partition_id = p.id) AS s
    WHERE q.tenant_id = p_tenant AND q.name = p_queue
$$;

-- Counts the partitions and retained messages of each of some queues. A queue without partitions has no row.
CREATE OR REPLACE FUNCTION queen.log_queue_lanes_v1(p_queues UUID[])
RETURNS TABLE (r_queue UUID, r_partitions BIGINT, r_messages BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT p.queue_id, count(*), sum(greatest(p.last_offset - p.log_start + 1, 0))::BIGINT
    FROM queen.log_partitions AS p WHERE p.queue_id = ANY (p_queues) GROUP BY p.queue_id
$$;

-- Counts the segments of each of some queues.
CREATE OR REPLACE FUNCTION queen.log_queue_segments_v1(p_queues UUID[])
RETURNS TABLE (r_queue UUID, r_segments BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT p.queue_id, count(*)
    FROM queen.log_partitions AS p JOIN queen.log_segments AS s ON s.partition_id = p.id
    WHERE p.queue_id = ANY (p_queues) GROUP BY p.queue_id
$$;

-- Returns a tenant's key and timer usage from the last rollup. The function is PL/pgSQL because
-- kv_usage is created by a later file.
CREATE OR REPLACE FUNCTION queen.tenant_usage_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN COALESCE((
        SELECT jsonb_build_object('kvRows', u.kv_rows, 'kvBytes', u.kv_bytes, 'timerBytes', u.timer_bytes)
        FROM queen.kv_usage AS u
        WHERE u.tenant_id = p_tenant), '{"kvRows": 0, "kvBytes": 0, "timerBytes": 0}');
END
$$;

-- Lists a tenant's queues by name, together with its key and timer usage.
--
-- Partition and message counts are live. Pending, processing and retained bytes come from the last
-- refresh and are 0 before the first. Segments are counted live while their index is at most 16 MB
-- (about 300,000 segments), and come from the last measurement above that. With p_cached nothing is
-- counted live.
--
-- Each call is planned afresh, because hash aggregation suits a large tenant and index scans suit a
-- small one.
CREATE OR REPLACE FUNCTION queen.list_queues_v1(
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_cached    BOOLEAN DEFAULT FALSE,
    p_namespace TEXT DEFAULT NULL,
    p_task      TEXT DEFAULT NULL,
    p_limit     INTEGER DEFAULT NULL,
    p_offset    INTEGER DEFAULT 0
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    c_live_bytes CONSTANT BIGINT := 16777216;
    v_segments   BOOLEAN := NOT p_cached AND queen.relation_bytes_v1('queen.log_segments_pkey') <= c_live_bytes;
    v_queues     JSONB;
    v_ids        UUID[] := ARRAY(
        SELECT x.id FROM queen.queues AS x
        WHERE x.tenant_id = p_tenant AND x.name ~ queen.listed_queues_v1()
          AND (p_namespace IS NULL OR x.namespace = p_namespace) AND (p_task IS NULL OR x.task = p_task)
        ORDER BY x.name COLLATE "C" LIMIT p_limit OFFSET p_offset);
BEGIN
    WITH parts AS MATERIALIZED (
        SELECT l.* FROM queen.log_queue_lanes_v1(v_ids) AS l WHERE NOT p_cached
    ), segments AS MATERIALIZED (
        SELECT s.* FROM queen.log_queue_segments_v1(v_ids) AS s WHERE v_segments
    )
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'id', q.id,
               'name', q.name,
               'namespace', COALESCE(q.namespace, ''),
               'task', COALESCE(q.task, ''),
               'createdAt', queen.iso_ms_v1(q.created_at),
               'partitions', f.partitions,
               'retainedBytes', COALESCE(s.retained_bytes, 0),
               'segments', jsonb_build_object('segments', f.segments, 'messages', f.messages),
               'messages', jsonb_build_object('total', f.messages,
                   'pending', COALESCE(s.pending_messages, 0), 'processing', COALESCE(s.processing_messages, 0))
           ) ORDER BY q.name COLLATE "C"), '[]')
    INTO v_queues
    FROM queen.queues AS q
    LEFT JOIN parts AS l ON l.r_queue = q.id
    LEFT JOIN segments AS g ON g.r_queue = q.id
    LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE
    CROSS JOIN LATERAL (
        SELECT COALESCE(CASE WHEN p_cached THEN s.child_count ELSE l.r_partitions END, 0) AS partitions,
               COALESCE(CASE WHEN p_cached THEN s.total_messages ELSE l.r_messages END, 0) AS messages,
               COALESCE(CASE WHEN v_segments THEN g.r_segments ELSE s.segment_count END, 0) AS segments
    ) AS f
    WHERE q.id = ANY (v_ids);
    RETURN queen.tenant_usage_v1(p_tenant) || jsonb_build_object('queues', v_queues);
END
$$;

-- Builds the message counts as a JSON object. "failed" is null rather than 0, because failures are
-- not counted per partition.
CREATE OR REPLACE FUNCTION queen.six_figures_v1(
    p_total BIGINT, p_pending BIGINT, p_processing BIGINT, p_completed BIGINT, p_dead_letter BIGINT
)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('total', p_total, 'pending', p_pending, 'processing', p_processing,
        'completed', p_completed, 'failed', NULL, 'deadLetter', p_dead_letter)
$$;

-- Returns a queue's partitions by name, and the totals over all of them. At most 10,000 partitions
-- are listed, which keeps the response under 5 MB; r_more reports that there are others. p_activity
-- adds consumer activity. Without p_list only the totals are computed, and r_partitions is NULL.
CREATE OR REPLACE FUNCTION queen.queue_partitions_v1(p_queue UUID, p_activity BOOLEAN, p_list BOOLEAN DEFAULT TRUE)
RETURNS TABLE (r_partitions JSONB, r_totals JSONB, r_more BOOLEAN)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c_shown CONSTANT INTEGER := 10000;
BEGIN
    RETURN QUERY
    WITH parts AS MATERIALIZED (
        SELECT s.* FROM queen.log_partition_stats_v1(p_queue) AS s
    ), shown AS (
        SELECT l.*, queen.six_figures_v1(l.r_total, l.r_pending, l.r_processing, l.r_completed, l.r_dead_letter) AS stats
        FROM parts AS l
        ORDER BY l.r_name COLLATE "C"
        LIMIT c_shown
    )
    SELECT CASE WHEN p_list THEN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'id', s.r_id,
                   'createdAt', queen.iso_ms_v1(s.r_created_at),
                   'stats', s.stats,
                   'oldestMessage', queen.iso_ms_v1(o.r_at),
                   'newestMessage', (
                       SELECT queen.iso_ms_v1(g.created_at)
                       FROM queen.log_segments AS g
                       WHERE g.partition_id = s.r_id
                       ORDER BY g.base_offset DESC
                       LIMIT 1)
               ) || queen.log_name_json_v1('name', s.r_name) || CASE WHEN p_activity THEN (
                   SELECT jsonb_build_object(
                       'messages', s.stats,
                       'cursor', jsonb_build_object('totalConsumed', COALESCE(sum(queen.log_total_consumed_v1(k)), 0), 'batchesConsumed', 0),
                       'lastActivity', queen.iso_ms_v1(max(k.lease_acquired_at)))
                   FROM queen.log_consumers AS k
                   WHERE k.partition_id = s.r_id
               ) ELSE '{}' END ORDER BY s.r_name COLLATE "C"), '[]')
        FROM shown AS s
        LEFT JOIN LATERAL queen.log_pending_since_v1(s.r_id, s.r_wanted) AS o ON s.r_pending > 0
    ) END, queen.six_figures_v1(
        COALESCE(sum(l.r_total), 0)::BIGINT, COALESCE(sum(l.r_pending), 0)::BIGINT, COALESCE(sum(l.r_processing), 0)::BIGINT,
        COALESCE(sum(l.r_completed), 0)::BIGINT, COALESCE(sum(l.r_dead_letter), 0)::BIGINT
    ), p_list AND count(*) > c_shown
    FROM parts AS l;
END
$$;

-- Returns one queue with its options and, if p_list, its partitions. partitionsTruncated is present
-- only if the list is incomplete.
CREATE OR REPLACE FUNCTION queen.get_queue_v2(
    p_queue_name TEXT,
    p_tenant     UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_list       BOOLEAN DEFAULT TRUE
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_queue    queen.queues;
    v_details  RECORD;
    v_segments JSONB;
    v_bytes    BIGINT;
BEGIN
    SELECT q.* INTO v_queue
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_queue_name;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('error', 'Queue not found');
    END IF;

    SELECT l.* INTO v_details FROM queen.queue_partitions_v1(v_queue.id, FALSE, p_list) AS l;
    SELECT jsonb_build_object('segments', m.segments, 'messages', m.messages) INTO v_segments
    FROM queen.log_queue_message_stats_v1(p_queue_name, p_tenant) AS m;
    SELECT s.retained_bytes INTO v_bytes FROM queen.queue_figures_v1(v_queue.id) AS s;

    RETURN jsonb_build_object(
        'id', v_queue.id,
        'name', v_queue.name,
        'namespace', COALESCE(v_queue.namespace, ''),
        'task', COALESCE(v_queue.task, ''),
        'createdAt', queen.iso_ms_v1(v_queue.created_at),
        'priority', COALESCE(v_queue.priority, 0),
        'options', queen.queue_options_v1(v_queue),
        'storage', 'segments',
        'partitions', v_details.r_partitions,
        'totals', v_details.r_totals,
        'retainedBytes', COALESCE(v_bytes, 0),
        'segments', v_segments
    ) - CASE WHEN p_list THEN '{}' ELSE '{partitions}' END::TEXT[]
    || COALESCE((SELECT b.r_json FROM queen.sqs_queue_backlog_v1(v_queue.id) AS b WHERE v_queue.has_sqs), '{}')
    || CASE WHEN v_details.r_more THEN '{"partitionsTruncated": true}' ELSE '{}' END::JSONB;
END
$$;

-- Returns the status view of one queue: six of its options, and the consumer activity on its
-- partitions. encryptionActive tells whether the calling broker encrypts payloads for the queue.
-- p_list is as in get_queue_v2.
CREATE OR REPLACE FUNCTION queen.get_queue_detail_v2(
    p_queue_name TEXT,
    p_tenant     UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_list       BOOLEAN DEFAULT TRUE
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_queue   queen.queues;
    v_details RECORD;
BEGIN
    SELECT q.* INTO v_queue
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_queue_name;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('error', 'Queue not found');
    END IF;
    SELECT l.* INTO v_details FROM queen.queue_partitions_v1(v_queue.id, TRUE, p_list) AS l;
    RETURN jsonb_build_object(
        'queue', jsonb_build_object(
            'id', v_queue.id,
            'name', v_queue.name,
            'namespace', COALESCE(v_queue.namespace, ''),
            'task', COALESCE(v_queue.task, ''),
            'priority', COALESCE(v_queue.priority, 0),
            'createdAt', queen.iso_ms_v1(v_queue.created_at),
            'encryptionActive', v_queue.encryption_enabled IS TRUE AND queen.current_key_id_v1() IS NOT NULL,
            'config', jsonb_build_object(
                'leaseTime', v_queue.lease_time,
                'retryLimit', v_queue.retry_limit,
                'retryDelay', v_queue.retry_delay,
                'ttl', v_queue.ttl,
                'maxQueueSize', v_queue.max_queue_size,
                'deadLetterQueue', v_queue.dead_letter_queue) || queen.queue_failure_options_v1(v_queue)),
        'partitions', v_details.r_partitions,
        'totals', jsonb_build_object('messages', v_details.r_totals)
    ) - CASE WHEN p_list THEN '{}' ELSE '{partitions}' END::TEXT[]
    || CASE WHEN v_details.r_more THEN '{"partitionsTruncated": true}' ELSE '{}' END::JSONB;
END
$$;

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
               CASE WHEN h.held THEN 0 ELSE greatest(t.pending - n.processing - COALESCE(b.r_delayed, c.waiting, 0), 0) END AS ready,
               CASE WHEN h.held THEN 0 WHEN queen.log_unordered_v1(p.id) AND NOT v_conflation THEN greatest(t.pending - COALESCE(c.waiting, 0), 0)
                    ELSE least(t.pending, 1) END AS handlers
        FROM queen.log_partitions AS p
        LEFT JOIN LATERAL (
            SELECT k.r_slowest AS slowest, k.r_leased AS leased, NULL::TIMESTAMPTZ AS held_until, NULL::BIGINT AS waiting
            FROM queen.log_progress_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at,
                v_named.r_groups, v_named.r_starts, v_named.r_checksum) AS k
            WHERE p_group IS NULL
            UNION ALL
            SELECT k.committed, queen.log_leased_v1(k), queen.log_held_until_v2(v_queue, FALSE, p_group, NULL, k),
                   CASE WHEN queen.log_has_ranges_v1(k) THEN (queen.log_range_sums_v1(p.id, p_group)).r_held END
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
        CROSS JOIN LATERAL (SELECT COALESCE(b.r_pending, f.r_pending) AS pending OFFSET 0) AS t
        CROSS JOIN LATERAL (SELECT least(COALESCE(c.leased::BIGINT, 0) + COALESCE(b.r_in_flight, 0), t.pending) AS processing) AS n
        -- The pauses are read once, which is much faster than a lookup for each partition.
        CROSS JOIN LATERAL (
            SELECT (v_paused OR c.held_until > now() OR queen.log_user_name_v1(p.name) IN (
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
                   ELSE jsonb_build_object('partitionsWithWork', s.handlers, 'partitionsHeld', s.held) END
           || CASE WHEN p_list THEN jsonb_build_object('partitions', (
                  SELECT COALESCE(jsonb_agg(queen.log_name_json_v1('partition', l.name) || jsonb_build_object('pending', l.pending,
                      'processing', l.processing, 'ready', l.ready) ORDER BY l.name COLLATE "C"), '[]')
                  FROM (SELECT x.* FROM parts AS x ORDER BY x.name COLLATE "C" LIMIT c_shown) AS l)) ELSE '{}' END
           || CASE WHEN p_list AND s.partitions > c_shown THEN '{"partitionsTruncated": true}' ELSE '{}' END::JSONB
    INTO v_sums
    FROM (
        SELECT count(*) AS partitions, COALESCE(sum(l.pending), 0) AS pending, COALESCE(sum(l.processing), 0) AS processing,
               COALESCE(sum(l.ready), 0) AS ready, count(*) FILTER (WHERE l.pending > 0) AS with_pending,
               count(*) FILTER (WHERE l.ready > 0) AS with_ready, count(*) FILTER (WHERE l.pending > 0 AND l.handlers = 0) AS held,
               COALESCE(sum(l.handlers), 0) AS handlers
        FROM parts AS l
    ) AS s;
    RETURN jsonb_build_object('queue', p_queue, 'group', p_group) || v_sums;
END
$$;

-- Kept from the original Queen, although no service calls it.
-- Counts the partitions, segments and messages of every queue of a tenant. Segments are counted
-- before the join, which would otherwise repeat a partition's messages once per segment.
CREATE OR REPLACE FUNCTION queen.log_queue_stats_all_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (queue_name TEXT, partitions BIGINT, segments BIGINT, messages BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT q.name::TEXT, COALESCE(l.r_partitions, 0), COALESCE(s.r_segments, 0), COALESCE(l.r_messages, 0)
    FROM queen.queues AS q
    LEFT JOIN queen.log_queue_lanes_v1((SELECT queen.queue_ids_v1(p_tenant))) AS l ON l.r_queue = q.id
    LEFT JOIN queen.log_queue_segments_v1((SELECT queen.queue_ids_v1(p_tenant))) AS s ON s.r_queue = q.id
    WHERE q.tenant_id = p_tenant
$$;
