-- Explanations of what a claim left out, from which a broker decides when to try again.
--
-- Locks: none.

-- Returns the microseconds until a time, or NULL if it is not ahead or is infinity. The result is at
-- most a year, so that it fits a broker's durations.
CREATE OR REPLACE FUNCTION queen.log_micros_until_v1(p_at TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_at > p_now AND isfinite(p_at) THEN (1e6 * LEAST(extract(epoch FROM p_at - p_now), 365 * 86400))::bigint END
$$;

-- Returns when a broker should try a cursor again. That is log_claimable_at_v1, except that a message
-- which is given up counts as a short delay: only another broker may be able to store its dead letter.
CREATE OR REPLACE FUNCTION queen.log_due_at_v1(
    q queen.queues, p_pid UUID, p_name TEXT, p_last_offset BIGINT, p_group TEXT, c queen.log_consumers,
    p_skip_window BOOLEAN, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_claimable_at_v1(q, p_pid, p_name, p_last_offset, p_group, c, p_skip_window, p_now)
           + CASE WHEN c.given_up_offset > c.committed THEN interval '1 second' ELSE interval '0' END
$$;

-- Explains why a claim skipped the first p_examined candidates, except for the positions in
-- p_served. The candidates are given as for log_claim_v2. r_state is:
--   empty    there is no offset beyond the cursor, or no such partition
--   leased   a worker has leased the partition until r_until
--   delayed  the queue delays the next message, or a range is due, in r_delay_us microseconds
--   held     the partition waits, is halted, paused or at a limit, for r_delay_us or, if that is NULL, without an end
--   share    its share waits for its rate, for r_delay_us
--   full     its share runs as many messages as it may, for at most r_delay_us
--   locked   it could be claimed, so another transaction had locked the cursor
-- For the last five, r_until is the time at which the caller should try again, if there is one.
--
-- A locked cursor whose lease has expired counts as leased, because the caller retries a locked one at
-- once. Its holder is either a pop that takes the lease over, or a queen.ack that may stay open for long.
CREATE OR REPLACE FUNCTION queen.log_claim_skipped_v1(
    p_group TEXT, p_pids UUID[], p_queue_id UUID, p_names TEXT[], p_skip_window BOOLEAN, p_examined INTEGER, p_served INTEGER[])
RETURNS TABLE (r_ord INTEGER, r_state TEXT, r_until TIMESTAMPTZ, r_delay_us BIGINT)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
BEGIN
    RETURN QUERY
    SELECT x.ord,
           CASE WHEN x.due <= x.r_full THEN 'full' WHEN x.due <= x.r_limited THEN 'share'
                WHEN x.due > v_now THEN CASE WHEN x.held > v_now THEN 'held' ELSE 'delayed' END
                WHEN x.due <= v_now AND x.expires IS NULL THEN 'locked'
                WHEN x.due <= v_now OR x.expires >= v_now THEN 'leased' ELSE 'empty' END,
           CASE WHEN isfinite(x.due) THEN v_now + interval '250 milliseconds' WHEN x.expires >= v_now THEN x.expires END,
           queen.log_micros_until_v1(CASE WHEN x.due IS NOT NULL THEN GREATEST(x.due, x.r_full) END, v_now)
    FROM (
        SELECT i AS ord, CASE WHEN (c.cursor).worker_id IS NOT NULL THEN (c.cursor).lease_expires_at END AS expires,
               queen.log_due_at_v1(p.queue, p.id, p.name, COALESCE(p.last_offset, -1), p_group, c.cursor, p_skip_window, v_now) AS due,
               queen.log_held_until_v2((p.queue).id, (p.queue).has_pauses OR (p.queue).has_limits, p_group, p.name, c.cursor) AS held, s.*
        FROM generate_series(1, p_examined) AS i
        LEFT JOIN LATERAL queen.log_candidate_v1(p_pids[i], p_queue_id, p_names[i]) AS p ON TRUE
        LEFT JOIN LATERAL (
            SELECT k AS cursor FROM queen.log_consumer_of_v1(p.id, p_group) AS k) AS c ON TRUE
        LEFT JOIN LATERAL (
            SELECT h.* FROM queen.log_share_holds_v1((p.queue).id, p_group, p.name) AS h WHERE queen.log_may_limit_v1(p.queue) OFFSET 0) AS s ON TRUE
        WHERE i <> ALL (p_served)
        OFFSET 0) AS x;
END
$$;

-- Explains why a claim from these partitions was empty, as members of its report:
--   contended  a partition can be claimed or has no cursor yet, so another transaction held a lock
--   dueUs      otherwise, the microseconds until the first of them can be claimed
-- As above, a cursor with an expired lease is not contended, but due again shortly.
CREATE OR REPLACE FUNCTION queen.log_pop_outlook_v1(p_pids UUID[], p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
    v_due TIMESTAMPTZ;
BEGIN
    SELECT min(CASE WHEN d.at IS NOT NULL AND queen.log_may_limit_v1(p.queue) THEN GREATEST(d.at,
                   queen.log_group_full_until_v1((p.queue).id, p_group), (queen.log_share_holds_v1((p.queue).id, p_group, p.name)).r_full) ELSE d.at END)
    INTO v_due
    FROM unnest(p_pids) AS x (pid)
    CROSS JOIN LATERAL queen.log_candidate_v1(x.pid, NULL, NULL) AS p
    LEFT JOIN LATERAL (
        SELECT k AS cursor FROM queen.log_consumer_of_v1(p.id, p_group) AS k) AS c ON TRUE
    CROSS JOIN LATERAL (
        SELECT CASE WHEN (c.cursor).partition_id IS NULL THEN v_now
                    WHEN p.last_offset >= p.log_start
                    THEN queen.log_due_at_v1(p.queue, p.id, p.name, p.last_offset, p_group, c.cursor, FALSE, v_now)
                         + CASE WHEN (c.cursor).worker_id IS NULL THEN interval '0' ELSE interval '250 milliseconds' END END
        OFFSET 0) AS d (at);
    RETURN CASE WHEN v_due <= v_now THEN '{"contended": true}'
                WHEN isfinite(v_due) THEN jsonb_build_object('dueUs', queen.log_micros_until_v1(v_due, v_now))
                ELSE '{}' END;
END
$$;
