-- The fillfactor of partitions and cursors beside an old snapshot (invariant newest-version-first).
--
-- Nothing is pruned then, so the share of updates that must leave their page equals the fillfactor. Each of those writes
-- all indexes and reads all versions of its row. A low fillfactor keeps room for nine versions of each row, also of a new one that is
-- never updated. It therefore lasts only while the table has three old versions for each row, which bounds it to three times its usual size.
--
-- Locks: SHARE UPDATE EXCLUSIVE on the two tables, which neither delays their readers and writers nor waits for a dump.

-- Lowers the fillfactor of a table while it is mostly old versions which a snapshot keeps, and otherwise restores it. Any other
-- value is an operator's, and stays. A change that meets a vacuum or a full disk is left to the next call.
CREATE OR REPLACE FUNCTION queen.log_adjust_fillfactor_v1()
RETURNS VOID
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '10ms'
AS $$
DECLARE
    -- Not 10, the least that PostgreSQL allows, because an operator may have chosen that.
    c_low  CONSTANT INTEGER := 11;
    -- In transactions, because only a privileged role sees the times of other sessions. This session's own xmin stands for open writers.
    c_old  CONSTANT INTEGER := 1000;
    c_dead CONSTANT INTEGER := 2000;
    v_old  BOOLEAN := queen.statistic_v1($q$greatest(
        (SELECT max(age(a.backend_xmin)) FROM pg_stat_activity AS a
         WHERE a.usesysid IS NOT NULL AND (a.datname <> current_database()) IS NOT TRUE),
        (SELECT max(age(s.xmin)) FROM pg_replication_slots AS s))$q$) > to_jsonb(c_old);
    t      RECORD;
BEGIN
    FOR t IN
        SELECT c.oid::regclass AS name, CASE WHEN s.low THEN u.usual ELSE c_low END AS fillfactor
        FROM (VALUES ('queen.log_partitions', 70), ('queen.log_consumers', 50)) AS u (name, usual)
        JOIN pg_class AS c ON c.oid = u.name::regclass
        CROSS JOIN LATERAL (
            SELECT 'fillfactor=' || c_low = ANY (c.reloptions), pg_stat_get_dead_tuples(c.oid), pg_stat_get_live_tuples(c.oid)) AS s (low, dead, live)
        -- The two ratios differ, so that a table near one of them is not changed in every pass.
        WHERE CASE WHEN s.low THEN v_old IS NOT TRUE OR s.dead < 3 * s.live
                   ELSE v_old AND s.dead > 4 * s.live + c_dead AND 'fillfactor=' || u.usual = ANY (c.reloptions) END
    LOOP
        BEGIN
            EXECUTE format('ALTER TABLE %s SET (fillfactor = %s)', t.name, t.fillfactor);
        EXCEPTION WHEN lock_not_available OR disk_full THEN
            CONTINUE;
        END;
    END LOOP;
END
$$;
