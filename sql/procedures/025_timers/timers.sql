-- Timers, which are messages that are delivered later: scheduling, cancelling and reading.
-- Delivery starts in claim.sql.
--
-- Only the database clock is used. The p_now parameters exist for tests, and NULL means the start
-- of the transaction.
--
-- Locks: rows of queen.log_timers in ascending byte order of (queue, timer_key) within one tenant.
-- They are taken after key/value rows and before any row of the log (invariant lock-order).

-- Returns a text that sorts above every key that a client may use, and is too long to be one.
CREATE OR REPLACE FUNCTION queen.log_timer_keys_end_v1()
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT repeat(chr(1114111), 257)
$$;

-- Returns the key to which a claimed timer moves when a new timer takes its own. The holder of the claim can derive it.
CREATE OR REPLACE FUNCTION queen.log_timer_moved_key_v1(p_token UUID)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT queen.log_timer_keys_end_v1() || p_token::TEXT
$$;

-- Returns the first validation error of an operation, or NULL. The name limits are those of the
-- log, because the timer will become a message: a queue name over 255 characters could never be
-- created.
CREATE OR REPLACE FUNCTION queen.log_timer_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
AS $$
DECLARE
    v_queue    TEXT;
    v_key      TEXT;
    v_schedule BOOLEAN := p_op ->> 'op' IN ('schedule', 'reschedule');
BEGIN
    IF jsonb_typeof(p_op) IS DISTINCT FROM 'object' THEN
        RETURN 'is not an object';
    ELSIF p_op ?| '{producerSub,producer_sub,messageId,message_id,tenant,tenantId,_tenant,tenant_id,deliverAt,deliver_at,delaySeconds,delay_seconds,attempts,claimToken,claim_token,claimedUntil}' THEN
        RETURN (
            SELECT format('the field %I is not an input', f.name)
            FROM unnest('{producerSub,producer_sub,messageId,message_id,tenant,tenantId,_tenant,tenant_id,deliverAt,deliver_at,delaySeconds,delay_seconds,attempts,claimToken,claim_token,claimedUntil}'::TEXT[]) AS f (name)
            WHERE p_op ? f.name
            LIMIT 1);
    ELSIF v_schedule IS NOT TRUE AND (p_op ->> 'op' = 'cancel') IS NOT TRUE THEN
        RETURN 'op must be schedule, reschedule or cancel';
    END IF;
    v_queue := queen.kv_text_v1(p_op -> 'queue');
    v_key := queen.kv_text_v1(p_op -> 'timerKey');
    RETURN CASE
        WHEN (v_queue <> '') IS NOT TRUE OR (v_key <> '') IS NOT TRUE THEN 'queue and timerKey must be texts that are not empty'
        WHEN length(v_queue) > 255 THEN 'queue has more than 255 characters'
        WHEN octet_length(v_key) > 1024 THEN 'timerKey has more than 1024 bytes'
        WHEN p_op -> 'partition' <> 'null' AND (queen.kv_text_v1(p_op -> 'partition') <> '') IS NOT TRUE
            THEN 'partition must be a text that is not empty'
        WHEN octet_length(p_op ->> 'partition') > 1024 THEN 'partition has more than 1024 bytes'
        WHEN v_schedule THEN queen.log_timer_plan_fault_v1(p_op)
    END;
END
$$;

-- Validates the fields that only schedule and reschedule have.
CREATE OR REPLACE FUNCTION queen.log_timer_plan_fault_v1(p_op JSONB)
RETURNS TEXT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE
        WHEN jsonb_typeof(p_op -> 'delayMs') IS DISTINCT FROM 'number' THEN 'delayMs must be a number of milliseconds'
        WHEN abs((p_op -> 'delayMs')::NUMERIC) > 10000000000000 THEN 'delayMs must lie within 10000000000000 milliseconds'
        WHEN jsonb_typeof(p_op -> 'txn') NOT IN ('string', 'null') THEN 'txn must be a text'
        WHEN octet_length(p_op ->> 'txn') > 1024 THEN 'txn has more than 1024 bytes'
        WHEN jsonb_typeof(p_op -> 'payload') IS DISTINCT FROM 'string' THEN 'payload must be a base64 text'
        WHEN jsonb_typeof(p_op -> 'ordered') NOT IN ('boolean', 'null') THEN 'ordered must be true or false'
        WHEN jsonb_typeof(p_op -> 'payloadZstd') NOT IN ('boolean', 'null') OR jsonb_typeof(p_op -> 'encrypted') NOT IN ('boolean', 'null')
            THEN 'payloadZstd and encrypted must be true or false'
        -- This avoids a regular expression, which would cost as much as the insert.
        WHEN p_op -> '_messageId' <> 'null' AND (
                length(p_op ->> '_messageId') = 36 AND translate(p_op ->> '_messageId', '0123456789abcdefABCDEF', '') = '----'
                AND substr(p_op ->> '_messageId', 9, 1) || substr(p_op ->> '_messageId', 14, 1)
                    || substr(p_op ->> '_messageId', 19, 1) || substr(p_op ->> '_messageId', 24, 1) = '----') IS NOT TRUE
            THEN '_messageId must be a UUID'
        WHEN p_op ? 'headers' THEN queen.headers_fault_v1(p_op -> 'headers')
    END
$$;

-- Schedules or reschedules one timer. A claimed timer is not replaced: it moves to a key that no client can
-- name, is delivered from there, and leaves its key to the new timer (invariant timers-are-applied).
--
-- The broker adds "_sealed": true to an operation whose payload it has encrypted.
CREATE OR REPLACE FUNCTION queen.log_timer_schedule_v1(p_tenant UUID, p_op JSONB, p_producer_sub TEXT, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_id        UUID := COALESCE((p_op ->> '_messageId')::UUID, gen_random_uuid());
    v_txn       TEXT := COALESCE(NULLIF(p_op ->> 'txn', ''), v_id::TEXT);
    -- Round to microseconds, because a number too small for FLOAT8 would raise an error.
    v_at        TIMESTAMPTZ := p_now + round((p_op -> 'delayMs')::NUMERIC, 3)::FLOAT8 * INTERVAL '1 millisecond';
    v_payload   BYTEA := decode(p_op ->> 'payload', 'base64');
    v_zstd      BOOLEAN := COALESCE(p_op -> 'payloadZstd' = 'true', FALSE);
    v_key_id    TEXT := CASE WHEN p_op -> '_sealed' = 'true' THEN queen.current_key_id_v1() END;
    v_encrypted BOOLEAN := v_key_id IS NOT NULL OR COALESCE(p_op -> 'encrypted' = 'true', FALSE);
    v_partition TEXT := queen.log_stored_name_v1(COALESCE(p_op ->> 'partition', 'Default'), p_op -> 'ordered' <> 'false');
    v_headers   JSONB := NULLIF(NULLIF(p_op -> 'headers', 'null'), '{}');
    v_status    TEXT;
BEGIN
    IF v_key_id IS NULL AND queen.queue_encrypts_v1(p_tenant, p_op ->> 'queue') THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    LOOP
        INSERT INTO queen.log_timers AS t (tenant_id, queue, timer_key, "partition", deliver_at, txn, message_id, payload,
            payload_zstd, encrypted, key_id, headers, producer_sub, created_at, updated_at)
        VALUES (p_tenant, p_op ->> 'queue', p_op ->> 'timerKey', v_partition, v_at, v_txn, v_id, v_payload,
            v_zstd, v_encrypted, v_key_id, v_headers, NULLIF(p_producer_sub, ''), p_now, p_now)
        ON CONFLICT (tenant_id, queue, timer_key) DO NOTHING;
        IF FOUND THEN
            v_status := 'scheduled';
            EXIT;
        END IF;
        UPDATE queen.log_timers AS t
        SET "partition" = v_partition, deliver_at = v_at, txn = v_txn, message_id = v_id, payload = v_payload,
            payload_zstd = v_zstd, encrypted = v_encrypted, key_id = v_key_id, producer_sub = NULLIF(p_producer_sub, ''),
            headers = v_headers, attempts = 0, last_error = NULL, claimed_until = NULL, claim_token = NULL, updated_at = p_now
        WHERE t.tenant_id = p_tenant AND t.queue = p_op ->> 'queue' AND t.timer_key = p_op ->> 'timerKey'
          AND NOT queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now);
        IF FOUND THEN
            v_status := 'rescheduled';
            EXIT;
        END IF;
        -- If this finds no row, the timer was fired or released between two statements. The loop handles both.
        UPDATE queen.log_timers AS t
        SET timer_key = queen.log_timer_moved_key_v1(t.claim_token), former_key = t.timer_key
        WHERE t.tenant_id = p_tenant AND t.queue = p_op ->> 'queue' AND t.timer_key = p_op ->> 'timerKey'
          AND queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now);
    END LOOP;
    RETURN jsonb_build_object('ok', TRUE, 'status', v_status, 'queue', p_op -> 'queue', 'timerKey', p_op -> 'timerKey',
        'txn', v_txn, 'messageId', v_id, 'deliverAt', queen.iso_us_v1(v_at));
END
$$;

-- Cancels one timer. For a claimed timer it is too late, unless the operation has "_force": true, as in a
-- transaction. The fire then finds the timer gone, and reports its segment as stale.
CREATE OR REPLACE FUNCTION queen.log_timer_cancel_v1(p_tenant UUID, p_op JSONB, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_txn     TEXT;
    v_claimed BOOLEAN;
BEGIN
    LOOP
        DELETE FROM queen.log_timers AS t
        WHERE t.tenant_id = p_tenant AND t.queue = p_op ->> 'queue' AND t.timer_key = p_op ->> 'timerKey'
          AND (p_op -> '_force' = 'true' OR NOT queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now))
        RETURNING t.txn INTO v_txn;
        IF FOUND THEN
            RETURN jsonb_build_object('ok', TRUE, 'status', 'cancelled', 'queue', p_op -> 'queue', 'timerKey', p_op -> 'timerKey', 'txn', v_txn);
        END IF;
        SELECT queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now) INTO v_claimed
        FROM queen.log_timers AS t
        WHERE t.tenant_id = p_tenant AND t.queue = p_op ->> 'queue' AND t.timer_key = p_op ->> 'timerKey';
        IF NOT FOUND THEN
            RETURN jsonb_build_object('ok', FALSE, 'status', 'absent', 'queue', p_op -> 'queue', 'timerKey', p_op -> 'timerKey',
                'txn', queen.kv_text_v1(p_op -> 'txn'));
        ELSIF v_claimed AND p_op -> '_force' IS DISTINCT FROM 'true' THEN
            RETURN jsonb_build_object('ok', FALSE, 'status', 'too_late', 'queue', p_op -> 'queue', 'timerKey', p_op -> 'timerKey');
        END IF;
    END LOOP;
END
$$;

-- Reports whether a sweeper has claimed a timer, which needs both a token and an unexpired claimed_until.
-- A claimed_until without a token is a backoff.
CREATE OR REPLACE FUNCTION queen.log_timer_claimed_v1(p_token UUID, p_until TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT p_token IS NOT NULL AND (p_until > p_now) IS TRUE
$$;

-- Applies one tenant's schedule, reschedule and cancel operations atomically, in (queue, timerKey)
-- order, and returns the results by position. Everything is validated before the first write except
-- the base64 payloads, whose decoder raises its own errors (also 22023).
CREATE OR REPLACE FUNCTION queen.log_timers_apply_v1(
    p_ops          JSONB,
    p_tenant       UUID,
    p_producer_sub TEXT DEFAULT NULL,
    p_now          TIMESTAMPTZ DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
DECLARE
    v_now   TIMESTAMPTZ := COALESCE(p_now, now());
    v_n     INT := 0;
    v_error TEXT;
    v_seen  TEXT[] := '{}';
    v_name  TEXT;
    v_out   JSONB[];
    v_ids   UUID[];
    r       RECORD;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF jsonb_typeof(p_ops) IS DISTINCT FROM 'array' OR p_tenant IS NULL THEN
        RAISE EXCEPTION 'QTIMER %', CASE WHEN p_tenant IS NULL THEN 'a tenant is needed' ELSE 'the operations must be an array' END
            USING ERRCODE = '22023', TABLE = 'log_timers';
    END IF;
    v_n := jsonb_array_length(p_ops);
    FOR v_i IN 0 .. v_n - 1 LOOP
        v_error := queen.log_timer_fault_v1(p_ops -> v_i);
        IF v_error IS NULL AND v_n > 1 THEN
            v_name := length(p_ops -> v_i ->> 'queue') || ':' || (p_ops -> v_i ->> 'queue') || (p_ops -> v_i ->> 'timerKey');
            IF v_name = ANY (v_seen) THEN
                v_error := 'an earlier one names the same queue and timerKey';
            END IF;
            v_seen := v_seen || v_name;
        END IF;
        IF v_error IS NOT NULL THEN
            RAISE EXCEPTION 'QTIMER operation %: %', v_i, v_error USING ERRCODE = '22023', TABLE = 'log_timers', HINT =
                'A schedule is {"op": "schedule", "queue", "timerKey", "delayMs", "payload"}, and optionally "txn", "partition", "payloadZstd", "encrypted", "headers"; a cancel {"op": "cancel", "queue", "timerKey"}. Tenant, message id, producer and the instant of delivery are the server''s.';
        END IF;
    END LOOP;
    IF v_n = 0 THEN
        RETURN '[]';
    END IF;

    v_out := array_fill(NULL::JSONB, ARRAY[v_n]);
    FOR r IN
        SELECT u.op, u.ord::INT AS ord
        FROM jsonb_array_elements(p_ops) WITH ORDINALITY AS u (op, ord)
        ORDER BY u.op ->> 'queue' COLLATE "C", u.op ->> 'timerKey' COLLATE "C"
    LOOP
        IF r.op ->> 'op' = 'cancel' THEN
            v_out[r.ord] := queen.log_timer_cancel_v1(p_tenant, r.op, v_now);
        ELSE
            -- Timers with equal due times are delivered in the order of their ids. A broker's ids ascend by position too.
            IF r.op ->> '_messageId' IS NULL THEN
                v_ids := COALESCE(v_ids, ARRAY(SELECT gen_random_uuid() FROM generate_series(1, v_n) ORDER BY 1));
                r.op := r.op || jsonb_build_object('_messageId', v_ids[r.ord]);
            END IF;
            v_out[r.ord] := queen.log_timer_schedule_v1(p_tenant, r.op, p_producer_sub, v_now);
        END IF;
    END LOOP;
    IF array_position(v_out, NULL) IS NOT NULL THEN
        RAISE EXCEPTION 'QTIMER misaligned results' USING ERRCODE = 'internal_error';
    END IF;
    RETURN to_jsonb(v_out);
END
$$;

-- Formats a timer for a response, without its payload.
CREATE OR REPLACE FUNCTION queen.log_timer_view_v1(t queen.log_timers, p_now TIMESTAMPTZ)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT queen.log_name_json_v1('partition', t."partition") || jsonb_build_object('queue', t.queue, 'timerKey', COALESCE(t.former_key, t.timer_key),
        'deliverAt', queen.iso_us_v1(t.deliver_at), 'txn', t.txn, 'messageId', t.message_id,
        'payloadZstd', t.payload_zstd, 'encrypted', t.encrypted, 'producerSub', t.producer_sub,
        'attempts', t.attempts, 'lastError', t.last_error,
        'claimed', queen.log_timer_claimed_v1(t.claim_token, t.claimed_until, p_now),
        'createdAt', queen.iso_us_v1(t.created_at), 'updatedAt', queen.iso_us_v1(t.updated_at))
        || CASE WHEN t.headers IS NULL THEN '{}' ELSE jsonb_build_object('headers', t.headers) END
$$;

-- Returns one timer with its stored payload, in base64 without line breaks.
CREATE OR REPLACE FUNCTION queen.log_timers_peek_v1(p_tenant UUID, p_queue TEXT, p_timer_key TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
DECLARE
    t queen.log_timers%ROWTYPE;
BEGIN
    SELECT x.* INTO t FROM queen.log_timers AS x WHERE x.tenant_id = p_tenant AND x.queue = p_queue AND x.timer_key = p_timer_key;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('found', FALSE, 'queue', p_queue, 'timerKey', p_timer_key);
    END IF;
    RETURN queen.log_timer_view_v1(t, now())
        || jsonb_build_object('found', TRUE, 'payload', replace(encode(t.payload, 'base64'), E'\n', ''));
END
$$;

-- Returns a page of a queue's timers in key order. It ends early if their headers exceed page_bytes_v1.
CREATE OR REPLACE FUNCTION queen.log_timers_list_v1(p_tenant UUID, p_queue TEXT, p_after TEXT DEFAULT NULL, p_limit INT DEFAULT 100)
RETURNS JSONB
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
    v_limit INT := greatest(least(COALESCE(p_limit, 100), 1000), 1);
    v_rows  JSONB;
    v_more  BOOLEAN;
    v_last  TEXT;
BEGIN
    IF p_tenant IS NULL OR COALESCE(p_queue, '') = '' THEN
        RAISE EXCEPTION 'QTIMER a tenant and a queue are needed' USING ERRCODE = '22023', TABLE = 'log_timers';
    END IF;
    -- Build the JSON inside the subquery, because passing out whole rows would copy the payloads.
    SELECT COALESCE(jsonb_agg(p.row ORDER BY p.timer_key) FILTER (WHERE p.fits), '[]'), COALESCE(bool_or(NOT p.fits), FALSE),
           max(p.timer_key) FILTER (WHERE p.fits)
    INTO v_rows, v_more, v_last
    FROM (
        SELECT queen.log_timer_view_v1(t, now()) AS row, t.timer_key,
               row_number() OVER w <= v_limit AND sum(COALESCE(octet_length(t.headers::TEXT), 0)) OVER w <= queen.page_bytes_v1() AS fits
        FROM queen.log_timers AS t
        WHERE t.tenant_id = p_tenant AND t.queue = p_queue AND t.timer_key > COALESCE(p_after, '')
          AND t.timer_key < queen.log_timer_keys_end_v1()
        WINDOW w AS (ORDER BY t.timer_key ROWS UNBOUNDED PRECEDING)
        ORDER BY t.timer_key
        LIMIT v_limit + 1
    ) AS p;
    RETURN jsonb_build_object('rows', v_rows, 'truncated', v_more, 'nextAfter', CASE WHEN v_more THEN v_last END);
END
$$;

-- Counts a queue's timers whose key starts with the literal p_prefix.
CREATE OR REPLACE FUNCTION queen.log_timers_count_v1(p_tenant UUID, p_queue TEXT, p_prefix TEXT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_end TEXT := COALESCE(queen.kv_prefix_end_v1(p_prefix), queen.log_timer_keys_end_v1());
BEGIN
    IF p_tenant IS NULL OR COALESCE(p_queue, '') = '' THEN
        RAISE EXCEPTION 'QTIMER a tenant and a queue are needed' USING ERRCODE = '22023', TABLE = 'log_timers';
    END IF;
    RETURN (
        SELECT count(*)
        FROM queen.log_timers AS t
        WHERE t.tenant_id = p_tenant AND t.queue = p_queue
          AND t.timer_key >= COALESCE(p_prefix, '') AND t.timer_key < v_end AND starts_with(t.timer_key, COALESCE(p_prefix, ''))
    );
END
$$;
