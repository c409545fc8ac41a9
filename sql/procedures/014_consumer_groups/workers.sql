-- The workers of a group, and the handlers that run for long. Leases have no index (005_log_ack/lease.sql), so these
-- functions read all cursors of a queue or a tenant.
--
-- Locks: only those of a SELECT.

-- Reports whether another open transaction has changed or locked a cursor. It takes no lock, so it reads the row's xmax, which
-- has only the low bits of a transaction id. A value that is not a recent id is that of a multixact.
CREATE OR REPLACE FUNCTION queen.log_cursor_in_transaction_v1(p_pid UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_next BIGINT := pg_snapshot_xmax(pg_current_snapshot())::TEXT::BIGINT;
    v_id   BIGINT;
BEGIN
    SELECT v_next + ((c.xmax::TEXT::BIGINT - v_next + 2147483648) & 4294967295) - 2147483648 INTO v_id
    FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = p_group AND c.xmax <> '0' AND c.xmax <> c.xmin
      AND c.xmax IS DISTINCT FROM pg_current_xact_id_if_assigned()::XID; -- a claim locks the cursor whose expired lease it takes over
    -- A later id may be one that does not exist, for which pg_xact_status raises an error.
    RETURN CASE WHEN v_id >= v_next THEN v_id < v_next + 100000 WHEN v_id >= 0 THEN pg_xact_status(v_id::TEXT::XID8) = 'in progress' END IS TRUE;
END
$$;

-- Reports whether a worker holds a cursor. After queen.ack, its lease cannot be renewed, and its transaction holds the cursor instead.
CREATE OR REPLACE FUNCTION queen.log_worker_holds_v1(c queen.log_consumers)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.lease_expires_at IS NULL THEN FALSE WHEN c.lease_expires_at > now() THEN TRUE
                ELSE queen.log_cursor_in_transaction_v1(c.partition_id, c.consumer_group) END
$$;

-- Lists the cursors and ranges of a group in a queue that a worker holds, with the stored names of their partitions. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_leases_in_v1(p_queue_id UUID, p_group TEXT)
RETURNS TABLE (r_name TEXT, c queen.log_consumers)
LANGUAGE sql STABLE
AS $$
    SELECT p.name, k FROM queen.log_partitions AS p
    JOIN queen.log_consumers AS k ON k.partition_id = p.id AND k.consumer_group = p_group
    WHERE p.queue_id = p_queue_id AND queen.log_worker_holds_v1(k)
    UNION ALL
    SELECT p.name, r.c FROM queen.log_partitions AS p
    CROSS JOIN LATERAL (SELECT k::queen.log_consumers FROM queen.log_ranges_v1(p.id, p_group) AS k WHERE queen.log_worker_holds_v1(k) OFFSET 0) AS r (c)
    WHERE p.queue_id = p_queue_id AND queen.log_unordered_v1(p.id)
$$;

-- Returns since when that worker has acknowledged nothing, or NULL without one.
CREATE OR REPLACE FUNCTION queen.log_running_since_v1(c queen.log_consumers)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN queen.log_worker_holds_v1(c) THEN GREATEST(c.lease_acquired_at, c.progress_at) END
$$;

-- Reports whether that is longer than one term of the lease, or than p_limit.
CREATE OR REPLACE FUNCTION queen.log_long_running_v1(c queen.log_consumers, p_limit INTERVAL DEFAULT '5 minutes')
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT c.lease_expires_at IS NOT NULL AND now() - queen.log_running_since_v1(c) > LEAST(c.lease_expires_at - queen.log_lease_start_v1(c), p_limit)
$$;

-- Says what is wrong with such a cursor, and what to do.
CREATE OR REPLACE FUNCTION queen.log_long_running_text_v1(c queen.log_consumers)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$
    SELECT format('the worker has acknowledged nothing for %s s; ', queen.seconds_since_v1(queen.log_running_since_v1(c))) || CASE
        WHEN c.lease_expires_at <= now() THEN 'its SQL transaction with queen.ack is still open; if the handler hangs, restart its worker'
        WHEN c.suspect_end > c.committed AND c.concurrent AND c.alone IS NOT TRUE THEN 'the message is a suspect after a crash, and may wait for its turn to run alone'
        ELSE 'if the handler hangs, restart its worker or skip the message, and give the handler a timeout' END
$$;

-- Lists a tenant's groups that have such cursors, the longest first. Each has the partition that has run for longest.
CREATE OR REPLACE FUNCTION queen.log_long_running_groups_v1(p_tenant UUID, p_limit INTERVAL)
RETURNS TABLE (r_queue TEXT, r_group TEXT, r_partitions BIGINT, r_partition TEXT, r_worker TEXT, r_for INTERVAL)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT * FROM (
        SELECT DISTINCT ON (q.name, c.consumer_group) q.name::TEXT, c.consumer_group, count(*) OVER (PARTITION BY q.name, c.consumer_group),
               queen.log_user_name_v1(p.name), COALESCE(c.worker_name, ''), now() - queen.log_running_since_v1(c) AS running
        FROM queen.log_consumers AS c
        JOIN queen.log_partitions AS p ON p.id = queen.log_pid_v1(c.partition_id)
        JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE q.tenant_id = p_tenant AND queen.log_long_running_v1(c, LEAST(p_limit, '5 minutes')) AND NOT queen.log_expiring_v1(c)
        ORDER BY q.name, c.consumer_group, running DESC, p.name) AS g
    ORDER BY g.running DESC, 1, 2
$$;

-- Lists a page of the workers that poll a queue for a group or hold its leases, by name. The leases of workers without
-- a name are in a first row, whose name is null.
CREATE OR REPLACE FUNCTION queen.log_workers_v1(p_tenant UUID, p_queue TEXT, p_group TEXT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    q queen.queues := (SELECT x FROM queen.queues AS x WHERE x.tenant_id = p_tenant AND x.name = p_queue);
BEGIN
    IF q.id IS NULL THEN
        RETURN jsonb_build_object('error', 'Queue not found');
    END IF;
    RETURN (
        WITH polls AS (
            SELECT e.key AS name, max(e.value::TIMESTAMPTZ) AS at
            FROM queen.consumer_polls_of_v1(q, p_group) AS c CROSS JOIN LATERAL jsonb_each_text(c.r_workers) AS e
            WHERE queen.consumer_polling_v1(e.value::TIMESTAMPTZ)
            GROUP BY 1
        ), leases AS (
            SELECT COALESCE((k.c).worker_name, '') AS name, count(*) AS partitions, count(*) FILTER (WHERE queen.log_long_running_v1(k.c)) AS long,
                   min(queen.log_running_since_v1(k.c)) AS since,
                   (array_agg(queen.log_user_name_v1(k.r_name) ORDER BY queen.log_running_since_v1(k.c), k.r_name))[1] AS partition
            FROM queen.log_leases_in_v1(q.id, p_group) AS k
            GROUP BY 1
        )
        -- The token has a prefix, because that of the first row must not be empty.
        SELECT queen.page_v1('workers', array_agg(jsonb_build_object(
                   'name', NULLIF(w.name, ''), 'lastPollAt', queen.iso_ms_v1(w.at), 'partitions', COALESCE(w.partitions, 0),
                   'longRunning', COALESCE(w.long, 0), 'longestPartition', w.partition, 'runningSince', queen.iso_ms_v1(w.since))
                   ORDER BY w.name), array_agg('.' || w.name ORDER BY w.name), p_limit)
        FROM (SELECT * FROM polls FULL JOIN leases USING (name) WHERE p_after = '' OR name > substr(p_after, 2) ORDER BY name LIMIT p_limit + 1) AS w);
END
$$;

-- Returns the ordered partition that has the most pending messages of a group, and their number. It reads every cursor of the group in the queue.
CREATE OR REPLACE FUNCTION queen.log_longest_backlog_v1(p_tenant UUID, p_queue TEXT, p_group TEXT, OUT r_partition TEXT, OUT r_pending BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue_id UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue);
BEGIN
    SELECT l.r_name, l.r_pending INTO r_partition, r_pending FROM queen.log_positions_v1(p_tenant, v_queue_id, p_group, NULL) AS l
    WHERE v_queue_id IS NOT NULL AND NOT queen.log_unordered_v1(l.r_pid) ORDER BY l.r_pending DESC LIMIT 1;
END
$$;
