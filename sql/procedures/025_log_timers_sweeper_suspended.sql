-- What happens to the work of sweepers when a tenant is resumed.
--
-- Locks: rows of queen.log_timers, with SKIP LOCKED. An upgrade blocks the writers of timers while it builds the index.
-- Re-applying is safe: only missing objects are added, and functions use CREATE OR REPLACE.

-- The timers that are claimed, or were released without a failure. The CASE keeps the planner from choosing this
-- index for a fire.
CREATE INDEX IF NOT EXISTS idx_log_timers_claimed ON queen.log_timers (tenant_id)
    WHERE CASE WHEN attempts = 0 THEN claimed_until IS NOT NULL ELSE claim_token IS NOT NULL END;

-- Ends the claims that a suspension has interrupted. Their sweeper has given them up or works in another cell, so
-- they would wait for the lease to expire, and later timers would overtake them.
CREATE OR REPLACE FUNCTION queen.tenant_resumed_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    UPDATE queen.log_timers AS t
    SET claim_token = NULL, claimed_until = NULL
    WHERE t.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.log_timers AS x
        WHERE x.tenant_id = OLD.tenant_id AND CASE WHEN x.attempts = 0 THEN x.claimed_until IS NOT NULL ELSE x.claim_token IS NOT NULL END
        FOR UPDATE SKIP LOCKED));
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
