-- Privileges on the tables that an upgrade adds. Running services of a release reach some of them as soon as
-- a function is replaced, so their roles cannot wait for the grants in 029_table_properties.sql.
--
-- Locks: only the catalogue rows that a missing grant changes.

-- Lets every role that may write segments read and change a table. p_changes is as in runtime_tables_v1.
CREATE OR REPLACE FUNCTION queen.grant_added_table_v1(p_table REGCLASS, p_changes TEXT[])
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_grant RECORD;
BEGIN
    FOR v_grant IN
        SELECT r.rolname, string_agg(p.name, ', ') AS privileges
        FROM pg_catalog.pg_class AS c CROSS JOIN aclexplode(c.relacl) AS x JOIN pg_catalog.pg_roles AS r ON r.oid = x.grantee
        CROSS JOIN unnest('SELECT'::TEXT || p_changes) AS p (name)
        WHERE c.oid = 'queen.log_segments'::regclass AND x.privilege_type = 'INSERT'
          AND NOT has_table_privilege(r.oid, p_table, p.name)
        GROUP BY r.rolname
    LOOP
        EXECUTE format('GRANT %s ON %s TO %I', v_grant.privileges, p_table, v_grant.rolname);
    END LOOP;
END
$$;
