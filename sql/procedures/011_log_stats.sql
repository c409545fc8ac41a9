-- The arithmetic of the statistics. Message counts are derived from partition offsets and cursors;
-- no message is ever read or counted. The other 011 files build on these functions.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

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

-- The scalar form of log_pending_since_v1.
CREATE OR REPLACE FUNCTION queen.log_oldest_pending_at_v1(p_pid UUID, p_wanted BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT o.r_at FROM queen.log_pending_since_v1(p_pid, p_wanted) AS o
$$;

-- Returns, for each partition that has cursors, the slowest cursor and the number of messages under
-- live leases. Named groups take precedence, so that one stray pop without a group does not keep
-- messages pending for ever.
--
-- The function is inlined like a view, so the caller's condition on the partition limits what is
-- read. For a single partition, call it in a subquery with OFFSET 0; otherwise the planner
-- aggregates all partitions and joins the result.
CREATE OR REPLACE FUNCTION queen.log_cursor_figures_v1()
RETURNS TABLE (r_partition_id UUID, r_slowest BIGINT, r_leased NUMERIC)
LANGUAGE sql STABLE
AS $$
    SELECT k.partition_id,
           COALESCE(min(k.committed) FILTER (WHERE k.consumer_group <> '__QUEUE_MODE__'), min(k.committed)),
           sum(greatest(k.batch_end - k.committed, 0)) FILTER (WHERE k.lease_expires_at > now())
    FROM queen.log_consumers AS k
    GROUP BY k.partition_id
$$;

-- Computes, for one partition, the next offset that the slowest cursor needs and the numbers of
-- retained and pending messages. A NULL p_slowest means that there is no cursor.
CREATE OR REPLACE FUNCTION queen.log_lane_figures_v1(p_log_start BIGINT, p_last_offset BIGINT, p_slowest BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_total BIGINT, r_pending BIGINT)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT greatest(COALESCE(p_slowest, -1) + 1, p_log_start),
           greatest(p_last_offset - p_log_start + 1, 0),
           greatest(p_last_offset - greatest(COALESCE(p_slowest, -1), p_log_start - 1), 0)
$$;

-- Computes the number of completed messages of a partition or a queue.
CREATE OR REPLACE FUNCTION queen.log_completed_v1(p_total BIGINT, p_pending BIGINT, p_dead_letter BIGINT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT greatest(p_total - p_pending - p_dead_letter, 0)
$$;

-- Returns the statistics of every partition of one queue.
CREATE OR REPLACE FUNCTION queen.log_partition_stats_v1(p_queue_id UUID)
RETURNS TABLE (
    r_id          UUID,
    r_name        TEXT,
    r_created_at  TIMESTAMPTZ,
    r_wanted      BIGINT,
    r_total       BIGINT,
    r_pending     BIGINT,
    r_processing  BIGINT,
    r_completed   BIGINT,
    r_dead_letter BIGINT
)
LANGUAGE sql STABLE
AS $$
    SELECT p.id, p.name, p.created_at, w.r_wanted, w.r_total, w.r_pending,
           least(COALESCE(c.r_leased, 0), w.r_pending)::BIGINT,
           queen.log_completed_v1(w.r_total, w.r_pending, d.n), d.n
    FROM queen.log_partitions AS p
    LEFT JOIN LATERAL (
        SELECT k.r_slowest, k.r_leased FROM queen.log_cursor_figures_v1() AS k WHERE k.r_partition_id = p.id OFFSET 0
    ) AS c ON TRUE
    CROSS JOIN LATERAL (SELECT count(*) AS n FROM queen.log_dlq AS x WHERE x.partition_id = p.id) AS d
    CROSS JOIN LATERAL queen.log_lane_figures_v1(p.log_start, p.last_offset, c.r_slowest) AS w
    WHERE p.queue_id = p_queue_id
$$;

-- Returns the creation time of the oldest pending message in a set of partitions. The aligned
-- arrays hold each partition's next offset and a lower bound of that message's creation time.
-- p_known is the oldest time already known without a lookup. The 16 lowest bounds are looked up
-- first, then up to 1000 that are still below the best result. The body is a single SELECT so that
-- the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_oldest_of_v1(
    p_ids UUID[], p_wanted BIGINT[], p_bounds TIMESTAMPTZ[], p_known TIMESTAMPTZ)
RETURNS TABLE (r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT least(p_known, w.oldest, o.oldest)
    FROM (
        SELECT min(t.r_at) AS oldest
        FROM (
            SELECT u.id, u.wanted
            FROM unnest(p_ids, p_wanted, p_bounds) AS u (id, wanted, bound)
            WHERE u.bound < COALESCE(p_known, 'infinity')
            ORDER BY u.bound
            LIMIT 16
        ) AS u
        CROSS JOIN LATERAL queen.log_pending_since_v1(u.id, u.wanted) AS t
    ) AS w
    CROSS JOIN LATERAL (
        SELECT min(t.r_at) AS oldest
        FROM (
            SELECT u.id, u.wanted
            FROM unnest(p_ids, p_wanted, p_bounds) AS u (id, wanted, bound)
            WHERE u.bound < COALESCE(least(p_known, w.oldest), 'infinity')
            ORDER BY u.bound
            LIMIT 1000
        ) AS u
        CROSS JOIN LATERAL queen.log_pending_since_v1(u.id, u.wanted) AS t
    ) AS o
$$;

-- Returns the stored statistics of one queue, or no row before its first refresh. OFFSET 0 keeps
-- the primary key lookup from being turned into a join.
CREATE OR REPLACE FUNCTION queen.queue_figures_v1(p_queue UUID)
RETURNS SETOF queen.stats
LANGUAGE sql STABLE
AS $$
    SELECT s.*
    FROM queen.stats AS s
    WHERE s.stat_type = 'queue' AND s.stat_key = p_queue::TEXT AND s.consumer_group = '__QUEUE_MODE__'
    OFFSET 0
$$;
