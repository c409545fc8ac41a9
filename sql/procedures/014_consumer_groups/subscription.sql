-- Consumer groups: changing the subscription time. Seeks and deletions are in 010_log_admin/groups.sql.
--
-- Locks: cursors FOR UPDATE SKIP LOCKED, the subscriptions by ascending id, then the watermarks by ascending queue id.

-- Sets, on all of a group's subscriptions, where the group starts in partitions that it has not
-- read yet. It deletes the unused cursors that were created with their partition, so that their first contact
-- decides. It affects neither other cursors nor those that an unfinished seeding will create.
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
    DELETE FROM queen.log_consumers AS l
    WHERE l.ctid = ANY (ARRAY(
        SELECT c.ctid FROM queen.consumer_groups_metadata AS m
        JOIN queen.log_partitions AS p ON p.queue_id = m.queue_id
        JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.partition_name = '' AND c.created_at = p.created_at
          AND c.committed = -1 AND c.total_consumed = 0 AND c.lease_acquired_at IS NULL
        FOR UPDATE OF c SKIP LOCKED));
    v_ids := ARRAY(
        SELECT m.id FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.partition_name <> '*' -- those rows have only a conflation policy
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
