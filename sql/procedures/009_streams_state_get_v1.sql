-- Reading the state of a stream query in one partition.
--
-- Locks: only those of a SELECT.

-- Returns the state rows that pass all filters. A NULL filter passes every row, and p_keys has no
-- repetitions. The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.streams_state_rows_v1(p_query UUID, p_pid UUID, p_keys TEXT[], p_prefix TEXT, p_ripe NUMERIC)
RETURNS TABLE (key TEXT, value JSONB, updated_at TIMESTAMPTZ, version BIGINT, bytes INTEGER)
LANGUAGE sql STABLE
AS $$
    SELECT s.*
    FROM (
        SELECT x.key, x.value, x.updated_at, x.version, x.bytes
        FROM queen_streams.state AS x WHERE p_keys IS NULL AND x.query_id = p_query AND x.partition_id = p_pid
        UNION ALL
        SELECT f.key, f.value, f.updated_at, f.version, f.bytes
        FROM unnest(p_keys) AS k (key) CROSS JOIN LATERAL queen.streams_state_row_v1(p_query, p_pid, k.key) AS f
    ) AS s
    WHERE (p_prefix IS NULL OR starts_with(s.key, p_prefix))
      AND CASE WHEN p_ripe IS NULL THEN TRUE
               WHEN jsonb_typeof(s.value -> 'windowEnd') = 'number' THEN (s.value -> 'windowEnd')::NUMERIC <= p_ripe END
$$;

-- Serves one read. The rows are in byte order of their keys. An unknown query has none.
--
-- Their size is added up first, without reading the values. If it exceeds "max_bytes", which a caller
-- sets to the memory that it has reserved, the result has the code "state_too_large" and "bytes". With
-- "require_partition", a partition that is not the tenant's gives the code "partition_not_found".
CREATE OR REPLACE FUNCTION queen.streams_state_get_one_v1(p_request JSONB, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_failed CONSTANT JSONB := '{"success": false, "rows": []}';
    v_query  UUID := NULLIF(p_request ->> 'query_id', '');
    v_pid    UUID := NULLIF(p_request ->> 'partition_id', '');
    v_prefix TEXT := NULLIF(p_request ->> 'key_prefix', '');
    v_ripe   NUMERIC;
    v_keys   TEXT[];
    v_bytes  BIGINT;
BEGIN
    IF v_query IS NULL OR v_pid IS NULL THEN
        RETURN v_failed || jsonb_build_object('code', 'bad_request',
            'error', CASE WHEN v_query IS NULL THEN 'query_id' ELSE 'partition_id' END || ' is required');
    END IF;
    IF p_request -> 'require_partition' = 'true' THEN
        IF queen.log_owned_partitions_v1(p_tenant, ARRAY[v_pid]) = '{}' THEN
            RETURN v_failed || '{"code": "partition_not_found", "error": "partition not found"}';
        END IF;
    END IF;
    IF NOT EXISTS (SELECT FROM queen_streams.queries AS q WHERE q.id = v_query AND q.tenant_id = p_tenant AND NOT q.clearing)
       OR queen.log_partition_deleted_v1(v_pid) THEN
        RETURN '{"success": true, "rows": []}';
    END IF;
    IF jsonb_typeof(p_request -> 'keys') = 'array' THEN
        SELECT array_agg(DISTINCT k.key COLLATE "C") INTO v_keys FROM jsonb_array_elements_text(p_request -> 'keys') AS k (key);
    END IF;
    IF jsonb_typeof(p_request -> 'ripe_at_or_before') = 'number' THEN
        v_ripe := p_request -> 'ripe_at_or_before';
    END IF;

    SELECT sum(greatest(l.bytes, queen.streams_min_row_bytes_v1())) INTO v_bytes
    FROM (
        SELECT queen.streams_row_bytes_v1(s.bytes, s.key, s.value) AS bytes
        FROM queen.streams_state_rows_v1(v_query, v_pid, v_keys, v_prefix, v_ripe) AS s
        LIMIT queen.streams_max_bytes_v1() / queen.streams_min_row_bytes_v1() + 1) AS l;
    IF v_bytes > least((p_request ->> 'max_bytes')::BIGINT, queen.streams_max_bytes_v1()) THEN
        RETURN v_failed || jsonb_build_object('code', 'state_too_large', 'error', 'state_too_large', 'bytes', v_bytes);
    END IF;
    RETURN (
        SELECT jsonb_build_object('success', TRUE, 'rows', COALESCE(jsonb_agg(
            jsonb_build_object('key', s.key, 'value', s.value, 'updated_at', s.updated_at, 'version', s.version)
            ORDER BY s.key COLLATE "C"), '[]'))
        FROM queen.streams_state_rows_v1(v_query, v_pid, v_keys, v_prefix, v_ripe) AS s);
END
$$;

-- Serves the reads in p_requests, and returns an array of {idx, result}.
CREATE OR REPLACE FUNCTION queen.streams_state_get_v1(
    p_requests JSONB,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
            'idx', COALESCE(r.e -> 'idx', r.e -> 'index', '0'), 'result', queen.streams_state_get_one_v1(r.e, p_tenant)) ORDER BY r.ord), '[]')
        FROM jsonb_array_elements(NULLIF(p_requests, 'null')) WITH ORDINALITY AS r (e, ord));
END
$$;
