-- Generation 5 to 6: what changes together with the procedures.

-- Functions that are gone, or whose signature has changed.
DROP FUNCTION IF EXISTS queen.get_queue_detail_v2(TEXT, UUID);
DROP FUNCTION IF EXISTS queen.get_queue_v2(TEXT, UUID);
DROP FUNCTION IF EXISTS queen.log_ack_at_v1(UUID, TEXT, TEXT, BIGINT, BOOLEAN, INTEGER, BOOLEAN);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID, UUID[],
    TIMESTAMPTZ[], BIGINT);
DROP FUNCTION IF EXISTS queen.log_pop_multi_v1(UUID, TEXT, TEXT, TEXT[], INTEGER[], INTEGER[], TEXT[], BIGINT[], BOOLEAN[], BOOLEAN, UUID[], BIGINT[],
    TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_queue_depth_v1(TEXT, TEXT, UUID);
DROP FUNCTION IF EXISTS queen.log_renew_lanes_v1(TEXT, INTEGER, UUID[], TEXT[]);
DROP FUNCTION IF EXISTS queen.log_seek_partition_v1(TEXT, TEXT, TEXT, BOOLEAN, TIMESTAMPTZ, UUID);
DROP FUNCTION IF EXISTS queen.log_timers_dlq_v1(UUID[], TEXT[], TEXT[], JSONB[], TEXT[], INTEGER, TIMESTAMPTZ);
DROP FUNCTION IF EXISTS queen.queue_partitions_v1(UUID, BOOLEAN);

-- The services also begin to delete from message_traces.
SELECT queen.grant_added_table_v1(t.r_table::regclass, t.r_changes) FROM queen.runtime_tables_v1() AS t
WHERE t.r_table IN (
    'queen.application_roles', 'queen.ephemeral_queues', 'queen.ephemeral_quota', 'queen.log_pauses', 'queen.log_schedules',
    'queen.log_segment_keys', 'queen.log_staged', 'queen.log_staged_delayed', 'queen.log_staged_shards', 'queen.spool_fences',
    'queen.spool_files', 'queen_streams.quota', 'queen.message_traces');
