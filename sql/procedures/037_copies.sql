-- What a copy of the database may lack although it has every object. Logical replication copies no sequence,
-- pg_upgrade no statistics, and a dump no role and often no privilege. Any of them may leave out the rows of a table.
--
-- Locks: the checks take only those of a SELECT, and leave a table that is locked against reading for the next start.
-- copy_reopen_sqs_v1 takes those of a seek (026_sqs/log.sql).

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
-- still have the versions of deleted keys. Unlike setval, RESTART discards what other sessions have cached.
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

-- Lists the partitions of SQS queues that lack their cursor, or the open messages after it (invariant open-messages).
-- It examines p_limit partitions, or all for NULL.
CREATE OR REPLACE FUNCTION queen.copy_sqs_gaps_v1(p_limit INT)
RETURNS SETOF UUID
LANGUAGE sql STABLE
AS $$
    SELECT p.id
    FROM (
        SELECT x.id, x.log_start, x.last_offset,
               (SELECT queen.log_passed_v1(x.id, x.replay_end, c.consumer_group, c.committed)
                FROM queen.log_consumers AS c WHERE c.partition_id = x.id AND c.consumer_group = '__sqs__') AS committed
        FROM queen.sqs_queues AS s JOIN queen.queues AS q ON q.id = s.queue_id JOIN queen.log_partitions AS x ON x.queue_id = q.id
        WHERE s.adopted_through IS NULL AND q.has_sqs AND q.tenant_id <> queen.deleted_tenant_v1() AND x.last_offset >= 0
        LIMIT p_limit) AS p
    WHERE p.committed IS NULL
       OR greatest(p.committed + 1, p.log_start) <= p.last_offset
          AND (SELECT TRUE FROM queen.sqs_messages AS m WHERE m.partition_id = p.id LIMIT 1) IS NULL
$$;

-- Recreates those rows. Where it is unknown whether a message was deleted, it is delivered again.
CREATE OR REPLACE FUNCTION queen.copy_reopen_sqs_v1()
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_pids UUID[] := ARRAY(SELECT queen.copy_sqs_gaps_v1(NULL));
BEGIN
    PERFORM queen.sqs_prepare_seek_v1(v_pids);
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed)
    SELECT p.id, '__sqs__', COALESCE((SELECT min(m.first_offset) FROM queen.sqs_messages AS m WHERE m.partition_id = p.id), p.log_start) - 1
    FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids) ORDER BY p.id
    ON CONFLICT DO NOTHING;
    PERFORM FROM queen.log_consumers AS c WHERE c.partition_id = ANY (v_pids) AND c.consumer_group = '__sqs__' ORDER BY c.partition_id FOR UPDATE;
    PERFORM queen.sqs_follow_seek_v1(ARRAY(
        SELECT u.pid FROM unnest(v_pids) AS u (pid) WHERE NOT EXISTS (SELECT FROM queen.sqs_messages AS m WHERE m.partition_id = u.pid)));
    PERFORM queen.sqs_recount_v1(s.queue_id) FROM queen.sqs_queues AS s;
END
$$;

-- Lists the missing rows that can be recreated: those that the files seed, and those that follow from other rows.
-- Procedures create all other rows of system_state, the summaries and the statistics when they need them.
CREATE OR REPLACE FUNCTION queen.copy_rows_v1()
RETURNS TABLE (r_fault TEXT, r_repair TEXT)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '200ms'
SET jit = off
AS $$
BEGIN
    IF EXISTS (SELECT FROM queen.runtime_tables_v1() AS t WHERE row_security_active(to_regclass(t.r_table))) THEN
        RETURN; -- hidden rows are not missing
    END IF;

    RETURN QUERY
    SELECT 'table queen.log_staged_shards lacks shards, whose messages would never be moved',
           'INSERT INTO queen.log_staged_shards (shard) SELECT generate_series(0, 63) ON CONFLICT DO NOTHING'
    WHERE (SELECT count(*) FROM queen.log_staged_shards AS h WHERE h.shard BETWEEN 0 AND 63) < 64;

    -- The seeded version means that no tenant was ever suspended.
    RETURN QUERY
    SELECT 'table queen.system_state lacks the version of the suspensions', 'SELECT queen.suspensions_changed_v1()'
    WHERE NOT EXISTS (
        SELECT FROM queen.system_state AS s
        WHERE s.key = 'suspensions' AND (s.value <> '""' OR NOT EXISTS (SELECT FROM queen.suspended_tenants)));

    RETURN QUERY
    SELECT 'SQS queues lack their rows of queen.sqs_messages or queen.log_consumers', 'SELECT queen.copy_reopen_sqs_v1()'
    FROM queen.copy_sqs_gaps_v1(1000) LIMIT 1;

    -- A watermark says that its group has read the older partitions, which only their cursors could confirm.
    RETURN QUERY
    SELECT 'table queen.log_consumers lacks the cursors of groups that have read messages', 'DELETE FROM queen.consumer_watermarks'
    FROM (SELECT * FROM queen.consumer_watermarks LIMIT 1000) AS w
    WHERE NOT EXISTS (SELECT FROM queen.log_consumers)
      AND (SELECT TRUE FROM queen.log_partitions AS p
           WHERE p.queue_id = w.queue_id AND p.log_start <= p.last_offset AND p.last_write_at < w.last_empty_scan_at LIMIT 1)
    LIMIT 1;

    -- The second sample finds a queue that began to encrypt after the first segments were written.
    RETURN QUERY
    SELECT 'table queen.log_segment_keys lacks encryption keys that segments need',
           'INSERT INTO queen.log_segment_keys (key_id, partition_id, base_offset) '
           'SELECT s.key_id, s.partition_id, max(s.base_offset) FROM queen.log_segments AS s WHERE s.key_id IS NOT NULL '
           'GROUP BY s.key_id, s.partition_id ON CONFLICT DO NOTHING'
    FROM (
        (SELECT s.key_id, s.partition_id FROM queen.log_segments AS s LIMIT 1000)
        UNION ALL
        SELECT (SELECT s.key_id FROM queen.log_segments AS s WHERE s.partition_id = p.id ORDER BY s.base_offset DESC LIMIT 1), p.id
        FROM (SELECT x.id FROM queen.queues AS q JOIN queen.log_partitions AS x ON x.queue_id = q.id WHERE q.encryption_enabled LIMIT 1000) AS p
    ) AS u
    WHERE u.key_id IS NOT NULL
      AND (SELECT TRUE FROM queen.log_segment_keys AS k WHERE k.key_id = u.key_id AND k.partition_id = u.partition_id) IS NULL
    LIMIT 1;
EXCEPTION WHEN lock_not_available THEN
    RETURN;
END
$$;

-- Lists the rows that cannot be recreated and that other rows prove to have existed. Each row x of r_table that
-- meets r_where needs a row y of r_needs that meets r_match. r_accept changes the rows x so that they no longer do,
-- or is NULL if they must be deleted. Foreign keys are listed too, because logical replication does not check them.
CREATE OR REPLACE FUNCTION queen.copy_needs_v1()
RETURNS TABLE (r_table TEXT, r_where TEXT, r_needs TEXT, r_match TEXT, r_accept TEXT)
LANGUAGE sql IMMUTABLE
AS $$
    VALUES
        ('queen.log_partitions', 'TRUE', 'queen.queues', 'y.id = x.queue_id', NULL),
        ('queen.consumer_groups_metadata', 'x.queue_id IS NOT NULL', 'queen.queues', 'y.id = x.queue_id', NULL),
        ('queen.sqs_queues', 'TRUE', 'queen.queues', 'y.id = x.queue_id', NULL),
        ('queen.log_segments', 'TRUE', 'queen.log_partitions', 'y.id = x.partition_id', NULL),
        ('queen.log_consumers', 'TRUE', 'queen.log_partitions', 'y.id = queen.log_pid_v1(x.partition_id)', NULL),
        ('queen.webhooks', 'TRUE', 'queen.consumer_groups_metadata', 'y.id = x.subscription_id', NULL),
        ('queen_streams.state', 'TRUE', 'queen_streams.queries', 'y.id = x.query_id', NULL),
        ('queen.log_partitions', 'x.log_start <= x.last_offset AND x.oldest_live_at IS NOT NULL AND NOT queen.log_partition_deleted_v1(x.id)',
            'queen.log_segments', 'y.partition_id = x.id', 'log_start = x.last_offset + 1, oldest_live_at = NULL'),
        ('queen.log_partitions', 'x.txns_start <= x.last_offset AND x.oldest_txn_at IS NOT NULL AND NOT queen.log_partition_deleted_v1(x.id)',
            'queen.log_txns', 'y.partition_id = x.id', 'txns_start = x.last_offset + 1, oldest_txn_at = NULL'),
        ('queen.queues', 'x.has_sqs AND x.tenant_id <> queen.deleted_tenant_v1()', 'queen.sqs_queues', 'y.queue_id = x.id', 'has_sqs = FALSE')
$$;

-- Checks copy_needs_v1 on a sample of each table. r_total says that the whole sample lacks what it needs.
CREATE OR REPLACE FUNCTION queen.copy_losses_v1()
RETURNS TABLE (r_fault TEXT, r_total BOOLEAN)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '200ms'
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    n      RECORD;
    v_some BOOLEAN;
BEGIN
    FOR n IN SELECT * FROM queen.copy_needs_v1() LOOP
        BEGIN
            CONTINUE WHEN row_security_active(n.r_needs); -- hidden rows are not lost
            EXECUTE format('SELECT bool_or(s.lost), bool_and(s.lost) FROM ('
                           'SELECT (SELECT TRUE FROM %s AS y WHERE %s LIMIT 1) IS NULL FROM (SELECT * FROM %s LIMIT 100000) AS x WHERE %s LIMIT 500'
                           ') AS s (lost)', n.r_needs, n.r_match, n.r_table, n.r_where) INTO v_some, r_total;
        EXCEPTION WHEN lock_not_available THEN
            CONTINUE;
        END;
        CONTINUE WHEN v_some IS NOT TRUE;
        -- A deletion on a full disk looks the same, and only a maintainer that starts can repair it.
        IF n.r_needs IN ('queen.log_segments', 'queen.log_txns') AND pg_sequence_last_value('queen.offsets_left_behind') > 0 THEN
            r_total := FALSE;
        END IF;
        r_fault := format('table %s lacks rows that %s needs; copy the database again with the data of all tables, '
                          'or accept the loss with `%s WHERE %s AND NOT EXISTS (SELECT FROM %1$s AS y WHERE %5$s)`', n.r_needs, n.r_table,
                          COALESCE('UPDATE ' || n.r_table || ' AS x SET ' || n.r_accept, 'DELETE FROM ' || n.r_table || ' AS x'), n.r_where, n.r_match);
        RETURN NEXT;
    END LOOP;
END
$$;

-- Lists each problem with the statement that repairs it. r_repair is NULL if the caller cannot repair it, and
-- r_fault then says what to do.
CREATE OR REPLACE FUNCTION queen.copy_faults_v1()
RETURNS TABLE (r_fault TEXT, r_repair TEXT)
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '200ms'
AS $$
BEGIN
    -- A runtime role may write these rows too.
    RETURN QUERY SELECT * FROM queen.copy_rows_v1();
    IF NOT pg_has_role((SELECT c.relowner FROM pg_class AS c WHERE c.oid = 'queen.application_roles'::regclass), 'USAGE') THEN
        RETURN QUERY SELECT s.r_fault || '; run `queen-broker migrate` as the owner of the schema', NULL::TEXT FROM queen.copy_sequences_v1() AS s;
        RETURN;
    END IF;
    RETURN QUERY SELECT * FROM queen.copy_sequences_v1();

    IF has_function_privilege('public', 'queen.revoke_application(text)', 'EXECUTE') THEN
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

        -- The ids of log_staged have begun again, so sweepers would pass over new rows.
        RETURN QUERY
        SELECT 'table queen.scan_starts is ahead of queen.log_staged',
               'SELECT pg_catalog.pg_advisory_xact_lock(737005, 0); DELETE FROM queen.scan_starts'
        FROM queen.scan_starts AS s
        WHERE s.table_name = 'log_staged'
          AND COALESCE(pg_sequence_last_value(pg_get_serial_sequence('queen.log_staged', 'id')::regclass), 0) + 1
              < ANY (s.starts || s.settled || s.next_settled);
    EXCEPTION WHEN lock_not_available THEN
        RETURN;
    END;

    BEGIN
        -- The planner assumes ten pages for a table without statistics, which suits smaller ones.
        RETURN QUERY
        SELECT format('table %s has no statistics', t.r_table), format('ANALYZE (SKIP_LOCKED) %s', t.r_table)
        FROM queen.runtime_tables_v1() AS t JOIN pg_stat_user_tables AS u ON u.relid = to_regclass(t.r_table)
        WHERE u.last_analyze IS NULL AND u.last_autoanalyze IS NULL
          AND pg_relation_size(to_regclass(t.r_table)) > 10 * current_setting('block_size')::INT
          AND NOT EXISTS (SELECT FROM pg_stats AS s WHERE s.schemaname = u.schemaname AND s.tablename = u.relname);
    EXCEPTION WHEN OTHERS THEN
        RETURN; -- a table is locked, or a hosted service withholds the statistics
    END;
END
$$;
