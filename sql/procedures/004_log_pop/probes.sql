-- Probes that tell a waiting pop whether a claim is worth trying. They may return a false positive but
-- never a false negative. They skip partitions last written before the group's empty-scan watermark,
-- as the pop does, because those have nothing pending. A held partition does not count as pending.
--
-- The log_probe_* functions also look ahead:
--   r_held    writes cannot make a claim worthwhile, because all that the pop waits for is held
--   r_due_us  the microseconds until a hold ends, or NULL if none ends soon
--
-- Locks: none.

-- Lists the partitions that have offsets beyond the group's cursor, were written since the watermark
-- p_since and are not held at p_now. r_pending leaves out what retention has deleted. The function is
-- inlined.
CREATE OR REPLACE FUNCTION queen.log_unheld_pending_v2(
    p_queue_id UUID, p_pauses_or_limits BOOLEAN, p_group TEXT, p_since TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS TABLE (r_pending BIGINT, r_leased_until TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT GREATEST(p.last_offset - GREATEST(c.committed, c.assigned_end, p.log_start - 1), (c.assigned_end > c.committed)::INT),
           CASE WHEN c.worker_id IS NOT NULL THEN c.lease_expires_at END
    FROM queen.log_partitions AS p
    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
    WHERE p.queue_id = p_queue_id AND queen.log_written_since_v1(p.last_write_at, p.written_at, p_since - interval '2 minutes')
      AND COALESCE(queen.log_worth_claim_v1(c, p.last_offset, p_now), p.last_offset >= 0)
      AND CASE WHEN c.limited_until > p_now AND c.limited_until <= (SELECT queen.log_limit_horizon_v1(p_queue_id, p_group, p_now)) THEN FALSE
               ELSE (queen.log_held_until_v2(p_queue_id, p_pauses_or_limits, p_group, p.name, c) > p_now) IS NOT TRUE END
$$;

CREATE OR REPLACE FUNCTION queen.log_has_pending_v1(
    p_queue TEXT, p_group TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := statement_timestamp();
    s     RECORD;
BEGIN
    SELECT q.id, x.* INTO s FROM queen.queues AS q CROSS JOIN LATERAL queen.log_search_scope_v3(q.id, q.has_pauses OR q.has_limits, p_group, v_now) AS x
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    RETURN EXISTS (SELECT FROM queen.log_unheld_pending_v2(s.id, s.r_pauses_or_limits, p_group, s.r_since, v_now));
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
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
    s     RECORD;
BEGIN
    SELECT q.id, x.* INTO s FROM queen.queues AS q CROSS JOIN LATERAL queen.log_search_scope_v3(q.id, q.has_pauses OR q.has_limits, p_group, v_now) AS x
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    RETURN (
        SELECT LEAST(COALESCE(sum(x.r_pending), 0), p_limit)
        FROM (
            SELECT p.r_pending FROM queen.log_unheld_pending_v2(s.id, s.r_pauses_or_limits, p_group, s.r_since, v_now) AS p
            WHERE p.r_pending > 0 AND (p.r_leased_until >= v_now) IS NOT TRUE
            ORDER BY p.r_pending DESC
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
        SELECT bool_or(c.partition_id IS NULL OR p.last_offset >= p.log_start AND queen.log_worth_claim_v1(c, p.last_offset, statement_timestamp())
               AND (queen.log_held_until_v2(q.id, q.has_pauses OR q.has_limits, p_group, p.name, c) > statement_timestamp()) IS NOT TRUE)
        FROM queen.queues AS q
        CROSS JOIN LATERAL queen.log_logs_named_v1(q.id, p_partition) AS p
        LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
        WHERE q.tenant_id = p_tenant AND q.name = p_queue), TRUE);
END
$$;

-- Probes many partitions as log_partition_has_pending_v1 does, and returns a row for each that is
-- pending or held. Partitions that do not exist are left out, because a pop could do nothing there.
CREATE OR REPLACE FUNCTION queen.log_probe_partitions_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_groups TEXT[])
RETURNS TABLE (r_ord INTEGER, r_pending BOOLEAN, r_held BOOLEAN, r_due_us BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := statement_timestamp();
BEGIN
    RETURN QUERY
    SELECT x.ord::int, bool_or(x.pending AND (x.held_until > v_now) IS NOT TRUE),
           bool_and((x.held_until > v_now) IS TRUE),
           queen.log_wait_us_v1(min(NULLIF(GREATEST(x.held_until, x.ranges_due, v_now), v_now)), v_now)
    FROM (
        SELECT u.ord, c.partition_id IS NULL OR p.last_offset >= p.log_start AND queen.log_worth_claim_v1(c, p.last_offset, v_now) AS pending,
               CASE WHEN c.partition_id IS NOT NULL THEN queen.log_held_until_v2(q.id, q.has_pauses OR q.has_limits, u.grp, u.name, c) END AS held_until,
               CASE WHEN queen.log_has_ranges_v1(c) THEN queen.log_ranges_due_v1(c) END AS ranges_due
        FROM unnest(p_tenants, p_queues, p_partitions, p_groups) WITH ORDINALITY AS u (tenant, queue, name, grp, ord)
        JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
        CROSS JOIN LATERAL queen.log_logs_named_v1(q.id, u.name) AS p
        LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, u.grp) AS c ON TRUE
        OFFSET 0) AS x
    GROUP BY x.ord
    HAVING bool_or(x.pending OR GREATEST(x.held_until, x.ranges_due) > v_now);
END
$$;

-- Returns TRUE also while a named group is not registered for the labels or for one of their queues,
-- because the pop has to register it.
CREATE OR REPLACE FUNCTION queen.log_discover_has_pending_v1(
    p_namespace TEXT, p_task TEXT, p_group TEXT, p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := statement_timestamp();
BEGIN
    RETURN p_group <> '__QUEUE_MODE__'
           AND NOT queen.log_discovery_known_v1(p_tenant, p_group, COALESCE(p_namespace, ''), COALESCE(p_task, ''))
        OR EXISTS (
            SELECT 1 FROM queen.queues AS q
            LEFT JOIN LATERAL queen.log_search_scope_v3(q.id, q.has_pauses OR q.has_limits, p_group, v_now) AS s ON TRUE
            WHERE q.tenant_id = p_tenant AND (COALESCE(p_namespace, '') IN ('', q.namespace)) AND (COALESCE(p_task, '') IN ('', q.task))
              AND (p_group <> '__QUEUE_MODE__' AND NOT queen.log_group_known_v1(p_tenant, q.id, p_group)
                   OR EXISTS (SELECT FROM queen.log_unheld_pending_v2(q.id, s.r_pauses_or_limits, p_group, s.r_since, v_now) AS p WHERE p.r_pending > 0)));
END
$$;

CREATE OR REPLACE FUNCTION queen.log_probe_discovery_v1(
    p_namespace TEXT, p_task TEXT, p_group TEXT, p_tenant UUID, OUT r_pending BOOLEAN, OUT r_held BOOLEAN, OUT r_due_us BIGINT)
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
BEGIN
    r_pending := queen.log_discover_has_pending_v1(p_namespace, p_task, p_group, p_tenant);
    r_held := FALSE; -- a write may create another queue with the labels
    r_due_us := queen.log_next_hold_end_v1(ARRAY(
        SELECT q.id FROM queen.queues AS q
        WHERE q.tenant_id = p_tenant AND (COALESCE(p_namespace, '') IN ('', q.namespace)) AND (COALESCE(p_task, '') IN ('', q.task))),
        p_group, statement_timestamp());
END
$$;
