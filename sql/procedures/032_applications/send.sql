-- queen.send, with which an application sends a message from its own transaction.
--
-- Locks: only those of a SELECT, and of an INSERT into log_staged or log_staged_delayed. It locks no row of the log.

-- Does the work of queen.send with the rights of the schema's owner.
--
-- PostgreSQL prepares each expression anew in every transaction that reaches it, which is most of the
-- cost of a call. The usual message therefore passes its checks in one condition.
--
-- The caller chooses the session's settings and the collation of the arguments, so the body uses
-- E'' strings and COLLATE "C".
CREATE OR REPLACE FUNCTION queen.application_send_v1(
    p_caller       queen.application_caller,
    queue          TEXT,
    payload        JSONB,
    "partition"    TEXT,
    transaction_id TEXT,
    headers        JSONB,
    deliver_at     TIMESTAMPTZ,
    ordered        BOOLEAN DEFAULT TRUE
)
RETURNS UUID
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_payload TEXT := payload;
    -- A version 7 UUID: the time in 4096ths of a millisecond, with the version before the fraction,
    -- followed by the variant and the random bits of a version 4 UUID.
    v_id      UUID := lpad(overlay(to_hex((date_part('epoch', clock_timestamp()) * 4096000)::BIGINT) PLACING '7' FROM 12 FOR 0), 16, '0')
                      || right(gen_random_uuid()::TEXT, 17);
    v_problem TEXT;
    v_tenant  UUID;
    v_window  INT;
BEGIN
    -- An operator who revokes queen.send expects that to be enough.
    IF has_function_privilege(p_caller, 'queen.send(text, jsonb, text, text, jsonb, timestamptz, boolean)'::regprocedure, 'EXECUTE') IS NOT TRUE THEN
        RAISE EXCEPTION 'permission denied for function send' USING ERRCODE = 'insufficient_privilege';
    END IF;
    IF (queue COLLATE "C" <> '' AND "partition" COLLATE "C" <> '' AND COALESCE(transaction_id, '-') COLLATE "C" <> ''
        AND octet_length(concat(queue, "partition", transaction_id)) <= 255
        AND concat(queue, "partition", transaction_id) COLLATE "C" !~ E'[\\x01-\\x1f\\x7f-\\x9f]'
        AND octet_length(v_payload) <= 1024 AND headers IS NULL AND deliver_at IS NULL) IS NOT TRUE
    THEN
        IF queue IS NULL OR payload IS NULL THEN
            RAISE EXCEPTION USING ERRCODE = 'null_value_not_allowed', MESSAGE = CASE
                WHEN queue IS NULL THEN 'queue is NULL; a name of 1 to 255 characters is needed'
                ELSE 'payload is NULL; any JSON value is allowed, including ''null''::jsonb' END;
        END IF;
        v_problem := CASE
            WHEN length(queue) NOT BETWEEN 1 AND 255 THEN 'queue must have 1 to 255 characters, not ' || length(queue)
            WHEN octet_length("partition") > 1024 THEN 'partition is longer than the 1024 bytes that are allowed'
            WHEN octet_length(transaction_id) > 1024 THEN 'transaction_id is longer than the 1024 bytes that are allowed'
            WHEN queue COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]'
                THEN 'queue has a control character; any other character is allowed'
            WHEN "partition" COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]'
                THEN 'partition has a control character; any other character is allowed'
            WHEN transaction_id COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]'
                THEN 'transaction_id has a control character; any other character is allowed'
            WHEN octet_length(v_payload) > 16777216
                THEN 'payload is longer as text than the 16777216 bytes (16 MiB) that are allowed'
            WHEN payload @? 'strict $.**{512} ? (@.type() == "array" || @.type() == "object")'
                THEN 'payload is nested deeper than the 512 levels that are allowed'
            WHEN NOT isfinite(deliver_at) THEN 'deliver_at is infinite; a finite time is allowed, or NULL to deliver at once'
            WHEN headers IS NOT NULL THEN queen.headers_fault_v1(headers)
        END;
        IF v_problem IS NOT NULL THEN
            RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = v_problem;
        END IF;

        -- As in a push, an empty value counts as absent.
        "partition" := COALESCE(NULLIF("partition" COLLATE "C", ''), 'Default');
        transaction_id := NULLIF(transaction_id COLLATE "C", '');
        headers := NULLIF(NULLIF(headers, 'null'), '{}');
    END IF;

    IF NOT ordered THEN
        "partition" := queen.log_stored_name_v1("partition", FALSE);
    END IF;

    -- This saves the call of application_tenant_v2 for a role with a grant of its own for all queues, and for the owner.
    v_tenant := queen.application_require_active_v1(COALESCE(
        (SELECT NULLIF(a.tenant_id, queen.deleted_tenant_v1()) FROM queen.application_roles AS a
         WHERE a.role = to_regrole(quote_ident(COALESCE(NULLIF(current_setting('role'), 'none'), session_user)))
           AND a.role_name = COALESCE(NULLIF(current_setting('role'), 'none'), session_user) AND a.queues IS NULL LIMIT 1),
        CASE WHEN session_user = current_user AND current_setting('role') = 'none' AND NOT EXISTS (
                 SELECT FROM queen.application_roles AS a WHERE a.role_name = session_user OR a.role = to_regrole(quote_ident(session_user)))
             THEN '00000000-0000-0000-0000-000000000001'
             ELSE queen.application_tenant_v2(p_caller, queue, NULL) END));
    IF queen.queue_encrypts_v1(v_tenant, queue) THEN
        PERFORM queen.application_require_plaintext_v1(p_caller, queue);
    END IF;

    -- Stored ids are not checked here. Only the services can hash an id, and without their watermarks every call would read
    -- the partition's whole dedup window. The sweeper reports such a duplicate instead. It also does if deliver_at has passed,
    -- because with now() that depends on how long the caller's transaction has run.
    IF deliver_at > clock_timestamp() THEN
        -- In serializable transactions this lookup would make unrelated senders conflict.
        IF transaction_id IS NOT NULL AND current_setting('transaction_isolation') <> 'serializable' THEN
            v_window := COALESCE((queen.queue_or_defaults_v1(v_tenant, queue)).dedup_window_seconds,
                (SELECT o.r_default::INT FROM queen.queue_option_table_v1() AS o WHERE o.r_key = 'dedupWindowSeconds'));
            IF v_window > 0 AND queen.log_delayed_original_v1(v_tenant, queue COLLATE "default", "partition" COLLATE "default",
                transaction_id COLLATE "default", deliver_at, make_interval(secs => v_window), NULL) IS NOT NULL
            THEN
                RETURN NULL;
            END IF;
        END IF;
        INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", txn, payload, headers, report_duplicate)
        VALUES (deliver_at, v_tenant, v_id, queue, "partition", transaction_id, v_payload, headers, TRUE);
    ELSE
        INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", txn, payload, headers, report_duplicate)
        VALUES (queen.log_staged_shard_v1(queue, "partition"), v_tenant, v_id, queue, "partition", transaction_id, v_payload, headers,
                deliver_at IS NOT NULL);
    END IF;
    RETURN v_id;
END
$$;

-- Stages a message and returns its id, or NULL for a duplicate of a delayed message that waits. A sweeper moves it into
-- the log after the commit. The function runs with its caller's rights, because only then is current_user the caller.
CREATE OR REPLACE FUNCTION queen.send(
    queue          TEXT,
    payload        JSONB,
    "partition"    TEXT DEFAULT 'Default',
    transaction_id TEXT DEFAULT NULL,
    headers        JSONB DEFAULT NULL,
    deliver_at     TIMESTAMPTZ DEFAULT NULL,
    ordered        BOOLEAN DEFAULT TRUE
)
RETURNS UUID
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN queen.application_send_v1(CURRENT_USER::TEXT COLLATE "default", queue, payload, "partition", transaction_id, headers, deliver_at, ordered);
END
$$;
