-- Consumer group management: seeking a group and deleting it.
--
-- Locks, in this order, each set ascending in one statement (invariant lock-order):
--   1. The queue row FOR KEY SHARE, which excludes queue deletion.
--   2. The group's advisory lock (log_group_key_v1): shared, or exclusive instead of 3 and 4.
--   3. The advisory lock log_registration_key_v1, so that no pop creates cursors for the group.
--   4. The advisory lock log_seeding_key_v1, so that seeding creates none either.
--   5. Partition rows FOR KEY SHARE, which excludes cleanup.
--   6. Cursor rows, by id. The ranges of an unordered partition follow its cursor.
--   7. The group's subscription rows, then its webhook.
--   8. The empty-scan watermark. It comes last, so that a concurrent empty scan finishes first
--      and its watermark is then deleted.
-- The group __sqs__ adds the locks of 026_sqs/log.sql.
-- The broker works in steps of a few thousand partitions, one transaction each, so a failure can
-- leave some partitions changed and others not.

-- Starts a change to a group's cursors in one queue by taking the locks that precede the partition
-- locks. Returns the queue id, or NULL for an unknown queue.
CREATE OR REPLACE FUNCTION queen.log_group_hold_v1(p_group TEXT, p_queue TEXT, p_tenant UUID)
RETURNS UUID
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID;
BEGIN
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue FOR KEY SHARE;
    IF FOUND AND NOT queen.log_holds_group_v1(p_tenant, p_group) THEN
        PERFORM pg_advisory_xact_lock_shared(queen.log_group_key_v1(p_tenant, p_group));
        PERFORM pg_advisory_xact_lock(queen.log_registration_key_v1(v_queue, p_group));
        PERFORM pg_advisory_xact_lock(queen.log_seeding_key_v1(v_queue, p_group));
    END IF;
    RETURN v_queue;
END
$$;

-- Finishes a change to a group's cursors in one queue. Partitions that were not written recently
-- may have become pending. Setting moved_at tells the hot list so, and deleting the empty-scan
-- watermark tells the candidate scan. moved_at is set after all lock waits, because the hot list
-- only looks a few seconds back.
CREATE OR REPLACE FUNCTION queen.log_group_moved_v1(p_queue_id UUID, p_group TEXT)
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    SELECT 1 FROM queen.consumer_groups_metadata AS m
    WHERE m.queue_id = p_queue_id AND m.consumer_group = p_group AND m.partition_name = '' FOR NO KEY UPDATE;
    DELETE FROM queen.consumer_watermarks AS w WHERE w.queue_id = p_queue_id AND w.consumer_group = p_group;
    UPDATE queen.consumer_groups_metadata AS m SET moved_at = clock_timestamp()
    WHERE m.queue_id = p_queue_id AND m.consumer_group = p_group AND m.partition_name = '';
$$;

-- Converts an autoAck claim of the offsets p_first to p_last, which the broker could not deliver,
-- into a lease, so that the messages are redelivered when it expires. Takes the same locks as a
-- seek. Returns FALSE and changes nothing if the cursor has moved since the claim.
CREATE OR REPLACE FUNCTION queen.log_undo_auto_ack_v1(p_pid UUID, p_group TEXT, p_worker TEXT, p_first BIGINT, p_last BIGINT)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue RECORD;
BEGIN
    PERFORM queen.require_active_partitions_v1(ARRAY[p_pid]);
    SELECT q.id, q.name, q.tenant_id, q.lease_time INTO v_queue
    FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE p.id = p_pid;
    IF NOT FOUND OR queen.log_group_hold_v1(p_group, v_queue.name, v_queue.tenant_id) IS NULL THEN
        RETURN FALSE;
    END IF;
    IF queen.log_unordered_v1(p_pid) THEN -- the messages get a range, which the next statement leases
        UPDATE queen.log_consumers AS c
        SET committed = least(c.committed, p_first - 1), review_at = least(c.review_at, clock_timestamp())
        WHERE c.partition_id = p_pid AND c.consumer_group = p_group AND c.assigned_end >= p_last;
        IF FOUND THEN
            INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, range_end)
            VALUES (queen.log_new_range_id_v1(p_pid), p_group, p_last, p_last) RETURNING partition_id INTO p_pid;
        END IF;
    END IF;
    UPDATE queen.log_consumers AS c
    SET committed = p_first - 1, total_consumed = c.total_consumed - (p_last - p_first + 1),
        worker_id = p_worker, batch_end = p_last, lease_acquired_at = clock_timestamp(),
        lease_expires_at = clock_timestamp() + make_interval(secs => v_queue.lease_time)
    WHERE c.partition_id = p_pid AND c.consumer_group = p_group AND c.committed = p_last AND c.worker_id IS NULL;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue.id, p_group);
    RETURN TRUE;
END
$$;

-- If any of some partitions is unordered, locks the cursors and ranges of all in the lock order, for a group or, if that is NULL, for
-- every group. A claim adds ranges until its cursor is locked, and an ack may divide one, so the search is repeated until it finds no more.
CREATE OR REPLACE FUNCTION queen.log_lock_ranges_v1(p_pids UUID[], p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_pid    UUID;
    v_count  BIGINT;
    v_before BIGINT;
BEGIN
    FOR v_pid IN SELECT u FROM unnest(p_pids) AS u WHERE EXISTS (SELECT FROM unnest(p_pids) AS x WHERE queen.log_unordered_v1(x)) ORDER BY 1 LOOP
        PERFORM FROM queen.log_consumers AS c WHERE c.partition_id = v_pid AND (c.consumer_group <> p_group) IS NOT TRUE
        ORDER BY c.consumer_group COLLATE "C" FOR UPDATE;
        v_count := 0;
        WHILE queen.log_unordered_v1(v_pid) LOOP
            v_before := v_count;
            PERFORM FROM queen.log_consumers AS r
            WHERE r.partition_id > v_pid AND r.partition_id <= queen.log_last_cursor_id_v1(v_pid) AND (r.consumer_group <> p_group) IS NOT TRUE
            ORDER BY r.partition_id FOR UPDATE;
            GET DIAGNOSTICS v_count = ROW_COUNT;
            EXIT WHEN v_count = v_before;
        END LOOP;
    END LOOP;
END
$$;

-- Deletes the ranges of a group in some partitions, with their leases and holds. Each cursor is left at its first open message.
CREATE OR REPLACE FUNCTION queen.log_delete_ranges_v1(p_pids UUID[], p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_pid UUID;
    v_ids UUID[];
BEGIN
    PERFORM queen.log_lock_ranges_v1(p_pids, p_group);
    FOR v_pid IN SELECT u FROM unnest(p_pids) AS u WHERE queen.log_unordered_v1(u) ORDER BY 1 LOOP
        v_ids := ARRAY(SELECT r.partition_id FROM queen.log_ranges_v1(v_pid, p_group) AS r);
        PERFORM queen.log_review_ranges_v1(v_pid, p_group) WHERE v_ids <> '{}';
        UPDATE queen.log_consumers AS c
        SET assigned_end = NULL, review_at = NULL, total_consumed = queen.log_total_consumed_v1(c),
            skipped = queen.log_skipped_after_v1(c.skipped, c.committed, c.committed, NULL)
        WHERE c.partition_id = v_pid AND c.consumer_group = p_group;
        DELETE FROM queen.log_consumers AS c WHERE c.partition_id = ANY (v_ids) AND c.consumer_group = p_group;
    END LOOP;
END
$$;

-- Moves a group's cursors to the end, or to just before the first segment not older than
-- p_timestamp. The caller holds the partition locks and passes the partitions' offsets in id order.
-- Any lease, wait or halt ends, and the attempt count is reset. A seek to the end never moves a
-- cursor backwards. The timestamp -infinity stands for the start.
CREATE OR REPLACE FUNCTION queen.log_seek_set_v1(
    p_pids UUID[], p_lasts BIGINT[], p_starts BIGINT[], p_group TEXT, p_to_end BOOLEAN, p_timestamp TIMESTAMPTZ)
RETURNS VOID
LANGUAGE sql VOLATILE
SET jit = off
AS $$
    SELECT queen.sqs_prepare_seek_v1(p_pids) WHERE p_group = '__sqs__';
    SELECT queen.log_delete_ranges_v1(p_pids, p_group);
    INSERT INTO queen.log_consumers AS c (partition_id, consumer_group, committed, skipped)
    SELECT l.pid, p_group, t.committed, queen.log_skipped_at_start_v1(l.start, t.committed, 'seek')
    FROM unnest(p_pids, p_lasts, p_starts) WITH ORDINALITY AS l (pid, last, start, ord)
    CROSS JOIN LATERAL (
        SELECT CASE WHEN p_to_end THEN l.last ELSE queen.log_seed_offset_v1(l.pid, l.start, l.last, p_timestamp) END OFFSET 0) AS t (committed)
    ORDER BY l.ord
    ON CONFLICT (partition_id, consumer_group) DO UPDATE
    SET committed = CASE WHEN p_to_end THEN greatest(c.committed, excluded.committed) ELSE excluded.committed END,
        skipped = queen.log_skipped_after_v1(c.skipped, c.committed, greatest(CASE WHEN p_to_end THEN c.committed END, excluded.committed), 'seek'),
        batch_end = NULL, worker_id = NULL, lease_expires_at = NULL, lease_acquired_at = NULL, delivered_end = NULL, implicit_acks = NULL,
        batch_retry_count = 0, attempt_offset = NULL, attempt_count = 0, superseded = queen.log_supersede_v1(c.superseded, c.worker_id);
    SELECT queen.sqs_follow_seek_v1(p_pids) WHERE p_group = '__sqs__';
    SELECT queen.log_release_holds_v1(p_pids, p_group);
$$;

-- Describes the target of a seek in its response.
CREATE OR REPLACE FUNCTION queen.log_seek_target_v1(p_to_end BOOLEAN, p_timestamp TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('seekToEnd', p_to_end, 'targetTimestamp', CASE WHEN NOT p_to_end THEN queen.iso_ms_v1(p_timestamp) END)
        || CASE WHEN NOT p_to_end AND p_timestamp = '-infinity' THEN '{"seekToStart": true}' ELSE '{}' END::JSONB
$$;

-- Calls log_seek_set_v1 for one partition.
CREATE OR REPLACE FUNCTION queen.log_seek_one_v1(
    p_partition_id UUID,
    p_last_offset  BIGINT,
    p_log_start    BIGINT,
    p_group        TEXT,
    p_to_end       BOOLEAN,
    p_timestamp    TIMESTAMPTZ
)
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_seek_set_v1(ARRAY[p_partition_id], ARRAY[p_last_offset], ARRAY[p_log_start], p_group, p_to_end, p_timestamp)
$$;

-- Returns the error response for a seek without a target, or NULL if it has one.
CREATE OR REPLACE FUNCTION queen.log_seek_fault_v1(p_to_end BOOLEAN, p_timestamp TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN NOT COALESCE(p_to_end, FALSE) AND p_timestamp IS NULL
                THEN '{"success": false, "error": "Must specify either toEnd=true or a timestamp"}'::JSONB END
$$;

-- Returns the error response for a seek in a queue that is unknown or has no partitions.
CREATE OR REPLACE FUNCTION queen.log_seek_queue_fault_v1(p_group TEXT, p_queue TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('success', FALSE, 'error', 'Queue not found or has no partitions',
        'consumerGroup', p_group, 'queueName', p_queue, 'partitionsUpdated', 0)
$$;

-- Returns the error response for a seek in an unknown partition or to an offset outside it, or else NULL.
CREATE OR REPLACE FUNCTION queen.log_seek_partition_fault_v1(p queen.log_partitions, p_offset BIGINT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT CASE
        WHEN p.id IS NULL THEN jsonb_build_object('success', FALSE, 'error', 'Partition not found')
        WHEN p_offset NOT BETWEEN p.log_start AND p.last_offset + 1 THEN jsonb_build_object('success', FALSE, 'invalid', 'offset', 'error', format(
            'offset %s is out of range: this partition allows %s (its start) to %s (its end)', p_offset, p.log_start, p.last_offset + 1)) END
$$;

-- Subscribes a group that a seek over the queue has created, so that later partitions count as its
-- backlog. A named group that has popped the queue already has a row, and is left unchanged.
-- The caller holds the locks of log_group_hold_v1.
CREATE OR REPLACE FUNCTION queen.log_seek_subscribe_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT, p_to_end BOOLEAN, p_timestamp TIMESTAMPTZ)
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    INSERT INTO queen.consumer_groups_metadata (tenant_id, consumer_group, queue_id, partition_name, subscription_mode, subscription_timestamp)
    SELECT p_tenant, p_group, p_queue_id, 'seek',
           CASE WHEN p_to_end OR p_timestamp > now() THEN 'new' WHEN p_timestamp > 'epoch' THEN 'timestamp' ELSE 'all' END,
           CASE WHEN p_to_end OR p_timestamp > now() THEN now() ELSE greatest(p_timestamp, 'epoch') END
    WHERE p_group <> '__QUEUE_MODE__'
      AND NOT EXISTS (SELECT FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = p_queue_id AND m.consumer_group = p_group)
$$;

-- Runs one step of a seek over a queue: at most p_limit partitions with ids above p_after. r_after
-- is where the next step starts, or NULL after the last step. r_done is p_done plus the partitions
-- moved by this step. r_answer is the response to send if this was the last step.
CREATE OR REPLACE FUNCTION queen.log_seek_step_v1(
    p_group      TEXT,
    p_queue      TEXT,
    p_to_end     BOOLEAN,
    p_timestamp  TIMESTAMPTZ,
    p_tenant     UUID,
    p_after      UUID,
    p_limit      INTEGER,
    p_done       BIGINT,
    OUT r_after  UUID,
    OUT r_done   BIGINT,
    OUT r_answer JSONB
)
LANGUAGE plpgsql VOLATILE
SET jit = off
AS $$
DECLARE
    v_to_end BOOLEAN := COALESCE(p_to_end, FALSE);
    v_queue  UUID;
    v_pids   UUID[];
    v_lasts  BIGINT[];
    v_starts BIGINT[];
    v_n      INTEGER;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    r_done := p_done;
    r_answer := queen.log_seek_fault_v1(p_to_end, p_timestamp);
    IF r_answer IS NOT NULL THEN
        RETURN;
    END IF;
    v_queue := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    -- EXECUTE plans for this very queue, as in log_pop_sample_v1.
    EXECUTE $q$
        SELECT array_agg(l.id ORDER BY l.id), array_agg(l.last_offset ORDER BY l.id), array_agg(l.log_start ORDER BY l.id), count(*)
        FROM (
            SELECT p.id, p.last_offset, p.log_start FROM queen.log_partitions AS p
            WHERE p.queue_id = $1 AND p.id > $2
            ORDER BY p.id
            LIMIT $3
            FOR KEY SHARE
        ) AS l $q$
    INTO v_pids, v_lasts, v_starts, v_n USING v_queue, p_after, p_limit;
    PERFORM queen.log_seek_set_v1(v_pids, v_lasts, v_starts, p_group, v_to_end, p_timestamp);
    IF v_n > 0 THEN
        PERFORM queen.log_seek_subscribe_v1(p_tenant, v_queue, p_group, v_to_end, p_timestamp);
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue, p_group);

    r_done := p_done + v_n;
    IF v_n >= p_limit THEN
        r_after := v_pids[v_n];
    END IF;
    r_answer := CASE WHEN r_done = 0
        THEN queen.log_seek_queue_fault_v1(p_group, p_queue)
        ELSE jsonb_build_object('success', TRUE, 'consumerGroup', p_group, 'queueName', p_queue, 'partitionsUpdated', r_done)
             || queen.log_seek_target_v1(v_to_end, p_timestamp) END;
END
$$;

-- Seeks in one partition, and without p_offset in both of its logs. With p_offset, the next message is the one at that offset, which may lie
-- anywhere from the first retained message to the next one to be written.
CREATE OR REPLACE FUNCTION queen.log_seek_partition_v1(
    p_group     TEXT,
    p_queue     TEXT,
    p_partition TEXT,
    p_to_end    BOOLEAN DEFAULT FALSE,
    p_timestamp TIMESTAMPTZ DEFAULT NULL,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_offset    BIGINT DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_to_end    BOOLEAN := COALESCE(p_to_end, FALSE);
    v_error     JSONB := queen.log_seek_fault_v1(p_to_end, p_timestamp);
    v_queue     UUID;
    v_partition queen.log_partitions;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_error IS NOT NULL AND p_offset IS NULL THEN
        RETURN v_error;
    END IF;
    v_queue := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_error := queen.log_seek_partition_fault_v1(NULL, NULL);
    FOR v_partition IN
        SELECT * FROM queen.log_partitions AS p
        WHERE p.id = ANY (ARRAY(SELECT n.id FROM queen.log_logs_named_v1(v_queue, p_partition) AS n LIMIT CASE WHEN p_offset IS NOT NULL THEN 1 END))
        ORDER BY p.id FOR KEY SHARE
    LOOP
        v_error := queen.log_seek_partition_fault_v1(v_partition, p_offset);
        EXIT WHEN v_error IS NOT NULL;
        IF p_offset IS NOT NULL THEN
            -- No segment is as new as infinity, so the cursor goes to the offset that is passed as the last one.
            PERFORM queen.log_seek_one_v1(v_partition.id, p_offset - 1, v_partition.log_start, p_group, FALSE, 'infinity');
        ELSE
            PERFORM queen.log_seek_one_v1(v_partition.id, v_partition.last_offset, v_partition.log_start, p_group, v_to_end, p_timestamp);
        END IF;
    END LOOP;
    IF v_error IS NOT NULL THEN
        RETURN v_error;
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue, p_group);
    RETURN jsonb_build_object('success', TRUE, 'consumerGroup', p_group, 'queueName', p_queue, 'updated', TRUE)
        || queen.log_name_json_v1('partitionName', p_partition) || queen.log_seek_target_v1(v_to_end, p_timestamp) || jsonb_strip_nulls(jsonb_build_object('offset', p_offset));
END
$$;

-- Runs one step of deleting a group from a queue or, if p_queue is NULL, deletes its subscriptions
-- by namespace and task. r_after, r_done and r_answer are as in log_seek_step_v1.
--
-- Only the first step deletes the subscription, the pauses and the webhook. A webhook's subscription also goes
-- without p_delete_metadata, or its next pop would get every message again. If a consumer subscribes again in the
-- meantime, its new subscription survives, and any new cursors that later steps delete are seeded
-- from it again with the same result. Deleting the group __sqs__ turns an SQS queue into a native one.
CREATE OR REPLACE FUNCTION queen.log_delete_group_step_v1(
    p_group           TEXT,
    p_queue           TEXT,
    p_delete_metadata BOOLEAN,
    p_tenant          UUID,
    p_after           UUID,
    p_limit           INTEGER,
    p_done            BIGINT,
    OUT r_after       UUID,
    OUT r_done        BIGINT,
    OUT r_answer      JSONB
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue UUID := queen.log_group_hold_v1(p_group, p_queue, p_tenant);
    v_pids  UUID[];
    v_rows  UUID[];
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    p_delete_metadata := p_delete_metadata
        OR EXISTS (SELECT FROM queen.webhooks AS w WHERE w.tenant_id = p_tenant AND w.queue = p_queue AND w.consumer_group = p_group);
    IF p_group = '__sqs__' THEN
        p_delete_metadata := queen.sqs_switch_v1(v_queue, FALSE) OR p_delete_metadata;
    END IF;
    v_pids := ARRAY(
        SELECT c.partition_id
        FROM queen.log_partitions AS p
        JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE p.queue_id = v_queue AND p.id > p_after
        ORDER BY c.partition_id
        LIMIT p_limit);
    PERFORM queen.log_delete_ranges_v1(v_pids, p_group);
    PERFORM FROM queen.log_consumers AS c WHERE c.partition_id = ANY (v_pids) AND c.consumer_group = p_group ORDER BY c.partition_id FOR UPDATE;
    DELETE FROM queen.log_consumers AS c WHERE c.partition_id = ANY (v_pids) AND c.consumer_group = p_group;
    IF p_group = '__sqs__' THEN
        PERFORM queen.sqs_delete_through_v1(p.id, p.last_offset) FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids);
        DELETE FROM queen.sqs_queues AS s WHERE s.queue_id = v_queue AND NOT (SELECT q.has_sqs FROM queen.queues AS q WHERE q.id = v_queue);
    END IF;
    IF p_delete_metadata AND p_after = '00000000-0000-0000-0000-000000000000' AND (p_queue IS NULL OR v_queue IS NOT NULL) THEN
        v_rows := ARRAY(
            SELECT m.id FROM queen.consumer_groups_metadata AS m
            WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND (m.queue_id = v_queue OR m.queue_id IS NULL)
            ORDER BY m.id
            FOR UPDATE);
        DELETE FROM queen.consumer_groups_metadata AS m WHERE m.id = ANY (v_rows) AND m.queue_id IS NOT DISTINCT FROM v_queue;
        UPDATE queen.consumer_groups_metadata AS m -- those that are left are by namespace or task
        SET deleted_from = ARRAY(SELECT q.id FROM queen.queues AS q WHERE q.id = ANY (m.deleted_from || v_queue))
        WHERE m.id = ANY (v_rows);
    END IF;
    IF p_after = '00000000-0000-0000-0000-000000000000' THEN
        UPDATE queen.consumer_groups_metadata AS m SET seed_page = NULL, seed_from = NULL
        WHERE m.queue_id = v_queue AND m.consumer_group = p_group AND m.partition_name = '';
    END IF;
    PERFORM queen.log_group_moved_v1(v_queue, p_group);
    IF p_delete_metadata AND p_after = '00000000-0000-0000-0000-000000000000' THEN
        PERFORM queen.log_delete_limits_v1(v_queue, p_group);
        PERFORM queen.log_delete_pauses_v1(v_queue, p_group);
    END IF;

    r_done := p_done + cardinality(v_pids);
    IF cardinality(v_pids) >= p_limit THEN
        r_after := v_pids[p_limit];
    END IF;
    r_answer := jsonb_build_object('success', TRUE, 'consumerGroup', p_group, 'deletedPartitions', r_done,
        'metadataDeleted', COALESCE(p_delete_metadata, FALSE));
END
$$;

-- Returns the names of the queues in which a group has a subscription, a watermark, a pause, a limit or a cursor.
CREATE OR REPLACE FUNCTION queen.log_group_queues_v1(
    p_group  TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_queue TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT q.name::TEXT
    FROM queen.queues AS q
    WHERE q.tenant_id = p_tenant AND (
        EXISTS (SELECT 1 FROM queen.consumer_groups_metadata AS m WHERE m.queue_id = q.id AND m.consumer_group = p_group)
        OR EXISTS (SELECT 1 FROM queen.consumer_watermarks AS w WHERE w.queue_id = q.id AND w.consumer_group = p_group)
        OR queen.log_paused_or_limited_v1(q.id, p_group)
        OR EXISTS (SELECT 1 FROM queen.log_partitions AS p
                   JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
                   WHERE p.queue_id = q.id))
    ORDER BY q.name COLLATE "C"
$$;
