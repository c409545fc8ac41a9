-- The trigger functions that hand rows to the sweepers: those of a resumed tenant, and those that are written before the start
-- of a scan (scans.sql).
--
-- Locks: rows of queen.log_timers, with SKIP LOCKED.

-- Moves the starts back to a tenant's first rows. It reads at most 1,000 rows of a table, and goes back to the
-- beginning if the tenant has that many.
CREATE OR REPLACE FUNCTION queen.scan_rewind_tenant_v1(p_tenant UUID)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    c_rows CONSTANT INT := 1000;
BEGIN
    INSERT INTO queen.scan_rewinds (table_name, start)
    SELECT r.table_name, CASE WHEN count(*) < c_rows THEN min(r.start) ELSE 0 END
    FROM (
        (SELECT 'log_timers', queen.scan_position_v1(x.visible_at) FROM queen.log_timers AS x WHERE x.tenant_id = p_tenant LIMIT c_rows)
        UNION ALL
        (SELECT 'log_schedules', queen.scan_position_v1(COALESCE(x.visible_at, 'infinity'))
         FROM queen.log_schedules AS x WHERE x.tenant_id = p_tenant LIMIT c_rows)
        UNION ALL
        (SELECT 'log_staged_delayed', queen.scan_position_v1(x.deliver_at) FROM queen.log_staged_delayed AS x WHERE x.tenant_id = p_tenant LIMIT c_rows)
        UNION ALL
        (SELECT 'log_staged', s.id
         FROM generate_series(0, 63) AS g (shard)
         CROSS JOIN LATERAL (
             SELECT x.id FROM queen.log_staged AS x WHERE x.shard = g.shard AND x.tenant_id = p_tenant
             ORDER BY hashtextextended(x.queue, 0) LIMIT c_rows) AS s
         LIMIT c_rows)
    ) AS r (table_name, start)
    GROUP BY r.table_name;
END
$$;

-- Moves a start back to a row that is overdue when it is written, such as a timer with a negative delay.
CREATE OR REPLACE FUNCTION queen.overdue_row_written_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
    -- An older snapshot may not show the starts. A step that is not committed yet can add a second lifetime to them.
    IF current_setting('transaction_isolation') = 'read committed' AND NOT EXISTS (
        SELECT FROM queen.scan_starts AS s WHERE s.table_name = 'log_staged' AND s.advanced_at >= clock_timestamp() - 2 * queen.scan_lifetime_v1()) THEN
        RETURN NULL;
    ELSIF TG_TABLE_NAME = 'log_timers' THEN
        INSERT INTO queen.scan_rewinds (table_name, shard, start) VALUES (TG_TABLE_NAME, NEW.shard, queen.scan_position_v1(NEW.visible_at));
    ELSIF TG_TABLE_NAME = 'log_schedules' THEN
        INSERT INTO queen.scan_rewinds (table_name, start) VALUES (TG_TABLE_NAME, queen.scan_position_v1(NEW.visible_at));
    ELSE
        INSERT INTO queen.scan_rewinds (table_name, start) VALUES (TG_TABLE_NAME, queen.scan_position_v1(NEW.deliver_at));
    END IF;
    RETURN NULL;
END
$$;

-- Ends the claims that a suspension has interrupted. Their sweeper has given them up or works in another cell, so
-- their partitions would wait for the lease to expire. claimed_until stays set for log_timers_overtake_v1.
CREATE OR REPLACE FUNCTION queen.tenant_resumed_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    UPDATE queen.log_timers AS t
    SET claim_token = NULL, claimed_until = t.deliver_at
    WHERE t.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.log_timers AS x
        WHERE x.tenant_id = OLD.tenant_id AND CASE WHEN x.attempts = 0 THEN x.claimed_until IS NOT NULL ELSE x.claim_token IS NOT NULL END
        FOR UPDATE SKIP LOCKED));
    IF OLD.state = 'suspending' THEN
        -- More of its rows can commit, and a start can pass them, before this transaction commits.
        INSERT INTO queen.scan_rewinds (table_name, start)
        VALUES ('log_timers', 0), ('log_schedules', 0), ('log_staged_delayed', 0), ('log_staged', 0);
    ELSE
        PERFORM queen.scan_rewind_tenant_v1(OLD.tenant_id);
    END IF;
    RETURN NULL;
END
$$;
