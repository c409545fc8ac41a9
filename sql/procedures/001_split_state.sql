-- Which cell a database belongs to, and whether it is the copy of an unfinished split (invariant one-active-cell).
-- 034_tenants_split.sql writes the rows that these functions read.
--
-- Locks: only those of a SELECT.

-- Returns values that differ between a server and its standbys. The second outlasts a clean restart. The
-- third outlasts a crash and a failover, but only some clusters have a name of their own.
CREATE OR REPLACE FUNCTION queen.split_server_ids_v1()
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_reset TIMESTAMPTZ;
BEGIN
    BEGIN
        SELECT a.stats_reset INTO v_reset FROM pg_catalog.pg_stat_archiver AS a;
    EXCEPTION WHEN OTHERS THEN
        NULL; -- a hosted service can withhold the view, with any SQLSTATE
    END;
    RETURN array_remove(ARRAY['start ' || EXTRACT(epoch FROM pg_postmaster_start_time()),
                              'statistics ' || EXTRACT(epoch FROM v_reset),
                              'name ' || NULLIF(current_setting('cluster_name'), '')], NULL);
END
$$;

-- Returns the latest split, or an empty object.
CREATE OR REPLACE FUNCTION queen.split_v1()
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((SELECT s.value FROM queen.system_state AS s WHERE s.key = 'split'), '{}')
$$;

-- Tells a service whether it may use the database. r_cell is the installation id if a split has made this
-- cell, and otherwise empty. r_inactive is true on the standby of a split until it becomes the new cell.
CREATE OR REPLACE FUNCTION queen.split_cell_v1(OUT r_cell TEXT, OUT r_inactive BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE((SELECT i.value #>> '{}' FROM queen.system_state AS i, queen.system_state AS f
                     WHERE i.key = 'cluster_id' AND f.key = 'split_from'), ''),
           (s.split ->> 'phase' = 'promoted' OR s.split -> 'standby' ?| queen.split_server_ids_v1()) IS TRUE
    FROM queen.split_v1() AS s (split)
$$;
