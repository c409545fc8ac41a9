-- Recognising a repeated transaction or stream cycle by the digest of its request (invariant acks-apply-once).
-- This is needed if its ack would be taken for that of another message, because it has no offset.
--
-- Locks: the caller holds the cursor FOR UPDATE.

-- How many digests a cursor keeps. A request that arrives late may follow others.
CREATE OR REPLACE FUNCTION queen.log_max_digests_v1()
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$ SELECT 64 $$;

-- Digests are valid for one lease or, without a lease, until the cursor moves. After that, an equal request is
-- for a new delivery.
CREATE OR REPLACE FUNCTION queen.log_digest_scope_v1(c queen.log_consumers)
RETURNS TEXT
LANGUAGE sql STABLE
AS $$ SELECT COALESCE(c.worker_id, c.committed::TEXT) $$;

-- Reports whether a request has committed. p_digest has 8 bytes for each of the broker's encryption keys.
CREATE OR REPLACE FUNCTION queen.log_digest_seen_v1(c queen.log_consumers, p_digest BYTEA)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT (c.digest_scope = queen.log_digest_scope_v1(c)
        AND c.digests && ARRAY(SELECT substring(p_digest FROM i FOR 8) FROM generate_series(1, length(p_digest), 8) AS i)) IS TRUE
$$;

-- Records the first digest of the current request, which is the one under the current key.
CREATE OR REPLACE FUNCTION queen.log_digest_record_v1(p_pid UUID, p_group TEXT, p_digest BYTEA)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    UPDATE queen.log_consumers AS c
    SET digest_scope = queen.log_digest_scope_v1(c),
        digests = substring(p_digest FOR 8)
            || CASE WHEN c.digest_scope = queen.log_digest_scope_v1(c) THEN c.digests[:queen.log_max_digests_v1() - 1] END
    WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
END
$$;
