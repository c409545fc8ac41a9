-- queen.grant_application. It follows 032_copies.sql, whose released form refers to a signature that is dropped here.
--
-- Locks: those that 003_application_grants.sql describes.

-- Lets a role, and the roles that inherit from it, call queen.send and queen.ack for one tenant. queues limits that to
-- the given names, and prefixes that end in *. allow_plaintext lets it send to queues that encrypt, although the payload
-- waits in the clear and stays in the WAL. A second call replaces all three.
CREATE OR REPLACE FUNCTION queen.grant_application(
    role TEXT, tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001', queues TEXT[] DEFAULT ARRAY['*'], allow_plaintext BOOLEAN DEFAULT FALSE)
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
    v_role REGROLE := queen.application_lock_v1(grant_application.role);
BEGIN
    IF tenant IS NULL OR tenant = '00000000-0000-0000-0000-000000000000' THEN
        RAISE EXCEPTION 'tenant is NULL or all zeros; give any other UUID, or omit it for the default tenant'
            USING ERRCODE = 'invalid_parameter_value';
    ELSIF tenant = queen.deleted_tenant_v1() THEN
        RAISE EXCEPTION 'tenant % is reserved for deleted queues; give any other UUID', tenant USING ERRCODE = 'invalid_parameter_value';
    -- NULL is what array_agg returns for no rows, so it must not mean all queues.
    ELSIF queues IS NULL OR cardinality(queues) > 256 OR array_ndims(queues) > 1 OR EXISTS (
        SELECT FROM unnest(queues) AS e (name)
        WHERE (e.name COLLATE "C" ~ E'^([^*\\x01-\\x1f\\x7f-\\x9f]{1,255}[*]?|[*])$') IS NOT TRUE
    ) THEN
        RAISE EXCEPTION 'queues must list at most 256 names of queues, or prefixes that end in their only *; omit it for all queues'
            USING ERRCODE = 'invalid_parameter_value';
    ELSIF grant_application.allow_plaintext IS NULL THEN
        RAISE EXCEPTION 'allow_plaintext is NULL; give true or false, or omit it for false' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    INSERT INTO queen.application_roles (role, tenant_id, role_name, origin, queues, allow_plaintext)
    VALUES (v_role, tenant, grant_application.role, queen.application_origin_v1(),
            CASE WHEN '*' <> ALL (grant_application.queues) THEN grant_application.queues END, grant_application.allow_plaintext)
    ON CONFLICT (role, origin) DO UPDATE SET tenant_id = EXCLUDED.tenant_id, queues = EXCLUDED.queues, allow_plaintext = EXCLUDED.allow_plaintext;
    PERFORM queen.application_allow_v1(v_role);
END
$$;
