-- What a broker asks on behalf of all its waiting pops. The cost follows what has changed, and not the number of
-- groups that wait (invariant lost-hints).
--
-- Locks: only those of a SELECT. The trigger function inserts a row of log_writes.

-- Records that a queue's delay has changed, or that a group was moved, paused or deleted. That is rare, so the record is
-- a row of log_writes without partitions, after which brokers check all their groups.
CREATE OR REPLACE FUNCTION queen.log_record_change_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
AS $$
BEGIN
    INSERT INTO queen.log_writes (written_at, queue_ids, partition_ids, last_offsets) VALUES (clock_timestamp(), '{}', '{}', '{}');
    RETURN NULL;
END
$$;

-- Returns a row for each queue that was written within p_window, with up to p_names of its partitions overall. p_known_*
-- are as in log_hotlist_recent_v2. A row without a queue stands for a change that log_record_change_v1 has recorded.
CREATE OR REPLACE FUNCTION queen.log_changes_v1(p_window INTERVAL, p_known_pids UUID[], p_known_offsets BIGINT[], p_names INTEGER)
RETURNS TABLE (r_tenant UUID, r_queue TEXT, r_partitions TEXT[])
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_since TIMESTAMPTZ := now() - p_window;
BEGIN
    -- Most polls end here, with a plan that is cheap to start.
    PERFORM FROM queen.log_writes AS w
    WHERE w.written_at >= v_since AND ((w.partition_ids[1], w.last_offsets[1]) IN (SELECT unnest(p_known_pids), unnest(p_known_offsets))) IS NOT TRUE
    LIMIT 1;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT q.tenant_id, q.name::text, ARRAY(SELECT (SELECT p.name::text FROM queen.log_partition_of_v1(u.pid) AS p) FROM unnest(c.pids) AS u (pid))
    FROM (
        SELECT e.queue_id, array_agg(e.pid) FILTER (WHERE e.n <= p_names AND e.pid IS NOT NULL) AS pids
        FROM (
            SELECT u.queue_id, u.pid, row_number() OVER () AS n
            FROM queen.log_writes AS w
            LEFT JOIN LATERAL (SELECT unnest(w.queue_ids), unnest(w.partition_ids), unnest(w.last_offsets)) AS u (queue_id, pid, last_offset) ON TRUE
            WHERE w.written_at >= v_since AND ((w.partition_ids[1], w.last_offsets[1]) IN (SELECT unnest(p_known_pids), unnest(p_known_offsets))) IS NOT TRUE
              AND (u.last_offset IS NOT NULL OR w.queue_ids = '{}')) AS e
        GROUP BY e.queue_id) AS c
    LEFT JOIN LATERAL (SELECT k.tenant_id, k.name FROM queen.queues AS k WHERE k.id = c.queue_id OFFSET 0) AS q ON TRUE;
END
$$;

-- Returns the queues in which a retry delay has ended within p_window, or ends in the next two seconds. The index
-- begins with the group, so the query skips from one group that has such delays to the next.
CREATE OR REPLACE FUNCTION queen.log_ending_waits_v1(p_window INTERVAL)
RETURNS TABLE (r_tenant UUID, r_queue TEXT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    WITH RECURSIVE groups (name) AS (
        SELECT min(c.consumer_group) FROM queen.log_consumers AS c WHERE c.retry_at IS NOT NULL
        UNION ALL
        SELECT (SELECT min(c.consumer_group) FROM queen.log_consumers AS c WHERE c.retry_at IS NOT NULL AND c.consumer_group > g.name)
        FROM groups AS g WHERE g.name IS NOT NULL
    )
    SELECT q.tenant_id, q.name::text
    FROM (
        SELECT DISTINCT (SELECT p.queue_id FROM queen.log_partition_of_v1(c.partition_id) AS p)
        FROM groups AS g
        CROSS JOIN LATERAL (
            SELECT x.partition_id FROM queen.log_consumers AS x
            WHERE x.consumer_group = g.name AND x.retry_at BETWEEN now() - p_window AND now() + INTERVAL '2 seconds' OFFSET 0) AS c) AS w (queue_id)
    CROSS JOIN LATERAL (SELECT k.tenant_id, k.name FROM queen.queues AS k WHERE k.id = w.queue_id OFFSET 0) AS q;
END
$$;

-- Returns the positions, from 0, of the groups for which log_hotlist_reseed_v2 may list something. That includes every
-- group whose queue has more than p_partitions, so that the call stays short.
CREATE OR REPLACE FUNCTION queen.log_hotlist_pending_v1(p_tenants UUID[], p_queues TEXT[], p_groups TEXT[], p_partitions INTEGER)
RETURNS INTEGER[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT r.i - 1
        FROM (SELECT generate_subscripts(p_tenants, 1), unnest(p_tenants), unnest(p_queues), unnest(p_groups)) AS r (i, tenant, queue, grp)
        CROSS JOIN LATERAL (SELECT k.id FROM queen.queues AS k WHERE k.tenant_id = r.tenant AND k.name = r.queue OFFSET 0) AS q
        CROSS JOIN LATERAL (
            SELECT FROM (SELECT k.id, k.last_offset, row_number() OVER () AS n FROM queen.log_partitions AS k WHERE k.queue_id = q.id) AS p
            WHERE p.n > p_partitions
               OR p.last_offset > COALESCE((SELECT c.committed FROM queen.log_consumer_of_v1(p.id, r.grp) AS c), -1)
            LIMIT 1) AS found);
END
$$;
