-- Discarding the staged and delayed messages of a deleted queue. They name their queue only by its name,
-- which may be in use again, so nothing is moved or promoted under that name until they are gone.
--
-- Locks: a row of log_staged_deletions, then delayed and staged rows, all without waiting.

-- Reports whether a message was committed before a deletion. A restore into another server changes the
-- meaning of transaction ids. The time therefore protects later messages, and a visible row whose
-- transaction lies in the future counts as old.
CREATE OR REPLACE FUNCTION queen.log_staged_precedes_v1(p_created TIMESTAMPTZ, p_sent_in XID8, k queen.log_staged_deletions)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT p_created <= k.deleted_at AND (pg_visible_in_snapshot(p_sent_in, k.committed) OR p_sent_in >= pg_snapshot_xmax(pg_current_snapshot()))
$$;

-- Deletes up to p_rows messages of a deleted queue, or 32 MiB, and returns their number. With a NULL
-- p_queue it chooses one at random. After the last message it deletes the record of the deletion.
CREATE OR REPLACE FUNCTION queen.log_staged_discard_v1(p_tenant UUID, p_queue TEXT, p_rows INT)
RETURNS INT
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    k         queen.log_staged_deletions;
    v_key     BIGINT;
    v_delayed TID[];
    v_ready   TID[];
    v_found   INT;
    v_deleted INT;
BEGIN
    SELECT * INTO k FROM queen.log_staged_deletions AS x
    WHERE p_queue IS NULL OR x.tenant_id = p_tenant AND x.queue = p_queue
    ORDER BY random() LIMIT 1
    FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    v_key := hashtextextended(k.queue, 0);

    -- One snapshot covers both tables, so that it finds a row that is being promoted.
    SELECT array_agg(w.place) FILTER (WHERE w.fits AND w.delayed), array_agg(w.place) FILTER (WHERE w.fits AND NOT w.delayed), count(*)
    INTO v_delayed, v_ready, v_found
    FROM (
        SELECT r.place, r.delayed, sum(r.size) OVER (ROWS UNBOUNDED PRECEDING) - r.size < 33554432 AS fits
        FROM (
            SELECT s.place, s.size, FALSE AS delayed
            FROM generate_series(0, 63) AS g (shard)
            CROSS JOIN LATERAL (
                SELECT x.ctid AS place, pg_column_size(x.payload) AS size FROM queen.log_staged AS x
                WHERE x.shard = g.shard AND x.tenant_id = k.tenant_id AND hashtextextended(x.queue, 0) BETWEEN v_key AND v_key
                  AND x.queue = k.queue AND queen.log_staged_precedes_v1(x.created_at, x.sent_in, k)
                ORDER BY hashtextextended(x.queue, 0), x.id LIMIT p_rows) AS s
            UNION ALL
            SELECT d.ctid, pg_column_size(d.payload), TRUE FROM queen.log_staged_delayed AS d
            WHERE d.tenant_id = k.tenant_id AND hashtextextended(d.queue, 0) = v_key
              AND d.queue = k.queue AND queen.log_staged_precedes_v1(d.created_at, d.sent_in, k)
            LIMIT p_rows) AS r
    ) AS w;

    -- The snapshot of the call keeps VACUUM from giving these places to other rows.
    WITH delayed AS (
        DELETE FROM queen.log_staged_delayed AS d
        WHERE d.ctid = ANY (ARRAY(SELECT x.ctid FROM queen.log_staged_delayed AS x WHERE x.ctid = ANY (v_delayed) FOR UPDATE SKIP LOCKED))
        RETURNING 1
    ), ready AS (
        DELETE FROM queen.log_staged AS s
        WHERE s.ctid = ANY (ARRAY(SELECT x.ctid FROM queen.log_staged AS x WHERE x.ctid = ANY (v_ready) FOR UPDATE SKIP LOCKED))
        RETURNING 1
    )
    SELECT (SELECT count(*) FROM delayed) + (SELECT count(*) FROM ready) INTO v_deleted;
    IF v_deleted = v_found AND v_found < p_rows THEN
        DELETE FROM queen.log_staged_deletions AS x WHERE (x.tenant_id, x.queue, x.deleted_at) = (k.tenant_id, k.queue, k.deleted_at);
    END IF;
    RETURN v_deleted;
END
$$;

-- Deletes all messages of a queue at once, for a deletion that a full disk cannot record. It must not wait for a
-- move, which may be waiting for the queue, so it raises 40001 if a sweeper has locked a message.
CREATE OR REPLACE FUNCTION queen.log_staged_discard_all_v1(p_tenant UUID, p_queue TEXT)
RETURNS VOID
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    -- Delayed messages come first, so that the second statement finds one that was promoted meanwhile.
    DELETE FROM queen.log_staged_delayed AS d WHERE d.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.log_staged_delayed AS x
        WHERE x.tenant_id = p_tenant AND hashtextextended(x.queue, 0) = hashtextextended(p_queue, 0) AND x.queue = p_queue FOR UPDATE NOWAIT));
    DELETE FROM queen.log_staged AS s WHERE s.ctid = ANY (ARRAY(
        SELECT x.ctid FROM queen.log_staged AS x
        WHERE x.shard = ANY (ARRAY(SELECT generate_series(0, 63)::SMALLINT))
          AND x.tenant_id = p_tenant AND hashtextextended(x.queue, 0) = hashtextextended(p_queue, 0) AND x.queue = p_queue FOR UPDATE NOWAIT));
EXCEPTION WHEN lock_not_available THEN
    RAISE EXCEPTION 'a sweeper is moving messages of the queue' USING ERRCODE = 'serialization_failure';
END
$$;
