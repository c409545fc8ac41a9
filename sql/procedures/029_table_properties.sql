-- Properties that are set once all tables exist: every table has a replica identity, PUBLIC has no
-- privileges, and runtime roles can use what an upgrade has added.
--
-- Locks: setting a replica identity takes ACCESS EXCLUSIVE on one metrics table and changes only
-- the catalogue. Grants block no reader or writer.
-- Re-applying is safe: each block changes only what differs.

-- Under a publication, PostgreSQL rejects every UPDATE and DELETE of a table that has no
-- replica identity. These two tables have no primary key.
DO $$
BEGIN
    IF NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_class AS c
        WHERE c.oid = 'queen.queue_lag_metrics'::regclass
          AND (c.relreplident = 'f' OR EXISTS (SELECT 1 FROM pg_catalog.pg_index AS i WHERE i.indrelid = c.oid AND i.indisreplident))
    ) THEN
        ALTER TABLE queen.queue_lag_metrics REPLICA IDENTITY USING INDEX queue_lag_metrics_bucket_time_queue_id_key;
    END IF;
END
$$;

DO $$
BEGIN
    IF (SELECT c.relreplident <> 'f' FROM pg_catalog.pg_class AS c WHERE c.oid = 'queen.partition_events'::regclass) THEN
        ALTER TABLE queen.partition_events REPLICA IDENTITY FULL;
    END IF;
END
$$;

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

-- A role that may write segments calls await_standby_v1 and log_move_offsets_v1, also if the upgrade does not name it.
DO $$
DECLARE
    v_role NAME;
BEGIN
    FOR v_role IN
        SELECT r.rolname
        FROM pg_catalog.pg_class AS c CROSS JOIN aclexplode(c.relacl) AS x JOIN pg_catalog.pg_roles AS r ON r.oid = x.grantee
        WHERE c.oid = 'queen.log_segments'::regclass AND x.privilege_type = 'INSERT'
          AND NOT (has_sequence_privilege(r.oid, 'queen.commit_check', 'UPDATE') AND has_sequence_privilege(r.oid, 'queen.offsets_left_behind', 'USAGE'))
    LOOP
        EXECUTE format('GRANT USAGE, UPDATE ON SEQUENCE queen.commit_check TO %I', v_role);
        EXECUTE format('GRANT USAGE ON SEQUENCE queen.offsets_left_behind TO %I', v_role);
    END LOOP;
END
$$;

-- A role that may write segments also needs the tables that later generations add, and DELETE on the traces
-- and on kv_usage. These grants keep the runtime roles of an upgraded database working if the upgrade does
-- not name them.
SELECT queen.grant_added_table_v1(t.r_table::regclass, t.r_changes)
FROM queen.runtime_tables_v1() AS t
WHERE t.r_table IN ('queen.tenant_stats', 'queen.kv_usage',
                    'queen.log_segment_keys', 'queen.spool_files', 'queen.spool_fences', 'queen.ephemeral_queues',
                    'queen.spool_reports', 'queen.spool_erasures',
                    'queen.ephemeral_quota', 'queen_streams.quota', 'queen.log_pauses', 'queen.message_traces',
                    'queen.log_staged', 'queen.log_staged_delayed', 'queen.log_staged_shards', 'queen.log_schedules', 'queen.scan_starts', 'queen.scan_rewinds',
                    'queen.application_roles', 'queen.log_staged_deletions', 'queen.log_writes', 'queen.webhooks', 'queen.webhook_leases',
                    'queen.backlog_samples', 'queen.backlog_counts', 'queen.consumer_polls', 'queen.suspended_tenants',
                    'queen.sqs_queues', 'queen.sqs_messages', 'queen.sqs_counts', 'queen.sqs_fairness', 'queen.sqs_dedup', 'queen.sqs_move_tasks');
