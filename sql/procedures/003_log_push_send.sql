-- queen.send, with which an application sends a message from its own transaction.
--
-- Locks: only those of an INSERT into log_staged or log_staged_delayed, and none of the log.
-- Re-applying is safe: CREATE OR REPLACE keeps the privileges of the function.

BEGIN;

-- Stages a message and returns its id. A sweeper moves it into the log after the commit.
--
-- The caller chooses the session's settings and the collation of the arguments, so the body uses
-- E'' strings and COLLATE "C".
CREATE OR REPLACE FUNCTION queen.send(
    queue          TEXT,
    payload        JSONB,
    "partition"    TEXT DEFAULT 'Default',
    transaction_id TEXT DEFAULT NULL,
    headers        JSONB DEFAULT NULL,
    deliver_at     TIMESTAMPTZ DEFAULT NULL
)
RETURNS UUID
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
    v_tenant    UUID := queen.application_tenant_v1();
    v_partition TEXT := COALESCE(NULLIF("partition" COLLATE "C", ''), 'Default');
    v_payload   TEXT := payload::TEXT;
    v_micros    BIGINT := date_part('epoch', clock_timestamp()) * 1000000;
    -- A version 7 UUID like a broker's: milliseconds, the version, steps of 256 ns, and random bits.
    v_id        UUID := encode(overlay(uuid_send(gen_random_uuid())
                               PLACING int8send((v_micros / 1000 << 16) | 28672 | (v_micros % 1000 * 1000 >> 8)) FROM 1), 'hex');
    v_problem   TEXT;
BEGIN
    IF queue IS NULL OR payload IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'null_value_not_allowed', MESSAGE = CASE
            WHEN queue IS NULL THEN 'queue is NULL; a name of 1 to 255 characters is needed'
            ELSE 'payload is NULL; any JSON value is allowed, including ''null''::jsonb' END;
    END IF;
    v_problem := CASE
        WHEN length(queue) NOT BETWEEN 1 AND 255 THEN 'queue must have 1 to 255 characters, not ' || length(queue)
        WHEN octet_length(v_partition) > 1024 THEN 'partition is longer than the 1024 bytes that are allowed'
        WHEN octet_length(transaction_id) > 1024 THEN 'transaction_id is longer than the 1024 bytes that are allowed'
        WHEN queue COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]' THEN 'queue has a control character; any other character is allowed'
        WHEN v_partition COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]' THEN 'partition has a control character; any other character is allowed'
        WHEN transaction_id COLLATE "C" ~ E'[\\x01-\\x1f\\x7f-\\x9f]' THEN 'transaction_id has a control character; any other character is allowed'
        WHEN NOT isfinite(deliver_at) THEN 'deliver_at is infinite; a finite time is allowed, or NULL to deliver at once'
        WHEN headers IS NOT NULL THEN queen.headers_fault_v1(headers)
    END;
    IF v_problem IS NOT NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = v_problem;
    END IF;
    -- A shorter text cannot be nested too deeply.
    IF octet_length(v_payload) > 1024 THEN
        IF octet_length(v_payload) > 16777216 THEN
            RAISE EXCEPTION 'payload has % bytes as text; at most 16777216 (16 MiB) are allowed', octet_length(v_payload)
                USING ERRCODE = 'program_limit_exceeded';
        ELSIF payload @? 'strict $.**{512} ? (@.type() == "array" || @.type() == "object")' THEN
            RAISE EXCEPTION 'payload is nested deeper than the 512 levels that are allowed' USING ERRCODE = 'program_limit_exceeded';
        END IF;
    END IF;

    IF deliver_at > clock_timestamp() THEN
        INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", txn, payload, headers)
        VALUES (deliver_at, v_tenant, v_id, queue, v_partition,
                NULLIF(transaction_id COLLATE "C", ''), v_payload, NULLIF(NULLIF(headers, 'null'), '{}'));
    ELSE
        INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", txn, payload, headers)
        VALUES (queen.log_staged_shard_v1(queue, v_partition), v_tenant, v_id, queue, v_partition,
                NULLIF(transaction_id COLLATE "C", ''), v_payload, NULLIF(NULLIF(headers, 'null'), '{}'));
    END IF;
    RETURN v_id;
END
$$;

SELECT queen.application_restrict_v1('queen.send(text, jsonb, text, text, jsonb, timestamptz)');

COMMIT;
