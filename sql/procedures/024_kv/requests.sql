-- The entry points of the key/value store: applying a list of operations, and the console's
-- listings. Everything is validated before the first write. There is no savepoint, so an error
-- aborts the call and any enclosing transaction.
--
-- Locks, for the whole subject: rows of queen.kv in ascending byte order of (namespace, key)
-- within one tenant. A call writes each key at most once, so the order is total. These locks come
-- first in a transaction: no row of queen.kv may be locked while a timer or log row is held
-- (invariant lock-order).

-- The general path of kv_apply_v1. Writes run in key order, and adjacent ones share a statement
-- where possible. Keys that are only read are fetched in one statement; keys that are also written
-- are read in order with the writes.
CREATE OR REPLACE FUNCTION queen.kv_batch_v1(p_ops JSONB, p_tenant UUID, p_now TIMESTAMPTZ, p_in_wire BOOLEAN)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_max_ops INT := CASE WHEN p_in_wire THEN 64 ELSE 256 END;
    v_n       INT;
    v_valid   BOOLEAN;
    v_kinds   TEXT[];
    v_names   TEXT[];    -- the key of each single-key operation, by position
    v_writes  TEXT[];    -- the same for writes only
    v_creates BOOLEAN[];
    v_out     JSONB[];
BEGIN
    IF jsonb_typeof(p_ops) IS DISTINCT FROM 'array' THEN
        PERFORM queen.kv_raise_v1('kv_bad_request the operations must be an array', '');
    ELSIF p_tenant IS NULL THEN
        PERFORM queen.kv_raise_v1('kv_bad_request a tenant is needed', '');
    END IF;
    v_n := jsonb_array_length(p_ops);
    IF v_n > v_max_ops THEN
        PERFORM queen.kv_raise_v1(format('kv_too_many_ops %s operations, and at most %s', v_n, v_max_ops), '');
    ELSIF v_n = 0 THEN
        RETURN '[]';
    END IF;

    -- From PostgreSQL 16, DISTINCT may sort the input of all aggregates, so each names its order.
    SELECT array_agg(o.what ORDER BY o.ord), array_agg(o.name ORDER BY o.ord),
           array_agg(CASE WHEN o.writes THEN o.name END ORDER BY o.ord), array_agg(o.creates ORDER BY o.ord),
           bool_and(o.problem IS NULL) AND sum(o.cost) <= CASE WHEN p_in_wire THEN 256 ELSE 4096 END
               AND count(DISTINCT o.name) FILTER (WHERE o.writes) = count(*) FILTER (WHERE o.writes)
    INTO v_kinds, v_names, v_writes, v_creates, v_valid
    FROM (
        SELECT e.op ->> 'op' AS what, queen.kv_name_v1(e.op) AS name, e.op ->> 'op' IN ('put', 'putIfAbsent', 'delete', 'incr') AS writes,
               queen.kv_creates_v1(e.op) AS creates, queen.kv_fault_v1(e.op, p_in_wire) AS problem, queen.kv_cost_v1(e.op) AS cost, e.ord
        FROM jsonb_array_elements(p_ops) WITH ORDINALITY AS e (op, ord)
        OFFSET 0
    ) AS o;
    IF NOT v_valid THEN
        PERFORM queen.kv_raise_first_v1(p_ops, p_in_wire);
    END IF;

    v_out := queen.kv_singles_v1(p_tenant, p_ops, v_kinds, v_names, v_writes, v_creates, p_now);
    IF 'getMany' = ANY (v_kinds) OR 'getPrefix' = ANY (v_kinds) THEN
        v_out := queen.kv_manies_v1(p_tenant, p_ops, v_kinds, v_out, p_now);
    END IF;
    IF cardinality(v_out) <> v_n OR array_position(v_out, NULL) IS NOT NULL THEN
        RAISE EXCEPTION 'kv_result_misaligned' USING ERRCODE = 'internal_error', DETAIL = format('%s operations, %s results', v_n, cardinality(v_out));
    END IF;
    RETURN to_jsonb(v_out);
END
$$;

-- Runs a call's single-key operations in key order. The results of the other operations stay NULL.
CREATE OR REPLACE FUNCTION queen.kv_singles_v1(
    p_tenant  UUID,
    p_ops     JSONB,
    p_whats   TEXT[],
    p_names   TEXT[],
    p_writes  TEXT[],
    p_creates BOOLEAN[],
    p_now     TIMESTAMPTZ
)
RETURNS JSONB[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_out   JSONB[] := array_fill(NULL::JSONB, ARRAY[cardinality(p_whats)]);
    v_reads INT[];
    v_order INT[];
    v_run   INT[] := '{}'; -- adjacent writes that share one statement
    v_part  JSONB[];
    v_i     INT;
BEGIN
    SELECT array_agg(o.ord) FILTER (WHERE o.what = 'get' AND NOT o.written), array_agg(o.ord) FILTER (WHERE o.written)
    INTO v_reads, v_order
    FROM (
        SELECT u.what, u.ord::INT AS ord, (u.name = ANY (p_writes)) IS TRUE AS written
        FROM unnest(p_whats, p_names) WITH ORDINALITY AS u (what, name, ord)
        ORDER BY u.name COLLATE "C", u.ord
    ) AS o;
    IF v_reads IS NOT NULL THEN
        v_part := queen.kv_gets_v1(p_tenant, p_ops, v_reads, p_now);
        FOR v_k IN 1 .. cardinality(v_reads) LOOP
            v_out[v_reads[v_k]] := v_part[v_k];
        END LOOP;
    END IF;

    FOR v_k IN 1 .. COALESCE(cardinality(v_order) + 1, 0) LOOP
        v_i := v_order[v_k];
        IF p_creates[v_i] THEN
            v_run := v_run || v_i;
            CONTINUE;
        END IF;
        v_part := '{}';
        IF cardinality(v_run) > 1 THEN
            v_part := queen.kv_upserts_v1(p_tenant, p_ops, p_whats, p_writes, v_run, p_now);
        END IF;
        FOR v_r IN 1 .. cardinality(v_run) LOOP
            v_out[v_run[v_r]] := COALESCE(v_part[v_r], queen.kv_write_v1(p_tenant, p_ops -> (v_run[v_r] - 1), v_run[v_r] - 1, p_now));
        END LOOP;
        v_run := '{}';
        IF p_whats[v_i] = 'get' THEN
            v_out[v_i] := queen.kv_get_v1(p_tenant, p_ops -> (v_i - 1), v_i - 1, p_now);
        ELSIF v_i IS NOT NULL THEN
            v_out[v_i] := queen.kv_write_v1(p_tenant, p_ops -> (v_i - 1), v_i - 1, p_now);
        END IF;
    END LOOP;
    RETURN v_out;
END
$$;

-- Runs a call's multi-key reads in request order, within what the gets have left of the 4 MiB
-- budget.
CREATE OR REPLACE FUNCTION queen.kv_manies_v1(p_tenant UUID, p_ops JSONB, p_whats TEXT[], p_out JSONB[], p_now TIMESTAMPTZ)
RETURNS JSONB[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_budget BIGINT := 4194304;
    v_out    JSONB[] := p_out;
    r        RECORD;
BEGIN
    FOR v_i IN 1 .. cardinality(p_whats) LOOP
        IF p_whats[v_i] = 'get' THEN
            v_budget := v_budget - COALESCE(octet_length((v_out[v_i] -> 'value')::TEXT), 0);
        END IF;
    END LOOP;
    FOR v_i IN 1 .. cardinality(p_whats) LOOP
        IF p_whats[v_i] = 'getMany' THEN
            r := queen.kv_get_many_v1(p_tenant, p_ops -> (v_i - 1), v_i - 1, p_now, v_budget);
        ELSIF p_whats[v_i] = 'getPrefix' THEN
            r := queen.kv_get_prefix_v1(p_tenant, p_ops -> (v_i - 1), v_i - 1, p_now, v_budget);
        ELSE
            CONTINUE;
        END IF;
        v_out[v_i] := r.result;
        v_budget := v_budget - r.spent;
    END LOOP;
    RETURN v_out;
END
$$;

-- The only entry point to queen.kv for routes and transactions. It applies one tenant's operations
-- atomically and returns the results by position. The whole call uses one timestamp: p_now or, if
-- that is NULL, the transaction start. p_in_wire selects the lower limits of a transaction.
--
-- Single-key operations run first, in (ns, key, position) order. Multi-key reads follow, so they
-- see every write of the call. At most 4 MiB of values are read; a get always returns its value but
-- counts against that budget.
--
-- A call with one single-key operation, the usual case, takes a shorter path. enable_seqscan is off
-- because a plan made while the table was small would keep scanning it until the next ANALYZE.
CREATE OR REPLACE FUNCTION queen.kv_apply_v1(
    p_ops     JSONB,
    p_tenant  UUID,
    p_now     TIMESTAMPTZ DEFAULT NULL,
    p_in_wire BOOLEAN DEFAULT FALSE
)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
DECLARE
    v_active BOOLEAN := queen.require_active_tenant_v1(p_tenant);
    v_op    JSONB := CASE WHEN jsonb_typeof(p_ops) = 'array' AND p_tenant IS NOT NULL AND p_ops -> 1 IS NULL THEN p_ops -> 0 END;
    v_error TEXT;
BEGIN
    IF v_op ->> 'op' = 'get' THEN
        v_error := COALESCE(queen.kv_op_fault_v1(v_op), queen.kv_key_fault_v1(v_op));
        IF v_error IS NULL THEN
            RETURN jsonb_build_array(queen.kv_get_v1(p_tenant, v_op, 0, COALESCE(p_now, now())));
        END IF;
    ELSIF v_op ->> 'op' = 'incr' THEN
        v_error := COALESCE(queen.kv_op_fault_v1(v_op), queen.kv_key_fault_v1(v_op),
            queen.kv_expiry_fault_v1(v_op), queen.kv_incr_fault_v1(v_op), queen.kv_required_fault_v1(v_op));
        IF v_error IS NULL THEN
            RETURN jsonb_build_array(queen.kv_incr_v1(p_tenant, v_op, 0, COALESCE(p_now, now())));
        END IF;
    ELSIF v_op ->> 'op' IN ('put', 'putIfAbsent') AND NOT v_op ? '_if' THEN
        v_error := COALESCE(queen.kv_op_fault_v1(v_op), queen.kv_key_fault_v1(v_op),
            queen.kv_expiry_fault_v1(v_op), queen.kv_put_fault_v1(v_op), queen.kv_expect_fault_v1(v_op), queen.kv_required_fault_v1(v_op));
        IF v_error IS NULL THEN
            RETURN jsonb_build_array(queen.kv_put_v1(p_tenant, v_op, 0, COALESCE(p_now, now())));
        END IF;
    END IF;
    RETURN queen.kv_batch_v1(p_ops, p_tenant, COALESCE(p_now, now()), COALESCE(p_in_wire, FALSE));
END
$$;

-- Like kv_apply_v1, for unrelated single operations that share a call. The short lock timeout stops
-- one blocked operation from delaying the others.
CREATE OR REPLACE FUNCTION queen.kv_together_v1(p_ops JSONB, p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
SET lock_timeout = '20ms'
AS $$
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    RETURN queen.kv_batch_v1(p_ops, p_tenant, now(), FALSE);
END
$$;

-- Returns a page of a namespace for the console. The prefix may be empty or longer than a key.
CREATE OR REPLACE FUNCTION queen.kv_list_v1(
    p_tenant          UUID,
    p_namespace       TEXT,
    p_prefix          TEXT DEFAULT '',
    p_after           TEXT DEFAULT NULL,
    p_limit           INT DEFAULT 100,
    p_keys_only       BOOLEAN DEFAULT FALSE,
    p_include_expired BOOLEAN DEFAULT FALSE
)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
DECLARE
    v_keys_only BOOLEAN := COALESCE(p_keys_only, FALSE);
    v_ok        BOOLEAN;
BEGIN
    IF p_tenant IS NULL THEN
        RAISE EXCEPTION 'kv_bad_request' USING ERRCODE = '22023', TABLE = 'kv', DETAIL = 'a tenant is needed';
    END IF;
    v_ok := queen.kv_check_names_v1(p_namespace, 'any');
    RETURN (
        SELECT jsonb_build_object('truncated', m.more, 'nextAfter', CASE WHEN m.more THEN m.last END, 'rows', m.rows, 'bytes', m.bytes)
        FROM (
            SELECT COALESCE(bool_or(g.r_key IS NULL), FALSE) AS more, max(g.r_key COLLATE "C") AS last,
                   COALESCE(sum(g.r_bytes) FILTER (WHERE g.r_key IS NOT NULL), 0) AS bytes,
                   COALESCE(jsonb_agg(
                       CASE WHEN v_keys_only THEN '{}' ELSE jsonb_build_object('value', g.r_value) END
                       || jsonb_build_object('key', g.r_key, 'version', g.r_version, 'expiresAt', queen.iso_us_v1(g.r_expires_at),
                           'updatedAt', queen.iso_us_v1(g.r_updated_at), 'expired', NOT queen.kv_live_v1(g.r_expires_at, now()))
                   ) FILTER (WHERE g.r_key IS NOT NULL), '[]') AS rows
            FROM queen.kv_page_v1(p_tenant, p_namespace, COALESCE(p_prefix, ''), p_after,
                greatest(least(COALESCE(p_limit, 100), 1000), 1), v_keys_only, COALESCE(p_include_expired, FALSE),
                now(), 4194304) AS g
        ) AS m
    );
END
$$;

-- Lists the namespaces in which a tenant has rows, including expired ones.
CREATE OR REPLACE FUNCTION queen.kv_namespaces_v1(p_tenant UUID)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF p_tenant IS NULL THEN
        RAISE EXCEPTION 'kv_bad_request' USING ERRCODE = '22023', TABLE = 'kv', DETAIL = 'a tenant is needed';
    END IF;
    RETURN (
        SELECT COALESCE(jsonb_agg(jsonb_build_object('namespace', n.namespace, 'keys', n.keys) ORDER BY n.namespace COLLATE "C"), '[]')
        FROM (
            SELECT k.namespace, count(*) AS keys FROM queen.kv AS k WHERE k.tenant_id = p_tenant AND k.namespace ~ queen.listed_queues_v1() GROUP BY k.namespace
        ) AS n
    );
END
$$;
