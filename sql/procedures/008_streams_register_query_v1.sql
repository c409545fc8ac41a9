-- The registry of stream queries: registering, resetting, listing and deleting.
--
-- Locks, in this order:
--   1. For a new query of a tenant other than the default one, the tenant's advisory lock. A lock on
--      its quota row would need the privilege to change that row.
--   2. The query's row FOR NO KEY UPDATE, which does not block cycles.
--   3. For a reset or a deletion, the query's advisory lock, which waits for running cycles (007).
--   4. State rows.

-- Deletes up to 50,000 state rows of a query, and reports whether none is left. Until then the query
-- is marked as clearing, so that no runner works with a part of its state. The caller has locked the
-- query's row.
CREATE OR REPLACE FUNCTION queen.streams_clear_state_v1(p_query UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_limit CONSTANT INT := 50000;
    v_rows  INT;
BEGIN
    PERFORM pg_advisory_xact_lock(queen.streams_query_key_v1(p_query));
    DELETE FROM queen_streams.state AS s
    WHERE s.ctid = ANY (ARRAY(SELECT x.ctid FROM queen_streams.state AS x WHERE x.query_id = p_query LIMIT v_limit));
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    UPDATE queen_streams.queries AS q SET clearing = v_rows = v_limit WHERE q.id = p_query;
    RETURN v_rows < v_limit;
END
$$;

-- Returns the reason why a tenant may not register a new query of this name, or NULL if it may.
CREATE OR REPLACE FUNCTION queen.streams_denial_v1(p_tenant UUID, p_name TEXT)
RETURNS TEXT
LANGUAGE plpgsql
AS $$
DECLARE
    v_max BIGINT;
BEGIN
    IF p_tenant = '00000000-0000-0000-0000-000000000001' THEN
        RETURN NULL;
    END IF;
    PERFORM pg_advisory_xact_lock(hashtextextended(p_tenant::TEXT, 8));
    SELECT g.max_queries INTO v_max FROM queen_streams.quota AS g WHERE g.tenant_id = p_tenant AND g.enabled;
    IF NOT FOUND THEN
        RETURN 'the tenant has no grant for streams: it needs an enabled row in queen_streams.quota';
    END IF;
    -- The name itself does not count, because a concurrent call may have just registered it.
    IF v_max <= (SELECT count(*) FROM queen_streams.queries AS q WHERE q.tenant_id = p_tenant AND q.name <> p_name) THEN
        RETURN format('the tenant has reached its cap of %s stream queries (max_queries)', v_max);
    END IF;
    RETURN NULL;
END
$$;

-- Registers one query. If the result has "pending", a reset has more state to delete, and the caller
-- repeats the call. Any registration completes a reset or a deletion of state that was interrupted.
CREATE OR REPLACE FUNCTION queen.streams_register_one_v1(p_request JSONB, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    q        queen_streams.queries%ROWTYPE;
    v_name   TEXT := NULLIF(p_request ->> 'name', '');
    v_source TEXT := NULLIF(p_request ->> 'source_queue', '');
    v_sink   TEXT := NULLIF(p_request ->> 'sink_queue', '');
    v_hash   TEXT := NULLIF(p_request ->> 'config_hash', '');
    v_fresh  BOOLEAN := FALSE;
    v_reset  BOOLEAN;
    v_denial TEXT;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_name IS NULL OR v_source IS NULL OR v_hash IS NULL THEN
        RETURN jsonb_build_object('success', FALSE, 'error',
            CASE WHEN v_name IS NULL THEN 'name' WHEN v_source IS NULL THEN 'source_queue' ELSE 'config_hash' END || ' is required');
    END IF;
    LOOP
        SELECT * INTO q FROM queen_streams.queries AS x WHERE x.tenant_id = p_tenant AND x.name = v_name FOR NO KEY UPDATE;
        EXIT WHEN FOUND;
        v_denial := queen.streams_denial_v1(p_tenant, v_name);
        IF v_denial IS NOT NULL THEN
            RETURN jsonb_build_object('success', FALSE, 'denied', TRUE, 'error', v_denial);
        END IF;
        INSERT INTO queen_streams.queries (tenant_id, name, source_queue, sink_queue, config_hash)
        VALUES (p_tenant, v_name, v_source, v_sink, v_hash)
        ON CONFLICT (tenant_id, name) DO NOTHING
        RETURNING * INTO q;
        v_fresh := FOUND;
        EXIT WHEN v_fresh;
    END LOOP;

    IF q.source_queue !~ queen.listed_queues_v1() THEN
        RETURN jsonb_build_object('success', FALSE, 'denied', TRUE, 'error',
            format('the query "%s" reads a queue that is not among those of the caller; use another name', v_name));
    END IF;
    IF q.config_hash <> v_hash AND (p_request ->> 'reset')::BOOLEAN IS NOT TRUE THEN
        RETURN jsonb_build_object('success', FALSE, 'query_id', q.id, 'name', v_name, 'error', format(
            'config_hash mismatch: query "%s" is registered with %s; send reset: true to delete its state, or use another name',
            v_name, q.config_hash));
    END IF;
    IF NOT v_fresh THEN
        UPDATE queen_streams.queries AS x
        SET source_queue = v_source, sink_queue = v_sink, config_hash = v_hash, updated_at = now()
        WHERE x.id = q.id;
    END IF;
    v_reset := q.config_hash <> v_hash OR q.clearing;
    IF v_reset THEN
        IF NOT queen.streams_clear_state_v1(q.id) THEN
            RETURN jsonb_build_object('success', FALSE, 'pending', TRUE, 'error', 'the reset has more state to delete; repeat the call');
        END IF;
    END IF;
    RETURN jsonb_build_object('success', TRUE, 'query_id', q.id, 'name', v_name, 'config_hash', v_hash, 'fresh', v_fresh, 'reset', v_reset);
END
$$;

-- Registers the queries in p_requests, and returns an array of {idx, result}.
CREATE OR REPLACE FUNCTION queen.streams_register_query_v1(
    p_requests JSONB,
    p_tenant   UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT COALESCE(jsonb_agg(jsonb_build_object(
        'idx', COALESCE(r.e -> 'idx', r.e -> 'index', '0'), 'result', queen.streams_register_one_v1(r.e, p_tenant)) ORDER BY r.ord), '[]')
    FROM jsonb_array_elements(NULLIF(p_requests, 'null')) WITH ORDINALITY AS r (e, ord)
$$;

-- Deletes a query with its state. While "pending" is true, state is left and the caller repeats the
-- call. The cursors of the query's consumer group are kept.
CREATE OR REPLACE FUNCTION queen.streams_delete_query_v1(
    p_name   TEXT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_query UUID;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    SELECT q.id INTO v_query FROM queen_streams.queries AS q
    WHERE q.tenant_id = p_tenant AND q.name = p_name AND q.source_queue ~ queen.listed_queues_v1() FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN '{"deleted": false, "pending": false}';
    END IF;
    IF NOT queen.streams_clear_state_v1(v_query) THEN
        RETURN '{"deleted": false, "pending": true}';
    END IF;
    DELETE FROM queen_streams.queries AS q WHERE q.id = v_query;
    RETURN '{"deleted": true, "pending": false}';
END
$$;

-- Returns a page of a tenant's queries in byte order of their names, with the size of their state.
-- "next" is the p_after of the following page, or null.
CREATE OR REPLACE FUNCTION queen.streams_list_queries_v1(
    p_after  TEXT,
    p_limit  INT,
    p_tenant UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE sql STABLE
SET jit = off
AS $$
    WITH listed AS (
        SELECT q.* FROM queen_streams.queries AS q
        WHERE q.tenant_id = p_tenant AND q.source_queue ~ queen.listed_queues_v1() AND q.name COLLATE "C" > COALESCE(p_after, '')
        ORDER BY q.name COLLATE "C"
        LIMIT p_limit + 1
    )
    SELECT jsonb_build_object(
        'queries', COALESCE(jsonb_agg(jsonb_build_object(
            'query_id', q.id, 'name', q.name, 'source_queue', q.source_queue, 'sink_queue', q.sink_queue, 'config_hash', q.config_hash,
            'created_at', queen.iso_us_v1(q.created_at), 'updated_at', queen.iso_us_v1(q.updated_at), 'clearing', q.clearing,
            'state_rows', s.n, 'state_bytes', s.bytes) ORDER BY q.name COLLATE "C"), '[]'),
        'next', CASE WHEN (SELECT count(*) FROM listed) > p_limit THEN max(q.name COLLATE "C") END)
    FROM (SELECT * FROM listed AS l ORDER BY l.name COLLATE "C" LIMIT p_limit) AS q
    CROSS JOIN LATERAL (
        SELECT count(*) AS n, COALESCE(sum(queen.streams_row_bytes_v1(x.bytes, x.key, x.value)), 0) AS bytes
        FROM queen_streams.state AS x WHERE x.query_id = q.id
          AND NOT ((SELECT queen.has_deleted_queues_v1()) AND queen.log_partition_deleted_v1(x.partition_id))) AS s
$$;
