-- The staging backlog, for the brokers' metrics and for GET /api/v1/staging. A delayed message counts
-- as ready from its deliver_at on. A queue whose messages are being discarded does not count, nor does a
-- suspended tenant.
--
-- Both functions read at most p_cap rows of each table. They force index scans, because the tables
-- keep their size after a backlog is gone.
--
-- Locks: only those of a SELECT.

-- Returns the ready messages of all tenants, up to p_cap, and the age of the oldest, and how late the
-- most overdue schedule is. The age comes from the first row of each shard, so the cap does not affect it.
CREATE OR REPLACE FUNCTION queen.staging_metrics_v1(
    p_cap INT, OUT r_staged BIGINT, OUT r_staged_seconds DOUBLE PRECISION, OUT r_schedule_seconds DOUBLE PRECISION)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := statement_timestamp();
BEGIN
    SELECT count(*) INTO r_staged
    FROM (
        SELECT s.tenant_id, s.queue FROM generate_series(0, 63) AS g (shard)
        CROSS JOIN LATERAL (SELECT * FROM queen.log_staged_scan_v1(g.shard) AS r ORDER BY r.id LIMIT p_cap) AS s
        UNION ALL
        SELECT d.tenant_id, d.queue FROM queen.log_delayed_scan_v1() AS d WHERE d.deliver_at <= v_now AND d.active
        LIMIT p_cap) AS x
    WHERE (x.tenant_id, x.queue) NOT IN (SELECT k.tenant_id, k.queue FROM queen.log_staged_deletions AS k);
    SELECT EXTRACT(EPOCH FROM v_now - LEAST(v_now, min(x.created_at))) INTO r_staged_seconds
    FROM (
        SELECT h.* FROM queen.log_staged_shards AS n
        CROSS JOIN LATERAL (SELECT s.tenant_id, s.queue, s.created_at FROM queen.log_staged_scan_v1(n.shard) AS s ORDER BY s.id LIMIT 1) AS h
        UNION ALL
        (SELECT d.tenant_id, d.queue, d.deliver_at FROM queen.log_delayed_scan_v1() AS d
         WHERE d.deliver_at <= v_now AND d.active ORDER BY d.deliver_at LIMIT 1)) AS x
    WHERE (x.tenant_id, x.queue) NOT IN (SELECT k.tenant_id, k.queue FROM queen.log_staged_deletions AS k);
    -- A schedule that waits for a retry has a later visible_at, but is still overdue.
    r_schedule_seconds := EXTRACT(EPOCH FROM v_now - LEAST(v_now,
        (SELECT s.visible_at FROM queen.log_schedules AS s CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
         WHERE s.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_schedules'))[1]) AND s.visible_at <= v_now AND n.active
         ORDER BY 1 LIMIT 1),
        (SELECT s.next_at FROM queen.log_schedules AS s CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
         WHERE s.retry_at IS NOT NULL AND n.active ORDER BY 1 LIMIT 1)));
END
$$;

-- Returns a tenant's backlog in total, and for the p_queues queues that have waited longest.
-- p_cap limits the rows that it reads from each table. Those that are due come first, and none is for a suspended tenant.
CREATE OR REPLACE FUNCTION queen.staging_backlog_v1(p_tenant UUID, p_cap INT, p_queues INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_sort = off
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := statement_timestamp();
    v_due BOOLEAN := (SELECT t.active FROM queen.scan_tenant_v1(p_tenant) AS t);
BEGIN
    RETURN (
        WITH RECURSIVE firsts (key, at) AS ( -- the first delayed row of each queue
            (SELECT hashtextextended(r.queue, 0), r.deliver_at FROM queen.log_staged_delayed AS r WHERE r.tenant_id = p_tenant ORDER BY 1, 2 LIMIT 1)
            UNION ALL
            SELECT n.* FROM firsts AS k CROSS JOIN LATERAL (
                SELECT hashtextextended(r.queue, 0), r.deliver_at FROM queen.log_staged_delayed AS r
                WHERE r.tenant_id = p_tenant AND hashtextextended(r.queue, 0) > k.key ORDER BY 1, 2 LIMIT 1) AS n
        ), examined AS (
            (SELECT s.tenant_id, s.queue, LEAST(s.created_at, v_now) AS due, row_number() OVER () AS n
             FROM generate_series(0, 63) AS g (shard)
             CROSS JOIN LATERAL (
                 SELECT r.tenant_id, r.queue, r.created_at FROM queen.log_staged AS r
                 WHERE r.shard = g.shard AND r.tenant_id = p_tenant ORDER BY hashtextextended(r.queue, 0), r.id LIMIT p_cap + 1) AS s
             WHERE v_due
             LIMIT p_cap + 1)
            UNION ALL
            (SELECT d.tenant_id, d.queue, d.deliver_at, row_number() OVER ()
             FROM (
                 (SELECT x.* FROM firsts AS k CROSS JOIN LATERAL (
                      SELECT r.tenant_id, r.queue, r.deliver_at FROM queen.log_staged_delayed AS r
                      WHERE r.tenant_id = p_tenant AND hashtextextended(r.queue, 0) BETWEEN k.key AND k.key
                      ORDER BY hashtextextended(r.queue, 0), r.deliver_at LIMIT p_cap + 1) AS x
                  WHERE v_due AND k.at <= v_now AND x.deliver_at <= v_now)
                 UNION ALL
                 (SELECT r.tenant_id, r.queue, r.deliver_at FROM queen.log_staged_delayed AS r
                  WHERE r.tenant_id = p_tenant AND r.deliver_at > v_now ORDER BY hashtextextended(r.queue, 0) LIMIT p_cap + 1)) AS d
             LIMIT p_cap + 1)
        ), queues AS (
            SELECT x.queue, count(*) FILTER (WHERE x.due <= v_now) AS ready, count(*) FILTER (WHERE x.due > v_now) AS delayed,
                   floor(EXTRACT(EPOCH FROM v_now - LEAST(v_now, min(x.due))) * 1000)::BIGINT AS age,
                   row_number() OVER (ORDER BY min(x.due), x.queue COLLATE "C") AS place
            FROM examined AS x
            WHERE x.n <= p_cap AND x.queue ~ queen.listed_queues_v1()
              AND (x.tenant_id, x.queue) NOT IN (SELECT k.tenant_id, k.queue FROM queen.log_staged_deletions AS k)
            GROUP BY x.queue
        )
        SELECT jsonb_build_object(
            'ready', COALESCE(sum(q.ready), 0), 'delayed', COALESCE(sum(q.delayed), 0), 'oldestAgeMs', COALESCE(max(q.age), 0),
            'capped', count(*) > p_queues OR EXISTS (SELECT FROM examined AS x WHERE x.n > p_cap),
            'queues', COALESCE(jsonb_agg(jsonb_build_object('queue', q.queue, 'ready', q.ready, 'delayed', q.delayed, 'oldestAgeMs', q.age)
                                         ORDER BY q.place) FILTER (WHERE q.place <= p_queues), '[]'))
        FROM queues AS q);
END
$$;
