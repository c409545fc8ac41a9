-- The key/value operations. Each function runs an operation that has been validated and returns its
-- element of the result.
--
-- A write is rejected only on the basis of a row that this transaction has locked, or of a
-- statement that found no row. The version in a rejection is therefore the one that won. A
-- successful write, the usual case, takes one statement.
--
-- Locks: the rows of the keys written. Callers keep the key order that requests.sql describes.

-- The following helpers accept every input. Their parameters are unnamed, because their signatures
-- are checked as lists of types.

-- (expiry, now): reports whether a row is visible to readers. A row is expired from the exact
-- instant of its expiry.
CREATE OR REPLACE FUNCTION queen.kv_live_v1(TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT $1 IS NULL OR ($1 > $2) IS TRUE
$$;

-- (value, expiry, now): returns the value of a live counter, or 0 for anything else.
CREATE OR REPLACE FUNCTION queen.kv_num_v1(JSONB, TIMESTAMPTZ, TIMESTAMPTZ)
RETURNS NUMERIC
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN ($2 IS NULL OR ($2 > $3) IS TRUE) AND jsonb_typeof($1) = 'number' THEN $1::NUMERIC ELSE 0 END
$$;

-- (prefix): returns the exclusive upper bound, in byte order, of the strings that start with the
-- prefix, or NULL if there is none. U+10FFFF has no successor and is dropped; the successor of
-- U+D7FF is U+E000. The body is one expression so that it is inlined.
CREATE OR REPLACE FUNCTION queen.kv_prefix_end_v1(TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN rtrim($1, chr(1114111)) <> '' THEN
        left(rtrim($1, chr(1114111)), -1)
            || CASE ascii(right(rtrim($1, chr(1114111)), 1))
                WHEN 55295 THEN chr(57344) ELSE chr(ascii(right(rtrim($1, chr(1114111)), 1)) + 1) END
        END
$$;

-- Returns the result of a write that was not applied, or raises an error if the write is required.
-- The error detail is JSON rather than JSONB so that the value, which truncation may cut, comes
-- last.
CREATE OR REPLACE FUNCTION queen.kv_refuse_v1(p_op JSONB, p_index INT, p_reason TEXT, p_value JSONB, p_version BIGINT)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
BEGIN
    IF p_op -> 'required' = 'true' THEN
        RAISE EXCEPTION 'kv_precondition_failed' USING ERRCODE = '23514', DETAIL = left(json_build_object(
            'index', p_index, 'op', p_op -> 'op', 'ns', p_op -> 'ns', 'key', p_op -> 'key',
            'reason', p_reason, 'version', p_version, 'value', p_value)::TEXT, 4096);
    END IF;
    RETURN jsonb_build_object('index', p_index, 'op', p_op -> 'op', 'applied', FALSE, 'reason', p_reason,
        'key', p_op -> 'key', 'value', p_value, 'version', p_version);
END
$$;

-- Returns the result of a write that was applied.
CREATE OR REPLACE FUNCTION queen.kv_applied_v1(p_op JSONB, p_index INT, p_value JSONB, p_version BIGINT)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('index', p_index, 'op', p_op -> 'op', 'applied', TRUE,
        'key', p_op -> 'key', 'value', p_value, 'version', p_version)
$$;

-- Returns the expiry time of a row written at p_now.
CREATE OR REPLACE FUNCTION queen.kv_expiry_v1(p_op JSONB, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT p_now + make_interval(secs => (p_op ->> 'ttlSeconds')::FLOAT8)
$$;

-- Returns the version that a write expects, or NULL. Values beyond BIGINT are clamped to one that
-- no row has.
CREATE OR REPLACE FUNCTION queen.kv_expect_v1(p_op JSONB)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_op ? 'expect' THEN least((p_op ->> 'expect')::NUMERIC, 9223372036854775807)::BIGINT END
$$;

CREATE OR REPLACE FUNCTION queen.kv_get_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_out JSONB;
BEGIN
    SELECT jsonb_build_object('index', p_index, 'op', 'get', 'found', TRUE, 'key', p_op -> 'key', 'value', k.value,
        'version', k.version, 'expiresAt', k.expires_at, 'updatedAt', k.updated_at)
    INTO v_out
    FROM queen.kv AS k
    WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
      AND queen.kv_live_v1(k.expires_at, p_now);
    IF v_out IS NULL THEN
        RETURN jsonb_build_object('index', p_index, 'op', 'get', 'found', FALSE, 'key', p_op -> 'key');
    END IF;
    RETURN v_out;
END
$$;

-- Runs put and putIfAbsent, which is a put that expects version 0.
CREATE OR REPLACE FUNCTION queen.kv_put_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_out     JSONB;
    v_value   JSONB;
    v_version BIGINT;
BEGIN
    LOOP
        IF p_op -> 'expect' > '0' THEN
            UPDATE queen.kv AS k
            SET value = p_op -> 'value', version = nextval('queen.kv_version_seq'),
                expires_at = queen.kv_expiry_v1(p_op, p_now), updated_at = p_now
            WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
              AND k.version = queen.kv_expect_v1(p_op) AND queen.kv_live_v1(k.expires_at, p_now)
            RETURNING queen.kv_applied_v1(p_op, p_index, k.value, k.version) INTO v_out;
        ELSE
            -- If a live row makes the condition fail, ON CONFLICT still leaves it locked.
            INSERT INTO queen.kv AS k (tenant_id, namespace, key, value, version, expires_at, created_at, updated_at)
            VALUES (p_tenant, p_op ->> 'ns', p_op ->> 'key', p_op -> 'value', nextval('queen.kv_version_seq'),
                queen.kv_expiry_v1(p_op, p_now), p_now, p_now)
            ON CONFLICT (tenant_id, namespace, key) DO UPDATE
            SET value = EXCLUDED.value, version = EXCLUDED.version, expires_at = EXCLUDED.expires_at, updated_at = p_now,
                created_at = CASE WHEN queen.kv_live_v1(k.expires_at, p_now) THEN k.created_at ELSE p_now END
            WHERE NOT queen.kv_live_v1(k.expires_at, p_now) OR p_op ->> 'op' = 'put' AND NOT p_op ? 'expect'
            RETURNING queen.kv_applied_v1(p_op, p_index, k.value, k.version) INTO v_out;
        END IF;
        IF v_out IS NOT NULL THEN
            RETURN v_out;
        END IF;

        -- The condition failed, or the row changed after that statement began. Lock the row and
        -- check.
        SELECT k.value, k.version INTO v_value, v_version
        FROM queen.kv AS k
        WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
          AND queen.kv_live_v1(k.expires_at, p_now)
        FOR NO KEY UPDATE;
        IF NOT FOUND AND p_op -> 'expect' > '0' THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'absent', NULL, 0);
        ELSIF FOUND AND p_op -> 'expect' > '0' AND v_version <> queen.kv_expect_v1(p_op) THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'version', v_value, v_version);
        ELSIF FOUND AND (p_op -> 'expect' > '0') IS NOT TRUE THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'exists', v_value, v_version);
        END IF;
    END LOOP;
END
$$;

-- Reports whether a number is within bounds, either of which may be NULL.
CREATE OR REPLACE FUNCTION queen.kv_within_v1(p_number NUMERIC, p_min NUMERIC, p_max NUMERIC)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT (p_number < p_min) IS NOT TRUE AND (p_number > p_max) IS NOT TRUE
$$;

-- Runs a delete. An expired row is removed but reported as absent.
CREATE OR REPLACE FUNCTION queen.kv_delete_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_ns     TEXT := p_op ->> 'ns';
    v_key    TEXT := p_op ->> 'key';
    v_expect BIGINT := queen.kv_expect_v1(p_op);
    r        RECORD;
BEGIN
    LOOP
        DELETE FROM queen.kv AS k
        WHERE k.tenant_id = p_tenant AND k.namespace = v_ns AND k.key = v_key
          AND (v_expect IS NULL OR k.version = v_expect OR NOT queen.kv_live_v1(k.expires_at, p_now))
        RETURNING k.value, k.version, queen.kv_live_v1(k.expires_at, p_now) AS live INTO r;
        IF FOUND AND r.live THEN
            RETURN queen.kv_applied_v1(p_op, p_index, r.value, r.version);
        END IF;

        SELECT k.value, k.version INTO r
        FROM queen.kv AS k
        WHERE k.tenant_id = p_tenant AND k.namespace = v_ns AND k.key = v_key AND queen.kv_live_v1(k.expires_at, p_now)
        FOR UPDATE;
        IF NOT FOUND AND v_expect = 0 THEN
            RETURN queen.kv_applied_v1(p_op, p_index, NULL, 0);
        ELSIF NOT FOUND THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'absent', NULL, 0);
        ELSIF r.version <> v_expect THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, CASE WHEN v_expect = 0 THEN 'exists' ELSE 'version' END, r.value, r.version);
        END IF;
    END LOOP;
END
$$;

-- Reports whether adding the operation's delta to p_number stays within its min and max. It returns
-- early if there are no bounds.
CREATE OR REPLACE FUNCTION queen.kv_bounded_v1(p_op JSONB, p_number NUMERIC)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN NOT p_op ?| '{min,max}' THEN TRUE
        WHEN jsonb_typeof(p_op -> 'delta') = 'number' AND COALESCE(jsonb_typeof(p_op -> 'min'), 'number') = 'number'
             AND COALESCE(jsonb_typeof(p_op -> 'max'), 'number') = 'number'
            THEN queen.kv_within_v1(p_number + (p_op -> 'delta')::NUMERIC, (p_op -> 'min')::NUMERIC, (p_op -> 'max')::NUMERIC)
        END
$$;

-- Adds to a counter, starting from 0 if it is absent. A live counter keeps its expiry. Arithmetic
-- is exact and does not saturate: a result outside [min, max] is rejected, and an out-of-bounds
-- delta does not create the key.
--
-- The UPDATE is tried first because most counters exist and it is cheaper than the upsert, which
-- computes the shard before it finds the conflict.
CREATE OR REPLACE FUNCTION queen.kv_incr_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_out     JSONB;
    v_value   JSONB;
    v_version BIGINT;
BEGIN
    LOOP
        UPDATE queen.kv AS k
        SET value = to_jsonb(trim_scale(k.value::NUMERIC + (p_op -> 'delta')::NUMERIC)),
            version = nextval('queen.kv_version_seq'), updated_at = p_now
        WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
          AND queen.kv_live_v1(k.expires_at, p_now)
          AND CASE WHEN jsonb_typeof(k.value) = 'number' THEN queen.kv_bounded_v1(p_op, k.value::NUMERIC) ELSE FALSE END
        RETURNING queen.kv_applied_v1(p_op, p_index, k.value, k.version) INTO v_out;
        IF v_out IS NULL AND queen.kv_bounded_v1(p_op, 0) THEN
            INSERT INTO queen.kv AS k (tenant_id, namespace, key, value, version, expires_at, created_at, updated_at)
            VALUES (p_tenant, p_op ->> 'ns', p_op ->> 'key', to_jsonb(trim_scale((p_op -> 'delta')::NUMERIC)), nextval('queen.kv_version_seq'),
                queen.kv_expiry_v1(p_op, p_now), p_now, p_now)
            ON CONFLICT (tenant_id, namespace, key) DO UPDATE
            SET value = EXCLUDED.value, version = EXCLUDED.version, expires_at = EXCLUDED.expires_at,
                created_at = p_now, updated_at = p_now
            WHERE NOT queen.kv_live_v1(k.expires_at, p_now)
            RETURNING queen.kv_applied_v1(p_op, p_index, k.value, k.version) INTO v_out;
        END IF;
        IF octet_length(v_out ->> 'value') <= 65536 THEN
            RETURN v_out;
        ELSIF v_out IS NOT NULL THEN
            PERFORM queen.kv_raise_v1('kv_value_too_large a number has at most 65536 digits', format('operation %s: ', p_index));
        END IF;

        SELECT k.value, k.version INTO v_value, v_version
        FROM queen.kv AS k
        WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
          AND queen.kv_live_v1(k.expires_at, p_now)
        FOR NO KEY UPDATE;
        IF FOUND AND jsonb_typeof(v_value) <> 'number' THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'type', '0', v_version);
        ELSIF FOUND AND NOT queen.kv_bounded_v1(p_op, queen.kv_num_v1(v_value, NULL, NULL)) THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'limit', to_jsonb(trim_scale(v_value::NUMERIC)), v_version);
        ELSIF NOT FOUND AND NOT queen.kv_bounded_v1(p_op, 0) THEN
            RETURN queen.kv_refuse_v1(p_op, p_index, 'limit', '0', 0);
        END IF;
    END LOOP;
END
$$;

-- Runs getMany. Rows are returned in key order, repeated if a key is requested twice. Reading stops
-- after the row that uses up p_budget; keys that were not read appear neither as rows nor as
-- missing.
CREATE OR REPLACE FUNCTION queen.kv_get_many_v1(
    p_tenant UUID,
    p_op     JSONB,
    p_index  INT,
    p_now    TIMESTAMPTZ,
    p_budget BIGINT,
    OUT result JSONB,
    OUT spent  BIGINT
)
LANGUAGE plpgsql
AS $$
DECLARE
    v_rows    JSONB[] := '{}';
    v_missing BIGINT[] := '{}';
    v_cut     BOOLEAN := FALSE;
    r         RECORD;
BEGIN
    spent := 0;
    FOR r IN
        SELECT u.ord, k.key, k.value, k.version, k.expires_at, k.updated_at
        FROM (
            SELECT e.key, e.ord
            FROM jsonb_array_elements_text(p_op -> 'keys') WITH ORDINALITY AS e (key, ord)
            ORDER BY e.key COLLATE "C", e.ord
        ) AS u
        LEFT JOIN LATERAL (
            SELECT x.* FROM queen.kv AS x
            WHERE x.tenant_id = p_tenant AND x.namespace = p_op ->> 'ns' AND x.key = u.key
              AND queen.kv_live_v1(x.expires_at, p_now)
            OFFSET 0
        ) AS k ON TRUE
    LOOP
        v_cut := spent >= p_budget;
        EXIT WHEN v_cut;
        IF r.key IS NULL THEN
            v_missing := v_missing || r.ord;
            CONTINUE;
        END IF;
        spent := spent + octet_length(r.value::TEXT);
        v_rows := v_rows || jsonb_build_object('key', r.key, 'value', r.value, 'version', r.version,
            'expiresAt', r.expires_at, 'updatedAt', r.updated_at);
    END LOOP;
    result := jsonb_build_object('index', p_index, 'op', 'getMany', 'rows', to_jsonb(v_rows), 'truncated', v_cut,
        'missing', (SELECT COALESCE(jsonb_agg(p_op -> 'keys' -> (m.ord - 1)::INT ORDER BY m.ord), '[]')
                    FROM unnest(v_missing) AS m (ord)));
END
$$;

-- Returns one page of a namespace in key order. A final row with a NULL key means that more follow,
-- because p_limit rows or p_budget bytes of values were read.
CREATE OR REPLACE FUNCTION queen.kv_page_v1(
    p_tenant    UUID,
    p_namespace TEXT,
    p_prefix    TEXT,
    p_after     TEXT,
    p_limit     INT,
    p_keys_only BOOLEAN,
    p_expired   BOOLEAN,
    p_now       TIMESTAMPTZ,
    p_budget    BIGINT
)
RETURNS TABLE (r_key TEXT, r_value JSONB, r_version BIGINT, r_expires_at TIMESTAMPTZ, r_updated_at TIMESTAMPTZ, r_bytes INT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_bitmapscan = off
AS $$
DECLARE
    -- The scan needs an upper bound. The fallback sorts above every key of up to 512 bytes.
    v_end   TEXT := COALESCE(queen.kv_prefix_end_v1(p_prefix), repeat(chr(1114111), 129));
    v_rows  INT := 0;
    v_bytes BIGINT := 0;
    k       queen.kv%ROWTYPE;
BEGIN
    FOR k IN
        SELECT x.*
        FROM queen.kv AS x
        WHERE x.tenant_id = p_tenant AND x.namespace = p_namespace
          AND x.key >= p_prefix AND x.key > COALESCE(p_after, '') AND x.key < v_end
          AND starts_with(x.key, p_prefix)
          AND (p_expired OR queen.kv_live_v1(x.expires_at, p_now))
        ORDER BY x.key
        LIMIT p_limit + 1
    LOOP
        IF v_rows = p_limit OR v_bytes >= p_budget THEN
            r_key := NULL;
            RETURN NEXT;
            RETURN;
        END IF;
        r_key := k.key;
        r_value := CASE WHEN NOT p_keys_only THEN k.value END;
        r_bytes := CASE WHEN p_keys_only THEN 0 ELSE octet_length(k.value::TEXT) END;
        r_version := k.version;
        r_expires_at := k.expires_at;
        r_updated_at := k.updated_at;
        v_rows := v_rows + 1;
        v_bytes := v_bytes + r_bytes;
        RETURN NEXT;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION queen.kv_get_prefix_v1(
    p_tenant UUID,
    p_op     JSONB,
    p_index  INT,
    p_now    TIMESTAMPTZ,
    p_budget BIGINT,
    OUT result JSONB,
    OUT spent  BIGINT
)
LANGUAGE plpgsql
AS $$
DECLARE
    v_keys_only BOOLEAN := COALESCE(p_op -> 'keysOnly' = 'true', FALSE);
BEGIN
    SELECT jsonb_build_object('index', p_index, 'op', 'getPrefix', 'truncated', m.more,
               'nextAfter', CASE WHEN m.more THEN m.last END, 'rows', m.rows), m.bytes
    INTO result, spent
    FROM (
        SELECT COALESCE(bool_or(g.r_key IS NULL), FALSE) AS more, max(g.r_key COLLATE "C") AS last,
               COALESCE(sum(g.r_bytes) FILTER (WHERE g.r_key IS NOT NULL), 0) AS bytes,
               COALESCE(jsonb_agg(
                   CASE WHEN v_keys_only THEN '{}' ELSE jsonb_build_object('value', g.r_value) END
                   || jsonb_build_object('key', g.r_key, 'version', g.r_version, 'expiresAt', g.r_expires_at, 'updatedAt', g.r_updated_at)
               ) FILTER (WHERE g.r_key IS NOT NULL), '[]') AS rows
        FROM queen.kv_page_v1(p_tenant, p_op ->> 'ns', p_op ->> 'prefix', p_op ->> 'after', queen.kv_limit_v1(p_op -> 'limit'),
            v_keys_only, FALSE, p_now, p_budget) AS g
    ) AS m;
END
$$;

-- Runs the gets at the given positions in one statement and returns the results in that order.
CREATE OR REPLACE FUNCTION queen.kv_gets_v1(p_tenant UUID, p_ops JSONB, p_at INT[], p_now TIMESTAMPTZ)
RETURNS JSONB[]
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN ARRAY(
        SELECT CASE WHEN k.version IS NULL
            THEN jsonb_build_object('index', u.at - 1, 'op', 'get', 'found', FALSE, 'key', o.op -> 'key')
            ELSE jsonb_build_object('index', u.at - 1, 'op', 'get', 'found', TRUE, 'key', o.op -> 'key', 'value', k.value,
                'version', k.version, 'expiresAt', k.expires_at, 'updatedAt', k.updated_at) END
        FROM unnest(p_at) WITH ORDINALITY AS u (at, ord)
        CROSS JOIN LATERAL (SELECT p_ops -> (u.at - 1) AS op OFFSET 0) AS o
        LEFT JOIN LATERAL (
            SELECT x.value, x.version, x.expires_at, x.updated_at
            FROM queen.kv AS x
            WHERE x.tenant_id = p_tenant AND x.namespace = o.op ->> 'ns' AND x.key = o.op ->> 'key'
              AND queen.kv_live_v1(x.expires_at, p_now)
            OFFSET 0
        ) AS k ON TRUE
        ORDER BY u.ord
    );
END
$$;

-- Reports whether a write creates its key if it is absent, in which case it can share an upsert
-- with others. Returns FALSE for a malformed operation.
CREATE OR REPLACE FUNCTION queen.kv_creates_v1(p_op JSONB)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE p_op ->> 'op'
        WHEN 'putIfAbsent' THEN TRUE
        WHEN 'put' THEN NOT p_op ? '_if' AND (NOT p_op ? 'expect' OR p_op -> 'expect' = '0')
        WHEN 'incr' THEN queen.kv_bounded_v1(p_op, 0) IS TRUE
        ELSE FALSE END
$$;

-- Runs, in one statement, the writes at the positions p_at, which must satisfy kv_creates_v1 and be
-- in key order. The result is aligned with p_at. NULL marks a write that was not applied; its row
-- is locked. p_writes has the names of all writes in the call by position, and maps a conflicting
-- row back to its operation.
CREATE OR REPLACE FUNCTION queen.kv_upserts_v1(p_tenant UUID, p_ops JSONB, p_whats TEXT[], p_writes TEXT[], p_at INT[], p_now TIMESTAMPTZ)
RETURNS JSONB[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_out  JSONB[];
    v_long BOOLEAN;
BEGIN
    WITH written AS (
        INSERT INTO queen.kv AS k (tenant_id, namespace, key, value, version, expires_at, created_at, updated_at)
        SELECT p_tenant, o.op ->> 'ns', o.op ->> 'key',
               CASE WHEN p_whats[u.at] = 'incr' THEN to_jsonb(trim_scale((o.op -> 'delta')::NUMERIC)) ELSE o.op -> 'value' END,
               nextval('queen.kv_version_seq'), queen.kv_expiry_v1(o.op, p_now), p_now, p_now
        FROM unnest(p_at) WITH ORDINALITY AS u (at, ord)
        CROSS JOIN LATERAL (SELECT p_ops -> (u.at - 1) AS op OFFSET 0) AS o
        ORDER BY u.ord
        ON CONFLICT (tenant_id, namespace, key) DO UPDATE
        SET (value, expires_at, created_at) = (
                SELECT CASE WHEN l.live AND l.incr THEN to_jsonb(trim_scale(k.value::NUMERIC + EXCLUDED.value::NUMERIC)) ELSE EXCLUDED.value END,
                       CASE WHEN l.live AND l.incr THEN k.expires_at ELSE EXCLUDED.expires_at END,
                       CASE WHEN l.live THEN k.created_at ELSE p_now END
                FROM (SELECT queen.kv_live_v1(k.expires_at, p_now) AS live,
                             p_whats[array_position(p_writes, k.namespace || chr(1) || k.key)] = 'incr' AS incr OFFSET 0) AS l),
            version = EXCLUDED.version, updated_at = p_now
        WHERE NOT queen.kv_live_v1(k.expires_at, p_now)
           OR (SELECT CASE o.op ->> 'op'
                   WHEN 'incr' THEN CASE WHEN jsonb_typeof(k.value) = 'number' THEN queen.kv_bounded_v1(o.op, k.value::NUMERIC) END
                   WHEN 'put' THEN NOT o.op ? 'expect' END
               FROM (SELECT p_ops -> (array_position(p_writes, k.namespace || chr(1) || k.key) - 1) AS op OFFSET 0) AS o)
        RETURNING array_position(p_writes, k.namespace || chr(1) || k.key) AS at, k.value, k.version
    )
    SELECT array_agg(CASE WHEN w.at IS NOT NULL THEN queen.kv_applied_v1(o.op, w.at - 1, w.value, w.version) END ORDER BY u.ord),
           bool_or(p_whats[u.at] = 'incr' AND octet_length(w.value::TEXT) > 65536)
    INTO v_out, v_long
    FROM unnest(p_at) WITH ORDINALITY AS u (at, ord)
    CROSS JOIN LATERAL (SELECT p_ops -> (u.at - 1) AS op OFFSET 0) AS o
    LEFT JOIN written AS w ON w.at = u.at;
    IF v_long THEN
        PERFORM queen.kv_raise_v1('kv_value_too_large a number has at most 65536 digits', '');
    END IF;
    RETURN v_out;
END
$$;

-- A put or delete under If-Match or If-None-Match. The broker adds the member "_if":
-- the key's version must be in the array "only", if there is one, and must not be in
-- the array "not". An absent or expired key has version 0. When the condition is
-- false, the reason is "condition", also for a required write.
CREATE OR REPLACE FUNCTION queen.kv_write_if_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_version BIGINT;
    v_out     JSONB;
BEGIN
    LOOP
        SELECT k.version INTO v_version
        FROM queen.kv AS k
        WHERE k.tenant_id = p_tenant AND k.namespace = p_op ->> 'ns' AND k.key = p_op ->> 'key'
          AND queen.kv_live_v1(k.expires_at, p_now)
        FOR UPDATE;
        v_version := COALESCE(v_version, 0);
        IF NOT (p_op #> '{_if,only}') @> to_jsonb(v_version) OR (p_op #> '{_if,not}') @> to_jsonb(v_version) THEN
            RETURN queen.kv_refuse_v1(p_op - 'required', p_index, 'condition', NULL, v_version);
        ELSIF v_version > 0 OR p_op -> 'expect' > '0' THEN
            RETURN queen.kv_write_v1(p_tenant, p_op - '_if', p_index, p_now);
        ELSIF p_op ->> 'op' = 'delete' THEN
            RETURN CASE WHEN p_op ? 'expect' THEN queen.kv_applied_v1(p_op, p_index, NULL, 0)
                ELSE queen.kv_refuse_v1(p_op, p_index, 'absent', NULL, 0) END;
        END IF;
        -- There is no row to lock. If another writer creates the key first, this put
        -- locks that row and the next pass checks the condition against it.
        v_out := queen.kv_put_v1(p_tenant, (p_op - 'required') || '{"expect":0}', p_index, p_now);
        IF v_out -> 'applied' = 'true' THEN
            RETURN v_out;
        END IF;
    END LOOP;
END
$$;

-- Runs one write with its own statements.
CREATE OR REPLACE FUNCTION queen.kv_write_v1(p_tenant UUID, p_op JSONB, p_index INT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
BEGIN
    IF p_op ->> 'op' = 'incr' THEN
        RETURN queen.kv_incr_v1(p_tenant, p_op, p_index, p_now);
    ELSIF p_op ? '_if' AND p_op ->> 'op' <> 'putIfAbsent' THEN
        RETURN queen.kv_write_if_v1(p_tenant, p_op, p_index, p_now);
    ELSIF p_op ->> 'op' = 'delete' THEN
        RETURN queen.kv_delete_v1(p_tenant, p_op, p_index, p_now);
    END IF;
    RETURN queen.kv_put_v1(p_tenant, p_op, p_index, p_now);
END
$$;
