-- What a copy of the database may lack although it has every object and every row. Logical replication
-- copies no sequence, pg_upgrade no statistics, and a dump no role and often no privilege.
--
-- Locks: only those of a SELECT. A table that is locked against reading is left for the next start.
-- Re-applying is safe: CREATE OR REPLACE with unchanged signatures.

-- Lists the sequences that would repeat a stored value. A sample of the rows shows that without a full scan.
CREATE OR REPLACE FUNCTION queen.copy_sequences_v1()
RETURNS TABLE (r_fault TEXT, r_repair TEXT)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '200ms'
AS $$
DECLARE
    v_use  RECORD;
    v_seen BIGINT;
BEGIN
    FOR v_use IN
        SELECT pg_get_serial_sequence(t.r_table, a.attname) AS seq, t.r_table AS tab, a.attname AS col
        FROM queen.runtime_tables_v1() AS t
        JOIN pg_attribute AS a ON a.attrelid = to_regclass(t.r_table) AND a.attidentity <> '' AND NOT a.attisdropped
        UNION ALL
        SELECT 'queen.kv_version_seq', 'queen.kv', 'version'
    LOOP
        BEGIN
            CONTINUE WHEN NOT has_sequence_privilege(v_use.seq, 'USAGE, SELECT');
            EXECUTE format('SELECT max(s.v) FROM (SELECT %I FROM %s LIMIT 100000) AS s (v)', v_use.col, v_use.tab) INTO v_seen;
            IF v_seen > COALESCE(pg_sequence_last_value(v_use.seq::regclass), 0) THEN
                RETURN QUERY SELECT format('sequence %s is behind the rows of %s', v_use.seq, v_use.tab),
                    format('SELECT queen.copy_advance_v1(%L, %L, %L)', v_use.seq, v_use.tab, v_use.col);
            END IF;
        EXCEPTION WHEN lock_not_available THEN
            CONTINUE;
        END;
    END LOOP;
END
$$;

-- Moves a sequence past the values of a column. The gap covers rows that were deleted, because clients may
-- still hold the versions of deleted keys. Unlike setval, RESTART discards what other sessions have cached.
CREATE OR REPLACE FUNCTION queen.copy_advance_v1(p_sequence REGCLASS, p_table REGCLASS, p_column TEXT)
RETURNS VOID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_last BIGINT;
BEGIN
    EXECUTE format('SELECT max(%I) FROM %s', p_column, p_table) INTO v_last;
    EXECUTE format('ALTER SEQUENCE %s RESTART WITH %s', p_sequence, greatest(v_last, nextval(p_sequence)) + 10000000);
    -- pg_sequence_last_value shows nothing before the first call.
    PERFORM nextval(p_sequence);
END
$$;

-- Lists each fault with the statement that repairs it. r_repair is NULL if the caller cannot repair it, and
-- r_fault then says what to do.
CREATE OR REPLACE FUNCTION queen.copy_faults_v1()
RETURNS TABLE (r_fault TEXT, r_repair TEXT)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '200ms'
AS $$
BEGIN
    IF NOT pg_has_role((SELECT c.relowner FROM pg_class AS c WHERE c.oid = 'queen.application_roles'::regclass), 'USAGE') THEN
        RETURN QUERY SELECT s.r_fault || '; run `queen-broker migrate` as the owner of the schema', NULL::TEXT FROM queen.copy_sequences_v1() AS s;
        RETURN;
    END IF;
    RETURN QUERY SELECT * FROM queen.copy_sequences_v1();

    IF has_function_privilege('public', 'queen.grant_application(text, uuid)', 'EXECUTE') THEN
        RETURN QUERY SELECT 'the schemas and the functions for applications have lost their privileges',
            'GRANT USAGE ON SCHEMA queen, queen_streams TO PUBLIC; SELECT queen.application_close_v1()';
    END IF;

    BEGIN
        RETURN QUERY
        SELECT 'the roles of applications have changed', 'SELECT queen.application_bind_v1()'
        WHERE EXISTS (SELECT FROM queen.application_outdated_v1());

        RETURN QUERY
        SELECT format('role "%s" has a grant for queen.send but does not exist; create it and run `queen-broker migrate`, '
                      'or call queen.revoke_application', g.r_name), NULL::TEXT
        FROM queen.application_grants_v1() AS g
        WHERE g.r_role IS NULL AND g.r_origin <> queen.application_origin_v1();

        -- The planner assumes ten pages for a table without statistics, which suits smaller ones.
        RETURN QUERY
        SELECT format('table %s has no statistics', t.r_table), format('ANALYZE (SKIP_LOCKED) %s', t.r_table)
        FROM queen.runtime_tables_v1() AS t JOIN pg_stat_user_tables AS u ON u.relid = to_regclass(t.r_table)
        WHERE u.last_analyze IS NULL AND u.last_autoanalyze IS NULL
          AND pg_relation_size(to_regclass(t.r_table)) > 10 * current_setting('block_size')::INT
          AND NOT EXISTS (SELECT FROM pg_stats AS s WHERE s.schemaname = u.schemaname AND s.tablename = u.relname);
    EXCEPTION WHEN lock_not_available THEN
        RETURN;
    END;
END
$$;
