-- What PUBLIC may not use. This runs in the transaction of the procedures, so that a new function is never open.

SELECT queen.application_close_v1();

-- Revokes all privileges on Queen's tables and sequences from PUBLIC. A runtime role may have some
-- of its privileges only through PUBLIC, so the same transaction first grants those directly.
-- Runtime roles are recognised by their privilege to write the log or, if PUBLIC has that privilege
-- too, by the open sessions of the services.
DO $$
DECLARE
    v_roles  OID[];
    v_object RECORD;
    v_grant  RECORD;
BEGIN
    v_roles := ARRAY(
        SELECT x.grantee
        FROM pg_catalog.pg_class AS c CROSS JOIN aclexplode(c.relacl) AS x
        WHERE c.oid IN ('queen.log_segments'::regclass, 'queen.log_txns'::regclass) AND x.privilege_type IN ('INSERT', 'DELETE'));
    IF 0 = ANY (v_roles) THEN
        v_roles := v_roles || ARRAY(
            SELECT a.usesysid FROM pg_catalog.pg_stat_activity AS a
            WHERE a.datname = current_database() AND a.application_name LIKE 'queen%');
    END IF;

    -- A function with the owner's rights is closed to PUBLIC, through which these roles run the others.
    FOR v_grant IN
        SELECT r.rolname FROM pg_catalog.pg_roles AS r
        WHERE r.oid = ANY (v_roles) AND NOT has_function_privilege(r.oid, 'queen.log_adjust_fillfactor_v1()', 'EXECUTE')
    LOOP
        EXECUTE format('GRANT EXECUTE ON FUNCTION queen.log_adjust_fillfactor_v1() TO %I', v_grant.rolname);
    END LOOP;

    FOR v_object IN
        WITH ours (oid, needed) AS (
            SELECT t.r_table::regclass::oid, 'SELECT'::TEXT || t.r_changes FROM queen.runtime_tables_v1() AS t
            UNION ALL
            SELECT 'queen.kv_version_seq'::regclass::oid, '{USAGE}'
            UNION ALL
            SELECT 'queen.offsets_left_behind'::regclass::oid, '{USAGE}'
            UNION ALL
            SELECT 'queen.commit_check'::regclass::oid, '{USAGE,UPDATE}'
            UNION ALL
            -- The sequences of identity columns, which need no right of their own.
            SELECT d.objid, '{}' FROM queen.runtime_tables_v1() AS t
            JOIN pg_catalog.pg_depend AS d ON d.refobjid = t.r_table::regclass AND d.deptype = 'i'
            WHERE d.classid = 'pg_catalog.pg_class'::regclass AND d.refclassid = d.classid
        )
        SELECT c.oid::regclass AS name, c.relowner AS owner, o.needed, array_agg(x.privilege_type) AS granted,
               CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END AS kind
        FROM ours AS o JOIN pg_catalog.pg_class AS c ON c.oid = o.oid CROSS JOIN aclexplode(c.relacl) AS x
        WHERE x.grantee = 0
        GROUP BY c.oid, c.relowner, c.relkind, o.needed
        ORDER BY c.oid
    LOOP
        FOR v_grant IN
            SELECT r.rolname, string_agg(n.privilege, ', ') AS privileges
            FROM pg_catalog.pg_roles AS r CROSS JOIN unnest(v_object.needed) AS n (privilege)
            WHERE r.oid = ANY (v_roles) AND r.oid <> v_object.owner AND n.privilege = ANY (v_object.granted)
            GROUP BY r.rolname
        LOOP
            EXECUTE format('GRANT %s ON %s %s TO %I', v_grant.privileges, v_object.kind, v_object.name, v_grant.rolname);
        END LOOP;
        EXECUTE format('REVOKE ALL ON %s %s FROM PUBLIC', v_object.kind, v_object.name);
        -- A role that does not own the object gets a warning from REVOKE, not an error.
        IF NOT pg_has_role(v_object.owner, 'USAGE') THEN
            RAISE EXCEPTION 'must be owner of % to revoke the rights of PUBLIC', v_object.name USING ERRCODE = 'insufficient_privilege';
        END IF;
    END LOOP;
END
$$;
