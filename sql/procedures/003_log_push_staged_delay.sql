-- Storing the delayed items of a push. They wait with the delayed messages of queen.send.
--
-- Locks: only those of an INSERT into log_staged_delayed, and none of the log.
-- Re-applying is safe: CREATE OR REPLACE only.

-- Stages one message for each position of the arrays. It is due after p_delays_ms, or at p_times if that is 0.
-- All delays count from one instant, so that equal ones keep the order of the request. With p_sealed, a
-- payload is an envelope under the session's key.
CREATE OR REPLACE FUNCTION queen.log_push_delayed_v1(
    p_tenant       UUID,
    p_producer_sub TEXT,
    p_message_ids  UUID[],
    p_queues       TEXT[],
    p_partitions   TEXT[],
    p_txns         TEXT[],
    p_payloads     TEXT[],
    p_sealed       BOOLEAN[],
    p_headers      TEXT[],
    p_delays_ms    BIGINT[],
    p_times        TIMESTAMPTZ[]
)
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_key_id TEXT := queen.current_key_id_v1();
    v_now    TIMESTAMPTZ;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_key_id IS NOT NULL AND EXISTS (
        SELECT FROM (SELECT DISTINCT u.queue FROM unnest(p_queues, p_sealed) AS u (queue, sealed) WHERE NOT u.sealed OFFSET 0) AS c
        WHERE queen.queue_encrypts_v1(p_tenant, c.queue))
    THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    v_now := clock_timestamp();
    -- A time that has passed becomes now, because sweepers may already scan from a later one.
    INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", txn, payload, headers, producer_sub, key_id)
    SELECT CASE WHEN u.delay_ms > 0 THEN v_now + u.delay_ms * INTERVAL '1 millisecond' ELSE greatest(u.at, v_now) END,
           p_tenant, u.message_id, u.queue, u."partition", NULLIF(u.txn, ''), u.payload, NULLIF(u.headers, '')::JSONB,
           NULLIF(p_producer_sub, ''), CASE WHEN u.sealed THEN v_key_id END
    FROM unnest(p_message_ids, p_queues, p_partitions, p_txns, p_payloads, p_sealed, p_headers, p_delays_ms, p_times) WITH ORDINALITY
        AS u (message_id, queue, "partition", txn, payload, sealed, headers, delay_ms, at, place)
    ORDER BY u.place;
END
$$;
