-- Cleanup: deleting partitions that are empty and have been unused for a long time.
--
-- Locks: the partitions FOR UPDATE by ascending id in one statement, then their cursors by
-- ascending (partition_id, consumer_group). Both use SKIP LOCKED, so the cleanup waits for neither.

-- Reports whether a partition is empty and has been unused since the cutoff, or for its queue's partitionIdleSeconds
-- if that is set. Returns NULL if it does not exist.
--
-- The transaction ids go with the partition, so it stays for the dedup window. That does not apply if it has had
-- only SQS sends, whose ids no producer chooses. The maintainer's cutoff is at least a day old, so it covers the
-- shorter windows; a caller that passes a later one overrides them.
--
-- Dead letters and stream state keep the partition, because they have no foreign key and would
-- become unreachable. A lease that expired before the cutoff does not, because no pop ever clears a
-- lease on an empty partition. Traces do not either: they can be read without the partition. The
-- partitions of a deleted queue are left to its deletion, which finds traces and history through them.
--
-- A halt or a retry delay keeps it even after retention has deleted the failed message, because the
-- next push would otherwise be delivered at once. So does a partition's rate limit until it allows a whole
-- burst again, which is what a new cursor starts with. Pauses are stored by name and are not affected.
CREATE OR REPLACE FUNCTION queen.log_partition_dead_v1(p_pid UUID, p_cutoff TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p.created_at < k.cutoff AND k.written_at < k.cutoff
       AND (p.oldest_txn_at IS NULL OR (p.sqs_sent_through = p.last_offset) IS TRUE OR k.written_at < now() - make_interval(secs => q.dedup_window_seconds)
            OR q.partition_idle_seconds = 0 AND q.dedup_window_seconds <= 86400)
       AND q.tenant_id <> queen.deleted_tenant_v1()
       AND NOT EXISTS (SELECT 1 FROM queen.suspended_tenants AS t WHERE t.tenant_id = q.tenant_id)
       AND NOT EXISTS (SELECT 1 FROM queen.log_segments AS s WHERE s.partition_id = p.id)
       AND NOT EXISTS (SELECT 1 FROM queen.log_dlq AS d WHERE d.partition_id = p.id)
       AND NOT EXISTS (SELECT 1 FROM queen_streams.state AS x WHERE x.partition_id = p.id)
       AND NOT EXISTS (
           SELECT 1 FROM queen.log_consumers AS c
           WHERE c.partition_id BETWEEN p.id AND queen.log_last_cursor_id_v1(p.id)
             AND (c.batch_end IS NOT NULL AND COALESCE(c.lease_expires_at > now(), TRUE)
                  OR c.halted_offset IS NOT NULL OR c.retry_at > now()
                  OR c.limited_until IS NOT NULL AND (
                      SELECT queen.rate_allowance_v1(c.limited_until, l.partition_rate, l.partition_burst, now()) < l.partition_burst
                      FROM queen.log_limits AS l WHERE l.queue_id = p.queue_id AND l.consumer_group = c.consumer_group)
                  OR c.lease_expires_at >= k.cutoff OR c.lease_acquired_at >= k.cutoff OR c.created_at >= k.cutoff))
    FROM queen.log_partitions AS p
    CROSS JOIN LATERAL (SELECT x.tenant_id, x.dedup_window_seconds, x.partition_idle_seconds FROM queen.queues AS x WHERE x.id = p.queue_id OFFSET 0) AS q
    CROSS JOIN LATERAL (
        SELECT CASE WHEN q.partition_idle_seconds > 0 THEN now() - make_interval(secs => q.partition_idle_seconds) ELSE p_cutoff END,
               queen.log_written_at_v1(p.last_write_at, p.written_at)) AS k (cutoff, written_at)
    WHERE p.id = p_pid
$$;

-- Examines one page of cleanup candidates in (last_write_at, id) order. Returns the ones that can
-- be deleted and the position where the page ended. Queues with partitionIdleSeconds add their candidates
-- after the cutoff, so that the newer partitions of other queues are not read.
CREATE OR REPLACE FUNCTION queen.log_cleanup_page_v1(
    p_cutoff       TIMESTAMPTZ,
    p_after_at     TIMESTAMPTZ,
    p_after_id     UUID,
    p_limit        INT,
    OUT r_dead     UUID[],
    OUT r_examined INT,
    OUT r_last_at  TIMESTAMPTZ,
    OUT r_last_id  UUID
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
BEGIN
    SELECT COALESCE(array_agg(c.id) FILTER (WHERE queen.log_partition_dead_v1(c.id, p_cutoff)), '{}'), count(*),
           max(c.last_write_at), (array_agg(c.id ORDER BY c.last_write_at DESC, c.id DESC))[1]
    INTO r_dead, r_examined, r_last_at, r_last_id
    FROM (
        (SELECT p.id, p.last_write_at
         FROM queen.log_partitions AS p
         WHERE p.oldest_live_at IS NULL AND p.last_write_at < p_cutoff AND (p.last_write_at, p.id) > (p_after_at, p_after_id)
         ORDER BY p.last_write_at, p.id
         LIMIT p_limit)
        UNION ALL
        SELECT p.id, p.last_write_at
        FROM queen.queues AS q
        CROSS JOIN LATERAL (
            -- Only the index by queue can give this order, so the planner does not filter the other one.
            SELECT x.id, x.last_write_at
            FROM queen.log_partitions AS x
            WHERE x.queue_id = ANY (ARRAY[q.id]) AND x.oldest_live_at IS NULL AND (x.last_write_at, x.id) > (p_after_at, p_after_id)
              AND x.last_write_at >= p_cutoff AND x.last_write_at < now() - make_interval(secs => q.partition_idle_seconds)
            ORDER BY x.queue_id, x.last_write_at, x.id
            LIMIT p_limit) AS p
        WHERE q.partition_idle_seconds > 0
        ORDER BY 2, 1
        LIMIT p_limit
    ) AS c;
END
$$;

-- Deletes up to p_max_rows unused partitions, with their cursors and sidecar rows, in one
-- transaction. Candidates are read in (last_write_at, id) order. Given a position (p_after_at,
-- p_after_id), the call examines one page of p_max_rows candidates and returns where it stopped,
-- which bounds its cost when many must be kept. Without a position it continues until it has found
-- enough.
--
-- A partition is skipped if a push has locked it or a pop or ack has locked one of its cursors. The
-- test is repeated under the locks, because EvalPlanQual rechecks the row's columns but not the NOT
-- EXISTS conditions. A push that has already resolved a deleted id raises an error and stores
-- nothing.
--
-- At most 20,000 sidecar rows are purged per call, besides those of partitions with fewer than 20. A
-- partition that still has some is left for the next call.
CREATE OR REPLACE FUNCTION queen.log_partition_cleanup_step_v1(
    p_cutoff   TIMESTAMPTZ,
    p_max_rows INT DEFAULT 1000,
    p_after_at TIMESTAMPTZ DEFAULT NULL,
    p_after_id UUID DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_rows     INT := greatest(COALESCE(p_max_rows, 1000), 1);
    v_at       TIMESTAMPTZ := COALESCE(p_after_at, '-infinity');
    v_id       UUID := COALESCE(p_after_id, '00000000-0000-0000-0000-000000000000');
    v_examined BIGINT := 0;
    v_dead     UUID[] := '{}';
    v_page     RECORD;
    v_pids     UUID[];
    v_cursors  UUID[];
    v_pid      UUID;
    v_budget   BIGINT := 20000;
    v_purged   JSONB;
    v_deleted  BIGINT := 0;
BEGIN
    LOOP
        SELECT c.* INTO v_page FROM queen.log_cleanup_page_v1(p_cutoff, v_at, v_id, v_rows) AS c;
        v_examined := v_examined + v_page.r_examined;
        v_dead := v_dead || v_page.r_dead;
        v_at := COALESCE(v_page.r_last_at, v_at);
        v_id := COALESCE(v_page.r_last_id, v_id);
        EXIT WHEN v_page.r_examined < v_rows OR p_after_at IS NOT NULL OR cardinality(v_dead) >= v_rows;
    END LOOP;
    v_dead := v_dead[1:v_rows];

    PERFORM queen.register_writer_v1();
    SELECT COALESCE(array_agg(l.id), '{}') INTO v_pids
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id = ANY (v_dead)
        ORDER BY p.id
        FOR UPDATE SKIP LOCKED
    ) AS l;
    SELECT COALESCE(array_agg(l.partition_id), '{}') INTO v_cursors
    FROM (
        SELECT c.partition_id FROM queen.log_consumers AS c
        WHERE c.partition_id = ANY (v_pids)
        ORDER BY c.partition_id, c.consumer_group COLLATE "C"
        FOR UPDATE SKIP LOCKED
    ) AS l;
    SELECT COALESCE(array_agg(u.id), '{}') INTO v_pids
    FROM unnest(v_pids) AS u (id)
    LEFT JOIN (SELECT k.id, count(*) AS n FROM unnest(v_cursors) AS k (id) GROUP BY k.id) AS locked ON locked.id = u.id
    WHERE queen.log_partition_dead_v1(u.id, p_cutoff)
      AND COALESCE(locked.n, 0) = (SELECT count(*) FROM queen.log_consumers AS c WHERE c.partition_id = u.id);

    FOR v_pid IN
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id = ANY (v_pids) AND p.oldest_txn_at IS NOT NULL AND p.last_offset - p.txns_start >= 19
        ORDER BY p.id
    LOOP
        IF v_budget > 0 THEN
            v_purged := queen.log_txns_purge_step_v1(v_pid, 'infinity', v_budget::INT);
            v_budget := v_budget - (v_purged ->> 'deleted')::BIGINT;
            CONTINUE WHEN (v_purged ->> 'done')::BOOLEAN;
        END IF;
        v_pids := array_remove(v_pids, v_pid);
    END LOOP;

    DELETE FROM queen.log_txns AS t WHERE t.partition_id = ANY (v_pids);
    BEGIN
        -- With partitionIdleSeconds, a row for each partition would be as many rows as the cleanup has deleted.
        INSERT INTO queen.retention_history (partition_id, queue_id, tenant_id, partitions, messages_deleted, retention_type)
        SELECT CASE WHEN NOT q.shared THEN p.id END, CASE WHEN q.shared THEN p.queue_id END, q.tenant_id, count(*), 0, '__partition_deleted__'
        FROM queen.log_partitions AS p
        CROSS JOIN LATERAL (SELECT x.tenant_id, x.partition_idle_seconds > 0 AS shared FROM queen.queues AS x WHERE x.id = p.queue_id OFFSET 0) AS q
        WHERE p.id = ANY (v_pids) GROUP BY 1, 2, 3;
    EXCEPTION WHEN disk_full THEN
        NULL; -- invariant deleting-needs-no-space
    END;
    DELETE FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids);
    GET DIAGNOSTICS v_deleted = ROW_COUNT;
    RETURN jsonb_build_object('deleted', v_deleted, 'done', v_page.r_examined < v_rows AND cardinality(v_dead) < v_rows,
        'examined', v_examined, 'last_at', CASE WHEN v_examined > 0 THEN v_at END, 'last_id', CASE WHEN v_examined > 0 THEN v_id END);
END
$$;
