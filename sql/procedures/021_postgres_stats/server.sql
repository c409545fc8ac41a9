-- What the server says about itself: statistics that a provider may withhold, settings that endanger
-- messages, and whether its disk is full.
--
-- Locks: only those of a SELECT. That of await_standby_v1 conflicts with no other call.

-- Runs a query of one value, and returns NULL if it fails. Hosted services remove statistics functions and
-- views, revoke them or make them raise errors, each with another SQLSTATE. A cancellation is still raised.
CREATE OR REPLACE FUNCTION queen.statistic_v1(p_query TEXT, OUT r_value JSONB)
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    EXECUTE 'SELECT pg_catalog.to_jsonb((' || p_query || '))' INTO r_value;
EXCEPTION WHEN OTHERS THEN
    r_value := NULL;
END
$$;

-- Returns the size of a table or an index. If the server withholds it, the size at the last vacuum will do.
CREATE OR REPLACE FUNCTION queen.relation_bytes_v1(p_relation REGCLASS)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN pg_relation_size(p_relation);
EXCEPTION WHEN OTHERS THEN
    RETURN (SELECT c.relpages * current_setting('block_size')::BIGINT FROM pg_catalog.pg_class AS c WHERE c.oid = p_relation);
END
$$;

-- Reports whether the volume of the messages is full. SQL cannot read the free space, so the function makes a
-- query spill about 250 kB to a temporary file there. Unlike a row, that file leaves nothing behind.
CREATE OR REPLACE FUNCTION queen.disk_full_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql
SET work_mem = '64kB'
SET temp_tablespaces = ''
AS $$
BEGIN
    PERFORM set_config('temp_tablespaces', quote_ident(s.spcname), TRUE)
    FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_tablespace AS s ON s.oid = c.reltablespace
    WHERE c.oid = 'queen.log_segments'::regclass AND has_tablespace_privilege(s.oid, 'CREATE');
    PERFORM count(*) FROM unnest(array_fill(repeat('x', 1000), ARRAY[250]));
    RETURN FALSE;
EXCEPTION
    WHEN disk_full THEN RETURN TRUE;
    WHEN OTHERS THEN RETURN FALSE; -- such as temp_file_limit, which says nothing about the disk
END
$$;

-- Lists Queen's tables that have row-level security. r_hides is true if the caller may miss rows: it is
-- subject to the policies, and they do not plainly let it read, update and delete every row.
CREATE OR REPLACE FUNCTION queen.row_security_v1()
RETURNS TABLE (r_table TEXT, r_hides BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT n.nspname || '.' || c.relname, row_security_active(c.oid) AND EXISTS (
               SELECT FROM unnest('{r,w,d}'::"char"[]) AS k (command)
               WHERE (SELECT bool_or(p.polpermissive AND q.all_rows) AND bool_and(p.polpermissive OR q.all_rows IS NOT FALSE)
                      FROM pg_catalog.pg_policy AS p
                      CROSS JOIN LATERAL (SELECT pg_get_expr(p.polqual, p.polrelid) = 'true') AS q (all_rows)
                      WHERE p.polrelid = c.oid AND p.polcmd IN ('*', k.command)
                        AND EXISTS (SELECT FROM unnest(p.polroles) AS r (id)
                                    WHERE CASE r.id WHEN 0 THEN TRUE ELSE pg_has_role(r.id, 'USAGE') END)) IS NOT TRUE)
    -- pg_class has no index that starts with the schema.
    FROM pg_catalog.pg_namespace AS n
    JOIN pg_catalog.pg_depend AS d ON d.refclassid = 'pg_catalog.pg_namespace'::regclass AND d.refobjid = n.oid
    JOIN pg_catalog.pg_class AS c ON d.classid = 'pg_catalog.pg_class'::regclass AND c.oid = d.objid
    WHERE n.nspname IN ('queen', 'queen_streams') AND c.relrowsecurity
$$;

-- Raises if row-level security hides rows from the caller. Code that deletes or skips because it finds no row calls
-- this first. The setting row_security = off would also reject the policies that hide nothing.
CREATE OR REPLACE FUNCTION queen.require_visible_rows_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_table TEXT := (SELECT min(s.r_table) FROM queen.row_security_v1() AS s WHERE s.r_hides);
BEGIN
    IF v_table IS NOT NULL THEN
        RAISE EXCEPTION 'row-level security hides rows of % from role "%"', v_table, current_user USING ERRCODE = 'insufficient_privilege',
            HINT = format('The owner of the schema switches it off with ALTER TABLE %s DISABLE ROW LEVEL SECURITY.', v_table);
    END IF;
    RETURN TRUE;
END
$$;

-- Lists the roles that store messages, and whose commits do not wait for the standbys that synchronous_standby_names
-- names. The services set synchronous_commit in their sessions, so of those only the caller is known. An application
-- has the stored setting of its role or the database, or else the one that this session began with.
CREATE OR REPLACE FUNCTION queen.roles_without_standby_v1()
RETURNS SETOF TEXT
LANGUAGE sql STABLE
AS $$
    SELECT r.rolname::TEXT
    FROM pg_catalog.pg_roles AS r
    WHERE current_setting('synchronous_standby_names') <> '' AND CASE
        WHEN r.rolname = session_user THEN current_setting('synchronous_commit')
        WHEN r.rolcanlogin AND NOT has_table_privilege(r.oid, 'queen.log_segments', 'INSERT')
             AND has_function_privilege(r.oid, 'queen.send(text, jsonb, text, text, jsonb, timestamptz, boolean)', 'EXECUTE')
        THEN COALESCE((
            SELECT lower(split_part(c.entry, '=', 2))
            FROM pg_catalog.pg_db_role_setting AS s CROSS JOIN unnest(s.setconfig) AS c (entry)
            WHERE s.setrole IN (0, r.oid) AND starts_with(c.entry, 'synchronous_commit=')
              AND s.setdatabase IN (0, (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database()))
            ORDER BY s.setrole DESC, s.setdatabase DESC
            LIMIT 1), (SELECT g.reset_val FROM pg_catalog.pg_settings AS g WHERE g.name = 'synchronous_commit'))
        END IN ('local', 'off', 'false', 'no', '0')
$$;

-- Makes a transaction that changes no data wait for the synchronous standbys (invariant
-- confirmed-commits).

-- The log is replicated in order. Once the calling transaction has committed, the standbys therefore
-- have everything that was visible before.
CREATE OR REPLACE FUNCTION queen.await_standby_v1()
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    IF current_setting('synchronous_standby_names') <> '' THEN
        PERFORM setval('queen.commit_check', 1);
    END IF;
END
$$;
