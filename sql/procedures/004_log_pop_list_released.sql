-- The forms of the list pop that brokers of generation 5 call. They only format the rows of log_claim_v1
-- or the result of log_pop_list_v2.
--
-- Locks: those of log_claim_v1. Re-applying is safe because each function is replaced, or dropped and
-- created in one transaction.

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

-- Returns the result of log_pop_list_v2 as JSON. It ignores repeated and NULL candidates. meta and blobs
-- are as in log_pop_pack_v1.
--
-- states has an element for each candidate that was examined: took (with lastOff), empty, or leased
-- (with until). A candidate with offsets beyond its cursor is never reported as empty, because a
-- concurrent autoAck pop leaves no lease behind. It is reported as leased for 250 ms instead, with
-- locked or delayedUs. A held candidate has held; if the hold has no end, it is reported as empty, so
-- that the broker does not poll it. Every element has unseeded while the group is not registered.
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
