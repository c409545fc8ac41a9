-- The triggers that hand rows to the sweepers: those of a resumed tenant, and those that are written before the start
-- of a scan (001_tenant_suspension_scans.sql).
--
-- Locks: rows of queen.log_timers, with SKIP LOCKED. An upgrade blocks the writers of timers while it builds the index.
-- Re-applying is safe: only missing objects are added, and functions use CREATE OR REPLACE.

-- The timers that are claimed, parked, or were released without a failure. The CASE keeps the planner from choosing this
-- index for a fire.
CREATE INDEX IF NOT EXISTS idx_log_timers_claimed ON queen.log_timers (tenant_id)
    WHERE CASE WHEN attempts = 0 THEN claimed_until IS NOT NULL ELSE claim_token IS NOT NULL END;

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

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = 'queen.suspended_tenants'::regclass AND tgname = 'trg_tenant_resumed') THEN
        CREATE TRIGGER trg_tenant_resumed AFTER DELETE ON queen.suspended_tenants
            FOR EACH ROW EXECUTE FUNCTION queen.tenant_resumed_v1();
    END IF;
END
$$;

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = 'queen.log_timers'::regclass AND tgname = 'trg_overdue_row') THEN
        CREATE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_timers
            FOR EACH ROW WHEN (NEW.visible_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();
    END IF;
END
$$;

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = 'queen.log_schedules'::regclass AND tgname = 'trg_overdue_row') THEN
        CREATE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_schedules
            FOR EACH ROW WHEN (NEW.visible_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();
    END IF;
END
$$;

DO $$
BEGIN
    IF NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = 'queen.log_staged_delayed'::regclass AND tgname = 'trg_overdue_row') THEN
        CREATE TRIGGER trg_overdue_row AFTER INSERT OR UPDATE ON queen.log_staged_delayed
            FOR EACH ROW WHEN (NEW.deliver_at < clock_timestamp() - INTERVAL '1 second') EXECUTE FUNCTION queen.overdue_row_written_v1();
    END IF;
END
$$;
