-- The rate limits of consumer groups: the arithmetic of the generic cell rate algorithm.
--
-- The state of a limit is one time, limited_until, from which the next message may be delivered. A delivery adds
-- 1 / rate to it. It counts only back to where it allows a whole burst, so idle time saves up no more than that.
--
-- Locks: only those of a SELECT.

-- Reports whether a group of a queue may have a limit. The functions of generation 8 mark a limit with has_pauses, also
-- while an upgrade replaces them. log_refresh_flags_v1 corrects that later.
CREATE OR REPLACE FUNCTION queen.log_may_limit_v1(q queen.queues)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE
AS $$
    SELECT q.has_limits OR q.has_pauses
$$;

-- Returns the time that a number of messages takes at a rate. It is rounded up, so that the rate is never exceeded.
CREATE OR REPLACE FUNCTION queen.rate_interval_v1(p_messages DOUBLE PRECISION, p_rate DOUBLE PRECISION)
RETURNS INTERVAL
LANGUAGE sql IMMUTABLE
AS $$
    SELECT ceil(1e6 * p_messages / p_rate) * interval '1 microsecond'
$$;

-- Returns the state of a limit as it counts at p_now, or NULL without a rate. No delivery leaves it more than one message
-- ahead. If it is two ahead, the rate was raised or the clock was set back, and one message is due (invariant clock-set-back).
CREATE OR REPLACE FUNCTION queen.rate_state_v1(p_until TIMESTAMPTZ, p_rate DOUBLE PRECISION, p_burst INTEGER, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_rate IS NULL THEN NULL
                WHEN p_until > p_now + queen.rate_interval_v1(2, p_rate) THEN p_now
                ELSE GREATEST(p_until, p_now - queen.rate_interval_v1(p_burst - 1, p_rate)) END
$$;

-- Returns how many messages a limit allows at p_now, or NULL without a rate.
CREATE OR REPLACE FUNCTION queen.rate_allowance_v1(p_until TIMESTAMPTZ, p_rate DOUBLE PRECISION, p_burst INTEGER, p_now TIMESTAMPTZ)
RETURNS INTEGER
LANGUAGE sql STABLE
AS $$
    -- The small addend keeps a product such as 2.9999999999 from losing a message.
    SELECT CASE WHEN p_rate IS NOT NULL THEN LEAST(GREATEST(
        floor(extract(epoch FROM p_now - queen.rate_state_v1(p_until, p_rate, p_burst, p_now))::float8 * p_rate + 1e-9) + 1, 0), p_burst)::int END
$$;

-- Returns the time until which a group must wait for its own limit or, given a partition and the state of its cursor, for those of the
-- partition and its share. It returns NULL if it need not wait. It reads the clock itself, because a caller's earlier time would
-- make the delivery of another broker look like a clock that was set back.
CREATE OR REPLACE FUNCTION queen.log_limited_until_v2(p_queue_id UUID, p_group TEXT, p_partition TEXT, p_cursor_until TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    l       queen.log_limits;
    v_share TIMESTAMPTZ;
    v_now   TIMESTAMPTZ;
BEGIN
    SELECT * INTO l FROM queen.log_limits AS x WHERE x.queue_id = p_queue_id AND x.consumer_group = p_group;
    IF l.share_rate IS NOT NULL AND p_partition IS NOT NULL THEN
        v_share := (queen.log_share_of_v1(l, p_partition)).limited_until;
    END IF;
    v_now := clock_timestamp();
    RETURN NULLIF(GREATEST(v_now, queen.rate_state_v1(l.limited_until, l.rate, l.burst, v_now), queen.rate_state_v1(v_share, l.share_rate, l.share_burst, v_now),
                           queen.rate_state_v1(p_cursor_until, l.partition_rate, l.partition_burst, v_now)), v_now);
END
$$;

-- Describes the limits of a row, with nulls for those that it lacks.
CREATE OR REPLACE FUNCTION queen.log_limits_json_v1(l queen.log_limits)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('ratePerSecond', l.rate, 'burst', l.burst, 'partitionRatePerSecond', l.partition_rate, 'partitionBurst', l.partition_burst,
        'maxRunning', l.max_running, 'shareMaxRunning', l.share_max_running, 'shareRatePerSecond', l.share_rate, 'shareBurst', l.share_burst)
$$;
