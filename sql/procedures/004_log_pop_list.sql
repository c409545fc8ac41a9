-- Pops of partitions that the broker names from its hot list. The functions here only look up the queue
-- and format the rows of log_claim_v1.
--
-- Locks: those of log_claim_v1. Re-applying is safe because each function is replaced, or dropped and
-- created in one transaction.

-- Runs several pops of one group in one transaction (pop fusion). The arrays hold one request for
-- each partition, and no partition may occur twice. It creates no cursors and serves only a group
-- that is registered on the queue and does not conflate; a request that gets nothing is left to
-- log_pop_list_v1.
--
-- The lane_* results describe the served partitions and the seg_* results their slices; lane_at and
-- seg_at are positions among the requests. blobs holds NULL in place of a segment that the caller
-- has cached (p_known_*, at most one for each partition).
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_multi_v1(UUID, TEXT, TEXT, TEXT[], INTEGER[], INTEGER[], TEXT[], BIGINT[], BOOLEAN[], BOOLEAN,
                                               UUID[], BIGINT[], TIMESTAMPTZ[]);
CREATE FUNCTION queen.log_pop_multi_v1(
    p_tenant      UUID,
    p_queue       TEXT,
    p_group       TEXT,
    p_partitions  TEXT[],
    p_budgets     INTEGER[],
    p_leases      INTEGER[],
    p_workers     TEXT[],
    p_max_bytes   BIGINT[],
    p_skip_window BOOLEAN[],
    p_auto_ack    BOOLEAN,
    p_known_pids  UUID[],
    p_known_bases BIGINT[],
    p_known_times TIMESTAMPTZ[],
    OUT lane_at   INTEGER[],
    OUT lane_pid  UUID[],
    OUT lane_try  INTEGER[],
    OUT lane_last BIGINT[],
    OUT seg_at    INTEGER[],
    OUT seg_base  BIGINT[],
    OUT seg_start INTEGER[],
    OUT seg_take  INTEGER[],
    OUT seg_count INTEGER[],
    OUT seg_time  TEXT[],
    OUT blobs     BYTEA[]
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    c RECORD;
BEGIN
    FOR c IN
        SELECT * FROM queen.log_claim_v1(
            p_group, NULL,
            (SELECT q.id FROM queen.queues AS q
             WHERE q.tenant_id = p_tenant AND q.name = p_queue AND EXISTS (
                 SELECT FROM queen.consumer_groups_metadata AS m
                 WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = q.id
                   AND m.partition_name = '' AND m.namespace = '' AND m.task = '' AND NOT m.conflation OFFSET 0)),
            p_partitions, p_workers, p_budgets, p_max_bytes, p_leases, p_skip_window, p_auto_ack, 0, FALSE, NULL, NULL) AS x
        WHERE x.r_pid IS NOT NULL
    LOOP
        IF lane_at[cardinality(lane_at)] IS DISTINCT FROM c.r_ord THEN
            lane_at := lane_at || c.r_ord;
            lane_pid := lane_pid || c.r_pid;
            lane_try := lane_try || c.r_attempt;
            lane_last := lane_last || c.r_last_offset;
        END IF;
        seg_at := seg_at || c.r_ord;
        seg_base := seg_base || c.r_base;
        seg_start := seg_start || c.r_start_idx;
        seg_take := seg_take || c.r_take;
        seg_count := seg_count || c.r_msg_count;
        seg_time := seg_time || queen.iso_us_v1(c.r_created_at);
        blobs := blobs || CASE WHEN p_known_bases[array_position(p_known_pids, c.r_pid)] = c.r_base
                                    AND p_known_times[array_position(p_known_pids, c.r_pid)] = c.r_created_at
                               THEN NULL ELSE c.r_blob END;
    END LOOP;
END
$$;
COMMIT;

-- Reports whether the caller has cached the segment with this partition and creation time. All segments
-- of a bundle share their time; if p_pids is NULL, a time matches in every partition.
CREATE OR REPLACE FUNCTION queen.log_pop_known_v1(p_pid UUID, p_at TIMESTAMPTZ, p_pids UUID[], p_times TIMESTAMPTZ[])
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT p_at = ANY (p_times) AND (array_positions(p_times, p_at) && array_positions(p_pids, p_pid)) IS NOT FALSE
$$;

-- Returns the claim of log_pop_list_v1 as rows, for a queue given by id. p_partitions may not repeat
-- a name. r_kind is 'slice' for the rows of log_claim_v1. A skipped candidate is 'empty', 'locked' or
-- 'leased' as in log_claim_skipped_v1; a delayed or held one is 'leased', with the microseconds in
-- r_base, or 'empty' if the hold has no end.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_span_set_v1(UUID, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN,
                                                  TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_span_set_v1(UUID, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN,
                                                  TIMESTAMPTZ[], UUID[]);
CREATE FUNCTION queen.log_pop_span_set_v1(
    p_queue_id       UUID,
    p_group          TEXT,
    p_partitions     TEXT[],
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_skip_window    BOOLEAN,
    p_known          TIMESTAMPTZ[],
    p_known_pids     UUID[] DEFAULT NULL
)
RETURNS TABLE (r_kind TEXT, r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER, r_base BIGINT, r_start_idx INTEGER,
               r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_until TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE sql VOLATILE
AS $$
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_claim_v1(p_group, NULL, p_queue_id, p_partitions, ARRAY[p_worker], ARRAY[p_budget], ARRAY[queen.log_pop_max_bytes()],
                                         ARRAY[p_lease_seconds], ARRAY[p_skip_window], p_auto_ack, p_max_partitions, TRUE, p_sub_mode, p_sub_from)
    )
    SELECT 'slice', c.r_ord, c.r_pid, c.r_last_offset, c.r_attempt, c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, NULL,
           CASE WHEN queen.log_pop_known_v1(c.r_pid, c.r_created_at, p_known_pids, p_known) THEN NULL ELSE c.r_blob END
    FROM claim AS c WHERE c.r_pid IS NOT NULL
    UNION ALL
    SELECT CASE WHEN s.r_delay_us IS NOT NULL THEN 'leased' WHEN s.r_state = 'held' THEN 'empty' ELSE s.r_state END,
           s.r_ord, NULL, NULL, NULL, s.r_delay_us, NULL, NULL, NULL, NULL, s.r_until, NULL
    FROM queen.log_claim_skipped_v1(p_group, NULL, p_queue_id, p_partitions, p_skip_window, (SELECT r_ord FROM claim WHERE r_pid IS NULL),
                                    ARRAY(SELECT r_ord FROM claim WHERE r_pid IS NOT NULL)) AS s
$$;
COMMIT;

-- Calls log_pop_span_set_v1 for a queue given by name. It adds an 'unseeded' row if the group is not
-- registered on the queue.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_span_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              BIGINT, TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_span_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              BIGINT, TIMESTAMPTZ[], UUID[]);
CREATE FUNCTION queen.log_pop_span_v1(
    p_queue          TEXT,
    p_group          TEXT,
    p_partitions     TEXT[],
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_skip_window    BOOLEAN,
    p_tenant         UUID,
    p_max_bytes      BIGINT,
    p_known          TIMESTAMPTZ[],
    p_known_pids     UUID[] DEFAULT NULL
)
RETURNS TABLE (r_kind TEXT, r_ord INTEGER, r_pid UUID, r_last_offset BIGINT, r_attempt INTEGER, r_base BIGINT, r_start_idx INTEGER,
               r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_until TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_queue UUID := (SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue AND p_partitions <> '{}');
    v_bytes TEXT := queen.log_pop_max_bytes();
BEGIN
    IF v_queue IS NULL THEN
        RETURN;
    END IF;
    PERFORM set_config('queen.pop_max_bytes', CASE WHEN p_max_bytes > 0 THEN LEAST(p_max_bytes, 2147483647)::text ELSE v_bytes END, TRUE);
    RETURN QUERY
    SELECT * FROM queen.log_pop_span_set_v1(v_queue, p_group, p_partitions, p_budget, p_lease_seconds, p_worker, p_auto_ack,
                                            p_max_partitions, p_sub_mode, p_sub_from, p_skip_window, p_known, p_known_pids);
    PERFORM set_config('queen.pop_max_bytes', v_bytes, TRUE);
    IF NOT queen.log_group_known_v1(p_tenant, v_queue, p_group) THEN
        r_kind := 'unseeded';
        RETURN NEXT;
    END IF;
END
$$;
COMMIT;

-- Claims from the candidates of the broker's hot list. It creates no queue, registers no group and
-- moves no watermark. meta and blobs are as in log_pop_pack_v1, and p_known_* as in log_pop_known_v1.
--
-- states has an element for each candidate that was examined: took (with lastOff), empty, or leased
-- (with until). A candidate with offsets beyond its cursor is never reported as empty, because a
-- concurrent autoAck pop leaves no lease behind. It is reported as leased for 250 ms instead, with
-- locked or delayedUs (see log_claim_skipped_v1). A held candidate has held; if the hold has no end, it
-- is reported as empty, so that a broker of generation 5 does not poll it. Every element has unseeded
-- while the group is not registered on the queue; the caller must then run a wildcard pop, which
-- registers it.
--
-- A broker that can conflate passes p_conflated_max, the limit on partitions for a group that conflates,
-- and meta then has conflation for such a group. Nothing is examined for an unregistered group that
-- conflates or asks to, because the wildcard pop must store the policy first.
--
-- work_mem is large enough for the largest response, which would otherwise spill to a file.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_swift_v1(UUID, TEXT, TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, BOOLEAN, BIGINT, UUID[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              UUID[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              UUID[], BIGINT[], TIMESTAMPTZ[], BIGINT);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              UUID[], TIMESTAMPTZ[], BIGINT);
CREATE OR REPLACE FUNCTION queen.log_pop_list_v1(
    p_queue          TEXT,
    p_group          TEXT,
    p_partitions     TEXT[],
    p_budget         INTEGER,
    p_lease_seconds  INTEGER,
    p_worker         TEXT,
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_skip_window    BOOLEAN DEFAULT FALSE,
    p_tenant         UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_known_pids     UUID[] DEFAULT NULL,
    p_known_times    TIMESTAMPTZ[] DEFAULT NULL,
    p_max_bytes      BIGINT DEFAULT NULL,
    p_conflated_max  INTEGER DEFAULT NULL,
    p_asked          BOOLEAN DEFAULT FALSE -- the request asks for conflation
)
RETURNS TABLE (meta JSONB, blobs BYTEA[], states JSONB)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
SET work_mem = '64MB'
AS $$
DECLARE
    v_names  TEXT[] := '{}';
    v_name   TEXT;
    v_queue  UUID;
    v_policy BOOLEAN; -- whether the group conflates; NULL if it is not registered
    v_extra  JSONB; -- further members of meta
    v_suffix TEXT := '}'; -- the end of every element of states
    c        RECORD;
    s        RECORD;
    v_served INTEGER[] := '{}';
    -- The documents are built as text, because jsonb_build_object looks up the types of its
    -- arguments for every row.
    v_meta   TEXT[] := '{}';
    v_states TEXT[] := '{}'; -- indexed by the position of the candidate
BEGIN
    SELECT q.id, (
               SELECT m.conflation FROM queen.consumer_groups_metadata AS m
               WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = q.id
                 AND m.partition_name = '' AND m.namespace = '' AND m.task = '')
    INTO v_queue, v_policy
    FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF v_policy IS NOT FALSE THEN
        IF v_policy IS NULL THEN
            v_suffix := ',"unseeded":true}';
            IF p_conflated_max IS NOT NULL AND (p_asked OR queen.log_conflates_v1(p_tenant, v_queue, p_group)) THEN
                v_queue := NULL;
            END IF;
        ELSIF p_conflated_max IS NOT NULL THEN
            IF p_auto_ack THEN
                PERFORM queen.log_reject_auto_ack_v1();
            END IF;
            p_max_partitions := p_conflated_max;
            v_extra := '{"conflation": true}';
        END IF;
    END IF;
    FOREACH v_name IN ARRAY COALESCE(p_partitions, '{}') LOOP
        IF v_queue IS NOT NULL AND v_name IS NOT NULL AND v_name <> ALL (v_names) THEN
            v_names := v_names || v_name;
        END IF;
    END LOOP;

    blobs := '{}';
    FOR c IN
        SELECT * FROM queen.log_claim_v1(
            p_group, NULL, v_queue, v_names, ARRAY[p_worker], ARRAY[p_budget],
            ARRAY[CASE WHEN p_max_bytes > 0 THEN LEAST(p_max_bytes, 2147483647) ELSE queen.log_pop_max_bytes() END],
            ARRAY[p_lease_seconds], ARRAY[p_skip_window], p_auto_ack, p_max_partitions, TRUE, p_sub_mode, p_sub_from, v_extra IS NOT NULL)
    LOOP
        IF c.r_pid IS NULL THEN
            IF c.r_given_up IS NOT NULL THEN
                v_extra := COALESCE(v_extra, '{}') || queen.log_given_up_v1(c.r_given_up, p_group);
            END IF;
            FOR s IN SELECT * FROM queen.log_claim_skipped_v1(p_group, NULL, v_queue, v_names, p_skip_window, c.r_ord, v_served) LOOP
                v_states[s.r_ord] := concat('{"p":', to_json(v_names[s.r_ord]),
                    COALESCE(',"s":"leased","until":"' || queen.iso_us_v1(s.r_until) || '"', ',"s":"empty"'),
                    CASE WHEN s.r_state = 'locked' THEN ',"locked":true' ELSE ',"delayedUs":' || s.r_delay_us END,
                    CASE WHEN s.r_state = 'held' THEN ',"held":true' END, v_suffix);
            END LOOP;
            EXIT;
        ELSIF v_states[c.r_ord] IS NULL THEN
            v_name := to_json(c.r_name)::text;
            v_meta := v_meta || concat(CASE WHEN cardinality(v_served) > 0 THEN ']},' END,
                '{"partition":', v_name, ',"partitionId":"', c.r_pid, '","deliveryAttempt":', c.r_attempt, ',"segments":[');
            v_states[c.r_ord] := concat('{"p":', v_name, ',"s":"took","lastOff":', c.r_last_offset, v_suffix);
            v_served := v_served || c.r_ord;
        ELSE
            v_meta := v_meta || ','::text;
        END IF;
        v_meta := v_meta || concat('{"seq":', c.r_base, ',"startOff":', c.r_start_idx, ',"take":', c.r_take, ',"msgCount":', c.r_msg_count,
                                   ',"createdAt":"', queen.iso_us_v1(c.r_created_at), '"}');
        blobs := blobs || CASE WHEN queen.log_pop_known_v1(c.r_pid, c.r_created_at, p_known_pids, p_known_times) THEN NULL ELSE c.r_blob END;
    END LOOP;
    meta := concat('{"partitions":[', array_to_string(v_meta, ''), CASE WHEN cardinality(v_served) > 0 THEN ']}' END, ']}')::jsonb;
    IF v_extra IS NOT NULL THEN
        meta := meta || v_extra;
    END IF;
    states := concat('[', array_to_string(v_states, ','), ']')::jsonb;
    RETURN NEXT;
END
$$;
COMMIT;
