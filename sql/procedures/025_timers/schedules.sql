-- Schedules, which send a message at every instant of a cron expression or an interval: writing and reading.
-- Firing is in schedules_fire.sql.
--
-- Locks: one row of queen.log_schedules, and nothing after it.

-- Reports whether a schedule waits for a time that was computed while the clock was ahead.
CREATE OR REPLACE FUNCTION queen.log_schedule_ahead_v1(s queen.log_schedules)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT s.next_at IS NOT NULL
       AND greatest(COALESCE(s.planned_at, greatest(s.last_at, s.updated_at)), s.next_at - s.every_ms * INTERVAL '1 millisecond') > clock_timestamp()
$$;

-- Formats a schedule for a response, without its payload and headers.
CREATE OR REPLACE FUNCTION queen.log_schedule_view_v1(s queen.log_schedules)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_name_json_v1('partition', s."partition") || jsonb_build_object('queue', s.queue, 'key', s.schedule_key,
        'cron', s.cron, 'timezone', s.timezone, 'everyMs', s.every_ms, 'paused', s.next_at IS NULL,
        'nextAt', queen.iso_ms_v1(s.next_at), 'lastAt', queen.iso_ms_v1(s.last_at), 'lastError', s.last_error,
        'producerSub', s.producer_sub, 'createdAt', queen.iso_ms_v1(s.created_at), 'updatedAt', queen.iso_ms_v1(s.updated_at))
$$;

-- Creates or replaces a schedule that the broker has validated. r_status is 'created' or 'replaced',
-- or else nothing was written:
--
-- 'absent': there is no such schedule, and p_create is false.
-- 'stale':  SQL cannot evaluate a cron expression, so the broker passes p_next, the first instant
--           after p_from. That is also the first one after the database's time only if this time lies
--           between the two. It does not, so the broker must compute again from r_now.
--
-- The clock is read under the row's lock, so an instant that has been fired cannot become due again. If
-- the clock was set back and p_next is the instant that was fired last, r_now asks for the one after it.
CREATE OR REPLACE FUNCTION queen.log_schedule_put_v1(
    p_tenant       UUID,
    p_queue        TEXT,
    p_key          TEXT,
    p_partition    TEXT,
    p_cron         TEXT,
    p_timezone     TEXT,
    p_every_ms     BIGINT,
    p_paused       BOOLEAN,
    p_payload      TEXT,
    p_sealed       BOOLEAN,
    p_headers      JSONB,
    p_producer_sub TEXT,
    p_from         TIMESTAMPTZ,
    p_next         TIMESTAMPTZ,
    p_create       BOOLEAN,
    OUT r_status   TEXT,
    OUT r_now      TIMESTAMPTZ,
    OUT r_view     JSONB
)
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
DECLARE
    v_key_id TEXT := CASE WHEN p_sealed THEN queen.current_key_id_v1() END;
    v_old    RECORD;
    v_exists BOOLEAN;
    v_next   TIMESTAMPTZ;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_key_id IS NULL AND queen.queue_encrypts_v1(p_tenant, p_queue) THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    LOOP
        SELECT s.cron, s.timezone, s.every_ms, s.next_at, s.last_at,
               queen.log_schedule_ahead_v1(s) AND s.next_at > clock_timestamp() AS ahead INTO v_old
        FROM queen.log_schedules AS s
        WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key = p_key
        FOR UPDATE;
        v_exists := FOUND;
        r_now := clock_timestamp();
        IF NOT v_exists AND NOT p_create THEN
            r_status := 'absent';
            RETURN;
        ELSIF p_paused THEN
            v_next := NULL;
        ELSIF v_old.next_at IS NOT NULL AND NOT v_old.ahead
              AND (v_old.cron, v_old.timezone, v_old.every_ms) IS NOT DISTINCT FROM (p_cron, p_timezone, p_every_ms) THEN
            v_next := v_old.next_at;
        ELSIF p_every_ms IS NOT NULL THEN
            v_next := date_trunc('milliseconds', r_now, 'UTC') + p_every_ms * INTERVAL '1 millisecond';
        ELSIF (p_from <= r_now OR p_from = v_old.last_at) AND r_now < p_next AND p_next IS DISTINCT FROM v_old.last_at THEN
            v_next := p_next;
        ELSE
            r_status := 'stale';
            r_now := greatest(r_now, CASE WHEN p_from <= r_now AND p_next = v_old.last_at THEN p_next END);
            RETURN;
        END IF;

        IF v_exists THEN
            UPDATE queen.log_schedules AS s
            SET "partition" = p_partition, cron = p_cron, timezone = p_timezone, every_ms = p_every_ms, payload = p_payload,
                headers = p_headers, producer_sub = p_producer_sub, key_id = v_key_id, next_at = v_next, retry_at = NULL,
                last_error = NULL, updated_at = r_now, planned_at = r_now
            WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key = p_key
            RETURNING 'replaced', queen.log_schedule_view_v1(s) INTO r_status, r_view;
        ELSE
            INSERT INTO queen.log_schedules AS s (tenant_id, queue, schedule_key, "partition", cron, timezone, every_ms, payload,
                headers, producer_sub, key_id, next_at, created_at, updated_at, planned_at)
            VALUES (p_tenant, p_queue, p_key, p_partition, p_cron, p_timezone, p_every_ms, p_payload,
                p_headers, p_producer_sub, v_key_id, v_next, r_now, r_now, r_now)
            ON CONFLICT (tenant_id, queue, schedule_key) DO NOTHING
            RETURNING 'created', queen.log_schedule_view_v1(s) INTO r_status, r_view;
        END IF;
        EXIT WHEN FOUND; -- otherwise another call has just created it
    END LOOP;
    r_view := r_view || jsonb_strip_nulls(jsonb_build_object('headers', p_headers));
END
$$;

-- Deletes a schedule and reports whether it existed. It waits for a sweeper that is firing it.
CREATE OR REPLACE FUNCTION queen.log_schedule_delete_v1(p_tenant UUID, p_queue TEXT, p_key TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    DELETE FROM queen.log_schedules AS s WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key = p_key;
    RETURN FOUND;
END
$$;

-- Returns one schedule, or NULLs. The payload is separate, because jsonb would rewrite it.
CREATE OR REPLACE FUNCTION queen.log_schedule_get_v1(
    p_tenant      UUID,
    p_queue       TEXT,
    p_key         TEXT,
    OUT r_view    JSONB,
    OUT r_payload TEXT,
    OUT r_key_id  TEXT
)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    SELECT queen.log_schedule_view_v1(s) || jsonb_strip_nulls(jsonb_build_object('headers', s.headers)), s.payload, s.key_id
    INTO r_view, r_payload, r_key_id
    FROM queen.log_schedules AS s
    WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key = p_key;
END
$$;

-- Returns a page of a queue's schedules whose key starts with the literal p_prefix, in key order.
CREATE OR REPLACE FUNCTION queen.log_schedules_list_v1(p_tenant UUID, p_queue TEXT, p_prefix TEXT, p_after TEXT, p_limit INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    -- The scan needs an upper bound. The fallback sorts above every key of up to 1024 bytes.
    v_end  TEXT := COALESCE(queen.kv_prefix_end_v1(p_prefix), repeat(chr(1114111), 257));
    v_rows JSONB;
    v_n    INT;
    v_last TEXT;
BEGIN
    SELECT COALESCE(jsonb_agg(p.row ORDER BY p.place) FILTER (WHERE p.place <= p_limit), '[]'), count(*),
           max(p.schedule_key) FILTER (WHERE p.place <= p_limit)
    INTO v_rows, v_n, v_last
    FROM (
        SELECT queen.log_schedule_view_v1(s) AS row, s.schedule_key, row_number() OVER (ORDER BY s.schedule_key) AS place
        FROM queen.log_schedules AS s
        WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key > p_after
          AND s.schedule_key >= p_prefix AND s.schedule_key < v_end AND starts_with(s.schedule_key, p_prefix)
        ORDER BY s.schedule_key
        LIMIT p_limit + 1
    ) AS p;
    RETURN jsonb_build_object('rows', v_rows, 'truncated', v_n > p_limit, 'nextAfter', CASE WHEN v_n > p_limit THEN v_last END);
END
$$;

-- Returns a page of the queues that have schedules, in byte order. It finds each name with one index
-- probe, so it reads only the schedules of the queues on the page.
CREATE OR REPLACE FUNCTION queen.log_schedule_queues_v1(p_tenant UUID, p_after TEXT, p_limit INT)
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
            SELECT s.queue INTO v_queue FROM queen.log_schedules AS s WHERE s.tenant_id = p_tenant AND s.queue > v_queue ORDER BY s.queue LIMIT 1;
            EXIT WHEN NOT FOUND OR v_queue ~ queen.listed_queues_v1();
        END LOOP;
        EXIT WHEN v_queue IS NULL;
        v_names := v_names || v_queue;
        -- The row after the page only makes page_v1 report a next one.
        v_rows := v_rows || (
            SELECT jsonb_build_object('queue', v_queue, 'count', count(*), 'paused', count(*) - count(s.next_at),
                       'stuck', count(*) FILTER (WHERE queen.log_timer_stuck_v1((s.last_error IS NOT NULL)::INT, s.next_at)),
                       'nextAt', queen.iso_ms_v1(min(s.next_at)))
            FROM queen.log_schedules AS s
            WHERE s.tenant_id = p_tenant AND s.queue = v_queue AND v_i < p_limit);
    END LOOP;
    RETURN queen.page_v1('queues', v_rows, v_names, p_limit);
END
$$;
