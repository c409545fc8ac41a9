-- Reading the timers of all queues of a tenant. No index serves these reads beyond the primary key,
-- because every schedule and claim would pay for it.
--
-- Locks: only those of a SELECT.

-- Reports whether a timer is stuck: a delivery has failed, or it has been due for over a minute.
CREATE OR REPLACE FUNCTION queen.log_timer_stuck_v1(p_attempts INT, p_deliver_at TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p_attempts > 0 OR p_deliver_at < now() - INTERVAL '1 minute'
$$;

-- Returns a page of the queues that have timers, in byte order. It finds each name with one index
-- probe, so it reads only the timers of the queues on the page.
CREATE OR REPLACE FUNCTION queen.log_timer_queues_v1(p_tenant UUID, p_after TEXT, p_limit INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_queue TEXT := p_after;
    v_names TEXT[];
    v_rows  JSONB[];
BEGIN
    FOR v_i IN 0 .. p_limit LOOP
        LOOP
            SELECT t.queue INTO v_queue FROM queen.log_timers AS t WHERE t.tenant_id = p_tenant AND t.queue > v_queue ORDER BY t.queue LIMIT 1;
            EXIT WHEN NOT FOUND OR v_queue ~ queen.listed_queues_v1();
        END LOOP;
        EXIT WHEN v_queue IS NULL;
        v_names := v_names || v_queue;
        -- The row after the page only makes page_v1 report a next one.
        v_rows := v_rows || (
            SELECT jsonb_build_object('queue', v_queue, 'count', count(*), 'nextDeliverAt', queen.iso_us_v1(min(t.deliver_at)),
                       'stuck', count(*) FILTER (WHERE queen.log_timer_stuck_v1(t.attempts, t.deliver_at)))
            FROM queen.log_timers AS t
            WHERE t.tenant_id = p_tenant AND t.queue = v_queue AND v_i < p_limit);
    END LOOP;
    RETURN queen.page_v1('queues', v_rows, v_names, p_limit);
END
$$;

-- Returns the p_limit stuck timers that were due first, and the number of all. An empty p_queue
-- means all queues.
CREATE OR REPLACE FUNCTION queen.log_timers_stuck_v1(p_tenant UUID, p_queue TEXT, p_limit INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT jsonb_build_object('total', COALESCE(max(s.total), 0),
                   'rows', COALESCE(jsonb_agg(queen.log_timer_view_v1(t, now()) ORDER BY t.deliver_at, t.queue, t.timer_key), '[]'))
        FROM (
            SELECT x.queue, x.timer_key, count(*) OVER () AS total
            FROM queen.log_timers AS x
            WHERE x.tenant_id = p_tenant AND x.queue ~ queen.listed_queues_v1() AND (p_queue = '' OR x.queue = p_queue) AND queen.log_timer_stuck_v1(x.attempts, x.deliver_at)
            ORDER BY x.deliver_at, x.queue, x.timer_key
            LIMIT p_limit
        ) AS s
        JOIN queen.log_timers AS t ON t.tenant_id = p_tenant AND t.queue = s.queue AND t.timer_key = s.timer_key);
END
$$;
