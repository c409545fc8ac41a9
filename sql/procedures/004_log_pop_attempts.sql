-- What a claim reports about the earlier attempts of its messages.
--
-- Locks: none.

-- Returns the retries used by the messages above a cursor, keyed by offset, so that moving the cursor
-- cannot transfer a count to another message. Setting batch_retry_count to 0 discards them all. A row
-- written before generation 6 has only batch_retry_count, which applies to the first message.
CREATE OR REPLACE FUNCTION queen.log_retry_counts_v1(p_committed BIGINT, p_count INTEGER, p_counts JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_count = 0 THEN '{}' ELSE COALESCE(p_counts, jsonb_build_object((p_committed + 1)::TEXT, p_count)) END
$$;

-- Returns the history of a batch that is being claimed, or NULL if it has none:
--   suspect   maxDeliveries delivers the message alone
--   failures  by offset, the retries that a message has used plus the expired leases that count against it
--
-- p_conflated is the offset that a conflating claim delivers. It inherits the retries of the messages before it.
CREATE OR REPLACE FUNCTION queen.log_claim_history_v1(p_pid UUID, p_group TEXT, p_suspect BOOLEAN, p_conflated BIGINT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    c          queen.log_consumers;
    v_failures JSONB;
BEGIN
    SELECT * INTO STRICT c FROM queen.log_consumer_of_v1(p_pid, p_group);
    SELECT COALESCE(jsonb_object_agg(r.off, r.retries), '{}') INTO v_failures
    FROM (
        SELECT COALESCE(p_conflated, e.key::BIGINT) AS off, max(e.value::INT) AS retries
        FROM jsonb_each(queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts)) AS e
        WHERE e.key::BIGINT > c.committed
        GROUP BY 1) AS r;
    IF c.expired_offset > c.committed THEN
        v_failures := v_failures || jsonb_build_object(c.expired_offset, COALESCE((v_failures ->> c.expired_offset::TEXT)::INT, 0) + c.expired_count);
    END IF;
    RETURN NULLIF(jsonb_strip_nulls(jsonb_build_object('suspect', NULLIF(p_suspect, FALSE), 'failures', NULLIF(v_failures, '{}'))), '{}');
END
$$;
