-- The reads behind the queue option maxSize. Brokers count the pending messages themselves, so the
-- bound does not depend on a maintainer.
--
-- Locks: only those of a SELECT.

-- Lists the queues of all tenants that have a maxSize.
CREATE OR REPLACE FUNCTION queen.bounded_queues_v1()
RETURNS TABLE (r_id UUID, r_tenant UUID, r_name TEXT, r_max_size INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT q.id, q.tenant_id, q.name::TEXT, q.max_queue_size
    FROM queen.queues AS q
    WHERE q.max_queue_size > 0
$$;

-- Returns the number of pending messages of each queue, in the order of p_queues. A message is
-- pending until the slowest group has completed it. Beside named groups the queue mode never counts (see log_queue_starts_v2).
CREATE OR REPLACE FUNCTION queen.queues_pending_v1(p_queues UUID[])
RETURNS BIGINT[]
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT array_agg(n.pending ORDER BY u.position)
    FROM unnest(p_queues) WITH ORDINALITY AS u (id, position)
    CROSS JOIN LATERAL (
        -- Brokers call this often, and the CASE saves a join for each partition of a native queue.
        SELECT COALESCE(sum(CASE WHEN '__sqs__' = ANY (s.r_groups) THEN (
            SELECT b.r_pending FROM queen.log_backlog_v1(p.id, f.r_wanted, f.r_pending, NULL, NULL, p.log_start, s.r_groups, s.r_starts) AS b
        ) ELSE f.r_pending END), 0)::BIGINT AS pending
        FROM queen.log_queue_starts_v1(u.id) AS s
        CROSS JOIN queen.log_partitions AS p
        CROSS JOIN LATERAL queen.log_progress_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, s.r_groups, s.r_starts, s.r_checksum) AS c
        CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, NULL, c.r_slowest) AS f
        WHERE p.queue_id = u.id AND p.last_offset >= p.log_start
    ) AS n
$$;

-- Reports whether any of the partitions belongs to a queue.
CREATE OR REPLACE FUNCTION queen.queue_has_partition_v1(p_queue UUID, p_partitions UUID[])
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = ANY (p_partitions) AND p.queue_id = p_queue)
$$;
