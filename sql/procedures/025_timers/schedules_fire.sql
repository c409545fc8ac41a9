-- Firing schedules. In one transaction a sweeper locks due schedules, computes their next instants,
-- stages one message for each and advances them. An instant therefore becomes exactly one message.
--
-- Only the database clock is used. The p_now of log_schedules_lock_due_v1 exists for tests.
--
-- Locks: rows of queen.log_schedules, with SKIP LOCKED and in any order. Staging takes no lock.

-- Reports whether an operator has switched firing off (timersFire).
CREATE OR REPLACE FUNCTION queen.log_schedules_off_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.system_state AS t WHERE t.key = 'timers_fire_enabled' AND t.value -> 'enabled' = 'false');
END
$$;

-- Reports whether this session may take a due schedule. If it lacks the key, it leaves the schedule
-- to the other sweepers for two seconds, and then takes it only to record the error.
CREATE OR REPLACE FUNCTION queen.log_schedule_takeable_v1(p_key_id TEXT, p_visible_at TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT queen.has_key_v1(p_key_id) OR p_visible_at <= p_now - INTERVAL '2 seconds'
$$;

-- Returns when this session next has a schedule to take. That is NULL if there is none, or if one is
-- due and firing is switched off.
CREATE OR REPLACE FUNCTION queen.log_schedules_next_v1()
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_next TIMESTAMPTZ;
BEGIN
    SELECT s.visible_at INTO v_next
    FROM queen.log_schedules AS s CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
    WHERE s.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_schedules'))[1])
      AND (s.visible_at > now() OR queen.log_schedule_takeable_v1(s.key_id, s.visible_at, now()))
      AND (s.visible_at > queen.scan_horizon_v1(now()) OR n.active)
    ORDER BY s.visible_at
    LIMIT 1;
    RETURN CASE WHEN v_next <= now() AND queen.log_schedules_off_v1() THEN NULL ELSE v_next END;
END
$$;

-- Locks up to p_max_rows due schedules, the earliest first. r_missing_key is the id of the key that a
-- payload needs and this session lacks. The size of a payload is read without detoasting it.
--
-- It does not return a schedule while another transaction holds an earlier one of the same partition, whose
-- message must be staged first.
CREATE OR REPLACE FUNCTION queen.log_schedules_lock_due_v1(p_max_rows INT, p_now TIMESTAMPTZ DEFAULT NULL)
RETURNS TABLE (
    r_now         TIMESTAMPTZ,
    r_tenant      UUID,
    r_queue       TEXT,
    r_key         TEXT,
    r_cron        TEXT,
    r_timezone    TEXT,
    r_every_ms    BIGINT,
    r_due_at      TIMESTAMPTZ,
    r_bytes       INT,
    r_missing_key TEXT
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now  TIMESTAMPTZ := COALESCE(p_now, now());
    v_rows TID[];
    v_last TIMESTAMPTZ;
BEGIN
    IF queen.log_schedules_off_v1() THEN
        RETURN;
    END IF;
    PERFORM queen.register_writer_v1(); -- a suspension waits until these schedules are settled
    SELECT array_agg(l.ctid), max(l.visible_at) INTO v_rows, v_last
    FROM (
        SELECT s.ctid, s.visible_at
        FROM queen.log_schedules AS s CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
        WHERE s.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_schedules'))[1]) AND s.visible_at <= v_now
          AND n.active AND queen.log_schedule_takeable_v1(s.key_id, s.visible_at, v_now)
        ORDER BY s.visible_at
        LIMIT p_max_rows
        FOR UPDATE OF s SKIP LOCKED
    ) AS l;
    RETURN QUERY
    SELECT v_now, s.tenant_id, s.queue, s.schedule_key, COALESCE(s.cron, ''), COALESCE(s.timezone, ''), COALESCE(s.every_ms, 0),
           s.next_at, octet_length(s.payload),
           CASE WHEN NOT queen.has_key_v1(s.key_id) THEN s.key_id
                WHEN s.key_id IS NULL AND queen.current_key_id_v1() IS NULL AND queen.queue_encrypts_v1(s.tenant_id, s.queue) THEN 'of its queue'
                ELSE '' END
    FROM (
        -- At equal times the locked row sorts first, so only an earlier row of another transaction delays it.
        SELECT a.place, bool_and(a.ours) OVER (PARTITION BY a.tenant_id, a.queue, a."partition" ORDER BY a.visible_at, a.ours DESC) AS next
        FROM (
            SELECT x.ctid AS place, TRUE AS ours, x.tenant_id, x.queue, x."partition", x.visible_at
            FROM queen.log_schedules AS x WHERE x.ctid = ANY (v_rows)
            UNION ALL
            SELECT x.ctid, FALSE, x.tenant_id, x.queue, x."partition", x.visible_at
            FROM queen.log_schedules AS x
            WHERE x.visible_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_schedules'))[1]) AND x.visible_at < v_last
              AND x.ctid NOT IN (SELECT unnest(v_rows))
        ) AS a
    ) AS o
    CROSS JOIN LATERAL (SELECT x.* FROM queen.log_schedules AS x WHERE x.ctid = o.place OFFSET 0) AS s
    WHERE o.next
    ORDER BY s.visible_at, s.tenant_id, s.queue, s.schedule_key;
END
$$;

-- Returns those of some locked schedules that were set before their queue began to encrypt. The caller stores their
-- payloads as envelopes before it fires them (invariant encryption-in-sql).
CREATE OR REPLACE FUNCTION queen.log_schedules_in_the_clear_v1(p_tenants UUID[], p_queues TEXT[], p_keys TEXT[])
RETURNS TABLE (r_place INT, r_payload TEXT)
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    SELECT u.place::INT - 1, s.payload
    FROM unnest(p_tenants, p_queues, p_keys) WITH ORDINALITY AS u (tenant_id, queue, schedule_key, place)
    CROSS JOIN LATERAL (
        SELECT x.payload FROM queen.log_schedules AS x
        WHERE x.tenant_id = u.tenant_id AND x.queue = u.queue AND x.schedule_key = u.schedule_key AND x.key_id IS NULL
        OFFSET 0) AS s
    WHERE queen.queue_encrypts_v1(u.tenant_id, u.queue)
$$;

CREATE OR REPLACE FUNCTION queen.log_schedule_seal_v1(p_tenant UUID, p_queue TEXT, p_key TEXT, p_envelope TEXT)
RETURNS VOID
LANGUAGE sql
SET enable_seqscan = off
AS $$
    UPDATE queen.log_schedules AS s SET payload = p_envelope, key_id = queen.current_key_id_v1()
    WHERE s.tenant_id = p_tenant AND s.queue = p_queue AND s.schedule_key = p_key
$$;

-- Settles schedules that this transaction has locked. One without an error gets a staged message, in
-- the order of the arrays, and p_times is its next instant. One with an error keeps its instant, and
-- p_times is when it is tried again.
CREATE OR REPLACE FUNCTION queen.log_schedules_fire_v1(
    p_tenants     UUID[],
    p_queues      TEXT[],
    p_keys        TEXT[],
    p_times       TIMESTAMPTZ[],
    p_errors      TEXT[],
    p_message_ids UUID[],
    p_txns        TEXT[]
)
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
BEGIN
    WITH settled AS (
        UPDATE queen.log_schedules AS s
        SET last_at = CASE WHEN u.error = '' THEN s.next_at ELSE s.last_at END,
            next_at = CASE WHEN u.error = '' THEN u.at ELSE s.next_at END,
            retry_at = CASE WHEN u.error <> '' THEN u.at END,
            last_error = NULLIF(u.error, ''), planned_at = now()
        FROM unnest(p_tenants, p_queues, p_keys, p_times, p_errors, p_message_ids, p_txns) WITH ORDINALITY
            AS u (tenant_id, queue, schedule_key, at, error, message_id, txn, place)
        -- With a plain join, a plan made for a nearly empty table would read all schedules.
        CROSS JOIN LATERAL (
            SELECT x.ctid AS row_id FROM queen.log_schedules AS x
            WHERE x.tenant_id = u.tenant_id AND x.queue = u.queue AND x.schedule_key = u.schedule_key
            OFFSET 0
        ) AS l
        WHERE s.ctid = l.row_id
        RETURNING s.tenant_id, s.queue, s."partition", s.payload, s.headers, s.producer_sub, s.key_id, u.error, u.message_id, u.txn, u.place
    )
    INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", txn, payload, headers, producer_sub, key_id)
    SELECT queen.log_staged_shard_v1(f.queue, f."partition"), f.tenant_id, f.message_id, f.queue, f."partition", f.txn, f.payload,
           f.headers, f.producer_sub, f.key_id
    FROM settled AS f
    WHERE f.error = ''
    ORDER BY f.place;
END
$$;
