-- Push: log_push_multi_v2, the only function that assigns offsets, and the helpers for its rare cases.
-- results.sql has the forms that return JSON.
--
-- Locks, in this order (invariant lock-order):
--   1. Only if something is missing or a partition occurs twice: queue rows FOR KEY SHARE and
--      the provisioning inserts, each ordered by its unique key.
--   2. All partition rows FOR NO KEY UPDATE, in one statement, by ascending id. FOR UPDATE would
--      block the key-share lock that creating a cursor takes.
--   3. The shared advisory locks log_writers_key_v1.
-- Segments, sidecar rows and rows of log_segment_keys and log_writes are written last, followed by sqs_pushed_v1.
--
-- The functions pin plan_cache_mode and enable_seqscan. With array arguments PostgreSQL would
-- always build a custom plan, which costs more than the work, and a generic plan made on small
-- tables would scan them until the next ANALYZE.

-- Waits for the locks of some partitions, for at most p_wait_ms each if that is positive.
CREATE OR REPLACE FUNCTION queen.log_lock_partitions_v1(p_pids UUID[], p_wait_ms INT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    IF p_wait_ms > 0 THEN
        PERFORM set_config('lock_timeout', p_wait_ms::TEXT, TRUE);
    END IF;
    PERFORM FROM (SELECT unnest(p_pids) ORDER BY 1) AS u (pid)
    CROSS JOIN LATERAL (
        SELECT FROM queen.log_partitions AS k WHERE queen.log_is_partition_v1(k, u.pid) ORDER BY k.epoch DESC LIMIT 1 FOR NO KEY UPDATE) AS x;
END
$$;

-- Raises serialization_failure unless a partition exists, and has the names that are not NULL.
CREATE OR REPLACE FUNCTION queen.log_require_partition_v1(p_pid UUID, p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM FROM queen.log_partition_of_v1(p_pid) AS p JOIN queen.queues AS q ON q.id = p.queue_id
    WHERE (p.name <> p_partition OR q.name <> p_queue OR q.tenant_id <> p_tenant) IS NOT TRUE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'QPUSH partition % vanished mid-push', p_pid USING ERRCODE = 'serialization_failure';
    END IF;
END
$$;

-- Returns created_at for the next segment of a partition that has no written_at. Its newest sidecar row is
-- then at most a second after last_write_at.
CREATE OR REPLACE FUNCTION queen.log_next_created_at_v1(p_pid UUID, p_last_offset BIGINT, p_last_write_at TIMESTAMPTZ, p_now TIMESTAMPTZ)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql
AS $$
BEGIN
    IF p_last_offset < 0 OR p_now > p_last_write_at + INTERVAL '1 second' THEN
        RETURN greatest(p_now, p_last_write_at);
    END IF;
    RETURN greatest(p_now, p_last_write_at, (
        SELECT t.created_at FROM queen.log_txns AS t WHERE t.partition_id = p_pid ORDER BY t.base_offset DESC LIMIT 1));
END
$$;

-- Finds the partitions of a push and creates the missing ones, with the results of log_create_partitions_v2. With p_shared,
-- a partition stays unresolved where the push would be rejected. Otherwise an unresolved one is an error.
CREATE OR REPLACE FUNCTION queen.log_push_partitions_v1(
    p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_known UUID[], p_counts INT[], p_blobs BYTEA[], p_shared BOOLEAN,
    OUT r_pids UUID[], OUT r_new BOOLEAN[])
LANGUAGE plpgsql
AS $$
DECLARE
    i INT;
BEGIN
    r_pids := queen.log_partition_ids_v1(p_tenants, p_queues, p_partitions, p_known);
    IF array_position(r_pids, NULL) IS NULL THEN
        RETURN;
    END IF;
    FOR i IN
        SELECT u.i FROM (SELECT generate_subscripts(r_pids, 1)) AS u (i)
        WHERE p_shared AND (
            (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenants[u.i])
            OR r_pids[u.i] IS NULL AND queen.log_blob_key_id_v1(p_blobs[u.i]) IS NULL AND queen.queue_encrypts_v1(p_tenants[u.i], p_queues[u.i]))
    LOOP
        p_tenants[i] := NULL;
    END LOOP;
    SELECT * INTO r_pids, r_new FROM queen.log_create_partitions_v2(p_tenants, p_queues, p_partitions, r_pids, COALESCE(p_counts, '{}'));
    IF NOT p_shared THEN
        r_pids := queen.log_require_resolved_v1(p_tenants, p_queues, p_partitions, r_pids);
    END IF;
END
$$;

-- Assigns offsets and stores one segment in each of some distinct partitions. The arrays and the results
-- are aligned by position. A segment without a base offset was not stored: it has duplicates, which
-- r_duplicates describes as log_push_probe_v1 does, or else its partition was busy.
--
-- p_pids has the partition ids that the caller knows, and NULL for those to find or create by name. If
-- names are given, an id must match them, so that a stale one cannot write to the wrong partition. The
-- call raises serialization_failure otherwise, and the caller repeats it without ids.
--
-- p_verified is the offset up to which the caller has checked for duplicates, under the dedup window
-- p_windows. It counts only together with an id (invariant partition-identity). The value -2 skips the
-- probe, because every transaction id was generated for this request. p_suspect_ords and p_suspect_bases
-- name sidecar rows below p_verified that must be probed anyway.
--
-- p_wait_ms says what happens when another transaction holds a partition: NULL waits, 0 reports it as busy,
-- and a positive value waits that long and then raises lock_not_available. -1 is for a transaction that others share:
-- it is like 0, and also reports a segment as busy instead of raising for its id, its tenant or its encryption.
--
-- A blob may begin with a key id (see log_blob_key_id_v1). If it does not and its queue has
-- encryptionEnabled, the call fails as reject_plaintext_v1 describes (invariant encryption-in-sql).
CREATE OR REPLACE FUNCTION queen.log_push_multi_v2(
    p_queues         TEXT[],
    p_partitions     TEXT[],
    p_msg_counts     INT[],
    p_hashes         BYTEA[],
    p_verified       BIGINT[],
    p_blobs          BYTEA[],
    p_tenants        UUID[],
    p_pids           UUID[],
    p_windows        INT[],
    p_suspect_ords   INT[],
    p_suspect_bases  BIGINT[],
    p_wait_ms        INT,
    p_dedup_seconds  INT[] DEFAULT NULL, -- overrides the dedup window of the queue
    OUT r_pids       UUID[],
    OUT r_bases      BIGINT[],
    OUT r_times      TIMESTAMPTZ[],
    OUT r_duplicates TEXT[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_n          INT := cardinality(p_pids);
    v_shared     BOOLEAN := (p_wait_ms = -1) IS TRUE;
    v_now        TIMESTAMPTZ;
    v_unchecked  INT[]; -- the positions to probe
    v_sqs        INT[]; -- the positions in SQS queues
    v_duplicates TEXT;
    v_found      RECORD;
    v_new        BOOLEAN[]; -- by position: the call has created the partition, with the offset of its segment
    -- The current partition and its queue.
    i            INT;
    p            RECORD;
    v_queue      UUID;
    v_tenant     UUID;
    v_name       TEXT;
    v_window     INT;
    v_seconds    INT; -- the dedup window of this push
    v_encrypts   BOOLEAN;
    v_has_sqs    BOOLEAN;
    v_suspended  BOOLEAN;
    v_vanished   BOOLEAN;
    v_admitted   BOOLEAN := queen.register_writer_v1();
    -- By position, for the partitions to write.
    v_rows       TID[];
    v_queue_ids  UUID[];
    v_ends       BIGINT[];
    v_key_ids    TEXT[];
BEGIN
    r_pids := p_pids;
    IF array_position(p_pids, NULL) IS NOT NULL THEN
        v_found := queen.log_push_partitions_v1(p_tenants, p_queues, p_partitions, p_pids, p_msg_counts, p_blobs, v_shared);
        r_pids := v_found.r_pids;
        v_new := v_found.r_new;
    END IF;
    r_bases := array_fill(NULL::BIGINT, ARRAY[v_n]);
    r_times := array_fill(NULL::TIMESTAMPTZ, ARRAY[v_n]);
    v_ends := r_bases;
    v_queue_ids := array_fill(NULL::UUID, ARRAY[v_n]);

    IF p_wait_ms IS DISTINCT FROM 0 AND NOT v_shared THEN
        PERFORM queen.log_lock_partitions_v1(r_pids, p_wait_ms);
    END IF;

    -- SKIP LOCKED can still wait while it follows a row's update chain, so it locks in id order too.
    -- The outer sort takes all locks before the first iteration.
    FOR p IN
        SELECT u.ord, x.*
        FROM (SELECT generate_series(1, v_n), unnest(r_pids) ORDER BY 2) AS u (ord, pid)
        CROSS JOIN LATERAL queen.log_partition_row_v1(u.pid) AS n
        CROSS JOIN LATERAL (
            SELECT k.ctid AS row_id, k.queue_id, k.name, CASE WHEN v_new[u.ord] THEN -1 ELSE k.last_offset END AS last_offset,
                   k.txns_start, k.last_write_at, k.written_at
            FROM queen.log_partitions AS k WHERE k.ctid = n.r_row FOR NO KEY UPDATE SKIP LOCKED) AS x
        ORDER BY x.queue_id
    LOOP
        i := p.ord;
        IF p.queue_id IS DISTINCT FROM v_queue THEN
            -- The queue is read after the lock, so it cannot be deleted before this transaction ends (invariant deleted-queues).
            v_admitted := pg_advisory_xact_lock_shared(queen.log_writers_key_v1(p.queue_id)) IS NOT NULL; -- PERFORM would start the executor
            SELECT q.id, q.tenant_id, q.name, q.dedup_window_seconds, q.encryption_enabled, q.has_sqs, COALESCE(v_now, clock_timestamp()),
                   (SELECT TRUE FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id)
            INTO v_queue, v_tenant, v_name, v_window, v_encrypts, v_has_sqs, v_now, v_suspended
            FROM queen.queues AS q WHERE q.id = p.queue_id;
        END IF;
        v_vanished := v_tenant = queen.deleted_tenant_v1() OR p.name <> p_partitions[i] OR v_name <> p_queues[i] OR v_tenant <> p_tenants[i];
        IF v_vanished OR v_suspended OR v_encrypts AND queen.log_blob_key_id_v1(p_blobs[i]) IS NULL THEN
            -- A partition that this call has just created must not stay without its segment (invariant last-write).
            IF v_shared AND v_new[i] IS NOT TRUE THEN
                r_pids[i] := NULL;
                CONTINUE;
            ELSIF v_vanished THEN
                RAISE EXCEPTION 'QPUSH partition % vanished mid-push', r_pids[i] USING ERRCODE = 'serialization_failure';
            ELSIF v_suspended THEN
                PERFORM queen.reject_suspended_v1(v_tenant);
            END IF;
            PERFORM queen.reject_plaintext_v1();
        ELSIF v_has_sqs THEN
            v_sqs := v_sqs || i;
        END IF;
        IF (p_msg_counts[i] > 0 AND octet_length(p_hashes[i]) = 16 * p_msg_counts[i]::BIGINT) IS NOT TRUE THEN
            RAISE EXCEPTION 'QPUSH bad segment: the count is below 1 or does not match the hashes' USING ERRCODE = 'invalid_parameter_value';
        END IF;

        v_queue_ids[i] := v_queue;
        r_bases[i] := p.last_offset + 1;
        v_ends[i] := p.last_offset + p_msg_counts[i];
        -- created_at never decreases, even if the clock steps back. Without written_at, only the sidecar has the exact time.
        -- A partition that this call has created keeps its time, unless a wait since then would shorten the message's delay.
        r_times[i] := CASE WHEN v_new[i] AND p.written_at > v_now - INTERVAL '20 milliseconds' THEN p.written_at
                           WHEN p.written_at >= p.last_write_at THEN greatest(v_now, p.written_at)
                           ELSE queen.log_next_created_at_v1(r_pids[i], p.last_offset, p.last_write_at, v_now) END;
        v_rows[i] := CASE WHEN (v_new[i] AND r_times[i] = p.written_at) IS NOT TRUE THEN p.row_id END;

        IF queen.log_blob_key_id_v1(p_blobs[i]) IS NOT NULL THEN
            v_key_ids[i] := queen.log_blob_key_id_v1(p_blobs[i]);
            p_blobs[i] := substring(p_blobs[i] FROM 25);
        END IF;

        v_seconds := COALESCE(p_dedup_seconds[i], v_window);
        CONTINUE WHEN p_verified[i] = -2 OR v_seconds <= 0 OR p.last_offset < p.txns_start; -- there can be no duplicate
        CONTINUE WHEN p_verified[i] = p.last_offset AND p_pids[i] IS NOT NULL AND v_seconds <= p_windows[i]
            AND (i = ANY (p_suspect_ords)) IS NOT TRUE; -- the caller has checked all that is stored
        v_unchecked := v_unchecked || i;
    END LOOP;

    IF array_position(r_bases, NULL) IS NOT NULL AND NOT v_shared THEN
        PERFORM queen.log_require_partition_v1(r_pids[k], p_tenants[k], p_queues[k], p_partitions[k]) FROM unnest(array_positions(r_bases, NULL)) AS k;
    END IF;
    IF v_unchecked IS NOT NULL THEN
        r_duplicates := array_fill(NULL::TEXT, ARRAY[v_n]);
        FOR i, v_duplicates IN
            SELECT * FROM queen.log_push_duplicates_v1(v_unchecked, r_pids, p_hashes, p_verified, p_pids, p_windows, p_dedup_seconds,
                p_suspect_ords, p_suspect_bases, v_now)
        LOOP
            r_duplicates[i] := v_duplicates;
            r_bases[i] := NULL;
            v_ends[i] := NULL;
            v_rows[i] := NULL;
        END LOOP;
    END IF;

    -- A locked row keeps its ctid. The indexed columns change as seldom as possible, so that the update is
    -- HOT. Blobs and hashes are read by position, because unnest would copy them.
    WITH written AS MATERIALIZED (
        SELECT u.i, CASE WHEN v_now < r_times[u.i] THEN v_now END AS clock_at FROM (SELECT generate_series(1, v_n)) AS u (i) WHERE r_bases[u.i] IS NOT NULL
    ), partitions AS (
        UPDATE queen.log_partitions AS k
        SET last_offset = v_ends[w.i], written_at = r_times[w.i], writes = k.writes + 1, epoch = queen.log_epoch_v1(k.writes),
            oldest_live_at = CASE WHEN k.log_start >= r_bases[w.i] THEN r_times[w.i] ELSE k.oldest_live_at END,
            oldest_txn_at = CASE WHEN k.txns_start >= r_bases[w.i] THEN r_times[w.i] ELSE k.oldest_txn_at END,
            last_write_at = CASE WHEN r_times[w.i] > k.last_write_at + queen.log_write_lag_v1() THEN r_times[w.i] ELSE k.last_write_at END
        FROM written AS w
        WHERE k.ctid = v_rows[w.i]
    ), segments AS (
        INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, clock_at, key_id, blob)
        SELECT r_pids[w.i], r_bases[w.i], v_ends[w.i], r_times[w.i], w.clock_at, v_key_ids[w.i], p_blobs[w.i] FROM written AS w
    ), sidecar AS (
        INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, clock_at, hashes)
        SELECT r_pids[w.i], r_bases[w.i], v_ends[w.i], r_times[w.i], w.clock_at, p_hashes[w.i] FROM written AS w
    )
    INSERT INTO queen.log_writes (written_at, queue_ids, partition_ids, last_offsets)
    SELECT clock_timestamp(), v_queue_ids, r_pids, v_ends WHERE v_now IS NOT NULL;

    IF v_key_ids IS NOT NULL THEN
        INSERT INTO queen.log_segment_keys (key_id, partition_id, base_offset)
        SELECT v_key_ids[u.i], r_pids[u.i], r_bases[u.i] FROM generate_series(1, v_n) AS u (i)
        WHERE v_key_ids[u.i] IS NOT NULL AND r_bases[u.i] IS NOT NULL
        ON CONFLICT (key_id, partition_id) DO UPDATE SET base_offset = EXCLUDED.base_offset;
    END IF;
    IF v_sqs IS NOT NULL THEN
        PERFORM queen.sqs_pushed_v1(v_sqs, v_queue_ids, r_pids, r_bases, v_ends, v_now);
    END IF;
END
$$;
