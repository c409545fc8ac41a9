-- Ack: moving a group's cursor and ending its lease. This file has the acks by offset ("positional" acks).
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

-- Returns the concatenated hashes of the offsets in (p_after, p_end]; fewer if a sidecar row is missing.
-- The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_span_hashes_v1(p_pid UUID, p_after BIGINT, p_end BIGINT)
RETURNS TABLE (hashes BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT string_agg(s.part, ''::BYTEA)
    FROM (
        SELECT substr(t.hashes, 1 + 16 * greatest(p_after + 1 - t.base_offset, 0)::INT,
                   16 * (least(t.end_offset, p_end) - greatest(t.base_offset, p_after + 1) + 1)::INT) AS part
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset <= p_end AND t.end_offset > p_after
          AND t.base_offset >= (
              SELECT f.base_offset FROM queen.log_txns AS f
              WHERE f.partition_id = p_pid AND f.base_offset <= p_after + 1
              ORDER BY f.base_offset DESC LIMIT 1)
        ORDER BY t.base_offset
    ) AS s
$$;

-- Locks a cursor without waiting. Returns FALSE if another transaction has it locked, and TRUE
-- otherwise, also for a cursor that does not exist.
CREATE OR REPLACE FUNCTION queen.log_try_cursor_v1(p_pid UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = p_group FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        RETURN TRUE;
    END IF;
    RETURN NOT EXISTS (SELECT FROM queen.log_consumers AS c WHERE c.partition_id = p_pid AND c.consumer_group = p_group);
END
$$;

-- Commits the batches of many cursors. The results are aligned with the arrays: r_errors has NULL for a row
-- that was committed, and r_skipped the number of offsets that a conflated lease has skipped. A second row for
-- the same cursor finds the lease gone and is rejected. Without p_wait, a locked cursor is skipped with the
-- error "busy", so that it does not delay the others. p_whole is as in log_position_fault_v1.
--
-- A broker that did not deliver a batch does not know its end. It passes the hashes of the messages in
-- p_hashes instead (16 bytes each; NULL for other rows), and they must equal the leased batch, in order.
-- If such a row has an end above 0, that is the client's offset of the last message and must match too.
--
-- One statement completes the whole batches. Any other row is rejected, or left to log_ack_at_v1, which is
-- also cheaper for a single row. A row version newer than the statement has another ctid, and is left too.
CREATE OR REPLACE FUNCTION queen.log_ack_multi_v2(
    p_pids        UUID[],
    p_groups      TEXT[],
    p_ends        BIGINT[],
    p_workers     TEXT[],
    p_counts      INT[],
    p_whole       BOOLEAN,
    p_wait        BOOLEAN,
    p_hashes      BYTEA[],
    OUT r_errors  TEXT[],
    OUT r_skipped BIGINT[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
AS $$
DECLARE
    v_active     BOOLEAN := queen.require_active_partitions_v1(p_pids);
    v_n          INT := cardinality(p_pids);
    v_mismatched INT[]; -- the rows whose hashes differ from the leased batch
    i            INT;
    v_skipped    BIGINT;
    v_error      TEXT;
    v_result     JSONB;
BEGIN
    p_pids := queen.log_hide_deleted_v1(p_pids);
    r_errors := array_fill('undecided'::TEXT, ARRAY[v_n]);
    r_skipped := array_fill(NULL::BIGINT, ARRAY[v_n]);
    IF p_wait THEN
        PERFORM FROM unnest(p_pids, p_groups) AS u (pid, grp)
        JOIN queen.log_consumers AS l ON l.partition_id = u.pid AND l.consumer_group = u.grp
        ORDER BY l.partition_id, l.consumer_group COLLATE "C"
        FOR UPDATE OF l;
    END IF;

    IF p_hashes IS NOT NULL THEN
        SELECT array_agg(COALESCE(b.batch_end, u.upto) ORDER BY u.ord),
               array_agg(u.ord) FILTER (WHERE u.hashes IS NOT NULL AND b.batch_end IS NULL)
        INTO p_ends, v_mismatched
        FROM (SELECT generate_series(1, v_n), unnest(p_pids), unnest(p_groups), unnest(p_ends), unnest(p_workers), unnest(p_hashes))
             AS u (ord, pid, grp, upto, worker, hashes)
        LEFT JOIN LATERAL (
            SELECT c.batch_end FROM queen.log_consumers AS c
            WHERE c.partition_id = u.pid AND c.consumer_group = u.grp AND c.worker_id = u.worker
              AND 16 * (c.batch_end - c.committed) = octet_length(u.hashes) AND c.conflated IS NOT TRUE
              AND (u.upto > 0 AND u.upto <> c.batch_end) IS NOT TRUE
              AND u.hashes = (SELECT s.hashes FROM queen.log_span_hashes_v1(c.partition_id, c.committed, c.batch_end) AS s)
            OFFSET 0) AS b ON TRUE;
    END IF;

    FOR i, v_skipped IN
        UPDATE queen.log_consumers AS l
        SET committed = l.batch_end, worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, batch_retry_count = 0,
            attempt_offset = NULL, attempt_count = 0, total_consumed = l.total_consumed + greatest(p_counts[u.ord], 0) + COALESCE(locked.skipped, 0)
        FROM (SELECT generate_series(1, v_n)) AS u (ord)
        CROSS JOIN LATERAL (
            SELECT c.ctid, CASE WHEN c.conflated THEN c.batch_end - c.committed - 1 END AS skipped
            FROM queen.log_consumers AS c
            WHERE c.partition_id = p_pids[u.ord] AND c.consumer_group = p_groups[u.ord] AND (u.ord = ANY (v_mismatched)) IS NOT TRUE
              AND c.worker_id = p_workers[u.ord] AND c.lease_expires_at >= clock_timestamp()
              AND c.batch_end = p_ends[u.ord] AND c.committed < c.attempt_offset
              -- A second row for a cursor must not overtake the first.
              AND (array_position(p_pids, c.partition_id) = u.ord
                   OR NOT array_positions(p_pids[:u.ord - 1], c.partition_id) && array_positions(p_groups, c.consumer_group))
            FOR UPDATE SKIP LOCKED) AS locked
        WHERE l.ctid = locked.ctid
        RETURNING u.ord, locked.skipped
    LOOP
        r_errors[i] := NULL;
        r_skipped[i] := v_skipped;
    END LOOP;

    FOREACH i IN ARRAY array_positions(r_errors, 'undecided') LOOP
        SELECT COALESCE(queen.log_position_fault_v1(p_workers[i], p_ends[i], p_whole, c.worker_id, c.lease_expires_at, c.batch_end,
                            c.attempt_offset, c.committed),
                        CASE WHEN i = ANY (v_mismatched) THEN 'not the leased batch' ELSE 'busy' END)
        INTO v_error FROM queen.log_consumer_of_v1(p_pids[i], p_groups[i]) AS c;
        r_errors[i] := COALESCE(v_error, 'consumer not found');
        IF v_error = 'busy' AND queen.log_try_cursor_v1(p_pids[i], p_groups[i]) THEN
            v_result := queen.log_ack_at_v1(p_pids[i], p_groups[i], p_workers[i], p_ends[i], TRUE, p_counts[i], p_whole);
            r_errors[i] := v_result ->> 'error';
            r_skipped[i] := v_result ->> 'conflated';
        END IF;
    END LOOP;
END
$$;
