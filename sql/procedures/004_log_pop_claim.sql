-- The claim.
--
-- Locks and re-applying: see 004_log_pop.sql.

-- When the first stored message at or after an offset was written; NULL without one.
CREATE OR REPLACE FUNCTION queen.log_next_written_v1(p_pid UUID, p_offset BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN COALESCE(
        (SELECT g.r_created FROM queen.log_segment_at_v1(p_pid, p_offset) AS g),
        (SELECT s.created_at FROM queen.log_segments AS s
         WHERE s.partition_id = p_pid AND s.base_offset > p_offset ORDER BY s.base_offset LIMIT 1));
END
$$;

-- When a partition becomes deliverable to a cursor; NULL if the queue holds nothing back. Both
-- windowBuffer and delayedProcessing count from the oldest unconsumed message, so later writes
-- never postpone it. At the end of a window the younger messages go out with that one, while
-- a delay also hides each of them for its own time. A single expression, so that the planner
-- inlines it.
CREATE OR REPLACE FUNCTION queen.log_due_at_v1(p_pid UUID, p_committed BIGINT, p_delay INTEGER, p_window INTEGER, p_skip_window BOOLEAN)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_delay > 0 OR p_window > 0 AND p_skip_window IS NOT TRUE
                THEN queen.log_next_written_v1(p_pid, COALESCE(p_committed, -1) + 1)
                     + make_interval(secs => GREATEST(p_delay, CASE WHEN p_skip_window IS NOT TRUE THEN p_window END)) END
$$;
