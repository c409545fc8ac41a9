-- How sweepers pass over the rows of suspended tenants (invariant suspended-tenants).
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Returns one row, which says whether a tenant that has rows is active. The planner inlines it. It costs one index
-- probe, or none if no such tenant is suspended. A join could read all suspended tenants for every poll.
CREATE OR REPLACE FUNCTION queen.scan_tenant_v1(p_tenant UUID)
RETURNS TABLE (active BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.state <> 'erased')
        OR (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant) IS NULL
$$;

-- Returns the time up to which a search for the next due row passes over suspended tenants. A later row counts
-- whoever owns it, which bounds the search. It causes no work, because the next poll comes before it is due.
CREATE OR REPLACE FUNCTION queen.scan_horizon_v1(p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT p_now + INTERVAL '1 second'
$$;

-- Returns those of some tenants that are suspended. The transaction may then write for the others.
CREATE OR REPLACE FUNCTION queen.suspended_among_v1(p_tenants UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.register_writer_v1();
    RETURN ARRAY(SELECT s.tenant_id FROM queen.suspended_tenants AS s WHERE s.tenant_id = ANY (p_tenants));
END
$$;
