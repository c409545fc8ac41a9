-- Where a consumer group stands in a partition: at its cursor or, if it is subscribed to the queue and
-- has no cursor there, where its subscription starts (invariant one-position). Pops, retention,
-- statistics, metrics and limits all build on this file.
--
-- The body of each SQL function is a single SELECT, so that the planner inlines it like a view and
-- the caller's conditions limit what is read.
--
-- Locks: only those of a SELECT.

-- Returns one row for each group and queue to which it is subscribed, with the time from which it wants
-- messages. The registration on the queue itself (r_own) decides, else the earliest subscription by seek,
-- namespace or task. Queue mode wants every message. p_deleted includes a group that was deleted from
-- the queue, but would return with its subscription by namespace or task.
CREATE OR REPLACE FUNCTION queen.log_subscribers_v1(p_deleted BOOLEAN DEFAULT FALSE)
RETURNS TABLE (r_tenant UUID, r_queue_id UUID, r_group TEXT, r_own BOOLEAN, r_mode TEXT, r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT DISTINCT ON (s.tenant_id, s.queue_id, s.consumer_group) s.tenant_id, s.queue_id, s.consumer_group, s.own, s.subscription_mode,
           CASE WHEN s.consumer_group = '__QUEUE_MODE__' THEN '1970-01-01T00:00:00Z'
                ELSE queen.log_subscription_start_v1(s.subscription_mode, s.created_at, s.at) END
    FROM (
        SELECT m.tenant_id, m.queue_id, m.consumer_group, m.partition_name = '' AS own, m.subscription_mode, m.created_at,
               COALESCE(m.seed_from, m.subscription_timestamp) AS at
        FROM queen.consumer_groups_metadata AS m
        WHERE m.queue_id IS NOT NULL AND m.partition_name <> '*'
        UNION ALL
        SELECT m.tenant_id, q.id, m.consumer_group, FALSE, m.subscription_mode, m.created_at, m.subscription_timestamp
        FROM queen.consumer_groups_metadata AS m
        JOIN queen.queues AS q ON q.tenant_id = m.tenant_id AND m.namespace IN ('', q.namespace) AND m.task IN ('', q.task)
        WHERE m.queue_id IS NULL AND m.partition_name = '' AND (p_deleted OR q.id <> ALL (m.deleted_from))
    ) AS s
    ORDER BY s.tenant_id, s.queue_id, s.consumer_group, s.own DESC, s.at
$$;

-- Returns the offset at which a subscription from p_at starts in a partition: the first retained one
-- whose segment is not older, else the next to be written.
--
-- p_oldest and p_written are the partition's oldest_live_at and last_write_at. They may be NULL, and only
-- save reading segments. Checking the newest segment first avoids the forward scan when the whole backlog
-- is older.
CREATE OR REPLACE FUNCTION queen.log_start_offset_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_oldest TIMESTAMPTZ, p_written TIMESTAMPTZ, p_at TIMESTAMPTZ)
RETURNS TABLE (r_next BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_at <= p_oldest THEN p_log_start
                WHEN p_last < p_log_start OR p_at > p_written + queen.log_write_lag_v1() THEN p_last + 1
                WHEN p_at <= (SELECT s.created_at FROM queen.log_segments AS s WHERE s.partition_id = p_pid ORDER BY s.base_offset DESC LIMIT 1)
                THEN (SELECT s.base_offset FROM queen.log_segments AS s
                      WHERE s.partition_id = p_pid AND s.base_offset >= p_log_start AND s.created_at >= p_at
                      ORDER BY s.base_offset
                      LIMIT 1)
                ELSE p_last + 1 END
$$;

-- The same for a whole row. Carrying that through a join is slow, so this form is for few partitions.
CREATE OR REPLACE FUNCTION queen.log_next_at_v1(p queen.log_partitions, p_at TIMESTAMPTZ)
RETURNS TABLE (r_next BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT n.r_next FROM queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, p_at) AS n
$$;

-- Returns one row for each partition and each group that has a position in it. r_next is the next
-- retained offset that the group needs. The columns from r_worker on are those of its cursor, or of log_shown_v1.
-- r_handlers comes from log_useful_handlers_v1.
--
-- The optional range of partition ids is a parameter, because the planner would not apply a caller's
-- range to the cursors.
CREATE OR REPLACE FUNCTION queen.log_readers_v3(p_first UUID DEFAULT NULL, p_last UUID DEFAULT NULL)
RETURNS TABLE (
    r_tenant       UUID,
    r_queue_id     UUID,
    r_group        TEXT,
    r_pid          UUID,
    r_name         TEXT,
    r_log_start    BIGINT,
    r_last         BIGINT,
    r_oldest       TIMESTAMPTZ,
    r_has_cursor   BOOLEAN,
    r_committed    BIGINT,
    r_next         BIGINT,
    r_pending      BIGINT,
    r_worker       TEXT,
    r_consumed     BIGINT,
    r_halted       BOOLEAN,
    r_retry_at     TIMESTAMPTZ,
    r_leased_until TIMESTAMPTZ,
    r_handlers     BIGINT
)
LANGUAGE sql STABLE
AS $$
    SELECT q.tenant_id, p.queue_id, c.consumer_group, p.id, p.name, p.log_start, p.last_offset, p.oldest_live_at,
           TRUE, c.committed, f.r_wanted, f.r_pending,
           c.worker_id, queen.log_total_consumed_v1(c),
           CASE WHEN c.assigned_end > c.committed THEN (queen.log_first_range_v1(p.id, c.consumer_group)).halted_offset ELSE c.halted_offset END IS NOT NULL,
           CASE WHEN c.assigned_end > c.committed THEN (queen.log_first_range_v1(p.id, c.consumer_group)).retry_at ELSE c.retry_at END,
           CASE WHEN c.assigned_end > c.committed THEN (queen.log_first_range_v1(p.id, c.consumer_group)).lease_expires_at ELSE c.lease_expires_at END,
           queen.log_useful_handlers_v1(p.id, c.consumer_group, c.assigned_end > c.committed, c.halted_offset IS NOT NULL OR c.retry_at > now(), f.r_pending)
    FROM queen.queues AS q
    JOIN queen.log_partitions AS p ON p.queue_id = q.id
    JOIN queen.log_consumers AS c ON c.partition_id = p.id
    CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, c.consumer_group, c.committed) AS f
    WHERE p_first IS NULL OR p.id BETWEEN p_first AND p_last AND c.partition_id BETWEEN p_first AND p_last
    UNION ALL
    SELECT l.r_tenant, l.queue_id, l.r_group, l.id, l.name, l.log_start, l.last_offset, l.oldest_live_at,
           FALSE, n.r_next - 1, f.r_wanted, f.r_pending,
           NULL, 0::BIGINT, FALSE, NULL, NULL, queen.log_useful_handlers_v1(l.id, l.r_group, FALSE, FALSE, f.r_pending)
    FROM (
        SELECT s.r_tenant, s.r_group, s.r_at, p.*
        FROM queen.log_subscribers_v1() AS s
        JOIN queen.log_partitions AS p ON p.queue_id = s.r_queue_id
        WHERE (p_first IS NULL OR p.id BETWEEN p_first AND p_last) AND NOT EXISTS (
            SELECT FROM queen.log_consumers AS c
            WHERE c.partition_id = p.id AND c.consumer_group = s.r_group AND (p_first IS NULL OR c.partition_id BETWEEN p_first AND p_last))
    ) AS l
    CROSS JOIN LATERAL queen.log_start_offset_v1(l.id, l.log_start, l.last_offset, l.oldest_live_at, l.last_write_at, l.r_at) AS n
    CROSS JOIN LATERAL queen.log_pending_v1(l.id, l.log_start, l.last_offset, l.replay_end, l.r_group, n.r_next - 1) AS f
$$;

-- Returns the subscribers of one queue. OFFSET 0 keeps the planner from reading those of all queues.
CREATE OR REPLACE FUNCTION queen.log_queue_subscribers_v1(p_queue_id UUID)
RETURNS TABLE (r_group TEXT, r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_group, s.r_at FROM queen.log_subscribers_v1() AS s WHERE s.r_queue_id = p_queue_id OFFSET 0
$$;

-- Returns the positions in some partitions, as log_readers_v3 does. It reads by key under any statistics.
CREATE OR REPLACE FUNCTION queen.log_readers_of_v1(p_pids UUID[])
RETURNS TABLE (r_pid UUID, r_group TEXT, r_committed BIGINT, r_leased_until TIMESTAMPTZ)
LANGUAGE plpgsql STABLE ROWS 10
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT c.partition_id, c.consumer_group, queen.log_passed_v1(p.id, p.replay_end, c.consumer_group, c.committed), c.lease_expires_at
    FROM queen.log_partitions AS p
    CROSS JOIN LATERAL (SELECT x.* FROM queen.log_consumers AS x WHERE x.partition_id = p.id OFFSET 0) AS c
    WHERE p.id = ANY (p_pids)
    UNION ALL
    SELECT p.id, s.r_group, CASE WHEN p.replay_end IS NULL THEN n.r_next ELSE queen.log_step_over_v1(p.id, s.r_group, n.r_next) END - 1, NULL
    FROM (
        SELECT k.queue_id, array_agg(k.part) AS parts
        FROM (SELECT x.queue_id, x AS part FROM queen.log_partitions AS x WHERE x.id = ANY (p_pids) OFFSET 0) AS k
        GROUP BY k.queue_id
    ) AS q
    CROSS JOIN LATERAL queen.log_queue_subscribers_v1(q.queue_id) AS s
    CROSS JOIN LATERAL unnest(q.parts) AS p
    CROSS JOIN LATERAL queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, s.r_at) AS n
    WHERE NOT EXISTS (SELECT FROM queen.log_consumer_of_v1(p.id, s.r_group) AS c);
END
$$;

-- Returns the consumption state of some partitions: the last completed offset, whether a lease is live,
-- which kinds of group have a position, and the positions of the named ones. A message is completed
-- when all named groups have passed it, and also the queue mode if it counts or is alone.
CREATE OR REPLACE FUNCTION queen.log_consumption_v1(p_pids UUID[])
RETURNS TABLE (r_pid UUID, r_done BIGINT, r_leased BOOLEAN, r_named BIGINT, r_queue_mode BOOLEAN, r_lease TIMESTAMPTZ, r_committed BIGINT[])
LANGUAGE sql STABLE
AS $$
    SELECT c.r_pid,
           CASE WHEN min(c.r_committed) < min(c.r_committed) FILTER (WHERE c.r_group <> '__QUEUE_MODE__')
                     AND NOT queen.log_queue_mode_counts_v1((SELECT p.queue_id FROM queen.log_partition_of_v1(c.r_pid) AS p))
                THEN min(c.r_committed) FILTER (WHERE c.r_group <> '__QUEUE_MODE__') ELSE COALESCE(min(c.r_committed), -1) END,
           COALESCE(bool_or(c.r_leased_until > now()), FALSE),
           count(*) FILTER (WHERE c.r_group <> '__QUEUE_MODE__'),
           COALESCE(bool_or(c.r_group = '__QUEUE_MODE__'), FALSE),
           max(c.r_leased_until) FILTER (WHERE c.r_group = '__QUEUE_MODE__' AND c.r_leased_until > now()),
           array_agg(c.r_committed) FILTER (WHERE c.r_group <> '__QUEUE_MODE__')
    FROM (
        SELECT * FROM queen.log_readers_of_v1(p_pids)
        UNION ALL
        SELECT unnest(p_pids), NULL, NULL, NULL -- so that a partition without any group has a row
    ) AS c
    GROUP BY c.r_pid
$$;
