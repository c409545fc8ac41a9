-- Ack: moving a group's cursor and ending its lease. There are two operations: committing whole batches (batches.sql),
-- and deciding any other ack (decide.sql). Acks by hash (hash.sql), acks by offset, stream cycles and queen.ack only
-- prepare their arguments. This file has what they share, and the ack by offset.
--
-- Locks: an ack takes its log_consumers row FOR UPDATE and no partition row. Several rows are locked in
-- the order of (partition_id, consumer_group COLLATE "C").

-- Returns the result of a rejected ack. p_code is for programs, and is one of those in the API's description. Brokers of
-- generation 8 derive it from the beginning of p_text, which therefore cannot change yet.
CREATE OR REPLACE FUNCTION queen.log_ack_rejection_v1(p_code TEXT, p_text TEXT, p_detail TEXT DEFAULT NULL)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object('ok', FALSE, 'code', p_code, 'error', p_text, 'detail', p_detail))
$$;

-- Returns the result of an ack whose cursor does not exist. A range is deleted some time after its lease has ended.
CREATE OR REPLACE FUNCTION queen.log_no_cursor_v1(p_id UUID, p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF p_id <> queen.log_pid_v1(p_id) AND NOT queen.log_partition_deleted_v1(p_id)
       AND EXISTS (SELECT FROM queen.log_consumer_of_v1(queen.log_pid_v1(p_id), p_group)) THEN
        RETURN queen.log_ack_rejection_v1('lease_lost', 'invalid or expired lease');
    END IF;
    RETURN queen.log_ack_rejection_v1('consumer_not_found', 'consumer not found');
END
$$;

-- Returns the reason why a worker may not change a cursor, or NULL if it may. An empty worker skips the
-- check. The function is VOLATILE because the clock must be read after any wait for the row lock.
CREATE OR REPLACE FUNCTION queen.log_lease_fault_v1(p_worker TEXT, p_holder TEXT, p_expires TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN COALESCE(p_worker, '') <> ''
                 AND (p_holder IS DISTINCT FROM p_worker OR p_expires IS NULL OR p_expires < clock_timestamp())
                THEN 'invalid or expired lease' END
$$;

-- Commits a leased batch up to an offset, and ends the lease unless p_keep_lease is set. An offset beyond the batch counts
-- as its end, except in a range, which may have been shortened. If p_ok is false or the offset is NULL, nothing is committed.
-- p_whole rejects a partly committed batch, because an ack by hash would report that part as no-ops.
-- "conflated" in the result is as for log_ack_decide_v3.
CREATE OR REPLACE FUNCTION queen.log_ack_at_v1(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_upto         BIGINT,
    p_ok           BOOLEAN DEFAULT TRUE,
    p_acked_count  INTEGER DEFAULT 0,
    p_whole        BOOLEAN DEFAULT FALSE,
    p_keep_lease   BOOLEAN DEFAULT FALSE
)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
DECLARE
    v_active  BOOLEAN := queen.require_active_partitions_v1(ARRAY[p_partition_id]);
    v_upto    BIGINT := CASE WHEN COALESCE(p_ok, TRUE) THEN p_upto END;
    v_count   INT := CASE WHEN v_upto IS NULL THEN 0 ELSE greatest(COALESCE(p_acked_count, 0), 0) END;
    v_skipped BIGINT;
    c         queen.log_consumers%ROWTYPE;
BEGIN
    IF v_upto IS NOT NULL AND p_keep_lease IS NOT TRUE THEN
        SELECT b.r_skipped INTO v_skipped
        FROM queen.log_ack_batches_v1(ARRAY[p_partition_id], ARRAY[p_group], ARRAY[v_upto], ARRAY[COALESCE(p_worker, '')], ARRAY[v_count], NULL) AS b;
        IF FOUND THEN
            RETURN jsonb_strip_nulls(jsonb_build_object('ok', TRUE, 'acked', v_count, 'conflated', v_skipped));
        END IF;
    END IF;

    SELECT * INTO c
    FROM queen.log_consumers AS l
    WHERE queen.log_is_cursor_v1(l, p_partition_id, p_group) AND NOT queen.log_partition_deleted_v1(p_partition_id)
    ORDER BY l.epoch DESC LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        RETURN queen.log_no_cursor_v1(p_partition_id, p_group);
    ELSIF v_upto IS NOT NULL AND queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at) IS NULL THEN
        IF c.batch_end IS NULL THEN
            RETURN queen.log_ack_rejection_v1('not_leased', 'no leased batch');
        ELSIF p_whole AND (c.committed < c.attempt_offset) IS NOT TRUE THEN
            RETURN queen.log_ack_rejection_v1('already_committed', 'batch partly committed');
        ELSIF v_upto > c.range_end THEN
            RETURN queen.log_ack_rejection_v1('invalid_offset', 'invalid offset: the end of the batch was handed back');
        END IF;
    END IF;
    RETURN queen.log_ack_decide_v3(c, p_worker, CASE WHEN v_upto > c.committed THEN ARRAY[least(v_upto, c.batch_end)] END,
        p_count => v_count, p_keep_lease => p_keep_lease IS TRUE) - '{released, off, effects, detail}'::TEXT[];
END
$$;
