-- Generation 6 to 7: what changes together with the procedures.

-- Functions that are gone, or whose signature has changed.
DROP FUNCTION IF EXISTS queen.log_hotlist_recent_v2(UUID[], TEXT[], TEXT[], INTEGER, INTEGER, INTEGER);
DROP FUNCTION IF EXISTS queen.log_hotlist_watch_v2(UUID[], TEXT[], TEXT[], INTEGER, INTEGER, INTEGER[], TEXT[], INTEGER);

-- The services also begin to delete from kv_usage.
SELECT queen.grant_added_table_v1(t.r_table::regclass, t.r_changes) FROM queen.runtime_tables_v1() AS t
WHERE t.r_table IN (
    'queen.backlog_counts', 'queen.backlog_samples', 'queen.consumer_polls', 'queen.kv_usage', 'queen.log_staged_deletions',
    'queen.log_writes', 'queen.scan_rewinds', 'queen.scan_starts', 'queen.spool_erasures', 'queen.spool_reports',
    'queen.sqs_dedup', 'queen.sqs_messages', 'queen.sqs_move_tasks', 'queen.sqs_queues', 'queen.suspended_tenants',
    'queen.tenant_stats', 'queen.webhook_leases', 'queen.webhooks');
