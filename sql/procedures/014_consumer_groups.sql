-- Consumer groups: changing the subscription time. Seeks and deletions are in 010_log_admin.sql.
--
-- Locks: the subscriptions by ascending id, then the watermarks by ascending queue id.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Sets, on all of a group's subscriptions, where the group starts in partitions that it has not
-- read yet. It affects neither existing cursors nor those that an unfinished seeding will create.
CREATE OR REPLACE FUNCTION queen.update_consumer_group_subscription_v1(
    p_group     TEXT,
    p_timestamp TIMESTAMPTZ,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_ids  UUID[];
    v_rows INTEGER;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    v_ids := ARRAY(
        SELECT m.id FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.partition_name <> '*' -- those rows hold only a conflation policy
        ORDER BY m.id
        FOR NO KEY UPDATE);
    UPDATE queen.consumer_groups_metadata AS m SET subscription_timestamp = p_timestamp, moved_at = clock_timestamp()
    WHERE m.id = ANY (v_ids);
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    v_ids := ARRAY(
        SELECT w.queue_id
        FROM queen.queues AS q
        JOIN queen.consumer_watermarks AS w ON w.queue_id = q.id AND w.consumer_group = p_group
        WHERE q.tenant_id = p_tenant
        ORDER BY w.queue_id
        FOR UPDATE OF w);
    DELETE FROM queen.consumer_watermarks AS w WHERE w.queue_id = ANY (v_ids) AND w.consumer_group = p_group;
    RETURN jsonb_build_object('success', TRUE, 'consumerGroup', p_group, 'newTimestamp', queen.iso_ms_v1(p_timestamp),
        'rowsUpdated', v_rows);
END
$$;
