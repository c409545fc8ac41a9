-- The maintainer's metrics of consumer groups.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Sums the lag of each group and queue over one page of at most p_limit partitions, by ascending id
-- from p_first. r_next is where the next page starts, or NULL on the last page.
--
-- A group subscribed to the whole queue also lags in partitions where it has no cursor yet, which
-- are those created since its last pop. A group that pops partitions by name lags only where it has
-- a cursor. A group that wants only new messages is counted once it has a cursor on the page; its
-- cursors in older partitions are created at its first pop.
--
-- r_partitions counts the partitions that have messages for the group and are not held. r_halted
-- counts the halted ones. The pauses are joined, which is much faster than a lookup for each partition.
CREATE OR REPLACE FUNCTION queen.group_lag_page_v2(p_first UUID, p_limit INTEGER, p_max_queues INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_lag BIGINT, r_partitions BIGINT, r_halted BIGINT, r_next UUID)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET work_mem = '32MB'
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
DECLARE
    v_ends UUID[];
    v_last UUID;
BEGIN
    -- Find the last id of this page and the first id of the next.
    SELECT array_agg(e.id ORDER BY e.id) INTO v_ends
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id >= p_first
        ORDER BY p.id
        OFFSET p_limit - 1 LIMIT 2
    ) AS e;
    v_last := COALESCE(v_ends[1], 'ffffffff-ffff-ffff-ffff-ffffffffffff');

    RETURN QUERY
    WITH parts AS MATERIALIZED (
        SELECT p.id, p.queue_id, p.name, p.log_start, p.last_offset, p.last_write_at
        FROM queen.log_partitions AS p
        WHERE p.id >= p_first AND p.id <= v_last
    ),
    totals AS MATERIALIZED (
        SELECT l.queue_id, sum(greatest(l.last_offset - l.log_start + 1, 0)) AS total
        FROM parts AS l
        GROUP BY l.queue_id
    ),
    pauses AS MATERIALIZED (
        SELECT z.queue_id, z.consumer_group, z.partition_name FROM queen.log_pauses AS z WHERE z.paused_until > now()
    ),
    cursors AS (
        SELECT l.queue_id, k.consumer_group COLLATE "C" AS consumer_group, sum(f.r_pending) AS pending, sum(f.r_total - f.r_pending) AS done,
               count(*) FILTER (WHERE f.r_pending > 0 AND z.queue_id IS NULL
                   AND (queen.log_held_until_v1(l.queue_id, FALSE, k.consumer_group, NULL, k) > now()) IS NOT TRUE) AS with_work,
               count(k.halted_offset) AS halted
        FROM queen.log_consumers AS k
        JOIN parts AS l ON l.id = k.partition_id
        CROSS JOIN LATERAL queen.log_lane_figures_v1(l.log_start, l.last_offset, k.committed) AS f
        LEFT JOIN pauses AS z ON z.queue_id = l.queue_id AND z.consumer_group = k.consumer_group AND z.partition_name = l.name
        WHERE k.partition_id >= p_first AND k.partition_id <= v_last
        GROUP BY l.queue_id, k.consumer_group COLLATE "C"
    ),
    registered AS (
        SELECT m.queue_id, m.consumer_group COLLATE "C" AS consumer_group, m.subscription_mode, m.subscription_timestamp
        FROM queen.consumer_groups_metadata AS m
        WHERE m.queue_id IN (SELECT t.queue_id FROM totals AS t)
          AND m.partition_name = '' AND m.namespace = '' AND m.task = ''
    ),
    -- The partitions with messages for a group that has no cursor in them. last_write_at lags by up to a second.
    unread AS (
        SELECT g.queue_id, g.consumer_group, count(*) AS with_work
        FROM registered AS g
        JOIN parts AS l ON l.queue_id = g.queue_id
        WHERE l.last_offset >= l.log_start
          AND (g.subscription_mode = 'all' OR l.last_write_at + INTERVAL '1 second' >= g.subscription_timestamp)
          AND NOT EXISTS (
              SELECT FROM queen.log_consumers AS k
              WHERE k.partition_id = l.id AND k.consumer_group = g.consumer_group AND k.partition_id >= p_first AND k.partition_id <= v_last)
          AND NOT EXISTS (
              SELECT FROM pauses AS z WHERE z.queue_id = l.queue_id AND z.consumer_group = g.consumer_group AND z.partition_name = l.name)
        GROUP BY g.queue_id, g.consumer_group
    )
    SELECT min(l.r_label COLLATE "C"), COALESCE(c.consumer_group, g.consumer_group) COLLATE "C" AS consumer_group,
           sum(CASE
               WHEN g.consumer_group IS NULL THEN c.pending
               WHEN c.consumer_group IS NULL AND g.subscription_mode <> 'all' THEN 0
               ELSE t.total - COALESCE(c.done, 0) END)::BIGINT,
           sum(CASE WHEN z.queue_id IS NULL THEN COALESCE(c.with_work, 0) + COALESCE(u.with_work, 0) ELSE 0 END)::BIGINT,
           sum(COALESCE(c.halted, 0))::BIGINT, v_ends[2]
    FROM cursors AS c
    FULL JOIN registered AS g ON g.queue_id = c.queue_id AND g.consumer_group = c.consumer_group
    JOIN totals AS t ON t.queue_id = COALESCE(c.queue_id, g.queue_id)
    JOIN queen.queue_labels_v1(p_max_queues) AS l ON l.r_queue = t.queue_id
    LEFT JOIN unread AS u ON u.queue_id = g.queue_id AND u.consumer_group = g.consumer_group
    LEFT JOIN pauses AS z
        ON z.queue_id = t.queue_id AND z.consumer_group = COALESCE(c.consumer_group, g.consumer_group) AND z.partition_name IS NULL
    GROUP BY l.r_shown, 2;
    -- A page without groups still needs a row that says where the next page starts.
    IF NOT FOUND AND v_ends[2] IS NOT NULL THEN
        RETURN QUERY SELECT NULL::TEXT, NULL::TEXT, 0::BIGINT, 0::BIGINT, 0::BIGINT, v_ends[2];
    END IF;
END
$$;

-- The form of group_lag_page_v2 that maintainers of generation 5 call.
CREATE OR REPLACE FUNCTION queen.group_lag_page_v1(p_first UUID, p_limit INTEGER, p_max_queues INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_lag BIGINT, r_next UUID)
LANGUAGE sql STABLE
AS $$
    SELECT g.r_queue, g.r_group, g.r_lag, g.r_next FROM queen.group_lag_page_v2(p_first, p_limit, p_max_queues) AS g
$$;
