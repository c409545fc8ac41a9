-- Pop: claiming batches of messages for a consumer group. This file has the shared helpers.
--
-- Two functions decide what a pop gets and write its lease (invariant one-claim-rule):
--
--   log_pop_round_v2   round.sql   the ordinary cursors of many groups at once
--   log_claim_v2       claim.sql   any cursor of one group
--
-- Brokers reach the second through two functions, which only supply its candidates and return the same rows:
--
--   log_pop_list_v4    list.sql    the broker names the candidates
--   log_pop_search_v1  search.sql  the database finds them, by a partition's name, in a queue or by labels
--
-- Locks: a pop never waits for another transaction, so it may visit partitions in any order.
--
--   log_consumers rows           FOR UPDATE SKIP LOCKED
--   log_partitions, queues rows  FOR KEY SHARE SKIP LOCKED, ascending by id, before a row that refers
--                                to them is inserted. This conflicts with the cleanup's FOR UPDATE, but
--                                not with a push's FOR NO KEY UPDATE.
--   consumer_watermarks rows     FOR UPDATE SKIP LOCKED
--   advisory locks               tried, never waited for
--
-- The exception is creating a queue or a partition, which waits, holding no cursor, for a push that creates the same one.
-- A pop that is empty because it skipped a lock reports that (log_pop_outlook_v1), and the broker
-- retries it in a new transaction.
--
-- Scalar functions that read tables are written in plpgsql, which caches their plans. A SQL function
-- that cannot be inlined is planned again by every statement that calls it.
--
-- No plan may depend on statistics, because plans are made while tables are nearly empty and are kept
-- until the next ANALYZE. Joins therefore use log_partition_named_v1 and log_consumer_of_v1.

-- Returns the decoded size of a segment from its zstd frame header (RFC 8878, 3.1.1.1), or the stored
-- length if the header has no size. It reads only the first TOAST chunk of the blob.
CREATE OR REPLACE FUNCTION queen.log_blob_size(p BYTEA)
RETURNS BIGINT
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
AS $$
DECLARE
    v_head  BYTEA := substring(p FROM 1 FOR 18);
    v_flags INTEGER;
    v_at    INTEGER;
    v_bytes INTEGER;
    v_size  BIGINT;
BEGIN
    -- Fast path for the header of a segment of 256 bytes to 64 KiB, with or without a checksum.
    IF substring(v_head FROM 1 FOR 5) IN ('\x28b52ffd64'::bytea, '\x28b52ffd60'::bytea) AND octet_length(v_head) > 6 THEN
        RETURN 256::BIGINT + get_byte(v_head, 5) + 256 * get_byte(v_head, 6);
    END IF;
    IF octet_length(v_head) < 6 OR substring(v_head FROM 1 FOR 4) <> '\x28b52ffd'::bytea THEN
        RETURN octet_length(p);
    END IF;
    v_flags := get_byte(v_head, 4);
    -- Bits 7-6 give the width of the size field and bits 1-0 that of the dictionary id. Bit 5 (single
    -- segment) omits the window byte and turns a width of zero into one byte.
    v_bytes := (ARRAY[v_flags >> 5 & 1, 2, 4, 8])[(v_flags >> 6) + 1];
    v_at := 6 - (v_flags >> 5 & 1) + (ARRAY[0, 1, 2, 4])[(v_flags & 3) + 1];
    IF v_bytes = 0 OR octet_length(v_head) < v_at + v_bytes THEN
        RETURN octet_length(p);
    END IF;
    IF v_bytes = 8 AND get_byte(v_head, v_at + 7) > 127 THEN
        RETURN 9223372036854775807; -- larger than a BIGINT, and than any storable value
    END IF;
    v_size := 0;
    FOR i IN REVERSE v_bytes - 1..0 LOOP
        v_size := v_size << 8 | get_byte(v_head, v_at + i);
    END LOOP;
    RETURN v_size + CASE v_bytes WHEN 2 THEN 256 ELSE 0 END;
END
$$;

-- Rolls back a claim whose segments do not fit the caller's memory. DETAIL carries their size.
CREATE OR REPLACE FUNCTION queen.log_pop_reject_v1(p_bytes BIGINT)
RETURNS BYTEA[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RAISE EXCEPTION 'QPOP claim rolled back: the broker repeats it once it has memory for its segments'
        USING ERRCODE = 'QP001', DETAIL = p_bytes::text;
END
$$;

CREATE OR REPLACE FUNCTION queen.log_partition_id_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS UUID
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT p.id FROM queen.queues AS q CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, p_partition) AS p
            WHERE q.tenant_id = p_tenant AND q.name = p_queue);
END
$$;
