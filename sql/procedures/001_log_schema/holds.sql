-- The state that holds a partition back from a consumer group: a retry delay, a halt, a pause or a rate limit.
-- Such a partition is "held".
--
-- queues.has_pauses must be TRUE whenever the queue has a pause, and has_limits whenever it has a limit. A flag that stays
-- TRUE only costs lookups. Whoever inserts either or clears a flag holds the queue row FOR NO KEY UPDATE.
--
-- Locks: log_release_holds_v1 updates cursors. A deletion takes pause rows, after every other lock that the transaction waits
-- for, and then the queue row with SKIP LOCKED. A flag that is skipped is cleared later by log_purge_pauses_v1.

-- Returns the end of the pause of a group in a partition or in its whole queue, whichever is later,
-- or NULL if there is none. The time may lie in the past.
CREATE OR REPLACE FUNCTION queen.log_paused_until_v1(p_queue_id UUID, p_group TEXT, p_partition TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN GREATEST(
        (SELECT z.paused_until FROM queen.log_pauses AS z
         WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name IS NULL),
        (SELECT z.paused_until FROM queen.log_pauses AS z
         WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name = queen.log_user_name_v1(p_partition)));
END
$$;

-- Returns the time until which a partition is held for a group: infinity if only an operator can
-- release it, and NULL or a past time if it is not held. c is NULL for a group without a cursor.
-- A caller that knows that there is no pause and no limit saves their lookups with p_pauses_or_limits.
-- The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_held_until_v2(
    p_queue_id UUID, p_pauses_or_limits BOOLEAN, p_group TEXT, p_partition TEXT, c queen.log_consumers)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.halted_offset IS NOT NULL THEN 'infinity'
                WHEN p_pauses_or_limits THEN GREATEST(
                    c.retry_at, queen.log_paused_until_v1(p_queue_id, p_group, p_partition), queen.log_limited_until_v2(p_queue_id, p_group, p_partition, c.limited_until))
                ELSE c.retry_at END
$$;

-- Lists the partitions of a queue in which a group is halted. The index of halts covers the group's name in all
-- queues, so this reads either that or the queue's partitions, whichever are fewer.
CREATE OR REPLACE FUNCTION queen.log_halted_in_v1(p_queue_id UUID, p_group TEXT)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_most INTEGER := 16;
    v_pids UUID[];
BEGIN
    LOOP
        v_pids := ARRAY(SELECT c.partition_id FROM queen.log_consumers AS c WHERE c.consumer_group = p_group AND c.halted_offset IS NOT NULL LIMIT v_most);
        IF cardinality(v_pids) < v_most THEN
            RETURN ARRAY(SELECT DISTINCT p.id FROM unnest(v_pids) AS u (id) CROSS JOIN LATERAL queen.log_partition_of_v1(u.id) AS p WHERE p.queue_id = p_queue_id);
        END IF;
        v_pids := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id LIMIT v_most);
        IF cardinality(v_pids) < v_most THEN
            RETURN ARRAY(SELECT u.id FROM unnest(v_pids) AS u (id) WHERE (SELECT (queen.log_shown_v1(c)).halted_offset FROM queen.log_consumer_of_v1(u.id, p_group) AS c) IS NOT NULL);
        END IF;
        v_most := 8 * v_most;
    END LOOP;
END
$$;

-- Ends the wait and the halt of cursors that the caller has locked, and resets their retry and delivery
-- counts. Leases and pauses stay. If p_group is NULL, it applies to every group. Cursors with nothing
-- to reset are not written.
CREATE OR REPLACE FUNCTION queen.log_release_holds_v1(p_pids UUID[], p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    UPDATE queen.log_consumers AS c
    SET retry_at = CASE WHEN c.worker_id IS NULL THEN queen.log_due_again_v1(c.range_end, c.committed) END, halted_offset = NULL, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL,
        batch_retry_count = 0, retry_counts = NULL,
        suspect_end = NULL, expired_offset = NULL, expired_count = NULL, given_up_offset = NULL,
        -- Acks find the start of a leased batch in attempt_offset.
        attempt_offset = CASE WHEN c.batch_end IS NOT NULL THEN c.attempt_offset END,
        attempt_count = CASE WHEN c.batch_end IS NOT NULL THEN 1 ELSE 0 END
    WHERE c.partition_id = ANY (p_pids) AND (p_group IS NULL OR c.consumer_group = p_group)
      AND (num_nonnulls(c.retry_at, c.halted_offset, c.failed_at, c.suspect_end, c.expired_offset, c.given_up_offset) > 0
           OR c.batch_retry_count > 0 OR c.attempt_count > 0);
END
$$;

-- Reports whether a flag of a queue is set although it has no such row.
CREATE OR REPLACE FUNCTION queen.log_stale_flags_v1(q queen.queues)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT q.has_pauses AND NOT EXISTS (SELECT FROM queen.log_pauses AS z WHERE z.queue_id = q.id)
        OR q.has_limits AND NOT EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = q.id)
$$;

-- Sets has_pauses and has_limits from the rows that the queue has left, if one of them is stale.
CREATE OR REPLACE FUNCTION queen.log_refresh_flags_v1(p_queue_id UUID)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
AS $$
BEGIN
    PERFORM FROM queen.queues AS q WHERE q.id = p_queue_id AND (q.has_pauses OR q.has_limits) FOR NO KEY UPDATE SKIP LOCKED;
    -- A second statement, so that it sees the pause or the limit of the lock's previous holder.
    IF FOUND THEN
        UPDATE queen.queues AS q
        SET has_pauses = EXISTS (SELECT FROM queen.log_pauses AS z WHERE z.queue_id = p_queue_id),
            has_limits = EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id)
        WHERE q.id = p_queue_id AND queen.log_stale_flags_v1(q);
    END IF;
END
$$;

-- Deletes all pauses of a group in a queue. The caller has called log_group_hold_v1.
CREATE OR REPLACE FUNCTION queen.log_delete_pauses_v1(p_queue_id UUID, p_group TEXT)
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    DELETE FROM queen.log_pauses AS z WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group;
    SELECT queen.log_refresh_flags_v1(p_queue_id);
$$;

-- Deletes up to p_limit pauses that ended more than p_grace ago, and returns their number. It waits
-- for no lock.
CREATE OR REPLACE FUNCTION queen.log_purge_pauses_v1(p_grace INTERVAL, p_limit INTEGER)
RETURNS BIGINT
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_deleted BIGINT;
BEGIN
    DELETE FROM queen.log_pauses AS d WHERE d.id = ANY (ARRAY(
        SELECT z.id FROM queen.log_pauses AS z WHERE z.paused_until < now() - p_grace LIMIT p_limit FOR UPDATE SKIP LOCKED));
    GET DIAGNOSTICS v_deleted = ROW_COUNT;
    PERFORM queen.log_refresh_flags_v1(q.id) FROM queen.queues AS q WHERE (q.has_pauses OR q.has_limits) AND queen.log_stale_flags_v1(q);
    RETURN v_deleted;
END
$$;

-- Returns the pause of a group in a whole queue, or no row if none is in force. The body is a single
-- SELECT so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_group_pause_v1(p_queue_id UUID, p_group TEXT)
RETURNS SETOF queen.log_pauses
LANGUAGE sql STABLE
AS $$
    SELECT z.* FROM queen.log_pauses AS z
    WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name IS NULL AND z.paused_until > now()
$$;
