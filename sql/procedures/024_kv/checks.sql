-- Validation of key/value operations. Each *_fault_v1 function returns the first error as a code, a
-- space and a description, or NULL. The order of the checks is part of the API. Unknown fields are
-- ignored, except those that name a tenant. A whole number may have a fraction of zeros.
--
-- Most checks are SQL functions that are inlined into a single expression. PL/pgSQL prepares each
-- expression again in every transaction, so their number decides the overhead of a call.
--
-- Locks: none.

-- Validates a namespace and key. Returns NULL, or an error code followed by a space and a
-- description. It avoids regular expressions, which cost more than reading a key.
CREATE OR REPLACE FUNCTION queen.kv_name_fault_v1(p_namespace TEXT, p_key TEXT)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN (length(p_namespace) <= 64 AND strpos('._-', left(p_namespace, 1)) = 0
              AND translate(p_namespace, 'abcdefghijklmnopqrstuvwxyz0123456789._-', '') = '') IS NOT TRUE
            THEN 'kv_bad_namespace a namespace has 1 to 64 characters: lowercase letters, digits, and after the first also dots, underscores and hyphens'
        WHEN (p_key <> '') IS NOT TRUE THEN 'kv_bad_key a key is a text that is not empty'
        WHEN octet_length(p_key) > 512 THEN 'kv_key_too_large a key has at most 512 bytes'
    END
$$;

-- Raises a validation error. p_where names the operation that caused it.
CREATE OR REPLACE FUNCTION queen.kv_raise_v1(p_fault TEXT, p_where TEXT)
RETURNS VOID
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
    RAISE EXCEPTION '%', split_part(p_fault, ' ', 1)
        USING ERRCODE = CASE WHEN split_part(p_fault, ' ', 1) IN ('kv_key_too_large', 'kv_value_too_large') THEN '22001' ELSE '22023' END,
              TABLE = 'kv', -- tells callers that this is a validation error
              DETAIL = p_where || substr(p_fault, strpos(p_fault, ' ') + 1);
END
$$;

-- (namespace, key): returns true, or raises a validation error.
CREATE OR REPLACE FUNCTION queen.kv_check_names_v1(TEXT, TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
    v_error TEXT := queen.kv_name_fault_v1($1, $2);
BEGIN
    IF v_error IS NOT NULL THEN
        PERFORM queen.kv_raise_v1(v_error, '');
    END IF;
    RETURN TRUE;
END
$$;

-- Returns the text of a JSON string, or NULL for other types, so that a number is not a valid name.
CREATE OR REPLACE FUNCTION queen.kv_text_v1(p_value JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN jsonb_typeof(p_value) = 'string' THEN p_value #>> '{}' END
$$;

-- Reports whether a JSON value is a whole number within bounds.
CREATE OR REPLACE FUNCTION queen.kv_whole_v1(p_value JSONB, p_low NUMERIC, p_high NUMERIC)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN jsonb_typeof(p_value) = 'number'
        THEN p_value::NUMERIC BETWEEN p_low AND p_high AND p_value::NUMERIC = trunc(p_value::NUMERIC)
        ELSE FALSE END
$$;

-- Runs the checks that apply to every operation.
CREATE OR REPLACE FUNCTION queen.kv_op_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN jsonb_typeof(p_op) IS DISTINCT FROM 'object' THEN 'kv_bad_request an operation is an object'
        WHEN (p_op ->> 'op' IN ('get', 'incr', 'put', 'putIfAbsent', 'delete', 'getMany', 'getPrefix')) IS NOT TRUE
            THEN 'kv_unknown_op op must be get, getMany, getPrefix, put, putIfAbsent, delete or incr'
        WHEN p_op ?| '{tenant,tenantId,_tenant}' THEN 'kv_tenant_not_an_input the tenant comes from the caller and cannot be set'
    END
$$;

-- Validates the expiry of a write.
CREATE OR REPLACE FUNCTION queen.kv_expiry_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN p_op ? 'ttlSeconds' AND NOT queen.kv_whole_v1(p_op -> 'ttlSeconds', 1, 100000000000)
            THEN 'kv_bad_ttl ttlSeconds must be a whole number from 1 to 100000000000'
        WHEN (p_op ? 'ttlSeconds') = COALESCE(p_op -> 'forever' = 'true', FALSE)
            THEN 'kv_expiry_not_specified exactly one of ttlSeconds and "forever": true is needed'
    END
$$;

CREATE OR REPLACE FUNCTION queen.kv_required_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN jsonb_typeof(p_op -> 'required') <> 'boolean' THEN 'kv_bad_request required must be true or false' END
$$;

CREATE OR REPLACE FUNCTION queen.kv_incr_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN p_op ? 'expect' THEN 'kv_bad_request incr does not accept expect'
        WHEN jsonb_typeof(p_op -> 'delta') IS DISTINCT FROM 'number'
             OR jsonb_typeof(p_op -> 'min') <> 'number' OR jsonb_typeof(p_op -> 'max') <> 'number'
            THEN 'kv_bad_request delta must be a number, and so must min and max where they are given'
        WHEN octet_length(p_op ->> 'delta') > 65536 OR octet_length(p_op ->> 'min') > 65536 OR octet_length(p_op ->> 'max') > 65536
            THEN 'kv_value_too_large a number has at most 65536 digits'
    END
$$;

-- Returns the size of a value as compact JSON text, with numbers written out in full as they are
-- returned. jsonb prints a space after every comma and colon, so the spaces outside strings are
-- subtracted. Once escaped backslashes and quotes are removed, every other piece between quotes is
-- outside a string.
CREATE OR REPLACE FUNCTION queen.kv_value_size_v1(p_value JSONB)
RETURNS BIGINT
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
DECLARE
    v_text TEXT := p_value::TEXT;
BEGIN
    RETURN octet_length(v_text) - (
        SELECT sum(octet_length(s.piece) - octet_length(replace(s.piece, ' ', '')))
        FROM string_to_table(replace(replace(v_text, chr(92) || chr(92), ''), chr(92) || '"', ''), '"') WITH ORDINALITY AS s (piece, ord)
        WHERE s.ord % 2 = 1);
END
$$;

-- Validates the value of a put. The exact size is computed only if the plain text is too long.
CREATE OR REPLACE FUNCTION queen.kv_put_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN NOT p_op ? 'value' THEN 'kv_bad_request value is missing; null is a value'
        WHEN octet_length((p_op -> 'value')::TEXT) <= 65536 THEN NULL
        WHEN queen.kv_value_size_v1(p_op -> 'value') > 65536 THEN 'kv_value_too_large a value has at most 65536 bytes as JSON text'
    END
$$;

CREATE OR REPLACE FUNCTION queen.kv_expect_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN p_op ? 'expect' AND NOT queen.kv_whole_v1(p_op -> 'expect', 0, 'Infinity')
            THEN 'kv_bad_expect expect must be a whole number, 0 or above'
        WHEN p_op ->> 'op' = 'putIfAbsent' AND p_op -> 'expect' <> '0' THEN 'kv_bad_expect expect of putIfAbsent can only be 0'
    END
$$;

-- Returns the page length: 100 by default, clamped to between 1 and 1000.
CREATE OR REPLACE FUNCTION queen.kv_limit_v1(p_limit JSONB)
RETURNS INT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN jsonb_typeof(p_limit) = 'number' THEN greatest(least(p_limit::NUMERIC, 1000), 1)::INT ELSE 100 END
$$;

-- Validates getMany and getPrefix.
CREATE OR REPLACE FUNCTION queen.kv_many_fault_v1(p_op JSONB, p_in_wire BOOLEAN)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
    v_ns    TEXT := queen.kv_text_v1(p_op -> 'ns');
    v_error TEXT;
BEGIN
    IF p_op ->> 'op' = 'getPrefix' THEN
        RETURN CASE
            WHEN p_in_wire THEN 'kv_get_prefix_not_allowed_in_transaction getPrefix is not allowed in a transaction'
            WHEN (queen.kv_text_v1(p_op -> 'prefix') <> '') IS NOT TRUE THEN 'kv_prefix_required prefix must be a text that is not empty'
            ELSE COALESCE(queen.kv_name_fault_v1(v_ns, p_op ->> 'prefix'), CASE
                WHEN COALESCE(jsonb_typeof(p_op -> 'after'), 'null') NOT IN ('string', 'null')
                     OR COALESCE(jsonb_typeof(p_op -> 'keysOnly'), 'null') NOT IN ('boolean', 'null')
                     OR p_op -> 'limit' <> 'null' AND NOT queen.kv_whole_v1(p_op -> 'limit', '-Infinity', 'Infinity')
                    THEN 'kv_bad_request after must be a text, limit a whole number, keysOnly true or false' END)
        END;
    END IF;
    IF jsonb_typeof(p_op -> 'keys') IS DISTINCT FROM 'array' THEN
        RETURN 'kv_bad_request keys must be an array of texts';
    END IF;
    v_error := queen.kv_name_fault_v1(v_ns, 'any');
    FOR v_i IN 0 .. jsonb_array_length(p_op -> 'keys') - 1 LOOP
        EXIT WHEN v_error IS NOT NULL;
        v_error := queen.kv_name_fault_v1(v_ns, queen.kv_text_v1(p_op -> 'keys' -> v_i));
    END LOOP;
    RETURN v_error;
END
$$;

-- Validates the namespace and key of a single-key operation.
CREATE OR REPLACE FUNCTION queen.kv_key_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN jsonb_typeof(p_op -> 'ns') = 'string' AND jsonb_typeof(p_op -> 'key') = 'string'
            THEN queen.kv_name_fault_v1(p_op ->> 'ns', p_op ->> 'key')
        ELSE queen.kv_name_fault_v1(queen.kv_text_v1(p_op -> 'ns'), queen.kv_text_v1(p_op -> 'key'))
    END
$$;

-- Returns the first validation error of an operation, or NULL.
CREATE OR REPLACE FUNCTION queen.kv_fault_v1(p_op JSONB, p_in_wire BOOLEAN)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
    v_kind TEXT := p_op ->> 'op';
BEGIN
    IF v_kind = 'get' THEN
        RETURN COALESCE(queen.kv_op_fault_v1(p_op), queen.kv_key_fault_v1(p_op));
    ELSIF v_kind = 'incr' THEN
        RETURN COALESCE(queen.kv_op_fault_v1(p_op), queen.kv_key_fault_v1(p_op),
            queen.kv_expiry_fault_v1(p_op), queen.kv_incr_fault_v1(p_op), queen.kv_required_fault_v1(p_op));
    ELSIF v_kind = 'put' OR v_kind = 'putIfAbsent' THEN
        RETURN COALESCE(queen.kv_op_fault_v1(p_op), queen.kv_key_fault_v1(p_op),
            queen.kv_expiry_fault_v1(p_op), queen.kv_put_fault_v1(p_op), queen.kv_expect_fault_v1(p_op), queen.kv_required_fault_v1(p_op));
    ELSIF v_kind = 'delete' THEN
        RETURN COALESCE(queen.kv_op_fault_v1(p_op), queen.kv_key_fault_v1(p_op),
            queen.kv_expect_fault_v1(p_op), queen.kv_required_fault_v1(p_op));
    ELSIF v_kind = 'getMany' OR v_kind = 'getPrefix' THEN
        RETURN COALESCE(queen.kv_op_fault_v1(p_op), queen.kv_many_fault_v1(p_op, p_in_wire));
    END IF;
    RETURN queen.kv_op_fault_v1(p_op);
END
$$;

-- Returns how many keys an operation counts towards the limit of a call.
CREATE OR REPLACE FUNCTION queen.kv_cost_v1(p_op JSONB)
RETURNS INT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE p_op ->> 'op'
        WHEN 'getMany' THEN CASE WHEN jsonb_typeof(p_op -> 'keys') = 'array' THEN jsonb_array_length(p_op -> 'keys') END
        WHEN 'getPrefix' THEN queen.kv_limit_v1(p_op -> 'limit')
        ELSE 1 END
$$;

-- Joins an operation's namespace and key for comparison, or returns NULL for a multi-key read. The
-- separator sorts below every namespace character, so the result sorts like the pair.
CREATE OR REPLACE FUNCTION queen.kv_name_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_op ->> 'op' NOT IN ('getMany', 'getPrefix') THEN (p_op ->> 'ns') || chr(1) || (p_op ->> 'key') END
$$;

-- Raises the first validation error of a call that is known to have one.
CREATE OR REPLACE FUNCTION queen.kv_raise_first_v1(p_ops JSONB, p_in_wire BOOLEAN)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_max     INT := CASE WHEN p_in_wire THEN 256 ELSE 4096 END;
    v_keys    INT := 0;
    v_op      JSONB;
    v_error   TEXT;
    v_written TEXT[] := '{}';
BEGIN
    FOR v_i IN 0 .. jsonb_array_length(p_ops) - 1 LOOP
        v_op := p_ops -> v_i;
        v_error := queen.kv_fault_v1(v_op, p_in_wire);
        v_keys := v_keys + queen.kv_cost_v1(v_op);
        IF v_error IS NOT NULL THEN
            NULL;
        ELSIF v_op ->> 'op' IN ('put', 'putIfAbsent', 'delete', 'incr') AND queen.kv_name_v1(v_op) = ANY (v_written) THEN
            v_error := 'kv_duplicate_key_in_call an earlier operation writes the same key';
        ELSIF v_keys > v_max THEN
            v_error := format('kv_too_many_keys %s keys so far, and at most %s', v_keys, v_max);
        ELSIF v_op ->> 'op' IN ('put', 'putIfAbsent', 'delete', 'incr') THEN
            v_written := v_written || queen.kv_name_v1(v_op);
        END IF;
        IF v_error IS NOT NULL THEN
            PERFORM queen.kv_raise_v1(v_error, format('operation %s: ', v_i));
        END IF;
    END LOOP;
END
$$;
