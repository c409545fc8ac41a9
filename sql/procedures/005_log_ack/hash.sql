-- Acks by the hashes of transaction ids. They find the offsets of their messages, and leave the rest to decide.sql.
--
-- Locks: one log_consumers row FOR UPDATE, taken after the search for the ids.

-- Builds the result of an ack that did nothing because it first needs the ids of a purged range.
CREATE OR REPLACE FUNCTION queen.log_ack_purged_v1(p_purged INT8RANGE)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('ok', FALSE, 'purged', jsonb_build_object('from', lower(p_purged), 'to', upper(p_purged)))
$$;

-- Locks the cursor and has an ack decided. p_seen, p_seen_end and p_offs are the results of log_ack_seek_v2, whose search
-- is repeated if the cursor has changed since.
CREATE OR REPLACE FUNCTION queen.log_ack_found_v1(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_hashes       BYTEA[],
    p_statuses     TEXT[],
    p_offsets      BIGINT[],
    p_old          INT8RANGE,
    p_old_ids      BYTEA,
    p_seen         BIGINT,
    p_seen_end     BIGINT,
    p_offs         BIGINT[],
    p_delays       INTEGER[] DEFAULT NULL,
    p_errors       TEXT[] DEFAULT NULL,
    p_sealed       JSONB DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_active BOOLEAN := queen.require_active_partitions_v1(ARRAY[p_partition_id]);
    v_n      INT := COALESCE(cardinality(p_hashes), 0);
    c        queen.log_consumers%ROWTYPE;
    f        RECORD;
BEGIN
    IF cardinality(p_statuses) <> v_n OR cardinality(p_offsets) <> v_n THEN
        RAISE EXCEPTION 'QACK misaligned arrays: % hashes, % statuses, % offsets', v_n, cardinality(p_statuses), cardinality(p_offsets)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    SELECT * INTO c
    FROM queen.log_consumers AS l
    WHERE queen.log_is_cursor_v1(l, p_partition_id, p_group)
    ORDER BY l.epoch DESC LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        RETURN queen.log_no_cursor_v1(p_partition_id, p_group);
    ELSIF v_n > 0 AND (p_seen, p_seen_end) IS DISTINCT FROM (c.committed, c.batch_end)
       AND queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at) IS NULL THEN
        f := queen.log_ack_locate_v1(queen.log_pid_v1(p_partition_id), c.committed,
            CASE WHEN c.conflated THEN c.batch_end ELSE c.attempt_offset END, c.batch_end, p_hashes, p_offsets,
            CASE WHEN c.lease_expires_at >= clock_timestamp() THEN p_old END, p_old_ids, p_seen, p_offs);
        IF f.o_purged IS NOT NULL THEN
            RETURN queen.log_ack_purged_v1(f.o_purged);
        END IF;
        p_offs := f.o_offs;
    END IF;
    RETURN queen.log_ack_decide_v3(c, p_worker, p_offs, p_statuses, p_delays, p_errors, p_sealed);
END
$$;

-- Reports whether there are p_n offsets, none is negative, and each is one above the one before it.
CREATE OR REPLACE FUNCTION queen.log_consecutive_v1(p_offsets BIGINT[], p_n INTEGER)
RETURNS BOOLEAN
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
    IF (cardinality(p_offsets) = p_n AND 0 <= ALL (p_offsets)) IS NOT TRUE THEN
        RETURN FALSE;
    END IF;
    FOR i IN 2..p_n LOOP
        IF p_offsets[i] - p_offsets[i - 1] <> 1 THEN
            RETURN FALSE;
        END IF;
    END LOOP;
    RETURN TRUE;
END
$$;

-- Acknowledges messages by the hashes of their transaction ids.
--
-- Completed items are often all that is left of their batch, in order, although the caller could not know that. Their
-- hashes then equal the sidecar's byte for byte, and log_ack_batches_v1 commits them at about a third of the cost.
CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v3(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_hashes       BYTEA[],
    p_statuses     TEXT[],
    p_offsets      BIGINT[],
    p_old          INT8RANGE,
    p_old_ids      BYTEA,
    p_delays       INTEGER[] DEFAULT NULL,
    p_errors       TEXT[] DEFAULT NULL,
    p_sealed       JSONB DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_n    INT := cardinality(p_hashes);
    v_last BIGINT := p_offsets[v_n];
    v_end  BIGINT;
    s      RECORD;
BEGIN
    -- log_ack_batches_v1 checks only the last offset, and takes 0 for an unknown one.
    IF v_n > 0 AND queen.log_all_completed_v1(p_statuses) AND COALESCE(cardinality(p_statuses), v_n) = v_n
       AND (p_offsets IS NULL OR v_last > 0 AND queen.log_consecutive_v1(p_offsets, v_n)) THEN
        SELECT b.r_end INTO v_end
        FROM queen.log_ack_batches_v1(ARRAY[p_partition_id], ARRAY[p_group], ARRAY[COALESCE(v_last, 0)], ARRAY[COALESCE(p_worker, '')], ARRAY[v_n],
            ARRAY[(SELECT string_agg(u.h, ''::BYTEA) FROM unnest(p_hashes) AS u (h))]) AS b;
        IF FOUND THEN
            RETURN jsonb_build_object('ok', TRUE, 'acked', v_n, 'released', TRUE, 'off', v_end);
        END IF;
    END IF;
    s := queen.log_ack_seek_v2(p_partition_id, p_group, p_worker, p_hashes, p_offsets, p_old, p_old_ids);
    IF s.o_purged IS NOT NULL THEN
        RETURN queen.log_ack_purged_v1(s.o_purged);
    END IF;
    RETURN queen.log_ack_found_v1(p_partition_id, p_group, p_worker, p_hashes, p_statuses, p_offsets, p_old, p_old_ids,
        s.o_committed, s.o_batch_end, s.o_offs, p_delays, p_errors, p_sealed);
END
$$;
