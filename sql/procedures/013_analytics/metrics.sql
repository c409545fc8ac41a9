-- Analytics for the management API: time series per queue, the workload by label, and dead letter
-- signatures.
--
-- Locks: only those of a SELECT.

-- Returns the bucket width, in minutes, for a time series over the given window.
CREATE OR REPLACE FUNCTION queen.metrics_bucket_minutes_v1(p_from TIMESTAMPTZ, p_to TIMESTAMPTZ)
RETURNS INTEGER
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN w.seconds <= 3600 THEN 1
        WHEN w.seconds <= 6 * 3600 THEN 5
        WHEN w.seconds <= 24 * 3600 THEN 15
        WHEN w.seconds <= 7 * 24 * 3600 THEN 60
        ELSE 360
    END
    FROM (SELECT extract(epoch FROM p_to) - extract(epoch FROM p_from) AS seconds) AS w
$$;

-- Returns the start of the bucket that contains p_at.
CREATE OR REPLACE FUNCTION queen.metrics_bucket_v1(p_at TIMESTAMPTZ, p_minutes INTEGER)
RETURNS TIMESTAMPTZ
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT date_bin(make_interval(mins => p_minutes), p_at, TIMESTAMPTZ '1970-01-01T00:00:00Z')
$$;

-- Parses the filter keys from (default an hour ago) and to (default now), both inclusive. Also
-- returns the bucket width, and the range as responses show it.
CREATE OR REPLACE FUNCTION queen.metrics_window_v1(p_filters JSONB)
RETURNS TABLE (r_from TIMESTAMPTZ, r_to TIMESTAMPTZ, r_minutes INTEGER, r_range JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT w.since, w.until, queen.metrics_bucket_minutes_v1(w.since, w.until),
           jsonb_build_object('from', queen.iso_ms_v1(w.since), 'to', queen.iso_ms_v1(w.until))
    FROM (
        SELECT COALESCE(NULLIF(p_filters ->> 'from', '')::TIMESTAMPTZ, now() - INTERVAL '1 hour') AS since,
               COALESCE(NULLIF(p_filters ->> 'to', '')::TIMESTAMPTZ, now()) AS until
    ) AS w
$$;

-- Returns how many minutes of a bucket have passed. Gauges are averaged over this number, because a
-- minute in which a gauge is 0 has no row.
CREATE OR REPLACE FUNCTION queen.metrics_minutes_passed_v1(p_bucket TIMESTAMPTZ, p_minutes INTEGER)
RETURNS NUMERIC
LANGUAGE sql STABLE
AS $$
    SELECT greatest(least(p_minutes, ceil(extract(epoch FROM now() - p_bucket) / 60)), 1)
$$;

-- Returns the first minute of queue_lag_metrics that a window includes, which is the one it starts
-- in.
CREATE OR REPLACE FUNCTION queen.metrics_first_minute_v1(p_from TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT queen.metrics_bucket_v1(p_from, 1)
$$;

-- Sums the per-queue metrics of a tenant into buckets of p_minutes. p_queue, p_namespace and p_task
-- filter unless they are NULL. The lag is NULL if nothing was popped, and r_parked is the mean
-- number of waiting pops. Sorting is disabled because the planner overestimates the number of
-- groups and would choose a sort over the faster hash aggregation.
CREATE OR REPLACE FUNCTION queen.queue_points_v1(
    p_tenant UUID, p_from TIMESTAMPTZ, p_to TIMESTAMPTZ, p_minutes INTEGER,
    p_queue TEXT DEFAULT NULL, p_namespace TEXT DEFAULT NULL, p_task TEXT DEFAULT NULL
)
RETURNS TABLE (
    r_bucket             TIMESTAMPTZ,
    r_queue_id           UUID,
    r_push_requests      BIGINT,
    r_push_messages      BIGINT,
    r_pop_requests       BIGINT,
    r_pop_messages       BIGINT,
    r_pop_empty          BIGINT,
    r_ack_requests       BIGINT,
    r_ack_success        BIGINT,
    r_ack_failed         BIGINT,
    r_transactions       BIGINT,
    r_partitions_created BIGINT,
    r_partitions_deleted BIGINT,
    r_partition_count    BIGINT,
    r_lag_sum            DOUBLE PRECISION, -- summed over all popped messages
    r_max_lag_ms         DOUBLE PRECISION,
    r_parked             NUMERIC
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_sort = off
SET work_mem = '32MB'
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT queen.metrics_bucket_v1(m.bucket_time, p_minutes) AS bucket, m.queue_id,
           sum(m.push_requests)::BIGINT, sum(m.push_messages)::BIGINT, sum(m.pop_requests)::BIGINT, sum(m.pop_messages)::BIGINT,
           sum(m.pop_empty)::BIGINT, sum(m.ack_requests)::BIGINT, sum(m.ack_success)::BIGINT, sum(m.ack_failed)::BIGINT,
           sum(m.transactions)::BIGINT, sum(m.partitions_created)::BIGINT, sum(m.partitions_deleted)::BIGINT,
           max(m.partition_count), sum(m.avg_lag_ms * m.pop_messages), max(m.max_lag_ms),
           round(sum(m.parked_count)::NUMERIC
               / queen.metrics_minutes_passed_v1(queen.metrics_bucket_v1(m.bucket_time, p_minutes), p_minutes), 2)
    FROM queen.queues AS q
    JOIN queen.queue_lag_metrics AS m ON m.queue_id = q.id
    WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1()
      AND (p_queue IS NULL OR q.name = p_queue)
      AND (p_namespace IS NULL OR COALESCE(q.namespace, '') = p_namespace)
      AND (p_task IS NULL OR COALESCE(q.task, '') = p_task)
      AND m.bucket_time >= queen.metrics_first_minute_v1(p_from) AND m.bucket_time <= p_to
    GROUP BY bucket, m.queue_id;
END
$$;

-- Returns the age of messages at delivery, per queue and bucket, as a bare array ordered newest
-- first and then by name. The optional filter keys are from, to, queue and _tenant.
CREATE OR REPLACE FUNCTION queen.get_queue_lag_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_tenant UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_window RECORD;
    v_points JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'queueName', q.name,
               'popCount', s.r_pop_messages,
               'avgLagMs', round((s.r_lag_sum / NULLIF(s.r_pop_messages, 0))::NUMERIC, 2),
               'maxLagMs', round(s.r_max_lag_ms::NUMERIC, 2),
               'bucketMinutes', v_window.r_minutes,
               'bucketTime', queen.iso_ms_v1(s.r_bucket)
           ) ORDER BY s.r_bucket DESC, q.name COLLATE "C"), '[]')
    INTO v_points
    FROM queen.queue_points_v1(v_tenant, v_window.r_from, v_window.r_to, v_window.r_minutes, NULLIF(p_filters ->> 'queue', '')) AS s
    JOIN queen.queues AS q ON q.id = s.r_queue_id;
    RETURN v_points;
END
$$;

-- Returns the operation counts per queue and bucket, oldest first and then by name. The optional
-- filter keys are from, to, queue and _tenant.
CREATE OR REPLACE FUNCTION queen.get_queue_ops_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_tenant UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_window RECORD;
    v_series JSONB;
    v_queues JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'bucket', queen.iso_ms_v1(s.r_bucket),
               'queueName', q.name,
               'pushRequests', s.r_push_requests,
               'pushMessages', s.r_push_messages,
               'popMessages', s.r_pop_messages,
               'popEmpty', s.r_pop_empty,
               'ackRequests', s.r_ack_requests,
               'ackSuccess', s.r_ack_success,
               'ackFailed', s.r_ack_failed,
               'transactions', s.r_transactions,
               'partitionsCreated', s.r_partitions_created,
               'partitionsDeleted', s.r_partitions_deleted,
               'partitionCount', s.r_partition_count,
               'avgLagMs', round((s.r_lag_sum / NULLIF(s.r_pop_messages, 0))::NUMERIC, 2),
               'maxLagMs', round(s.r_max_lag_ms::NUMERIC, 2),
               'pushPerSecond', round(s.r_push_messages / (v_window.r_minutes * 60.0), 3),
               'popPerSecond', round(s.r_pop_messages / (v_window.r_minutes * 60.0), 3),
               'ackPerSecond', round(s.r_ack_success / (v_window.r_minutes * 60.0), 3),
               'emptyPerSecond', round(s.r_pop_empty / (v_window.r_minutes * 60.0), 3),
               'parkedCount', s.r_parked
           ) ORDER BY s.r_bucket, q.name COLLATE "C"), '[]'),
           COALESCE(jsonb_agg(DISTINCT q.name), '[]')
    INTO v_series, v_queues
    FROM queen.queue_points_v1(v_tenant, v_window.r_from, v_window.r_to, v_window.r_minutes, NULLIF(p_filters ->> 'queue', '')) AS s
    JOIN queen.queues AS q ON q.id = s.r_queue_id;
    RETURN jsonb_build_object('timeRange', v_window.r_range, 'bucketMinutes', v_window.r_minutes,
        'series', v_series, 'queues', v_queues);
END
$$;

-- Returns the number of waiting pops per queue, replica and bucket, oldest first. Queues without
-- waiting pops are omitted. The optional filter keys are from, to, queue and _tenant.
CREATE OR REPLACE FUNCTION queen.get_queue_parked_replicas_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_tenant   UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue    TEXT := NULLIF(p_filters ->> 'queue', '');
    v_window   RECORD;
    v_series   JSONB;
    v_replicas JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    WITH points AS (
        SELECT queen.metrics_bucket_v1(r.bucket_time, v_window.r_minutes) AS bucket, q.name, r.hostname, r.worker_id,
               sum(r.parked_count) AS parked
        FROM queen.queues AS q
        JOIN queen.queue_parked_replica AS r ON r.queue_id = q.id
        WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
          AND (v_queue IS NULL OR q.name = v_queue)
          AND r.bucket_time >= queen.metrics_first_minute_v1(v_window.r_from) AND r.bucket_time <= v_window.r_to
        GROUP BY bucket, q.name, r.hostname, r.worker_id
    )
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
               'bucket', queen.iso_ms_v1(s.bucket),
               'queueName', s.name,
               'hostname', s.hostname,
               'workerId', s.worker_id,
               'parkedCount', round(s.parked::NUMERIC / queen.metrics_minutes_passed_v1(s.bucket, v_window.r_minutes), 2)
           ) ORDER BY s.bucket, s.name COLLATE "C", s.hostname COLLATE "C", s.worker_id), '[]'),
           COALESCE(jsonb_agg(DISTINCT jsonb_build_object('hostname', s.hostname, 'workerId', s.worker_id)), '[]')
    INTO v_series, v_replicas
    FROM points AS s;
    RETURN jsonb_build_object('timeRange', v_window.r_range, 'bucketMinutes', v_window.r_minutes,
        'series', v_series, 'replicas', v_replicas);
END
$$;

-- Builds one row of get_workload_v1. p_points maps bucket numbers, from 1 to p_buckets, to values.
-- The series have null for buckets without a value.
CREATE OR REPLACE FUNCTION queen.workload_document_v1(p_window JSONB, p_points JSONB, p_buckets INTEGER, p_now JSONB)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('window', p_window, 'series', (
        SELECT jsonb_object_agg(k.key, COALESCE(v.list, '[]'))
        FROM unnest(ARRAY['push', 'pop', 'popEmpty', 'ackFailed', 'parked', 'avgLagMs', 'maxLagMs']) AS k (key)
        CROSS JOIN LATERAL (
            SELECT jsonb_agg(COALESCE(p_points -> b.n::TEXT -> k.key, 'null') ORDER BY b.n) AS list
            FROM generate_series(1, p_buckets) AS b (n)
        ) AS v
    ), 'now', p_now)
$$;

-- Returns a tenant's workload grouped by a label. The filter keys are from, to, groupBy (namespace,
-- the default, task or queue), namespace, task, queue and _tenant. The "tenant" member covers all
-- queues regardless of the name filters.
--
-- In each row, "window" has totals over the time range, "series" has one value per bucket, and
-- "now" has the last refreshed statistics and the current groups.
CREATE OR REPLACE FUNCTION queen.get_workload_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_tenant UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_by     TEXT := COALESCE(NULLIF(p_filters ->> 'groupBy', ''), 'namespace');
    v_window RECORD;
    v_result JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    WITH buckets AS MATERIALIZED (
        SELECT b.at, (row_number() OVER (ORDER BY b.at))::INTEGER AS n
        FROM generate_series(queen.metrics_bucket_v1(v_window.r_from, v_window.r_minutes),
            queen.metrics_bucket_v1(v_window.r_to, v_window.r_minutes), make_interval(mins => v_window.r_minutes)) AS b (at)
    ), queues AS MATERIALIZED (
        SELECT q.id, q.name, COALESCE(q.namespace, '') AS namespace, COALESCE(q.task, '') AS task,
               COALESCE(s.pending_messages, 0) AS pending, COALESCE(s.processing_messages, 0) AS processing,
               COALESCE(s.dead_letter_messages, 0) AS dead_letter, COALESCE(s.retained_bytes, 0) AS bytes,
               COALESCE(s.child_count, 0) AS partitions,
               EXISTS (SELECT 1 FROM queen.consumer_groups_metadata AS g WHERE g.queue_id = q.id) AS has_group,
               (NULLIF(p_filters ->> 'namespace', '') IS NULL OR COALESCE(q.namespace, '') = p_filters ->> 'namespace')
                   AND (NULLIF(p_filters ->> 'task', '') IS NULL OR COALESCE(q.task, '') = p_filters ->> 'task')
                   AND (NULLIF(p_filters ->> 'queue', '') IS NULL OR q.name = p_filters ->> 'queue') AS chosen
        FROM queen.queues AS q
        LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE
        WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
    ), points AS MATERIALIZED (
        SELECT p.* FROM queen.queue_points_v1(v_tenant, v_window.r_from, v_window.r_to, v_window.r_minutes) AS p
    ), members AS MATERIALIZED (
        SELECT r.kind, r.key, q.*
        FROM queues AS q
        CROSS JOIN LATERAL (VALUES
            ('row', CASE v_by WHEN 'queue' THEN q.name WHEN 'task' THEN q.task ELSE q.namespace END, q.chosen),
            ('tenant', '', TRUE)
        ) AS r (kind, key, counts)
        WHERE r.counts
    ), sums AS MATERIALIZED (
        SELECT m.kind, m.key, p.r_bucket,
               sum(p.r_push_requests) AS push_requests, sum(p.r_push_messages) AS push_messages,
               sum(p.r_pop_messages) AS pop_messages, sum(p.r_pop_empty) AS pop_empty, sum(p.r_ack_requests) AS ack_requests,
               sum(p.r_ack_success) AS ack_success, sum(p.r_ack_failed) AS ack_failed, sum(p.r_transactions) AS transactions,
               sum(p.r_partitions_created) AS created, sum(p.r_partitions_deleted) AS deleted, sum(p.r_parked) AS parked,
               sum(p.r_lag_sum) AS lag_sum, max(p.r_max_lag_ms) AS max_lag
        FROM members AS m
        JOIN points AS p ON p.r_queue_id = m.id
        GROUP BY m.kind, m.key, p.r_bucket
    ), series AS (
        SELECT s.kind, s.key, jsonb_object_agg(b.n, jsonb_build_object(
                   'push', s.push_messages, 'pop', s.pop_messages, 'popEmpty', s.pop_empty, 'ackFailed', s.ack_failed,
                   'parked', s.parked, 'avgLagMs', round((s.lag_sum / NULLIF(s.pop_messages, 0))::NUMERIC, 2),
                   'maxLagMs', round(s.max_lag::NUMERIC, 2))) AS points
        FROM sums AS s
        JOIN buckets AS b ON b.at = s.r_bucket
        GROUP BY s.kind, s.key
    ), windows AS (
        SELECT s.kind, s.key, sum(s.push_messages) AS push_messages, sum(s.push_requests) AS push_requests,
               sum(s.pop_messages) AS pop_messages, sum(s.pop_empty) AS pop_empty, sum(s.ack_requests) AS ack_requests,
               sum(s.ack_success) AS ack_success, sum(s.ack_failed) AS ack_failed, sum(s.transactions) AS transactions,
               sum(s.created) AS created, sum(s.deleted) AS deleted, sum(s.parked) AS parked,
               sum(s.lag_sum) AS lag_sum, max(s.max_lag) AS max_lag
        FROM sums AS s
        GROUP BY s.kind, s.key
    ), skipped AS (
        SELECT m.kind, m.key, sum(x.conflated) AS conflated
        FROM members AS m
        JOIN queen.queue_lag_metrics AS x ON x.queue_id = m.id
        WHERE x.conflated > 0 AND x.bucket_time BETWEEN queen.metrics_first_minute_v1(v_window.r_from) AND v_window.r_to
        GROUP BY m.kind, m.key
    ), touched AS (
        SELECT p.r_queue_id AS id, bool_or(p.r_push_messages + p.r_pop_messages > 0) AS active
        FROM points AS p
        GROUP BY p.r_queue_id
    ), groups AS (
        SELECT m.kind, m.key, count(DISTINCT g.consumer_group) AS groups
        FROM members AS m
        JOIN queen.consumer_groups_metadata AS g ON g.queue_id = m.id
        GROUP BY m.kind, m.key
    ), states AS (
        SELECT kind, key, count(m.id) AS queues, min(m.namespace) AS namespace, min(m.task) AS task,
               jsonb_build_object(
                   'pending', COALESCE(sum(m.pending), 0), 'processing', COALESCE(sum(m.processing), 0),
                   'deadLetter', COALESCE(sum(m.dead_letter), 0), 'retainedBytes', COALESCE(sum(m.bytes), 0),
                   'partitions', COALESCE(sum(m.partitions), 0),
                   'groups', COALESCE(max(g.groups), 0),
                   'queuesWithoutGroup', count(*) FILTER (WHERE NOT m.has_group),
                   'pendingWithoutGroup', COALESCE(sum(m.pending) FILTER (WHERE NOT m.has_group), 0),
                   'queuesTouched', count(t.id), 'queuesActive', count(*) FILTER (WHERE t.active)) AS now
        FROM members AS m
        FULL JOIN (VALUES ('tenant', '')) AS always (kind, key) USING (kind, key) -- a tenant may have no queue
        LEFT JOIN touched AS t ON t.id = m.id
        LEFT JOIN groups AS g USING (kind, key)
        GROUP BY kind, key
    ), documents AS (
        SELECT s.kind, s.key, COALESCE(w.push_messages, 0) AS pushed, jsonb_build_object('queues', s.queues)
               || CASE WHEN s.kind = 'row' AND v_by = 'queue' THEN jsonb_build_object('namespace', s.namespace, 'task', s.task) ELSE '{}' END
               || queen.workload_document_v1(jsonb_build_object(
                   'pushMessages', COALESCE(w.push_messages, 0), 'pushRequests', COALESCE(w.push_requests, 0),
                   'popMessages', COALESCE(w.pop_messages, 0), 'popEmpty', COALESCE(w.pop_empty, 0),
                   'ackRequests', COALESCE(w.ack_requests, 0), 'ackSuccess', COALESCE(w.ack_success, 0),
                   'ackFailed', COALESCE(w.ack_failed, 0), 'transactions', COALESCE(w.transactions, 0),
                   'conflated', COALESCE(k.conflated, 0),
                   'partitionsCreated', COALESCE(w.created, 0), 'partitionsDeleted', COALESCE(w.deleted, 0),
                   'parkedAvg', round(COALESCE(w.parked, 0) / (SELECT greatest(count(*), 1) FROM buckets), 2),
                   'avgLagMs', round((w.lag_sum / NULLIF(w.pop_messages, 0)::DOUBLE PRECISION)::NUMERIC, 2),
                   'maxLagMs', round(w.max_lag::NUMERIC, 2)
               ), COALESCE(e.points, '{}'), (SELECT count(*) FROM buckets)::INTEGER, s.now) AS document
        FROM states AS s
        LEFT JOIN windows AS w ON w.kind = s.kind AND w.key = s.key
        LEFT JOIN skipped AS k ON k.kind = s.kind AND k.key = s.key
        LEFT JOIN series AS e ON e.kind = s.kind AND e.key = s.key
    )
    SELECT jsonb_build_object(
               'timeRange', v_window.r_range, 'bucketMinutes', v_window.r_minutes, 'groupBy', v_by,
               'buckets', (SELECT COALESCE(jsonb_agg(queen.iso_ms_v1(b.at) ORDER BY b.at), '[]') FROM buckets AS b),
               'rows', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('key', d.key) || d.document ORDER BY d.pushed DESC, d.key COLLATE "C"), '[]')
                   FROM documents AS d WHERE d.kind = 'row'),
               'tenant', (SELECT d.document FROM documents AS d WHERE d.kind = 'tenant'))
    INTO v_result;
    RETURN v_result;
END
$$;

-- Summarises the newest dead letters of one queue, including their eight most frequent error
-- signatures. The filter keys are queue, limit (the sample size: default 200, from 1 to 1000) and
-- _tenant. rowsNow counts all dead letters; everything else describes the sample.
CREATE OR REPLACE FUNCTION queen.get_dlq_signatures_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_tenant UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_limit  BIGINT := least(greatest(COALESCE((p_filters ->> 'limit')::BIGINT, 200), 1), 1000);
    v_result JSONB;
    v_queues UUID[] := queen.queue_ids_v1(v_tenant, p_filters ->> 'queue');
    v_pids   UUID[] := queen.log_dlq_partitions_v1(v_queues);
BEGIN
    WITH dlq_rows AS MATERIALIZED (
        SELECT d.id, d.failed_at
        FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id
        JOIN queen.log_dlq AS d ON d.partition_id = p.id
        WHERE q.tenant_id = v_tenant AND q.name = p_filters ->> 'queue'
          AND CASE WHEN v_pids IS NULL THEN p.queue_id = ANY (v_queues) ELSE d.partition_id = ANY (v_pids) END
    ), sample AS MATERIALIZED (
        SELECT d.consumer_group, d.retry_count, d.failed_at, pg_column_size(d.payload) AS bytes, queen.dlq_signature_v1(d.error) AS text,
               d.sealed_error, CASE WHEN d.sealed_error IS NOT NULL THEN d.cause END AS sealed_cause
        FROM (SELECT l.id FROM dlq_rows AS l ORDER BY l.failed_at DESC, l.id DESC LIMIT v_limit) AS l
        JOIN queen.log_dlq AS d ON d.id = l.id
    )
    SELECT jsonb_build_object(
               'queue', p_filters ->> 'queue',
               'rowsNow', (SELECT count(*) FROM dlq_rows),
               'sample', count(*),
               'oldest', queen.iso_ms_v1(min(s.failed_at)),
               'newest', queen.iso_ms_v1(max(s.failed_at)),
               'avgBytes', round(avg(s.bytes)),
               'retryCounts', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('retryCount', r.retry_count, 'n', r.n) ORDER BY r.n DESC, r.retry_count), '[]')
                   FROM (SELECT x.retry_count, count(*) AS n FROM sample AS x GROUP BY x.retry_count) AS r),
               'groups', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('group', r.consumer_group, 'n', r.n) ORDER BY r.n DESC, r.consumer_group COLLATE "C"), '[]')
                   FROM (SELECT x.consumer_group, count(*) AS n FROM sample AS x GROUP BY x.consumer_group) AS r),
               'signatures', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('text', r.text, 'n', r.n,
                       'share', round(r.n::NUMERIC / (SELECT count(*) FROM sample), 4)) || queen.sealed_error_members_v1(r.sealed) ORDER BY r.n DESC, r.text COLLATE "C"), '[]')
                   FROM (SELECT x.text, count(*) AS n, min(x.sealed_error::TEXT)::JSONB AS sealed
                         FROM sample AS x GROUP BY x.text, x.sealed_cause ORDER BY n DESC, x.text COLLATE "C" LIMIT 8) AS r),
               'byDay', (
                   SELECT COALESCE(jsonb_agg(jsonb_build_object('day', r.day, 'n', r.n) ORDER BY r.day), '[]')
                   FROM (SELECT to_char(x.failed_at AT TIME ZONE 'UTC', 'YYYY-MM-DD') AS day, count(*) AS n FROM sample AS x GROUP BY 1) AS r))
    INTO v_result
    FROM sample AS s;
    RETURN v_result;
END
$$;
