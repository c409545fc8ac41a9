-- Acks by transaction id.
--
-- Locks and re-applying: see 005_log_ack.sql.

-- The retries that the messages above a cursor have spent, by offset. Each count is tied
-- to its message, so no path that moves a cursor can pass it on to another one. Setting
-- batch_retry_count to 0 discards them all. A row from before generation 6 has only that
-- one count, which goes to the message at the head.
CREATE OR REPLACE FUNCTION queen.log_retry_counts_v1(p_committed BIGINT, p_count INTEGER, p_counts JSONB)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_count = 0 THEN '{}' ELSE COALESCE(p_counts, jsonb_build_object((p_committed + 1)::TEXT, p_count)) END
$$;

-- The result of an ack that has done nothing, and needs the ids of a range first.
CREATE OR REPLACE FUNCTION queen.log_ack_purged_v1(p_purged INT8RANGE)
RETURNS JSONB
LANGUAGE sql STABLE
AS $$
    SELECT jsonb_build_object('ok', FALSE, 'purged', jsonb_build_object('from', lower(p_purged), 'to', upper(p_purged)))
$$;

-- The authoritative ack, given what log_ack_seek_v2 has found. An ack of an offset
-- completes everything below it. The lowest explicit signal (dlq before failed before
-- retry at one offset) stops the cursor below itself and decides what becomes of the
-- lease. Signals act on a leased batch only: without one they just stop the cursor.
--
-- "effects" says what became of each item, and is left out when all were completed:
-- applied, head (the signal that acted), unapplied (at or behind that signal), noop and
-- stale (completed, or not, at or below the cursor), mismatched, outside, unresolved.
-- The lists of hashes say part of the same to brokers of generation 5.
CREATE OR REPLACE FUNCTION queen.log_ack_decide_v2(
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
    p_offs         BIGINT[]
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c         queen.log_consumers%ROWTYPE;
    f         RECORD;
    v_n       INT := COALESCE(cardinality(p_hashes), 0);
    v_fault   TEXT;
    v_kinds   TEXT[];
    v_offs    BIGINT[] := p_offs;
    v_signal  TEXT;
    v_poison  BIGINT;
    v_head    BIGINT;
    v_limit   INT;
    v_letters BOOLEAN;
    v_counts  JSONB;
    v_spent   INT := 0;
    v_most    INT;
    v_act     TEXT := 'advance';
    v_end     BOOLEAN;
    v_new     BIGINT;
    v_delta   BIGINT;
    v_lists   JSONB;
BEGIN
    IF cardinality(p_statuses) <> v_n OR cardinality(p_offsets) <> v_n THEN
        RAISE EXCEPTION 'QACK misaligned arrays: % hashes, % statuses, % offsets', v_n, cardinality(p_statuses), cardinality(p_offsets)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    SELECT * INTO c
    FROM queen.log_consumers AS l
    WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group
    FOR UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('ok', FALSE, 'error', 'consumer not found');
    END IF;
    v_fault := queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at);
    IF v_fault IS NOT NULL THEN
        RETURN jsonb_build_object('ok', FALSE, 'error', v_fault);
    END IF;
    IF v_n > 0 AND (p_seen, p_seen_end) IS DISTINCT FROM (c.committed, c.batch_end) THEN
        f := queen.log_ack_locate_v1(p_partition_id, c.committed, c.attempt_offset, c.batch_end, p_hashes, p_offsets,
            CASE WHEN c.lease_expires_at >= clock_timestamp() THEN p_old END, p_old_ids, p_seen, p_offs);
        IF f.o_purged IS NOT NULL THEN
            RETURN queen.log_ack_purged_v1(f.o_purged);
        END IF;
        v_offs := f.o_offs;
    END IF;

    IF v_n > 0 AND 0 <= ALL (v_offs) AND (p_statuses IS NULL OR p_statuses <@ ARRAY['', 'completed', 'success', 'acked', 'ok']) THEN
        -- Nothing but good news of what is in the batch, as almost always: a third of
        -- the work of this procedure is saved.
        v_new := v_offs[1];
        IF v_n > 1 THEN
            SELECT max(u.off) INTO v_new FROM unnest(v_offs) AS u (off);
        END IF;
        v_lists := '{"noopHashes": [], "staleHashes": [], "unresolvedHashes": []}';
    ELSE
        -- What was said about them: ok, one of the signals, or nothing known.
        SELECT array_agg(CASE
                   WHEN COALESCE(u.status, '') IN ('', 'completed', 'success', 'acked', 'ok') THEN 'ok'
                   WHEN u.status IN ('failed', 'dlq', 'retry') THEN u.status
               END ORDER BY u.ord)
        INTO v_kinds
        FROM unnest(p_hashes, p_statuses) WITH ORDINALITY AS u (h, status, ord);

        SELECT u.kind, u.off, u.ord INTO v_signal, v_poison, v_head
        FROM unnest(v_kinds, v_offs) WITH ORDINALITY AS u (kind, off, ord)
        WHERE u.off >= 0 AND u.kind <> 'ok'
        ORDER BY u.off, array_position(ARRAY['dlq', 'failed', 'retry'], u.kind), u.ord
        LIMIT 1;

        SELECT COALESCE(max(i.off) FILTER (WHERE i.effect = 'applied'), c.committed),
               jsonb_build_object(
                   'effects', jsonb_agg(i.effect ORDER BY i.ord),
                   'noopHashes', COALESCE(jsonb_agg(encode(i.h, 'hex') ORDER BY i.ord) FILTER (WHERE i.effect = 'noop'), '[]'),
                   'staleHashes', COALESCE(jsonb_agg(encode(i.h, 'hex') ORDER BY i.ord) FILTER (WHERE i.effect = 'stale'), '[]'),
                   'unresolvedHashes', COALESCE(jsonb_agg(encode(i.h, 'hex') ORDER BY i.ord) FILTER (WHERE i.effect = 'unresolved'), '[]'))
        INTO v_new, v_lists
        FROM (
            SELECT u.h, u.off, u.ord, CASE
                WHEN u.off IS NULL THEN 'unresolved'
                WHEN u.off = -3 THEN 'outside'
                WHEN u.off = -2 THEN 'mismatched'
                WHEN u.off = -1 AND u.kind = 'ok' THEN 'noop'
                WHEN u.off = -1 AND u.kind <> 'ok' THEN 'stale'
                WHEN u.ord = v_head AND c.batch_end IS NOT NULL THEN 'head'
                WHEN u.kind = 'ok' AND (v_poison IS NULL OR u.off < v_poison) THEN 'applied'
                ELSE 'unapplied' END AS effect
            FROM unnest(p_hashes, v_kinds, v_offs) WITH ORDINALITY AS u (h, kind, off, ord)
        ) AS i;
    END IF;
    v_delta := greatest(v_new - c.committed, 0);
    v_counts := queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts);

    -- What that does to the batch.
    IF c.batch_end IS NOT NULL THEN
        IF v_signal = 'failed' THEN
            v_spent := COALESCE((v_counts ->> v_poison::TEXT)::INT, 0);
            SELECT q.retry_limit, COALESCE(q.dead_letter_queue, TRUE) OR COALESCE(q.dlq_after_max_retries, TRUE)
            INTO v_limit, v_letters
            FROM queen.log_partitions AS p
            JOIN queen.queues AS q ON q.id = p.queue_id
            WHERE p.id = p_partition_id;
        END IF;
        v_act := CASE
            WHEN v_signal IS NULL AND v_new >= c.batch_end THEN 'complete'
            WHEN v_signal IS NULL THEN 'advance'
            WHEN v_signal = 'retry' THEN 'release'
            WHEN v_signal = 'dlq' THEN 'letter'
            WHEN v_spent < COALESCE(v_limit, 3) THEN 'charge'
            WHEN COALESCE(v_letters, TRUE) THEN 'letter'
            ELSE 'drop'
        END;
    END IF;
    v_end := v_act IN ('complete', 'release', 'charge', 'drop');

    IF v_act = 'charge' THEN
        v_counts := v_counts || jsonb_build_object(v_poison::TEXT, v_spent + 1);
    ELSIF v_act = 'drop' THEN
        v_new := v_poison;
    END IF;
    IF v_counts <> '{}' THEN
        SELECT jsonb_object_agg(e.key, e.value), max(e.value::INT) INTO v_counts, v_most
        FROM jsonb_each(v_counts) AS e
        WHERE e.key::BIGINT > v_new;
    END IF;

    IF v_act <> 'advance' OR v_delta > 0 THEN
        UPDATE queen.log_consumers AS l
        SET committed = v_new,
            total_consumed = c.total_consumed + v_delta + CASE WHEN v_act = 'drop' THEN 1 ELSE 0 END,
            worker_id = CASE WHEN NOT v_end THEN c.worker_id END,
            batch_end = CASE WHEN NOT v_end THEN c.batch_end END,
            -- The lease outlives the hand-off: an ack that names no lease may find
            -- one that has run out and is not claimed again yet.
            lease_expires_at = CASE
                WHEN v_act = 'letter' THEN greatest(c.lease_expires_at, clock_timestamp() + INTERVAL '10 seconds')
                WHEN NOT v_end THEN c.lease_expires_at END,
            batch_retry_count = COALESCE(v_most, 0),
            retry_counts = NULLIF(v_counts, '{}'),
            attempt_offset = CASE WHEN v_act <> 'complete' THEN c.attempt_offset END,
            attempt_count = CASE WHEN v_act <> 'complete' THEN c.attempt_count ELSE 0 END
        WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group;
    END IF;

    RETURN v_lists || jsonb_build_object('ok', TRUE, 'acked', v_delta, 'released', v_end) || CASE v_act
        WHEN 'letter' THEN jsonb_build_object('dlq', TRUE, 'off', v_poison,
            'partitionId', p_partition_id, 'group', p_group, 'worker', c.worker_id)
        WHEN 'drop' THEN jsonb_build_object('dropped', TRUE, 'off', v_poison)
        ELSE jsonb_build_object('off', v_new) END;
END
$$;

-- An ack by the hashes of transaction ids: the search, then the decision.
CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v2(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_hashes       BYTEA[],
    p_statuses     TEXT[],
    p_offsets      BIGINT[],
    p_old          INT8RANGE,
    p_old_ids      BYTEA
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    s RECORD;
BEGIN
    s := queen.log_ack_seek_v2(p_partition_id, p_group, p_worker, p_hashes, p_offsets, p_old, p_old_ids);
    IF s.o_purged IS NOT NULL THEN
        RETURN queen.log_ack_purged_v1(s.o_purged);
    END IF;
    RETURN queen.log_ack_decide_v2(p_partition_id, p_group, p_worker, p_hashes, p_statuses, p_offsets, p_old, p_old_ids,
        s.o_committed, s.o_batch_end, s.o_offs);
END
$$;

-- log_ack_by_hash_v2 for completed messages. p_hashes are their hashes, 16 bytes each,
-- one after the other. If the items carry offsets, those are consecutive and end with
-- p_last; otherwise it is NULL.
--
-- Mostly they are a batch that another broker has delivered, whole and in order.
-- Then they equal what the sidecar has of the span, byte for byte, and the ack is
-- one UPDATE as in log_ack_at_v1, which compares anew should the row have changed
-- meanwhile. Measured, microseconds of the server's CPU for a call, its transaction
-- included, for batches of 1, 8 and 100 messages in 1, 2 and 10 segments:
--
--     search and decision      150   280   450
--     this, a whole batch       45    95   100
--     log_ack_at_v1             15    30    60
CREATE OR REPLACE FUNCTION queen.log_ack_completed_v2(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_hashes       BYTEA,
    p_last         BIGINT,
    p_old          INT8RANGE,
    p_old_ids      BYTEA
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_n       BIGINT := octet_length(p_hashes) / 16;
    v_off     BIGINT;
    v_hashes  BYTEA[] := ARRAY[p_hashes];
    v_offsets BIGINT[] := ARRAY[p_last];
BEGIN
    UPDATE queen.log_consumers AS l
    SET committed = l.batch_end, worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, batch_retry_count = 0,
        attempt_offset = NULL, attempt_count = 0, total_consumed = l.total_consumed + v_n
    WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group
      AND queen.log_lease_fault_v1(p_worker, l.worker_id, l.lease_expires_at) IS NULL
      AND (p_last IS NULL OR p_last = l.batch_end)
      -- A sidecar row that is missing makes the right side shorter than the span.
      AND l.batch_end - l.committed = v_n
      AND p_hashes = (SELECT s.hashes FROM queen.log_span_hashes_v1(l.partition_id, l.committed, l.batch_end) AS s)
    RETURNING l.committed INTO v_off;
    IF FOUND THEN
        RETURN jsonb_build_object('ok', TRUE, 'acked', v_n, 'released', TRUE, 'off', v_off);
    END IF;
    -- A single ack out of a batch comes this way, and is spared a statement.
    IF v_n IS DISTINCT FROM 1 THEN
        SELECT array_agg(x.h), array_agg(p_last - v_n + 1 + x.idx) INTO v_hashes, v_offsets
        FROM queen.log_unnest_hashes(p_hashes) AS x;
    END IF;
    RETURN queen.log_ack_by_hash_v2(p_partition_id, p_group, p_worker, v_hashes, NULL, v_offsets, p_old, p_old_ids);
END
$$;

-- The next five are the forms of generation 5, whose callers send no offsets and no
-- ids from segments.
CREATE OR REPLACE FUNCTION queen.log_ack_seek_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[],
    OUT o_committed BIGINT, OUT o_batch_end BIGINT, OUT o_offs BIGINT[])
LANGUAGE sql
AS $$
    SELECT s.o_committed, s.o_batch_end, s.o_offs
    FROM queen.log_ack_seek_v2(p_partition_id, p_group, p_worker, p_hashes, NULL, NULL, NULL) AS s
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_refresh_v1(
    p_partition_id UUID, p_committed BIGINT, p_batch_end BIGINT, p_hashes BYTEA[], p_seen BIGINT, p_offs BIGINT[])
RETURNS BIGINT[]
LANGUAGE sql
AS $$
    SELECT (queen.log_ack_locate_v1(p_partition_id, p_committed, NULL, p_batch_end, p_hashes, NULL, NULL, NULL, p_seen, p_offs)).o_offs
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_decide_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_statuses TEXT[],
    p_seen BIGINT, p_seen_end BIGINT, p_offs BIGINT[])
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_decide_v2(p_partition_id, p_group, p_worker, p_hashes, p_statuses, NULL, NULL, NULL, p_seen, p_seen_end, p_offs)
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_statuses TEXT[])
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_by_hash_v2(p_partition_id, p_group, p_worker, p_hashes, p_statuses, NULL, NULL, NULL)
$$;

CREATE OR REPLACE FUNCTION queen.log_ack_completed_v1(p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_ack_completed_v2(p_partition_id, p_group, p_worker, p_hashes, NULL, NULL, NULL)
$$;

-- Second half of a dead-letter hand-off: files the snapshot, steps over the
-- message, gives the lease back. Called again it finds no lease, or without a
-- worker the message passed and no batch leased, and does nothing.
CREATE OR REPLACE FUNCTION queen.log_dlq_head_v1(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_off          BIGINT,
    p_message_id   UUID,
    p_txn          TEXT,
    p_payload      JSONB,
    p_error        TEXT
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c       queen.log_consumers%ROWTYPE;
    v_fault TEXT;
    v_id    UUID;
BEGIN
    SELECT * INTO c
    FROM queen.log_consumers AS l
    WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group
    FOR UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('ok', FALSE, 'error', 'consumer not found');
    END IF;
    v_fault := queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at);
    IF v_fault IS NULL AND COALESCE(p_worker, '') = '' AND c.committed >= p_off THEN
        v_fault := 'already committed: the cursor moved past this message before this ack';
    END IF;
    IF v_fault IS NOT NULL THEN
        RETURN jsonb_build_object('ok', FALSE, 'error', v_fault);
    END IF;
    INSERT INTO queen.log_dlq
        (partition_id, consumer_group, "offset", message_id, transaction_id, payload, error, retry_count)
    VALUES (p_partition_id, p_group, p_off, p_message_id, p_txn, p_payload, p_error,
        COALESCE((queen.log_retry_counts_v1(c.committed, c.batch_retry_count, c.retry_counts) ->> p_off::TEXT)::INT, 0))
    RETURNING id INTO v_id;
    UPDATE queen.log_consumers AS l
    SET committed = greatest(c.committed, p_off), worker_id = NULL, lease_expires_at = NULL, batch_end = NULL,
        attempt_offset = NULL, attempt_count = 0, batch_retry_count = 0, retry_counts = NULL,
        total_consumed = c.total_consumed + 1
    WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group;
    RETURN jsonb_build_object('ok', TRUE, 'id', v_id);
END
$$;
