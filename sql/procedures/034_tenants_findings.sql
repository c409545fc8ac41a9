-- What the broker's findings need to know about suspensions.
--
-- Locks: none.

-- Returns why p_tenant is suspended, if it is, and the suspensions that an operator still has to finish: those of
-- a split, and the others that have not waited for their writers.
CREATE OR REPLACE FUNCTION queen.suspension_summary_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('cause', (SELECT s.cause FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant))
        || COALESCE(jsonb_object_agg(u.kind, jsonb_build_object('tenants', u.tenants, 'ageMs', u.age_ms)), '{}')
    FROM (
        SELECT CASE WHEN s.cause = 'split' THEN s.cause ELSE s.state END AS kind, count(*) AS tenants,
               (extract(EPOCH FROM now() - min(s.suspended_at)) * 1000)::BIGINT AS age_ms
        FROM queen.suspended_tenants AS s
        WHERE s.cause = 'split' OR s.state = 'suspending'
        GROUP BY 1
    ) AS u
$$;
