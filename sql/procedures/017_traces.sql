-- Recording, reading and expiring message traces. The paging helpers are in 016_messages/pages.sql.
--
-- Traces outlive a partition that cleanup has removed. Their tenant can still read them
-- by partition and transaction id. The listings by name show only traces whose partition exists.
--
-- Locks: only those of a SELECT. record_trace_v1 inserts new rows and locks no existing ones.
-- traces_expire_v1 locks the rows that it deletes.

-- Records a consumer's trace event for a message, which need not exist. The keys are transactionId,
-- partitionId, consumerGroup (default __QUEUE_MODE__), eventType (info), data ({}), workerId,
-- traceNames (strings; duplicates are ignored), _tenant and _tenancy. With keyId, data is an envelope. The data of a trace
-- can quote its message, so it must be encrypted like an error.
--
-- A partition of another tenant is rejected. If _tenancy is true and several tenants may exist, so is
-- a missing partition, because a different result would reveal which ids are in use.
CREATE OR REPLACE FUNCTION queen.record_trace_v1(p_data JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_partition UUID := queen.log_pid_v1((p_data ->> 'partitionId')::UUID);
    v_tenant    UUID := (p_data ->> '_tenant')::UUID;
    v_owner     UUID;
    v_queue     UUID;
    v_name      TEXT;
    v_id        UUID;
BEGIN
    SELECT q.tenant_id, q.id, queen.log_user_name_v1(p.name) INTO v_owner, v_queue, v_name
    FROM queen.log_partitions AS p
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE p.id = v_partition;
    PERFORM queen.require_active_tenant_v1(COALESCE(v_tenant, v_owner, '00000000-0000-0000-0000-000000000001'));
    IF v_owner <> v_tenant OR v_owner IS NULL AND p_data -> '_tenancy' = 'true'
        AND (v_tenant <> '00000000-0000-0000-0000-000000000001' OR queen.has_other_tenants_v1())
    THEN
        RETURN jsonb_build_object('success', FALSE, 'error', 'Message not found');
    END IF;
    IF p_data ->> 'keyId' IS NULL AND p_data -> 'data' NOT IN ('{}', 'null') AND queen.log_partition_encrypts_v1(v_partition) THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    INSERT INTO queen.message_traces (partition_id, transaction_id, consumer_group, event_type, data, worker_id, tenant_id, queue_id, partition_name, key_id)
    VALUES (v_partition, p_data ->> 'transactionId', COALESCE(p_data ->> 'consumerGroup', '__QUEUE_MODE__'),
        COALESCE(p_data ->> 'eventType', 'info'), COALESCE(p_data -> 'data', '{}'), p_data ->> 'workerId', COALESCE(v_owner, v_tenant), v_queue,
        v_name, p_data ->> 'keyId')
    RETURNING id INTO v_id;
    INSERT INTO queen.message_trace_names (trace_id, trace_name)
    SELECT v_id, n.name
    FROM jsonb_array_elements_text(CASE jsonb_typeof(p_data -> 'traceNames') WHEN 'array' THEN p_data -> 'traceNames' ELSE '[]' END) AS n (name)
    ON CONFLICT DO NOTHING;
    RETURN jsonb_build_object('success', TRUE, 'traceId', v_id);
END
$$;

-- Formats a trace for a response.
CREATE OR REPLACE FUNCTION queen.trace_view_v1(t queen.message_traces)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object(
        'id', t.id, 'event_type', queen.text_start_v1(t.event_type, 1024), 'data', CASE WHEN t.key_id IS NULL THEN t.data END, 'consumer_group', t.consumer_group,
        'worker_id', t.worker_id, 'created_at', queen.iso_ms_v1(t.created_at),
        'trace_names', COALESCE((
            SELECT jsonb_agg(n.trace_name ORDER BY n.trace_name COLLATE "C")
            FROM queen.message_trace_names AS n WHERE n.trace_id = t.id), '[]'))
        || CASE WHEN t.key_id IS NULL THEN '{}'
                WHEN queen.has_key_v1(t.key_id) THEN jsonb_build_object('envelope', t.data)
                ELSE jsonb_build_object('error', format('this broker does not have the encryption key %s', t.key_id)) END
$$;

-- Builds a page from the ids of up to p_limit + 1 traces. The page ends early when it exceeds
-- page_bytes_v1. Trace data is stored compressed, so rows are decompressed and measured one at a
-- time. p_places has extra members for each trace.
CREATE OR REPLACE FUNCTION queen.trace_page_v1(p_ids UUID[], p_marks TEXT[], p_limit BIGINT, p_places JSONB[] DEFAULT NULL)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_trace queen.message_traces;
    v_row   JSONB;
    v_rows  JSONB[];
    v_n     INT := 0;
    v_size  BIGINT := 0;
BEGIN
    FOR v_trace IN
        SELECT t.*
        FROM unnest(p_ids[:p_limit::INT]) WITH ORDINALITY AS u (id, ord)
        JOIN queen.message_traces AS t ON t.id = u.id
        ORDER BY u.ord
    LOOP
        v_row := queen.trace_view_v1(v_trace) || COALESCE(p_places[v_n + 1], '{}');
        SELECT r.r_row, v_size + r.r_bytes INTO v_row, v_size FROM queen.page_row_v1(v_row) AS r;
        EXIT WHEN v_size > queen.page_bytes_v1() AND v_n > 0;
        v_n := v_n + 1;
        v_rows := v_rows || v_row;
    END LOOP;
    IF cardinality(p_ids) > v_n THEN
        v_rows := v_rows || 'null'::JSONB; -- makes page_v1 report a next page
    END IF;
    RETURN queen.page_v1('traces', v_rows, p_marks, v_n);
END
$$;

-- Lists the traces of one message, oldest first. Another tenant's partition appears to have none.
CREATE OR REPLACE FUNCTION queen.get_message_traces_v1(
    p_partition_id   UUID,
    p_transaction_id TEXT,
    p_limit          INT DEFAULT 1000,
    p_after          TEXT DEFAULT NULL,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_at     TIMESTAMPTZ := COALESCE(queen.page_mark_at_v1(p_after, 'UUID'), '-infinity');
    v_id     UUID := COALESCE(queen.page_mark_rest_v1(p_after), '00000000-0000-0000-0000-000000000000');
    v_ids    UUID[];
    v_tokens TEXT[];
BEGIN
    SELECT array_agg(x.id ORDER BY x.created_at, x.id),
           array_agg(queen.page_mark_v1(x.created_at, x.id::TEXT) ORDER BY x.created_at, x.id)
    INTO v_ids, v_tokens
    FROM (
        SELECT t.created_at, t.id FROM queen.message_traces AS t
        WHERE t.partition_id = p_partition_id AND t.transaction_id = p_transaction_id
          AND (t.created_at, t.id) > (v_at, v_id)
          AND p_tenant = COALESCE((
              SELECT q.tenant_id FROM queen.log_partitions AS p
              JOIN queen.queues AS q ON q.id = p.queue_id
              WHERE p.id = p_partition_id
          ), (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = t.queue_id), t.tenant_id, '00000000-0000-0000-0000-000000000001')
        ORDER BY t.created_at, t.id
        LIMIT p_limit + 1
    ) AS x;
    RETURN queen.trace_page_v1(v_ids, v_tokens, p_limit);
END
$$;

-- Lists the traces that have a given name, oldest first. total counts all pages.
CREATE OR REPLACE FUNCTION queen.get_traces_by_name_v1(
    p_trace_name TEXT,
    p_limit      INT DEFAULT 100,
    p_offset     INT DEFAULT 0,
    p_after      TEXT DEFAULT NULL,
    p_tenant     UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_at     TIMESTAMPTZ := COALESCE(queen.page_mark_at_v1(p_after, 'UUID'), '-infinity');
    v_id     UUID := COALESCE(queen.page_mark_rest_v1(p_after), '00000000-0000-0000-0000-000000000000');
    v_total  BIGINT;
    v_ids    UUID[];
    v_places JSONB[];
    v_tokens TEXT[];
BEGIN
    SELECT count(*) INTO v_total
    FROM queen.message_trace_names AS n
    JOIN queen.message_traces AS t ON t.id = n.trace_id
    JOIN queen.log_partitions AS p ON p.id = t.partition_id
    JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE n.trace_name = p_trace_name AND q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1();

    SELECT array_agg(x.id ORDER BY x.created_at, x.id),
           array_agg(jsonb_build_object(
               'transaction_id', x.transaction_id, 'partition_id', x.partition_id, 'queue_name', x.queue,
               'partition_name', x.partition_name, 'message_payload', NULL) ORDER BY x.created_at, x.id),
           array_agg(queen.page_mark_v1(x.created_at, x.id::TEXT) ORDER BY x.created_at, x.id)
    INTO v_ids, v_places, v_tokens
    FROM (
        SELECT t.created_at, t.id, t.transaction_id, t.partition_id, q.name AS queue, queen.log_user_name_v1(p.name) AS partition_name
        FROM queen.message_trace_names AS n
        JOIN queen.message_traces AS t ON t.id = n.trace_id
        JOIN queen.log_partitions AS p ON p.id = t.partition_id
        JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE n.trace_name = p_trace_name AND q.tenant_id = p_tenant AND q.name ~ queen.listed_queues_v1() AND (t.created_at, t.id) > (v_at, v_id)
        ORDER BY t.created_at, t.id
        LIMIT p_limit + 1 OFFSET p_offset
    ) AS x;
    RETURN queen.trace_page_v1(v_ids, v_tokens, p_limit, v_places) || jsonb_build_object(
        'total', v_total, 'pagination', jsonb_build_object('limit', p_limit, 'offset', p_offset));
END
$$;

-- Lists trace names, most recently seen first. total counts all pages.
CREATE OR REPLACE FUNCTION queen.get_available_trace_names_v1(
    p_limit  INT DEFAULT 50,
    p_offset INT DEFAULT 0,
    p_after  TEXT DEFAULT NULL,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    v_at     TIMESTAMPTZ := COALESCE(queen.page_mark_at_v1(p_after, '.+'), 'infinity');
    v_name   TEXT := COALESCE(queen.page_mark_rest_v1(p_after), '');
    v_total  BIGINT;
    v_rows   JSONB[];
    v_tokens TEXT[];
    v_queues UUID[] := queen.queue_ids_v1(p_tenant);
BEGIN
    WITH names AS MATERIALIZED (
        SELECT n.trace_name COLLATE "C" AS name, count(*) AS traces, count(DISTINCT t.transaction_id) AS messages,
               max(t.created_at) AS seen
        FROM queen.message_trace_names AS n
        JOIN queen.message_traces AS t ON t.id = n.trace_id
        JOIN queen.log_partitions AS p ON p.id = t.partition_id
        JOIN queen.queues AS q ON q.id = p.queue_id
        WHERE p.queue_id = ANY (v_queues) AND q.name ~ queen.listed_queues_v1()
        GROUP BY n.trace_name
    ), page AS (
        SELECT * FROM names AS n
        WHERE n.seen < v_at OR n.seen = v_at AND n.name > v_name
        ORDER BY n.seen DESC, n.name
        LIMIT p_limit + 1 OFFSET p_offset
    )
    SELECT (SELECT count(*) FROM names),
           array_agg(jsonb_build_object('trace_name', x.name, 'trace_count', x.traces, 'message_count', x.messages,
               'last_seen', queen.iso_ms_v1(x.seen)) ORDER BY x.seen DESC, x.name),
           array_agg(queen.page_mark_v1(x.seen, x.name) ORDER BY x.seen DESC, x.name)
    INTO v_total, v_rows, v_tokens
    FROM page AS x;
    RETURN queen.page_v1('trace_names', v_rows, v_tokens, p_limit) || jsonb_build_object(
        'total', v_total, 'pagination', jsonb_build_object('limit', p_limit, 'offset', p_offset));
END
$$;

-- Deletes the oldest traces from before p_cutoff, with their names, and returns their number. It stops
-- after p_rows traces, or with the one that reaches 32 MiB.
CREATE OR REPLACE FUNCTION queen.traces_expire_v1(p_cutoff TIMESTAMPTZ, p_rows INT)
RETURNS BIGINT
LANGUAGE sql VOLATILE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
    WITH deleted AS (
        DELETE FROM queen.message_traces AS t
        WHERE t.ctid = ANY (ARRAY(
            SELECT w.place
            FROM (
                SELECT o.place, sum(o.size) OVER (ROWS UNBOUNDED PRECEDING) - o.size AS before
                FROM (
                    SELECT x.ctid AS place, pg_column_size(x.data) AS size FROM queen.message_traces AS x
                    WHERE x.created_at < p_cutoff ORDER BY x.created_at LIMIT p_rows) AS o) AS w
            WHERE w.before < 33554432))
        RETURNING 1)
    SELECT count(*) FROM deleted
$$;

-- Returns how many traces traces_expire_v1 would delete without its limits.
CREATE OR REPLACE FUNCTION queen.traces_expire_forecast_v1(p_cutoff TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT count(*) FROM queen.message_traces AS t WHERE t.created_at < p_cutoff
$$;
