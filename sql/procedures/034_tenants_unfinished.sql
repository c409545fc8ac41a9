-- Completing the suspensions whose caller has crashed or stopped waiting.
--
-- Locks: those of tenants_await_writers_v1.

-- Waits up to p_wait_ms for the writers of all tenants in the state 'suspending'. It leaves out a tenant with an open
-- transaction of an application, which would delay the others.
CREATE OR REPLACE FUNCTION queen.tenants_complete_suspensions_v1(p_wait_ms INT)
RETURNS VOID
LANGUAGE sql
AS $$
    SELECT queen.tenants_await_writers_v1(ARRAY(
        SELECT s.tenant_id FROM queen.suspended_tenants AS s
        WHERE s.state = 'suspending' AND uuid_hash(s.tenant_id)::OID NOT IN (
            SELECT l.objid FROM pg_catalog.pg_locks AS l JOIN pg_catalog.pg_database AS d ON d.oid = l.database
            WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.classid = 737004 AND d.datname = current_database())), p_wait_ms)
$$;
