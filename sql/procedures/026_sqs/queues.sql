-- SQS queues: creating, changing, reading and listing them. Brokers validate the attributes.
--
-- Locks: the queue row, then those of sqs_switch_v1 or of a seek, then the row of sqs_queues.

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
        WHERE starts_with(s.r_name, p_prefix) AND s.r_name ~ queen.listed_queues_v1() AND s.r_name COLLATE "C" > p_after AND (p_target IS NULL OR s.r_dead_letter_queue = p_target)
        ORDER BY s.r_name COLLATE "C" LIMIT p_limit)
$$;

-- Reports whether the attributes of an SQS queue ask for encryption.
CREATE OR REPLACE FUNCTION queen.sqs_asks_encryption_v1(p_attributes JSONB)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT p_attributes ? 'KmsMasterKeyId' OR p_attributes @> '{"SqsManagedSseEnabled": "true"}'
$$;

-- Returns an SQS queue, or NULL. Native calls can change the options too, so their attributes are read from the queue's row.
CREATE OR REPLACE FUNCTION queen.sqs_queue_v1(p_tenant UUID, p_name TEXT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('id', q.id, 'tenant', q.tenant_id, 'name', q.name, 'revision', s.revision, 'fifo', s.fifo,
        'adopting', s.adopted_through IS NOT NULL, 'tags', s.tags,
        'attributes', CASE
            WHEN (q.encryption_enabled IS TRUE) = queen.sqs_asks_encryption_v1(s.attributes) THEN s.attributes
            WHEN q.encryption_enabled THEN s.attributes || '{"SqsManagedSseEnabled": "true"}'
            ELSE s.attributes - '{SqsManagedSseEnabled,KmsMasterKeyId,KmsDataKeyReusePeriodSeconds}'::TEXT[] END || jsonb_build_object(
            'DelaySeconds', greatest(CASE WHEN s.fifo THEN q.delayed_processing END, s.delay_seconds)::TEXT,
            'MessageRetentionPeriod', least(queen.queue_max_age_v1(q), queen.sqs_own_period_v1(q, s))::TEXT),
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

-- Reports whether a name has no native use: no partition, which a dead letter needs too, no group, and no message on its way.
CREATE OR REPLACE FUNCTION queen.sqs_unused_v1(p_tenant UUID, p_queue_id UUID, p_name TEXT)
RETURNS BOOLEAN
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    SELECT NOT (EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id)
        OR EXISTS (SELECT FROM queen.log_queue_subscribers_v1(p_queue_id))
        OR EXISTS (SELECT FROM queen.log_timers AS t WHERE t.tenant_id = p_tenant AND t.queue = p_name COLLATE "C")
        OR EXISTS (SELECT FROM queen.log_schedules AS s WHERE s.tenant_id = p_tenant AND s.queue = p_name COLLATE "C")
        OR queen.queue_has_messages_v1(p_tenant, p_queue_id, p_name))
$$;

-- Returns the options to merge into a queue for a MessageRetentionPeriod of p_period, which is NULL if the request names none.
-- p_adopted keeps them from deleting what native groups have not read (invariant sqs-retention). A native queue gets the
-- cleanup that SQS clients expect only if it is unused, since its messages may be a history that is kept on purpose.
CREATE OR REPLACE FUNCTION queen.sqs_retention_options_v1(q queen.queues, p_adopted BOOLEAN, p_period INT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object(
               'retentionSeconds', CASE WHEN r.by_age AND (NOT p_adopted OR q.retention_seconds < p_period) THEN p_period END,
               'maxWaitTimeSeconds', CASE WHEN q.max_wait_time_seconds BETWEEN 1 AND p_period - 1 THEN p_period END,
               'partitionIdleSeconds', CASE WHEN r.unused AND q.partition_idle_seconds = 0 THEN 900 END))
        || CASE WHEN NOT r.unused OR r.by_age OR q.retention_enabled AND q.completed_retention_seconds > 0 THEN '{}' ELSE jsonb_build_object(
               'retentionEnabled', TRUE, 'retentionSeconds', 0, 'completedRetentionSeconds', greatest(q.completed_retention_seconds, 60)) END
    FROM (SELECT q.retention_enabled AND q.retention_seconds > 0, NOT q.has_sqs AND queen.sqs_unused_v1(q.tenant_id, q.id, q.name) OFFSET 0) AS r (by_age, unused)
$$;

-- Replaces the attributes and tags of the revision p_revision or, if that is NULL, creates the SQS queue. It raises QQ001 if
-- another call came first. p_options are merged into the queue's options, on top of p_defaults and the tenant's defaults if it is no
-- native queue yet. They have retentionSeconds if the request names MessageRetentionPeriod. Attributes that ask for encryption switch it on,
-- or raise QE002 in a session without a key.
CREATE OR REPLACE FUNCTION queen.sqs_put_queue_v1(
    p_tenant UUID, p_name TEXT, p_revision UUID, p_fifo BOOLEAN, p_attributes JSONB, p_tags JSONB,
    p_delay INT, p_dead_letter_queue TEXT, p_max_receives INT, p_options JSONB, p_defaults JSONB)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_period  INT := p_options ->> 'retentionSeconds';
    v_old     queen.queues;
    v_queue   UUID;
    v_adopted BOOLEAN;
    v_problem JSONB;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF queen.sqs_asks_encryption_v1(p_attributes) THEN
        p_options := p_options || '{"encryptionEnabled": true}';
        v_problem := queen.encryption_problem_v1(p_options, p_tenant, p_name);
        IF v_problem IS NOT NULL THEN
            RAISE EXCEPTION USING MESSAGE = v_problem ->> 'error', ERRCODE = 'QE002';
        END IF;
    END IF;
    -- Staged messages, timers and schedules create their queue only when they are stored, but it is native first.
    IF p_revision IS NULL AND NOT queen.sqs_unused_v1(p_tenant, NULL, p_name) THEN
        PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_name], '{}');
    END IF;
    INSERT INTO queen.queues (tenant_id, name, encryption_enabled) SELECT p_tenant, p_name, queen.queue_encrypts_v1(p_tenant, p_name) WHERE p_revision IS NULL
    ON CONFLICT (tenant_id, name) DO NOTHING
    RETURNING id INTO v_queue;
    IF v_queue IS NOT NULL THEN
        v_adopted := FALSE;
        PERFORM queen.configure_queue_v3(p_name, '{"partitionIdleSeconds": 900}' || p_defaults || (queen.queue_defaults_v1(p_tenant)).r_options || p_options, p_tenant,
            ARRAY(SELECT o.r_key FROM queen.queue_option_table_v1() AS o));
    ELSE
        SELECT q.* INTO v_old FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_name FOR NO KEY UPDATE;
        v_queue := v_old.id;
        v_adopted := COALESCE((SELECT s.adopted FROM queen.sqs_queues AS s WHERE s.queue_id = v_queue), TRUE);
        p_options := (p_options - 'retentionEnabled' - 'retentionSeconds') || queen.sqs_retention_options_v1(v_old, v_adopted, v_period);
        IF v_queue IS NOT NULL AND p_options <> '{}' THEN
            PERFORM queen.configure_queue_v3(p_name, p_options || '{"_merge": true}', p_tenant, '{}');
        END IF;
    END IF;
    -- A broker sends back the period that it has read, which may be that of an option.
    p_attributes := (p_attributes - 'MessageRetentionPeriod') || jsonb_strip_nulls(jsonb_build_object('MessageRetentionPeriod', COALESCE(
        v_period::TEXT, (SELECT s.attributes ->> 'MessageRetentionPeriod' FROM queen.sqs_queues AS s WHERE s.queue_id = v_queue),
        CASE WHEN p_revision IS NULL AND queen.queue_max_age_v1(v_old) IS NULL THEN p_defaults ->> 'retentionSeconds' END)));
    IF p_revision IS NULL AND queen.sqs_switch_v1(v_queue, TRUE) THEN
        INSERT INTO queen.consumer_groups_metadata (tenant_id, consumer_group, queue_id, subscription_mode, subscription_timestamp)
        VALUES (p_tenant, '__sqs__', v_queue, 'all', 'epoch')
        ON CONFLICT DO NOTHING;
        INSERT INTO queen.sqs_queues (queue_id, fifo, attributes, tags, delay_seconds, dead_letter_queue, max_receives, adopted, adopted_through)
        VALUES (v_queue, p_fifo, p_attributes, p_tags, p_delay, p_dead_letter_queue, p_max_receives, v_adopted,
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
