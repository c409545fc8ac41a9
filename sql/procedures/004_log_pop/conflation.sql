-- Conflation: a group that gets only the newest message of each partition. The first pop of the group
-- on a queue stores the policy, and every claim reads it again, so no cache can cause a message to be
-- skipped.
--
-- Locks: only to store a policy without a subscription. That takes the queue row FOR KEY SHARE SKIP
-- LOCKED, and tries the shared locks of log_try_lock_queue_v1 and an advisory lock with the seed 49.

-- Returns whether a group conflates on a queue, or NULL if no pop has decided that yet. The policy is on
-- the group's registration. A pop of one partition registers no subscription, so until there is one,
-- the policy is on a row whose partition_name is '*' and whose subscription has no meaning.
CREATE OR REPLACE FUNCTION queen.log_conflates_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN (SELECT m.conflation FROM queen.consumer_groups_metadata AS m
            WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = p_queue_id AND m.partition_name <> 'seek'
            ORDER BY m.partition_name LIMIT 1);
END
$$;

-- Stores the policy of a group that has no subscription to the queue. If another transaction is in the
-- way, that one or the next pop stores it.
CREATE OR REPLACE FUNCTION queen.log_store_conflation_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT, p_conflation BOOLEAN)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    PERFORM FROM queen.queues AS q WHERE q.id = p_queue_id AND q.tenant_id <> queen.deleted_tenant_v1() FOR KEY SHARE SKIP LOCKED;
    IF NOT FOUND OR NOT queen.log_try_lock_queue_v1(p_tenant, p_queue_id, p_group, FALSE)
       OR NOT pg_try_advisory_xact_lock(hashtextextended(p_queue_id::text || '/' || p_group, 49)) THEN
        RETURN;
    END IF;
    INSERT INTO queen.consumer_groups_metadata
        (tenant_id, consumer_group, queue_id, partition_name, subscription_mode, subscription_timestamp, conflation)
    SELECT p_tenant, p_group, p_queue_id, '*', 'all', '1970-01-01T00:00:00Z', p_conflation
    WHERE queen.log_conflates_v1(p_tenant, p_queue_id, p_group) IS NULL
    ON CONFLICT DO NOTHING;
END
$$;

-- Rejects an autoAck pop of a group that conflates. It would commit the newest message before a handler
-- has seen it.
CREATE OR REPLACE FUNCTION queen.log_reject_auto_ack_v1()
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RAISE EXCEPTION 'QPOP autoAck is not allowed for a consumer group that conflates' USING ERRCODE = 'QP002';
END
$$;

-- Reports whether a group conflates on any and on all of the queues of a pop. These are p_queue, or if that
-- is NULL the queues with the labels. Where no policy is stored, or if there is no such queue, p_asked applies.
--
-- A pop that registers the group stores the policy then. Any other pop passes p_store. If it asks for
-- conflation and has not waited, its queue is created, so that the response states a stored policy.
CREATE OR REPLACE FUNCTION queen.log_pop_conflation_v2(
    p_tenant UUID, p_group TEXT, p_queue TEXT, p_namespace TEXT, p_task TEXT, p_asked BOOLEAN, p_store BOOLEAN, p_auto_ack BOOLEAN,
    p_waited BOOLEAN, OUT r_any BOOLEAN, OUT r_all BOOLEAN)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID;
BEGIN
    IF p_queue IS NULL THEN
        SELECT bool_or(x.conflates), bool_and(x.conflates) INTO r_any, r_all
        FROM (SELECT COALESCE(queen.log_conflates_v1(p_tenant, q.id, p_group), p_asked) AS conflates FROM queen.queues AS q
              WHERE q.tenant_id = p_tenant AND (p_namespace = '' OR q.namespace = p_namespace) AND (p_task = '' OR q.task = p_task)
              OFFSET 0) AS x;
    ELSE
        SELECT q.id, queen.log_conflates_v1(p_tenant, q.id, p_group) INTO v_queue, r_any
        FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
        IF r_any IS NULL AND p_store THEN
            IF v_queue IS NULL AND p_asked AND NOT p_waited THEN
                PERFORM queen.log_try_provision_v1(p_tenant, p_queue, NULL);
                v_queue := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
            END IF;
            PERFORM queen.log_store_conflation_v1(p_tenant, v_queue, p_group, p_asked);
            r_any := queen.log_conflates_v1(p_tenant, v_queue, p_group);
        END IF;
    END IF;
    r_any := COALESCE(r_any, p_asked);
    r_all := COALESCE(r_all, r_any);
    IF r_any AND p_auto_ack THEN
        PERFORM queen.log_reject_auto_ack_v1();
    END IF;
END
$$;

-- Reports whether a visible message for all groups lies above a cursor. Conflation delivers it before a replay for
-- one group, which repeats an older message and so must not supersede it.
CREATE OR REPLACE FUNCTION queen.log_push_pending_v1(p_pid UUID, p_committed BIGINT, p_delay INTEGER, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    RETURN ((
        SELECT s.end_offset FROM queen.log_segments AS s
        WHERE s.partition_id = p_pid AND s.only_group IS NULL AND s.base_offset <= (SELECT queen.log_before_replays_v1(p_pid))
          AND (p_delay > 0 AND queen.log_delay_start_v1(s.created_at, s.clock_at, p_delay) > p_now - make_interval(secs => p_delay)) IS NOT TRUE
        ORDER BY s.base_offset DESC LIMIT 1) > COALESCE(p_committed, -1)) IS TRUE;
END
$$;

-- Returns the segment from which a claim conflates: the newest one above the cursor that
-- delayedProcessing does not hide. r_attempt goes on rising while the cursor stays, even if a newer
-- message is delivered.
CREATE OR REPLACE FUNCTION queen.log_newest_visible_v1(p_pid UUID, p_group TEXT, p_now TIMESTAMPTZ)
RETURNS TABLE (r_base BIGINT, r_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA, r_size BIGINT, r_key_id TEXT, r_attempt INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT s.base_offset, (s.end_offset - s.base_offset + 1)::int, s.created_at, s.blob, LEAST(queen.log_blob_size(s.blob), 2147483647),
           s.key_id, CASE WHEN c.attempt_offset = c.committed + 1 THEN c.attempt_count + 1 ELSE 1 END
    FROM queen.log_candidate_v1(p_pid, NULL, NULL) AS p
    CROSS JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c
    CROSS JOIN LATERAL (
        SELECT g.* FROM queen.log_segments AS g
        WHERE g.partition_id = p.id
          AND (g.only_group IS NULL OR g.only_group = p_group AND NOT (SELECT queen.log_push_pending_v1(p.id, c.committed, (p.queue).delayed_processing, p_now)))
          AND queen.log_delay_start_v1(g.created_at, g.clock_at, (p.queue).delayed_processing)
              <= CASE WHEN (p.queue).delayed_processing > 0 THEN p_now - make_interval(secs => (p.queue).delayed_processing) ELSE 'infinity' END
        ORDER BY g.base_offset DESC LIMIT 1) AS s
    WHERE s.end_offset > c.committed
$$;
