-- The acks of a round: one statement for whole batches of any queues and groups.
--
-- It shares its transaction with pushes and claims, so it raises no error for a suspended tenant.
--
-- Locks: that of register_writer_v1, and log_consumers rows FOR UPDATE SKIP LOCKED.

-- Reports whether the queue of a partition is neither being deleted nor that of a suspended tenant.
CREATE OR REPLACE FUNCTION queen.log_partition_active_v1(p_pid UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE p.id = p_pid AND q.tenant_id <> queen.deleted_tenant_v1()
          AND NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id));
END
$$;

-- Reports whether p_hashes are those of the offsets in (p_after, p_end].
CREATE OR REPLACE FUNCTION queen.log_span_matches_v1(p_pid UUID, p_after BIGINT, p_end BIGINT, p_hashes BYTEA)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN 16 * (p_end - p_after) = octet_length(p_hashes) AND p_hashes = (SELECT s.hashes FROM queen.log_span_hashes_v1(p_pid, p_after, p_end) AS s);
END
$$;

-- Commits the batches that are leased exactly as given and not conflated, and returns their positions. The parameters are
-- those of log_ack_multi_v2, with which the caller repeats the others to learn the reason.
CREATE OR REPLACE FUNCTION queen.log_ack_round_v1(p_pids UUID[], p_groups TEXT[], p_ends BIGINT[], p_workers TEXT[], p_counts INTEGER[], p_hashes BYTEA[])
RETURNS INTEGER[]
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_memoize = off
SET jit = off
AS $$
DECLARE
    v_admitted BOOLEAN := queen.register_writer_v1();
    v_done     INTEGER[];
    i          INTEGER;
BEGIN
    FOR i IN
        UPDATE queen.log_consumers AS l
        SET committed = l.batch_end, worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, batch_retry_count = 0,
            attempt_offset = NULL, attempt_count = 0, total_consumed = l.total_consumed + greatest(p_counts[u.ord], 0)
        FROM (SELECT generate_subscripts(p_pids, 1)) AS u (ord)
        CROSS JOIN LATERAL (
            SELECT c.ctid FROM queen.log_consumers AS c
            WHERE c.partition_id = p_pids[u.ord] AND c.consumer_group = p_groups[u.ord] AND c.worker_id = p_workers[u.ord]
              AND c.lease_expires_at >= clock_timestamp() AND c.committed < c.attempt_offset AND c.conflated IS NOT TRUE
              AND CASE WHEN p_hashes[u.ord] IS NULL THEN c.batch_end = p_ends[u.ord]
                       ELSE p_ends[u.ord] IN (0, c.batch_end) AND queen.log_span_matches_v1(c.partition_id, c.committed, c.batch_end, p_hashes[u.ord]) END
              AND (NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.state <> 'erased')
                   AND NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1())
                   OR queen.log_partition_active_v1(c.partition_id))
            FOR UPDATE SKIP LOCKED) AS locked
        WHERE l.ctid = locked.ctid
        RETURNING u.ord
    LOOP
        v_done := v_done || i;
    END LOOP;
    RETURN v_done;
END
$$;
