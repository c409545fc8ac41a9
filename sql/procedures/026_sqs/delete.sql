-- What SQS consumers do with receipt handles: deleting messages and changing their visibility. A handle is one element of
-- each of p_pids, p_offsets, p_tokens and p_counts. r_results has NULL for a handle that was applied, or else the reason:
--
--   gone     the message was deleted, or received again
--   expired  its visibility timeout has ended, in a FIFO queue
--   tooLong  it would be hidden for more than 12 hours after its receive
--
-- r_ready says that a message has become receivable. Requests share a call, so it waits only briefly for a lock.
--
-- Locks: cursors, then open messages, which a delete takes by partition id (log.sql).

-- Deletes messages. One that is gone counts as deleted. In a standard queue, any handle of a message will do.
CREATE OR REPLACE FUNCTION queen.sqs_delete_v1(
    p_tenant UUID, p_queue_id UUID, p_pids UUID[], p_offsets BIGINT[], p_tokens BIGINT[], p_counts INT[],
    OUT r_results TEXT[], OUT r_deleted INT, OUT r_ready BOOLEAN)
LANGUAGE plpgsql
SET lock_timeout = '250ms'
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now     TIMESTAMPTZ := clock_timestamp();
    q         RECORD := queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, NULL);
    v_locked  UUID[] := queen.sqs_lock_cursors_v1(p_queue_id, p_pids);
    v_rows    TID[];
    v_deleted UUID[];
BEGIN
    SELECT array_agg(CASE WHEN m.late THEN 'expired' END ORDER BY i), array_agg(m.place) FILTER (WHERE NOT m.late) INTO r_results, v_rows
    FROM (SELECT generate_subscripts(p_pids, 1), unnest(p_pids) ORDER BY 2, 1) AS u (i, pid)
    LEFT JOIN LATERAL (
        SELECT x.ctid AS place, q.fifo AND (x.receive_count <> p_counts[i] OR x.visible_at <= v_now OR x.token < 0) AS late FROM queen.sqs_messages AS x
        WHERE x.partition_id = p_pids[i] AND x.last_offset = p_offsets[i] AND abs(x.token) = p_tokens[i] AND (x.queue_id = p_queue_id) IS TRUE
        FOR UPDATE) AS m ON TRUE;
    WITH deleted AS (DELETE FROM queen.sqs_messages AS m WHERE m.ctid = ANY (v_rows) RETURNING m.partition_id)
    SELECT array_agg(d.partition_id), count(*) INTO v_deleted, r_deleted FROM deleted AS d;
    r_ready := FALSE;
    IF r_deleted > 0 THEN
        r_ready := queen.sqs_advance_v1(v_locked, v_deleted);
        PERFORM queen.sqs_count_v1(p_queue_id, -r_deleted, NULL);
    END IF;
END
$$;

-- Hides messages for p_seconds from now. The value -1 undoes a receive whose messages have reached no client. A message
-- that could not be moved gets its token back, and counts as newly stored, so that its move task does not take it again.
CREATE OR REPLACE FUNCTION queen.sqs_change_v1(
    p_tenant UUID, p_queue_id UUID, p_pids UUID[], p_offsets BIGINT[], p_tokens BIGINT[], p_counts INT[], p_seconds INT[],
    OUT r_results TEXT[], OUT r_ready BOOLEAN)
LANGUAGE plpgsql
SET lock_timeout = '250ms'
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    q        RECORD := queen.sqs_require_active_queue_v1(p_tenant, p_queue_id, NULL);
    v_locked UUID[] := queen.sqs_lock_cursors_v1(p_queue_id, p_pids);
    v_now    TIMESTAMPTZ := clock_timestamp();
    v_row    TID;
    v_result TEXT;
BEGIN
    r_ready := FALSE;
    FOR i IN 1..cardinality(p_pids) LOOP
        -- Only whole seconds count towards the 12 hours, so that the full time can be set right after a receive.
        SELECT m.ctid, CASE WHEN q.fifo AND m.visible_at <= v_now AND p_seconds[i] >= 0 THEN 'expired'
                            WHEN p_seconds[i] > 0 AND floor(extract(epoch FROM v_now - m.received_at)) + p_seconds[i] > 43200 THEN 'tooLong' END
        INTO v_row, v_result
        FROM queen.sqs_messages AS m
        WHERE m.partition_id = p_pids[i] AND m.last_offset = p_offsets[i] AND m.token = p_tokens[i] AND m.receive_count = p_counts[i]
          AND (m.queue_id = p_queue_id) IS TRUE
        FOR NO KEY UPDATE;
        r_results[i] := CASE WHEN FOUND THEN v_result ELSE 'gone' END;
        CONTINUE WHEN r_results[i] IS NOT NULL;
        r_ready := r_ready OR p_seconds[i] <= 0;
        UPDATE queen.sqs_messages AS m
        SET changed_at = v_now, visible_at = v_now + make_interval(secs => greatest(p_seconds[i], 0)), attempt_id = NULL,
            token = abs(m.token), stored_at = CASE WHEN m.token < 0 THEN v_now ELSE m.stored_at END,
            receive_count = m.receive_count + least(p_seconds[i], 0),
            received_at = CASE WHEN p_seconds[i] >= 0 THEN m.received_at END,
            first_received_at = CASE WHEN p_seconds[i] >= 0 OR m.receive_count > 1 THEN m.first_received_at END
        WHERE m.ctid = v_row;
    END LOOP;
END
$$;
