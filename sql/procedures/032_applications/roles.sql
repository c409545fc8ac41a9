-- The roles that may call queen.send and queen.ack, and how a copy of the database finds them again.
--
-- Locks: application_bind_v1 takes SHARE ROW EXCLUSIVE on application_roles.

-- Identifies this table among its copies. A physical copy, which has the same roles, gives the same result.
CREATE OR REPLACE FUNCTION queen.application_origin_v1()
RETURNS TEXT
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_system BIGINT;
BEGIN
    BEGIN
        v_system := (pg_control_system()).system_identifier;
    EXCEPTION WHEN OTHERS THEN
        NULL; -- a hosted service can withhold the function, with any SQLSTATE
    END;
    RETURN concat(v_system, '/', 'queen.application_roles'::regclass::oid);
END
$$;

-- Lists the grants. r_role is the role on this server, or NULL if there is none. The other columns are as stored.
CREATE OR REPLACE FUNCTION queen.application_grants_v1()
RETURNS TABLE (r_role OID, r_tenant UUID, r_stored OID, r_name TEXT, r_origin TEXT)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN QUERY
    SELECT CASE
               -- The usual case comes first, because application_origin_v1 reads a file.
               WHEN a.role = to_regrole(quote_ident(a.role_name)) THEN a.role
               WHEN a.origin IN ('', queen.application_origin_v1()) THEN (SELECT r.oid FROM pg_roles AS r WHERE r.oid = a.role)
               ELSE to_regrole(quote_ident(a.role_name))::OID
           END, a.tenant_id, a.role, a.role_name, a.origin
    FROM queen.application_roles AS a;
END
$$;

-- Lists the grants whose role was renamed or dropped, and those of a copy whose role exists.
CREATE OR REPLACE FUNCTION queen.application_outdated_v1()
RETURNS TABLE (r_role OID, r_tenant UUID, r_stored OID, r_origin TEXT, r_copied BOOLEAN)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT g.r_role, g.r_tenant, g.r_stored, g.r_origin, g.r_origin NOT IN ('', o.here)
    FROM queen.application_grants_v1() AS g CROSS JOIN queen.application_origin_v1() AS o (here)
    WHERE CASE g.r_origin
              WHEN '' THEN TRUE
              WHEN o.here THEN g.r_name IS DISTINCT FROM pg_get_userbyid(g.r_role)::TEXT
              ELSE g.r_role IS NOT NULL
          END
$$;

-- Stores the outdated grants anew. It begins every change of the grants, and waits for other such changes.
CREATE OR REPLACE FUNCTION queen.application_bind_v1()
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_grant  RECORD;
    v_row    queen.application_roles;
BEGIN
    -- Concurrent GRANTs on one function would fail with "tuple concurrently updated".
    LOCK TABLE queen.application_roles IN SHARE ROW EXCLUSIVE MODE;
    FOR v_grant IN SELECT * FROM queen.application_outdated_v1() AS o ORDER BY o.r_copied LOOP
        DELETE FROM queen.application_roles AS a WHERE a.role = v_grant.r_stored AND a.origin = v_grant.r_origin RETURNING a.* INTO v_row;
        CONTINUE WHEN v_grant.r_role IS NULL;
        INSERT INTO queen.application_roles (role, tenant_id, role_name, origin, queues, allow_plaintext)
        VALUES (v_grant.r_role, v_grant.r_tenant, pg_get_userbyid(v_grant.r_role), queen.application_origin_v1(), v_row.queues, v_row.allow_plaintext)
        ON CONFLICT DO NOTHING;
        -- A role that has a privilege came with the copy, and what the operator has revoked stays revoked.
        IF v_grant.r_copied AND NOT EXISTS (
            SELECT FROM pg_proc AS p CROSS JOIN aclexplode(p.proacl) AS x
            WHERE p.pronamespace = 'queen'::regnamespace AND p.proname IN ('send', 'ack') AND x.grantee = v_grant.r_role
        ) THEN
            PERFORM queen.application_allow_v1(v_grant.r_role);
        END IF;
    END LOOP;
END
$$;

-- Lists, for GRANT and REVOKE, the functions that an application needs.
CREATE OR REPLACE FUNCTION queen.application_functions_v1()
RETURNS TEXT
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
    SELECT string_agg(p.oid::regprocedure::TEXT, ', ') FROM pg_proc AS p
    WHERE p.pronamespace = 'queen'::regnamespace AND p.proname IN ('send', 'ack', 'application_send_v1', 'application_ack_v1')
$$;

-- Gives a role the privileges that calls of queen.send and queen.ack need.
CREATE OR REPLACE FUNCTION queen.application_allow_v1(p_role REGROLE)
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    IF NOT has_schema_privilege(p_role, 'queen', 'USAGE') THEN
        EXECUTE format('GRANT USAGE ON SCHEMA queen TO %s', p_role);
    END IF;
    EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', queen.application_functions_v1(), p_role);
END
$$;

-- Revokes the privilege that PUBLIC has on the functions of this subject, and on any with the owner's rights, when they are new or restored.
CREATE OR REPLACE FUNCTION queen.application_close_v1()
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_function RECORD;
    v_role     REGROLE;
BEGIN
    -- A role that may use the type in a definition can make a value that was never checked.
    IF has_type_privilege('public', 'queen.application_caller', 'USAGE') THEN
        EXECUTE 'REVOKE ALL ON DOMAIN queen.application_caller FROM PUBLIC';
    END IF;
    FOR v_function IN
        SELECT p.oid::regprocedure AS name, p.proname, substring(p.proname FROM '^(?:application_)?(send|ack)(?:_v1)?$') AS serves
        FROM pg_proc AS p
        WHERE p.pronamespace = 'queen'::regnamespace AND has_function_privilege('public', p.oid, 'EXECUTE')
          AND (p.prosecdef OR p.proname IN ('send', 'ack', 'grant_application', 'revoke_application') OR starts_with(p.proname, 'application_'))
    LOOP
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', v_function.name);
        CONTINUE WHEN v_function.serves IS NULL;
        FOR v_role IN
            -- A function with a new parameter gets the privileges of its previous form, so what was revoked stays revoked.
            SELECT g.r_role FROM queen.application_grants_v1() AS g
            WHERE g.r_role IS NOT NULL AND (v_function.proname <> v_function.serves
                OR (SELECT count(*) FROM pg_proc AS p WHERE p.pronamespace = 'queen'::regnamespace AND p.proname = v_function.proname) = 1)
            UNION
            -- The operator may have granted queen.send or queen.ack by hand.
            SELECT x.grantee FROM pg_proc AS p CROSS JOIN aclexplode(p.proacl) AS x
            WHERE p.pronamespace = 'queen'::regnamespace AND p.proname = v_function.serves AND x.grantee <> 0
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', v_function.name, v_role);
        END LOOP;
    END LOOP;
END
$$;
