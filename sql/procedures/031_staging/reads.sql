-- What a sweeper reads before it moves staged messages (move.sql).
--
-- Locks: only those of a SELECT.

-- Returns the staged rows of a shard that belong to active tenants. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_staged_scan_v1(p_shard INT)
RETURNS TABLE (id BIGINT, tenant_id UUID, queue TEXT, created_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT s.id, s.tenant_id, s.queue, s.created_at
    FROM queen.log_staged AS s CROSS JOIN LATERAL queen.scan_tenant_v1(s.tenant_id) AS n
    WHERE s.shard = p_shard AND s.id >= COALESCE((SELECT queen.scan_starts_v1('log_staged'))[p_shard + 1], 0) AND n.active
$$;

-- Returns the delayed rows that a sweeper must look at, and whether their tenants are active. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_delayed_scan_v1()
RETURNS TABLE (deliver_at TIMESTAMPTZ, tenant_id UUID, queue TEXT, active BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT d.deliver_at, d.tenant_id, d.queue, n.active
    FROM queen.log_staged_delayed AS d CROSS JOIN LATERAL queen.scan_tenant_v1(d.tenant_id) AS n
    WHERE d.deliver_at >= queen.scan_time_v1((SELECT queen.scan_starts_v1('log_staged_delayed'))[1])
$$;

-- Returns the shards that have rows, and the milliseconds until the next delayed row and the next
-- schedule are due. Those are negative if overdue, and NULL if there is none. It costs one index probe
-- per shard up to the last that has rows, and so only one while nothing is staged. The scan runs backwards, because
-- deleted rows gather at the front.
--
-- It also advances the starts of all scans.
CREATE OR REPLACE FUNCTION queen.log_staged_probe_v1(OUT r_shards SMALLINT[], OUT r_delayed_ms BIGINT, OUT r_schedule_ms BIGINT)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    -- Later times count as this one, because an infinite time has no distance.
    v_far  TIMESTAMPTZ := now() + INTERVAL '1 day';
    v_next TIMESTAMPTZ;
BEGIN
    PERFORM queen.scan_advance_v1();
    r_shards := ARRAY(
        SELECT g.shard
        FROM generate_series(0, (SELECT s.shard FROM queen.log_staged AS s ORDER BY s.shard DESC, s.id DESC LIMIT 1)) AS g (shard)
        CROSS JOIN LATERAL (SELECT FROM queen.log_staged_scan_v1(g.shard) AS s ORDER BY s.id DESC LIMIT 1) AS s
        ORDER BY g.shard);
    v_next := (
        SELECT d.deliver_at FROM queen.log_delayed_scan_v1() AS d
        WHERE d.deliver_at < v_far AND (d.deliver_at > queen.scan_horizon_v1(now()) OR d.active) ORDER BY d.deliver_at LIMIT 1);
    -- A promotion also discards the rows of deleted queues, and that is due at once.
    IF EXISTS (SELECT FROM queen.log_staged_deletions) THEN
        v_next := least(v_next, now());
    END IF;
    r_delayed_ms := ceil(extract(EPOCH FROM v_next - now()) * 1000);
    r_schedule_ms := ceil(extract(EPOCH FROM queen.log_schedules_next_v1() - now()) * 1000);
END
$$;

-- Returns the first rows of partitions in the given shards, shard after shard and in order within each. It
-- stops after p_max_rows, or once their sizes reach p_max_bytes, and then shares these limits among tenants
-- and queues (choice.sql). Every call starts at the front, because a transaction that
-- commits late has low ids.
--
-- The rows of the partitions in the p_skip arrays are left out. A NULL partition stands for a whole queue.
CREATE OR REPLACE FUNCTION queen.log_staged_read_v2(
    p_shards          SMALLINT[],
    p_max_rows        INT,
    p_max_bytes       INT,
    p_skip_tenants    UUID[],
    p_skip_queues     TEXT[],
    p_skip_partitions TEXT[]
)
RETURNS TABLE (
    r_shard SMALLINT, r_id BIGINT, r_place TID, r_tenant UUID, r_queue TEXT, r_partition TEXT, r_message_id UUID, r_txn TEXT,
    r_payload TEXT, r_headers TEXT, r_producer_sub TEXT, r_key_id TEXT, r_created TIMESTAMPTZ, r_size INT, r_report_duplicate BOOLEAN
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET work_mem = '16MB'
AS $$
DECLARE
    v_places TID[];
BEGIN
    SELECT p_skip_tenants || array_agg(k.tenant_id), p_skip_queues || array_agg(k.queue), p_skip_partitions || array_agg(NULL::TEXT)
    INTO p_skip_tenants, p_skip_queues, p_skip_partitions
    FROM queen.log_staged_deletions AS k;
    v_places := queen.log_staged_choose_v1(p_shards, p_max_rows, p_max_bytes, p_skip_tenants, p_skip_queues, p_skip_partitions);
    IF v_places IS NULL THEN
        RETURN QUERY
        SELECT w.shard, w.id, w.place, w.tenant_id, w.queue, w."partition", w.message_id, w.txn,
               w.payload, w.headers, w.producer_sub, w.key_id, w.created_at, w.size, w.report_duplicate
        FROM (
            SELECT r.*, sum(r.size) OVER (ROWS UNBOUNDED PRECEDING) - r.size AS before
            FROM queen.log_staged_oldest_v2(p_shards, p_max_rows, p_skip_tenants, p_skip_queues, p_skip_partitions) AS r) AS w
        WHERE w.before < p_max_bytes;
        RETURN;
    END IF;
    RETURN QUERY
    SELECT s.shard, s.id, s.ctid, s.tenant_id, s.queue, s."partition", s.message_id, s.txn,
           s.payload, s.headers::TEXT, s.producer_sub, s.key_id, s.created_at, queen.log_staged_size_v1(s.payload, s.headers, s.txn), s.report_duplicate
    FROM queen.log_staged AS s
    WHERE s.ctid = ANY (v_places)
    ORDER BY array_position(p_shards, s.shard), s.id;
END
$$;

-- Returns what a move must know about each queue, in input order: its dedup window, whether this
-- session must encrypt its messages, and whether it has the key that this takes (invariant
-- encryption-in-sql). The window is NULL for a queue that does not exist yet, unless the defaults set it.
CREATE OR REPLACE FUNCTION queen.log_staged_queues_v1(p_tenants UUID[], p_queues TEXT[])
RETURNS TABLE (r_window INT, r_encrypts BOOLEAN, r_writable BOOLEAN)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT q.dedup_window_seconds, q.encryption_enabled IS TRUE AND queen.current_key_id_v1() IS NOT NULL,
           q.encryption_enabled IS NOT TRUE OR queen.current_key_id_v1() IS NOT NULL
    FROM unnest(p_tenants, p_queues) WITH ORDINALITY AS u (tenant, queue, ord)
    CROSS JOIN LATERAL queen.queue_or_defaults_v1(u.tenant, u.queue) AS q
    ORDER BY u.ord;
END
$$;
