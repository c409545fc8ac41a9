-- Probes that tell a waiting pop whether a claim is worth trying. They may return a false positive but
-- never a false negative. They skip partitions last written before the group's empty-scan watermark,
-- as the pop does, because those have nothing pending.
--
-- Locks: none. Re-applying is safe because each function is replaced, or dropped and created in one
-- transaction.

CREATE OR REPLACE FUNCTION queen.log_has_pending_v1(
    p_queue TEXT, p_group TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
BEGIN
    RETURN EXISTS (
        SELECT 1 FROM queen.queues AS q
        LEFT JOIN queen.consumer_watermarks AS w ON w.queue_id = q.id AND w.consumer_group = p_group
        JOIN queen.log_partitions AS p
          ON p.queue_id = q.id AND p.last_write_at >= COALESCE(w.last_empty_scan_at, '1970-01-01T00:00:00Z') - interval '2 minutes'
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE q.tenant_id = p_tenant AND q.name = p_queue AND p.last_offset > COALESCE(c.committed, -1));
END
$$;

-- Estimates how many messages, up to p_limit, a pop could take now from the p_max_partitions fullest
-- unleased partitions (0 or less: all). It serves pops that wait for their batch to fill, and ignores
-- delays and gaps left by retention.
CREATE OR REPLACE FUNCTION queen.log_pop_estimate_v1(
    p_queue TEXT, p_group TEXT, p_max_partitions INTEGER, p_limit BIGINT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT LEAST(COALESCE(sum(x.pending), 0), p_limit)
        FROM (
            SELECT p.last_offset - GREATEST(COALESCE(c.committed, -1), p.log_start - 1) AS pending
            FROM queen.queues AS q
            LEFT JOIN queen.consumer_watermarks AS w ON w.queue_id = q.id AND w.consumer_group = p_group
            JOIN queen.log_partitions AS p
              ON p.queue_id = q.id AND p.last_write_at >= COALESCE(w.last_empty_scan_at, '1970-01-01T00:00:00Z') - interval '2 minutes'
            LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
            WHERE q.tenant_id = p_tenant AND q.name = p_queue
              AND p.last_offset > GREATEST(COALESCE(c.committed, -1), p.log_start - 1)
              AND (c.worker_id IS NULL OR c.lease_expires_at IS NULL OR c.lease_expires_at < clock_timestamp())
            ORDER BY pending DESC
            LIMIT NULLIF(GREATEST(p_max_partitions, 0), 0)
        ) AS x);
END
$$;

-- Returns TRUE also for an unknown partition and for a group without a cursor, because the pop has to
-- fix the group's starting position now.
CREATE OR REPLACE FUNCTION queen.log_partition_has_pending_v1(
    p_queue TEXT, p_partition TEXT, p_group TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
BEGIN
    RETURN COALESCE((
        SELECT c.partition_id IS NULL OR p.last_offset > GREATEST(c.committed, p.log_start - 1)
        FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id AND p.name = p_partition
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
        WHERE q.tenant_id = p_tenant AND q.name = p_queue), TRUE);
END
$$;

-- Returns the positions for which log_partition_has_pending_v1 is true. Partitions that do not exist
-- are left out, because a pop could do nothing there.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_lanes_pending_v1(UUID[], TEXT[], TEXT[], TEXT[]);
CREATE FUNCTION queen.log_lanes_pending_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_groups TEXT[])
RETURNS TABLE (r_ord INTEGER)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT u.ord::int
    FROM unnest(p_tenants, p_queues, p_partitions, p_groups) WITH ORDINALITY AS u (tenant, queue, name, grp, ord)
    JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
    CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, u.name) AS p
    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, u.grp) AS c ON TRUE
    WHERE c.partition_id IS NULL OR p.last_offset > GREATEST(c.committed, p.log_start - 1);
END
$$;
COMMIT;

-- Returns TRUE also while a named group is not registered for the labels or for one of their queues,
-- because the pop has to register it.
CREATE OR REPLACE FUNCTION queen.log_discover_has_pending_v1(
    p_namespace TEXT, p_task TEXT, p_group TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
BEGIN
    RETURN p_group <> '__QUEUE_MODE__'
           AND NOT queen.log_discovery_known_v1(p_tenant, p_group, COALESCE(p_namespace, ''), COALESCE(p_task, ''))
        OR EXISTS (
            SELECT 1 FROM queen.queues AS q
            LEFT JOIN queen.consumer_watermarks AS w ON w.queue_id = q.id AND w.consumer_group = p_group
            WHERE q.tenant_id = p_tenant AND (COALESCE(p_namespace, '') IN ('', q.namespace)) AND (COALESCE(p_task, '') IN ('', q.task))
              AND (p_group <> '__QUEUE_MODE__' AND NOT queen.log_group_known_v1(p_tenant, q.id, p_group)
                   OR EXISTS (
                       SELECT 1 FROM queen.log_partitions AS p
                       LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
                       WHERE p.queue_id = q.id
                         AND p.last_write_at >= COALESCE(w.last_empty_scan_at, '1970-01-01T00:00:00Z') - interval '2 minutes'
                         AND p.last_offset > GREATEST(COALESCE(c.committed, -1), p.log_start - 1))));
END
$$;
