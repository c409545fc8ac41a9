-- What claims and acks do for a group with rate limits (invariant rate-limits). They call these functions only if
-- log_may_limit_v1 is true of the queue.
--
-- Locks: the caller holds the cursor. The group's row of log_limits is taken with SKIP LOCKED, so it has no place in the
-- lock order.

-- Returns how many messages the limit of the group and that of a partition allow now. Each is NULL if there is no such limit.
-- The group's row stays locked for log_spend_v1. If another transaction has it, the group may take nothing.
CREATE OR REPLACE FUNCTION queen.log_allowance_v1(p_queue_id UUID, p_pid UUID, p_group TEXT, OUT r_group INTEGER, OUT r_partition INTEGER)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    l     queen.log_limits;
    v_now TIMESTAMPTZ;
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group;
    IF l.rate IS NOT NULL THEN
        SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group FOR UPDATE SKIP LOCKED;
        v_now := clock_timestamp();
        r_group := CASE WHEN FOUND THEN queen.rate_allowance_v1(l.limited_until, l.rate, l.burst, v_now) ELSE 0 END;
    END IF;
    IF l.partition_rate IS NOT NULL THEN
        v_now := clock_timestamp();
        r_partition := queen.rate_allowance_v1(
            (SELECT c.limited_until FROM queen.log_consumer_of_v1(p_pid, p_group) AS c), l.partition_rate, l.partition_burst, v_now);
    END IF;
END
$$;

-- Returns the state of a partition's limit after a delivery. The claim stores it with the lease.
CREATE OR REPLACE FUNCTION queen.log_partition_spent_v1(p_queue_id UUID, p_pid UUID, p_group TEXT, p_messages INTEGER)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
BEGIN
    RETURN (
        SELECT queen.rate_state_v1(c.limited_until, l.partition_rate, l.partition_burst, v_now) + queen.rate_interval_v1(p_messages, l.partition_rate)
        FROM queen.log_limits AS l CROSS JOIN queen.log_consumer_of_v1(p_pid, p_group) AS c
        WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group);
END
$$;

-- Counts a claim against the limits of its group. p_messages has the number of messages by the id of their queue.
CREATE OR REPLACE FUNCTION queen.log_spend_v1(p_group TEXT, p_messages JSONB, p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    m RECORD;
BEGIN
    FOR m IN SELECT * FROM jsonb_each_text(p_messages) LOOP
        UPDATE queen.log_limits AS l
        SET limited_until = queen.rate_state_v1(l.limited_until, l.rate, l.burst, p_now) + queen.rate_interval_v1(m.value::int, l.rate)
        WHERE l.queue_id = m.key::uuid AND l.consumer_group = p_group;
    END LOOP;
END
$$;

-- Gives back the allowance of messages of a lease that no handler has begun, and returns the new limited_until of its cursor.
--
-- The group gets back only what its rate has not replaced since the claim. Other partitions may have used the rest, and
-- it would then add to their burst. The worker's next claim often has the group's row, so it is tried for 50 ms. A wait
-- for the lock could deadlock with an ack of other cursors.
CREATE OR REPLACE FUNCTION queen.log_refund_v1(c queen.log_consumers, p_messages BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    l        queen.log_limits;
    v_refund INTERVAL;
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x
    WHERE p_messages > 0 AND x.consumer_group = c.consumer_group
      AND x.queue_id = (SELECT p.queue_id FROM queen.log_partition_of_v1(c.partition_id) AS p);
    FOR attempt IN 1 .. 25 LOOP
        v_refund := queen.rate_interval_v1(p_messages, l.rate) - GREATEST(clock_timestamp() - c.lease_acquired_at, interval '0');
        EXIT WHEN (v_refund > interval '0') IS NOT TRUE;
        PERFORM FROM queen.log_limits AS x WHERE x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            UPDATE queen.log_limits AS x SET limited_until = x.limited_until - v_refund WHERE x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group;
            EXIT;
        END IF;
        PERFORM pg_sleep(0.002);
    END LOOP;
    RETURN COALESCE(c.limited_until - queen.rate_interval_v1(p_messages, l.partition_rate), c.limited_until);
END
$$;

-- Gives back the allowance of the leased messages after p_begun, and returns the new limited_until of the cursor. Only a
-- worker that pops with concurrent=true promises not to have begun them (invariant rate-limits).
CREATE OR REPLACE FUNCTION queen.log_refund_worker_v1(c queen.log_consumers, p_begun BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN CASE WHEN c.concurrent THEN queen.log_refund_v1(c, c.batch_end - p_begun) ELSE c.limited_until END;
END
$$;

-- Reports whether a group has a pause or a limit in a queue. If not, rounds can serve it despite the queue's flag.
CREATE OR REPLACE FUNCTION queen.log_paused_or_limited_v1(p_queue_id UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group)
        OR EXISTS (SELECT FROM queen.log_pauses AS z WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group);
END
$$;

-- Tells a broker how to go on after a claim. Members without a value are left out.
--   rateLimited  the group has a limit
--   groupWaitUs  the microseconds until its limit as a whole allows a message, or 0
CREATE OR REPLACE FUNCTION queen.log_limit_report_v1(p_queue_id UUID, p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN COALESCE((
        SELECT jsonb_strip_nulls(jsonb_build_object('rateLimited', TRUE, 'groupWaitUs', CASE WHEN l.rate IS NOT NULL THEN
            GREATEST((1e6 * extract(epoch FROM queen.log_limited_until_v1(p_queue_id, p_group, NULL) - clock_timestamp()))::bigint, 0) END))
        FROM queen.log_limits AS l WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group), '{}');
END
$$;
