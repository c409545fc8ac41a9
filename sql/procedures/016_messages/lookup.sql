-- Looking up a single message and its state. Only a broker can decode segments, so these functions
-- return everything about a message except its content.
--
-- Locks: only those of a SELECT.

-- Returns the status of a message.
CREATE OR REPLACE FUNCTION queen.log_message_status_v1(p_dead BOOLEAN, p_done BIGINT, p_leased BOOLEAN, p_off BIGINT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT CASE WHEN p_dead THEN 'dead_letter' WHEN p_done >= p_off THEN 'completed' WHEN p_leased THEN 'processing' ELSE 'pending' END
$$;

-- Returns the status of a message, the number of named groups that have consumed it and, in an SQS queue, the
-- member sqsStatus. The last three parameters come from log_consumption_v1.
CREATE OR REPLACE FUNCTION queen.log_message_progress_v1(
    p_sqs BOOLEAN, p_pid UUID, p_off BIGINT, p_done BIGINT, p_leased BOOLEAN, p_committed BIGINT[])
RETURNS TABLE (r_status TEXT, r_consumed BIGINT, r_sqs JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_message_status_v1((SELECT TRUE FROM queen.log_dlq AS d WHERE d.partition_id = p_pid AND d."offset" = p_off LIMIT 1),
               CASE WHEN s.r_ahead AND n.passed + 1 = cardinality(p_committed) THEN p_off ELSE p_done END,
               p_leased OR s.r_status = 'processing', p_off),
           n.passed + (s.r_ahead IS TRUE)::INT,
           CASE WHEN p_sqs THEN jsonb_build_object('sqsStatus', s.r_status) ELSE '{}' END
    FROM (SELECT count(*) AS passed FROM unnest(p_committed) AS c (off) WHERE c.off >= p_off) AS n
    LEFT JOIN (SELECT * FROM queen.sqs_message_status_v1(p_pid, p_off) WHERE p_sqs OFFSET 0) AS s ON TRUE
    OFFSET 0
$$;

-- Returns the offsets of an unordered partition that all groups have passed, those that are leased, and then those that each named group
-- has passed. It returns NULL for any other partition.
CREATE OR REPLACE FUNCTION queen.log_unordered_offsets_v1(p_pid UUID)
RETURNS INT8MULTIRANGE[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF NOT queen.log_unordered_v1(p_pid) THEN
        RETURN NULL;
    END IF;
    RETURN (SELECT ARRAY[o.r_passed, o.r_leased] || o.r_named FROM queen.log_all_offsets_v1(p_pid) AS o);
END
$$;

-- log_message_progress_v1 for a message that may be a replay for one group, which is completed when that group has
-- passed it. r_groups is the number of named groups that receive the message, and r_members has sqsStatus and onlyGroup.
-- p_offsets is the result of log_unordered_offsets_v1, which takes the place of the three parameters before it.
CREATE OR REPLACE FUNCTION queen.log_message_progress_v3(
    p_sqs BOOLEAN, p_pid UUID, p_replay_end BIGINT, p_off BIGINT, p_done BIGINT, p_leased BOOLEAN, p_committed BIGINT[], p_offsets INT8MULTIRANGE[])
RETURNS TABLE (r_status TEXT, r_consumed BIGINT, r_groups INT, r_only_group TEXT, r_members JSONB)
LANGUAGE sql STABLE
AS $$
    SELECT t.r_status, CASE WHEN o.name IS NULL THEN t.r_consumed ELSE (o.name <> '__QUEUE_MODE__' AND d.done >= p_off)::INT END,
           CASE WHEN o.name IS NULL THEN COALESCE(cardinality(p_committed), 0) ELSE (o.name <> '__QUEUE_MODE__')::INT END,
           o.name, t.r_sqs || jsonb_strip_nulls(jsonb_build_object('onlyGroup', o.name))
    FROM (SELECT CASE WHEN p_replay_end >= p_off THEN queen.log_only_group_v1(p_pid, p_off) END OFFSET 0) AS o (name)
    CROSS JOIN LATERAL (
        SELECT CASE WHEN o.name IS NULL THEN CASE WHEN p_off <@ p_offsets[1] THEN p_off ELSE p_done END
                    WHEN p_offsets IS NOT NULL AND p_off <@ (queen.log_group_offsets_v1(p_pid, o.name, -1)).r_passed THEN p_off
                    ELSE COALESCE(queen.log_replays_done_v1(p_pid, o.name), p_off) END,
               CASE WHEN p_offsets IS NULL THEN p_committed ELSE ARRAY(SELECT CASE WHEN p_off <@ s THEN p_off ELSE -1 END FROM unnest(p_offsets[3:]) AS s) END
        OFFSET 0) AS d (done, committed)
    CROSS JOIN LATERAL queen.log_message_progress_v1(p_sqs, p_pid, p_off, d.done, COALESCE(p_off <@ p_offsets[2], p_leased), d.committed) AS t
$$;

-- Narrows a range of offsets to the messages to which log_message_progress_v3 gives p_status, and returns the last
-- p_limit ranges of those. Only open SQS messages, unordered ones and replays for one group can split a range.
CREATE OR REPLACE FUNCTION queen.log_status_ranges_v1(p_pid UUID, p_low BIGINT, p_high BIGINT, p_status TEXT, p_limit BIGINT)
RETURNS TABLE (r_low BIGINT, r_high BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_unfinished INT8MULTIRANGE;
    v_processing INT8MULTIRANGE;
    v_done       BIGINT;
    v_leased     BOOLEAN;
    v_ranges     BIGINT;
BEGIN
    SELECT range_agg(int8range(o.r_first, o.r_last + 1)), range_agg(int8range(o.r_first, o.r_last + 1)) FILTER (WHERE o.r_in_flight > 0)
    INTO v_unfinished, v_processing
    FROM queen.sqs_open_v1() AS o
    WHERE o.r_pid = p_pid;
    IF p_high >= p_low AND v_unfinished IS NULL AND queen.log_unordered_v1(p_pid) THEN
        SELECT '{(,)}' - o.r_passed, o.r_leased, p_high INTO v_unfinished, v_processing, v_done FROM queen.log_all_offsets_v1(p_pid) AS o;
    ELSIF p_high < p_low OR v_unfinished IS NULL AND NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = p_pid AND p.replay_end >= p_low) THEN
        RETURN QUERY SELECT p_low, p_high;
        RETURN;
    ELSIF v_unfinished IS NULL THEN
        SELECT c.r_done, c.r_leased, '{}', p_limit + 1 INTO v_done, v_leased, v_unfinished, v_ranges FROM queen.log_consumption_v1(ARRAY[p_pid]) AS c;
    ELSE
        SELECT COALESCE(min(r.r_committed) FILTER (WHERE r.r_group <> '__sqs__' AND (r.r_group <> '__QUEUE_MODE__'
                   OR queen.log_queue_mode_counts_v1((SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = p_pid)))), p_high), bool_or(r.r_leased_until > now())
        INTO v_done, v_leased
        FROM queen.log_readers_of_v1(ARRAY[p_pid]) AS r;
    END IF;
    v_unfinished := v_unfinished + int8multirange(int8range(v_done + 1, NULL));
    -- Without open SQS messages, the status changes at each end of a range of replays, so only the last ones matter.
    v_unfinished := v_unfinished - (
        SELECT COALESCE(range_agg(int8range(r.r_first, r.r_last + 1)), '{}')
        FROM queen.log_not_pending_ranges_v1(p_pid, NULL, greatest(lower(v_unfinished), p_low), p_high, TRUE, v_ranges) AS r);
    v_processing := CASE WHEN v_leased THEN v_unfinished ELSE COALESCE(v_processing, '{}') END;
    RETURN QUERY
    SELECT lower(u.span), upper(u.span) - 1
    FROM unnest(int8multirange(int8range(p_low, p_high + 1)) * CASE p_status
        WHEN 'completed' THEN '{(,)}' - v_unfinished WHEN 'processing' THEN v_processing ELSE v_unfinished - v_processing END) AS u (span)
    ORDER BY 1 DESC
    LIMIT p_limit;
END
$$;

-- Reports whether some partitions are consumed by named groups, in queue mode, or both.
CREATE OR REPLACE FUNCTION queen.log_mode_v1(p_pids UUID[])
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('hasQueueMode', m.plain, 'busGroupsCount', m.named,
        'type', CASE WHEN m.plain AND m.named > 0 THEN 'hybrid' WHEN m.plain THEN 'queue' WHEN m.named > 0 THEN 'bus' ELSE 'none' END)
    FROM (
        SELECT COALESCE(bool_or(c.r_group = '__QUEUE_MODE__'), FALSE) AS plain,
               count(DISTINCT c.r_group) FILTER (WHERE c.r_group <> '__QUEUE_MODE__') AS named
        FROM queen.log_readers_of_v1(p_pids) AS c
    ) AS m
$$;

-- Returns the highest offset between p_low and p_high whose transaction id has the given hash, or
-- NULL if the sidecar has none. It reads downwards in growing pages, because lookups are usually
-- for recent messages. position() preselects the rows to unnest; a false match across two adjacent
-- hashes only costs time.
CREATE OR REPLACE FUNCTION queen.log_hash_find_v1(p_pid UUID, p_hash BYTEA, p_low BIGINT, p_high BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_from BIGINT;
    v_to   BIGINT := p_high;
    v_page INT := 64;
    v_off  BIGINT;
BEGIN
    LOOP
        SELECT min(g.base_offset) INTO v_from
        FROM (
            SELECT t.base_offset
            FROM queen.log_txns AS t
            WHERE t.partition_id = p_pid AND t.base_offset BETWEEN p_low AND v_to
            ORDER BY t.base_offset DESC
            LIMIT v_page
        ) AS g;
        IF v_from IS NULL THEN
            RETURN NULL;
        END IF;
        SELECT max(s.base_offset + x.idx) INTO v_off
        FROM (
            SELECT t.base_offset, t.hashes
            FROM queen.log_txns AS t
            WHERE t.partition_id = p_pid AND t.base_offset BETWEEN v_from AND v_to AND position(p_hash IN t.hashes) > 0
            OFFSET 0
        ) AS s
        CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
        WHERE x.h = p_hash;
        IF v_off IS NOT NULL THEN
            RETURN v_off;
        END IF;
        v_to := v_from - 1;
        v_page := least(v_page * 2, 4096);
    END LOOP;
END
$$;

-- Finds the newest message with a hash in one of a tenant's partitions. r_off is NULL if the
-- sidecar does not contain it. Segments that start below r_floor have no sidecar rows left. Returns
-- no row if the tenant has no such partition.
CREATE OR REPLACE FUNCTION queen.log_message_find_v1(
    p_pid    UUID,
    p_hash   BYTEA,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_off BIGINT, r_floor BIGINT)
LANGUAGE sql
AS $$
    SELECT queen.log_hash_find_v1(p.id, p_hash, p.txns_start, p.last_offset), p.txns_start
    FROM queen.log_partitions AS p
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE p.id = p_pid AND q.tenant_id = p_tenant
$$;

-- Returns a partition's segments that start below an offset, newest first, limited to p_rows and
-- p_bytes. The first segment is returned even if it exceeds p_bytes.
CREATE OR REPLACE FUNCTION queen.log_segments_below_v1(p_pid UUID, p_below BIGINT, p_rows INT, p_bytes BIGINT)
RETURNS TABLE (r_base BIGINT, r_end BIGINT, r_created TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT x.base_offset, x.end_offset, x.created_at, x.blob
    FROM (
        SELECT s.*, row_number() OVER w AS n, sum(octet_length(s.blob)) OVER w AS bytes
        FROM (
            SELECT g.base_offset, g.end_offset, g.created_at, g.blob
            FROM queen.log_segments AS g
            WHERE g.partition_id = p_pid AND g.base_offset < p_below
            ORDER BY g.base_offset DESC
            LIMIT p_rows
        ) AS s
        WINDOW w AS (ORDER BY s.base_offset DESC)
    ) AS x
    WHERE x.n = 1 OR x.bytes <= p_bytes
    ORDER BY x.base_offset DESC
$$;

-- Returns the segments at the given partitions and base offsets, limited to p_bytes except for the
-- first. r_ord is the position in the input. Deleted segments are omitted.
CREATE OR REPLACE FUNCTION queen.log_segments_at_v1(p_pids UUID[], p_bases BIGINT[], p_bytes BIGINT)
RETURNS TABLE (r_ord INT, r_base BIGINT, r_end BIGINT, r_created TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT x.ord, x.base_offset, x.end_offset, x.created_at, x.blob
    FROM (
        SELECT u.ord::INT AS ord, s.*, row_number() OVER w AS n, sum(octet_length(s.blob)) OVER w AS bytes
        FROM unnest(p_pids, p_bases) WITH ORDINALITY AS u (pid, base, ord)
        CROSS JOIN LATERAL (
            SELECT g.base_offset, g.end_offset, g.created_at, g.blob
            FROM queen.log_segments AS g
            WHERE g.partition_id = u.pid AND g.base_offset = u.base
            OFFSET 0
        ) AS s
        WINDOW w AS (ORDER BY u.ord)
    ) AS x
    WHERE x.n = 1 OR x.bytes <= p_bytes
$$;

-- Returns everything about a message except its content, including the error of its newest dead
-- letter if it has one. Returns NULL if the tenant has no such partition.
CREATE OR REPLACE FUNCTION queen.log_message_state_v1(
    p_pid    UUID,
    p_off    BIGINT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_name_json_v1('partition', p.name) || jsonb_build_object(
        'partitionId', p.id, 'offset', p_off, 'queue', q.name, 'queuePath', q.name || '/' || queen.log_user_name_v1(p.name),
        'namespace', COALESCE(NULLIF(q.namespace, ''), split_part(q.name, '.', 1)),
        'task', COALESCE(NULLIF(q.task, ''), split_part(q.name, '.', 2)),
        'status', t.r_status,
        'errorMessage', queen.short_error_v1(d.error),
        'retryCount', CASE WHEN d.id IS NULL THEN 0 ELSE COALESCE(d.retry_count, q.retry_limit, 3) END,
        'leaseExpiresAt', queen.iso_ms_v1(g.r_lease),
        'consumerGroups', COALESCE((
            SELECT jsonb_agg(jsonb_build_object('name', c.r_group, 'group', c.r_group,
                       'consumed', greatest(c.r_committed, (k.c).committed) >= p_off OR c.r_group = '__sqs__' AND t.r_members @> '{"sqsStatus": "completed"}',
                       'leaseExpiresAt', queen.iso_ms_v1(CASE WHEN (k.c).lease_expires_at > now() THEN (k.c).lease_expires_at END))
                   ORDER BY c.r_group COLLATE "C")
            FROM queen.log_readers_of_v1(ARRAY[p.id]) AS c LEFT JOIN LATERAL queen.log_cursor_for_v1(p.id, c.r_group, p_off, p_off) AS k ON TRUE
            WHERE c.r_group = t.r_only_group OR t.r_only_group IS NULL), '[]'),
        'mode', queen.log_mode_v1(ARRAY[p.id]),
        'queueConfig', jsonb_build_object('leaseTime', q.lease_time, 'retryLimit', q.retry_limit, 'priority', q.priority,
            'ttl', q.ttl, 'retryDelay', q.retry_delay) || queen.queue_failure_options_v1(q)) || t.r_members
        || queen.sealed_error_members_v1(d.sealed_error)
    FROM queen.log_partitions AS p
    JOIN queen.queues AS q ON q.id = p.queue_id
    CROSS JOIN LATERAL queen.log_consumption_v1(ARRAY[p.id]) AS g
    CROSS JOIN LATERAL queen.log_message_progress_v3(q.has_sqs, p.id, p.replay_end, p_off, g.r_done, g.r_leased, g.r_committed,
        queen.log_unordered_offsets_v1(p.id)) AS t
    LEFT JOIN LATERAL (
        SELECT x.id, x.error, x.sealed_error, x.retry_count FROM queen.log_dlq AS x
        WHERE x.partition_id = p.id AND x."offset" = p_off
        ORDER BY x.failed_at DESC, x.id DESC
        LIMIT 1
    ) AS d ON TRUE
    WHERE p.id = p_pid AND q.tenant_id = p_tenant
$$;

-- Which groups have passed a message without completing it (001_log_schema/cursors.sql).

-- Describes those of some messages that a group has skipped, naming up to p_groups groups for each. r_ord is
-- the position in the aligned arrays.
--
-- Acks do not record what conflation left out, so only the message at the cursor is known to be completed.
-- Generations before 7 recorded nothing. Their skips show where a cursor has consumed nothing or a dead letter remains.
CREATE OR REPLACE FUNCTION queen.log_messages_skipped_v1(p_pids UUID[], p_offsets BIGINT[], p_groups INTEGER)
RETURNS TABLE (r_ord INTEGER, r_skipped JSONB)
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    WITH readers AS MATERIALIZED (
        SELECT r.r_pid, r.r_group COLLATE "C" AS name, r.r_committed, (k.c).skipped, (k.c).total_consumed, m.offsets, m.ords, m.only_groups,
               CASE WHEN queen.log_unordered_v1(r.r_pid) THEN (queen.log_group_offsets_v1(r.r_pid, r.r_group, r.r_committed)).r_passed END AS passed,
               (SELECT queen.log_conflates_v1(q.tenant_id, q.id, r.r_group)
                FROM queen.queues AS q WHERE q.id = (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = r.r_pid)) AS conflates
        FROM (
            SELECT u.pid, array_agg(u.off ORDER BY u.ord) AS offsets, array_agg(u.ord ORDER BY u.ord) AS ords,
                   array_agg(queen.log_only_group_v1(u.pid, u.off) ORDER BY u.ord) AS only_groups
            FROM unnest(p_pids, p_offsets) WITH ORDINALITY AS u (pid, off, ord)
            GROUP BY u.pid
        ) AS m
        JOIN queen.log_readers_of_v1(p_pids) AS r ON r.r_pid = m.pid AND (r.r_committed >= ANY (m.offsets) OR queen.log_unordered_v1(m.pid))
        LEFT JOIN LATERAL queen.log_cursor_for_v1(r.r_pid, r.r_group, 0, 9223372036854775807) AS k ON TRUE
    ), passed AS MATERIALIZED (
        SELECT m.ord, r.name, COALESCE(
                   (SELECT e ->> 2 FROM jsonb_array_elements(r.skipped) AS e WHERE m.off BETWEEN (e -> 0)::BIGINT AND (e -> 1)::BIGINT LIMIT 1),
                   (SELECT 'dead_letter' FROM queen.log_dlq AS d
                    WHERE d.partition_id = r.r_pid AND d."offset" = m.off AND d.consumer_group = r.name LIMIT 1),
                   CASE WHEN COALESCE(r.total_consumed, 0) = 0 THEN 'start' WHEN r.conflates AND m.off < r.r_committed THEN 'conflation' END) AS reason
        FROM readers AS r
        CROSS JOIN LATERAL unnest(r.offsets, r.ords, r.only_groups) AS m (off, ord, only_group)
        WHERE (m.off <= r.r_committed OR m.off <@ r.passed) AND (m.only_group IS NULL OR m.only_group = r.name COLLATE "default")
    )
    SELECT p.ord::INTEGER, jsonb_build_object(
               'groups', (array_agg(jsonb_build_object('group', p.name, 'reason', p.reason) ORDER BY p.name) FILTER (WHERE p.reason IS NOT NULL))[:p_groups],
               'total', count(p.reason), 'completedBy', count(*) - count(p.reason))
    FROM passed AS p
    GROUP BY p.ord
    HAVING count(p.reason) > 0
$$;
