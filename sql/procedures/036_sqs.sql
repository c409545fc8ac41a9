-- SQS queues: creating, changing, reading and listing them. Brokers validate the attributes.
--
-- Locks: the queue row, then those of sqs_switch_v1 or of a seek, then the row of sqs_queues.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Lists the SQS queues that clients can see. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.sqs_queues_of_v1(p_tenant UUID)
RETURNS TABLE (r_name TEXT, r_fifo BOOLEAN, r_dead_letter_queue TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT q.name, s.fifo, s.dead_letter_queue FROM queen.queues AS q JOIN queen.sqs_queues AS s ON s.queue_id = q.id
    WHERE q.tenant_id = p_tenant AND s.adopted_through IS NULL
$$;

-- Returns a page of names. With p_target, only the queues that have it as their dead-letter queue are listed.
CREATE OR REPLACE FUNCTION queen.sqs_list_v1(p_tenant UUID, p_prefix TEXT, p_target TEXT, p_after TEXT, p_limit INT)
RETURNS TEXT[]
LANGUAGE sql STABLE
AS $$
    SELECT ARRAY(
        SELECT s.r_name FROM queen.sqs_queues_of_v1(p_tenant) AS s
        WHERE starts_with(s.r_name, p_prefix) AND s.r_name COLLATE "C" > p_after AND (p_target IS NULL OR s.r_dead_letter_queue = p_target)
        ORDER BY s.r_name COLLATE "C" LIMIT p_limit)
$$;

-- Returns an SQS queue, or NULL. Native calls can change the options too, so their attributes are read from the queue's row.
CREATE OR REPLACE FUNCTION queen.sqs_queue_v1(p_tenant UUID, p_name TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('id', q.id, 'tenant', q.tenant_id, 'name', q.name, 'revision', s.revision, 'fifo', s.fifo,
        'adopting', s.adopted_through IS NOT NULL, 'tags', s.tags,
        'attributes', s.attributes || jsonb_build_object(
            'DelaySeconds', greatest(CASE WHEN s.fifo THEN q.delayed_processing END, s.delay_seconds)::TEXT,
            'MessageRetentionPeriod', CASE WHEN q.retention_enabled AND q.retention_seconds > 0 THEN q.retention_seconds ELSE 1209600 END::TEXT),
        'created', floor(extract(epoch FROM s.created_at)), 'modified', floor(extract(epoch FROM s.updated_at)))
    FROM queen.queues AS q JOIN queen.sqs_queues AS s ON s.queue_id = q.id
    WHERE q.tenant_id = p_tenant AND q.name = p_name
$$;

-- Begins a write to an SQS queue. It raises QQ001 if the queue is gone or has another revision, so a broker never acts
-- on cached attributes that have changed. p_revision is NULL for a write that depends on none.
CREATE OR REPLACE FUNCTION queen.sqs_require_active_queue_v1(
    p_tenant UUID, p_queue_id UUID, p_revision UUID,
    OUT name TEXT, OUT fifo BOOLEAN, OUT has_pauses BOOLEAN, OUT dedup_epoch INT, OUT dead_letter_queue TEXT, OUT max_receives INT)
LANGUAGE plpgsql
AS $$
DECLARE
    v_active BOOLEAN := queen.require_active_tenant_v1(p_tenant);
BEGIN
    SELECT q.name, s.fifo, q.has_pauses, s.dedup_epoch, s.dead_letter_queue, s.max_receives
    INTO name, fifo, has_pauses, dedup_epoch, dead_letter_queue, max_receives
    FROM queen.queues AS q, queen.sqs_queues AS s
    WHERE q.id = p_queue_id AND s.queue_id = p_queue_id AND (q.tenant_id = p_tenant) IS TRUE AND (s.revision <> p_revision) IS NOT TRUE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the SQS queue was changed or deleted' USING ERRCODE = 'QQ001';
    END IF;
END
$$;

-- Replaces the attributes and tags of the revision p_revision or, if that is NULL, creates the SQS queue. It raises QQ001 if
-- another call came first. p_options are merged into the queue's options, on top of p_defaults if it is no native queue yet.
CREATE OR REPLACE FUNCTION queen.sqs_put_queue_v1(
    p_tenant UUID, p_name TEXT, p_revision UUID, p_fifo BOOLEAN, p_attributes JSONB, p_tags JSONB,
    p_delay INT, p_dead_letter_queue TEXT, p_max_receives INT, p_options JSONB, p_defaults JSONB)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_queue UUID;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_name FOR NO KEY UPDATE;
    IF v_queue IS NULL OR p_options <> '{}' THEN
        v_queue := queen.configure_queue_v3(p_name,
            CASE WHEN v_queue IS NULL THEN p_defaults ELSE '{}' END || p_options || '{"_merge": true}', p_tenant, '{}') ->> 'queueId';
    END IF;
    IF p_revision IS NULL AND queen.sqs_switch_v1(v_queue, TRUE) THEN
        INSERT INTO queen.consumer_groups_metadata (tenant_id, consumer_group, queue_id, subscription_mode, subscription_timestamp)
        VALUES (p_tenant, '__sqs__', v_queue, 'all', 'epoch')
        ON CONFLICT DO NOTHING;
        INSERT INTO queen.sqs_queues (queue_id, fifo, attributes, tags, delay_seconds, dead_letter_queue, max_receives, adopted_through)
        VALUES (v_queue, p_fifo, p_attributes, p_tags, p_delay, p_dead_letter_queue, p_max_receives,
            (SELECT '00000000-0000-0000-0000-000000000000'::UUID FROM queen.log_partitions AS p WHERE p.queue_id = v_queue LIMIT 1));
        RETURN;
    END IF;
    UPDATE queen.sqs_queues AS s
    SET attributes = p_attributes, tags = p_tags, delay_seconds = p_delay, dead_letter_queue = p_dead_letter_queue, max_receives = p_max_receives,
        revision = gen_random_uuid(), updated_at = CASE WHEN s.tags = p_tags THEN now() ELSE s.updated_at END
    WHERE s.queue_id = v_queue AND s.revision = p_revision;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the SQS queue was created, changed or deleted' USING ERRCODE = 'QQ001';
    END IF;
END
$$;

-- Opens the stored messages in the next partitions of a queue that is being adopted, and returns whether more are left.
-- Any broker can do the next step.
CREATE OR REPLACE FUNCTION queen.sqs_adopt_step_v1(p_tenant UUID, p_name TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    v_queue UUID := queen.log_group_hold_v1('__sqs__', p_name, p_tenant);
    v_after UUID := (SELECT s.adopted_through FROM queen.sqs_queues AS s WHERE s.queue_id = v_queue);
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_after IS NOT NULL THEN
        SELECT s.r_after INTO v_after FROM queen.log_seek_step_v1('__sqs__', p_name, FALSE, '-infinity', p_tenant, v_after, 2000, 0) AS s;
        UPDATE queen.sqs_queues AS s SET adopted_through = v_after WHERE s.queue_id = v_queue;
    END IF;
    RETURN v_after IS NOT NULL;
END
$$;

-- Counts the open messages of a queue.
CREATE OR REPLACE FUNCTION queen.sqs_counts_v1(p_queue_id UUID, OUT r_visible BIGINT, OUT r_in_flight BIGINT, OUT r_delayed BIGINT)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT COALESCE(sum(o.r_visible), 0), COALESCE(sum(o.r_in_flight), 0), COALESCE(sum(o.r_delayed), 0)
    FROM queen.sqs_open_v1() AS o WHERE o.r_queue_id = p_queue_id
$$;

-- Counts the messages in flight, without reading the visible ones.
CREATE OR REPLACE FUNCTION queen.sqs_in_flight_v1(p_queue_id UUID)
RETURNS BIGINT
LANGUAGE sql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    SELECT count(m.token) FROM queen.sqs_messages AS m WHERE m.queue_id = p_queue_id AND m.blocked IN (FALSE, TRUE) AND m.visible_at > now()
$$;
