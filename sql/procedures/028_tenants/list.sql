-- The operator's list of tenants. Its cost depends on the size of a page, not on the number or the size of the tenants.
--
-- Locks: only those of a SELECT.

-- Estimates the bytes of a tenant's messages from at most p_limit queues, partitions and segments. If those are not
-- all, their average message stands for each of the p_pending messages.
CREATE OR REPLACE FUNCTION queen.tenant_estimate_bytes_v1(p_tenant UUID, p_pending BIGINT, p_limit INT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        WITH partitions AS (
            SELECT p.id
            FROM (SELECT x.id FROM queen.queues AS x WHERE x.tenant_id = p_tenant LIMIT p_limit) AS q
            CROSS JOIN LATERAL (SELECT x.id FROM queen.log_partitions AS x WHERE x.queue_id = q.id LIMIT p_limit) AS p
            LIMIT p_limit
        ), segments AS (
            SELECT s.bytes, s.messages
            FROM partitions AS p
            CROSS JOIN LATERAL (
                SELECT octet_length(x.blob) AS bytes, x.end_offset - x.base_offset + 1 AS messages
                FROM queen.log_segments AS x WHERE x.partition_id = p.id LIMIT p_limit) AS s
            LIMIT p_limit
        )
        SELECT COALESCE(sum(s.bytes) * greatest(1, p_pending / sum(s.messages)), 0) FROM segments AS s);
END
$$;

-- Describes a tenant. Queues, keys and timers are counted up to c_counted, and all else comes from stored statistics.
CREATE OR REPLACE FUNCTION queen.tenant_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    c_counted CONSTANT INT := 1000;
BEGIN
    RETURN (
        SELECT jsonb_build_object(
            'id', p_tenant, 'state', COALESCE(s.state, 'active'), 'cause', s.cause, 'suspendedAt', queen.iso_ms_v1(s.suspended_at),
            'queues', CASE WHEN q.n < c_counted THEN q.n ELSE greatest(q.n, f.queues) END,
            'keys', CASE WHEN k.n < c_counted THEN k.live ELSE greatest(k.live, u.kv_rows) END,
            'timers', CASE WHEN t.n < c_counted THEN t.n ELSE greatest(t.n, u.timer_rows) END,
            'partitions', COALESCE(f.partitions, 0), 'pendingMessages', COALESCE(f.pending_messages, 0), 'deadLetters', COALESCE(f.dead_letters, 0),
            -- Bytes are measured rarely, and a tenant that was filled since must not look empty.
            'bytes', COALESCE(NULLIF(f.retained_bytes, 0), queen.tenant_estimate_bytes_v1(p_tenant, f.pending_messages, c_counted))
                + COALESCE(u.kv_bytes + u.timer_bytes, 0),
            'pushedPerSecond', COALESCE(trim_scale(f.pushed_per_second), 0), 'poppedPerSecond', COALESCE(trim_scale(f.popped_per_second), 0),
            'applicationRoles', ARRAY(
                SELECT DISTINCT COALESCE(a.role_name, pg_get_userbyid(a.role)::TEXT) COLLATE "C"
                FROM queen.application_roles AS a WHERE a.tenant_id = p_tenant ORDER BY 1))
        FROM (SELECT count(*) AS n FROM (SELECT FROM queen.queues AS x WHERE x.tenant_id = p_tenant LIMIT c_counted) AS r) AS q
        CROSS JOIN (SELECT count(*) AS n FROM (SELECT FROM queen.log_timers_stored_v1() AS x WHERE x.tenant_id = p_tenant LIMIT c_counted) AS r) AS t
        CROSS JOIN (
            SELECT count(*) AS n, count(*) FILTER (WHERE queen.kv_live_v1(r.expires_at, now())) AS live
            FROM (SELECT x.expires_at FROM queen.kv AS x WHERE x.tenant_id = p_tenant LIMIT c_counted) AS r) AS k
        LEFT JOIN queen.suspended_tenants AS s ON s.tenant_id = p_tenant
        LEFT JOIN queen.tenant_stats AS f ON f.tenant_id = p_tenant
        LEFT JOIN queen.kv_usage AS u ON u.tenant_id = p_tenant);
END
$$;

-- Finds at least p_limit active tenants after p_after, if there are so many. It stops early after c_examined
-- tenants, and r_stopped is then the last of them.
CREATE OR REPLACE FUNCTION queen.tenants_active_v1(p_after UUID, p_limit INT, OUT r_ids UUID[], OUT r_stopped UUID)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c_examined CONSTANT INT := 10000;
    v_size     INT := greatest(p_limit, 250);
    v_ids      UUID[];
BEGIN
    FOR v_first IN 1..c_examined BY v_size LOOP
        v_ids := ARRAY(SELECT queen.tenant_ids_v1(COALESCE(v_ids[v_size], p_after), v_size));
        r_ids := r_ids || ARRAY(
            SELECT u.id FROM unnest(v_ids) AS u (id)
            WHERE (SELECT s.state FROM queen.suspended_tenants AS s WHERE s.tenant_id = u.id) IS NULL ORDER BY u.id);
        IF cardinality(r_ids) >= p_limit OR cardinality(v_ids) < v_size THEN
            RETURN;
        END IF;
    END LOOP;
    r_stopped := v_ids[v_size];
END
$$;

-- Returns a page of the tenants after p_after, of one state or, with '', of all.
CREATE OR REPLACE FUNCTION queen.tenants_page_v1(p_after UUID, p_limit INT, p_state TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET jit = off
AS $$
DECLARE
    v_ids     UUID[];
    v_stopped UUID;
BEGIN
    IF p_state = '' THEN
        v_ids := ARRAY(SELECT queen.tenant_ids_v1(p_after, p_limit + 1));
    ELSIF p_state = 'active' THEN
        SELECT a.r_ids, a.r_stopped INTO v_ids, v_stopped FROM queen.tenants_active_v1(p_after, p_limit + 1) AS a;
    ELSE
        v_ids := ARRAY(
            SELECT s.tenant_id FROM queen.suspended_tenants AS s
            WHERE s.state = p_state AND s.tenant_id > p_after AND s.tenant_id <> queen.deleted_tenant_v1() ORDER BY s.tenant_id LIMIT p_limit + 1);
    END IF;
    RETURN jsonb_build_object(
        'tenants', ARRAY(SELECT queen.tenant_v1(u.id) FROM unnest(v_ids[:p_limit]) AS u (id) ORDER BY u.id),
        'next', CASE WHEN cardinality(v_ids) > p_limit THEN v_ids[p_limit] ELSE v_stopped END);
END
$$;
