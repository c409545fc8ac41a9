-- Listings of consumer groups, their positions and their lag.
--
-- Locks: only those of a SELECT.

-- Returns the whole seconds since p_at, or 0 if p_at is NULL or in the future.
CREATE OR REPLACE FUNCTION queen.seconds_since_v1(p_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT greatest(COALESCE(floor(EXTRACT(EPOCH FROM now() - p_at)), 0), 0)::BIGINT
$$;

-- Returns the positions without a cursor in which a tenant's groups have pending messages, among the
-- partitions whose age watermark is not after p_before. The aligned arrays say how many cursors each
-- group has in those partitions of a queue. r_since is when the wanted message was written, if that is
-- known without reading a segment. p_scope is the tenant's queue_ids_v1.
--
-- log_readers_v3 finds the same positions by reading every cursor a second time. Here the counts tell
-- how many there are, and the search ends with the last one. It begins at the latest write, because a
-- running group lacks cursors only in new partitions.
CREATE OR REPLACE FUNCTION queen.log_unread_v1(p_tenant UUID, p_scope UUID[], p_before TIMESTAMPTZ, p_queues UUID[], p_groups TEXT[], p_cursors BIGINT[])
RETURNS TABLE (r_queue_id UUID, r_queue TEXT, r_group TEXT, r_pid UUID, r_name TEXT, r_wanted BIGINT, r_lag BIGINT, r_since TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT g.queue_id, g.queue, g.name, p.id, p.name, f.r_wanted, f.r_pending,
           CASE WHEN f.r_wanted = p.log_start THEN p.oldest_live_at END
    FROM (
        -- Grouping takes the place of joins, for which the planner has no useful estimates here.
        SELECT u.queue_id, u.name, min(u.at) AS at, sum(u.cursors)::BIGINT AS cursors,
               sum(sum(u.partitions)) OVER (PARTITION BY u.queue_id) AS partitions,
               (SELECT q.name::TEXT FROM queen.queues AS q WHERE q.id = u.queue_id) AS queue
        FROM (
            SELECT s.r_queue_id, s.r_group, s.r_at, 0, 0 FROM queen.log_subscribers_v1() AS s WHERE s.r_tenant = p_tenant
            UNION ALL
            SELECT unnest(p_queues), unnest(p_groups), NULL, unnest(p_cursors), 0
            UNION ALL
            SELECT x.queue_id, NULL, NULL, 0, count(*)
            FROM queen.log_partitions AS x
            WHERE x.queue_id = ANY (p_scope) AND (x.oldest_live_at IS NULL OR x.oldest_live_at <= p_before)
            GROUP BY x.queue_id
        ) AS u (queue_id, name, at, cursors, partitions)
        GROUP BY u.queue_id, u.name
    ) AS g
    CROSS JOIN LATERAL (
        SELECT x.* FROM queen.log_partitions AS x
        WHERE x.queue_id = g.queue_id AND (x.oldest_live_at IS NULL OR x.oldest_live_at <= p_before)
          AND (g.cursors = 0 OR NOT EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.partition_id = x.id AND c.consumer_group = g.name OFFSET 0))
        ORDER BY x.last_write_at DESC
        LIMIT g.partitions - g.cursors
    ) AS p
    CROSS JOIN LATERAL queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, g.at) AS n
    CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, g.name, n.r_next - 1) AS f
    WHERE g.at IS NOT NULL AND f.r_pending > 0
$$;

-- Returns a tenant's positions whose next message was written at or before p_before, with that time.
-- For one at the start of its partition the time is the age watermark. Otherwise the segment
-- is looked up, unless the watermark shows that none is old enough.
-- The body is a single SELECT so that the planner inlines it; callers need custom plans.
CREATE OR REPLACE FUNCTION queen.log_lagging_cursors_v1(p_tenant UUID, p_scope UUID[], p_before TIMESTAMPTZ)
RETURNS TABLE (
    r_group        TEXT,
    r_queue        TEXT,
    r_partition    TEXT,
    r_partition_id UUID,
    r_worker       TEXT,
    r_lag          BIGINT,
    r_since        TIMESTAMPTZ
)
LANGUAGE sql STABLE
AS $$
    WITH cursors AS MATERIALIZED (
        SELECT q.id AS queue_id, q.name::TEXT AS queue, c.consumer_group, count(*) AS n,
               array_agg((p.id, p.name, c.worker_id, f.r_wanted, f.r_pending, CASE WHEN f.r_wanted = p.log_start THEN p.oldest_live_at END))
                   FILTER (WHERE f.r_pending > 0) AS lagging
        FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id
        JOIN queen.log_consumers AS c ON c.partition_id = p.id
        CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, c.consumer_group, c.committed) AS f
        WHERE p.queue_id = ANY (p_scope) AND (p.oldest_live_at IS NULL OR p.oldest_live_at <= p_before)
        GROUP BY q.id, c.consumer_group
    )
    SELECT l.consumer_group, l.queue, l.name, l.id, l.worker_id, l.lag, l.at
    FROM (
        SELECT x.consumer_group, x.queue, x.name, x.id, x.worker_id, b.r_pending AS lag, b.r_since AS at
        FROM (
            SELECT c.queue, c.consumer_group, u.*
            FROM cursors AS c
            CROSS JOIN LATERAL unnest(c.lagging) AS u (id UUID, name TEXT, worker_id TEXT, wanted BIGINT, lag BIGINT, since TIMESTAMPTZ)
            UNION ALL
            SELECT u.r_queue, u.r_group, u.r_pid, u.r_name, NULL, u.r_wanted, u.r_lag, u.r_since
            FROM (SELECT array_agg(c.queue_id) AS queues, array_agg(c.consumer_group) AS groups, array_agg(c.n) AS counts FROM cursors AS c) AS c
            CROSS JOIN LATERAL queen.log_unread_v1(p_tenant, p_scope, p_before, c.queues, c.groups, c.counts) AS u
        ) AS x
        CROSS JOIN LATERAL queen.log_backlog_v1(x.id, x.wanted, x.lag, x.consumer_group, x.since) AS b
        OFFSET 0
    ) AS l
    WHERE l.at <= p_before
$$;

-- Returns the subscribers of a tenant's queues, or of p_queue_id.
CREATE OR REPLACE FUNCTION queen.log_subscriptions_v1(p_tenant UUID, p_queue_id UUID)
RETURNS TABLE (r_queue_id UUID, r_group TEXT, r_at TIMESTAMPTZ)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_queue_id, s.r_group, s.r_at FROM queen.log_subscribers_v1() AS s
    WHERE s.r_tenant = p_tenant AND (p_queue_id IS NULL OR s.r_queue_id = p_queue_id)
$$;

-- Returns the groups that are listed even without a position: those that are subscribed, paused or limited.
CREATE OR REPLACE FUNCTION queen.log_known_groups_v1(p_tenant UUID, p_queue_id UUID)
RETURNS TABLE (r_queue_id UUID, r_group TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_queue_id, s.r_group FROM queen.log_subscriptions_v1(p_tenant, p_queue_id) AS s
    UNION
    SELECT z.queue_id, z.consumer_group
    FROM queen.queues AS q
    JOIN queen.log_pauses AS z ON z.queue_id = q.id
    WHERE q.tenant_id = p_tenant AND (p_queue_id IS NULL OR q.id = p_queue_id) AND z.paused_until > now()
    UNION
    SELECT l.queue_id, l.consumer_group
    FROM queen.queues AS q
    JOIN queen.log_limits AS l ON l.queue_id = q.id
    WHERE q.tenant_id = p_tenant AND (p_queue_id IS NULL OR q.id = p_queue_id)
$$;

-- Lists a tenant's consumer groups, with one element per group and queue. The oldest pending
-- message is found with log_oldest_of_v1, as in the statistics. Sorting is disabled because hash
-- aggregation of the cursors is faster.
CREATE OR REPLACE FUNCTION queen.get_consumer_groups_v4(p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_sort = off
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_queues UUID[] := queen.queue_ids_v1(p_tenant);
BEGIN
    RETURN (
        WITH cursors AS MATERIALIZED (
            SELECT l.queue_id, l.consumer_group, count(*) AS cursors, count(*) FILTER (WHERE l.lag > 0) AS lagging,
                   sum(l.lag) AS lag, bool_or(l.total_consumed > 0) AS consumed, count(l.halted_offset) AS halted,
                   min(l.bound) FILTER (WHERE l.lag > 0 AND l.exact) AS oldest,
                   array_agg(l.id) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS ids,
                   array_agg(l.wanted) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS wanted,
                   array_agg(l.bound) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS bounds
            FROM (
                SELECT c.consumer_group, c.total_consumed,
                       CASE WHEN queen.log_has_ranges_v1(c) THEN (queen.log_first_range_v1(p.id, c.consumer_group)).halted_offset
                            ELSE c.halted_offset END AS halted_offset,
                       p.id, p.queue_id, f.r_wanted AS wanted, f.r_pending AS lag,
                       COALESCE(p.oldest_live_at, '-infinity') AS bound,
                       p.oldest_live_at IS NOT NULL AND f.r_wanted = p.log_start AS exact
                FROM queen.log_partitions AS p
                JOIN queen.log_consumers AS c ON c.partition_id = p.id
                CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, c.consumer_group, c.committed) AS f
                WHERE p.queue_id = ANY (v_queues)
                OFFSET 0
            ) AS l
            GROUP BY l.queue_id, l.consumer_group
        ), groups AS MATERIALIZED (
            SELECT x.queue_id, x.consumer_group, sum(x.cursors) AS cursors, sum(x.lagging) AS lagging, sum(x.lag) AS lag,
                   bool_or(x.consumed) AS consumed, sum(x.halted) AS halted, min(x.oldest) AS oldest
            FROM (
                SELECT c.queue_id, c.consumer_group, c.cursors, c.lagging, c.lag, c.consumed, c.halted, o.r_at AS oldest
                FROM cursors AS c
                CROSS JOIN LATERAL queen.log_oldest_of_v1(c.ids, c.wanted, c.bounds, c.oldest) AS o
                UNION ALL
                SELECT u.r_queue_id, u.r_group, 0, count(*), sum(u.r_lag), FALSE, 0,
                       min(COALESCE(u.r_since, (SELECT t.r_at FROM queen.log_pending_since_v1(u.r_pid, u.r_wanted) AS t)))
                FROM (SELECT array_agg(c.queue_id) AS queues, array_agg(c.consumer_group) AS groups, array_agg(c.cursors) AS counts FROM cursors AS c) AS c
                CROSS JOIN LATERAL queen.log_unread_v1(p_tenant, v_queues, 'infinity', c.queues, c.groups, c.counts) AS u
                GROUP BY u.r_queue_id, u.r_group
                UNION ALL
                SELECT k.r_queue_id, k.r_group, 0, 0, 0, FALSE, 0, NULL FROM queen.log_known_groups_v1(p_tenant, NULL) AS k
            ) AS x
            GROUP BY x.queue_id, x.consumer_group
        )
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'name', g.consumer_group,
                   'topics', jsonb_build_array(q.name),
                   'queueName', q.name,
                   'members', g.cursors,
                   'partitionCursors', g.cursors,
                   'partitionsWithLag', g.lagging,
                   'totalLag', COALESCE(b.r_pending, g.lag),
                   'maxTimeLag', s.seconds,
                   'state', CASE WHEN z.id IS NOT NULL THEN 'Paused' WHEN g.halted > 0 THEN 'Halted'
                                 WHEN s.seconds > 300 THEN 'Lagging' WHEN g.consumed THEN 'Stable' ELSE 'Dead' END,
                   'storage', 'segments',
                   'subscriptionMode', m.subscription_mode,
                   'subscriptionTimestamp', queen.iso_ms_v1(m.subscription_timestamp),
                   'subscriptionCreatedAt', queen.iso_ms_v1(m.created_at),
                   'conflation', queen.log_conflates_v1(p_tenant, g.queue_id, g.consumer_group) IS TRUE,
                   'paused', z.id IS NOT NULL,
                   'haltedPartitions', g.halted
               ) ORDER BY g.consumer_group COLLATE "C", q.name COLLATE "C"), '[]')
        FROM groups AS g
        JOIN queen.queues AS q ON q.id = g.queue_id AND q.name ~ queen.listed_queues_v1()
        LEFT JOIN LATERAL (SELECT * FROM queen.sqs_queue_backlog_v1(g.queue_id) WHERE g.consumer_group = '__sqs__' OFFSET 0) AS b ON TRUE
        CROSS JOIN LATERAL (SELECT queen.seconds_since_v1(CASE WHEN b.r_pending IS NULL THEN g.oldest ELSE b.r_since END) AS seconds) AS s
        LEFT JOIN LATERAL queen.log_group_pause_v1(g.queue_id, g.consumer_group) AS z ON TRUE
        LEFT JOIN queen.consumer_groups_metadata AS m
            ON m.tenant_id = p_tenant AND m.consumer_group = g.consumer_group AND m.queue_id = g.queue_id
           AND m.partition_name = '' AND m.namespace = '' AND m.task = ''
    );
END
$$;

-- Lists a tenant's positions whose oldest pending message has waited longer than p_min_lag_seconds,
-- longest wait first. A NULL p_limit returns all of them.
CREATE OR REPLACE FUNCTION queen.log_lagging_list_v1(p_min_lag_seconds INTEGER, p_tenant UUID, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_before TIMESTAMPTZ := now() - make_interval(secs => 1 + p_min_lag_seconds::FLOAT8);
    v_queues UUID[] := queen.queue_ids_v1(p_tenant);
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_agg(queen.log_name_json_v1('partition_name', l.r_partition) || jsonb_build_object(
                   'consumer_group', l.r_group,
                   'queue_name', l.r_queue,
                   'partition_id', l.r_partition_id,
                   'worker_id', l.r_worker,
                   'offset_lag', l.r_lag,
                   'time_lag_seconds', queen.seconds_since_v1(l.r_since),
                   'lag_hours', round(queen.seconds_since_v1(l.r_since) / 3600.0, 2),
                   'oldest_unconsumed_at', queen.iso_ms_v1(l.r_since),
                   'last_consumed_at', NULL
               ) ORDER BY l.r_since, l.r_group COLLATE "C", l.r_partition_id), '[]')
        FROM (
            SELECT c.*
            FROM queen.log_lagging_cursors_v1(p_tenant, v_queues, v_before) AS c
            WHERE c.r_queue ~ queen.listed_queues_v1()
            ORDER BY c.r_since, c.r_group COLLATE "C", c.r_partition_id
            LIMIT p_limit
        ) AS l
    );
END
$$;

-- Lists one group's positions by queue, in queue and partition order. A NULL p_limit returns all of
-- them. p_queue restricts the list to one queue, and p_after to partitions whose names sort after
-- it. haltedPartitions covers the whole queue, whatever the page.
CREATE OR REPLACE FUNCTION queen.log_group_details_v1(p_group TEXT, p_tenant UUID, p_queue TEXT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
DECLARE
    v_queues UUID[] := queen.queue_ids_v1(p_tenant, p_queue);
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_object_agg(d.queue, jsonb_build_object(
                   'conflation', queen.log_conflates_v1(p_tenant, d.queue_id, p_group) IS TRUE,
                   'paused', EXISTS (SELECT FROM queen.log_group_pause_v1(d.queue_id, p_group)),
                   'haltedPartitions', cardinality(queen.log_halted_in_v1(d.queue_id, p_group)),
                   'partitions', d.partitions)), '{}')
        FROM (
            SELECT l.queue_id, l.queue, jsonb_agg(queen.log_name_json_v1('partition', l.name) || jsonb_build_object(
                       'workerId', l.worker_id,
                       'lastConsumedAt', NULL,
                       'totalConsumed', l.total_consumed,
                       'offsetLag', b.r_pending,
                       'timeLagSeconds', queen.seconds_since_v1(b.r_since),
                       'leaseActive', COALESCE(b.r_in_flight > 0, l.leased)
                   ) ORDER BY l.name) AS partitions
            FROM (
                SELECT p.queue_id, q.name AS queue, p.id, p.name, c.worker_id, COALESCE(queen.log_total_consumed_v1(c), 0) AS total_consumed,
                       queen.log_leased_v1(c) IS NOT NULL AS leased, f.r_wanted AS wanted, f.r_pending AS lag
                FROM queen.queues AS q
                LEFT JOIN queen.log_subscribers_v1() AS g ON g.r_tenant = p_tenant AND g.r_group = p_group AND g.r_queue_id = q.id
                JOIN queen.log_partitions AS p ON p.queue_id = q.id AND p.queue_id = ANY (v_queues)
                LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
                CROSS JOIN LATERAL queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, g.r_at) AS n
                CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, p_group, COALESCE(c.committed, n.r_next - 1)) AS f
                WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND (p_queue IS NULL OR q.name = p_queue) AND (p_after IS NULL OR p.name > p_after)
                  AND (c.partition_id IS NOT NULL OR g.r_at IS NOT NULL)
                ORDER BY q.name, p.name
                LIMIT p_limit
            ) AS l
            CROSS JOIN LATERAL queen.log_backlog_v1(l.id, l.wanted, l.lag, p_group) AS b
            GROUP BY l.queue_id, l.queue
        ) AS d
    );
END
$$;
