-- Pops of partitions that the broker names from its hot list. The functions here only look up the queue
-- and format the rows of log_claim_v1.
--
-- Locks: those of log_claim_v1. Re-applying is safe because each function is replaced, or dropped and
-- created in one transaction.

-- Runs several pops of one group in one transaction (pop fusion). The arrays hold one request for
-- each partition, and no partition may occur twice. It serves only a group that is registered on the
-- queue and does not conflate; a request that gets nothing is left to log_pop_list_v2.
--
-- The lane_* results describe the served partitions and the seg_* results their slices; lane_at and
-- seg_at are positions among the requests. blobs holds NULL in place of a segment that the caller
-- has cached (p_known_*, at most one for each partition).
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_multi_v1(UUID, TEXT, TEXT, TEXT[], INTEGER[], INTEGER[], TEXT[], BIGINT[], BOOLEAN[], BOOLEAN,
                                               UUID[], BIGINT[], TIMESTAMPTZ[]);
CREATE OR REPLACE FUNCTION queen.log_pop_multi_v1(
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
    p_contact     BOOLEAN DEFAULT FALSE, -- create the cursors that are missing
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
            p_partitions, p_workers, p_budgets, p_max_bytes, p_leases, p_skip_window, p_auto_ack, 0, p_contact, NULL, NULL) AS x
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

-- Claims from the candidates of the broker's hot list, of which none may occur twice. It creates no queue,
-- registers no group and moves no watermark. p_known_* are as in log_pop_known_v1.
--
-- The seg_* results and blobs have an element for each slice, and the skip_* results one for each
-- candidate that was examined and not served (see log_claim_skipped_v1). seg_at and skip_at are positions
-- among the candidates. Arrays are NULL when empty. They cost a fraction of a JSON document.
--
-- unseeded means that the group is not registered on the queue; the caller must then run a wildcard
-- pop, which registers it. given_up is as in log_given_up_v1.
--
-- A broker that can conflate passes p_conflated_max, the limit on partitions for a group that conflates,
-- and conflated then tells whether this group does. Nothing is examined for an unregistered group that
-- conflates or asks to, because the wildcard pop must store the policy first.
--
-- work_mem is large enough for the largest response, which would otherwise spill to a file.
CREATE OR REPLACE FUNCTION queen.log_pop_list_v2(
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
    p_known_pids     UUID[],
    p_known_times    TIMESTAMPTZ[],
    p_max_bytes      BIGINT,
    p_conflated_max  INTEGER,
    p_asked          BOOLEAN, -- the request asks for conflation
    OUT seg_at       INTEGER[],
    OUT seg_pid      UUID[],
    OUT seg_try      INTEGER[],
    OUT seg_last     BIGINT[], -- the last offset of the partition
    OUT seg_base     BIGINT[],
    OUT seg_start    INTEGER[],
    OUT seg_take     INTEGER[],
    OUT seg_count    INTEGER[],
    OUT seg_time     TIMESTAMPTZ[],
    OUT blobs        BYTEA[],
    OUT skip_at      INTEGER[],
    OUT skip_state   TEXT[],
    OUT skip_until   TIMESTAMPTZ[],
    OUT skip_delay   BIGINT[],
    OUT unseeded     BOOLEAN,
    OUT conflated    BOOLEAN,
    OUT given_up     JSONB
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
SET work_mem = '64MB'
AS $$
DECLARE
    v_queue    UUID;
    v_policy   BOOLEAN; -- whether the group conflates; NULL if it is not registered
    v_examined INTEGER; -- NULL if no candidate was skipped
    v_given_up UUID[];
BEGIN
    SELECT q.id, (
               SELECT m.conflation FROM queen.consumer_groups_metadata AS m
               WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = q.id
                 AND m.partition_name = '' AND m.namespace = '' AND m.task = '')
    INTO v_queue, v_policy
    FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    unseeded := v_policy IS NULL;
    conflated := v_policy IS TRUE AND p_conflated_max IS NOT NULL;
    IF v_queue IS NULL THEN
        RETURN;
    ELSIF unseeded AND p_conflated_max IS NOT NULL THEN
        IF p_asked OR queen.log_conflates_v1(p_tenant, v_queue, p_group) THEN
            RETURN;
        END IF;
    ELSIF conflated THEN
        IF p_auto_ack THEN
            PERFORM queen.log_reject_auto_ack_v1();
        END IF;
        p_max_partitions := p_conflated_max;
    END IF;

    SELECT array_agg(c.r_ord) FILTER (WHERE x.slice), array_agg(c.r_pid) FILTER (WHERE x.slice),
           array_agg(c.r_attempt) FILTER (WHERE x.slice), array_agg(c.r_last_offset) FILTER (WHERE x.slice),
           array_agg(c.r_base) FILTER (WHERE x.slice), array_agg(c.r_start_idx) FILTER (WHERE x.slice),
           array_agg(c.r_take) FILTER (WHERE x.slice), array_agg(c.r_msg_count) FILTER (WHERE x.slice),
           array_agg(c.r_created_at) FILTER (WHERE x.slice),
           array_agg(CASE WHEN queen.log_pop_known_v1(c.r_pid, c.r_created_at, p_known_pids, p_known_times) THEN NULL ELSE c.r_blob END)
               FILTER (WHERE x.slice),
           max(c.r_ord) FILTER (WHERE NOT x.slice), max(c.r_given_up)
    INTO seg_at, seg_pid, seg_try, seg_last, seg_base, seg_start, seg_take, seg_count, seg_time, blobs, v_examined, v_given_up
    FROM queen.log_claim_v1(
        p_group, NULL, v_queue, p_partitions, ARRAY[p_worker], ARRAY[p_budget],
        ARRAY[CASE WHEN p_max_bytes > 0 THEN LEAST(p_max_bytes, 2147483647) ELSE queen.log_pop_max_bytes() END],
        ARRAY[p_lease_seconds], ARRAY[p_skip_window], p_auto_ack, p_max_partitions, TRUE, p_sub_mode, p_sub_from, conflated) AS c
    CROSS JOIN LATERAL (SELECT c.r_pid IS NOT NULL) AS x (slice);

    IF v_examined IS NOT NULL THEN
        SELECT array_agg(s.r_ord), array_agg(s.r_state), array_agg(s.r_until), array_agg(s.r_delay_us)
        INTO skip_at, skip_state, skip_until, skip_delay
        FROM queen.log_claim_skipped_v1(p_group, NULL, v_queue, p_partitions, p_skip_window, v_examined, COALESCE(seg_at, '{}')) AS s;
    END IF;
    IF v_given_up IS NOT NULL THEN
        given_up := queen.log_given_up_v1(v_given_up, p_group);
    END IF;
END
$$;
