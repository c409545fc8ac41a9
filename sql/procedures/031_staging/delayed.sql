-- Delayed messages: storing the delayed items of a push, which wait with those of queen.send, and promoting the due ones to
-- staged messages.
--
-- Locks: a push takes those of creating a missing queue (002_provision.sql), and of an INSERT into log_staged_delayed.
-- A promotion takes rows of log_staged_delayed in the order of their due times, then those of a discard
-- (discard.sql). None of its waits exceeds 100 ms.

-- Stages one message for each position of the arrays. It is due after p_delays_ms, or at p_times if that is 0.
-- All delays count from one instant, so that equal ones keep the order of the request. With p_sealed, a
-- payload is an envelope under the session's key.
--
-- A message whose id is known is not staged, but returned with its position from 0 and with its original: the partition and
-- offset of a stored one, or the id of one that waits. A waiting one counts if the two pushes, or their due times, are within the dedup
-- window. The check takes no lock, because the sweeper's push decides again.
--
-- p_parts has for each message the number of its partition in the arrays after it, which are as for log_push_multi_v2, or 0
-- if its id is not to be checked.
CREATE OR REPLACE FUNCTION queen.log_push_delayed_v2(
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
    p_times        TIMESTAMPTZ[],
    p_parts        INT[],
    p_hashes       BYTEA[],
    p_verified     BIGINT[],
    p_known        UUID[],
    p_windows      INT[],
    p_suspect_ords INT[],
    p_suspect_bases BIGINT[]
)
RETURNS TABLE (r_place INT, r_pid UUID, r_offset BIGINT, r_original UUID)
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_key_id TEXT := queen.current_key_id_v1();
    v_new    TEXT[];
    v_now    TIMESTAMPTZ;
    v_pids   UUID[];
    v_window INT[];
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    -- Like any push it creates its queue, which can then be seen and deleted.
    v_new := ARRAY(
        SELECT n.queue FROM (SELECT DISTINCT unnest(p_queues)) AS n (queue)
        WHERE NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = n.queue OFFSET 0));
    IF v_new <> '{}' THEN
        PERFORM queen.log_provision_v1(array_fill(p_tenant, ARRAY[cardinality(v_new)]), v_new, '{}');
    END IF;
    IF EXISTS (
        SELECT FROM (SELECT DISTINCT u.queue FROM unnest(p_queues, p_sealed) AS u (queue, sealed) WHERE NOT u.sealed OFFSET 0) AS c
        WHERE queen.queue_encrypts_v1(p_tenant, c.queue))
    THEN
        PERFORM queen.reject_plaintext_v1();
    END IF;
    v_now := clock_timestamp();
    SELECT COALESCE(array_agg(p.id ORDER BY n.part), '{}'), array_agg(q.dedup_window_seconds ORDER BY n.part) INTO v_pids, v_window
    FROM (SELECT DISTINCT u.part, u.queue, u."partition" FROM unnest(p_parts, p_queues, p_partitions) AS u (part, queue, "partition") WHERE u.part > 0) AS n
    LEFT JOIN LATERAL (SELECT k.id, k.dedup_window_seconds FROM queen.queues AS k WHERE k.tenant_id = p_tenant AND k.name = n.queue OFFSET 0) AS q ON TRUE
    LEFT JOIN LATERAL queen.log_partition_named_v1(q.id, n."partition") AS p ON TRUE;

    RETURN QUERY
    WITH items AS MATERIALIZED (
        -- A time that has passed becomes now, because sweepers may already scan from a later one.
        SELECT u.*, CASE WHEN u.delay_ms > 0 THEN v_now + u.delay_ms * INTERVAL '1 millisecond' ELSE greatest(u.at, v_now) END AS due,
               make_interval(secs => NULLIF(greatest(v_window[u.part], 0), 0)) AS dedup,
               row_number() OVER (PARTITION BY u.part ORDER BY u.place) - 1 AS idx,
               first_value(u.message_id) OVER (PARTITION BY u.part, u.txn ORDER BY u.place) AS first
        FROM unnest(p_message_ids, p_queues, p_partitions, p_txns, p_payloads, p_sealed, p_headers, p_delays_ms, p_times, p_parts) WITH ORDINALITY
            AS u (message_id, queue, "partition", txn, payload, sealed, headers, delay_ms, at, part, place)
    ), checked AS MATERIALIZED (
        SELECT i.*, s.off, CASE WHEN i.dedup IS NOT NULL AND s.off IS NULL THEN COALESCE(
                   queen.log_delayed_original_v1(p_tenant, i.queue, i."partition", i.txn, i.due, i.dedup, v_now - i.dedup),
                   NULLIF(i.first, i.message_id)) END AS original
        FROM items AS i
        -- A full join is never a nested loop.
        FULL JOIN (
            SELECT d.r_ord AS part, e.i AS idx, e.off
            FROM queen.log_push_duplicates_v1(
                ARRAY(SELECT n FROM generate_subscripts(v_pids, 1) AS n WHERE v_pids[n] IS NOT NULL AND v_window[n] > 0), v_pids, p_hashes, p_verified,
                ARRAY(SELECT CASE WHEN p_known[n] = v_pids[n] THEN v_pids[n] END FROM generate_subscripts(v_pids, 1) AS n),
                p_windows, v_window, p_suspect_ords, p_suspect_bases, v_now) AS d
            CROSS JOIN LATERAL jsonb_to_recordset(d.r_duplicates::JSONB -> 'dups') AS e (i BIGINT, off BIGINT)) AS s USING (part, idx)
    ), staged AS (
        INSERT INTO queen.log_staged_delayed (deliver_at, tenant_id, message_id, queue, "partition", txn, payload, headers, producer_sub, key_id)
        SELECT c.due, p_tenant, c.message_id, c.queue, c."partition", NULLIF(c.txn, ''), c.payload, NULLIF(c.headers, '')::JSONB,
               NULLIF(p_producer_sub, ''), CASE WHEN c.sealed THEN v_key_id END
        FROM checked AS c WHERE c.off IS NULL AND c.original IS NULL
        ORDER BY c.place
    )
    SELECT c.place::INT - 1, CASE WHEN c.off IS NOT NULL THEN v_pids[c.part] END, c.off, c.original
    FROM checked AS c WHERE c.off IS NOT NULL OR c.original IS NOT NULL;
END
$$;

-- Transfers due rows from log_staged_delayed to log_staged in the order of their due times, and returns
-- their number. It takes at most p_max_rows, and stops once their payloads reach p_max_bytes. These limits are
-- shared among tenants and queues (choice.sql).
--
-- It also discards rows of a deleted queue and counts them, so that sweepers of every generation do that.
--
-- It waits for locked rows. If it skipped them, a second sweeper could give later rows lower ids.
CREATE OR REPLACE FUNCTION queen.log_staged_promote_v1(p_max_rows INT, p_max_bytes INT)
RETURNS INT
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET lock_timeout = '100ms'
AS $$
DECLARE
    v_rows TID[];
BEGIN
    PERFORM queen.register_writer_v1();
    v_rows := queen.log_delayed_choose_v1(p_max_rows, p_max_bytes);
    -- Sorting by an expression keeps the planner from reading the whole primary key for its order.
    v_rows := ARRAY(
        SELECT d.ctid FROM queen.log_staged_delayed AS d WHERE d.ctid = ANY (v_rows) ORDER BY d.deliver_at + INTERVAL '0', d.id FOR UPDATE);

    WITH due AS (DELETE FROM queen.log_staged_delayed AS d WHERE d.ctid = ANY (v_rows) RETURNING d.*)
    INSERT INTO queen.log_staged (created_at, shard, tenant_id, message_id, queue, "partition", txn, payload, headers, sent_in,
        producer_sub, key_id, report_duplicate)
    SELECT d.deliver_at, queen.log_staged_shard_v1(d.queue, d."partition"), d.tenant_id, d.message_id, d.queue, d."partition",
           d.txn, d.payload, d.headers, d.sent_in, d.producer_sub, d.key_id, d.report_duplicate
    FROM due AS d
    ORDER BY d.deliver_at, d.id;
    RETURN cardinality(v_rows) + queen.log_staged_discard_v1(NULL, NULL, p_max_rows);
END
$$;
