-- Whether a group has passed some messages, for the requests that wait for that (invariant completed-is-certain).
--
-- Locks: only those of a SELECT.

-- Returns whether a cursor with these columns has completed or skipped the offsets p_from to p_to, which it has passed.
-- The function is inlined.
CREATE OR REPLACE FUNCTION queen.log_wait_passed_v1(p_gaps INT8RANGE, p_skipped JSONB, p_from BIGINT, p_to BIGINT)
RETURNS TABLE (r_state TEXT)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_gaps && int8range(p_from, p_to, '[]') OR p_skipped IS NOT NULL AND EXISTS (
                    SELECT FROM jsonb_array_elements(p_skipped) AS e WHERE (e -> 0)::BIGINT <= p_to AND (e -> 1)::BIGINT >= p_from)
                THEN 'skipped' ELSE 'completed' END
$$;

-- Returns where a group stands with the offsets p_from to p_to of a partition: completed, skipped, halted, paused, or NULL
-- if it is on its way. p_start is the time from which the group is subscribed, or NULL. The function is inlined.
CREATE OR REPLACE FUNCTION queen.log_wait_state_v1(
    p queen.log_partitions, p_has_pauses BOOLEAN, p_group TEXT, p_start TIMESTAMPTZ, p_from BIGINT, p_to BIGINT)
RETURNS TABLE (r_state TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT CASE
        WHEN p_from > p_to THEN 'completed'
        -- A lease can still complete messages that retention has deleted, and a pause does not end it.
        WHEN c.committed < p_to AND c.batch_end >= p_to AND c.lease_expires_at >= statement_timestamp() THEN NULL
        WHEN queen.log_passed_v1(p.id, p.replay_end, p_group, GREATEST(n.committed, p.log_start - 1)) >= p_to THEN
            CASE WHEN c.partition_id IS NULL OR c.committed < LEAST(p_to, p.log_start - 1)
                      -- After an AND, the segment would also be read when replay_end is NULL.
                      OR p_from = p_to AND (c.committed < p_to OR CASE WHEN p.replay_end >= p_to THEN queen.log_only_group_v1(p.id, p_to) <> p_group END)
                 THEN 'skipped' ELSE (SELECT s.r_state FROM queen.log_wait_passed_v1(c.gaps, c.skipped, p_from, p_to) AS s) END
        WHEN c.halted_offset IS NOT NULL THEN 'halted'
        WHEN p_has_pauses AND queen.log_paused_until_v1(p.queue_id, p_group, p.name) = 'infinity' THEN 'paused' END
    FROM (SELECT) AS one
    LEFT JOIN LATERAL (SELECT (k.c).* FROM queen.log_cursor_for_v1(p.id, p_group, p_from, p_to) AS k) AS c ON TRUE
    CROSS JOIN LATERAL (
        SELECT COALESCE(c.committed, CASE WHEN p_start IS NOT NULL THEN (SELECT s.r_next - 1 FROM queen.log_next_at_v1(p, p_start) AS s) END, -1)
        OFFSET 0) AS n (committed)
$$;

-- Begins a wait for one offset, for what a partition holds or, without p_partition and p_pid, for what the queue holds.
-- r_state is the state that decides among the partitions that have one, or 'no queue' or 'no partition'. The arrays
-- describe the others, at most p_limit of them. A partition whose id is gone was removed with its messages.
--
-- The last writes of those partitions lie between r_since and r_until. A call that continues the wait passes them on, and
-- leaves out later messages. It also covers what has been deleted meanwhile from the partitions that may have been among them.
CREATE OR REPLACE FUNCTION queen.log_wait_begin_v2(
    p_tenant UUID, p_queue TEXT, p_group TEXT, p_partition TEXT, p_pid UUID, p_offset BIGINT, p_limit INTEGER, p_since TIMESTAMPTZ, p_until TIMESTAMPTZ,
    OUT r_state TEXT, OUT r_pids UUID[], OUT r_froms BIGINT[], OUT r_tos BIGINT[], OUT r_since TIMESTAMPTZ, OUT r_until TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET enable_memoize = off
SET jit = off
AS $$
DECLARE
    q       queen.queues;
    v_start TIMESTAMPTZ;
    v_pids  UUID[];
BEGIN
    SELECT * INTO q FROM queen.queues AS x WHERE x.tenant_id = p_tenant AND x.name = p_queue;
    IF NOT FOUND THEN
        r_state := 'no queue';
        RETURN;
    END IF;
    IF p_pid IS NOT NULL THEN
        SELECT ARRAY[p.id], CASE WHEN p.queue_id <> q.id OR p.name <> ALL (queen.log_stored_names_v1(p_partition)) THEN 'no partition' END
        INTO v_pids, r_state
        FROM queen.log_partitions AS p
        WHERE p.id = queen.log_pid_v1(p_pid) AND EXISTS (SELECT FROM queen.queues AS x WHERE x.id = p.queue_id AND x.tenant_id = p_tenant);
        r_state := CASE WHEN FOUND THEN r_state ELSE 'skipped' END;
    ELSIF p_partition IS NOT NULL THEN
        v_pids := ARRAY(SELECT p.id FROM queen.log_logs_named_v1(q.id, p_partition) AS p LIMIT CASE WHEN p_offset IS NOT NULL THEN 1 END);
        r_state := CASE WHEN v_pids = '{}' THEN 'no partition' END;
    END IF;
    IF r_state IS NOT NULL THEN
        RETURN;
    END IF;
    v_start := (SELECT s.r_at FROM queen.log_subscription_record_v1(q.id, p_group) AS s);
    SELECT (ARRAY['completed', 'skipped', 'paused', 'halted'])[
               COALESCE(max(array_position(ARRAY['completed', 'skipped', 'paused', 'halted'], s.r_state)), 1)],
           (array_agg(p.id) FILTER (WHERE s.r_state IS NULL))[:p_limit],
           (array_agg(t.first) FILTER (WHERE s.r_state IS NULL))[:p_limit], (array_agg(t.last) FILTER (WHERE s.r_state IS NULL))[:p_limit],
           COALESCE(p_since, min(p.last_write_at) FILTER (WHERE s.r_state IS NULL)),
           COALESCE(p_until, max(CASE WHEN p.written_at >= p.last_write_at THEN p.written_at ELSE p.last_write_at + queen.log_write_lag_v1() END)
                             FILTER (WHERE s.r_state IS NULL))
    INTO r_state, r_pids, r_froms, r_tos, r_since, r_until
    FROM queen.log_partitions AS p
    CROSS JOIN LATERAL (
        SELECT COALESCE(p_offset, CASE WHEN p.last_write_at >= p_since AND p.log_start > 0
                   THEN LEAST(p.log_start, COALESCE((SELECT c.committed + 1 FROM queen.log_consumer_of_v1(p.id, p_group) AS c), 0)) END, p.log_start),
               COALESCE(p_offset, CASE WHEN p_until IS NOT NULL
                   THEN (SELECT n.r_next - 1 FROM queen.log_next_at_v1(p, p_until + INTERVAL '1 microsecond') AS n) END, p.last_offset)
        OFFSET 0) AS t (first, last)
    CROSS JOIN LATERAL (SELECT x.r_state FROM queen.log_wait_state_v1(p, q.has_pauses, p_group, v_start, t.first, t.last) AS x OFFSET 0) AS s
    WHERE p.queue_id = q.id AND (v_pids IS NULL OR p.id = ANY (v_pids)) AND t.first <= t.last;
END
$$;

-- Returns the states of ranges that log_wait_begin_v2 has returned, with their positions from 0. It leaves out those
-- without one. The messages of a partition or a queue that was deleted are skipped.
--
-- With p_single, each range is a wait of its own, and one of a single offset is skipped if that is a replay for another group.
-- Otherwise all belong to one wait for a queue, and a range that its cursor has passed costs one lookup.
CREATE OR REPLACE FUNCTION queen.log_wait_states_v1(
    p_tenants UUID[], p_groups TEXT[], p_pids UUID[], p_froms BIGINT[], p_tos BIGINT[], p_single BOOLEAN DEFAULT TRUE)
RETURNS TABLE (r_at INTEGER, r_state TEXT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_start TIMESTAMPTZ;
BEGIN
    IF NOT p_single THEN
        SELECT r.r_at INTO v_start
        FROM (SELECT p.queue_id FROM unnest(p_pids) AS u (pid) CROSS JOIN LATERAL queen.log_partition_of_v1(u.pid) AS p LIMIT 1) AS q
        CROSS JOIN LATERAL queen.log_subscription_record_v1(q.queue_id, p_groups[1]) AS r;
    END IF;
    RETURN QUERY
    SELECT x.at, x.state
    FROM (
        SELECT (u.ord - 1)::int AS at, CASE
            WHEN c.committed >= u.last AND NOT (p_single AND u.first = u.last)
            THEN (SELECT s.r_state FROM queen.log_wait_passed_v1(c.gaps, c.skipped, u.first, u.last) AS s)
            ELSE (
                SELECT CASE WHEN count(*) > 0 THEN min(s.r_state) ELSE 'skipped' END
                FROM queen.log_partition_of_v1(u.pid) AS p
                -- In this form the tenant is no index condition, which would read all of its queues.
                CROSS JOIN LATERAL (SELECT y.has_pauses FROM queen.queues AS y WHERE y.id = p.queue_id AND (y.tenant_id = u.tenant) IS TRUE OFFSET 0) AS q
                CROSS JOIN LATERAL (
                    SELECT CASE WHEN p_single AND c.committed IS NULL THEN (SELECT r.r_at FROM queen.log_subscription_record_v1(p.queue_id, u.grp) AS r)
                                ELSE v_start END
                    OFFSET 0) AS b (start)
                CROSS JOIN LATERAL queen.log_wait_state_v1(p, q.has_pauses, u.grp, b.start, u.first, u.last) AS s) END AS state
        FROM unnest(p_tenants, p_groups, p_pids, p_froms, p_tos) WITH ORDINALITY AS u (tenant, grp, pid, first, last, ord)
        LEFT JOIN LATERAL queen.log_consumer_of_v1(u.pid, u.grp) AS c ON TRUE
        OFFSET 0) AS x
    WHERE x.state IS NOT NULL;
END
$$;

-- Lists the partitions of a queue in which a group is halted, or has a pause of that partition without an end.
CREATE OR REPLACE FUNCTION queen.log_wait_stopped_v1(p_tenant UUID, p_queue TEXT, p_group TEXT)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_queue UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
BEGIN
    RETURN queen.log_halted_in_v1(v_queue, p_group) || ARRAY(
        SELECT p.id FROM queen.log_pauses AS z CROSS JOIN LATERAL queen.log_logs_named_v1(v_queue, z.partition_name) AS p
        WHERE z.queue_id = v_queue AND z.consumer_group = p_group AND z.paused_until = 'infinity');
END
$$;

-- Returns 'halted' or 'paused' if one of those partitions would end a wait that began now, or else NULL. It reads no others.
CREATE OR REPLACE FUNCTION queen.log_wait_stopped_state_v1(p_tenant UUID, p_queue TEXT, p_group TEXT, p_partition TEXT, p_pid UUID)
RETURNS TEXT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT min(s.r_state)
        FROM (
            SELECT array_agg(p_tenant), array_agg(p_group), array_agg(p.id), array_agg(p.log_start), array_agg(p.last_offset)
            FROM unnest(queen.log_wait_stopped_v1(p_tenant, p_queue, p_group)) AS u (pid)
            CROSS JOIN LATERAL queen.log_partition_of_v1(u.pid) AS p
            WHERE (p.name <> ALL (queen.log_stored_names_v1(p_partition))) IS NOT TRUE AND (u.pid <> queen.log_pid_v1(p_pid)) IS NOT TRUE
        ) AS a (tenants, groups, pids, froms, tos)
        CROSS JOIN LATERAL queen.log_wait_states_v1(a.tenants, a.groups, a.pids, a.froms, a.tos) AS s
        WHERE s.r_state IN ('halted', 'paused'));
END
$$;

-- Returns the highest id up to p_up_to of the staged messages of a queue or a partition, or NULL if a sweeper has moved them all.
CREATE OR REPLACE FUNCTION queen.log_wait_staged_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT, p_up_to BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_key   BIGINT := hashtextextended(p_queue, 0);
BEGIN
    RETURN (
        SELECT max(s.id)
        FROM queen.log_staged_shards_of_v1(p_queue, p_partition) AS g (shard)
        CROSS JOIN LATERAL (
            SELECT x.id FROM queen.log_staged AS x
            WHERE x.shard = g.shard AND x.tenant_id = p_tenant AND hashtextextended(x.queue, 0) BETWEEN v_key AND v_key AND x.id <= p_up_to
              AND x.queue = p_queue AND (queen.log_user_name_v1(x."partition") <> queen.log_user_name_v1(p_partition)) IS NOT TRUE
            ORDER BY hashtextextended(x.queue, 0) DESC, x.id DESC LIMIT 1) AS s);
END
$$;
