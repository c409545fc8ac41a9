-- When a partition was last written. An update that changes an indexed column cannot be HOT, so the time
-- is kept in three places (invariant last-write):
--
--   log_partitions.last_write_at  indexed, and behind by up to log_write_lag_v1
--   log_partitions.written_at     exact, and not indexed; read it through log_written_at_v1
--   log_writes                    the pushes of the last minute, for the search for lost hints
--
-- Locks: none.

-- Returns the time of a partition's last write, from its two columns. Generations before 7 set only
-- last_write_at, at most a second late, so written_at counts only while it agrees with that.
CREATE OR REPLACE FUNCTION queen.log_written_at_v1(p_last_write_at TIMESTAMPTZ, p_written_at TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_written_at BETWEEN p_last_write_at AND p_last_write_at + queen.log_write_lag_v1() THEN p_written_at ELSE p_last_write_at END
$$;

-- Reports whether a partition was written at or after p_since. The body is a single expression, so that the
-- planner inlines it and uses an index for its first half.
CREATE OR REPLACE FUNCTION queen.log_written_since_v1(p_last_write_at TIMESTAMPTZ, p_written_at TIMESTAMPTZ, p_since TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT p_last_write_at >= p_since - queen.log_write_lag_v1()
           AND (p_last_write_at >= p_since OR queen.log_written_at_v1(p_last_write_at, p_written_at) >= p_since)
$$;

-- Lists the rows of log_writes that no search reads. Those ahead of the clock remain from before it was set back.
CREATE OR REPLACE FUNCTION queen.log_writes_expired_v1()
RETURNS TABLE (r_row TID)
LANGUAGE sql STABLE
AS $$
    SELECT w.ctid FROM queen.log_writes AS w WHERE w.written_at < now() - INTERVAL '1 minute'
    UNION ALL
    SELECT w.ctid FROM queen.log_writes AS w WHERE w.written_at > now() + INTERVAL '1 minute'
$$;
