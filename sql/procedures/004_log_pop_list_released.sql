-- The forms of the claim and of the list pop that brokers of generations 5 and 6 call. They only format
-- the rows of log_claim_v2.
--
-- Locks: those of log_claim_v2. Re-applying is safe because each function is replaced, or dropped and
-- created in one transaction.

-- Calls log_claim_v2 for a queue given by id, or for candidates given by id, and adds their names.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_claim_v1(TEXT, UUID[], UUID, TEXT[], TEXT[], INTEGER[], BIGINT[], INTEGER[], BOOLEAN[], BOOLEAN, INTEGER,
                                           BOOLEAN, TEXT, TEXT);
CREATE OR REPLACE FUNCTION queen.log_claim_v1(
    p_group          TEXT,
    p_pids           UUID[],
    p_queue_id       UUID,
    p_names          TEXT[],
    p_workers        TEXT[],
    p_budgets        INTEGER[],
    p_max_bytes      BIGINT[],
    p_lease_seconds  INTEGER[],
    p_skip_window    BOOLEAN[],
    p_auto_ack       BOOLEAN,
    p_max_partitions INTEGER,
    p_first_contact  BOOLEAN,
    p_sub_mode       TEXT,
    p_sub_from       TEXT,
    p_conflate       BOOLEAN DEFAULT FALSE
)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_name TEXT, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA,
               r_given_up UUID[])
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_memoize = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT c.r_ord, c.r_pid, (SELECT p.name FROM queen.log_partitions AS p WHERE p.id = c.r_pid), c.r_last_offset, c.r_attempt,
           c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, c.r_blob, c.r_given_up
    FROM queen.log_claim_v2(
        (SELECT q FROM queen.queues AS q WHERE q.id = COALESCE(p_queue_id, (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = p_pids[1]))),
        p_group, p_pids, p_names, p_workers, p_budgets, p_max_bytes, p_lease_seconds, p_skip_window, p_auto_ack, p_max_partitions,
        p_first_contact, p_sub_mode, p_sub_from, p_conflate) AS c;
END
$$;
COMMIT;

-- Runs several pops of one group in one transaction. The arrays have one request for
-- each partition, and no partition may occur twice. It serves only a group that is registered on the
-- queue and does not conflate; a request that gets nothing is left to log_pop_list_v2.
--
-- The lane_* results describe the served partitions and the seg_* results their slices; lane_at and
-- seg_at are positions among the requests. blobs has NULL in place of a segment that the caller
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

-- Returns the claim of log_pop_list_v1 as rows, for a queue given by id. p_partitions may not repeat
-- a name. r_kind is 'slice' for the rows of log_claim_v1. A skipped candidate is 'empty', 'locked' or
-- 'leased' as in log_claim_skipped_v1; a delayed or held one is 'leased', with the microseconds in
-- r_base, or 'empty' if the hold has no end.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_span_set_v1(UUID, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN,
                                                  TIMESTAMPTZ[]);
CREATE OR REPLACE FUNCTION queen.log_pop_span_set_v1(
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
CREATE OR REPLACE FUNCTION queen.log_pop_span_v1(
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

-- Returns the result of log_pop_list_v2 as JSON. It ignores repeated and NULL candidates. meta and blobs
-- are as in log_pop_pack_v1.
--
-- states has an element for each candidate that was examined: took (with lastOff), empty, or leased
-- (with until). A candidate with offsets beyond its cursor is never reported as empty, because a
-- concurrent autoAck pop leaves no lease behind. It is reported as leased for 250 ms instead, with
-- locked or delayedUs. A held candidate has held; if the hold has no end, it is reported as empty, so
-- that the broker does not try it again. Every element has unseeded while the group is not registered.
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
SET jit = off
AS $$
DECLARE
    v_names TEXT[] := ARRAY(
        SELECT u.name FROM unnest(p_partitions) WITH ORDINALITY AS u (name, ord) WHERE u.name IS NOT NULL GROUP BY u.name ORDER BY min(u.ord));
    c       RECORD;
BEGIN
    c := queen.log_pop_list_v2(p_queue, p_group, v_names, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions, p_sub_mode,
                               p_sub_from, p_skip_window, p_tenant, p_known_pids, p_known_times, p_max_bytes, p_conflated_max, p_asked);
    blobs := COALESCE(c.blobs, '{}');
    SELECT jsonb_build_object('partitions', COALESCE(jsonb_agg(p.served ORDER BY p.at), '[]'))
           || COALESCE(c.given_up, '{}') || CASE WHEN c.conflated THEN '{"conflation": true}' ELSE '{}' END::jsonb
    INTO meta
    FROM (
        SELECT u.at, jsonb_build_object('partition', v_names[u.at], 'partitionId', u.pid, 'deliveryAttempt', u.try, 'segments', jsonb_agg(
                   jsonb_build_object('seq', u.base, 'startOff', u.start, 'take', u.take, 'msgCount', u.count, 'createdAt', queen.iso_us_v1(u.time))
                   ORDER BY u.base)) AS served
        FROM unnest(c.seg_at, c.seg_pid, c.seg_try, c.seg_base, c.seg_start, c.seg_take, c.seg_count, c.seg_time)
             AS u (at, pid, try, base, start, take, count, time)
        GROUP BY u.at, u.pid, u.try) AS p;
    SELECT COALESCE(jsonb_agg(jsonb_strip_nulls(jsonb_build_object(
               'p', v_names[s.at], 's', CASE WHEN s.state = 'took' THEN 'took' WHEN s.until IS NULL THEN 'empty' ELSE 'leased' END,
               'lastOff', s.last, 'until', queen.iso_us_v1(s.until), 'delayedUs', s.delay, 'locked', NULLIF(s.state = 'locked', FALSE),
               'held', NULLIF(s.state = 'held', FALSE), 'unseeded', NULLIF(c.unseeded, FALSE))) ORDER BY s.at), '[]')
    INTO states
    FROM (
        SELECT u.at, 'took', NULL, NULL, min(u.last) FROM unnest(c.seg_at, c.seg_last) AS u (at, last) GROUP BY u.at
        UNION ALL
        SELECT u.*, NULL FROM unnest(c.skip_at, c.skip_state, c.skip_until, c.skip_delay) AS u) AS s (at, state, until, delay, last);
    RETURN NEXT;
END
$$;
COMMIT;
