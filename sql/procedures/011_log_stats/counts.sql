-- The arithmetic of the statistics. Message counts are derived from partition offsets and cursors;
-- only the open messages of SQS queues are counted. The other files of this subject build on these functions.
--
-- Locks: only those of a SELECT.

-- The scalar form of log_pending_since_v1.
CREATE OR REPLACE FUNCTION queen.log_oldest_pending_at_v1(p_pid UUID, p_wanted BIGINT)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT o.r_at FROM queen.log_pending_since_v1(p_pid, p_wanted) AS o
$$;

-- Returns, for each partition that has cursors, the slowest one of a named group, the slowest of all,
-- the number of all and a checksum of their names, and the number of messages under live
-- leases (NULL without any lease).
--
-- The function is inlined like a view, so the caller's condition on the partition limits what is
-- read. For a single partition, call it in a subquery with OFFSET 0; otherwise the planner
-- aggregates all partitions and joins the result.
CREATE OR REPLACE FUNCTION queen.log_cursor_sums_v1()
RETURNS TABLE (r_pid UUID, r_named BIGINT, r_any BIGINT, r_count BIGINT, r_checksum BIGINT, r_leased NUMERIC)
LANGUAGE sql STABLE
AS $$
    SELECT k.partition_id, min(k.committed) FILTER (WHERE k.consumer_group <> '__QUEUE_MODE__'), min(k.committed),
           count(*), bit_xor(hashtextextended(k.consumer_group, 0)),
           sum(queen.log_leased_v1(k))
    FROM queen.log_consumers AS k
    GROUP BY k.partition_id
$$;

-- Returns the named subscribers of each queue that has any, as aligned arrays with the latest start first,
-- and their checksum as in log_cursor_sums_v1.
CREATE OR REPLACE FUNCTION queen.log_named_subscribers_v1()
RETURNS TABLE (r_queue_id UUID, r_groups TEXT[], r_starts TIMESTAMPTZ[], r_checksum BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_queue_id, array_agg(s.r_group ORDER BY s.r_at DESC, s.r_group), array_agg(s.r_at ORDER BY s.r_at DESC, s.r_group),
           bit_xor(hashtextextended(s.r_group, 0))
    FROM queen.log_subscribers_v1() AS s
    WHERE s.r_group <> '__QUEUE_MODE__'
    GROUP BY s.r_queue_id
$$;

-- Returns the last offset that the slowest group has completed in a partition, or NULL if no group has a
-- position there. Beside named groups, the queue mode counts only if it is among p_groups. The parameters are
-- those of log_start_offset_v1, then the results of log_queue_starts_v2 and of log_cursor_sums_v1.
--
-- Of the subscribers without a cursor, the one with the earliest start is the slowest. The usual cases
-- need no subquery: the checksums show that there is none, or the partition is newer than every
-- subscription. Collecting and comparing the names themselves is much slower.
CREATE OR REPLACE FUNCTION queen.log_slowest_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_oldest TIMESTAMPTZ, p_written TIMESTAMPTZ,
    p_groups TEXT[], p_starts TIMESTAMPTZ[], p_checksum BIGINT, p_named BIGINT, p_any BIGINT, p_count BIGINT, p_cursors_checksum BIGINT)
RETURNS TABLE (r_slowest BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(least(CASE WHEN '__QUEUE_MODE__' = ANY (p_groups) THEN p_any ELSE p_named END, CASE
        WHEN p_groups IS NULL OR p_checksum = p_cursors_checksum OR p_named < p_log_start THEN NULL
        WHEN p_checksum = p_cursors_checksum # hashtextextended('__QUEUE_MODE__', 0) AND '__QUEUE_MODE__' <> ALL (p_groups) THEN NULL
        WHEN COALESCE(p_count, 0) < cardinality(p_groups) AND (p_starts[1] <= p_oldest OR p_last < p_log_start) THEN p_log_start - 1
        ELSE (
            SELECT n.r_next - 1
            FROM (
                SELECT min(u.at) AS at FROM (SELECT unnest(p_groups) AS name, unnest(p_starts) AS at) AS u
                WHERE NOT EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = u.name OFFSET 0)
            ) AS e
            CROSS JOIN LATERAL queen.log_start_offset_v1(p_pid, p_log_start, p_last, p_oldest, p_written, e.at) AS n
            WHERE e.at < 'infinity') END), p_any)
$$;

-- Reads the cursors of one partition, and returns log_slowest_v1 and the number of leased messages.
CREATE OR REPLACE FUNCTION queen.log_progress_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_oldest TIMESTAMPTZ, p_written TIMESTAMPTZ,
    p_groups TEXT[], p_starts TIMESTAMPTZ[], p_checksum BIGINT)
RETURNS TABLE (r_slowest BIGINT, r_leased NUMERIC)
LANGUAGE sql STABLE
AS $$
    SELECT w.r_slowest, c.r_leased
    FROM (SELECT) AS one
    LEFT JOIN (SELECT k.* FROM queen.log_cursor_sums_v1() AS k WHERE k.r_pid = p_pid OFFSET 0) AS c ON TRUE
    CROSS JOIN LATERAL queen.log_slowest_v1(p_pid, p_log_start, p_last, p_oldest, p_written,
        p_groups, p_starts, p_checksum, c.r_named, c.r_any, c.r_count, c.r_checksum) AS w
    OFFSET 0
$$;

-- Returns log_named_subscribers_v1 for one queue, or NULLs. A function scan reads them once, however
-- many partitions it is joined to.
CREATE OR REPLACE FUNCTION queen.log_queue_starts_v1(p_queue_id UUID, OUT r_groups TEXT[], OUT r_starts TIMESTAMPTZ[], OUT r_checksum BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    SELECT s.r_groups, s.r_starts, s.r_checksum INTO r_groups, r_starts, r_checksum
    FROM queen.log_named_subscribers_v1() AS s WHERE s.r_queue_id = p_queue_id;
END
$$;

-- log_queue_starts_v1 with the queue mode, if that counts. Every reported number uses this form. maxSize does not,
-- because one stray pop, which starts at the oldest message, would then stop the producers.
CREATE OR REPLACE FUNCTION queen.log_queue_starts_v2(p_queue_id UUID, OUT r_groups TEXT[], OUT r_starts TIMESTAMPTZ[], OUT r_checksum BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    SELECT array_agg(u.name ORDER BY u.at DESC, u.name), array_agg(u.at ORDER BY u.at DESC, u.name), bit_xor(hashtextextended(u.name, 0))
    INTO r_groups, r_starts, r_checksum
    FROM (
        SELECT s.r_group, min(s.r_at)
        FROM (
            SELECT * FROM queen.log_queue_subscribers_v1(p_queue_id)
            UNION ALL
            SELECT '__QUEUE_MODE__', 'infinity' -- pops of single partitions do not subscribe, so only their cursors count
        ) AS s
        GROUP BY s.r_group
    ) AS u (name, at)
    WHERE u.name <> '__QUEUE_MODE__' OR queen.log_queue_mode_counts_v1(p_queue_id);
END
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
    SELECT p.id, p.name, p.created_at, w.r_wanted, w.r_total, b.r_pending,
           least(COALESCE(c.r_leased::BIGINT, 0) + COALESCE(b.r_in_flight, 0), b.r_pending),
           queen.log_completed_v1(w.r_total, b.r_pending, d.n), d.n
    FROM queen.log_queue_starts_v2(p_queue_id) AS s
    CROSS JOIN queen.log_partitions AS p
    CROSS JOIN LATERAL queen.log_progress_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, s.r_groups, s.r_starts, s.r_checksum) AS c
    CROSS JOIN LATERAL (SELECT count(*) AS n FROM queen.log_dlq AS x WHERE x.partition_id = p.id) AS d
    CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, NULL, c.r_slowest) AS w
    CROSS JOIN LATERAL queen.log_backlog_v1(p.id, w.r_wanted, w.r_pending, NULL, NULL, p.log_start, s.r_groups, s.r_starts) AS b
    WHERE p.queue_id = p_queue_id
$$;

-- Returns the creation time of the oldest pending message in a set of partitions. The aligned
-- arrays have each partition's next offset and a lower bound of that message's creation time.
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

-- The backlog of a partition, for listings and statistics. It follows from the cursors, except
-- in an SQS queue, whose open messages must be counted (026_sqs/backlog.sql).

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
