-- The statistics of each tenant, which the refresh stores so that listing a tenant never reads its queues.
--
-- Locks: rows of tenant_stats. Writers hold the system row of queen.stats, so there is one at a time.

-- Sums the statistics of the queues by tenant, and writes the rows that have changed. The rates cover the counts that
-- brokers have stored in this minute and the last. Brokers do not see queen.send and schedules, so a queue for which
-- they have counted no push has the rate at which it grows.
CREATE OR REPLACE FUNCTION queen.tenant_stats_refresh_v1()
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET jit = off
AS $$
DECLARE
    v_from    TIMESTAMPTZ := date_trunc('minute', now()) - INTERVAL '1 minute';
    v_seconds NUMERIC;
BEGIN
    -- Each broker flushes at its own time, so the counts do not reach up to now().
    SELECT greatest(avg(b.ms) / 1000, 60) INTO v_seconds
    FROM (
        SELECT sum(w.interval_ms) AS ms FROM queen.worker_metrics AS w
        WHERE w.service = 'broker' AND w.captured_at BETWEEN v_from AND clock_timestamp() GROUP BY w.hostname, w.port) AS b;

    WITH sums AS MATERIALIZED (
        SELECT s.tenant_id, count(*), sum(s.child_count), sum(s.pending_messages), sum(s.dead_letter_messages), sum(s.retained_bytes),
               round(sum(COALESCE(NULLIF(m.pushed, 0) / v_seconds,
                   queen.stats_rate_v1(s.total_messages, s.prev_total, s.last_computed_at, s.prev_at)::NUMERIC)), 3),
               round(COALESCE(sum(m.popped), 0) / v_seconds, 3)
        FROM queen.stats AS s
        LEFT JOIN (
            SELECT x.queue_id, sum(x.push_messages) AS pushed, sum(x.pop_messages) AS popped
            FROM queen.queue_lag_metrics AS x WHERE x.bucket_time BETWEEN v_from AND now() GROUP BY x.queue_id
        ) AS m ON m.queue_id = s.queue_id
        WHERE s.stat_type = 'queue' AND s.consumer_group = '__QUEUE_MODE__'
        GROUP BY s.tenant_id
    ), gone AS (
        DELETE FROM queen.tenant_stats AS t WHERE NOT EXISTS (SELECT FROM sums AS u WHERE u.tenant_id = t.tenant_id)
    )
    INSERT INTO queen.tenant_stats
    SELECT * FROM sums EXCEPT SELECT * FROM queen.tenant_stats
    ON CONFLICT (tenant_id) DO UPDATE SET
        queues = EXCLUDED.queues, partitions = EXCLUDED.partitions, pending_messages = EXCLUDED.pending_messages,
        dead_letters = EXCLUDED.dead_letters, retained_bytes = EXCLUDED.retained_bytes,
        pushed_per_second = EXCLUDED.pushed_per_second, popped_per_second = EXCLUDED.popped_per_second;
END
$$;
