-- Pages of queues and of partitions, and the details of one partition.
--
-- Locks: only those of a SELECT.

-- Lists a page of a tenant's queues with the statistics of the last refresh. p_name is text that the
-- name contains in any letter case. p_sort is name, pending, lag, deadLetters, size or partitions.
-- NULL does not filter. The page starts after (p_rank, p_after), as page_rank_v1 describes.
CREATE OR REPLACE FUNCTION queen.queue_page_v1(
    p_tenant UUID, p_name TEXT, p_namespace TEXT, p_task TEXT, p_sort TEXT, p_rank BIGINT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
BEGIN
    RETURN (
        WITH matches AS MATERIALIZED (
            SELECT q.id, q.name::TEXT COLLATE "C" AS name, q.namespace, q.task, q.created_at, s.child_count, s.retained_bytes,
                   s.segment_count, s.total_messages, s.pending_messages, s.processing_messages, s.dead_letter_messages, s.max_lag_seconds,
                   COALESCE(CASE p_sort
                       WHEN 'pending' THEN -s.pending_messages
                       WHEN 'lag' THEN queen.page_rank_v1(s.oldest_pending_at)
                       WHEN 'deadLetters' THEN -s.dead_letter_messages
                       WHEN 'size' THEN -s.retained_bytes
                       WHEN 'partitions' THEN -s.child_count END, 0) AS rank
            FROM queen.queues AS q
            LEFT JOIN LATERAL queen.queue_figures_v1(q.id) AS s ON TRUE
            WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND (p_name IS NULL OR strpos(lower(q.name), lower(p_name)) > 0)
              AND (p_namespace IS NULL OR q.namespace = p_namespace) AND (p_task IS NULL OR q.task = p_task)
        )
        SELECT queen.page_v1('queues', array_agg(jsonb_build_object(
                   'id', l.id,
                   'name', l.name,
                   'namespace', COALESCE(l.namespace, ''),
                   'task', COALESCE(l.task, ''),
                   'createdAt', queen.iso_ms_v1(l.created_at),
                   'partitions', COALESCE(l.child_count, 0),
                   'retainedBytes', COALESCE(l.retained_bytes, 0),
                   'lagSeconds', l.max_lag_seconds::BIGINT,
                   'segments', jsonb_build_object('segments', COALESCE(l.segment_count, 0), 'messages', COALESCE(l.total_messages, 0)),
                   'messages', jsonb_build_object('total', COALESCE(l.total_messages, 0), 'pending', COALESCE(l.pending_messages, 0),
                       'processing', COALESCE(l.processing_messages, 0), 'deadLetter', COALESCE(l.dead_letter_messages, 0))
               ) ORDER BY l.rank, l.name), array_agg(l.rank || '.' || l.name ORDER BY l.rank, l.name), p_limit)
            || jsonb_build_object('total', (SELECT count(*) FROM matches), 'statsAge', queen.stats_age_v1())
            || queen.tenant_usage_v1(p_tenant)
        FROM (
            SELECT m.* FROM matches AS m
            WHERE p_after IS NULL OR (m.rank, m.name) > (p_rank, p_after)
            ORDER BY m.rank, m.name
            LIMIT p_limit + 1
        ) AS l
    );
END
$$;

-- Describes some partitions, by name and then by queue.
CREATE OR REPLACE FUNCTION queen.log_partitions_json_v1(p_pids UUID[])
RETURNS JSONB[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT queen.log_name_json_v1('name', p.name) || jsonb_build_object(
                   'id', p.id,
                   'queue', q.name,
                   'createdAt', queen.iso_ms_v1(p.created_at),
                   'lastWriteAt', queen.iso_ms_v1(queen.log_written_at_v1(p.last_write_at, p.written_at)),
                   'firstOffset', p.log_start,
                   'lastOffset', p.last_offset,
                   'messages', f.r_total,
                   'pending', b.r_pending,
                   'lagSeconds', queen.seconds_since_v1(b.r_since),
                   'deadLetters', (SELECT count(*) FROM queen.log_dlq AS d WHERE d.partition_id = p.id),
                   'haltedGroups', (SELECT count((queen.log_shown_v1(c)).halted_offset) FROM queen.log_consumers AS c WHERE c.partition_id = p.id),
                   'waitingGroups', (SELECT count(*) FROM queen.log_consumers AS c WHERE c.partition_id = p.id AND (queen.log_shown_v1(c)).retry_at > now()),
                   'pausedGroups', (
                       SELECT count(*) FROM queen.log_readers_of_v1(ARRAY[p.id]) AS r
                       WHERE q.has_pauses AND queen.log_paused_until_v1(p.queue_id, r.r_group, p.name) > now()))
        FROM queen.log_consumption_v1(p_pids) AS k
        CROSS JOIN LATERAL (SELECT x.* FROM queen.log_partitions AS x WHERE x.id = k.r_pid OFFSET 0) AS p
        CROSS JOIN LATERAL (SELECT x.name, x.has_pauses, x.has_sqs FROM queen.queues AS x WHERE x.id = p.queue_id OFFSET 0) AS q
        CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, NULL, k.r_done) AS f
        -- Only an SQS queue needs the subscribers here, and reading them for each partition is slow.
        LEFT JOIN LATERAL (SELECT * FROM queen.log_queue_starts_v2(p.queue_id) WHERE q.has_sqs OFFSET 0) AS s ON TRUE
        CROSS JOIN LATERAL queen.log_backlog_v1(p.id, f.r_wanted, f.r_pending, NULL, NULL, p.log_start, s.r_groups, s.r_starts) AS b
        ORDER BY p.name, q.name
    );
END
$$;

-- Describes one partition of the queue p_queue.
CREATE OR REPLACE FUNCTION queen.log_partition_json_v1(p_queue TEXT, p_pid UUID)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT (queen.log_partitions_json_v1(ARRAY[p_pid]))[1]
$$;

-- Returns one partition with the position of every group that reads it.
CREATE OR REPLACE FUNCTION queen.log_partition_detail_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queue queen.queues;
    v_pid   UUID;
BEGIN
    SELECT * INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    SELECT p.id INTO v_pid FROM queen.log_one_log_named_v1(v_queue.id, p_partition) AS p;
    IF v_pid IS NULL THEN
        RETURN jsonb_build_object('error', CASE WHEN v_queue.id IS NULL THEN 'Queue not found' ELSE 'Partition not found' END);
    END IF;
    RETURN queen.log_partition_json_v1(p_queue, v_pid) || jsonb_build_object('retryLimit', COALESCE(v_queue.retry_limit, 3), 'groups', (
        SELECT COALESCE(jsonb_agg(queen.log_position_json_v1(v_queue, l.r_group, l.r_pid, l.r_next, l.r_state) ORDER BY l.r_group COLLATE "C"), '[]')
        FROM queen.log_positions_v1(p_tenant, v_queue.id, NULL, v_pid) AS l));
END
$$;

-- Lists a page of a tenant's partitions whose names start with p_prefix, by name and then by queue.
-- p_queue filters unless it is NULL. The page token is "n.queuename", where n is the length of the
-- queue's name; p_length and p_after are its two parts.
--
-- It reads each queue's index of names from the prefix on. Only a collation that sorts by code point
-- keeps the matches together, so only then can the scan stop after them. In other collations it
-- stops when the page is full or the queue's names end.
CREATE OR REPLACE FUNCTION queen.log_partition_page_v1(
    p_tenant UUID, p_queue TEXT, p_prefix TEXT, p_length BIGINT, p_after TEXT, p_limit INTEGER)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_length      INTEGER := least(greatest(p_length, 0), length(p_after));
    v_after_queue TEXT := left(p_after, v_length);
    v_after_name  TEXT := substr(p_after, v_length + 1);
    v_first       TEXT := greatest(p_prefix, v_after_name);
    v_last        TEXT := CASE WHEN 'B' < 'a' AND 'Z' < '_' THEN p_prefix || chr(1114111) END;
BEGIN
    RETURN (
        SELECT queen.page_v1('partitions', queen.log_partitions_json_v1(array_agg(l.id)),
                   array_agg(length(l.queue) || '.' || l.queue || l.name ORDER BY l.name, l.queue), p_limit)
        FROM (
            SELECT q.name::TEXT AS queue, p.id, p.name
            FROM queen.queues AS q
            CROSS JOIN LATERAL (
                SELECT x.id, x.name FROM queen.log_partitions AS x
                WHERE x.queue_id = q.id AND x.name >= v_first AND (v_last IS NULL OR x.name <= v_last) AND starts_with(x.name, p_prefix)
                  AND (p_after IS NULL OR x.name <> v_after_name OR q.name > v_after_queue)
                ORDER BY x.name
                LIMIT p_limit + 1
            ) AS p
            WHERE q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND (p_queue IS NULL OR q.name = p_queue)
            ORDER BY p.name, q.name
            LIMIT p_limit + 1
        ) AS l
    );
END
$$;
