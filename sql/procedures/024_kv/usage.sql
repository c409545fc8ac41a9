-- The sweeper's steps for the key/value table: deleting expired keys and measuring usage.
-- Everything else works without them, because expired rows are already hidden from readers and
-- usage only feeds the quotas.
--
-- Locks: the expiry step locks rows of queen.kv with SKIP LOCKED in any order, and never waits. The
-- usage step locks rows of queen.kv_usage by ascending tenant and nothing after them. Both commit
-- asynchronously, because work lost in a crash is simply repeated.

-- Deletes up to p_max_rows expired rows from the given shards, oldest first within each. A row that
-- is rewritten concurrently is kept, because the lock returns its newest version and the expiry is
-- checked again.
--
-- The remaining expired rows are counted on every call, because readers cannot see such a backlog.
-- The count stops at eight times p_max_rows, as it may have to step over rows that were just
-- deleted.
CREATE OR REPLACE FUNCTION queen.kv_expire_step_v1(p_shards SMALLINT[], p_now TIMESTAMPTZ DEFAULT NULL, p_max_rows INT DEFAULT 1000)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
    v_now     TIMESTAMPTZ := COALESCE(p_now, now());
    v_max     INT := CASE WHEN p_max_rows > 0 THEN p_max_rows ELSE 1000 END;
    v_cap     BIGINT := 8 * v_max::BIGINT;
    v_picked  BIGINT;
    v_deleted BIGINT;
    v_left    BIGINT;
    v_oldest  TIMESTAMPTZ;
BEGIN
    PERFORM set_config('synchronous_commit', 'off', TRUE);
    WITH picked AS MATERIALIZED (
        SELECT x.tenant_id, x.namespace, x.key
        FROM unnest(p_shards) AS s (shard)
        CROSS JOIN LATERAL (
            SELECT k.tenant_id, k.namespace, k.key
            FROM queen.kv AS k
            WHERE k.shard = s.shard AND k.expires_at <= v_now
            ORDER BY k.expires_at
            LIMIT v_max
            FOR UPDATE SKIP LOCKED
        ) AS x
        LIMIT v_max
    ), gone AS (
        DELETE FROM queen.kv AS k
        USING picked AS p
        WHERE k.tenant_id = p.tenant_id AND k.namespace = p.namespace AND k.key = p.key AND k.expires_at <= v_now
        RETURNING TRUE
    )
    SELECT (SELECT count(*) FROM picked), (SELECT count(*) FROM gone) INTO v_picked, v_deleted;

    SELECT min(f.expires_at) INTO v_oldest
    FROM unnest(p_shards) AS s (shard)
    CROSS JOIN LATERAL (
        SELECT k.expires_at
        FROM queen.kv AS k
        WHERE k.shard = s.shard AND k.expires_at <= v_now
        ORDER BY k.expires_at
        LIMIT 1
    ) AS f;
    SELECT count(*) INTO v_left
    FROM (
        SELECT
        FROM unnest(p_shards) AS s (shard)
        CROSS JOIN LATERAL (
            SELECT
            FROM queen.kv AS k
            WHERE k.shard = s.shard AND k.expires_at <= v_now
            ORDER BY k.expires_at
            LIMIT v_cap
        ) AS x
        LIMIT v_cap
    ) AS c;
    RETURN jsonb_build_object('deleted', v_deleted, 'done', v_picked < v_max, 'unpruned', v_left, 'unprunedCapped', v_left >= v_cap,
        'lagMs', COALESCE(floor(extract(EPOCH FROM v_now - v_oldest) * 1000)::BIGINT, 0), 'now', queen.iso_us_v1(v_now));
END
$$;

-- Lists what counts against the quota of timers: timers and schedules. The planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_timers_stored_v1()
RETURNS TABLE (tenant_id UUID, shard SMALLINT, bytes INT, deliver_at TIMESTAMPTZ)
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT t.tenant_id, t.shard, octet_length(t.payload) + COALESCE(pg_column_size(t.headers), 0), t.deliver_at
    FROM queen.log_timers AS t
    UNION ALL
    SELECT s.tenant_id, (hashtextextended(s.schedule_key, 0) & 63)::SMALLINT, octet_length(s.payload) + COALESCE(pg_column_size(s.headers), 0), NULL
    FROM queen.log_schedules AS s
$$;

-- Measures each tenant's usage and writes it to queen.kv_usage: live keys with the stored size of
-- their values, and all timers and schedules with the size of their payloads and headers. Nothing is
-- detoasted. The returned ratios show how close each tenant is to its quota. An older measurement
-- never overwrites a newer one. Suspended tenants are neither written nor returned.
--
-- If the planner estimates more than 200,000 keys and more than 8 shards are given, only the lowest
-- 8 shards are counted and the result is scaled up. This saves aggregation but reads the same
-- pages. A tenant that has a usage row but does not appear in the sample is counted exactly, by
-- primary key; otherwise a tenant that deleted its data would stay over quota for ever.
CREATE OR REPLACE FUNCTION queen.kv_usage_step_v1(p_shards SMALLINT[], p_now TIMESTAMPTZ DEFAULT NULL, p_max_tenants INT DEFAULT 10000)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_now     TIMESTAMPTZ := COALESCE(p_now, now());
    v_given   SMALLINT[] := ARRAY(SELECT DISTINCT u.shard FROM unnest(p_shards) AS u (shard) WHERE u.shard IS NOT NULL ORDER BY 1);
    v_read    SMALLINT[] := v_given;
    v_all     BOOLEAN;
    v_sampled BOOLEAN;
    v_scale   NUMERIC := 1;
    v_usage   JSONB;
    v_tenants JSONB;
BEGIN
    PERFORM set_config('synchronous_commit', 'off', TRUE);
    v_sampled := cardinality(v_given) > 8
        AND (SELECT c.reltuples > 200000 FROM pg_catalog.pg_class AS c WHERE c.oid = 'queen.kv'::REGCLASS);
    IF v_sampled THEN
        v_read := v_given[1:8];
        v_scale := cardinality(v_given) / 8.0;
    END IF;
    -- Skip the shard filter when all shards are read, because it would double the cost.
    v_all := cardinality(v_read) = 64;

    WITH keys AS (
        SELECT k.tenant_id, count(*) AS n, sum(pg_column_size(k.value)) AS bytes
        FROM queen.kv AS k
        WHERE (v_all OR k.shard = ANY (v_read)) AND queen.kv_live_v1(k.expires_at, v_now)
        GROUP BY k.tenant_id
    ), timers AS (
        SELECT t.tenant_id, count(*) AS n, sum(t.bytes) AS bytes, min(t.deliver_at) AS oldest
        FROM queen.log_timers_stored_v1() AS t
        WHERE v_all OR t.shard = ANY (v_read)
        GROUP BY t.tenant_id
    ), met AS (
        SELECT COALESCE(k.tenant_id, t.tenant_id) AS tenant_id, round(COALESCE(k.n, 0) * v_scale)::BIGINT AS kv_rows,
               round(COALESCE(k.bytes, 0) * v_scale)::BIGINT AS kv_bytes, round(COALESCE(t.n, 0) * v_scale)::BIGINT AS timer_rows,
               round(COALESCE(t.bytes, 0) * v_scale)::BIGINT AS timer_bytes, t.oldest
        FROM keys AS k
        FULL JOIN timers AS t ON t.tenant_id = k.tenant_id
    ), usage AS (
        SELECT m.* FROM met AS m
        UNION ALL
        SELECT u.tenant_id, k.n, k.bytes, t.n, t.bytes, t.oldest
        FROM queen.kv_usage AS u
        CROSS JOIN LATERAL (
            SELECT count(*) AS n, COALESCE(sum(pg_column_size(x.value)), 0) AS bytes
            FROM queen.kv AS x
            WHERE x.tenant_id = u.tenant_id AND x.shard = ANY (v_given) AND queen.kv_live_v1(x.expires_at, v_now)
        ) AS k
        CROSS JOIN LATERAL (
            SELECT count(*) AS n, COALESCE(sum(x.bytes), 0) AS bytes, min(x.deliver_at) AS oldest
            FROM queen.log_timers_stored_v1() AS x
            WHERE x.tenant_id = u.tenant_id AND x.shard = ANY (v_given)
        ) AS t
        WHERE u.tenant_id NOT IN (SELECT m.tenant_id FROM met AS m)
    )
    SELECT jsonb_agg(u) INTO v_usage FROM usage AS u;

    -- Registering only now keeps a suspension from waiting for the measurement.
    PERFORM queen.register_writer_v1();
    WITH usage AS MATERIALIZED (
        SELECT u.*
        FROM jsonb_to_recordset(v_usage) AS u (tenant_id UUID, kv_rows BIGINT, kv_bytes BIGINT, timer_rows BIGINT, timer_bytes BIGINT, oldest TIMESTAMPTZ)
        WHERE NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = u.tenant_id)
    ), written AS (
        INSERT INTO queen.kv_usage AS w (tenant_id, computed_at, kv_rows, kv_bytes, timer_rows, timer_bytes, timer_oldest)
        SELECT u.tenant_id, v_now, u.kv_rows, u.kv_bytes, u.timer_rows, u.timer_bytes, u.oldest
        FROM usage AS u
        ORDER BY u.tenant_id
        ON CONFLICT (tenant_id) DO UPDATE
        SET computed_at = EXCLUDED.computed_at, kv_rows = EXCLUDED.kv_rows, kv_bytes = EXCLUDED.kv_bytes,
            timer_rows = EXCLUDED.timer_rows, timer_bytes = EXCLUDED.timer_bytes, timer_oldest = EXCLUDED.timer_oldest
        WHERE w.computed_at <= EXCLUDED.computed_at
    )
    SELECT COALESCE(jsonb_agg(jsonb_build_object('tenant', r.tenant_id, 'kvRows', r.kv_rows, 'kvBytes', r.kv_bytes,
               'timerRows', r.timer_rows, 'timerBytes', r.timer_bytes, 'timerOldest', queen.iso_us_v1(r.oldest),
               'kvQuotaRatio', queen.kv_ratio_v1(r.kv_rows, r.max_rows, r.kv_bytes, r.max_bytes),
               'timerQuotaRatio', queen.kv_ratio_v1(r.timer_rows, r.max_timers, 0, NULL))
           ORDER BY r.kv_rows + r.timer_rows DESC, r.tenant_id), '[]')
    INTO v_tenants
    FROM (
        SELECT u.*, q.max_rows, q.max_bytes, q.max_timers
        FROM usage AS u
        LEFT JOIN queen.kv_quota AS q ON q.tenant_id = u.tenant_id AND q.enabled
        ORDER BY u.kv_rows + u.timer_rows DESC, u.tenant_id
        LIMIT greatest(COALESCE(p_max_tenants, 10000), 1)
    ) AS r;
    RETURN jsonb_build_object('tenants', v_tenants, 'sampled', v_sampled, 'scale', trim_scale(v_scale), 'now', queen.iso_us_v1(v_now));
END
$$;

-- Returns the used fraction of a quota: by rows if they are limited, otherwise by bytes, otherwise
-- 0.
CREATE OR REPLACE FUNCTION queen.kv_ratio_v1(p_rows BIGINT, p_max_rows BIGINT, p_bytes BIGINT, p_max_bytes BIGINT)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_max_rows > 0 THEN round(p_rows::NUMERIC / p_max_rows, 4)
        WHEN p_max_bytes > 0 THEN round(p_bytes::NUMERIC / p_max_bytes, 4)
        ELSE 0 END
$$;

-- Reads the quotas and usage of tenants for the brokers.

-- Lists up to p_max_tenants tenants that have a quota or a usage row. Tenants with a quota come
-- first, then those closest to a limit, then the largest. It reads the stored usage and counts
-- nothing.
CREATE OR REPLACE FUNCTION queen.kv_quota_refresh_v1(p_max_tenants INT DEFAULT 10000)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object(
                   'tenant', t.tenant_id, 'granted', t.granted, 'enabled', t.enabled,
                   'maxRows', t.max_rows, 'maxBytes', t.max_bytes, 'maxTimers', t.max_timers, 'maxHorizonS', t.max_timer_horizon_s,
                   'maxReadsPerSec', t.max_reads_per_sec, 'maxWritesPerSec', t.max_writes_per_sec,
                   'kvRows', t.kv_rows, 'kvBytes', t.kv_bytes, 'timerRows', t.timer_rows, 'computedAtMs', t.computed_at_ms)
               ORDER BY t.place), '[]')
        FROM (
            SELECT m.*, row_number() OVER (ORDER BY m.granted DESC, m.closest DESC, m.kv_rows + m.timer_rows DESC, m.tenant_id) AS place
            FROM (
                SELECT COALESCE(q.tenant_id, u.tenant_id) AS tenant_id, q.tenant_id IS NOT NULL AS granted, COALESCE(q.enabled, TRUE) AS enabled,
                       q.max_rows, q.max_bytes, q.max_timers, q.max_timer_horizon_s, q.max_reads_per_sec, q.max_writes_per_sec,
                       COALESCE(u.kv_rows, 0) AS kv_rows, COALESCE(u.kv_bytes, 0) AS kv_bytes, COALESCE(u.timer_rows, 0) AS timer_rows,
                       COALESCE(floor(extract(EPOCH FROM u.computed_at) * 1000)::BIGINT, 0) AS computed_at_ms,
                       COALESCE(greatest(
                           CASE WHEN q.max_rows > 0 THEN u.kv_rows::FLOAT8 / q.max_rows END,
                           CASE WHEN q.max_bytes > 0 THEN u.kv_bytes::FLOAT8 / q.max_bytes END,
                           CASE WHEN q.max_timers > 0 THEN u.timer_rows::FLOAT8 / q.max_timers END), 0) AS closest
                FROM queen.kv_quota AS q
                FULL JOIN queen.kv_usage AS u ON u.tenant_id = q.tenant_id
            ) AS m
            ORDER BY place
            LIMIT greatest(COALESCE(p_max_tenants, 10000), 1)
        ) AS t
    );
END
$$;
