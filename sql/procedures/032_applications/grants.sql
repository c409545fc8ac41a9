-- The grants of applications' roles, which may call queen.send and queen.ack and nothing else.
--
-- Locks: a grant or a revocation takes SHARE ROW EXCLUSIVE on application_roles, which blocks only
-- other grants and revocations.

-- Reports whether the queues of a grant include one. NULL stands for all.
CREATE OR REPLACE FUNCTION queen.application_covers_v1(p_queues TEXT[], p_queue TEXT)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT p_queues IS NULL OR EXISTS (
        SELECT FROM unnest(p_queues) AS e (name)
        WHERE e.name = p_queue COLLATE "C" OR right(e.name, 1) = '*' AND starts_with(p_queue COLLATE "C", left(e.name, -1)))
$$;

-- Returns the tenant of the session's role. If that role has none, it returns that of p_caller, which differs
-- inside an application's SECURITY DEFINER function. It raises if neither has one, or if the grant is limited to
-- other queues than p_queue, or than that of p_partition.
--
-- Only functions that run with their owner's rights call it, so current_user is the owner. A role's own grant
-- comes first, then ownership, then the grants that it inherits.
CREATE OR REPLACE FUNCTION queen.application_tenant_v2(p_caller TEXT, p_queue TEXT, p_partition UUID)
RETURNS UUID
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_name    TEXT;
    v_role    OID;
    v_tenant  UUID;
    v_tenants UUID[];
    v_queues  TEXT[]; -- NULL for all
BEGIN
    FOREACH v_name IN ARRAY array_remove(ARRAY[COALESCE(NULLIF(current_setting('role'), 'none'), session_user), p_caller], NULL) LOOP
        v_role := to_regrole(quote_ident(v_name));
        -- The index finds the grant unless the role was renamed or the database copied.
        SELECT a.tenant_id, a.queues INTO v_tenant, v_queues FROM queen.application_roles AS a WHERE a.role = v_role AND a.role_name = v_name;
        IF NOT FOUND THEN
            SELECT g.r_tenant, a.queues INTO v_tenant, v_queues
            FROM queen.application_grants_v1() AS g JOIN queen.application_roles AS a ON a.role = g.r_stored AND a.origin = g.r_origin
            WHERE g.r_role = v_role ORDER BY g.r_stored <> v_role;
        END IF;
        IF v_tenant <> queen.deleted_tenant_v1() AND v_queues IS NULL THEN
            RETURN v_tenant;
        ELSIF FOUND THEN
            v_tenants := ARRAY[v_tenant];
        ELSIF pg_has_role(v_role, current_user, 'USAGE') THEN
            RETURN '00000000-0000-0000-0000-000000000001';
        ELSE
            SELECT array_agg(DISTINCT g.r_tenant), CASE WHEN bool_and(a.queues IS NOT NULL) THEN array_remove(array_agg(e.name), NULL) END
            INTO v_tenants, v_queues
            FROM queen.application_grants_v1() AS g
            JOIN queen.application_roles AS a ON a.role = g.r_stored AND a.origin = g.r_origin
            LEFT JOIN unnest(a.queues) AS e (name) ON TRUE
            WHERE pg_has_role(v_role, g.r_role, 'USAGE');
        END IF;
        EXIT WHEN v_tenants IS NOT NULL;
    END LOOP;
    IF v_tenants = ARRAY[queen.deleted_tenant_v1()] THEN
        RAISE EXCEPTION 'the tenant of role "%" was erased', v_name USING ERRCODE = 'insufficient_privilege',
            HINT = 'The owner of the schema can grant it a tenant with queen.grant_application.';
    ELSIF v_tenants IS NULL THEN
        RAISE EXCEPTION 'role "%" may not call queen.send or queen.ack', v_name USING ERRCODE = 'insufficient_privilege',
            HINT = format('The owner of the schema allows it with SELECT queen.grant_application(%L).', v_name);
    ELSIF cardinality(v_tenants) > 1 THEN
        RAISE EXCEPTION 'role "%" inherits grants for different tenants', v_name USING ERRCODE = 'insufficient_privilege',
            HINT = 'Choose one of its roles with SET ROLE, or give it a grant of its own.';
    ELSIF v_queues IS NOT NULL THEN
        -- An unknown partition passes, and its ack fails as it does for every role.
        p_queue := COALESCE(p_queue, (
            SELECT (SELECT q.name FROM queen.queues AS q WHERE q.id = p.queue_id AND q.tenant_id = v_tenants[1])
            FROM queen.log_partitions AS p WHERE p.id = queen.log_pid_v1(p_partition)));
        IF p_queue IS NOT NULL AND NOT queen.application_covers_v1(v_queues, p_queue) THEN
            RAISE EXCEPTION 'role "%" is limited to some queues, and % is not among them', v_name,
                COALESCE('that of partition ' || p_partition, quote_literal(p_queue)) USING ERRCODE = 'insufficient_privilege',
                HINT = format('It may use %s. The owner of the schema changes that with queen.grant_application.', v_queues);
        END IF;
    END IF;
    RETURN v_tenants[1];
END
$$;

-- Raises unless the grant that application_tenant_v2 chooses has allow_plaintext. Of several inherited grants, one for the queue is
-- enough. An owner or a superuser needs a grant of its own for this, because its privileges do not say that it accepts the clear text.
CREATE OR REPLACE FUNCTION queen.application_require_plaintext_v1(p_caller TEXT, p_queue TEXT)
RETURNS VOID
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_name    TEXT;
    v_role    OID;
    v_allowed BOOLEAN;
BEGIN
    FOREACH v_name IN ARRAY ARRAY[COALESCE(NULLIF(current_setting('role'), 'none'), session_user), p_caller] LOOP
        v_role := to_regrole(quote_ident(v_name));
        SELECT COALESCE(bool_or(a.allow_plaintext) FILTER (WHERE g.r_role = v_role), CASE WHEN pg_has_role(v_role, current_user, 'USAGE') THEN FALSE END,
                        bool_or(a.allow_plaintext AND queen.application_covers_v1(a.queues, p_queue)))
        INTO v_allowed
        FROM queen.application_grants_v1() AS g JOIN queen.application_roles AS a ON a.role = g.r_stored AND a.origin = g.r_origin
        WHERE pg_has_role(v_role, g.r_role, 'USAGE');
        EXIT WHEN v_allowed IS NOT NULL;
    END LOOP;
    IF v_allowed IS NOT TRUE THEN
        RAISE EXCEPTION 'queue % encrypts its payloads, but queen.send would store this one in the clear, and role "%" has no grant that allows that',
            quote_literal(p_queue), v_name USING ERRCODE = 'insufficient_privilege',
            HINT = 'Push it through a broker, or let the owner of the schema repeat queen.grant_application for the role, with its tenant and queues, and add allow_plaintext => true.';
    END IF;
END
$$;

-- Begins a grant or a revocation: checks the caller, waits for other such changes, and returns the role.
CREATE OR REPLACE FUNCTION queen.application_lock_v1(p_role TEXT)
RETURNS REGROLE
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_owner REGROLE := (SELECT p.proowner FROM pg_proc AS p WHERE p.oid = 'queen.send(text, jsonb, text, text, jsonb, timestamptz, boolean)'::regprocedure);
    v_role  REGROLE := (SELECT r.oid FROM pg_roles AS r WHERE r.rolname::TEXT = p_role COLLATE "C");
BEGIN
    -- GRANT and REVOKE would only warn.
    IF NOT pg_has_role(v_owner, 'USAGE') THEN
        RAISE EXCEPTION 'only the owner of the schema (%) or a superuser may change the grants of applications', v_owner
            USING ERRCODE = 'insufficient_privilege';
    ELSIF p_role IS NULL THEN
        RAISE EXCEPTION 'role is NULL; the name of a database role is needed' USING ERRCODE = 'null_value_not_allowed';
    ELSIF v_role IS NULL THEN
        RAISE EXCEPTION 'role "%" does not exist', p_role USING ERRCODE = 'undefined_object',
            HINT = 'Give the name as pg_roles shows it, without double quotes.';
    END IF;
    PERFORM queen.application_bind_v1();
    RETURN v_role;
END
$$;

-- Removes a role's own grant. Messages that it has sent are still delivered.
CREATE OR REPLACE FUNCTION queen.revoke_application(role TEXT)
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_role REGROLE;
BEGIN
    -- A copy of the database may have a grant without its role.
    IF role <> '' AND to_regrole(quote_ident(role)) IS NULL THEN
        PERFORM queen.application_lock_v1(current_user);
        DELETE FROM queen.application_roles AS a WHERE a.role_name = revoke_application.role;
        IF FOUND THEN
            RETURN;
        END IF;
    END IF;
    v_role := queen.application_lock_v1(role);
    DELETE FROM queen.application_roles AS a WHERE a.role_name = revoke_application.role;
    IF NOT FOUND THEN
        RAISE WARNING 'role "%" has no grant of its own', role USING ERRCODE = 'privilege_not_revoked';
    END IF;
    -- REVOKE would also take the privilege from an owner, who needs no grant.
    IF NOT EXISTS (SELECT 1 FROM pg_proc AS p WHERE p.pronamespace = 'queen'::regnamespace AND p.proname = 'send' AND p.proowner = v_role) THEN
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM %s', queen.application_functions_v1(), v_role);
    END IF;
END
$$;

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
