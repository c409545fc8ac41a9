-- The listings of dead letters and messages. pages.sql describes their paging.
--
-- Locks: only those of a SELECT.

-- Lists a tenant's dead letters, newest first. All filter keys are optional: queue, consumerGroup,
-- partition (exact matches), from and to (failed_at, inclusive), limit (100), offset (0), after (a
-- page token) and _tenant, in which an empty string does not filter, and those of
-- dlq_error_matches_v1. A page ends early when its rows exceed page_bytes_v1.
CREATE OR REPLACE FUNCTION queen.get_dlq_messages_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_tenant    UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue     TEXT := NULLIF(p_filters ->> 'queue', '');
    v_group     TEXT := NULLIF(p_filters ->> 'consumerGroup', '');
    v_partition TEXT := NULLIF(p_filters ->> 'partition', '');
    v_since     TIMESTAMPTZ := NULLIF(p_filters ->> 'from', '')::TIMESTAMPTZ;
    v_until     TIMESTAMPTZ := NULLIF(p_filters ->> 'to', '')::TIMESTAMPTZ;
    v_limit     BIGINT := greatest(COALESCE((p_filters ->> 'limit')::BIGINT, 100), 0);
    v_offset    BIGINT := greatest(COALESCE((p_filters ->> 'offset')::BIGINT, 0), 0);
    v_after     TEXT := NULLIF(p_filters ->> 'after', '');
    v_token_at  TIMESTAMPTZ := queen.page_mark_at_v1(v_after, 'UUID');
    v_token_id  UUID := queen.page_mark_rest_v1(v_after);
    v_bytes     BIGINT := queen.page_bytes_v1();
    v_size      BIGINT := 0;
    v_ids       UUID[];
    v_tokens    TEXT[];
    v_fits      BIGINT;
    v_dead      RECORD;
    v_row       JSONB;
    v_rows      JSONB[];
    v_queues    UUID[] := queen.queue_ids_v1(v_tenant, v_queue);
    v_pids      UUID[] := queen.log_dlq_partitions_v1(v_queues, v_partition);
BEGIN
    -- Select the rows and estimate how many fit, without reading any payload.
    SELECT array_agg(x.id ORDER BY x.failed_at DESC, x.id DESC),
           array_agg(queen.page_mark_v1(x.failed_at, x.id::TEXT) ORDER BY x.failed_at DESC, x.id DESC),
           count(*) FILTER (WHERE x.n = 1 OR x.sum <= v_bytes)
    INTO v_ids, v_tokens, v_fits
    FROM (
        SELECT m.id, m.failed_at, row_number() OVER w AS n, sum(m.size) OVER w AS sum
        FROM (
            SELECT d.id, d.failed_at, COALESCE(pg_column_size(d.payload), 0) + COALESCE(pg_column_size(d.headers), 0) AS size
            FROM queen.queues AS q
            JOIN queen.log_partitions AS p ON p.queue_id = q.id
            JOIN queen.log_dlq AS d ON d.partition_id = p.id
            WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
              AND (v_queue IS NULL OR q.name = v_queue)
              AND (v_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(v_partition)))
              AND CASE WHEN v_pids IS NULL THEN p.queue_id = ANY (v_queues) ELSE d.partition_id = ANY (v_pids) END
              AND (v_group IS NULL OR d.consumer_group = v_group)
              AND (v_since IS NULL OR d.failed_at >= v_since)
              AND (v_until IS NULL OR d.failed_at <= v_until)
              AND queen.dlq_error_matches_v1(p_filters, d.error, d.cause, d.id, d.sealed_error)
              AND (v_after IS NULL OR (d.failed_at, d.id) < (v_token_at, v_token_id))
            ORDER BY d.failed_at DESC, d.id DESC
            LIMIT v_limit + 1 OFFSET v_offset
        ) AS m
        WINDOW w AS (ORDER BY m.failed_at DESC, m.id DESC)
    ) AS x;
    v_fits := least(v_fits, v_limit);

    -- Stored payloads are compressed, so rows are decompressed one at a time until the page is
    -- full.
    FOR v_dead IN
        SELECT d.id, d.transaction_id, d.partition_id, q.name AS queue, p.name AS partition_name, d.consumer_group, d.error, d.sealed_error,
               COALESCE(d.retry_count, q.retry_limit, 3) AS retries, d."offset", d.payload, d.key_id, d.failed_at,
               queen.log_dlq_headers_v1(d.transaction_id, d.headers) AS headers, queen.log_dlq_replay_of_v1(d.transaction_id, d.headers) AS replay_of
        FROM unnest(v_ids[:v_fits::INT]) WITH ORDINALITY AS u (id, ord)
        JOIN queen.log_dlq AS d ON d.id = u.id
        JOIN queen.log_partitions AS p ON p.id = d.partition_id
        JOIN queen.queues AS q ON q.id = p.queue_id
        ORDER BY u.ord
    LOOP
        v_row := queen.log_name_json_v1('partition', v_dead.partition_name) || jsonb_build_object(
            'id', v_dead.id,
            'transactionId', v_dead.transaction_id,
            'partitionId', v_dead.partition_id,
            'queue', v_dead.queue,
            'offset', NULLIF(v_dead."offset", -1), -- a timer or a staged row never had one
            'consumerGroup', v_dead.consumer_group,
            'errorMessage', queen.short_error_v1(v_dead.error),
            'retryCount', v_dead.retries,
            'data', CASE WHEN v_dead.key_id IS NULL THEN v_dead.payload END,
            'producerSub', NULL,
            'createdAt', queen.iso_ms_v1(v_dead.failed_at),
            'failedAt', queen.iso_ms_v1(v_dead.failed_at));
        v_row := v_row || jsonb_strip_nulls(jsonb_build_object('headers', v_dead.headers, 'replayOf', v_dead.replay_of))
            || queen.sealed_error_members_v1(v_dead.sealed_error);
        -- The broker replaces an envelope with its payload (invariant encryption-in-sql).
        IF v_dead.key_id IS NOT NULL THEN
            v_row := v_row || '{"isEncrypted": true}' || CASE WHEN queen.has_key_v1(v_dead.key_id)
                THEN jsonb_build_object('envelope', v_dead.payload)
                ELSE jsonb_build_object('error', format('this broker does not have the encryption key %s', v_dead.key_id)) END;
        END IF;
        SELECT r.r_row, v_size + r.r_bytes INTO v_row, v_size FROM queen.page_row_v1(v_row) AS r;
        EXIT WHEN v_size > v_bytes AND v_rows IS NOT NULL;
        v_rows := v_rows || v_row;
    END LOOP;
    v_fits := COALESCE(cardinality(v_rows), 0);
    -- Add a placeholder row so that page_v1 reports a next page.
    IF cardinality(v_ids) > v_fits THEN
        v_rows := v_rows || 'null'::JSONB;
    END IF;
    RETURN queen.page_v1('messages', v_rows, v_tokens, v_fits) || jsonb_build_object(
        'pagination', jsonb_build_object('limit', v_limit, 'offset', v_offset),
        'total', COALESCE(v_fits, 0));
END
$$;

-- Lists a tenant's messages, newest first by created_at and then by offset. All filter keys are
-- optional: queue, partition, namespace, task (exact matches), status, from (default an hour ago,
-- inclusive), to (default now, including the rest of that minute), limit (200), offset (0), after
-- (a page token) and _tenant. An empty string does not filter. The broker adds the segment
-- contents. A message whose sidecar row has been purged is not listed.
CREATE OR REPLACE FUNCTION queen.list_messages_v1(p_filters JSONB DEFAULT '{}')
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_tenant    UUID := COALESCE(NULLIF(p_filters ->> '_tenant', ''), '00000000-0000-0000-0000-000000000001')::UUID;
    v_queue     TEXT := NULLIF(p_filters ->> 'queue', '');
    v_partition TEXT := NULLIF(p_filters ->> 'partition', '');
    v_namespace TEXT := NULLIF(p_filters ->> 'namespace', '');
    v_task      TEXT := NULLIF(p_filters ->> 'task', '');
    v_status    TEXT := NULLIF(p_filters ->> 'status', '');
    v_since     TIMESTAMPTZ := COALESCE(NULLIF(p_filters ->> 'from', '')::TIMESTAMPTZ, now() - INTERVAL '1 hour');
    v_until     TIMESTAMPTZ := date_trunc('minute', COALESCE(NULLIF(p_filters ->> 'to', '')::TIMESTAMPTZ, 'infinity')) + INTERVAL '1 minute';
    v_limit     BIGINT := greatest(COALESCE((p_filters ->> 'limit')::BIGINT, 200), 0);
    v_offset    BIGINT := greatest(COALESCE((p_filters ->> 'offset')::BIGINT, 0), 0);
    v_after     TEXT := NULLIF(p_filters ->> 'after', '');
    v_token_at  TIMESTAMPTZ := queen.page_mark_at_v1(v_after, '[0-9]{1,18}\.UUID');
    v_token     TEXT := queen.page_mark_rest_v1(v_after);
    v_token_off BIGINT := split_part(v_token, '.', 1);
    v_token_pid UUID := split_part(v_token, '.', 2);
    v_want      BIGINT := v_offset + v_limit + 1;
    v_queues    UUID[];
    v_pids      UUID[];
    v_rows      JSONB[];
    v_tokens    TEXT[];
BEGIN
    SELECT array_agg(q.id) INTO v_queues
    FROM queen.queues AS q
    WHERE q.tenant_id = v_tenant AND q.name ~ queen.listed_queues_v1()
      AND (v_queue IS NULL OR q.name = v_queue)
      AND (v_namespace IS NULL OR q.namespace = v_namespace)
      AND (v_task IS NULL OR q.task = v_task);

    WITH found AS (
        SELECT * FROM queen.log_browse_v1(v_queues, v_partition, v_status, v_since, v_until, v_token_at, v_token_off, v_token_pid, v_want)
        WHERE v_status IS DISTINCT FROM 'dead_letter'
        UNION ALL
        SELECT * FROM queen.log_browse_dead_v1(v_queues, v_partition, v_since, v_until, 65536)
        WHERE v_status = 'dead_letter'
          AND (v_after IS NULL OR (r_at, r_high, r_pid) < (v_token_at, v_token_off, v_token_pid))
    ), page AS MATERIALIZED (
        SELECT f.r_pid AS pid, f.r_base AS base, o.off, f.r_at AS at
        FROM found AS f
        CROSS JOIN LATERAL generate_series(f.r_low, f.r_high) AS o (off)
        WHERE v_status IS NULL OR v_status = 'dead_letter' OR NOT EXISTS (
            SELECT FROM queen.log_dlq AS d WHERE d.partition_id = f.r_pid AND d."offset" = o.off)
        ORDER BY f.r_at DESC, o.off DESC, f.r_pid DESC
        LIMIT v_limit + 1 OFFSET v_offset
    ), parts AS MATERIALIZED (
        SELECT p.id, q.name AS queue, p.name AS partition_name, q.namespace, q.task, q.priority, q.has_sqs, p.replay_end, g.*,
               queen.log_unordered_offsets_v1(p.id) AS offsets
        FROM (SELECT array_agg(DISTINCT x.pid) AS pids FROM page AS x) AS x
        CROSS JOIN LATERAL queen.log_consumption_v1(x.pids) AS g
        JOIN queen.log_partitions AS p ON p.id = g.r_pid
        JOIN queen.queues AS q ON q.id = p.queue_id
    ), entries AS (
        SELECT m.pid, m.base, m.off, m.at, l.*, encode(substring(t.hashes FROM (m.off - m.base)::INT * 16 + 1 FOR 16), 'hex') AS hash,
               s.r_status AS status, s.r_consumed AS consumed, s.r_groups, s.r_members
        FROM page AS m
        JOIN parts AS l ON l.id = m.pid
        JOIN queen.log_txns AS t ON t.partition_id = m.pid AND t.base_offset = m.base
        CROSS JOIN LATERAL queen.log_message_progress_v3(l.has_sqs, m.pid, l.replay_end, m.off, l.r_done, l.r_leased, l.r_committed, l.offsets) AS s
    )
    SELECT array_agg(queen.log_name_json_v1('partition', e.partition_name) || jsonb_build_object(
               'id', NULL, 'transactionId', NULL, 'txnHash', e.hash, 'partitionId', e.pid,
               'queuePath', e.queue || '/' || queen.log_user_name_v1(e.partition_name), 'queue', e.queue,
               'namespace', COALESCE(e.namespace, ''), 'task', COALESCE(e.task, ''), 'queuePriority', COALESCE(e.priority, 0),
               'status', e.status, 'queueStatus', e.status,
               'busStatus', jsonb_build_object('consumedBy', e.consumed, 'totalGroups', e.r_groups),
               'traceId', NULL, 'producerSub', NULL, 'payloadAvailable', FALSE,
               'segment', jsonb_build_object('seq', e.base, 'frameIdx', e.off - e.base),
               'createdAt', queen.iso_ms_v1(e.at), 'leaseExpiresAt', queen.iso_ms_v1(e.r_lease)
           ) || e.r_members
           ORDER BY e.at DESC, e.off DESC, e.pid DESC),
           array_agg(queen.page_mark_v1(e.at, e.off || '.' || e.pid) ORDER BY e.at DESC, e.off DESC, e.pid DESC),
           array_agg(DISTINCT e.pid)
    INTO v_rows, v_tokens, v_pids
    FROM entries AS e;
    RETURN queen.page_v1('messages', v_rows, v_tokens, v_limit) || jsonb_build_object(
        'mode', queen.log_mode_v1(v_pids), 'total', least(COALESCE(cardinality(v_rows), 0), v_limit))
        -- A search can stop at any row, so it asks for the page token of each.
        || CASE WHEN p_filters ? 'tokens' THEN jsonb_build_object('tokens', v_tokens) ELSE '{}' END;
END
$$;

-- Listing the messages of a partition by offset. It reads the segments and not the sidecar, so it
-- finds every retained message.

-- Returns up to p_limit messages from offset p_start downwards, as rows of list_messages_v1 without
-- txnHash. Returns NULL if the tenant has no such partition.
CREATE OR REPLACE FUNCTION queen.list_partition_messages_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT, p_start BIGINT, p_limit INT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v RECORD;
BEGIN
    SELECT p.id, p.name, queen.log_unordered_offsets_v1(p.id) AS offsets, p.last_offset, p.replay_end,
           g.r_done, g.r_leased, g.r_lease, g.r_committed, q.namespace, q.task, q.priority, q.has_sqs,
           (SELECT min(s.base_offset) FROM queen.log_segments AS s WHERE s.partition_id = p.id AND s.base_offset >= p.log_start) AS first_offset
    INTO v
    FROM queen.queues AS q
    CROSS JOIN LATERAL queen.log_one_log_named_v1(q.id, p_partition) AS p
    CROSS JOIN LATERAL queen.log_consumption_v1(ARRAY[p.id]) AS g
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    RETURN queen.log_name_json_v1('partition', v.name) || jsonb_build_object(
        'queue', p_queue, 'partitionId', v.id, 'firstOffset', v.first_offset, 'lastOffset', v.last_offset,
        'messages', (
            SELECT COALESCE(jsonb_agg(queen.log_name_json_v1('partition', v.name) || jsonb_build_object(
                'partitionId', v.id, 'queuePath', p_queue || '/' || queen.log_user_name_v1(v.name), 'queue', p_queue,
                'namespace', COALESCE(v.namespace, ''), 'task', COALESCE(v.task, ''), 'queuePriority', COALESCE(v.priority, 0),
                'status', t.r_status, 'queueStatus', t.r_status,
                'busStatus', jsonb_build_object('totalGroups', t.r_groups, 'consumedBy', t.r_consumed),
                'segment', jsonb_build_object('seq', m.base_offset, 'frameIdx', m.off - m.base_offset),
                'createdAt', queen.iso_ms_v1(m.created_at), 'leaseExpiresAt', queen.iso_ms_v1(v.r_lease)) || t.r_members
                ORDER BY m.off DESC), '[]')
            FROM (
                SELECT s.base_offset, s.created_at, generate_series(s.high, greatest(s.base_offset, s.high - (p_limit - s.above) + 1), -1) AS off
                FROM (
                    -- above is the number of listed messages in newer segments.
                    SELECT g.*, COALESCE(sum(g.high - g.base_offset + 1) OVER (
                        ORDER BY g.base_offset DESC ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0)::BIGINT AS above
                    FROM (
                        SELECT x.base_offset, least(x.end_offset, p_start) AS high, x.created_at
                        FROM queen.log_segments AS x
                        WHERE x.partition_id = v.id AND x.base_offset BETWEEN v.first_offset AND p_start
                        ORDER BY x.base_offset DESC
                        LIMIT p_limit
                    ) AS g
                ) AS s
                WHERE s.above < p_limit
            ) AS m
            CROSS JOIN LATERAL queen.log_message_progress_v3(v.has_sqs, v.id, v.replay_end, m.off, v.r_done, v.r_leased, v.r_committed, v.offsets) AS t));
END
$$;

-- Reports whether the partitions that a filter of list_messages_v1 selects retain messages that the
-- listing leaves out, because their sidecar rows have been purged.
CREATE OR REPLACE FUNCTION queen.has_unlisted_messages_v1(p_filters JSONB)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_queues UUID[] := ARRAY(
        SELECT q.id FROM queen.queues AS q
        WHERE q.tenant_id = (p_filters ->> '_tenant')::UUID AND q.name ~ queen.listed_queues_v1()
          AND (p_filters ->> 'queue' IS NULL OR q.name = p_filters ->> 'queue')
          AND (p_filters ->> 'namespace' IS NULL OR q.namespace = p_filters ->> 'namespace')
          AND (p_filters ->> 'task' IS NULL OR q.task = p_filters ->> 'task'));
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.log_partitions AS p
        WHERE p.queue_id = ANY (v_queues) AND p.txns_start > p.log_start AND (p_filters ->> 'partition' IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_filters ->> 'partition'))));
END
$$;
