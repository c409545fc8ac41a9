-- The privileges of a runtime role: a role that runs the services but owns no objects.
--
-- Locks: only those of a SELECT, plus the catalogue rows that a missing grant changes.

-- Lists every table with the privileges that the services need on it besides SELECT. SELECT ... FOR
-- UPDATE needs UPDATE. The cascades of foreign keys need nothing, because they run as the owner. Only operators
-- write the quota tables and application_roles, apart from application_erase_grants_v1.
CREATE OR REPLACE FUNCTION queen.runtime_tables_v1()
RETURNS TABLE (r_table TEXT, r_changes TEXT[])
LANGUAGE sql IMMUTABLE
AS $$
    SELECT t.name, string_to_array(t.changes, ' ')
    FROM (VALUES
        ('queen.schema_files', ''),
        ('queen.application_roles', ''),
        ('queen.kv_quota', ''),
        ('queen_streams.quota', ''),
        ('queen.ephemeral_quota', ''),
        ('queen.message_traces', 'INSERT DELETE'),
        ('queen.message_trace_names', 'INSERT'),
        ('queen.log_segments', 'INSERT DELETE'),
        ('queen.log_txns', 'INSERT DELETE'),
        ('queen.log_writes', 'INSERT DELETE'),
        ('queen.encrypting_names', 'INSERT DELETE'),
        ('queen.backlog_samples', 'INSERT DELETE'),
        ('queen.backlog_counts', 'INSERT DELETE'),
        ('queen.system_state', 'INSERT UPDATE'),
        ('queen.worker_metrics_summary', 'INSERT UPDATE'),
        ('queen.kv_usage', 'INSERT UPDATE DELETE'),
        ('queen.tenant_stats', 'INSERT UPDATE DELETE'),
        ('queen.suspended_tenants', 'INSERT UPDATE DELETE'),
        ('queen.queues', 'INSERT UPDATE DELETE'),
        ('queen.queue_defaults', 'INSERT UPDATE DELETE'),
        ('queen.consumer_groups_metadata', 'INSERT UPDATE DELETE'),
        ('queen.consumer_watermarks', 'INSERT UPDATE DELETE'),
        ('queen.consumer_polls', 'INSERT UPDATE DELETE'),
        ('queen.log_partitions', 'INSERT UPDATE DELETE'),
        ('queen.log_segment_keys', 'INSERT UPDATE DELETE'),
        ('queen.log_consumers', 'INSERT UPDATE DELETE'),
        ('queen.log_pauses', 'INSERT UPDATE DELETE'),
        ('queen.log_limits', 'INSERT UPDATE DELETE'),
        ('queen.log_share_limits', 'INSERT UPDATE DELETE'),
        ('queen.log_dlq', 'INSERT UPDATE DELETE'),
        ('queen.log_timers', 'INSERT UPDATE DELETE'),
        ('queen.log_staged', 'INSERT UPDATE DELETE'),
        ('queen.log_staged_delayed', 'INSERT UPDATE DELETE'),
        ('queen.log_staged_deletions', 'INSERT UPDATE DELETE'),
        ('queen.log_staged_shards', 'INSERT UPDATE'),
        ('queen.scan_starts', 'INSERT UPDATE DELETE'),
        ('queen.scan_rewinds', 'INSERT DELETE'),
        ('queen.log_schedules', 'INSERT UPDATE DELETE'),
        ('queen.webhooks', 'INSERT UPDATE DELETE'),
        ('queen.webhook_leases', 'INSERT UPDATE DELETE'),
        ('queen.sqs_queues', 'INSERT UPDATE DELETE'),
        ('queen.sqs_messages', 'INSERT UPDATE DELETE'),
        ('queen.sqs_counts', 'INSERT UPDATE DELETE'),
        ('queen.sqs_fairness', 'INSERT UPDATE DELETE'),
        ('queen.sqs_dedup', 'INSERT UPDATE DELETE'),
        ('queen.sqs_move_tasks', 'INSERT UPDATE DELETE'),
        ('queen.kv', 'INSERT UPDATE DELETE'),
        ('queen.spool_files', 'INSERT UPDATE DELETE'),
        ('queen.spool_fences', 'INSERT UPDATE DELETE'),
        ('queen.spool_reports', 'INSERT UPDATE DELETE'),
        ('queen.spool_erasures', 'INSERT UPDATE DELETE'),
        ('queen.ephemeral_queues', 'INSERT UPDATE DELETE'),
        ('queen.stats', 'INSERT UPDATE DELETE'),
        ('queen.partition_events', 'INSERT UPDATE DELETE'),
        ('queen.queue_lag_metrics', 'INSERT UPDATE DELETE'),
        ('queen.queue_parked_replica', 'INSERT UPDATE DELETE'),
        ('queen.retention_history', 'INSERT UPDATE DELETE'),
        ('queen.system_metrics', 'INSERT UPDATE DELETE'),
        ('queen.worker_metrics', 'INSERT UPDATE DELETE'),
        ('queen_streams.queries', 'INSERT UPDATE DELETE'),
        ('queen_streams.state', 'INSERT UPDATE DELETE')) AS t (name, changes)
$$;

-- Returns the GRANT statements for the privileges that a role lacks. A privilege counts whether it
-- is granted directly, through membership, as owner or through PUBLIC.
CREATE OR REPLACE FUNCTION queen.runtime_missing_v1(p_role TEXT)
RETURNS TEXT[]
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(array_agg(format('GRANT %s ON %s TO %I', m.rights, m.object, p_role) ORDER BY m.place, m.object COLLATE "C", m.rights), '{}')
    FROM (
        SELECT 1 AS place, 'CONNECT' AS rights, format('DATABASE %I', current_database()) AS object
        WHERE NOT has_database_privilege(p_role, current_database(), 'CONNECT')
        UNION ALL
        SELECT 2, 'USAGE', format('SCHEMA %I', n.nspname)
        FROM pg_catalog.pg_namespace AS n
        WHERE n.nspname IN ('queen', 'queen_streams') AND NOT has_schema_privilege(p_role, n.oid, 'USAGE')
        UNION ALL
        SELECT 3, string_agg(c.rights, ', ' ORDER BY c.place), 'TABLE ' || t.r_table
        FROM queen.runtime_tables_v1() AS t
        CROSS JOIN unnest('SELECT'::TEXT || t.r_changes) WITH ORDINALITY AS c (rights, place)
        WHERE NOT has_table_privilege(p_role, t.r_table::regclass, c.rights)
        GROUP BY t.r_table
        UNION ALL
        SELECT 4, 'USAGE', format('SEQUENCE %I.%I', n.nspname, k.relname)
        FROM pg_catalog.pg_class AS k JOIN pg_catalog.pg_namespace AS n ON n.oid = k.relnamespace
        WHERE n.nspname IN ('queen', 'queen_streams')
          -- CASE fixes the order of evaluation: has_sequence_privilege raises for other relations.
          AND CASE WHEN k.relkind = 'S' THEN NOT has_sequence_privilege(p_role, k.oid, 'USAGE') END
          -- The sequence of an identity column needs no privilege of its own.
          AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_depend AS d
                          WHERE d.classid = 'pg_catalog.pg_class'::regclass AND d.objid = k.oid AND d.deptype = 'i')
        UNION ALL
        SELECT 4, 'UPDATE', 'SEQUENCE queen.commit_check'
        WHERE NOT has_sequence_privilege(p_role, 'queen.commit_check', 'UPDATE')
        UNION ALL
        SELECT 5, 'EXECUTE', format('FUNCTION %s', p.oid::regprocedure)
        FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
        WHERE n.nspname IN ('queen', 'queen_streams') AND p.prorettype <> 'trigger'::regtype
          -- These are for applications and for the owner, who admits them.
          AND p.proname NOT IN ('send', 'ack', 'grant_application', 'revoke_application') AND NOT starts_with(p.proname, 'application_')
          AND NOT has_function_privilege(p_role, p.oid, 'EXECUTE')
    ) AS m
$$;

-- Grants a role the privileges that it lacks and returns the statements it ran. The caller must own
-- the schema. Call it again after every schema change.
CREATE OR REPLACE FUNCTION queen.grant_runtime_v1(p_role TEXT)
RETURNS TEXT[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_steps TEXT[];
    v_left  TEXT[];
    v_step  TEXT;
BEGIN
    IF NOT EXISTS (SELECT 1 FROM pg_catalog.pg_roles AS r WHERE r.rolname = p_role) THEN
        RAISE EXCEPTION 'role "%" does not exist', p_role USING ERRCODE = 'undefined_object';
    END IF;
    v_steps := queen.runtime_missing_v1(p_role);
    FOREACH v_step IN ARRAY v_steps LOOP
        EXECUTE v_step;
    END LOOP;
    -- GRANT only warns when the caller has some privilege on the object but may not grant it.
    v_left := queen.runtime_missing_v1(p_role);
    IF cardinality(v_left) > 0 THEN
        RAISE EXCEPTION 'role "%" still lacks: %', p_role, array_to_string(v_left, '; ') USING ERRCODE = 'insufficient_privilege';
    END IF;
    RETURN v_steps;
END
$$;

-- Lets every role that may write segments read and change a table. p_changes is as in runtime_tables_v1.
-- A migration calls it, so that running services keep working even if the upgrade does not name their role.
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
