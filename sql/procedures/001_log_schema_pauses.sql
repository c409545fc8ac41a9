-- Deleting pauses, and keeping queues.has_pauses in step with them and with rate limits.
--
-- The flag must be TRUE whenever the queue has a pause or a limit; a flag that stays TRUE only costs lookups.
-- Whoever inserts either or clears the flag holds the queue row FOR NO KEY UPDATE.
--
-- Locks: pause rows, after every other lock that the transaction waits for, and then the queue row
-- with SKIP LOCKED. A flag that is skipped is cleared later by log_purge_pauses_v1.

-- Clears has_pauses if the queue has no pause and no limit left.
CREATE OR REPLACE FUNCTION queen.log_clear_has_pauses_v1(p_queue_id UUID)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    PERFORM FROM queen.queues AS q WHERE q.id = p_queue_id AND q.has_pauses FOR NO KEY UPDATE SKIP LOCKED;
    -- A second statement, so that it sees the pause of the lock's previous holder.
    IF FOUND THEN
        UPDATE queen.queues AS q SET has_pauses = FALSE
        WHERE q.id = p_queue_id AND NOT EXISTS (SELECT FROM queen.log_pauses AS z WHERE z.queue_id = p_queue_id)
          AND NOT EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id);
    END IF;
END
$$;

-- Deletes all pauses of a group in a queue. The caller has called log_group_hold_v1.
CREATE OR REPLACE FUNCTION queen.log_delete_pauses_v1(p_queue_id UUID, p_group TEXT)
RETURNS VOID
LANGUAGE sql VOLATILE
AS $$
    DELETE FROM queen.log_pauses AS z WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group;
    SELECT queen.log_clear_has_pauses_v1(p_queue_id);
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
    PERFORM queen.log_clear_has_pauses_v1(q.id)
    FROM queen.queues AS q
    WHERE q.has_pauses AND NOT EXISTS (SELECT FROM queen.log_pauses AS z WHERE z.queue_id = q.id)
      AND NOT EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = q.id);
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
