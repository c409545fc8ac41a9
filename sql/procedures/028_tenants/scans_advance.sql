-- Advancing the starts of the sweepers' scans past the rows of suspended tenants (scans.sql).
--
-- A start must not pass a row that is not committed yet. A step therefore notes a position and the transactions that are
-- writing to the table, and goes up to that position only after they have ended. A later transaction gets higher ids, and
-- adds a rewind if it writes a due time that is over a second old (scans_rewind.sql).
--
-- Locks: the advisory lock (737005, 0), which is only tried. Only its holder changes scan_starts or deletes rewinds.

-- Returns the position of a shard's first row of an active tenant from p_from on, but at most p_to.
CREATE OR REPLACE FUNCTION queen.scan_first_active_v1(p_table TEXT, p_shard INT, p_from BIGINT, p_to BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_from  TIMESTAMPTZ := queen.scan_time_v1(p_from);
    v_to    TIMESTAMPTZ := queen.scan_time_v1(p_to);
    v_first BIGINT;
BEGIN
    CASE p_table
    WHEN 'log_timers' THEN
        SELECT queen.scan_position_v1(x.visible_at) INTO v_first FROM queen.log_timers AS x, queen.scan_tenant_v1(x.tenant_id) AS n
        WHERE x.shard = p_shard AND x.visible_at >= v_from AND x.visible_at < v_to AND n.active ORDER BY x.visible_at LIMIT 1;
    WHEN 'log_schedules' THEN
        SELECT queen.scan_position_v1(x.visible_at) INTO v_first FROM queen.log_schedules AS x, queen.scan_tenant_v1(x.tenant_id) AS n
        WHERE x.visible_at >= v_from AND x.visible_at < v_to AND n.active ORDER BY x.visible_at LIMIT 1;
    WHEN 'log_staged_delayed' THEN
        SELECT queen.scan_position_v1(x.deliver_at) INTO v_first FROM queen.log_staged_delayed AS x, queen.scan_tenant_v1(x.tenant_id) AS n
        WHERE x.deliver_at >= v_from AND x.deliver_at < v_to AND n.active ORDER BY x.deliver_at LIMIT 1;
    WHEN 'log_staged' THEN
        SELECT x.id INTO v_first FROM queen.log_staged AS x, queen.scan_tenant_v1(x.tenant_id) AS n
        WHERE x.shard = p_shard AND x.id >= p_from AND x.id < p_to AND n.active ORDER BY x.id LIMIT 1;
    END CASE;
    RETURN COALESCE(v_first, p_to);
END
$$;

-- Raises the position up to which the starts may go, if the transactions that it waited for have ended.
CREATE OR REPLACE FUNCTION queen.scan_settle_v1(s queen.scan_starts)
RETURNS queen.scan_starts
LANGUAGE plpgsql
AS $$
DECLARE
    v_next    BIGINT := queen.scan_position_v1(clock_timestamp() - INTERVAL '1 second');
    v_writers TEXT[];
BEGIN
    IF s.table_name = 'log_staged' THEN
        SELECT COALESCE(max(l.id), 0) + 1 INTO v_next
        FROM generate_series(0, 63) AS g (shard)
        CROSS JOIN LATERAL (SELECT x.id FROM queen.log_staged AS x WHERE x.shard = g.shard ORDER BY x.id DESC LIMIT 1) AS l;
    END IF;
    -- A transaction can get another name when it is prepared, so any prepared one is waited for.
    v_writers := ARRAY(
        SELECT CASE WHEN l.pid IS NULL THEN 'prepared' ELSE l.virtualtransaction END
        FROM pg_catalog.pg_locks AS l
        WHERE l.relation = ('queen.' || s.table_name)::REGCLASS AND l.mode = 'RowExclusiveLock'
          AND l.database = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()));
    IF NOT v_writers && array_append(s.writers, 'prepared') THEN
        s.settled := CASE WHEN v_writers = '{}' THEN v_next ELSE s.next_settled END;
        s.next_settled := v_next;
        s.writers := v_writers;
    END IF;
    RETURN s;
END
$$;

-- Advances the starts of one table. After two seconds it leaves the remaining shards to the next step.
CREATE OR REPLACE FUNCTION queen.scan_advance_table_v1(p_table TEXT, p_shards INT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_now   TIMESTAMPTZ := clock_timestamp();
    s       queen.scan_starts;
    r       RECORD;
    v_again BOOLEAN;
BEGIN
    SELECT x.* INTO s FROM queen.scan_starts AS x WHERE x.table_name = p_table;
    IF FOUND AND queen.scan_valid_v1(s, v_now) THEN
        s := queen.scan_settle_v1(s);
    ELSE
        -- The first step passes no row, because writers add rewinds only after it has committed.
        s := ROW (p_table, array_fill(0::BIGINT, ARRAY[p_shards]), 0, 0, '{}', v_now, pg_postmaster_start_time());
    END IF;
    FOR r IN
        WITH taken AS (DELETE FROM queen.scan_rewinds AS w WHERE w.table_name = p_table RETURNING w.shard, w.start)
        SELECT t.shard, min(t.start) AS start FROM taken AS t GROUP BY t.shard
    LOOP
        s.starts := queen.scan_rewound_v1(s.starts, r.shard, r.start);
    END LOOP;
    FOR i IN 1..p_shards LOOP
        EXIT WHEN clock_timestamp() > v_now + INTERVAL '2 seconds';
        -- A clock that was behind only between two steps goes unnoticed. Each shard is therefore read from its
        -- beginning once an hour, in a minute of its own.
        v_again := date_bin('1 hour', v_now, to_timestamp(60 * i)) > s.advanced_at;
        s.starts[i] := queen.scan_first_active_v1(p_table, i - 1, CASE WHEN v_again THEN 0 ELSE s.starts[i] END, s.settled);
    END LOOP;
    s.advanced_at := v_now;
    INSERT INTO queen.scan_starts VALUES (s.*)
    ON CONFLICT (table_name) DO UPDATE
    SET starts = s.starts, settled = s.settled, next_settled = s.next_settled, writers = s.writers, advanced_at = s.advanced_at,
        server_started_at = s.server_started_at;
END
$$;

-- Advances all starts, at most twice a second, or deletes them if no tenant with rows is suspended. The commit is
-- asynchronous, because a step that is lost in a crash is repeated.
CREATE OR REPLACE FUNCTION queen.scan_advance_v1()
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_needed BOOLEAN := EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.state <> 'erased');
    v_last   TIMESTAMPTZ := (SELECT s.advanced_at FROM queen.scan_starts AS s WHERE s.table_name = 'log_staged');
BEGIN
    IF v_last IS NULL AND NOT v_needed OR clock_timestamp() - v_last BETWEEN '0' AND '500 milliseconds' THEN
        RETURN;
    ELSIF NOT pg_try_advisory_xact_lock(737005, 0) THEN
        RETURN;
    END IF;
    PERFORM set_config('synchronous_commit', 'off', TRUE);
    IF v_needed THEN
        PERFORM queen.scan_advance_table_v1(t.name, t.shards)
        FROM (VALUES ('log_timers', 64), ('log_schedules', 1), ('log_staged_delayed', 1), ('log_staged', 64)) AS t (name, shards);
    ELSE
        DELETE FROM queen.scan_starts;
        DELETE FROM queen.scan_rewinds;
    END IF;
END
$$;
