-- Searching all stored messages and all partition names. No index serves these searches, because every
-- push would pay for it. They read partitions in the order of queue and name, a limited amount per call.
--
-- Locks: only those of a SELECT.

-- Returns the queues that the filters of list_messages_v1 select.
CREATE OR REPLACE FUNCTION queen.log_search_queues_v1(p_filters JSONB)
RETURNS TABLE (r_id UUID, r_name TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT q.id, q.name::TEXT FROM queen.queues AS q
    WHERE q.tenant_id = (p_filters ->> '_tenant')::UUID AND q.name ~ queen.listed_queues_v1()
      AND (p_filters ->> 'queue' IS NULL OR q.name = p_filters ->> 'queue')
      AND (p_filters ->> 'namespace' IS NULL OR q.namespace = p_filters ->> 'namespace')
      AND (p_filters ->> 'task' IS NULL OR q.task = p_filters ->> 'task')
$$;

-- Returns up to p_limit of the selected partitions in search order, starting at the given names.
CREATE OR REPLACE FUNCTION queen.log_search_partitions_v1(p_filters JSONB, p_queue TEXT, p_partition TEXT, p_limit INTEGER)
RETURNS TABLE (r_queue TEXT, r_name TEXT, r_pid UUID, r_first BIGINT, r_last BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_only  TEXT := p_filters ->> 'partition';
    v_left  INTEGER := p_limit;
    v_queue RECORD;
    v_from  TEXT;
    v_rows  INTEGER;
BEGIN
    FOR v_queue IN SELECT q.r_id, q.r_name FROM queen.log_search_queues_v1(p_filters) AS q WHERE q.r_name >= p_queue ORDER BY q.r_name LOOP
        v_from := CASE WHEN v_queue.r_name = p_queue THEN p_partition ELSE '' END;
        IF v_only IS NULL THEN
            RETURN QUERY
            SELECT v_queue.r_name, p.name, p.id, p.log_start, p.last_offset FROM queen.log_partitions AS p
            WHERE p.queue_id = v_queue.r_id AND p.name >= v_from
            ORDER BY p.name
            LIMIT v_left;
        ELSE
            RETURN QUERY
            SELECT v_queue.r_name, p.name, p.id, p.log_start, p.last_offset FROM queen.log_logs_named_v1(v_queue.r_id, v_only) AS p WHERE p.name >= v_from;
        END IF;
        GET DIAGNOSTICS v_rows = ROW_COUNT;
        v_left := v_left - v_rows;
        EXIT WHEN v_left <= 0;
    END LOOP;
END
$$;

-- Returns the next segments that a search must decode, from the offset p_offset of the given partition
-- downwards. r_offset is the highest offset to search in each. If p_hashes is not NULL, a segment is
-- left out when its sidecar row has none of them.
--
-- The call ends after p_rows partitions and segments, or p_bytes of blobs and hashes. Its last row has no blob,
-- and says where to continue; r_queue is NULL if nothing is left. Of the messages left out since the previous row,
-- r_checked counts those that the sidecar ruled out, and r_outside those outside the time range.
CREATE OR REPLACE FUNCTION queen.log_search_segments_v1(
    p_filters JSONB, p_hashes BYTEA[], p_queue TEXT, p_partition TEXT, p_offset BIGINT, p_rows INTEGER, p_bytes BIGINT)
RETURNS TABLE (r_queue TEXT, r_partition TEXT, r_offset BIGINT, r_pid UUID, r_base BIGINT, r_blob BYTEA, r_checked BIGINT, r_outside BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_since TIMESTAMPTZ := p_filters ->> 'from';
    v_until TIMESTAMPTZ := date_trunc('minute', (p_filters ->> 'to')::TIMESTAMPTZ) + INTERVAL '1 minute';
    v_rows  INTEGER := 0;
    v_bytes BIGINT := 0;
    v_first BIGINT;
    v_hash  BYTEA;
    v_maybe BOOLEAN;
    s       RECORD;
BEGIN
    r_checked := 0;
    r_outside := 0;
    FOR r_queue, r_partition, r_pid, v_first, r_offset IN SELECT * FROM queen.log_search_partitions_v1(p_filters, p_queue, p_partition, p_rows + 1) LOOP
        IF r_queue = p_queue AND r_partition = p_partition THEN
            r_offset := least(r_offset, p_offset);
        END IF;
        IF v_rows >= p_rows THEN
            RETURN NEXT;
            RETURN;
        END IF;
        FOR s IN
            SELECT g.base_offset, g.end_offset, g.created_at, g.blob,
                   (SELECT t.hashes FROM queen.log_txns AS t
                    WHERE p_hashes IS NOT NULL AND t.partition_id = g.partition_id AND t.base_offset = g.base_offset) AS hashes
            FROM queen.log_segments AS g
            WHERE g.partition_id = r_pid AND g.base_offset BETWEEN v_first AND r_offset
            ORDER BY g.base_offset DESC
        LOOP
            r_offset := least(r_offset, s.end_offset);
            IF v_rows >= p_rows OR v_bytes >= p_bytes THEN
                RETURN NEXT;
                RETURN;
            END IF;
            IF s.created_at < v_since THEN
                r_outside := r_outside + r_offset - v_first + 1;
                EXIT;
            END IF;
            v_rows := v_rows + 1;
            IF s.created_at >= v_until THEN
                r_outside := r_outside + r_offset - s.base_offset + 1;
                CONTINUE;
            END IF;
            IF s.hashes IS NOT NULL THEN
                v_bytes := v_bytes + octet_length(s.hashes);
                v_maybe := FALSE;
                FOREACH v_hash IN ARRAY p_hashes LOOP
                    v_maybe := v_maybe OR position(v_hash IN s.hashes) > 0;
                END LOOP;
                IF NOT v_maybe THEN
                    r_checked := r_checked + r_offset - s.base_offset + 1;
                    CONTINUE;
                END IF;
            END IF;
            v_bytes := v_bytes + octet_length(s.blob);
            r_base := s.base_offset;
            r_blob := s.blob;
            RETURN NEXT;
            r_blob := NULL;
            r_checked := 0;
            r_outside := 0;
        END LOOP;
        v_rows := v_rows + 1;
    END LOOP;
    r_queue := NULL;
    RETURN NEXT;
END
$$;

-- Estimates how many partitions and messages a search has to pass. Whole queues count as of the last
-- statistics refresh.
CREATE OR REPLACE FUNCTION queen.log_search_size_v1(p_filters JSONB)
RETURNS TABLE (r_partitions BIGINT, r_messages BIGINT)
LANGUAGE sql STABLE
SET jit = off
AS $$
    SELECT COALESCE(sum(n.partitions), 0)::BIGINT, COALESCE(sum(n.messages), 0)::BIGINT
    FROM queen.log_search_queues_v1(p_filters) AS q
    CROSS JOIN LATERAL (
        SELECT s.child_count, s.total_messages FROM queen.queue_figures_v1(q.r_id) AS s WHERE NOT p_filters ? 'partition'
        UNION ALL
        SELECT 1, p.last_offset - p.log_start + 1 FROM queen.log_partition_named_v1(q.r_id, p_filters ->> 'partition') AS p
    ) AS n (partitions, messages)
$$;

-- Lists the newest p_limit dead letters of the selected partitions that have one of some transaction ids.
CREATE OR REPLACE FUNCTION queen.log_search_dead_letters_v1(p_filters JSONB, p_txns TEXT[], p_limit INTEGER)
RETURNS JSONB
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    SELECT COALESCE(jsonb_agg(queen.log_name_json_v1('partition', l.name) || jsonb_build_object(
               'id', l.id, 'transactionId', l.transaction_id, 'queue', l.queue, 'partitionId', l.partition_id,
               'offset', NULLIF(l."offset", -1), 'consumerGroup', l.consumer_group, 'errorMessage', queen.short_error_v1(l.error),
               'failedAt', queen.iso_ms_v1(l.failed_at)) || queen.sealed_error_members_v1(l.sealed_error) ORDER BY l.failed_at DESC, l.id), '[]')
    FROM (
        SELECT x.*
        FROM unnest(p_txns) AS t (id)
        CROSS JOIN LATERAL (
            SELECT d.id, d.transaction_id, d.partition_id, d."offset", d.consumer_group, d.error, d.sealed_error, d.failed_at, p.name, q.r_name AS queue
            FROM queen.log_dlq AS d
            CROSS JOIN LATERAL (SELECT n.name, n.queue_id FROM queen.log_partitions AS n WHERE n.id = d.partition_id OFFSET 0) AS p
            CROSS JOIN LATERAL (SELECT n.r_name FROM queen.log_search_queues_v1(p_filters) AS n WHERE n.r_id = p.queue_id OFFSET 0) AS q
            WHERE hashtextextended(d.transaction_id, 0) = hashtextextended(t.id, 0) AND d.transaction_id = t.id
              AND (p_filters ->> 'partition' IS NULL OR queen.log_user_name_v1(p.name) = p_filters ->> 'partition')
            ORDER BY d.failed_at DESC
            LIMIT p_limit
        ) AS x
        ORDER BY x.failed_at DESC, x.id
        LIMIT p_limit
    ) AS l
$$;
