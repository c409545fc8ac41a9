-- The backlog over time. Each statistics refresh copies the pending counts into a sample, and deletes
-- samples that have expired. Older samples are kept at longer intervals.
--
-- Locks: a refresh tries the advisory lock hashtextextended('backlog', 46), and takes no sample without it.
-- Only the erasure of a tenant also deletes counts. The tables
-- do not refer to queues, so the counts of a deleted queue expire like any others.

-- The first sample in each interval of r_step is kept for r_keep.
CREATE OR REPLACE FUNCTION queen.backlog_steps_v1()
RETURNS TABLE (r_step INTERVAL, r_keep INTERVAL)
LANGUAGE sql IMMUTABLE
AS $$
    VALUES (INTERVAL '1 second', INTERVAL '2 minutes'), ('10 seconds', '16 minutes'), ('1 minute', '2 hours'),
           ('5 minutes', '25 hours'), ('1 hour', '30 days')
$$;

-- Stores the current statistics as the sample of the time p_at. It replaces a sample of the same second.
CREATE OR REPLACE FUNCTION queen.backlog_sample_v1(p_at TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql
SET jit = off
AS $$
DECLARE
    -- More than one, to catch up after an outage, and few enough to keep the statement short.
    c_deletions CONSTANT INTEGER := 4;
BEGIN
    IF NOT pg_try_advisory_xact_lock(hashtextextended('backlog', 46)) THEN
        RETURN;
    END IF;
    -- Samples of the future remain from before the clock was set back.
    DELETE FROM queen.backlog_samples AS s
    WHERE date_trunc('second', s.sampled_at) = date_trunc('second', p_at) OR s.sampled_at = ANY (ARRAY(
        SELECT x.sampled_at FROM queen.backlog_samples AS x WHERE p_at NOT BETWEEN x.sampled_at AND x.keep_until
        ORDER BY x.sampled_at LIMIT c_deletions));
    INSERT INTO queen.backlog_samples (sampled_at, keep_until)
    SELECT p_at, p_at + max(t.r_keep) FROM queen.backlog_steps_v1() AS t
    WHERE NOT EXISTS (SELECT FROM queen.backlog_samples AS s WHERE s.sampled_at BETWEEN date_bin(t.r_step, p_at, 'epoch') AND p_at);
    INSERT INTO queen.backlog_counts (sampled_at, tenant_id, queue_id, pending)
    SELECT p_at, q.tenant_id, COALESCE(q.id, '00000000-0000-0000-0000-000000000000'), sum(s.pending_messages)
    FROM queen.queues AS q
    CROSS JOIN LATERAL queen.queue_figures_v1(q.id) AS s
    WHERE s.pending_messages > 0 AND q.tenant_id <> queen.deleted_tenant_v1()
    GROUP BY q.tenant_id, ROLLUP (q.id);
END
$$;

-- Returns the samples of one queue_id in a time range.
CREATE OR REPLACE FUNCTION queen.backlog_points_v1(p_tenant UUID, p_queue_id UUID, p_from TIMESTAMPTZ, p_to TIMESTAMPTZ)
RETURNS TABLE (r_at TIMESTAMPTZ, r_pending BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT s.sampled_at, COALESCE((
               SELECT c.pending FROM queen.backlog_counts AS c
               WHERE c.sampled_at = s.sampled_at AND c.tenant_id = p_tenant AND c.queue_id = p_queue_id), 0)
    FROM queen.backlog_samples AS s
    WHERE s.sampled_at BETWEEN p_from AND p_to
$$;

-- Describes the newest sample and the rate of change, from the samples of the last minute. The average of that
-- minute is wrong after a burst, or after consumers have started or stopped, so the latest run of changes in one
-- direction is preferred. A run is measured from the end of its first change, which began between two samples.
CREATE OR REPLACE FUNCTION queen.backlog_trend_v1(p_tenant UUID, p_queue_id UUID)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c_window CONSTANT INTERVAL := '1 minute';
    c_stale  CONSTANT INTERVAL := '5 minutes';
    -- A backlog is steady if it has not changed for c_unchanged, or only goes up and down by the share c_noise.
    c_unchanged CONSTANT INTERVAL := '25 seconds';
    c_noise     CONSTANT NUMERIC := 0.05;
    v_at      TIMESTAMPTZ;
    v_pending BIGINT;
    v_rate    NUMERIC;
BEGIN
    SELECT x.r_at, x.r_pending INTO v_at, v_pending
    FROM queen.backlog_points_v1(p_tenant, p_queue_id, '-infinity', now()) AS x ORDER BY x.r_at DESC LIMIT 1;
    WITH changes AS (
        SELECT * FROM (
            SELECT lag(x.r_at) OVER w AS began, x.r_at AS ended, x.r_pending - lag(x.r_pending) OVER w AS change
            FROM queen.backlog_points_v1(p_tenant, p_queue_id, v_at - c_stale, v_at) AS x
            WINDOW w AS (ORDER BY x.r_at)
        ) AS c
        WHERE c.began IS NOT NULL AND c.ended > v_at - c_window AND v_at >= now() - c_stale
    ), whole AS (
        SELECT sum(c.change) AS net, sum(abs(c.change)) AS moved, max(abs(c.change)) AS largest, min(c.began) AS began,
               max(c.ended) FILTER (WHERE c.change > 0) AS rose, max(c.ended) FILTER (WHERE c.change < 0) AS fell
        FROM changes AS c
    ), run AS (
        SELECT count(*) AS length, sum(c.change) AS net, min(c.began) AS began,
               (sum(c.change) - (array_agg(c.change ORDER BY c.ended))[1]) / NULLIF(extract(epoch FROM v_at - min(c.ended)), 0) AS rate
        FROM changes AS c, whole AS w
        WHERE c.change <> 0 AND c.ended > least(COALESCE(w.rose, '-infinity'), COALESCE(w.fell, '-infinity'))
    )
    SELECT CASE
        WHEN greatest(w.rose, w.fell) <= v_at - c_unchanged THEN 0
        WHEN r.length >= 3 THEN r.rate
        WHEN w.largest <= c_noise * v_pending AND abs(w.net) <= w.moved / 2 THEN 0
        -- Two rises are not enough, because they are usual between the acks of long batches.
        WHEN r.length = 2 AND r.rate < 0 THEN r.rate
        -- The first fall after a burst that has ended.
        WHEN w.rose <= v_at - c_unchanged THEN r.net / extract(epoch FROM v_at - r.began)
        ELSE w.net / extract(epoch FROM v_at - w.began) END
    INTO v_rate FROM whole AS w, run AS r;
    RETURN jsonb_build_object('pending', v_pending, 'sampledAt', queen.iso_ms_v1(v_at), 'changePerSecond', trim_scale(round(v_rate, 3))) || CASE
        WHEN v_pending = 0 AND v_at >= now() - c_stale THEN '{"trend": "empty", "catchUpSeconds": 0}'
        WHEN v_rate < 0 THEN jsonb_build_object('trend', 'shrinking', 'catchUpSeconds', greatest(round(v_pending / -v_rate), 1))
        ELSE jsonb_build_object('trend', CASE WHEN v_rate > 0 THEN 'growing' WHEN v_rate = 0 THEN 'steady' ELSE 'unknown' END, 'catchUpSeconds', NULL) END;
END
$$;

-- Returns the backlog of a queue or, without the filter queue, of a tenant. The other filters are _tenant
-- and those of metrics_window_v1.
CREATE OR REPLACE FUNCTION queen.backlog_series_v1(p_filters JSONB)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_tenant   UUID := p_filters ->> '_tenant';
    v_queue_id UUID := '00000000-0000-0000-0000-000000000000';
BEGIN
    IF p_filters ? 'queue' THEN
        SELECT q.id INTO v_queue_id FROM queen.queues AS q WHERE q.tenant_id = v_tenant AND q.name = p_filters ->> 'queue';
        IF NOT FOUND THEN
            RETURN jsonb_build_object('error', 'Queue not found');
        END IF;
    END IF;
    RETURN queen.backlog_trend_v1(v_tenant, v_queue_id) || (
        SELECT jsonb_build_object(
            'timeRange', w.r_range,
            'stepSeconds', (
                SELECT extract(epoch FROM COALESCE(min(t.r_step) FILTER (WHERE w.r_from >= now() - t.r_keep), max(t.r_step)))::INTEGER
                FROM queen.backlog_steps_v1() AS t),
            'points', (
                SELECT COALESCE(jsonb_agg(jsonb_build_object('at', queen.iso_ms_v1(p.r_at), 'pending', p.r_pending) ORDER BY p.r_at), '[]')
                FROM queen.backlog_points_v1(v_tenant, v_queue_id, w.r_from, w.r_to) AS p))
        FROM queen.metrics_window_v1(p_filters) AS w);
END
$$;
