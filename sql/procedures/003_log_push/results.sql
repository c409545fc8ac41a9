-- The forms of log_push_multi_v2 that return JSON, for procedures that pass the result on.
--
-- Locks: those listed in push.sql.

-- Reports whether there are ids, and none is NULL or repeated.
CREATE OR REPLACE FUNCTION queen.log_distinct_ids_v1(p_ids UUID[])
RETURNS BOOLEAN
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
    IF cardinality(p_ids) = 1 THEN
        RETURN p_ids[1] IS NOT NULL;
    END IF;
    RETURN cardinality(p_ids) IS NOT DISTINCT FROM (SELECT count(DISTINCT u.id) FROM unnest(p_ids) AS u (id));
END
$$;

-- Stores one segment in each of the given partitions, which must be distinct, and returns a result for
-- each: 'queued', 'duplicate' or 'busy'. A non-NULL entry of p_windows overrides the queue's dedup window.
-- p_verified counts only for the partition id in p_mark_pids and the window in p_mark_windows.
CREATE OR REPLACE FUNCTION queen.log_push_lanes_v1(
    p_pids          UUID[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_windows       INT[],
    p_mark_pids     UUID[],
    p_mark_windows  INT[],
    p_suspect_ords  INT[] DEFAULT NULL,
    p_suspect_bases BIGINT[] DEFAULT NULL,
    p_wait_ms       INT DEFAULT NULL,
    p_queues        TEXT[] DEFAULT NULL,
    p_partitions    TEXT[] DEFAULT NULL,
    p_tenants       UUID[] DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_windows INT[];
    v_results TEXT[];
    r         RECORD;
BEGIN
    FOR i IN 1..cardinality(p_pids) LOOP
        v_windows[i] := CASE WHEN p_mark_pids[i] = p_pids[i] THEN p_mark_windows[i] END;
    END LOOP;
    r := queen.log_push_multi_v2(p_queues, p_partitions, p_msg_counts, p_hashes, p_verified, p_blobs, p_tenants, p_pids, v_windows,
        p_suspect_ords, p_suspect_bases, p_wait_ms, p_windows);
    FOR i IN 1..cardinality(p_pids) LOOP
        v_results[i] := CASE WHEN r.r_bases[i] IS NULL THEN COALESCE(r.r_duplicates[i], concat('{"status":"busy","partitionId":"', p_pids[i], '"}'))
            ELSE concat('{"status":"queued","partitionId":"', p_pids[i], '","baseOffset":', r.r_bases[i],
                        ',"createdAt":"', queen.iso_us_v1(r.r_times[i]), '"}') END;
    END LOOP;
    RETURN '[' || array_to_string(v_results, ',') || ']';
END
$$;

-- Pushes a bundle of segments in one transaction and returns the results in input order. A
-- 'duplicate' or 'busy' result affects only its own segment; an exception aborts the whole bundle. The
-- parameters are those of log_push_multi_v2.
--
-- A partition may occur more than once. Its segments then get offsets in input order, and later
-- ones are probed against earlier ones unless p_verified is -2. Such a bundle always waits for its
-- locks.
CREATE OR REPLACE FUNCTION queen.log_push_multi_v1(
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_tenants       UUID[] DEFAULT NULL,
    p_pids          UUID[] DEFAULT NULL,
    p_windows       INT[] DEFAULT NULL,
    p_suspect_segs  INT[] DEFAULT NULL,
    p_suspect_bases BIGINT[] DEFAULT NULL,
    p_wait_ms       INT DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_n        INT := COALESCE(cardinality(p_queues), 0);
    v_tenants  UUID[] := p_tenants;
    v_pids     UUID[];
    v_distinct BOOLEAN;
    v_at       INT[];
    v_part     JSONB;
    v_out      JSONB[];
BEGIN
    IF ROW (v_n, v_n, v_n, v_n, v_n) IS DISTINCT FROM ROW (
        COALESCE(cardinality(p_partitions), 0), COALESCE(cardinality(p_msg_counts), 0),
        COALESCE(cardinality(p_hashes), 0), COALESCE(cardinality(p_verified), 0), COALESCE(cardinality(p_blobs), 0))
       OR cardinality(p_pids) <> v_n OR cardinality(p_windows) <> v_n
       OR cardinality(p_suspect_segs) IS DISTINCT FROM cardinality(p_suspect_bases) THEN
        RAISE EXCEPTION 'QMULTI misaligned arrays' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF cardinality(p_tenants) <> v_n THEN
        RAISE EXCEPTION 'QMULTI misaligned tenants' USING ERRCODE = 'invalid_parameter_value';
    END IF;
    IF v_n = 0 THEN
        RETURN '[]';
    END IF;
    IF v_tenants IS NULL THEN
        v_tenants := array_fill('00000000-0000-0000-0000-000000000001'::UUID, ARRAY[v_n]);
    END IF;

    -- Names are resolved once at most, because provisioning twice would take its locks out of order.
    v_pids := p_pids;
    v_distinct := queen.log_distinct_ids_v1(v_pids);
    IF NOT v_distinct THEN
        v_pids := queen.log_resolve_partitions_v2(v_tenants, p_queues, p_partitions);
        v_distinct := queen.log_distinct_ids_v1(v_pids);
    END IF;
    IF v_distinct THEN
        RETURN queen.log_push_lanes_v1(v_pids, p_msg_counts, p_hashes, p_verified, p_blobs, NULL, p_pids, p_windows,
            p_suspect_segs, p_suspect_bases, p_wait_ms, p_queues, p_partitions, v_tenants);
    END IF;

    -- Repeated partitions are written in rounds. The first round contains every partition once, so
    -- it takes all the locks in order. Suspect rows are addressed by position, which rounds change,
    -- so p_verified is ignored if there are any.
    PERFORM queen.log_hold_queues_v1(v_pids);
    v_out := array_fill(NULL::JSONB, ARRAY[v_n]);
    FOR v_at IN
        SELECT array_agg(k.ord ORDER BY k.ord)
        FROM (
            SELECT u.ord::INT AS ord, row_number() OVER (PARTITION BY u.pid ORDER BY u.ord) AS round
            FROM unnest(v_pids) WITH ORDINALITY AS u (pid, ord)
        ) AS k
        GROUP BY k.round
        ORDER BY k.round
    LOOP
        SELECT queen.log_push_lanes_v1(array_agg(v_pids[a] ORDER BY a), array_agg(p_msg_counts[a] ORDER BY a),
                   array_agg(p_hashes[a] ORDER BY a), array_agg(p_verified[a] ORDER BY a),
                   array_agg(p_blobs[a] ORDER BY a), NULL,
                   array_agg(CASE WHEN p_suspect_segs IS NULL THEN p_pids[a] END ORDER BY a),
                   array_agg(p_windows[a] ORDER BY a))
        INTO v_part
        FROM unnest(v_at) AS a;
        FOR v_i IN 1..cardinality(v_at) LOOP
            v_out[v_at[v_i]] := v_part -> (v_i - 1);
        END LOOP;
    END LOOP;
    RETURN to_jsonb(v_out);
END
$$;

-- Pushes one segment. If given, p_pid replaces the lookup by name and p_window replaces the queue's
-- dedup window. p_verified counts only together with p_pid.
CREATE OR REPLACE FUNCTION queen.log_push_one_v1(
    p_queue     TEXT,
    p_partition TEXT,
    p_msg_count INT,
    p_hashes    BYTEA,
    p_verified  BIGINT,
    p_blob      BYTEA,
    p_pid       UUID DEFAULT NULL,
    p_window    INT DEFAULT NULL,
    p_tenant    UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_pid UUID := p_pid;
BEGIN
    IF p_msg_count IS NULL OR p_msg_count < 1
       OR octet_length(p_hashes) IS DISTINCT FROM 16 * p_msg_count::BIGINT THEN
        RAISE EXCEPTION 'QPUSH bad segment: % messages, % bytes of hashes', p_msg_count, octet_length(p_hashes)
            USING ERRCODE = 'invalid_parameter_value';
    END IF;

    FOR v_try IN 1..2 LOOP
        EXIT WHEN v_pid IS NOT NULL;
        IF v_try = 2 THEN
            PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[p_partition]);
        END IF;
        v_pid := queen.log_partition_id_v1(p_tenant, p_queue, p_partition);
    END LOOP;
    IF v_pid IS NULL THEN
        -- With valid names, only a concurrent deletion can cause this.
        RAISE EXCEPTION 'QPUSH unknown queue/partition: % / %', p_queue, p_partition
            USING ERRCODE = CASE WHEN p_queue <> '' AND p_partition IS NOT NULL AND p_tenant IS NOT NULL
                THEN 'serialization_failure' ELSE 'invalid_parameter_value' END;
    END IF;

    RETURN queen.log_push_lanes_v1(ARRAY[v_pid], ARRAY[p_msg_count], ARRAY[p_hashes], ARRAY[p_verified],
        ARRAY[p_blob], ARRAY[p_window], ARRAY[p_pid], ARRAY[2147483647]) -> 0;
END
$$;
