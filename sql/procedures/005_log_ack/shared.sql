-- Acks by hash and dead letters of many cursors in one transaction. The decisions are those of
-- log_ack_by_hash_v3 and log_dlq_head_v3.
--
-- Locks: log_consumers rows FOR UPDATE SKIP LOCKED, so their order does not matter (invariant
-- no-head-of-line-blocking).

-- Locks a cursor without waiting. Returns FALSE if another transaction has it locked, and TRUE
-- otherwise, also for a cursor that does not exist.
CREATE OR REPLACE FUNCTION queen.log_try_cursor_v1(p_pid UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, p_pid, p_group) ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        RETURN TRUE;
    END IF;
    RETURN NOT EXISTS (SELECT FROM queen.log_consumer_of_v1(p_pid, p_group) AS c);
END
$$;

-- Reports whether log_ack_seek_v2 may have to search a long sidecar, because an id is not near the cursor.
CREATE OR REPLACE FUNCTION queen.log_ack_searches_far_v1(p_pid UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[])
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
DECLARE
    c_near CONSTANT INT := 256;
    c      RECORD;
BEGIN
    SELECT CASE WHEN l.batch_end IS NULL THEN l.committed + 1
                WHEN l.conflated THEN l.batch_end
                ELSE least(l.attempt_offset, l.committed + 1) END AS first,
           l.batch_end, p.txns_start, p.last_offset
    INTO c
    FROM queen.log_consumer_of_v1(p_pid, p_group) AS l, queen.log_partition_of_v1(p_pid) AS p
    WHERE queen.log_lease_fault_v1(p_worker, l.worker_id, l.lease_expires_at) IS NULL;
    -- The search does not go beyond a leased batch.
    IF NOT FOUND OR (CASE WHEN c.batch_end IS NULL THEN c.last_offset ELSE c.first END) - c.txns_start <= c_near THEN
        RETURN FALSE;
    END IF;
    RETURN array_position(queen.log_ack_resolve_v1(queen.log_pid_v1(p_pid), c.first, COALESCE(c.batch_end, c.first + c_near), p_hashes), NULL) IS NOT NULL;
END
$$;

-- Calls log_ack_by_hash_v3 for each element of p_acks, and returns the results in order. An ack that
-- would delay the others changes nothing: its result has "locked" if its cursor is locked, and "slow" if
-- it needs a long search. Brokers of generation 8 read that from the error text, here and in log_dlq_shared_v2.
CREATE OR REPLACE FUNCTION queen.log_ack_shared_v1(p_acks JSONB)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    a         RECORD;
    v_result  JSONB;
    v_results JSONB[] := '{}';
BEGIN
    FOR a IN
        SELECT * FROM jsonb_to_recordset(p_acks) AS r (pid UUID, grp TEXT, worker TEXT, hashes BYTEA[], statuses TEXT[],
            offsets BIGINT[], purged INT8RANGE, ids TEXT, delays INTEGER[], errors TEXT[], "sealedErrors" JSONB)
    LOOP
        IF (0 <= ALL (a.offsets)) IS NOT TRUE AND queen.log_ack_searches_far_v1(a.pid, a.grp, a.worker, a.hashes) THEN
            v_result := '{"ok": false, "slow": true, "error": "slow"}';
        ELSIF queen.log_try_cursor_v1(a.pid, a.grp) THEN
            v_result := queen.log_ack_by_hash_v3(a.pid, a.grp, a.worker, a.hashes, a.statuses, a.offsets,
                a.purged, decode(a.ids, 'base64'), a.delays, a.errors, a."sealedErrors");
        ELSE
            v_result := '{"ok": false, "locked": true, "error": "busy"}';
        END IF;
        v_results := array_append(v_results, v_result);
    END LOOP;
    RETURN to_jsonb(v_results);
END
$$;

-- Calls log_dlq_head_v3 for each position of the arrays, in which an empty key id, cause, payload,
-- header object, envelope or error cause stands for NULL. Returns {"results": [...]}, with "locked" for a locked cursor.
-- If payloads must be encrypted first, it changes nothing and returns {"encrypt": [positions from 0]}.
CREATE OR REPLACE FUNCTION queen.log_dlq_shared_v2(
    p_pids UUID[], p_groups TEXT[], p_workers TEXT[], p_offs BIGINT[], p_message_ids UUID[], p_txns TEXT[],
    p_payloads TEXT[], p_errors TEXT[], p_key_ids TEXT[], p_causes TEXT[], p_headers TEXT[], p_sealed_errors TEXT[], p_error_causes TEXT[])
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_result  JSONB;
    v_results JSONB[] := '{}';
BEGIN
    IF queen.current_key_id_v1() IS NOT NULL THEN
        SELECT jsonb_agg(i - 1) INTO v_result
        FROM generate_series(1, cardinality(p_pids)) AS i
        WHERE p_key_ids[i] = '' AND p_payloads[i] <> '' AND (
            SELECT q.encryption_enabled FROM queen.log_partition_of_v1(p_pids[i]) AS p JOIN queen.queues AS q ON q.id = p.queue_id);
        IF v_result IS NOT NULL THEN
            RETURN jsonb_build_object('encrypt', v_result);
        END IF;
    END IF;
    FOR n IN 1..cardinality(p_pids) LOOP
        IF queen.log_try_cursor_v1(p_pids[n], p_groups[n]) THEN
            v_result := queen.log_dlq_head_v3(p_pids[n], p_groups[n], p_workers[n], p_offs[n], p_message_ids[n], p_txns[n],
                NULLIF(p_payloads[n], '')::JSONB, p_errors[n], NULLIF(p_key_ids[n], ''), NULLIF(p_causes[n], ''), NULLIF(p_headers[n], '')::JSONB,
                NULLIF(p_sealed_errors[n], '')::JSONB, NULLIF(p_error_causes[n], ''));
        ELSE
            v_result := '{"ok": false, "locked": true, "error": "busy"}';
        END IF;
        v_results := array_append(v_results, v_result);
    END LOOP;
    RETURN jsonb_build_object('results', v_results);
END
$$;
