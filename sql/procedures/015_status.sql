-- The status summary of the whole installation.
--
-- Locks: only those of a SELECT.

-- Summarises the stored dead letters at a bounded cost. The result is exact for up to 10,000 of
-- them. Above that, currentMessages is p_reconciled, affectedPartitions stops at 10,000, errors are
-- counted among the newest 10,000 (fewer if their texts exceed 8 MiB), and sampled is true.
CREATE OR REPLACE FUNCTION queen.dlq_summary_v1(p_reconciled BIGINT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    c_rows   CONSTANT INTEGER := 10000;
    c_bytes  CONSTANT BIGINT := 8388608;
    c_errors CONSTANT INTEGER := 5;
    v_stored     BIGINT;
    v_counted    BIGINT;
    v_partitions BIGINT;
    v_errors     JSONB;
BEGIN
    -- octet_length does not fetch a long text, so only those within c_bytes are read.
    WITH newest AS MATERIALIZED (
        SELECT d.error, d.sealed_error, d.cause, row_number() OVER w AS n,
               COALESCE(sum(least(COALESCE(pg_column_size(d.sealed_error), octet_length(d.error), 0), queen.error_bytes_v1())) OVER w, 0) AS bytes
        FROM (
            SELECT x.id, x.failed_at, x.error, x.sealed_error, x.cause FROM queen.log_dlq AS x
            WHERE NOT ((SELECT queen.has_deleted_queues_v1()) AND queen.log_partition_deleted_v1(x.partition_id))
            ORDER BY x.failed_at DESC, x.id DESC
            LIMIT c_rows + 1
        ) AS d
        WINDOW w AS (ORDER BY d.failed_at DESC, d.id DESC ROWS UNBOUNDED PRECEDING)
    ), errors AS (
        SELECT COALESCE(NULLIF(queen.short_error_v1(s.error), ''), 'unknown') COLLATE "C" AS error, count(*) AS n, min(s.sealed_error::TEXT)::JSONB AS sealed
        FROM newest AS s
        WHERE s.n <= c_rows AND s.bytes <= c_bytes
        -- Equal texts have different envelopes, so encrypted errors are grouped by cause.
        GROUP BY 1, CASE WHEN s.sealed_error IS NOT NULL THEN s.cause END
    )
    SELECT (SELECT count(*) FROM newest), (SELECT COALESCE(sum(e.n), 0) FROM errors AS e),
           COALESCE(jsonb_agg(jsonb_build_object('error', t.error, 'count', t.n) || queen.sealed_error_members_v1(t.sealed) ORDER BY t.n DESC, t.error), '[]')
    INTO v_stored, v_counted, v_errors
    FROM (SELECT e.* FROM errors AS e ORDER BY e.n DESC, e.error LIMIT c_errors) AS t;

    -- Skip through the index with one probe per partition, however many dead letters it has.
    WITH RECURSIVE affected AS (
        (SELECT d.partition_id, 1 AS n FROM queen.log_dlq AS d ORDER BY d.partition_id LIMIT 1)
        UNION ALL
        SELECT x.partition_id, a.n + 1
        FROM affected AS a
        CROSS JOIN LATERAL (
            SELECT d.partition_id FROM queen.log_dlq AS d WHERE d.partition_id > a.partition_id ORDER BY d.partition_id LIMIT 1
        ) AS x
        WHERE a.n < c_rows
    )
    SELECT count(*) INTO v_partitions FROM affected AS a
    WHERE NOT ((SELECT queen.has_deleted_queues_v1()) AND queen.log_partition_deleted_v1(a.partition_id));

    RETURN jsonb_build_object(
        'currentMessages', CASE WHEN v_stored > c_rows THEN greatest(v_stored, p_reconciled) ELSE v_stored END,
        'affectedPartitions', v_partitions, 'topErrors', v_errors, 'sampled', v_counted < v_stored);
END
$$;

-- Returns messages per request, or 0 before the first request.
CREATE OR REPLACE FUNCTION queen.batch_efficiency_v1(p_messages BIGINT, p_requests BIGINT)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE
AS $$
    SELECT COALESCE(round(p_messages::NUMERIC / NULLIF(p_requests, 0), 2), 0)
$$;

-- Returns throughput, message counts, workers and errors. The optional filter keys are from
-- (default an hour ago), to (now), queue, namespace, task and _tenant. They apply only to the
-- throughput series; everything else covers the whole installation. Queue and message counts come
-- from the last refresh, whose age is statsAge. Requests, batch efficiency and totalMessages are
-- lifetime totals as of the last metrics flush.
--
-- leases.active needs a scan of all cursors, so it is null when that table exceeds 64 MB (about
-- half a million rows).
CREATE OR REPLACE FUNCTION queen.get_status_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    c_count_bytes CONSTANT BIGINT := 67108864;
    v_points  JSONB := queen.throughput_points_v1(p_filters);
    v_gauges  JSONB;
    v_window  RECORD;
    v_now     RECORD;
    v_queues  RECORD;
    v_life    RECORD;
    v_leases  BIGINT;
    v_dead    JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    -- Average the brokers' process gauges over replicas and time.
    SELECT COALESCE(jsonb_object_agg(queen.iso_ms_v1(g.bucket), g.gauges), '{}') INTO v_gauges
    FROM (
        SELECT queen.metrics_bucket_v1(m.captured_at, v_window.r_minutes) AS bucket, jsonb_build_object(
                   'cpuUserUs', round(avg((m.metrics -> 'cpu' ->> 'user_us')::NUMERIC), 2),
                   'cpuSystemUs', round(avg((m.metrics -> 'cpu' ->> 'system_us')::NUMERIC), 2),
                   'rssBytes', round(avg((m.metrics -> 'memory' ->> 'rss_bytes')::NUMERIC)),
                   'poolSize', round(avg((m.metrics -> 'database' ->> 'pool_size')::NUMERIC), 2),
                   'poolIdle', round(avg((m.metrics -> 'database' ->> 'pool_idle')::NUMERIC), 2),
                   'poolActive', round(avg((m.metrics -> 'database' ->> 'pool_active')::NUMERIC), 2)) AS gauges
        FROM queen.system_metrics AS m
        WHERE m.service = 'broker' AND m.captured_at >= v_window.r_from AND m.captured_at <= v_window.r_to
        GROUP BY bucket
    ) AS g;
    -- The original Queen's clients know some of the values under other names.
    SELECT COALESCE(jsonb_agg(p.point || g.gauges || jsonb_build_object(
               'ingested', p.point -> 'pushMessages', 'ingestedPerSecond', p.point -> 'pushPerSecond',
               'processed', p.point -> 'ackMessages', 'processedPerSecond', p.point -> 'ackPerSecond',
               'dbPoolActive', g.gauges -> 'poolActive', 'dbPoolIdle', g.gauges -> 'poolIdle', 'dbPoolSize', g.gauges -> 'poolSize'
           ) ORDER BY p.n), '[]')
    INTO v_points
    FROM jsonb_array_elements(v_points) WITH ORDINALITY AS p (point, n)
    CROSS JOIN LATERAL (
        SELECT COALESCE(v_gauges -> (p.point ->> 'timestamp'),
            '{"cpuUserUs": null, "cpuSystemUs": null, "rssBytes": null, "poolSize": null, "poolIdle": null, "poolActive": null}') AS gauges
    ) AS g;

    SELECT COALESCE(sum(s.child_count), 0) AS partitions, COALESCE(sum(s.total_messages), 0) AS total,
           COALESCE(sum(s.pending_messages), 0) AS pending, COALESCE(sum(s.processing_messages), 0) AS processing,
           COALESCE(sum(s.completed_messages), 0) AS completed, COALESCE(sum(s.dead_letter_messages), 0) AS dead_letter,
           COALESCE(sum(s.retained_bytes), 0) AS bytes
    INTO v_now
    FROM queen.stats AS s
    WHERE s.stat_type = 'queue' AND s.consumer_group = '__QUEUE_MODE__';
    SELECT count(*) AS total, count(*) FILTER (WHERE s.pending_messages > 0) AS pending,
           count(*) FILTER (WHERE s.dead_letter_messages > 0) AS with_dead
    INTO v_queues
    FROM queen.queues AS q
    LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE
    WHERE q.tenant_id <> queen.deleted_tenant_v1();
    -- All columns are NULL before the first flush.
    SELECT s.* INTO v_life FROM queen.worker_metrics_summary AS s WHERE s.scope = 'cluster';
    v_dead := queen.dlq_summary_v1(v_now.dead_letter::BIGINT);
    IF queen.relation_bytes_v1('queen.log_consumers') <= c_count_bytes THEN
        SELECT count(*) INTO v_leases FROM queen.log_consumers AS k WHERE k.lease_expires_at > now()
          AND NOT ((SELECT queen.has_deleted_queues_v1()) AND queen.log_partition_deleted_v1(k.partition_id));
    END IF;

    RETURN jsonb_build_object(
        'timeRange', v_window.r_range,
        'bucketMinutes', v_window.r_minutes,
        'pointCount', jsonb_array_length(v_points),
        'throughput', v_points,
        'queues', jsonb_build_object('total', v_queues.total, 'withPending', v_queues.pending, 'partitions', v_now.partitions),
        'messages', jsonb_build_object('total', v_now.total, 'pending', v_now.pending, 'processing', v_now.processing,
            'completed', v_now.completed, 'failed', NULL, 'deadLetter', v_now.dead_letter, 'retainedBytes', v_now.bytes,
            'requests', jsonb_build_object('push', COALESCE(v_life.push_requests, 0), 'pop', COALESCE(v_life.pop_requests, 0),
                'ack', COALESCE(v_life.ack_requests, 0)),
            'batchEfficiency', jsonb_build_object('push', queen.batch_efficiency_v1(v_life.push_messages, v_life.push_requests),
                'pop', queen.batch_efficiency_v1(v_life.pop_messages, v_life.pop_requests),
                'ack', queen.batch_efficiency_v1(v_life.ack_success, v_life.ack_requests))),
        'leases', jsonb_build_object('active', v_leases, 'messages', v_now.processing),
        -- A dead letter is stored before a flush counts it.
        'deadLetterQueue', v_dead || jsonb_build_object('total', v_now.dead_letter, 'queues', v_queues.with_dead,
            'totalMessages', greatest(v_life.dlq_count, (v_dead ->> 'currentMessages')::BIGINT)),
        'workers', queen.worker_list_v1(now() - INTERVAL '2 minutes', now()),
        'errors', jsonb_build_object('dbErrors', COALESCE(v_life.db_errors, 0), 'ackFailed', COALESCE(v_life.ack_failed, 0)),
        'statsAge', queen.stats_age_v1());
END
$$;
