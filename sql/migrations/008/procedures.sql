-- Generation 7 to 8: what changes together with the procedures.

-- Functions that are gone, or whose signature has changed.
DROP FUNCTION IF EXISTS queen.grant_application(TEXT, UUID);
DROP FUNCTION IF EXISTS queen.log_dlq_move_v1(UUID, TEXT, UUID[], INTEGER[], BYTEA[], BYTEA[], BIGINT[], INTEGER[], UUID[], BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_dlq_replay_v1(UUID, TEXT, TEXT, BYTEA, BYTEA, UUID);
DROP FUNCTION IF EXISTS queen.log_redrive_move_v1(UUID, TEXT, TEXT[], INTEGER[], BYTEA[], BYTEA[], UUID[]);

SELECT queen.grant_added_table_v1(t.r_table::regclass, t.r_changes) FROM queen.runtime_tables_v1() AS t
WHERE t.r_table IN (
    'queen.log_limits', 'queen.queue_defaults', 'queen.sqs_counts', 'queen.sqs_fairness');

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

-- Counts the open messages of the SQS queues that have no counts yet.
SELECT queen.sqs_recount_v1(s.queue_id) FROM queen.sqs_queues AS s
WHERE NOT EXISTS (SELECT FROM queen.sqs_counts AS c WHERE c.queue_id = s.queue_id);
