-- Analytics that read the log instead of the metrics tables: the push history and recently written partitions.
--
-- Locks: only those of a SELECT.

-- Counts pushed messages per time bucket, by the creation time of their segments. Empty buckets are
-- 0. All filter keys are optional: from (default a day ago), to (now), interval (minute, hour or
-- day; anything else means hour), queue, namespace, task and _tenant. An empty string does not
-- filter.
--
-- It reads every segment of each partition written since the window started. Messages that have
-- been deleted are not counted.
CREATE OR REPLACE FUNCTION queen.get_analytics_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_tenant    UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue     TEXT := NULLIF(p_filters ->> 'queue', '');
    v_namespace TEXT := NULLIF(p_filters ->> 'namespace', '');
    v_task      TEXT := NULLIF(p_filters ->> 'task', '');
    v_from      TIMESTAMPTZ := COALESCE(NULLIF(p_filters ->> 'from', '')::TIMESTAMPTZ, now() - INTERVAL '24 hours');
    v_to        TIMESTAMPTZ := COALESCE(NULLIF(p_filters ->> 'to', '')::TIMESTAMPTZ, now());
    v_interval  TEXT := CASE WHEN p_filters ->> 'interval' IN ('minute', 'day') THEN p_filters ->> 'interval' ELSE 'hour' END;
    v_points    JSONB;
    v_queues    UUID[] := ARRAY(
        SELECT q.id FROM queen.queues AS q
        WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
          AND (v_queue IS NULL OR q.name = v_queue)
          AND (v_namespace IS NULL OR q.namespace = v_namespace)
          AND (v_task IS NULL OR q.task = v_task));
BEGIN
    SELECT COALESCE(jsonb_agg(jsonb_build_object('timestamp', queen.iso_ms_v1(b.at AT TIME ZONE 'UTC'), 'messages', COALESCE(m.n, 0))
               ORDER BY b.at), '[]')
    INTO v_points
    FROM generate_series(date_trunc(v_interval, v_from AT TIME ZONE 'UTC'), date_trunc(v_interval, v_to AT TIME ZONE 'UTC'),
        ('1 ' || v_interval)::INTERVAL) AS b (at)
    LEFT JOIN (
        SELECT date_trunc(v_interval, g.created_at AT TIME ZONE 'UTC') AS at, sum(g.end_offset - g.base_offset + 1) AS n
        FROM queen.log_partitions AS p
        JOIN queen.log_segments AS g ON g.partition_id = p.id
        WHERE p.queue_id = ANY (v_queues) AND p.last_write_at >= v_from - queen.log_write_lag_v1()
          AND g.created_at >= v_from AND g.created_at <= v_to
        GROUP BY 1
    ) AS m ON m.at = b.at;
    RETURN jsonb_build_object('dataPoints', v_points, 'interval', v_interval,
        'from', queen.iso_ms_v1(v_from), 'to', queen.iso_ms_v1(v_to));
END
$$;

-- Lists the queues with the most partitions, and how many of those were written in the last hour,
-- day and week. All filter keys are optional: queue, namespace, task (an empty string matches the
-- empty label), limit (default 20, from 1 to 200) and _tenant. pending comes from the last refresh.
CREATE OR REPLACE FUNCTION queen.get_partition_liveness_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_tenant UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_limit  BIGINT := least(greatest(COALESCE((p_filters ->> 'limit')::BIGINT, 20), 1), 200);
    v_rows   JSONB;
    v_queues UUID[] := queen.queue_ids_v1(v_tenant, p_filters ->> 'queue');
BEGIN
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'queue', l.name,
               'namespace', l.namespace,
               'task', l.task,
               'partitions', l.partitions,
               'live1h', l.live_hour,
               'live24h', l.live_day,
               'live7d', l.live_week,
               'created24h', l.created_day,
               'oldestWriteAt', queen.iso_ms_v1(l.oldest),
               'newestWriteAt', queen.iso_ms_v1(l.newest),
               'pending', COALESCE(s.pending_messages, 0)
           ) ORDER BY l.partitions DESC, l.name COLLATE "C"), '[]')
    INTO v_rows
    FROM (
        SELECT q.id, q.name, COALESCE(q.namespace, '') AS namespace, COALESCE(q.task, '') AS task, count(p.id) AS partitions,
               count(*) FILTER (WHERE w.at >= now() - INTERVAL '1 hour') AS live_hour,
               count(*) FILTER (WHERE w.at >= now() - INTERVAL '24 hours') AS live_day,
               count(*) FILTER (WHERE w.at >= now() - INTERVAL '7 days') AS live_week,
               count(*) FILTER (WHERE p.created_at >= now() - INTERVAL '24 hours') AS created_day,
               min(w.at) AS oldest, max(w.at) AS newest
        FROM queen.queues AS q
        LEFT JOIN queen.log_partitions AS p ON p.queue_id = q.id AND p.queue_id = ANY (v_queues)
        CROSS JOIN LATERAL (SELECT queen.log_written_at_v1(p.last_write_at, p.written_at)) AS w (at)
        WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
          AND (NOT p_filters ? 'queue' OR q.name = p_filters ->> 'queue')
          AND (NOT p_filters ? 'namespace' OR COALESCE(q.namespace, '') = p_filters ->> 'namespace')
          AND (NOT p_filters ? 'task' OR COALESCE(q.task, '') = p_filters ->> 'task')
        GROUP BY q.id
        ORDER BY count(p.id) DESC, q.name COLLATE "C"
        LIMIT v_limit
    ) AS l
    LEFT JOIN LATERAL queen.queue_figures_v1(l.id) AS s ON TRUE;
    RETURN jsonb_build_object('capturedAt', queen.iso_ms_v1(now()), 'rows', v_rows);
END
$$;
