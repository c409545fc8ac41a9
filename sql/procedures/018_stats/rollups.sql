-- Statistics rollups by namespace, by task and for the system, and the functions that read them.
--
-- Locks: the rollup runs after the queue rows are written. It first waits for the system row, which
-- serialises concurrent rollups. Two refreshes may see different labels, and each could otherwise
-- wait for a row that the other has deleted. Readers take only the locks of a SELECT.

-- Returns messages per second between two refreshes. The rate is 0 if there is no earlier refresh,
-- if they are less than 3 s apart (too short to be meaningful), or if the count fell, as it does
-- after retention.
CREATE OR REPLACE FUNCTION queen.stats_rate_v1(p_now BIGINT, p_before BIGINT, p_at TIMESTAMPTZ, p_before_at TIMESTAMPTZ)
RETURNS DOUBLE PRECISION
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_at - p_before_at >= INTERVAL '3 seconds'
        THEN greatest(p_now - p_before, 0) / EXTRACT(EPOCH FROM p_at - p_before_at)::DOUBLE PRECISION
        ELSE 0 END
$$;

-- Recomputes the namespace, task and system rows from the queue rows, and deletes the rows of
-- labels that no queue has any longer. Returns the number of rows of each kind.
--
-- A queue without a label counts under the empty label. child_count is the number of queues, or of
-- partitions for the system row. Lag statistics cover only queues with pending messages. The prev_
-- values are summed from the queues, so that deleting or relabelling a queue does not show up as a
-- rate.
CREATE OR REPLACE FUNCTION queen.log_stats_rollup_v1(p_partitions BIGINT)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET jit = off
AS $$
DECLARE
    v_rows JSONB;
BEGIN
    INSERT INTO queen.stats (stat_type, stat_key) VALUES ('system', 'global')
    ON CONFLICT (stat_type, stat_key, consumer_group) DO NOTHING;
    PERFORM 1 FROM queen.stats AS s
    WHERE s.stat_type = 'system' AND s.stat_key = 'global' AND s.consumer_group = '__QUEUE_MODE__'
    FOR NO KEY UPDATE;

    WITH sums AS MATERIALIZED (
        SELECT l.kind, l.key, l.tenant, l.namespace, l.task, count(q.stat_key) AS queues,
               COALESCE(sum(q.total_messages), 0) AS total, COALESCE(sum(q.pending_messages), 0) AS pending,
               COALESCE(sum(q.processing_messages), 0) AS processing, COALESCE(sum(q.completed_messages), 0) AS completed,
               COALESCE(sum(q.dead_letter_messages), 0) AS dead_letter, COALESCE(sum(q.segment_count), 0) AS segments,
               COALESCE(sum(q.retained_bytes), 0) AS bytes, min(q.retained_bytes_at) AS bytes_at,
               min(q.oldest_pending_at) AS oldest, COALESCE(sum(q.prev_total), 0) AS prev_total,
               COALESCE(sum(q.prev_completed), 0) AS prev_completed, max(q.prev_at) AS prev_at,
               COALESCE(avg(q.max_lag_seconds) FILTER (WHERE q.pending_messages > 0), 0) AS lag_avg,
               COALESCE(percentile_cont(0.5) WITHIN GROUP (ORDER BY q.max_lag_seconds) FILTER (WHERE q.pending_messages > 0), 0) AS lag_median,
               COALESCE(min(q.max_lag_seconds) FILTER (WHERE q.pending_messages > 0), 0) AS lag_min,
               COALESCE(max(q.max_lag_seconds) FILTER (WHERE q.pending_messages > 0), 0) AS lag_max,
               COALESCE(avg(q.pending_messages) FILTER (WHERE q.pending_messages > 0), 0) AS offset_avg,
               COALESCE(percentile_cont(0.5) WITHIN GROUP (ORDER BY q.pending_messages) FILTER (WHERE q.pending_messages > 0), 0) AS offset_median,
               COALESCE(min(q.pending_messages) FILTER (WHERE q.pending_messages > 0), 0) AS offset_min,
               COALESCE(max(q.pending_messages) FILTER (WHERE q.pending_messages > 0), 0) AS offset_max
        FROM (VALUES (TRUE)) AS one (row)
        LEFT JOIN queen.stats AS q ON q.stat_type = 'queue' AND q.consumer_group = '__QUEUE_MODE__'
        CROSS JOIN LATERAL (VALUES
            ('namespace', q.tenant_id || ':' || COALESCE(q.namespace, ''), q.tenant_id, COALESCE(q.namespace, ''), NULL),
            ('task', q.tenant_id || ':' || COALESCE(q.task, ''), q.tenant_id, NULL, COALESCE(q.task, '')),
            ('system', 'global', '00000000-0000-0000-0000-000000000001', NULL, NULL)
        ) AS l (kind, key, tenant, namespace, task)
        -- The system row is written even when there are no queues.
        WHERE q.stat_key IS NOT NULL OR l.kind = 'system'
        GROUP BY l.kind, l.key, l.tenant, l.namespace, l.task
    ),
    gone AS (
        DELETE FROM queen.stats AS s
        WHERE s.stat_type IN ('namespace', 'task')
          AND NOT EXISTS (SELECT 1 FROM sums AS u WHERE u.kind = s.stat_type AND u.key = s.stat_key)
    ),
    written AS (
        INSERT INTO queen.stats AS t (
            stat_type, stat_key, tenant_id, namespace, task, child_count, total_messages, pending_messages,
            processing_messages, completed_messages, dead_letter_messages, segment_count, retained_bytes,
            retained_bytes_at, avg_lag_seconds, median_lag_seconds, min_lag_seconds, max_lag_seconds, avg_offset_lag,
            median_offset_lag, min_offset_lag, max_offset_lag, oldest_pending_at, prev_total, prev_completed, prev_at,
            last_computed_at)
        SELECT u.kind, u.key, u.tenant, u.namespace, u.task,
               CASE u.kind WHEN 'system' THEN p_partitions ELSE u.queues END, u.total, u.pending,
               u.processing, u.completed, u.dead_letter, u.segments, u.bytes,
               u.bytes_at, u.lag_avg, u.lag_median, u.lag_min, u.lag_max, u.offset_avg,
               u.offset_median, u.offset_min, u.offset_max, u.oldest, u.prev_total, u.prev_completed, u.prev_at,
               now()
        FROM sums AS u
        ORDER BY u.kind, u.key COLLATE "C"
        ON CONFLICT (stat_type, stat_key, consumer_group) DO UPDATE SET
            child_count = EXCLUDED.child_count,
            total_messages = EXCLUDED.total_messages,
            pending_messages = EXCLUDED.pending_messages,
            processing_messages = EXCLUDED.processing_messages,
            completed_messages = EXCLUDED.completed_messages,
            dead_letter_messages = EXCLUDED.dead_letter_messages,
            segment_count = EXCLUDED.segment_count,
            retained_bytes = EXCLUDED.retained_bytes,
            retained_bytes_at = EXCLUDED.retained_bytes_at,
            avg_lag_seconds = EXCLUDED.avg_lag_seconds,
            median_lag_seconds = EXCLUDED.median_lag_seconds,
            min_lag_seconds = EXCLUDED.min_lag_seconds,
            max_lag_seconds = EXCLUDED.max_lag_seconds,
            avg_offset_lag = EXCLUDED.avg_offset_lag,
            median_offset_lag = EXCLUDED.median_offset_lag,
            min_offset_lag = EXCLUDED.min_offset_lag,
            max_offset_lag = EXCLUDED.max_offset_lag,
            oldest_pending_at = EXCLUDED.oldest_pending_at,
            prev_total = EXCLUDED.prev_total,
            prev_completed = EXCLUDED.prev_completed,
            prev_at = EXCLUDED.prev_at,
            last_computed_at = EXCLUDED.last_computed_at
    )
    SELECT jsonb_object_agg(k.kind, k.n) INTO v_rows
    FROM (SELECT u.kind, count(*) AS n FROM sums AS u GROUP BY u.kind) AS k;
    RETURN v_rows;
END
$$;

-- Returns the age of the last refresh in whole seconds, or -1 before the first.
CREATE OR REPLACE FUNCTION queen.stats_age_v1()
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((
        SELECT greatest(floor(EXTRACT(EPOCH FROM clock_timestamp() - s.last_computed_at))::BIGINT, 0)
        FROM queen.stats AS s
        WHERE s.stat_type = 'system' AND s.stat_key = 'global' AND s.consumer_group = '__QUEUE_MODE__'
    ), -1)
$$;

-- Groups a tenant's queues by the label p_kind (namespace or task), in label order. Queue and
-- partition counts are live; message counts come from the last refresh. They are summed here, because the
-- rollups still include a queue that was deleted since.
CREATE OR REPLACE FUNCTION queen.stats_by_label_v1(p_kind TEXT, p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               p_kind, g.label,
               'queues', g.queues,
               'partitions', g.partitions,
               'messages', jsonb_build_object('total', g.total, 'pending', g.pending)
           ) ORDER BY g.label COLLATE "C"), '[]')
    FROM (
        SELECT COALESCE(CASE p_kind WHEN 'task' THEN q.task ELSE q.namespace END, '') AS label,
               count(*) AS queues, COALESCE(sum(n.partitions), 0) AS partitions,
               COALESCE(sum(s.total_messages), 0) AS total, COALESCE(sum(s.pending_messages), 0) AS pending
        FROM queen.queues AS q
        LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE
        CROSS JOIN LATERAL (SELECT count(*) AS partitions FROM queen.log_partitions AS p WHERE p.queue_id = q.id) AS n
        WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1()
        GROUP BY 1
    ) AS g
$$;

-- Lists a tenant's namespaces. Queues without one appear under the empty string.
CREATE OR REPLACE FUNCTION queen.get_namespaces_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('namespaces', queen.stats_by_label_v1('namespace', p_tenant))
$$;

-- Lists a tenant's tasks. Queues without one appear under the empty string.
CREATE OR REPLACE FUNCTION queen.get_tasks_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('tasks', queen.stats_by_label_v1('task', p_tenant))
$$;

-- Lists a tenant's queues by name with the statistics of the last refresh. The optional filter keys
-- are queue, namespace, task (exact matches; an empty string does not filter), limit (100), offset
-- (0) and _tenant.
CREATE OR REPLACE FUNCTION queen.get_status_queues_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_tenant    UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue     TEXT := NULLIF(p_filters ->> 'queue', '');
    v_namespace TEXT := NULLIF(p_filters ->> 'namespace', '');
    v_task      TEXT := NULLIF(p_filters ->> 'task', '');
    v_limit     BIGINT := greatest(COALESCE((p_filters ->> 'limit')::BIGINT, 100), 0);
    v_offset    BIGINT := greatest(COALESCE((p_filters ->> 'offset')::BIGINT, 0), 0);
    v_queues    JSONB;
BEGIN
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'id', q.id,
               'name', q.name,
               'namespace', COALESCE(q.namespace, ''),
               'task', COALESCE(q.task, ''),
               'createdAt', queen.iso_ms_v1(q.created_at),
               'partitions', COALESCE(s.child_count, 0),
               'retainedBytes', COALESCE(s.retained_bytes, 0),
               'messages', jsonb_build_object('total', COALESCE(s.total_messages, 0),
                   'pending', COALESCE(s.pending_messages, 0), 'processing', COALESCE(s.processing_messages, 0),
                   'completed', COALESCE(s.completed_messages, 0), 'deadLetter', COALESCE(s.dead_letter_messages, 0))
           ) ORDER BY q.name COLLATE "C"), '[]')
    INTO v_queues
    FROM (
        SELECT u.* FROM queen.queues AS u
        WHERE u.tenant_id = v_tenant AND u.name ~ queen.listed_queues_v1()
          AND (v_queue IS NULL OR u.name = v_queue)
          AND (v_namespace IS NULL OR u.namespace = v_namespace)
          AND (v_task IS NULL OR u.task = v_task)
        ORDER BY u.name COLLATE "C"
        LIMIT v_limit OFFSET v_offset
    ) AS q
    LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE;
    RETURN jsonb_build_object('queues', v_queues,
        'pagination', jsonb_build_object('limit', v_limit, 'offset', v_offset));
END
$$;

-- Summarises the lag of a tenant's queues in seconds and in messages, ignoring queues with nothing
-- pending. A NULL tenant means all queues.
CREATE OR REPLACE FUNCTION queen.stats_lag_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object(
        'time', jsonb_build_object('avg', COALESCE(round(avg(s.max_lag_seconds)::NUMERIC, 3), 0),
            'median', COALESCE(percentile_cont(0.5) WITHIN GROUP (ORDER BY s.max_lag_seconds), 0),
            'min', COALESCE(min(s.max_lag_seconds), 0), 'max', COALESCE(max(s.max_lag_seconds), 0)),
        'offset', jsonb_build_object('avg', COALESCE(round(avg(s.pending_messages), 3), 0),
            'median', COALESCE(percentile_cont(0.5) WITHIN GROUP (ORDER BY s.pending_messages), 0),
            'min', COALESCE(min(s.pending_messages), 0), 'max', COALESCE(max(s.pending_messages), 0)))
    FROM queen.stats AS s
    WHERE s.stat_type = 'queue' AND s.consumer_group = '__QUEUE_MODE__' AND s.pending_messages > 0
      AND (p_tenant IS NULL OR s.tenant_id = p_tenant)
      AND (queen.listed_queues_v1() = '' OR s.queue_id IN (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1()))
$$;

-- Returns the part of a tenant's overview that comes from the refresh: the totals and lag of its
-- queues, and the message rates between the last two refreshes.
CREATE OR REPLACE FUNCTION queen.get_stats_overview_v1(
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object(
        'queues', (SELECT count(*) FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1()),
        'partitions', COALESCE(sum(s.child_count), 0),
        'namespaces', count(DISTINCT COALESCE(s.namespace, '')),
        'tasks', count(DISTINCT COALESCE(s.task, '')),
        'messages', jsonb_build_object('total', COALESCE(sum(s.total_messages), 0), 'pending', COALESCE(sum(s.pending_messages), 0),
            'processing', COALESCE(sum(s.processing_messages), 0), 'completed', COALESCE(sum(s.completed_messages), 0),
            'failed', NULL, 'deadLetter', COALESCE(sum(s.dead_letter_messages), 0)),
        'lag', queen.stats_lag_v1(p_tenant),
        'throughput', jsonb_build_object(
            'ingestedPerSecond', COALESCE(sum(queen.stats_rate_v1(s.total_messages, s.prev_total, s.last_computed_at, s.prev_at)), 0),
            'processedPerSecond', COALESCE(sum(queen.stats_rate_v1(s.completed_messages, s.prev_completed, s.last_computed_at, s.prev_at)), 0)),
        'timestamp', queen.iso_ms_v1(now()),
        'statsAge', queen.stats_age_v1())
    FROM queen.stats AS s
    WHERE s.stat_type = 'queue' AND s.consumer_group = '__QUEUE_MODE__' AND s.tenant_id = p_tenant
      AND (queen.listed_queues_v1() = '' OR s.queue_id IN (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1()))
$$;

-- Returns a tenant's overview, with message rates over the last five minutes.
--
-- A tenant sees the refreshed statistics of its own queues. The default tenant sees the whole
-- installation instead, unless p_tenancy is true and another tenant has a queue. Its total, completed
-- and failed counts are then lifetime counters of pushes, successful acks and rejected acks, and are
-- never below the stored counts. The function is PL/pgSQL because the counter tables are created by a
-- later file.
CREATE OR REPLACE FUNCTION queen.get_overview_v2(p_tenant UUID, p_tenancy BOOLEAN)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_all   JSONB;
    v_life  RECORD;
    v_rates RECORD;
    v_now   RECORD;
BEGIN
    IF p_tenant <> '00000000-0000-0000-0000-000000000001' OR queen.listed_queues_v1() <> '' OR p_tenancy AND queen.has_other_tenants_v1() THEN
        SELECT COALESCE(sum(m.push_messages), 0) AS pushed, COALESCE(sum(m.ack_success), 0) AS acked INTO v_rates
        FROM queen.queues AS q
        JOIN queen.queue_lag_metrics AS m ON m.queue_id = q.id
        WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND m.bucket_time > now() - INTERVAL '5 minutes' AND m.bucket_time <= now();
        RETURN queen.get_stats_overview_v1(p_tenant) || queen.overview_throughput_v1(v_rates.pushed, v_rates.acked);
    END IF;
    SELECT COALESCE(max(s.push_messages), 0) AS pushed, COALESCE(max(s.ack_success), 0) AS acked, COALESCE(max(s.ack_failed), 0) AS failed
    INTO v_life
    FROM queen.worker_metrics_summary AS s;
    SELECT COALESCE(sum(w.push_messages), 0) AS pushed, COALESCE(sum(w.ack_success), 0) AS acked INTO v_rates
    FROM queen.worker_metrics AS w
    WHERE w.captured_at > now() - INTERVAL '5 minutes' AND w.captured_at <= now();
    SELECT COALESCE(sum(s.child_count), 0) AS partitions, COALESCE(sum(s.total_messages), 0) AS total,
           COALESCE(sum(s.pending_messages), 0) AS pending, COALESCE(sum(s.processing_messages), 0) AS processing,
           COALESCE(sum(s.completed_messages), 0) AS completed, COALESCE(sum(s.dead_letter_messages), 0) AS dead_letter
    INTO v_now
    FROM queen.stats AS s
    WHERE s.stat_type = 'queue' AND s.consumer_group = '__QUEUE_MODE__';
    SELECT jsonb_build_object('queues', count(*), 'partitions', v_now.partitions,
               'namespaces', count(DISTINCT COALESCE(q.namespace, '')), 'tasks', count(DISTINCT COALESCE(q.task, '')),
               'messages', jsonb_build_object('total', greatest(v_life.pushed, v_now.total), 'pending', v_now.pending,
                   'processing', v_now.processing, 'completed', greatest(v_life.acked, v_now.completed),
                   'failed', v_life.failed, 'deadLetter', v_now.dead_letter),
               'lag', queen.stats_lag_v1(NULL), 'timestamp', queen.iso_ms_v1(now()), 'statsAge', queen.stats_age_v1())
    INTO v_all
    FROM queen.queues AS q
    WHERE q.tenant_id <> queen.deleted_tenant_v1();
    RETURN v_all || queen.overview_throughput_v1(v_rates.pushed, v_rates.acked);
END
$$;

-- Converts five-minute counts to messages per second.
CREATE OR REPLACE FUNCTION queen.overview_throughput_v1(p_pushed NUMERIC, p_acked NUMERIC)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('throughput', jsonb_build_object(
        'ingestedPerSecond', round(p_pushed / 300, 3), 'processedPerSecond', round(p_acked / 300, 3)))
$$;
