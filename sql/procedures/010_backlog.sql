-- The backlog of a partition, for the listings and statistics of later files. It follows from the cursors, except
-- in an SQS queue, whose open messages must be counted (009_sqs_backlog.sql).
--
-- Locks: only those of a SELECT.

-- Returns the creation time of the segment that contains an offset, or of the next segment if
-- retention has deleted that one, or NULL if there is none. It costs two index probes, because the
-- end_offset test is outside the LIMIT 1 subquery. The body is a single SELECT so that the planner
-- inlines it in a FROM clause.
CREATE OR REPLACE FUNCTION queen.log_pending_since_v1(p_pid UUID, p_wanted BIGINT)
RETURNS TABLE (r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(
        (SELECT h.created_at
         FROM (
             SELECT s.end_offset, s.created_at
             FROM queen.log_segments AS s
             WHERE s.partition_id = p_pid AND s.base_offset <= p_wanted
             ORDER BY s.base_offset DESC
             LIMIT 1
         ) AS h
         WHERE h.end_offset >= p_wanted),
        (SELECT s.created_at
         FROM queen.log_segments AS s
         WHERE s.partition_id = p_pid AND s.base_offset > p_wanted
         ORDER BY s.base_offset
         LIMIT 1))
$$;

-- Returns the backlog of a group in a partition, given its next offset and the lag of its cursor. If p_group is NULL,
-- it returns that of all groups together. p_next and p_lag are then those of the slowest cursor, and p_groups and
-- p_starts come from log_queue_starts_v2.
--
--   r_in_flight  the messages that SQS consumers have received, or NULL if the cursors give the backlog
--   r_since      the start of the lag, or NULL. A caller that knows when the next message was written passes p_since.
--
-- The planner inlines the function, so r_since costs a lookup only where it is used. OFFSET 0 makes the planner test
-- the condition first, so that native groups pay for no call.
CREATE OR REPLACE FUNCTION queen.log_backlog_v1(
    p_pid       UUID,
    p_next      BIGINT,
    p_lag       BIGINT,
    p_group     TEXT,
    p_since     TIMESTAMPTZ DEFAULT NULL,
    p_log_start BIGINT DEFAULT NULL,
    p_groups    TEXT[] DEFAULT NULL,
    p_starts    TIMESTAMPTZ[] DEFAULT NULL
)
RETURNS TABLE (r_pending BIGINT, r_in_flight BIGINT, r_since TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(b.r_pending, p_lag), b.r_in_flight,
           CASE WHEN b.r_pending IS NOT NULL THEN b.r_since
                WHEN p_lag > 0 THEN COALESCE(p_since, (SELECT t.r_at FROM queen.log_pending_since_v1(p_pid, p_next) AS t)) END
    FROM (SELECT) AS one
    LEFT JOIN (
        SELECT c.* FROM queen.sqs_count_backlog_v1(p_pid, COALESCE(p_log_start, p_next), p_next + p_lag - 1, p_groups, p_starts) AS c
        WHERE (p_group = '__sqs__' OR '__sqs__' = ANY (p_groups)) AND p_lag > 0
        OFFSET 0
    ) AS b ON TRUE
$$;
