-- The metrics of consumer groups.
--
-- Locks: only those of a SELECT.

-- Sums the lag of each group and queue over one page of at most p_limit partitions, by ascending id
-- from p_first. r_next is where the next page starts, or NULL on the last page.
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
    v_sqs  BOOLEAN := EXISTS (SELECT FROM queen.sqs_queues);
    v_size INTEGER := queen.sqs_page_size_v1(p_limit);
    v_ends UUID[];
    v_last UUID;
BEGIN
    -- Find the last id of this page and the first id of the next.
    SELECT array_agg(e.id ORDER BY e.id) INTO v_ends
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id >= p_first
        ORDER BY p.id
        OFFSET v_size - 1 LIMIT 2
    ) AS e;
    v_last := COALESCE(v_ends[1], 'ffffffff-ffff-ffff-ffff-ffffffffffff');

    RETURN QUERY
    WITH pauses AS MATERIALIZED (
        SELECT z.queue_id, z.consumer_group, z.partition_name FROM queen.log_pauses AS z WHERE z.paused_until > now()
    ), sums AS (
        SELECT r.r_queue_id AS queue_id, r.r_group COLLATE "C" AS consumer_group,
               sum(COALESCE(CASE WHEN v_sqs AND r.r_group = '__sqs__' THEN
                   (SELECT b.r_pending FROM queen.sqs_group_backlog_v1(r.r_group, r.r_pid, r.r_next, r.r_pending) AS b) END, r.r_pending)) AS pending,
               count(*) FILTER (WHERE r.r_pending > 0 AND z.queue_id IS NULL AND (r.r_halted OR r.r_retry_at > now()) IS NOT TRUE) AS with_work,
               count(*) FILTER (WHERE r.r_halted) AS halted
        FROM queen.log_readers_v2(p_first, v_last) AS r
        LEFT JOIN pauses AS z ON z.queue_id = r.r_queue_id AND z.consumer_group = r.r_group AND z.partition_name = r.r_name
        GROUP BY 1, 2
    )
    SELECT min(l.r_label COLLATE "C"), s.consumer_group, sum(s.pending)::BIGINT,
           sum(CASE WHEN z.queue_id IS NULL THEN s.with_work ELSE 0 END)::BIGINT, sum(s.halted)::BIGINT, v_ends[2]
    FROM sums AS s
    JOIN queen.queue_labels_v1(p_max_queues) AS l ON l.r_queue = s.queue_id
    LEFT JOIN pauses AS z ON z.queue_id = s.queue_id AND z.consumer_group = s.consumer_group AND z.partition_name IS NULL
    GROUP BY l.r_shown, s.consumer_group;
    -- A page without groups still needs a row that says where the next page starts.
    IF NOT FOUND AND v_ends[2] IS NOT NULL THEN
        RETURN QUERY SELECT NULL::TEXT, NULL::TEXT, 0::BIGINT, 0::BIGINT, 0::BIGINT, v_ends[2];
    END IF;
END
$$;

-- Counts the partitions whose leases keep expiring, by queue and group, the largest counts first.
CREATE OR REPLACE FUNCTION queen.group_expiring_v1(p_max_queues INTEGER, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_partitions BIGINT)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT l.r_label, e.r_group, count(*)
    FROM queen.log_expiring_cursors_v1() AS e
    JOIN queen.queue_labels_v1(p_max_queues) AS l ON l.r_queue = e.r_queue_id
    GROUP BY 1, 2
    ORDER BY 3 DESC, 1, 2
    LIMIT p_limit
$$;

-- Lists the limits of all tenants for the metrics, at most p_limit of them. Queues that share a label are summed.
CREATE OR REPLACE FUNCTION queen.group_limits_v1(p_max_queues INTEGER, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_rate DOUBLE PRECISION, r_partition_rate DOUBLE PRECISION)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT n.r_label, l.consumer_group, COALESCE(sum(l.rate), 0), COALESCE(max(l.partition_rate), 0)
    FROM queen.log_limits AS l
    JOIN queen.queue_labels_v1(p_max_queues) AS n ON n.r_queue = l.queue_id
    GROUP BY 1, 2
    ORDER BY 1, 2
    LIMIT p_limit
$$;
