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

-- Counts the messages of a queue that are delayed or staged, up to its maxSize. It reads no row of another queue.
CREATE OR REPLACE FUNCTION queen.queue_staged_count_v1(p_queue UUID)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    q RECORD;
BEGIN
    SELECT x.tenant_id, x.name::TEXT, hashtextextended(x.name, 0) AS key, x.max_queue_size INTO q FROM queen.queues AS x WHERE x.id = p_queue;
    -- Only the indexes by queue can give these orders.
    RETURN (SELECT count(*) FROM (
        (SELECT FROM queen.log_staged_delayed AS d
         WHERE d.tenant_id = q.tenant_id AND hashtextextended(d.queue, 0) BETWEEN q.key AND q.key AND d.queue = q.name
         ORDER BY hashtextextended(d.queue, 0))
        UNION ALL
        SELECT FROM generate_series(0, 63) AS g (shard)
        CROSS JOIN LATERAL (
            SELECT FROM queen.log_staged AS s
            WHERE s.shard = g.shard AND s.tenant_id = q.tenant_id AND hashtextextended(s.queue, 0) BETWEEN q.key AND q.key AND s.queue = q.name
            ORDER BY hashtextextended(s.queue, 0)) AS s
        LIMIT COALESCE(q.max_queue_size, 0)) AS r);
END
$$;

-- Returns the number of pending, delayed and staged messages of each queue, in the order of p_queues. All are read
-- in one snapshot, so one that a sweeper moves counts once. A message is
-- pending until the slowest group has completed it. Beside named groups the queue mode never counts (see log_queue_starts_v2).
CREATE OR REPLACE FUNCTION queen.queues_pending_v1(p_queues UUID[])
RETURNS BIGINT[]
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT array_agg(n.pending + queen.queue_staged_count_v1(u.id) ORDER BY u.position)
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
