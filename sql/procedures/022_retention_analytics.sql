-- Reports on the messages that retention has deleted.
--
-- Locks: only those of a SELECT.

-- Builds the deletion counts as a JSON object.
CREATE OR REPLACE FUNCTION queen.retention_figures_v1(
    p_by_age NUMERIC, p_completed NUMERIC, p_evicted NUMERIC, p_total NUMERIC, p_events NUMERIC
)
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('retentionMsgs', COALESCE(p_by_age, 0), 'completedRetentionMsgs', COALESCE(p_completed, 0),
        'evictionMsgs', COALESCE(p_evicted, 0), 'totalMsgs', COALESCE(p_total, 0), 'eventCount', COALESCE(p_events, 0))
$$;

-- Returns the number of messages deleted by each rule, per bucket (oldest first) and in total. The
-- optional filter keys are from (default an hour ago) and to (now), both inclusive, queue, groupBy
-- and _tenant; an empty string does not filter. Buckets without deletions are omitted. groupBy
-- (namespace, task or queue) adds "rows" with the totals per label, largest first.
--
-- Partition events (types of the form __%__) have no messages and are ignored. eventCount counts a
-- shared step once per partition. A row from before generation 7 has no queue once its partition is
-- deleted, so a queue filter excludes it.
CREATE OR REPLACE FUNCTION queen.get_retention_timeseries_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_tenant  UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue   TEXT := NULLIF(p_filters ->> 'queue', '');
    v_by      TEXT := NULLIF(p_filters ->> 'groupBy', '');
    v_queues  UUID[] := queen.queue_ids_v1(v_tenant, v_queue);
    v_window  RECORD;
    v_series  JSONB;
    v_totals  JSONB;
    v_rows    JSONB;
BEGIN
    SELECT w.* INTO v_window FROM queen.metrics_window_v1(p_filters) AS w;
    WITH points AS MATERIALIZED (
        SELECT queen.metrics_bucket_v1(h.executed_at, v_window.r_minutes) AS bucket, q.id AS queue_id,
               COALESCE(sum(h.messages_deleted) FILTER (WHERE h.retention_type = 'retention'), 0) AS by_age,
               COALESCE(sum(h.messages_deleted) FILTER (WHERE h.retention_type = 'completed_retention'), 0) AS completed,
               COALESCE(sum(h.messages_deleted) FILTER (WHERE h.retention_type = 'max_wait_time_eviction'), 0) AS evicted,
               sum(h.messages_deleted) AS total,
               sum(h.partitions) AS events
        FROM queen.retention_history AS h
        LEFT JOIN queen.log_partitions AS p ON p.id = h.partition_id
        LEFT JOIN queen.queues AS q ON q.id = COALESCE(h.queue_id, p.queue_id)
        WHERE h.executed_at >= v_window.r_from AND h.executed_at <= v_window.r_to
          AND h.retention_type NOT LIKE '\_\_%\_\_'
          AND (v_queue IS NULL OR h.queue_id IS NULL OR h.queue_id = ANY (v_queues))
          AND COALESCE(q.tenant_id, h.tenant_id, '00000000-0000-0000-0000-000000000001') = v_tenant
          AND (v_queue IS NULL OR q.name = v_queue) AND COALESCE(q.name, '') ~ queen.listed_queues_v1()
        GROUP BY 1, 2
    ), buckets AS (
        SELECT p.bucket, sum(p.by_age) AS by_age, sum(p.completed) AS completed, sum(p.evicted) AS evicted,
               sum(p.total) AS total, sum(p.events) AS events
        FROM points AS p
        GROUP BY p.bucket
    ), labels AS (
        SELECT CASE WHEN q.id IS NOT NULL THEN COALESCE(CASE v_by WHEN 'queue' THEN q.name WHEN 'task' THEN q.task ELSE q.namespace END, '') END AS key,
               count(DISTINCT q.id) AS queues, sum(p.by_age) AS by_age, sum(p.completed) AS completed,
               sum(p.evicted) AS evicted, sum(p.total) AS total, sum(p.events) AS events
        FROM points AS p
        LEFT JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE v_by IS NOT NULL
        GROUP BY 1
    )
    SELECT (SELECT COALESCE(jsonb_agg(jsonb_build_object('bucket', queen.iso_ms_v1(b.bucket))
                || queen.retention_figures_v1(b.by_age, b.completed, b.evicted, b.total, b.events) ORDER BY b.bucket), '[]') FROM buckets AS b),
           (SELECT queen.retention_figures_v1(sum(b.by_age), sum(b.completed), sum(b.evicted), sum(b.total), sum(b.events)) FROM buckets AS b),
           (SELECT COALESCE(jsonb_agg(jsonb_build_object('key', l.key, 'queues', l.queues)
                || queen.retention_figures_v1(l.by_age, l.completed, l.evicted, l.total, l.events)
                ORDER BY l.total DESC, l.key COLLATE "C"), '[]') FROM labels AS l)
    INTO v_series, v_totals, v_rows;
    RETURN jsonb_build_object('timeRange', v_window.r_range, 'bucketMinutes', v_window.r_minutes, 'series', v_series, 'totals', v_totals)
        || CASE WHEN v_by IS NULL THEN '{}' ELSE jsonb_build_object('rows', v_rows) END;
END
$$;

-- Counts the queues that have retention periods but retentionEnabled off. A configure call that
-- omits retentionEnabled causes this, and nothing is then deleted.
CREATE OR REPLACE FUNCTION queen.retention_switched_off_v1()
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT count(*) FROM queen.queues AS q
    WHERE NOT q.retention_enabled AND (q.retention_seconds > 0 OR q.completed_retention_seconds > 0)
$$;

-- The retention rules of each queue, and the groups for which old messages are kept.

-- Lists the groups that have not consumed a queue's messages from before p_cutoff, the oldest message
-- first. It examines the p_limit partitions with the oldest messages; "truncated" reports that there
-- are more. The groups are those of log_consumed_v1. A NULL group stands for partitions without any
-- cursor, in which completed retention deletes nothing.
CREATE OR REPLACE FUNCTION queen.retention_kept_for_v1(p_queue_id UUID, p_cutoff TIMESTAMPTZ, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET work_mem = '32MB'
SET jit = off
AS $$
BEGIN
    RETURN (
        WITH readers AS MATERIALIZED (
            SELECT g.r_group, g.r_at FROM queen.log_queue_groups_v1(p_queue_id) AS g
        ), due AS MATERIALIZED (
            SELECT p AS part, p.id, p.name, p.log_start, p.oldest_live_at, p.replay_end, n.r_next AS due_end
            FROM queen.log_partitions AS p
            CROSS JOIN LATERAL queen.log_next_at_v1(p, p_cutoff) AS n
            WHERE p.queue_id = p_queue_id AND p.oldest_live_at < p_cutoff
            ORDER BY p.oldest_live_at, p.id
            LIMIT p_limit
        ), needed AS MATERIALIZED (
            SELECT g.consumer_group, d.name, d.due_end - n.next AS messages,
                   CASE WHEN n.next = d.log_start THEN d.oldest_live_at ELSE (SELECT s.r_at FROM queen.log_pending_since_v1(d.id, n.next) AS s) END AS at
            FROM due AS d
            LEFT JOIN LATERAL (
                SELECT c.consumer_group, queen.log_passed_v1(d.id, d.replay_end, c.consumer_group, c.committed) + 1 AS next
                FROM queen.log_consumers AS c WHERE c.partition_id = d.id
                UNION ALL
                SELECT r.r_group, n.r_next FROM readers AS r
                CROSS JOIN LATERAL queen.log_next_at_v1(d.part, r.r_at) AS n
                WHERE r.r_at < p_cutoff AND (
                    SELECT c.committed FROM queen.log_consumers AS c WHERE c.partition_id = d.id AND c.consumer_group = r.r_group) IS NULL
            ) AS g ON TRUE
            CROSS JOIN LATERAL (SELECT greatest(g.next, d.log_start) AS next) AS n
            WHERE n.next < d.due_end
        )
        SELECT jsonb_build_object(
            'keptFor', COALESCE(jsonb_agg(jsonb_build_object(
                'consumerGroup', k.consumer_group,
                'messages', k.messages,
                'partitions', k.partitions,
                'oldestMessageAt', queen.iso_ms_v1(k.at),
                'overdueSeconds', queen.seconds_since_v1(k.at + (now() - p_cutoff)),
                'oldestPartition', queen.log_user_name_v1(k.name)
            ) ORDER BY k.at, k.messages DESC, k.consumer_group COLLATE "C"), '[]'),
            'truncated', EXISTS (
                SELECT FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id AND p.oldest_live_at < p_cutoff OFFSET p_limit))
        FROM (
            SELECT n.consumer_group, sum(n.messages) AS messages, count(*) AS partitions, min(n.at) AS at,
                   (array_agg(n.name ORDER BY n.at, n.name COLLATE "C"))[1] AS name
            FROM needed AS n
            GROUP BY n.consumer_group
        ) AS k
    );
END
$$;

-- Lists a page of a tenant's queues with their retention rules. Those whose oldest message is furthest
-- past completedRetentionSeconds come first. The filters and the paging are as in queue_page_v1. The
-- overdue queues of a page examine p_partitions partitions between them.
CREATE OR REPLACE FUNCTION queen.retention_page_v1(
    p_tenant UUID, p_queue TEXT, p_name TEXT, p_rank BIGINT, p_after TEXT, p_limit INTEGER, p_partitions INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    RETURN (
        WITH matches AS MATERIALIZED (
            SELECT q.id, q.name::TEXT COLLATE "C" AS name, q.retention_enabled, q.retention_seconds, q.completed_retention_seconds,
                   q.max_wait_time_seconds, o.at AS oldest, d.due, queen.page_rank_v1(CASE WHEN d.due THEN o.at + r.period END) AS rank, r.period
            FROM queen.queues AS q
            LEFT JOIN LATERAL (
                SELECT greatest(p.oldest_live_at, '0001-01-01T00:00:00Z') AS at FROM queen.log_partitions AS p
                WHERE p.queue_id = q.id AND p.oldest_live_at IS NOT NULL
                ORDER BY p.oldest_live_at
                LIMIT 1
            ) AS o ON TRUE
            CROSS JOIN LATERAL (SELECT make_interval(secs => q.completed_retention_seconds) AS period) AS r
            CROSS JOIN LATERAL (SELECT (q.retention_enabled AND q.completed_retention_seconds > 0 AND o.at < now() - r.period) IS TRUE AS due) AS d
            WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND (p_queue IS NULL OR q.name = p_queue)
              AND (p_name IS NULL OR strpos(lower(q.name), lower(p_name)) > 0)
        ), page AS MATERIALIZED (
            SELECT m.* FROM matches AS m
            WHERE p_after IS NULL OR (m.rank, m.name) > (p_rank, p_after)
            ORDER BY m.rank, m.name
            LIMIT p_limit + 1
        )
        SELECT queen.page_v1('queues', array_agg(jsonb_build_object(
                   'queue', l.name,
                   'retentionEnabled', l.retention_enabled IS TRUE,
                   'retentionSeconds', COALESCE(l.retention_seconds, 0),
                   'completedRetentionSeconds', COALESCE(l.completed_retention_seconds, 0),
                   'maxWaitTimeSeconds', COALESCE(l.max_wait_time_seconds, 0),
                   'messages', COALESCE(s.total_messages, 0),
                   'retainedBytes', COALESCE(s.retained_bytes, 0),
                   'oldestMessageAt', queen.iso_ms_v1(l.oldest)
               ) || CASE WHEN l.due
                   THEN queen.retention_kept_for_v1(l.id, now() - l.period, greatest(p_partitions / (SELECT count(*) FROM page AS x WHERE x.due), 1)::INT)
                   ELSE '{"keptFor": [], "truncated": false}' END
               ORDER BY l.rank, l.name), array_agg(l.rank || '.' || l.name ORDER BY l.rank, l.name), p_limit)
            || jsonb_build_object('total', (SELECT count(*) FROM matches))
        FROM page AS l
        LEFT JOIN LATERAL queen.queue_figures_v1(l.id) AS s ON TRUE
    );
END
$$;
