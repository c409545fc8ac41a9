-- What claims and acks do for a group with limits (invariants rate-limits and running-limits). They call these functions only if
-- log_may_limit_v1 is true of the queue.
--
-- Locks: the caller holds the cursor. The group's row of log_limits is taken with SKIP LOCKED, so it has no place in the
-- lock order. It also protects the group's rows of log_share_limits.

-- Reports whether the claims of a group take turns on its row. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_takes_turns_v1(l queen.log_limits)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT num_nonnulls(l.rate, l.max_running, l.share_rate, l.share_max_running) > 0
$$;

-- Returns the limits of a group, which stay locked for log_spend_v2 if its claims take turns. If another transaction has
-- them, the result allows nothing. Without limits, only its queue is set.
CREATE OR REPLACE FUNCTION queen.log_lock_limits_v1(p_queue_id UUID, p_group TEXT)
RETURNS queen.log_limits
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    l queen.log_limits;
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group;
    IF queen.log_takes_turns_v1(l) THEN
        SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group FOR UPDATE SKIP LOCKED;
        l.max_running := CASE WHEN FOUND THEN l.max_running ELSE 0 END;
    END IF;
    l.queue_id := p_queue_id;
    RETURN l;
END
$$;

-- Returns how many messages the limits of the group as a whole allow now, or NULL if it has none.
CREATE OR REPLACE FUNCTION queen.log_group_allowance_v1(l queen.log_limits)
RETURNS INTEGER
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
BEGIN
    RETURN LEAST(queen.rate_allowance_v1(l.limited_until, l.rate, l.burst, v_now), queen.log_free_places_v1(l.running, l.max_running, l.consumer_group));
END
$$;

-- Returns how many messages the limits of a partition and of its share allow now, or NULL without any, and the key of that share if it
-- has limits. p_spent is what the claim has taken so far, from log_count_spent_v1.
CREATE OR REPLACE FUNCTION queen.log_candidate_allowance_v1(l queen.log_limits, p_pid UUID, p_name TEXT, p_spent JSONB, OUT r_share BIGINT, OUT r_messages INTEGER)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    s     queen.log_share_limits;
    v_now TIMESTAMPTZ := clock_timestamp();
BEGIN
    IF num_nonnulls(l.share_rate, l.share_max_running) > 0 THEN
        s := queen.log_share_of_v1(l, p_name);
        r_share := s.share;
        r_messages := LEAST(queen.rate_allowance_v1(s.limited_until, l.share_rate, l.share_burst, v_now),
                            queen.log_free_places_v1(s.running, l.share_max_running, l.consumer_group))
                      - COALESCE((p_spent ->> concat(l.queue_id, '/', r_share))::INT, 0);
    END IF;
    IF l.partition_rate IS NOT NULL THEN
        r_messages := LEAST(r_messages, queen.rate_allowance_v1(
            (SELECT c.limited_until FROM queen.log_consumer_of_v1(p_pid, l.consumer_group) AS c), l.partition_rate, l.partition_burst, v_now));
    END IF;
END
$$;

-- Adds messages to what a claim has taken from a queue and from a share of it.
CREATE OR REPLACE FUNCTION queen.log_count_spent_v1(p_spent JSONB, p_queue_id UUID, p_share BIGINT, p_messages INTEGER)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT p_spent || jsonb_build_object(p_queue_id, COALESCE((p_spent ->> p_queue_id::TEXT)::INT, 0) + p_messages,
        concat(p_queue_id, '/', p_share), COALESCE((p_spent ->> concat(p_queue_id, '/', p_share))::INT, 0) + p_messages)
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

-- Returns the cursors that count against p_max after some more are leased, or NULL without that limit.
CREATE OR REPLACE FUNCTION queen.log_running_after_v1(p_running UUID[], p_leased UUID[], p_max INTEGER, p_group TEXT)
RETURNS UUID[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    -- The new leases are not written yet, so a cursor that is leased again occurs once.
    RETURN CASE WHEN p_max IS NOT NULL THEN (queen.log_running_v1(p_running, p_group)).r_cursors || array_remove(p_leased, NULL) END;
END
$$;

-- Counts a claim against the limits of its group. The arrays have an element for each cursor, whose id is NULL under autoAck.
CREATE OR REPLACE FUNCTION queen.log_spend_v2(p_group TEXT, p_queues UUID[], p_shares BIGINT[], p_cursors UUID[], p_counts INTEGER[], p_now TIMESTAMPTZ)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    m RECORD;
    l queen.log_limits;
BEGIN
    FOR m IN
        SELECT u.queue, u.share, GROUPING(u.share) = 1 AS whole, array_agg(u.id) AS ids, sum(u.n) AS n
        FROM unnest(p_queues, p_shares, p_cursors, p_counts) AS u (queue, share, id, n)
        GROUP BY GROUPING SETS ((u.queue), (u.queue, u.share))
    LOOP
        IF m.whole THEN
            UPDATE queen.log_limits AS x
            SET limited_until = queen.rate_state_v1(x.limited_until, x.rate, x.burst, p_now) + queen.rate_interval_v1(m.n, x.rate),
                running = queen.log_running_after_v1(x.running, m.ids, x.max_running, p_group)
            WHERE x.queue_id = m.queue AND x.consumer_group = p_group AND num_nonnulls(x.rate, x.max_running) > 0;
        ELSIF m.share IS NOT NULL THEN
            IF l.queue_id IS DISTINCT FROM m.queue THEN
                SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = m.queue AND x.consumer_group = p_group;
            END IF;
            INSERT INTO queen.log_share_limits AS s (queue_id, consumer_group, share, limited_until, running)
            VALUES (m.queue, p_group, m.share, queen.rate_state_v1(NULL, l.share_rate, l.share_burst, p_now) + queen.rate_interval_v1(m.n, l.share_rate),
                    CASE WHEN l.share_max_running IS NOT NULL THEN array_remove(m.ids, NULL) END)
            ON CONFLICT (queue_id, consumer_group, share) DO UPDATE
            SET limited_until = queen.rate_state_v1(s.limited_until, l.share_rate, l.share_burst, p_now) + queen.rate_interval_v1(m.n, l.share_rate),
                running = queen.log_running_after_v1(s.running, m.ids, l.share_max_running, p_group);
        END IF;
    END LOOP;
END
$$;

-- Locks the row of a group, and reports whether it could. The claims of a busy group often have it, so it is tried for 50 ms. A wait
-- for the lock could deadlock with an ack of other cursors.
CREATE OR REPLACE FUNCTION queen.log_try_limits_v1(l queen.log_limits)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    FOR attempt IN 1 .. 25 LOOP
        PERFORM FROM queen.log_limits AS x WHERE x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            RETURN TRUE;
        END IF;
        PERFORM pg_sleep(0.002);
    END LOOP;
    RETURN FALSE;
END
$$;

-- Gives back the allowance of messages of a lease that no handler has begun, and returns the new limited_until of its cursor.
--
-- The group and the share get back only what their rates have not replaced since the claim. Other partitions may have used the rest, and
-- it would then add to their burst.
CREATE OR REPLACE FUNCTION queen.log_refund_v1(c queen.log_consumers, p_messages BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    l       queen.log_limits;
    v_since INTERVAL;
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x
    WHERE p_messages > 0 AND x.consumer_group = c.consumer_group
      AND x.queue_id = (SELECT p.queue_id FROM queen.log_partition_of_v1(c.partition_id) AS p);
    IF queen.rate_interval_v1(p_messages, LEAST(l.rate, l.share_rate)) > clock_timestamp() - c.lease_acquired_at THEN
        IF queen.log_try_limits_v1(l) THEN
            v_since := GREATEST(clock_timestamp() - c.lease_acquired_at, interval '0');
            UPDATE queen.log_limits AS x SET limited_until = x.limited_until - (queen.rate_interval_v1(p_messages, l.rate) - v_since)
            WHERE queen.rate_interval_v1(p_messages, l.rate) > v_since AND x.queue_id = l.queue_id AND x.consumer_group = l.consumer_group;
            UPDATE queen.log_share_limits AS s SET limited_until = s.limited_until - (queen.rate_interval_v1(p_messages, l.share_rate) - v_since)
            WHERE queen.rate_interval_v1(p_messages, l.share_rate) > v_since AND s.queue_id = l.queue_id AND s.consumer_group = l.consumer_group
              AND s.share = (SELECT (queen.log_share_of_v1(l, p.name)).share FROM queen.log_partition_of_v1(c.partition_id) AS p);
        END IF;
    END IF;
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
--   groupWaitUs  if its claims take turns, the microseconds until its limits as a whole allow a message, or 0
--   groupFull    it waits for maxRunning, so the end of any lease ends the wait
CREATE OR REPLACE FUNCTION queen.log_limit_report_v1(p_queue_id UUID, p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN COALESCE((
        SELECT jsonb_strip_nulls(jsonb_build_object('rateLimited', TRUE, 'groupFull', NULLIF(f.until IS NOT NULL, FALSE),
            'groupWaitUs', CASE WHEN queen.log_takes_turns_v1(l) THEN GREATEST((1e6 * extract(epoch FROM
                GREATEST(queen.log_limited_until_v2(p_queue_id, p_group, NULL, NULL), f.until) - clock_timestamp()))::bigint, 0) END))
        FROM queen.log_limits AS l
        CROSS JOIN LATERAL (SELECT queen.log_full_until_v1(l.running, l.max_running, p_group) OFFSET 0) AS f (until)
        WHERE l.queue_id = p_queue_id AND l.consumer_group = p_group), '{}');
END
$$;

-- Deletes up to p_limit rows of shares that run nothing and have their whole burst again, in the first group after the given one
-- that has any. It returns the group after which to go on, or NULL at the end. It reads the rows of the shares that were active lately.
CREATE OR REPLACE FUNCTION queen.log_purge_shares_v1(INOUT p_queue_id UUID, INOUT p_group TEXT, p_limit INTEGER)
LANGUAGE plpgsql VOLATILE
SET jit = off
AS $$
DECLARE
    l      queen.log_limits;
    v_idle TID[];
BEGIN
    PERFORM queen.register_writer_v1();
    FOR l IN SELECT * FROM queen.log_limits AS x WHERE ((x.queue_id, x.consumer_group) <= (p_queue_id, p_group)) IS NOT TRUE ORDER BY x.queue_id, x.consumer_group LOOP
        v_idle := ARRAY(
            SELECT s.ctid FROM queen.log_share_limits AS s
            WHERE s.queue_id = l.queue_id AND s.consumer_group = l.consumer_group
              AND (queen.rate_allowance_v1(s.limited_until, l.share_rate, l.share_burst, now()) < l.share_burst) IS NOT TRUE
              AND (queen.log_running_v1(s.running, l.consumer_group)).r_cursors = '{}'
            LIMIT p_limit);
        CONTINUE WHEN v_idle = '{}';
        -- The claims of the group get nothing until the commit, so one call takes one group.
        CONTINUE WHEN NOT queen.log_try_limits_v1(l);
        -- A row that a claim has changed since has another ctid.
        DELETE FROM queen.log_share_limits AS s WHERE s.ctid = ANY (v_idle) AND s.queue_id = l.queue_id AND s.consumer_group = l.consumer_group;
        IF cardinality(v_idle) < p_limit THEN
            p_queue_id := l.queue_id;
            p_group := l.consumer_group;
        ELSE
            p_queue_id := COALESCE(p_queue_id, '00000000-0000-0000-0000-000000000000');
            p_group := COALESCE(p_group, '');
        END IF;
        RETURN;
    END LOOP;
    p_queue_id := NULL;
END
$$;
