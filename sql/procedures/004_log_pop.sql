-- Pop: claim batches of partitions for a consumer group.
--
-- Every pop claims through queen.log_claim_v1 (004_log_pop_claim.sql).
--
-- Locks. A pop never waits for another transaction, so that it can visit partitions
-- in any order:
--   log_consumers rows                FOR UPDATE SKIP LOCKED
--   log_partitions, queues rows       FOR KEY SHARE SKIP LOCKED, ascending by id,
--                                     before the foreign key of a new row takes
--                                     the same lock; a pusher's FOR NO KEY UPDATE
--                                     lets it pass, the cleanup's FOR UPDATE does not
--   the queue of a new cursor         tried and shared transaction advisory lock on
--                                     <queue id>, seed 45: exclusive for its deletion.
--                                     With the whole group locked, the queue row FOR SHARE
--                                     SKIP LOCKED instead
--   the right to insert for a group   tried transaction advisory locks on three levels, so
--                                     that an insert never meets an uncommitted one, on
--                                     which it would have to wait. An exclusive lock covers
--                                     all below it, and needs shared locks above it:
--                                       <tenant>/<group>, seed 47
--                                       <queue id>/<group>, seed 43
--                                       <partition id>/<group>, seed 42
--   a page of partitions              in a queue that is seeded in pages, one of four keys of
--                                     the group, seed 44: exclusive for the seed of the
--                                     page, tried and shared for a first contact
--   consumer_watermarks rows          FOR UPDATE SKIP LOCKED; the queue of a new one FOR
--                                     SHARE SKIP LOCKED: KEY SHARE of a row that was just
--                                     updated waits for whoever holds the new version,
--                                     and a deletion may be waiting for this pop's cursors
-- Cursors that exist are kept from the inserts, whose conflict would wait for whoever is
-- moving them. Two inserts may wait for a moment, holding nothing: the provisioning of a
-- queue that a push creates at the same time, and log_seed_next_v1, which is no pop. A pop
-- behind an ack of the same transaction may wait for the cleanup, see 005.
--
-- Advisory locks live in the server's lock table, which by default has about 7,800 entries for
-- 100 connections. A pop holds at most 77: 70 on queues and partitions (log_pop_locks_max_v1),
-- the group in both modes, four for pages, and one for a registration by labels. A pop that
-- needs more takes one lock on the next level up.
--
-- A pop that comes back empty because it skipped a lock says so (log_pop_outlook_v1), and
-- its caller tries again in a new transaction.
--
-- Re-applying is safe under traffic: functions whose row type is part of their
-- signature are dropped and created in one transaction, the others replaced, and
-- whatever is called comes before its callers.
--
-- Scalar functions that read tables are plpgsql, which keeps their plans: one in
-- SQL that cannot be inlined is planned again by every statement that calls it
-- (measured: a pop of one partition 0.5 ms with two of them, 0.25 ms without).
--
-- A join may not rest on statistics: plans are made while tables are nearly empty,
-- and live until the first ANALYZE of a table that grows. Names are found by
-- log_partition_named_v1; an update of cursors names the partitions once more as an
-- array, or all cursors of the group may be read for it (measured: 64 of 6,400, 20
-- against 1 ms).
--
-- A reply is bounded in decoded bytes before anything is leased: by the setting
-- queen.pop_max_bytes (a caller sets it for its transaction), else 16 MiB.

-- Decoded size of a segment, from the header of its zstd frame (RFC 8878,
-- 3.1.1.1). Only the first bytes are read: of a blob stored out of line that is
-- one chunk. A header that names no size counts as the stored length.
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
    -- What the packer writes for 256 bytes to 64 KiB, with a checksum or without, in as few
    -- steps as can be.
    IF substring(v_head FROM 1 FOR 5) IN ('\x28b52ffd64'::bytea, '\x28b52ffd60'::bytea) AND octet_length(v_head) > 6 THEN
        RETURN 256::BIGINT + get_byte(v_head, 5) + 256 * get_byte(v_head, 6);
    END IF;
    IF octet_length(v_head) < 6 OR substring(v_head FROM 1 FOR 4) <> '\x28b52ffd'::bytea THEN
        RETURN octet_length(p);
    END IF;
    v_flags := get_byte(v_head, 4);
    -- Bits 7-6: width of the size field; bit 5: single segment, which leaves the
    -- window byte out and gives a zero width one byte; bits 1-0: dictionary id.
    v_bytes := (ARRAY[v_flags >> 5 & 1, 2, 4, 8])[(v_flags >> 6) + 1];
    v_at := 6 - (v_flags >> 5 & 1) + (ARRAY[0, 1, 2, 4])[(v_flags & 3) + 1];
    IF v_bytes = 0 OR octet_length(v_head) < v_at + v_bytes THEN
        RETURN octet_length(p);
    END IF;
    IF v_bytes = 8 AND get_byte(v_head, v_at + 7) > 127 THEN
        RETURN 9223372036854775807; -- beyond BIGINT, and beyond anything storable
    END IF;
    v_size := 0;
    FOR i IN REVERSE v_bytes - 1..0 LOOP
        v_size := v_size << 8 | get_byte(v_head, v_at + i);
    END LOOP;
    RETURN v_size + CASE v_bytes WHEN 2 THEN 256 ELSE 0 END;
END
$$;

-- The byte bound of one reply. Capped at 2 GiB - 1, so that products of two such
-- numbers fit a BIGINT. Anything that is no positive number means the default.
CREATE OR REPLACE FUNCTION queen.log_pop_max_bytes()
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN current_setting('queen.pop_max_bytes', TRUE) ~ '^0*[1-9][0-9]{0,17}$'
                THEN LEAST(current_setting('queen.pop_max_bytes', TRUE)::bigint, 2147483647)
                ELSE 16777216 END
$$;

-- Rolls back a claim whose segments the caller has no memory for. DETAIL is their size.
CREATE OR REPLACE FUNCTION queen.log_pop_reject_v1(p_bytes BIGINT)
RETURNS BYTEA[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RAISE EXCEPTION 'QPOP claim rolled back: the broker repeats it once it has memory for its segments'
        USING ERRCODE = 'QP001', DETAIL = p_bytes::text;
END
$$;

-- The blobs of a claim, if they take at most p_max bytes (0 or less: no bound). The bound on
-- decoded bytes does not cover them, since a slice is sent with its whole segment. A single
-- expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_pop_fit_v1(p_blobs BYTEA[], p_max BIGINT)
RETURNS BYTEA[]
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN p_max > 0 AND pg_column_size(p_blobs) > p_max THEN queen.log_pop_reject_v1(pg_column_size(p_blobs)) ELSE p_blobs END
$$;

-- A point in time as clients write it: RFC 3339 or ISO 8601, with or without a
-- zone (then UTC). NULL for anything else; other spellings that PostgreSQL knows
-- ("yesterday") are no timestamps on the wire. A plus sign that a query string
-- has turned into a blank is put back.
CREATE OR REPLACE FUNCTION queen.try_timestamptz(p TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE STRICT
SET TimeZone = 'UTC'
AS $$
BEGIN
    IF p !~ '^\s*\d{4}-\d{2}-\d{2}([Tt ]\d{2}:\d{2}(:\d{2}(\.\d+)?)?\s*([Zz]|[+ -]\d{2}(:?\d{2})?)?)?\s*$' THEN
        RETURN NULL;
    END IF;
    RETURN regexp_replace(btrim(p), '(\d{2}:\d{2}\S*) (\d{2}(:?\d{2})?)$', '\1+\2')::timestamptz;
EXCEPTION WHEN data_exception THEN
    RETURN NULL; -- right form, impossible date
END
$$;

CREATE OR REPLACE FUNCTION queen.log_partition_id_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS UUID
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT p.id FROM queen.queues AS q JOIN queen.log_partitions AS p ON p.queue_id = q.id
            WHERE q.tenant_id = p_tenant AND q.name = p_queue AND p.name = p_partition);
END
$$;

-- The cursor of a group in a partition, for lateral joins: found by its key under any statistics,
-- where a plain join may read all cursors of the group.
CREATE OR REPLACE FUNCTION queen.log_consumer_of_v1(p_pid UUID, p_group TEXT)
RETURNS SETOF queen.log_consumers
LANGUAGE sql STABLE
AS $$
    SELECT c.* FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = p_group OFFSET 0
$$;
