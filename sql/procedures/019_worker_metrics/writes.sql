-- Writing and purging the metrics: one row per replica and flush,
-- one row per queue and minute, and partition events. They are read by reads.sql
-- and 013_analytics/metrics.sql.
--
-- Locks, in this order: queue rows FOR KEY SHARE by ascending id in one statement; rows of
-- queue_lag_metrics, then of queue_parked_replica, each by ascending key; the single row of
-- worker_metrics_summary. Concurrent flushes therefore cannot deadlock. A flush waits for a queue
-- that is being deleted and then skips it. The purge skips locked rows, because a queue's cascade
-- deletes them in no fixed order.

-- Adds new rows of worker_metrics to the totals.
CREATE OR REPLACE FUNCTION queen.fold_worker_metrics_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
AS $$
BEGIN
    INSERT INTO queen.worker_metrics_summary AS s (
        scope, push_requests, push_messages, pop_requests, pop_messages, pop_empty,
        ack_requests, ack_success, ack_failed, transactions, dlq_count, db_errors)
    SELECT 'cluster', sum(a.push_requests), sum(a.push_messages), sum(a.pop_requests), sum(a.pop_messages), sum(a.pop_empty),
           sum(a.ack_requests), sum(a.ack_success), sum(a.ack_failed), sum(a.transactions), sum(a.dlq_count), sum(a.db_errors)
    FROM added AS a
    HAVING count(*) > 0
    ON CONFLICT (scope) DO UPDATE SET
        push_requests = s.push_requests + excluded.push_requests,
        push_messages = s.push_messages + excluded.push_messages,
        pop_requests  = s.pop_requests + excluded.pop_requests,
        pop_messages  = s.pop_messages + excluded.pop_messages,
        pop_empty     = s.pop_empty + excluded.pop_empty,
        ack_requests  = s.ack_requests + excluded.ack_requests,
        ack_success   = s.ack_success + excluded.ack_success,
        ack_failed    = s.ack_failed + excluded.ack_failed,
        transactions  = s.transactions + excluded.transactions,
        dlq_count     = s.dlq_count + excluded.dlq_count,
        db_errors     = s.db_errors + excluded.db_errors,
        updated_at    = now();
    RETURN NULL;
END
$$;

-- Adds one replica's per-queue counts to the current minute and returns the number of queues
-- written. A row identifies its queue by tenant and name or by a partition id, and both forms may
-- occur for the same queue. Rows of deleted queues are skipped.
--
-- The keys of a row are tenant and queue, or partition, and push_requests, push_messages,
-- pop_requests, pop_messages, pop_empty, lag_us (summed over the messages), max_lag_us,
-- ack_requests, ack_success, ack_failed, transactions, parked and conflated.
CREATE OR REPLACE FUNCTION queen.metrics_flush_queues_v1(
    p_hostname    TEXT,
    p_worker_id   INTEGER,
    p_interval_ms BIGINT,
    p_queues      JSONB
)
RETURNS INTEGER
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_bucket TIMESTAMPTZ := date_trunc('minute', now());
    -- The fraction of the minute that this flush covers, at most 1.
    v_share  DOUBLE PRECISION := least(greatest(p_interval_ms, 0) / 60000.0, 1);
    v_rows   INTEGER;
BEGIN
    WITH reported AS MATERIALIZED (
        SELECT COALESCE(q.id, p.queue_id) AS queue_id, t.*
        FROM jsonb_to_recordset(p_queues) AS t (
            tenant UUID, queue TEXT, partition UUID, push_requests BIGINT, push_messages BIGINT,
            pop_requests BIGINT, pop_messages BIGINT, pop_empty BIGINT, lag_us BIGINT, max_lag_us BIGINT,
            ack_requests BIGINT, ack_success BIGINT, ack_failed BIGINT, transactions BIGINT, parked BIGINT, conflated BIGINT)
        LEFT JOIN queen.queues AS q ON q.tenant_id = t.tenant AND q.name = t.queue
        LEFT JOIN queen.log_partitions AS p ON p.id = t.partition
    ), sums AS (
        SELECT t.queue_id,
               sum(t.push_requests) AS push_requests, sum(t.push_messages) AS push_messages,
               sum(t.pop_requests) AS pop_requests, sum(t.pop_messages) AS pop_messages, sum(t.pop_empty) AS pop_empty,
               sum(t.lag_us) / 1000.0 / NULLIF(sum(t.pop_messages), 0) AS avg_lag_ms,
               CASE WHEN sum(t.pop_messages) > 0 THEN max(t.max_lag_us) / 1000.0 END AS max_lag_ms,
               sum(t.ack_requests) AS ack_requests, sum(t.ack_success) AS ack_success, sum(t.ack_failed) AS ack_failed,
               sum(t.transactions) AS transactions, sum(t.parked) * v_share AS parked_count, COALESCE(sum(t.conflated), 0) AS conflated
        FROM reported AS t
        WHERE t.queue_id IS NOT NULL
        GROUP BY t.queue_id
    ), present AS MATERIALIZED (
        SELECT q.id FROM queen.queues AS q
        WHERE q.id IN (SELECT s.queue_id FROM sums AS s)
        ORDER BY q.id
        FOR KEY SHARE
    ), written AS (
        INSERT INTO queen.queue_lag_metrics AS m (
            bucket_time, queue_id, push_requests, push_messages, pop_requests, pop_messages, pop_empty,
            ack_requests, ack_success, ack_failed, transactions, conflated, avg_lag_ms, max_lag_ms, parked_count, partition_count)
        SELECT v_bucket, s.queue_id, s.push_requests, s.push_messages, s.pop_requests, s.pop_messages, s.pop_empty,
               s.ack_requests, s.ack_success, s.ack_failed, s.transactions, s.conflated, s.avg_lag_ms, s.max_lag_ms, s.parked_count,
               (SELECT x.child_count FROM queen.stats AS x
                WHERE x.stat_type = 'queue' AND x.stat_key = s.queue_id::TEXT AND x.consumer_group = '__QUEUE_MODE__')
        FROM sums AS s
        JOIN present AS p ON p.id = s.queue_id
        ORDER BY s.queue_id
        ON CONFLICT (bucket_time, queue_id) DO UPDATE SET
            push_requests   = m.push_requests + excluded.push_requests,
            push_messages   = m.push_messages + excluded.push_messages,
            pop_requests    = m.pop_requests + excluded.pop_requests,
            pop_messages    = m.pop_messages + excluded.pop_messages,
            pop_empty       = m.pop_empty + excluded.pop_empty,
            ack_requests    = m.ack_requests + excluded.ack_requests,
            ack_success     = m.ack_success + excluded.ack_success,
            ack_failed      = m.ack_failed + excluded.ack_failed,
            transactions    = m.transactions + excluded.transactions,
            conflated       = m.conflated + excluded.conflated,
            avg_lag_ms      = (COALESCE(m.avg_lag_ms, 0) * m.pop_messages + COALESCE(excluded.avg_lag_ms, 0) * excluded.pop_messages)
                              / NULLIF(m.pop_messages + excluded.pop_messages, 0),
            max_lag_ms      = greatest(m.max_lag_ms, excluded.max_lag_ms),
            parked_count    = m.parked_count + excluded.parked_count,
            partition_count = COALESCE(excluded.partition_count, m.partition_count),
            updated_at      = now()
        RETURNING m.queue_id
    ), parked AS (
        INSERT INTO queen.queue_parked_replica AS r (bucket_time, queue_id, hostname, worker_id, parked_count)
        SELECT v_bucket, s.queue_id, p_hostname, p_worker_id, s.parked_count
        FROM sums AS s
        JOIN written AS w ON w.queue_id = s.queue_id -- makes this insert run second
        WHERE s.parked_count > 0
        ORDER BY s.queue_id
        ON CONFLICT (bucket_time, queue_id, hostname, worker_id) DO UPDATE SET
            parked_count = r.parked_count + excluded.parked_count
    )
    SELECT count(*) INTO v_rows FROM written;
    RETURN v_rows;
END
$$;

-- Atomically writes one replica's counts since its last flush. If the response is lost, the caller
-- retries with the same p_flush, which changes nothing if the first call committed.
--
-- p_worker has the worker_metrics columns from push_requests to db_errors, and lag_us (summed
-- over the messages), max_lag_us, avg_event_loop_lag_ms and max_event_loop_lag_ms (null without a
-- sample), db_connections, free_slots and parked.
CREATE OR REPLACE FUNCTION queen.metrics_flush_v1(
    p_flush       UUID,
    p_service     TEXT,
    p_hostname    TEXT,
    p_worker_id   INTEGER,
    p_port        INTEGER,
    p_pid         INTEGER,
    p_interval_ms BIGINT,
    p_worker      JSONB,
    p_system      JSONB,
    p_queues      JSONB
)
RETURNS INTEGER
LANGUAGE plpgsql
AS $$
DECLARE
    v_queues INTEGER;
BEGIN
    IF EXISTS (SELECT 1 FROM queen.worker_metrics AS w WHERE w.flush_id = p_flush) THEN
        RETURN 0;
    END IF;
    v_queues := queen.metrics_flush_queues_v1(p_hostname, p_worker_id, p_interval_ms, p_queues);
    INSERT INTO queen.system_metrics (service, hostname, worker_id, port, metrics)
    VALUES (p_service, p_hostname, p_worker_id, p_port, p_system);
    -- This insert comes last because its trigger locks the row that all replicas share.
    INSERT INTO queen.worker_metrics (
        flush_id, service, hostname, worker_id, port, pid, interval_ms,
        push_requests, push_messages, pop_requests, pop_messages, pop_empty,
        ack_requests, ack_success, ack_failed, transactions, dlq_count, db_errors,
        avg_lag_ms, max_lag_ms, avg_event_loop_lag_ms, max_event_loop_lag_ms, db_connections, free_slots, parked)
    SELECT p_flush, p_service, p_hostname, p_worker_id, p_port, p_pid, p_interval_ms,
           t.push_requests, t.push_messages, t.pop_requests, t.pop_messages, t.pop_empty,
           t.ack_requests, t.ack_success, t.ack_failed, t.transactions, t.dlq_count, t.db_errors,
           t.lag_us / 1000.0 / NULLIF(t.pop_messages, 0), CASE WHEN t.pop_messages > 0 THEN t.max_lag_us / 1000.0 END,
           t.avg_event_loop_lag_ms, t.max_event_loop_lag_ms, t.db_connections, t.free_slots, t.parked
    FROM jsonb_to_record(p_worker) AS t (
        push_requests BIGINT, push_messages BIGINT, pop_requests BIGINT, pop_messages BIGINT, pop_empty BIGINT,
        ack_requests BIGINT, ack_success BIGINT, ack_failed BIGINT, transactions BIGINT, dlq_count BIGINT, db_errors BIGINT,
        lag_us BIGINT, max_lag_us BIGINT, avg_event_loop_lag_ms DOUBLE PRECISION, max_event_loop_lag_ms DOUBLE PRECISION,
        db_connections INTEGER, free_slots INTEGER, parked INTEGER)
    ON CONFLICT (flush_id) DO NOTHING;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'QMETRICS flush % is already being written by another call', p_flush USING ERRCODE = '40001';
    END IF;
    RETURN v_queues;
END
$$;

-- Moves up to p_max_rows partition events into queue_lag_metrics and returns how many it took.
-- Events of deleted queues are dropped. Concurrent callers take different rows.
CREATE OR REPLACE FUNCTION queen.metrics_fold_partitions_v1(p_max_rows INTEGER)
RETURNS INTEGER
LANGUAGE plpgsql
AS $$
DECLARE
    v_rows INTEGER;
BEGIN
    WITH taken AS (
        DELETE FROM queen.partition_events AS e
        WHERE e.ctid = ANY (ARRAY(
            SELECT x.ctid FROM queen.partition_events AS x LIMIT p_max_rows FOR UPDATE SKIP LOCKED))
        RETURNING e.bucket_time, e.queue_id, e.created, e.deleted
    ), sums AS (
        SELECT t.bucket_time, t.queue_id, sum(t.created) AS created, sum(t.deleted) AS deleted
        FROM taken AS t
        GROUP BY t.bucket_time, t.queue_id
    ), present AS MATERIALIZED (
        SELECT q.id FROM queen.queues AS q
        WHERE q.id IN (SELECT s.queue_id FROM sums AS s)
        ORDER BY q.id
        FOR KEY SHARE
    ), written AS (
        INSERT INTO queen.queue_lag_metrics AS m (bucket_time, queue_id, partitions_created, partitions_deleted)
        SELECT s.bucket_time, s.queue_id, s.created, s.deleted
        FROM sums AS s
        JOIN present AS p ON p.id = s.queue_id
        ORDER BY s.bucket_time, s.queue_id
        ON CONFLICT (bucket_time, queue_id) DO UPDATE SET
            partitions_created = m.partitions_created + excluded.partitions_created,
            partitions_deleted = m.partitions_deleted + excluded.partitions_deleted,
            updated_at         = now()
    )
    SELECT count(*) INTO v_rows FROM taken;
    RETURN v_rows;
END
$$;

-- Deletes metrics recorded before p_cutoff and expired rows of log_writes, and returns their number. The limit
-- p_max_rows applies per table, so that one table's backlog does not delay the others.
CREATE OR REPLACE FUNCTION queen.metrics_purge_v1(p_cutoff TIMESTAMPTZ, p_max_rows INTEGER)
RETURNS BIGINT
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_total BIGINT := 0;
    v_rows  BIGINT;
BEGIN
    DELETE FROM queen.worker_metrics AS w
    WHERE w.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.worker_metrics AS x WHERE x.captured_at < p_cutoff
        ORDER BY x.captured_at LIMIT p_max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    v_total := v_total + v_rows;

    DELETE FROM queen.queue_lag_metrics AS m
    WHERE m.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.queue_lag_metrics AS x WHERE x.bucket_time < p_cutoff
        ORDER BY x.bucket_time LIMIT p_max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    v_total := v_total + v_rows;

    DELETE FROM queen.queue_parked_replica AS r
    WHERE r.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.queue_parked_replica AS x WHERE x.bucket_time < p_cutoff
        ORDER BY x.bucket_time LIMIT p_max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    v_total := v_total + v_rows;

    -- Maintainers of every generation call this function, so the record of recent pushes is purged here.
    DELETE FROM queen.log_writes AS w WHERE w.ctid = ANY (ARRAY(SELECT x.r_row FROM queen.log_writes_expired_v1() AS x LIMIT p_max_rows));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    v_total := v_total + v_rows;

    DELETE FROM queen.retention_history AS h
    WHERE h.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.retention_history AS x WHERE x.executed_at < p_cutoff
        ORDER BY x.executed_at LIMIT p_max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    RETURN v_total + v_rows;
END
$$;

-- Like metrics_purge_v1, for system_metrics.
CREATE OR REPLACE FUNCTION queen.system_metrics_purge_v1(p_cutoff TIMESTAMPTZ, p_max_rows INTEGER)
RETURNS BIGINT
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_rows BIGINT;
BEGIN
    DELETE FROM queen.system_metrics AS s
    WHERE s.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.system_metrics AS x WHERE x.captured_at < p_cutoff
        ORDER BY x.captured_at LIMIT p_max_rows FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    RETURN v_rows;
END
$$;

-- Returns how many rows the two purge functions would delete without a limit.
CREATE OR REPLACE FUNCTION queen.metrics_purge_forecast_v1(p_cutoff TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT (SELECT count(*) FROM queen.worker_metrics AS w WHERE w.captured_at < p_cutoff)
         + (SELECT count(*) FROM queen.queue_lag_metrics AS m WHERE m.bucket_time < p_cutoff)
         + (SELECT count(*) FROM queen.queue_parked_replica AS r WHERE r.bucket_time < p_cutoff)
         + (SELECT count(*) FROM queen.log_writes_expired_v1())
         + (SELECT count(*) FROM queen.retention_history AS h WHERE h.executed_at < p_cutoff)
         + (SELECT count(*) FROM queen.system_metrics AS s WHERE s.captured_at < p_cutoff)
$$;
