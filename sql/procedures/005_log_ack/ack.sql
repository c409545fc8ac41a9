-- Ack: moving a group's cursor and ending its lease. A broker commits whole batches (batches.sql), and has
-- every other ack decided by hash (hash.sql). This file has what they share, and the ack by offset ("positional"
-- ack) for callers that know where the cursor goes and must wait for it: transactions, stream cycles and queen.ack.
--
-- Locks: an ack takes its log_consumers row FOR UPDATE and no partition row. Several rows are locked in
-- the order of (partition_id, consumer_group COLLATE "C"). A second update of a cursor in one
-- transaction rechecks the foreign key, which takes the partition row FOR KEY SHARE. A transaction that
-- holds a partition row FOR UPDATE must therefore never wait for a cursor.

-- Returns the result of a rejected ack. p_code is for programs, and is one of those in the API's description. Brokers of
-- generation 8 derive it from the beginning of p_text, which therefore cannot change yet.
CREATE OR REPLACE FUNCTION queen.log_ack_rejection_v1(p_code TEXT, p_text TEXT, p_detail TEXT DEFAULT NULL)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_strip_nulls(jsonb_build_object('ok', FALSE, 'code', p_code, 'error', p_text, 'detail', p_detail))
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

-- Returns the reason why a positional ack is rejected, or NULL. An ack without an offset only releases
-- the lease. p_whole rejects a partly committed batch, because an ack by hash would report the
-- committed part as no-ops.
CREATE OR REPLACE FUNCTION queen.log_position_fault_v1(
    p_worker    TEXT,
    p_upto      BIGINT,
    p_whole     BOOLEAN,
    p_holder    TEXT,
    p_expires   TIMESTAMPTZ,
    p_batch_end BIGINT,
    p_first     BIGINT,
    p_committed BIGINT
)
RETURNS TEXT
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN COALESCE(p_worker, '') <> ''
                 AND (p_holder IS DISTINCT FROM p_worker OR p_expires IS NULL OR p_expires < clock_timestamp())
                THEN 'invalid or expired lease'
                WHEN p_upto IS NULL THEN NULL
                WHEN p_batch_end IS NULL THEN 'no leased batch'
                WHEN p_whole AND (p_committed < p_first) IS NOT TRUE THEN 'batch partly committed' END
$$;

-- Returns the most retries that a message above an offset has used (see log_retry_counts_v1).
CREATE OR REPLACE FUNCTION queen.log_retries_above_v1(p_counts JSONB, p_offset BIGINT)
RETURNS INTEGER
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
    RETURN (SELECT COALESCE(max(e.value::INT), 0) FROM jsonb_each(p_counts) AS e WHERE e.key::BIGINT > p_offset);
END
$$;

-- Commits a leased batch up to an offset. If p_ok is false or the offset is NULL, it only releases the
-- lease. The lease ends in either case, unless p_keep_lease leaves it on the rest of the batch, whose
-- messages then keep their retry counts. p_implicit replaces the cursor's implicit_acks.
--
-- A valid ack is a single UPDATE, which waits for a locked row and checks the version it gets. Locking
-- the row first would cost about half as much again in time and a third in WAL. Only a rejected ack
-- reads the row again, to find the reason. So does the ack of a conflated lease, because an UPDATE cannot
-- return the old cursor. Its result has "conflated", the number of offsets skipped.
--
-- queen.ack calls this function with the owner's rights. Without a pinned search_path, an application
-- could call it first, so that its session compiles it with types from pg_temp.
CREATE OR REPLACE FUNCTION queen.log_ack_at_v1(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_upto         BIGINT,
    p_ok           BOOLEAN DEFAULT TRUE,
    p_acked_count  INTEGER DEFAULT 0,
    p_whole        BOOLEAN DEFAULT FALSE,
    p_keep_lease   BOOLEAN DEFAULT FALSE,
    p_implicit     JSONB DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off
AS $$
DECLARE
    v_active  BOOLEAN := queen.require_active_partitions_v1(ARRAY[p_partition_id]);
    c         queen.log_consumers%ROWTYPE;
    v_error   TEXT;
    v_upto    BIGINT := CASE WHEN COALESCE(p_ok, TRUE) THEN p_upto END;
    v_count   INT := CASE WHEN v_upto IS NULL THEN 0 ELSE greatest(COALESCE(p_acked_count, 0), 0) END;
    v_read    BOOLEAN; -- c is the locked row
    v_skipped BIGINT;
BEGIN
    LOOP
        -- An offset beyond the batch counts as its end, and the cursor never moves back.
        UPDATE queen.log_consumers AS l
        SET committed = CASE WHEN v_upto IS NULL THEN l.committed ELSE greatest(l.committed, least(v_upto, l.batch_end)) END,
            worker_id = CASE WHEN p_keep_lease THEN l.worker_id END,
            lease_expires_at = CASE WHEN p_keep_lease THEN l.lease_expires_at END,
            batch_end = CASE WHEN p_keep_lease THEN l.batch_end END,
            batch_retry_count = CASE WHEN (v_upto > l.committed) IS NOT TRUE THEN l.batch_retry_count
                                     WHEN p_keep_lease AND l.batch_retry_count > 0 THEN queen.log_retries_above_v1(l.retry_counts, v_upto)
                                     ELSE 0 END,
            attempt_offset = CASE WHEN v_upto >= l.batch_end THEN NULL ELSE l.attempt_offset END,
            attempt_count = CASE WHEN v_upto >= l.batch_end THEN 0 ELSE l.attempt_count END,
            total_consumed = l.total_consumed + v_count + COALESCE(v_skipped, 0), implicit_acks = COALESCE(p_implicit, l.implicit_acks)
        WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group AND (l.conflated IS NOT TRUE OR v_read)
          AND (NOT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1()) OR NOT queen.log_partition_deleted_v1(p_partition_id))
          AND queen.log_position_fault_v1(p_worker, v_upto, p_whole, l.worker_id, l.lease_expires_at, l.batch_end,
                  l.attempt_offset, l.committed) IS NULL;
        IF FOUND THEN
            RETURN CASE WHEN v_skipped IS NULL THEN jsonb_build_object('ok', TRUE, 'acked', v_count)
                        ELSE jsonb_build_object('ok', TRUE, 'acked', v_count, 'conflated', v_skipped) END;
        END IF;

        SELECT * INTO c
        FROM queen.log_consumers AS l
        WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group AND NOT queen.log_partition_deleted_v1(p_partition_id)
        FOR UPDATE;
        IF NOT FOUND THEN
            RETURN queen.log_ack_rejection_v1('consumer_not_found', 'consumer not found');
        END IF;
        v_error := queen.log_position_fault_v1(p_worker, v_upto, p_whole, c.worker_id, c.lease_expires_at, c.batch_end,
            c.attempt_offset, c.committed);
        IF v_error IS NOT NULL THEN
            RETURN queen.log_ack_rejection_v1(CASE
                WHEN queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at) IS NOT NULL THEN 'lease_lost'
                WHEN c.batch_end IS NULL THEN 'not_leased'
                ELSE 'already_committed' END, v_error);
        END IF;
        -- The lease is conflated, or the row changed after the UPDATE began. It is locked now, so try again.
        v_read := TRUE;
        v_skipped := CASE WHEN c.conflated AND v_upto >= c.batch_end THEN greatest(c.batch_end - c.committed - 1, 0) END;
    END LOOP;
END
$$;
