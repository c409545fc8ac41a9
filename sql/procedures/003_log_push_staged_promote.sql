-- Promoting delayed messages that are due to staged messages.
--
-- Locks: rows of log_staged_delayed in the order of their due times, then those of a discard
-- (003_log_push_staged_discard.sql). No wait exceeds 100 ms.

-- Transfers due rows from log_staged_delayed to log_staged in the order of their due times, and returns
-- their number. It takes at most p_max_rows, and stops once their payloads reach p_max_bytes. These limits are
-- shared among tenants and queues (003_log_push_staged_choice.sql).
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
