-- Moving messages between SQS queues, as dead letters or for a move task, and the state of move tasks. SQL cannot
-- read a segment, so sqs_receive_v1 hides the messages, and a broker packs their copies.
--
-- Locks of a move: the target's queue row, log_hold_queues_v1 and the target's partitions, the source's cursors and open messages, the remaining locks of
-- a push, and the task. The other functions lock only tasks and the row of sqs_queues.

-- Deletes messages from one queue and stores their copies in another. The arrays are as in send.sql and delete.sql.
-- If a message has changed since it was hidden, nothing is moved, and r_changed lists the positions of those messages.
-- Without p_task the copies are dead letters, which keep their receive count. Copies from a queue that encrypts must be encrypted.
-- What a task moves back is for SQS consumers alone, because the native groups of that queue have had it.
CREATE OR REPLACE FUNCTION queen.sqs_move_v1(
    p_tenant UUID, p_source UUID, p_pids UUID[], p_offsets BIGINT[], p_tokens BIGINT[], p_counts INT[],
    p_target UUID, p_partitions TEXT[], p_sizes INT[], p_hashes BYTEA[], p_blobs BYTEA[], p_task UUID, OUT r_changed INT[])
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    t         RECORD := queen.sqs_require_active_queue_v1(p_tenant, p_target, NULL);
    v_n       INT[] := ARRAY[cardinality(p_partitions)];
    v_targets UUID[] := queen.log_resolve_partitions_v2(array_fill(p_tenant, v_n), array_fill(t.name, v_n), p_partitions,
        queen.sqs_partition_ids_v1(p_tenant, p_target, p_partitions));
    v_back    BOOLEAN := EXISTS (
        SELECT FROM queen.sqs_move_tasks AS k JOIN queen.queues AS q ON q.id = k.queue_id
        WHERE k.id = p_task AND (COALESCE(k.destination, '') = '' OR q.name = t.dead_letter_queue));
    v_locked  UUID[];
    v_rows    TID[];
    v_first   TIMESTAMPTZ[];
BEGIN
    PERFORM queen.reject_plaintext_v1() FROM queen.queues AS q
    WHERE q.id = p_source AND q.encryption_enabled AND queen.log_blob_key_id_v1(p_blobs[1]) IS NULL;
    PERFORM queen.log_hold_queues_v1(v_targets) WHERE v_back;
    PERFORM queen.log_lock_partitions_v1(v_targets, NULL);
    v_locked := queen.sqs_lock_cursors_v1(p_source, p_pids);
    SELECT array_agg(i ORDER BY i) FILTER (WHERE m.place IS NULL), array_agg(m.place), array_agg(m.first_received_at ORDER BY i) INTO r_changed, v_rows, v_first
    FROM (SELECT generate_subscripts(p_pids, 1), unnest(p_pids) ORDER BY 2, 1) AS u (i, pid)
    LEFT JOIN LATERAL (
        SELECT x.ctid AS place, x.first_received_at FROM queen.sqs_messages AS x
        WHERE x.partition_id = p_pids[i] AND x.last_offset = p_offsets[i] AND x.token = p_tokens[i] AND x.receive_count = p_counts[i]
        FOR UPDATE) AS m ON TRUE;
    IF r_changed IS NOT NULL THEN
        RETURN;
    END IF;
    DELETE FROM queen.sqs_messages AS m WHERE m.ctid = ANY (v_rows);
    PERFORM queen.sqs_advance_v1(v_locked, p_pids), queen.sqs_count_v1(p_source, -cardinality(v_rows), NULL);
    PERFORM queen.sqs_push_v1(p_tenant, t.name, v_targets, p_partitions, p_sizes, p_hashes, p_blobs,
        CASE WHEN p_task IS NULL THEN array_fill(0, ARRAY[cardinality(p_pids)]) END, p_counts, v_first, t.fifo);
    PERFORM queen.log_restrict_segment_v1(u.pid, u.n, '__sqs__') FROM unnest(v_targets, p_sizes) AS u (pid, n) WHERE v_back;
    UPDATE queen.sqs_move_tasks AS k SET moved = k.moved + cardinality(p_pids) WHERE k.id = p_task;
END
$$;

-- Starts a move task and returns its id, or NULL if the queue has one that is running.
CREATE OR REPLACE FUNCTION queen.sqs_start_task_v1(p_tenant UUID, p_queue_id UUID, p_destination TEXT, p_rate INT)
RETURNS UUID
LANGUAGE plpgsql
AS $$
DECLARE
    v_id UUID;
BEGIN
    PERFORM FROM queen.sqs_queues AS s WHERE s.queue_id = p_queue_id FOR KEY SHARE;
    PERFORM queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, NULL);
    INSERT INTO queen.sqs_move_tasks (queue_id, destination, rate, to_move, started_at, next_at)
    SELECT p_queue_id, p_destination, p_rate, c.r_visible, now(), now() FROM queen.sqs_counts_v1(p_queue_id) AS c
    ON CONFLICT (queue_id) WHERE next_at IS NOT NULL DO NOTHING
    RETURNING id INTO v_id;
    DELETE FROM queen.sqs_move_tasks AS k WHERE v_id IS NOT NULL AND k.id IN (
        SELECT x.id FROM queen.sqs_move_tasks AS x WHERE x.queue_id = p_queue_id AND x.next_at IS NULL ORDER BY x.started_at DESC OFFSET 9);
    RETURN v_id;
END
$$;

-- Describes a task.
CREATE OR REPLACE FUNCTION queen.sqs_task_v1(k queen.sqs_move_tasks)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('id', k.id, 'tenant', q.tenant_id, 'source', q.name, 'destination', k.destination, 'rate', k.rate, 'status', k.status,
        'failure', k.failure, 'moved', k.moved, 'toMove', greatest(k.to_move, k.moved), 'startedAt', queen.iso_us_v1(k.started_at), 'step', k.step_id)
    FROM queen.queues AS q WHERE q.id = k.queue_id
$$;

-- Lists the tasks of a queue, newest first.
CREATE OR REPLACE FUNCTION queen.sqs_tasks_v1(p_queue_id UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(jsonb_agg(queen.sqs_task_v1(k) ORDER BY k.started_at DESC), '[]') FROM queen.sqs_move_tasks AS k WHERE k.queue_id = p_queue_id
$$;

-- Cancels a running task and returns how many messages it has moved, or NULL if there is none. A step that has begun is finished first.
CREATE OR REPLACE FUNCTION queen.sqs_cancel_task_v1(p_tenant UUID, p_id UUID)
RETURNS BIGINT
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.require_active_tenant_v1(p_tenant);
    UPDATE queen.sqs_move_tasks AS k
    SET status = CASE WHEN k.step_id IS NULL THEN 'CANCELLED' ELSE 'CANCELLING' END, next_at = CASE WHEN k.step_id IS NOT NULL THEN k.next_at END
    WHERE k.id = p_id AND k.next_at IS NOT NULL AND p_tenant = (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = k.queue_id)
    RETURNING k.moved;
$$;

-- Begins a step of the task that has been due longest, and returns the task or NULL. If the step never ends, the next
-- one begins after its messages are visible again. A time beyond that remains from before the clock was set back.
CREATE OR REPLACE FUNCTION queen.sqs_begin_step_v1()
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.register_writer_v1();
    UPDATE queen.sqs_move_tasks AS k SET step_id = gen_random_uuid(), next_at = now() + INTERVAL '35 seconds'
    WHERE k.id = (
        SELECT x.id FROM queen.sqs_move_tasks AS x
        WHERE x.next_at IS NOT NULL AND x.next_at NOT BETWEEN now() AND now() + INTERVAL '1 minute' AND NOT queen.queue_suspended_v1(x.queue_id)
        ORDER BY x.next_at LIMIT 1 FOR UPDATE SKIP LOCKED)
    RETURNING queen.sqs_task_v1(k);
$$;

-- Ends a step. The next one is due after p_pause_ms, which is NULL if the step has found no further message. The task then fails if
-- p_failure says why it has left some. Otherwise it waits for those that are locked, being moved, or behind one in flight.
CREATE OR REPLACE FUNCTION queen.sqs_end_step_v1(p_tenant UUID, p_id UUID, p_step UUID, p_pause_ms BIGINT, p_failure TEXT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF p_pause_ms IS NULL AND p_failure IS NULL THEN
        SELECT 1000 INTO p_pause_ms FROM queen.sqs_move_tasks AS k JOIN queen.sqs_messages AS m ON m.queue_id = k.queue_id
        WHERE k.id = p_id AND m.stored_at <= k.started_at AND (m.visible_at <= now() OR m.token < 0)
        LIMIT 1;
    END IF;
    UPDATE queen.sqs_move_tasks AS k
    SET step_id = NULL, failure = p_failure, next_at = CASE WHEN k.status = 'RUNNING' THEN now() + p_pause_ms * INTERVAL '1 millisecond' END,
        status = CASE WHEN k.status = 'CANCELLING' THEN 'CANCELLED' WHEN p_pause_ms IS NOT NULL THEN 'RUNNING'
                      WHEN p_failure IS NOT NULL THEN 'FAILED' ELSE 'COMPLETED' END
    WHERE k.id = p_id AND k.step_id = p_step;
END
$$;
