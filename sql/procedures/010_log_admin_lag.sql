-- Listings of consumer groups, their cursors and their lag.
--
-- Locks: only those of a SELECT.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Returns the next offset that a cursor needs and the number of messages it has yet to consume.
CREATE OR REPLACE FUNCTION queen.log_cursor_lag_v1(p_log_start BIGINT, p_last_offset BIGINT, p_committed BIGINT)
RETURNS TABLE (r_wanted BIGINT, r_lag BIGINT)
LANGUAGE sql IMMUTABLE
AS $$
    SELECT greatest(p_committed + 1, p_log_start), greatest(p_last_offset - greatest(p_committed, p_log_start - 1), 0)
$$;

-- Returns the whole seconds since p_at, or 0 if p_at is NULL or in the future.
CREATE OR REPLACE FUNCTION queen.seconds_since_v1(p_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT greatest(COALESCE(floor(EXTRACT(EPOCH FROM now() - p_at)), 0), 0)::BIGINT
$$;

-- Returns a tenant's cursors whose next message was written at or before p_before, with that time.
-- For a cursor at the start of its partition the time is the age watermark. Otherwise the segment
-- is looked up, unless the watermark shows that none is old enough.
CREATE OR REPLACE FUNCTION queen.log_lagging_cursors_v1(p_tenant UUID, p_before TIMESTAMPTZ)
RETURNS TABLE (
    r_group        TEXT,
    r_queue        TEXT,
    r_partition    TEXT,
    r_partition_id UUID,
    r_worker       TEXT,
    r_lag          BIGINT,
    r_since        TIMESTAMPTZ
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT l.consumer_group, l.queue::TEXT, l.name, l.id, l.worker_id, l.lag, COALESCE(l.since, s.r_at)
    FROM (
        SELECT c.consumer_group, q.name AS queue, p.name, p.id, c.worker_id, f.r_wanted AS wanted, f.r_lag AS lag,
               CASE WHEN f.r_wanted = p.log_start THEN p.oldest_live_at END AS since
        FROM queen.queues AS q
        JOIN queen.log_partitions AS p ON p.queue_id = q.id
        JOIN queen.log_consumers AS c ON c.partition_id = p.id
        CROSS JOIN LATERAL queen.log_cursor_lag_v1(p.log_start, p.last_offset, c.committed) AS f
        WHERE q.tenant_id = p_tenant AND f.r_lag > 0 AND (p.oldest_live_at IS NULL OR p.oldest_live_at <= p_before)
        OFFSET 0
    ) AS l
    LEFT JOIN LATERAL (
        SELECT t.r_at FROM queen.log_pending_since_v1(l.id, l.wanted) AS t WHERE l.since IS NULL
    ) AS s ON TRUE
    WHERE COALESCE(l.since, s.r_at) <= p_before;
END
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
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'name', g.consumer_group,
                   'topics', jsonb_build_array(q.name),
                   'queueName', q.name,
                   'members', g.cursors,
                   'partitionCursors', g.cursors,
                   'partitionsWithLag', g.lagging,
                   'totalLag', g.lag,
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
        FROM (
            SELECT l.consumer_group, l.queue_id, count(*) AS cursors, count(*) FILTER (WHERE l.lag > 0) AS lagging,
                   sum(l.lag) AS lag, bool_or(l.total_consumed > 0) AS consumed, count(l.halted_offset) AS halted,
                   min(l.bound) FILTER (WHERE l.lag > 0 AND l.exact) AS oldest,
                   array_agg(l.id) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS ids,
                   array_agg(l.wanted) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS wanted,
                   array_agg(l.bound) FILTER (WHERE l.lag > 0 AND NOT l.exact) AS bounds
            FROM (
                SELECT c.consumer_group, c.total_consumed, c.halted_offset, p.id, p.queue_id, f.r_wanted AS wanted, f.r_lag AS lag,
                       COALESCE(p.oldest_live_at, '-infinity') AS bound,
                       p.oldest_live_at IS NOT NULL AND f.r_wanted = p.log_start AS exact
                FROM queen.queues AS n
                JOIN queen.log_partitions AS p ON p.queue_id = n.id
                JOIN queen.log_consumers AS c ON c.partition_id = p.id
                CROSS JOIN LATERAL queen.log_cursor_lag_v1(p.log_start, p.last_offset, c.committed) AS f
                WHERE n.tenant_id = p_tenant
            ) AS l
            GROUP BY l.consumer_group, l.queue_id
        ) AS g
        JOIN queen.queues AS q ON q.id = g.queue_id
        CROSS JOIN LATERAL queen.log_oldest_of_v1(g.ids, g.wanted, g.bounds, g.oldest) AS o
        CROSS JOIN LATERAL (SELECT queen.seconds_since_v1(o.r_at) AS seconds) AS s
        LEFT JOIN LATERAL queen.log_group_pause_v1(g.queue_id, g.consumer_group) AS z ON TRUE
        LEFT JOIN queen.consumer_groups_metadata AS m
            ON m.tenant_id = p_tenant AND m.consumer_group = g.consumer_group AND m.queue_id = g.queue_id
           AND m.partition_name = '' AND m.namespace = '' AND m.task = ''
    );
END
$$;

-- Lists a tenant's cursors whose oldest pending message has waited longer than p_min_lag_seconds,
-- longest wait first. A NULL p_limit returns all of them.
CREATE OR REPLACE FUNCTION queen.log_lagging_list_v1(p_min_lag_seconds INTEGER, p_tenant UUID, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'consumer_group', l.r_group,
                   'queue_name', l.r_queue,
                   'partition_name', l.r_partition,
                   'partition_id', l.r_partition_id,
                   'worker_id', l.r_worker,
                   'offset_lag', l.r_lag,
                   'time_lag_seconds', l.seconds,
                   'lag_hours', round(l.seconds / 3600.0, 2),
                   'oldest_unconsumed_at', queen.iso_ms_v1(l.r_since),
                   'last_consumed_at', NULL
               ) ORDER BY l.r_since, l.r_group COLLATE "C", l.r_partition_id), '[]')
        FROM (
            SELECT c.*, queen.seconds_since_v1(c.r_since) AS seconds
            FROM queen.log_lagging_cursors_v1(p_tenant, now() - make_interval(secs => 1 + p_min_lag_seconds::FLOAT8)) AS c
            ORDER BY c.r_since, c.r_group COLLATE "C", c.r_partition_id
            LIMIT p_limit
        ) AS l
    );
END
$$;

CREATE OR REPLACE FUNCTION queen.get_lagging_partitions_v1(
    p_min_lag_seconds INTEGER DEFAULT 0,
    p_tenant          UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_lagging_list_v1(COALESCE(p_min_lag_seconds, 0), p_tenant, NULL)
$$;

-- Lists one group's cursors by queue, in queue and partition order. A NULL p_limit returns all of
-- them. p_queue restricts the list to one queue, and p_after to partitions whose names sort after
-- it. haltedPartitions covers the whole queue, whatever the page.
CREATE OR REPLACE FUNCTION queen.log_group_details_v1(p_group TEXT, p_tenant UUID, p_queue TEXT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET work_mem = '32MB'
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_object_agg(d.queue, jsonb_build_object(
                   'conflation', queen.log_conflates_v1(p_tenant, d.queue_id, p_group) IS TRUE,
                   'paused', EXISTS (SELECT FROM queen.log_group_pause_v1(d.queue_id, p_group)),
                   'haltedPartitions', COALESCE(h.halted, 0),
                   'partitions', d.partitions)), '{}')
        FROM (
            SELECT l.queue_id, l.queue, jsonb_agg(jsonb_build_object(
                       'partition', l.name,
                       'workerId', l.worker_id,
                       'lastConsumedAt', NULL,
                       'totalConsumed', l.total_consumed,
                       'offsetLag', l.lag,
                       'timeLagSeconds', queen.seconds_since_v1(s.r_at),
                       'leaseActive', COALESCE(l.lease_expires_at > now(), FALSE)
                   ) ORDER BY l.name) AS partitions
            FROM (
                SELECT p.queue_id, q.name AS queue, p.id, p.name, c.worker_id, c.total_consumed, c.lease_expires_at,
                       f.r_wanted AS wanted, f.r_lag AS lag
                FROM queen.queues AS q
                JOIN queen.log_partitions AS p ON p.queue_id = q.id
                JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
                CROSS JOIN LATERAL queen.log_cursor_lag_v1(p.log_start, p.last_offset, c.committed) AS f
                WHERE q.tenant_id = p_tenant AND (p_queue IS NULL OR q.name = p_queue) AND (p_after IS NULL OR p.name > p_after)
                ORDER BY q.name, p.name
                LIMIT p_limit
            ) AS l
            LEFT JOIN LATERAL (
                SELECT t.r_at FROM queen.log_pending_since_v1(l.id, l.wanted) AS t WHERE l.lag > 0
            ) AS s ON TRUE
            GROUP BY l.queue_id, l.queue
        ) AS d
        LEFT JOIN (
            SELECT p.queue_id, count(*) AS halted
            FROM queen.log_consumers AS c
            JOIN queen.log_partitions AS p ON p.id = c.partition_id
            WHERE c.consumer_group = p_group AND c.halted_offset IS NOT NULL
            GROUP BY p.queue_id
        ) AS h ON h.queue_id = d.queue_id
    );
END
$$;

CREATE OR REPLACE FUNCTION queen.get_consumer_group_details_v1(
    p_consumer_group TEXT,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_group_details_v1(p_consumer_group, p_tenant, NULL, NULL, NULL)
$$;
