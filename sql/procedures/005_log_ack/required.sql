-- The acks, the lease renewal and the transaction that Queen keeps from the original Queen, as wrappers. No service calls them.
--
-- Locks: those of the functions that they call.

-- Calls log_ack_at_v1 for a partition given by name.
CREATE OR REPLACE FUNCTION queen.log_ack_v1(
    p_queue       TEXT,
    p_partition   TEXT,
    p_group       TEXT,
    p_worker      TEXT,
    p_upto        BIGINT,
    p_ok          BOOLEAN DEFAULT TRUE,
    p_acked_count INTEGER DEFAULT 0,
    p_tenant      UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid UUID := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
BEGIN
    IF v_pid IS NULL THEN
        RETURN queen.log_ack_rejection_v1('consumer_not_found', 'partition not found');
    END IF;
    RETURN queen.log_ack_at_v1(v_pid, p_group, p_worker, p_upto, p_ok, p_acked_count);
END
$$;

-- Calls log_ack_at_v1 for each position of the arrays, in the lock order, and returns the results in input order. Without
-- p_wait, a locked cursor gets the error "busy". A row with p_hashes is named as in log_ack_batches_v1.
CREATE OR REPLACE FUNCTION queen.log_ack_multi_v1(
    p_pids    TEXT[],
    p_groups  TEXT[],
    p_ends    BIGINT[],
    p_workers TEXT[],
    p_counts  INT[],
    p_whole   BOOLEAN DEFAULT FALSE,
    p_wait    BOOLEAN DEFAULT TRUE,
    p_hashes  BYTEA[] DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET enable_seqscan = off
AS $$
DECLARE
    v_n       INT := COALESCE(cardinality(p_pids), 0);
    v_results JSONB[] := array_fill(NULL::JSONB, ARRAY[v_n]);
    v_result  JSONB;
    v_pid     UUID;
    i         INT;
BEGIN
    IF ROW (v_n, v_n, v_n, v_n) IS DISTINCT FROM ROW (
        COALESCE(cardinality(p_groups), 0), COALESCE(cardinality(p_ends), 0),
        COALESCE(cardinality(p_workers), 0), COALESCE(cardinality(p_counts), 0))
       OR cardinality(p_hashes) <> v_n THEN
        RAISE EXCEPTION 'QACKM misaligned arrays: % partitions, % groups, % ends, % workers, % counts', v_n,
            cardinality(p_groups), cardinality(p_ends), cardinality(p_workers), cardinality(p_counts)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;
    FOR i, v_pid IN SELECT k, p_pids[k]::UUID FROM generate_series(1, v_n) AS k ORDER BY 2, p_groups[k] COLLATE "C", 1 LOOP
        IF p_wait THEN
            PERFORM FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, v_pid, p_groups[i]) ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE;
        END IF;
        IF NOT p_wait AND NOT queen.log_try_cursor_v1(v_pid, p_groups[i]) THEN
            v_result := '{"error": "busy"}';
        ELSIF p_hashes[i] IS NULL THEN
            v_result := queen.log_ack_at_v1(v_pid, p_groups[i], p_workers[i], p_ends[i], TRUE, p_counts[i], p_whole) - 'code';
        ELSIF EXISTS (SELECT FROM queen.log_ack_batches_v1(
            ARRAY[v_pid], p_groups[i:i], ARRAY[COALESCE(p_ends[i], 0)], p_workers[i:i], p_counts[i:i], p_hashes[i:i])
        ) THEN
            v_result := jsonb_build_object('ok', TRUE, 'acked', greatest(p_counts[i], 0));
        ELSE
            v_result := '{"error": "not the leased batch"}';
        END IF;
        v_results[i] := '{"ok": false, "error": null, "acked": 0}' || v_result;
    END LOOP;
    RETURN jsonb_build_object('ok', TRUE, 'results', v_results);
END
$$;

-- log_ack_by_hash_v3 for a caller that has neither offsets nor ids read from segments. An accepted ack lists the
-- hashes of the items without effect.
CREATE OR REPLACE FUNCTION queen.log_ack_by_hash_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_hashes BYTEA[], p_statuses TEXT[])
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_result JSONB := queen.log_ack_by_hash_v3(p_partition_id, p_group, p_worker, p_hashes, p_statuses, NULL, NULL, NULL);
BEGIN
    IF v_result -> 'ok' = 'false' THEN
        RETURN v_result;
    END IF;
    RETURN v_result || (
        SELECT jsonb_object_agg(e.effect || 'Hashes', ARRAY(
            SELECT encode(p_hashes[k], 'hex') FROM generate_subscripts(p_hashes, 1) AS k WHERE v_result -> 'effects' ->> (k - 1) = e.effect ORDER BY k))
        FROM unnest(ARRAY['noop', 'stale', 'unresolved']) AS e (effect));
END
$$;

-- log_dlq_head_v3 for a message that is not encrypted and has no headers.
CREATE OR REPLACE FUNCTION queen.log_dlq_head_v1(
    p_partition_id UUID, p_group TEXT, p_worker TEXT, p_off BIGINT, p_message_id UUID, p_txn TEXT, p_payload JSONB, p_error TEXT)
RETURNS JSONB
LANGUAGE sql
AS $$
    SELECT queen.log_dlq_head_v3(p_partition_id, p_group, p_worker, p_off, p_message_id, p_txn, p_payload, p_error, NULL)
$$;

-- Renews every live lease of a worker.
CREATE OR REPLACE FUNCTION queen.log_renew_lease_v1(p_worker TEXT, p_seconds INTEGER)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_renew_lanes_v1(p_worker, p_seconds, array_agg(f.partition_id), array_agg(f.consumer_group))
    FROM queen.log_find_leases_v1(ARRAY[p_worker]) AS f
$$;

-- Converts segments from JSON to the arrays of log_push_multi_v2. A segment has "queue", "partition", "count", "blobB64", and
-- "hashesHex" or "hashesB64". It may carry a dedup watermark in "verified", "partitionId", "window" and "suspects". A stale
-- partition id is left out, because these callers do not repeat a call without it.
CREATE OR REPLACE FUNCTION queen.log_segment_columns_v1(p_tenant UUID, p_segments JSONB)
RETURNS TABLE (
    queues TEXT[], partitions TEXT[], counts INT[], hashes BYTEA[], verified BIGINT[], blobs BYTEA[], pids UUID[], windows INT[],
    suspect_ords INT[], suspect_bases BIGINT[])
LANGUAGE sql STABLE
AS $$
    -- Neither query sorts, so the arrays keep the order of the segments.
    SELECT * FROM (
        SELECT array_agg(u.queue), array_agg(u.partition), array_agg(u.count),
               array_agg(COALESCE(decode(u."hashesHex", 'hex'), decode(u."hashesB64", 'base64'))), array_agg(COALESCE(u.verified, -1)),
               array_agg(decode(u."blobB64", 'base64')),
               array_agg(CASE WHEN u."partitionId" = queen.log_partition_id_v1(p_tenant, u.queue, u.partition) THEN u."partitionId" END),
               array_agg(u."window")
        FROM jsonb_to_recordset(p_segments) AS u (
            queue TEXT, partition TEXT, count INT, "hashesHex" TEXT, "hashesB64" TEXT, "blobB64" TEXT, verified BIGINT, "partitionId" UUID, "window" INT)
    ) AS segments, (
        SELECT array_agg(u.ord::INT), array_agg(x.base::BIGINT)
        FROM jsonb_array_elements(p_segments) WITH ORDINALITY AS u (segment, ord)
        CROSS JOIN LATERAL jsonb_array_elements_text(u.segment -> 'suspects') AS x (base)
    ) AS suspects
$$;

-- log_transaction_v1 with the segments in "pushes". Brokers of generation 8 set queen.cursor_wait_ms before they call it.
CREATE OR REPLACE FUNCTION queen.log_transaction_wire_v1(p JSONB)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    s       RECORD;
    v_named INT;
BEGIN
    SELECT * INTO s
    FROM queen.log_segment_columns_v1(COALESCE((p ->> '_tenant')::UUID, '00000000-0000-0000-0000-000000000001'), NULLIF(p -> 'pushes', 'null'));
    SELECT count(*) INTO v_named FROM unnest(s.queues, s.partitions) AS u (queue, name) WHERE u.queue <> '' AND u.name IS NOT NULL;
    IF v_named < cardinality(s.queues) THEN
        RAISE EXCEPTION 'QTXN resolved % of % pushes; transaction rolled back', v_named, cardinality(s.queues) USING ERRCODE = 'invalid_parameter_value';
    END IF;
    RETURN queen.log_transaction_v1(p - 'pushes', NULLIF(current_setting('queen.cursor_wait_ms', TRUE), '')::INT,
        s.queues, s.partitions, s.counts, s.hashes, s.verified, s.blobs, s.pids, s.windows, s.suspect_ords, s.suspect_bases);
END
$$;
