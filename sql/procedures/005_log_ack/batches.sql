-- Committing whole batches of any queues and groups in one statement.
--
-- In a round it shares its transaction with pushes and claims, so it never waits, and raises no error for a suspended tenant.
--
-- Locks: that of register_writer_v1, and log_consumers rows FOR UPDATE SKIP LOCKED.

-- Reports whether the queue of a partition is neither being deleted nor that of a suspended tenant.
CREATE OR REPLACE FUNCTION queen.log_partition_active_v1(p_pid UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.log_partition_of_v1(p_pid) AS p JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE q.tenant_id <> queen.deleted_tenant_v1()
          AND NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id));
END
$$;

-- Returns the concatenated hashes of the offsets in (p_after, p_end]; fewer if a sidecar row is missing.
-- The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_span_hashes_v1(p_pid UUID, p_after BIGINT, p_end BIGINT)
RETURNS TABLE (hashes BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT string_agg(s.part, ''::BYTEA)
    FROM (
        SELECT substr(t.hashes, 1 + 16 * greatest(p_after + 1 - t.base_offset, 0)::INT,
                   16 * (least(t.end_offset, p_end) - greatest(t.base_offset, p_after + 1) + 1)::INT) AS part
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset <= p_end AND t.end_offset > p_after
          AND t.base_offset >= (
              SELECT f.base_offset FROM queen.log_txns AS f
              WHERE f.partition_id = p_pid AND f.base_offset <= p_after + 1
              ORDER BY f.base_offset DESC LIMIT 1)
        ORDER BY t.base_offset
    ) AS s
$$;

-- Reports whether p_hashes are those of the offsets in (p_after, p_end].
CREATE OR REPLACE FUNCTION queen.log_span_matches_v1(p_pid UUID, p_after BIGINT, p_end BIGINT, p_hashes BYTEA)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN p_hashes = (SELECT s.hashes FROM queen.log_span_hashes_v1(p_pid, p_after, p_end) AS s);
END
$$;

-- Commits the batches that are leased exactly as given, and returns a row for each: its position in the arrays, its end
-- and, if its lease was conflated, the number of offsets skipped. Any other row changes nothing, and neither does one whose
-- cursor is locked. The caller repeats those by hash, which waits and gives a reason. An empty worker skips the lease check.
--
-- A batch that is named by its end must not be partly committed, because an ack by hash would report that part as no-ops.
-- A caller that did not deliver a batch does not know its end. It passes the hashes of the messages in p_hashes instead
-- (16 bytes each; NULL for other rows), which must equal what is left of the batch, in order. Such a row has the end 0, or
-- else the client's offset of the last message, which must match too.
CREATE OR REPLACE FUNCTION queen.log_ack_batches_v1(p_pids UUID[], p_groups TEXT[], p_ends BIGINT[], p_workers TEXT[], p_counts INTEGER[], p_hashes BYTEA[])
RETURNS TABLE (r_position INTEGER, r_end BIGINT, r_skipped BIGINT)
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
BEGIN
    RETURN QUERY
    UPDATE queen.log_consumers AS l
    SET committed = l.batch_end, worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, batch_retry_count = 0,
        attempt_offset = NULL, attempt_count = 0, total_consumed = l.total_consumed + greatest(p_counts[u.ord], 0) + COALESCE(locked.skipped, 0)
    FROM (SELECT generate_subscripts(p_pids, 1)) AS u (ord)
    CROSS JOIN LATERAL (
        SELECT c.ctid, CASE WHEN c.conflated THEN c.batch_end - c.committed - 1 END AS skipped
        FROM queen.log_consumers AS c
        WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pids[u.ord], p_groups[u.ord]) AS n)
          AND (c.worker_id = p_workers[u.ord] AND c.lease_expires_at >= clock_timestamp() OR p_workers[u.ord] = '')
          AND CASE WHEN p_hashes[u.ord] IS NULL THEN c.batch_end = p_ends[u.ord] AND c.committed < c.attempt_offset
                   ELSE c.conflated IS NOT TRUE AND p_ends[u.ord] IN (0, c.batch_end)
                        AND 16 * (c.batch_end - c.committed) = octet_length(p_hashes[u.ord])
                        AND queen.log_span_matches_v1(queen.log_pid_v1(c.partition_id), c.committed, c.batch_end, p_hashes[u.ord]) END
          AND (NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.state <> 'erased')
               AND NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1())
               OR queen.log_partition_active_v1(c.partition_id))
        FOR UPDATE SKIP LOCKED) AS locked
    WHERE l.ctid = locked.ctid
    RETURNING u.ord, l.committed, locked.skipped;
END
$$;
