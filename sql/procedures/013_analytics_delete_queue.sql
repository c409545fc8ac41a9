-- Queue deletion.
--
-- Locks, in this order, each set in one statement (invariant lock-order):
--   1. The queue row FOR UPDATE, so that no partition is added and no group is seeded or moved.
--   2. The advisory lock log_deletion_key_v1, so that no pop creates a cursor.
--   3. The partitions FOR NO KEY UPDATE by id, which stops pushes.
--   4. Their cursors FOR UPDATE by (partition_id, consumer_group).
--   5. The partitions again, FOR UPDATE, so that no timer adds a dead letter.
--   6. Their dead letters FOR UPDATE by id.
--   7. The subscriptions FOR UPDATE by id, then the watermarks by group. A subscription change
--      locks both in this order across queues.
-- Step 5 must follow step 4. An ack and a pop in one transaction update a cursor twice, and the
-- second update rechecks the foreign key, which locks the partition FOR KEY SHARE after the cursor.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Deletes a queue and everything that belongs to it. Sidecar rows and dead letters have no foreign
-- key and are deleted explicitly. The cascade deletes partitions, segments, cursors, watermarks,
-- subscriptions, metrics and statistics. Traces and retention history are kept.
--
-- A push that was waiting for one of the partitions raises 40001 without writing anything, and its
-- retry creates the queue again.
CREATE OR REPLACE FUNCTION queen.delete_queue_v1(
    p_queue  TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_queue UUID;
    v_pids  UUID[];
BEGIN
    SELECT q.id INTO v_queue
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_queue
    FOR UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('deleted', FALSE, 'queue', p_queue, 'existed', FALSE,
            'message', 'Queue not found, nothing was deleted');
    END IF;

    PERFORM pg_advisory_xact_lock(queen.log_deletion_key_v1(v_queue));
    SELECT COALESCE(array_agg(l.id), '{}') INTO v_pids
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.queue_id = v_queue
        ORDER BY p.id
        FOR NO KEY UPDATE
    ) AS l;
    PERFORM 1
    FROM queen.log_consumers AS c
    WHERE c.partition_id = ANY (v_pids)
    ORDER BY c.partition_id, c.consumer_group COLLATE "C"
    FOR UPDATE;
    PERFORM 1 FROM queen.log_partitions AS p WHERE p.queue_id = v_queue ORDER BY p.id FOR UPDATE;

    DELETE FROM queen.log_txns AS t WHERE t.partition_id = ANY (v_pids);
    PERFORM 1 FROM queen.log_dlq AS d WHERE d.partition_id = ANY (v_pids) ORDER BY d.id FOR UPDATE;
    DELETE FROM queen.log_dlq AS d WHERE d.partition_id = ANY (v_pids);
    PERFORM 1 FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = v_queue ORDER BY m.id FOR UPDATE;
    PERFORM 1 FROM queen.consumer_watermarks AS w WHERE w.queue_id = v_queue ORDER BY w.consumer_group COLLATE "C" FOR UPDATE;
    DELETE FROM queen.queues AS q WHERE q.id = v_queue;
    RETURN jsonb_build_object('deleted', TRUE, 'queue', p_queue, 'existed', TRUE);
END
$$;
