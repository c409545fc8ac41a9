-- Reading the times of segments, leases and subscriptions after the clock was set back (invariant
-- clock-set-back). 036_clock_repair.sql repairs the other stored times.
--
-- Locks: only those of a SELECT.

-- Returns the time from which the expiry of a lease was counted.
CREATE OR REPLACE FUNCTION queen.log_lease_start_v1(c queen.log_consumers)
RETURNS TIMESTAMPTZ
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN upper(c.lease_renewal) = c.lease_expires_at THEN lower(c.lease_renewal) ELSE c.lease_acquired_at END
$$;

-- Returns the time from which a delay of p_seconds counts for a segment. One that is ahead of the clock
-- by more than the delay counts as old. A small step of the clock thus releases nothing early, and a
-- large one at most doubles a delay. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_delay_start_v1(p_created_at TIMESTAMPTZ, p_clock_at TIMESTAMPTZ, p_seconds INTEGER)
RETURNS TIMESTAMPTZ
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN COALESCE(p_clock_at, p_created_at) > clock_timestamp() + make_interval(secs => p_seconds) THEN '-infinity'
                ELSE COALESCE(p_clock_at, p_created_at) END
$$;

-- Returns log_delay_start_v1 of the first stored message at or after an offset, or NULL if there is none.
CREATE OR REPLACE FUNCTION queen.log_next_delay_start_v1(p_pid UUID, p_offset BIGINT, p_seconds INTEGER)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN COALESCE(
        (SELECT CASE WHEN s.end_offset >= p_offset THEN queen.log_delay_start_v1(s.created_at, s.clock_at, p_seconds) END
         FROM queen.log_segments AS s WHERE s.partition_id = p_pid AND s.base_offset <= p_offset ORDER BY s.base_offset DESC LIMIT 1),
        (SELECT queen.log_delay_start_v1(s.created_at, s.clock_at, p_seconds)
         FROM queen.log_segments AS s WHERE s.partition_id = p_pid AND s.base_offset > p_offset ORDER BY s.base_offset LIMIT 1));
END
$$;

-- Returns p_at, the stored start of a subscription, or the epoch if a clock that was ahead chose it. The
-- group got cursors in the partitions that existed then, so it wants all messages of the later ones.
CREATE OR REPLACE FUNCTION queen.log_subscription_start_v1(p_mode TEXT, p_created_at TIMESTAMPTZ, p_at TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN p_mode = 'new' AND p_created_at > clock_timestamp() AND p_at > clock_timestamp() THEN '1970-01-01T00:00:00Z' ELSE p_at END
$$;
