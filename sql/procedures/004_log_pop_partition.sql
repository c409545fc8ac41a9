-- Pops of one partition, and the response format of pops.
--
-- Locks and re-applying: see 004_log_pop.sql.

-- The candidates worth a row lock, read without one: those with no cursor yet,
-- and those that are lease-free and have an offset beyond the cursor, once they
-- are due (log_due_at_v1). r_pending is an upper bound of
-- what a batch could take; r_visible the newest creation time that may show.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_ready_v1(UUID[], TEXT, TIMESTAMPTZ, BOOLEAN);
CREATE FUNCTION queen.log_pop_ready_v1(p_pids UUID[], p_group TEXT, p_now TIMESTAMPTZ, p_skip_window BOOLEAN)
RETURNS TABLE (r_ord INTEGER, r_pid UUID, r_name TEXT, r_last BIGINT, r_pending BIGINT, r_visible TIMESTAMPTZ,
               r_lease INTEGER, r_fresh BOOLEAN)
LANGUAGE sql STABLE
AS $$
    SELECT x.ord::int, p.id, p.name, p.last_offset,
           GREATEST(p.last_offset - GREATEST(COALESCE(c.committed, -1), p.log_start - 1), 1),
           CASE WHEN q.delayed_processing > 0 THEN p_now - make_interval(secs => q.delayed_processing) ELSE 'infinity' END,
           CASE WHEN q.lease_time > 0 THEN q.lease_time ELSE 60 END,
           c.partition_id IS NULL
    FROM unnest(p_pids) WITH ORDINALITY AS x (pid, ord)
    JOIN queen.log_partitions AS p ON p.id = x.pid
    JOIN queen.queues AS q ON q.id = p.queue_id
    LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    WHERE (c.partition_id IS NULL
           OR p.last_offset > c.committed
              AND (c.worker_id IS NULL OR c.lease_expires_at IS NULL OR c.lease_expires_at < p_now)
              AND (queen.log_due_at_v1(p.id, c.committed, q.delayed_processing, q.window_buffer, p_skip_window) > p_now) IS NOT TRUE)
    ORDER BY x.ord
$$;
COMMIT;

-- Claims from partitions in the given order until the message budget, the byte budget
-- or the number of partitions is spent. Locks only what the budget can pay for; a partition
-- somebody else holds is replaced by the next one.
--
-- r_kind: 'slice' is a part of a segment to deliver, ascending by (r_ord, r_base);
-- 'took' says once per served partition what its last_offset was when it was leased.
-- With p_judge, every other partition that was come to gets 'locked' (ready, but held
-- by another transaction) or 'idle'; partitions after the end of a budget get nothing.
--
-- A delay hides a suffix: a partition's scan ends at its first hidden segment. Frames
-- of one segment count as equally large, since SQL does not look inside. The
-- first message of a reply is delivered whatever its size.
--
-- Plans: every join is a walk over a few keys, whatever the statistics say, and
-- array arguments would be planned anew on each call.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_lanes_v1(UUID[], TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, BOOLEAN);
CREATE FUNCTION queen.log_pop_lanes_v1(
    p_pids        UUID[],
    p_group       TEXT,
    p_budget      INTEGER,
    p_lease       INTEGER,
    p_worker      TEXT,
    p_auto_ack    BOOLEAN,
    p_max         INTEGER,
    p_sub_mode    TEXT,
    p_sub_from    TEXT,
    p_skip_window BOOLEAN,
    p_judge       BOOLEAN
)
RETURNS TABLE (r_kind TEXT, r_ord INTEGER, r_pid UUID, r_name TEXT, r_last_offset BIGINT, r_attempt INTEGER,
               r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now    TIMESTAMPTZ := clock_timestamp();
    v_left   INTEGER := GREATEST(COALESCE(p_budget, 1), 1);
    v_bytes  BIGINT := queen.log_pop_max_bytes();
    v_max    INTEGER := CASE WHEN p_max > 0 THEN p_max ELSE 2147483647 END;
    v_served UUID[] := '{}';
    v_held   UUID[] := '{}'; -- partitions whose cursor this call locked
    v_judged INTEGER := COALESCE(cardinality(p_pids), 0);
    -- The ready candidates; v_at is the next one to come to.
    c_ord INTEGER[]; c_pid UUID[]; c_name TEXT[]; c_last BIGINT[]; c_pending BIGINT[]; c_visible TIMESTAMPTZ[];
    c_lease INTEGER[]; c_fresh BOOLEAN[];
    v_at     INTEGER := 1;
    v_to     INTEGER;
    v_want   INTEGER;
    v_sum    BIGINT;
    v_new    UUID[];
    v_unripe UUID[] := '{}'; -- new to the group, and not ready now that they have a cursor
    -- The partitions locked in this round: l_at is the position among the candidates.
    l_at INTEGER[]; l_pid UUID[]; l_wanted BIGINT[]; l_from BIGINT[]; l_attempt INTEGER[]; l_first BIGINT[]; l_end BIGINT[]; l_took INTEGER[];
    v_locked INTEGER;
    v_lane   INTEGER;
    v_k      INTEGER;
    v_seen   INTEGER[];
    v_hidden BOOLEAN;
    v_prev   BIGINT;
    v_end    BIGINT;
    v_size   BIGINT;
    v_cost   BIGINT;
    v_cut    BOOLEAN;
BEGIN
    SELECT array_agg(x.r_ord), array_agg(x.r_pid), array_agg(x.r_name), array_agg(x.r_last), array_agg(x.r_pending),
           array_agg(x.r_visible), array_agg(CASE WHEN p_lease > 0 THEN p_lease ELSE x.r_lease END), array_agg(x.r_fresh)
    INTO c_ord, c_pid, c_name, c_last, c_pending, c_visible, c_lease, c_fresh
    FROM queen.log_pop_ready_v1(p_pids, p_group, v_now, COALESCE(p_skip_window, FALSE)) AS x;

    WHILE v_at <= COALESCE(cardinality(c_pid), 0) AND v_left > 0 AND v_bytes > 0 AND cardinality(v_served) < v_max LOOP
        -- As many partitions as the budget needs, if all of them can be locked ...
        v_want := 0;
        v_sum := 0;
        WHILE v_at + v_want <= cardinality(c_pid) AND v_sum < v_left AND v_want < LEAST(v_max - cardinality(v_served), v_left) LOOP
            v_sum := v_sum + c_pending[v_at + v_want];
            v_want := v_want + 1;
        END LOOP;
        IF TRUE = ANY (c_fresh[v_at:v_at + v_want - 1]) THEN
            v_new := ARRAY(SELECT x.pid FROM unnest(c_pid[v_at:v_at + v_want - 1], c_fresh[v_at:v_at + v_want - 1]) AS x (pid, fresh)
                           WHERE x.fresh);
            PERFORM queen.log_first_contact_v1(v_new, p_group, p_sub_mode, p_sub_from);
            v_unripe := ARRAY(SELECT unnest(v_new) EXCEPT SELECT x.r_pid FROM queen.log_pop_ready_v1(v_new, p_group, v_now, p_skip_window) AS x);
        END IF;
        -- ... and those that may stand in: the ones after them that have a cursor.
        v_to := v_at + v_want - 1;
        WHILE v_to < cardinality(c_pid) AND NOT c_fresh[v_to + 1] LOOP
            v_to := v_to + 1;
        END LOOP;

        SELECT array_agg(x.at), array_agg(x.partition_id), array_agg(x.committed + 1), array_agg(x.attempt_offset), array_agg(x.attempt_count)
        INTO l_at, l_pid, l_wanted, l_from, l_attempt
        FROM (
            SELECT v_at - 1 + u.ord::int AS at, c.partition_id, c.committed, c.attempt_offset, c.attempt_count
            FROM unnest(c_pid[v_at:v_to]) WITH ORDINALITY AS u (pid, ord)
            JOIN queen.log_consumers AS c ON c.partition_id = u.pid AND c.consumer_group = p_group
            WHERE (c.worker_id IS NULL OR c.lease_expires_at IS NULL OR c.lease_expires_at < v_now) AND u.pid <> ALL (v_unripe)
            ORDER BY u.ord
            LIMIT v_want
            FOR UPDATE OF c SKIP LOCKED
        ) AS x;
        v_locked := COALESCE(cardinality(l_pid), 0);
        v_at := 1 + CASE WHEN v_locked < v_want THEN v_to ELSE l_at[v_locked] END;
        CONTINUE WHEN v_locked = 0;
        v_held := v_held || l_pid;

        v_lane := 0;
        v_cut := FALSE;
        v_seen := '{}';
        l_first := array_fill(NULL::bigint, ARRAY[v_locked]);
        l_end := l_first;
        l_took := array_fill(0, ARRAY[v_locked]);
        -- A nested loop over partitions (in order as they are, WITH ORDINALITY), then a
        -- range of the primary key: nothing is sorted, and reading stops with the
        -- budget.
        FOR v_k, r_base, v_end, r_created_at, r_blob IN
            SELECT l.k::int, s.base_offset, s.end_offset, s.created_at, s.blob
            FROM unnest(l_pid, l_wanted) WITH ORDINALITY AS l (pid, wanted, k)
            CROSS JOIN LATERAL (
                -- Head probe: the segment that covers the wanted offset. Without one
                -- (a gap, or nothing yet) the range starts at the wanted offset.
                SELECT COALESCE((
                    SELECT h.base_offset FROM (
                        SELECT g.base_offset, g.end_offset FROM queen.log_segments AS g
                        WHERE g.partition_id = l.pid AND g.base_offset <= l.wanted
                        ORDER BY g.base_offset DESC LIMIT 1) AS h
                    WHERE h.end_offset >= l.wanted), l.wanted) AS base
            ) AS f
            CROSS JOIN LATERAL (
                SELECT g.base_offset, g.end_offset, g.created_at, g.blob
                FROM queen.log_segments AS g
                WHERE g.partition_id = l.pid AND g.base_offset >= f.base
                ORDER BY g.base_offset
                LIMIT v_left
            ) AS s
            ORDER BY l.k
        LOOP
            IF v_k <> v_lane THEN
                v_seen := v_seen || v_k;
                v_prev := -1;
                v_hidden := FALSE;
            END IF;
            IF v_k < v_lane OR r_base <= v_prev THEN
                RAISE EXCEPTION 'QPOP segments out of order'; -- no plan does this; were there one, order would be lost
            END IF;
            v_lane := v_k;
            v_prev := r_base;
            v_hidden := v_hidden OR r_created_at > c_visible[l_at[v_k]];
            CONTINUE WHEN v_hidden;

            r_start_idx := GREATEST(l_wanted[v_k] - r_base, 0);
            r_msg_count := v_end - r_base + 1;
            r_take := LEAST(r_msg_count - r_start_idx, v_left);
            v_size := LEAST(queen.log_blob_size(r_blob), 2147483647);
            v_cost := v_size * r_take / r_msg_count;
            IF v_cost > v_bytes THEN
                r_take := LEAST(r_take, v_bytes * r_msg_count / v_size);
                v_cost := v_bytes;
                v_cut := r_take < 1 AND (cardinality(v_served) > 0 OR 0 < ANY (l_took));
                r_take := GREATEST(r_take, 1);
            END IF;
            v_bytes := v_bytes - v_cost;
            EXIT WHEN v_cut;

            r_kind := 'slice';
            r_ord := c_ord[l_at[v_k]];
            r_pid := l_pid[v_k];
            r_name := c_name[l_at[v_k]];
            l_first[v_k] := COALESCE(l_first[v_k], r_base + r_start_idx);
            l_end[v_k] := r_base + r_start_idx + r_take - 1;
            l_took[v_k] := l_took[v_k] + r_take;
            v_left := v_left - r_take;
            r_attempt := CASE WHEN p_auto_ack OR l_from[v_k] IS DISTINCT FROM l_first[v_k] THEN 1 ELSE l_attempt[v_k] + 1 END;
            v_judged := r_ord;
            RETURN NEXT;
            v_cut := v_left <= 0 OR v_bytes <= 0;
            EXIT WHEN v_cut;
        END LOOP;

        IF 0 = ALL (l_took) THEN
            NULL; -- every segment was hidden, or there was none
        ELSIF p_auto_ack THEN
            RETURN QUERY
            UPDATE queen.log_consumers AS c
            SET committed = t.upto, batch_end = NULL, worker_id = NULL, lease_expires_at = NULL, lease_acquired_at = NULL,
                total_consumed = c.total_consumed + t.took
            FROM unnest(l_pid, l_at, l_first, l_end, l_took) AS t (pid, at, start, upto, took)
            JOIN queen.log_partitions AS p ON p.id = t.pid
            WHERE t.took > 0 AND c.partition_id = t.pid AND c.consumer_group = p_group
            RETURNING 'took', c_ord[t.at], t.pid, p.name, p.last_offset, 1,
                      NULL::bigint, NULL::int, NULL::int, NULL::int, NULL::timestamptz, NULL::bytea;
        ELSE
            RETURN QUERY
            UPDATE queen.log_consumers AS c
            SET worker_id = p_worker, lease_acquired_at = v_now, batch_end = t.upto,
                lease_expires_at = v_now + make_interval(secs => c_lease[t.at]),
                attempt_count = CASE WHEN c.attempt_offset = t.start THEN c.attempt_count + 1 ELSE 1 END,
                attempt_offset = t.start
            FROM unnest(l_pid, l_at, l_first, l_end, l_took) AS t (pid, at, start, upto, took)
            JOIN queen.log_partitions AS p ON p.id = t.pid
            WHERE t.took > 0 AND c.partition_id = t.pid AND c.consumer_group = p_group
            RETURNING 'took', c_ord[t.at], t.pid, p.name, p.last_offset, c.attempt_count,
                      NULL::bigint, NULL::int, NULL::int, NULL::int, NULL::timestamptz, NULL::bytea;
        END IF;
        v_served := v_served || ARRAY(SELECT t.pid FROM unnest(l_pid, l_took) AS t (pid, took) WHERE t.took > 0);

        -- Partitions that retention emptied: the cursor goes where the log is. Not for
        -- partitions the scan did not come to, nor for those whose segments are hidden.
        v_to := CASE WHEN v_cut THEN v_lane ELSE v_locked END;
        IF cardinality(v_seen) < v_to THEN
            UPDATE queen.log_consumers AS c
            SET committed = t.last
            FROM (SELECT l_pid[g.k] AS pid, c_last[l_at[g.k]] AS last FROM generate_series(1, v_to) AS g (k)
                  WHERE g.k <> ALL (v_seen)) AS t
            WHERE c.partition_id = t.pid AND c.consumer_group = p_group AND c.committed < t.last
              AND NOT EXISTS (SELECT 1 FROM queen.log_segments AS s WHERE s.partition_id = t.pid);
        END IF;
    END LOOP;

    IF v_left > 0 AND v_bytes > 0 AND cardinality(v_served) < v_max THEN
        v_judged := COALESCE(cardinality(p_pids), 0); -- nothing ran out: all were come to
    END IF;
    IF p_judge THEN
        RETURN QUERY
        SELECT CASE WHEN u.pid = ANY (c_pid) AND u.pid <> ALL (v_held) THEN 'locked' ELSE 'idle' END, u.ord::int, u.pid,
               NULL::text, NULL::bigint, NULL::int, NULL::bigint, NULL::int, NULL::int, NULL::int, NULL::timestamptz, NULL::bytea
        FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord)
        WHERE u.ord <= v_judged AND (u.pid IS NULL OR u.pid <> ALL (v_served));
    END IF;
END
$$;
COMMIT;

-- The claim of one partition, by names; creates neither queue nor partition.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_v1(TEXT, TEXT, TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, TEXT, TEXT, BOOLEAN, UUID);
CREATE FUNCTION queen.log_pop_v1(
    p_queue                TEXT,
    p_partition            TEXT,
    p_group                TEXT,
    p_budget               INTEGER,
    p_lease_seconds        INTEGER,
    p_worker               TEXT,
    p_auto_ack             BOOLEAN DEFAULT FALSE,
    p_sub_mode             TEXT DEFAULT 'all',
    p_sub_from             TEXT DEFAULT '',
    p_skip_window_debounce BOOLEAN DEFAULT FALSE,
    p_tenant               UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS TABLE (r_base BIGINT, r_start_idx INTEGER, r_take INTEGER, r_msg_count INTEGER, r_created_at TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN QUERY
    SELECT c.r_base, c.r_start_idx, c.r_take, c.r_msg_count, c.r_created_at, c.r_blob
    FROM queen.log_pop_lanes_v1(
        ARRAY[queen.log_partition_id_v1(p_tenant, p_queue, p_partition)], p_group, p_budget, p_lease_seconds, p_worker,
        p_auto_ack, 1, p_sub_mode, p_sub_from, p_skip_window_debounce, FALSE) AS c
    WHERE c.r_kind = 'slice'
    ORDER BY c.r_base;
END
$$;
COMMIT;

-- Why a claim from some partitions came back empty, as members of its meta:
--   contended  one of them has no cursor yet, or has messages that are neither leased nor held
--              back: another transaction was in the way
--   dueUs      otherwise, in how many microseconds the first of them is due
CREATE OR REPLACE FUNCTION queen.log_pop_outlook_v1(p_pids UUID[], p_group TEXT)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_now TIMESTAMPTZ := clock_timestamp();
    v_due TIMESTAMPTZ;
BEGIN
    SELECT min(CASE WHEN c.partition_id IS NULL THEN v_now
                    ELSE COALESCE(queen.log_due_at_v1(p.id, c.committed, q.delayed_processing, q.window_buffer, FALSE), v_now) END)
    INTO v_due
    FROM unnest(p_pids) AS x (pid)
    JOIN queen.log_partitions AS p ON p.id = x.pid
    JOIN queen.queues AS q ON q.id = p.queue_id
    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
    WHERE c.partition_id IS NULL
       OR p.last_offset > GREATEST(c.committed, p.log_start - 1)
          AND (c.worker_id IS NULL OR c.lease_expires_at IS NULL OR c.lease_expires_at < v_now);
    RETURN CASE WHEN v_due <= v_now THEN '{"contended": true}'
                WHEN v_due > v_now THEN jsonb_build_object('dueUs', (1e6 * extract(epoch FROM v_due - v_now))::bigint)
                ELSE '{}' END;
END
$$;

-- A claim as the binary pops answer it. meta describes the slices: partitions, in
-- serve order, each with its name, id, deliveryAttempt and segments (seq is the
-- base offset). blobs holds the stored segments they are cut from, in
-- the same order; in the place of one that the caller says it holds (p_known_*,
-- by partition, base offset and creation time) it holds NULL. Nothing else of it
-- is read then but its first chunk. The meta of an empty claim includes log_pop_outlook_v1.
CREATE OR REPLACE FUNCTION queen.log_pop_pack_v1(
    p_pids        UUID[],
    p_group       TEXT,
    p_budget      INTEGER,
    p_lease       INTEGER,
    p_worker      TEXT,
    p_auto_ack    BOOLEAN,
    p_max         INTEGER,
    p_sub_mode    TEXT,
    p_sub_from    TEXT,
    p_known_pids  UUID[],
    p_known_bases BIGINT[],
    p_known_times TIMESTAMPTZ[],
    OUT meta      JSONB,
    OUT blobs     BYTEA[]
)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET jit = off
AS $$
BEGIN
    WITH claim AS MATERIALIZED (
        SELECT * FROM queen.log_pop_lanes_v1(p_pids, p_group, p_budget, p_lease, p_worker, p_auto_ack, p_max,
                                             p_sub_mode, p_sub_from, FALSE, FALSE) AS c
        WHERE c.r_kind = 'slice'
    ), lanes AS (
        SELECT c.r_ord, jsonb_build_object(
                   'partition', c.r_name, 'partitionId', c.r_pid, 'deliveryAttempt', c.r_attempt,
                   'segments', jsonb_agg(jsonb_build_object(
                       'seq', c.r_base, 'startOff', c.r_start_idx, 'take', c.r_take, 'msgCount', c.r_msg_count,
                       'createdAt', queen.iso_us_v1(c.r_created_at)) ORDER BY c.r_base)) AS lane
        FROM claim AS c
        GROUP BY c.r_ord, c.r_name, c.r_pid, c.r_attempt
    )
    SELECT jsonb_build_object('partitions', COALESCE((SELECT jsonb_agg(l.lane ORDER BY l.r_ord) FROM lanes AS l), '[]')),
           COALESCE((
               SELECT array_agg(CASE WHEN p_known_pids IS NULL OR NOT EXISTS (
                                    SELECT 1 FROM unnest(p_known_pids, p_known_bases, p_known_times) AS k (pid, base, at)
                                    WHERE k.pid = c.r_pid AND k.base = c.r_base AND k.at = c.r_created_at)
                                THEN c.r_blob END ORDER BY c.r_ord, c.r_base)
               FROM claim AS c), '{}')
    INTO meta, blobs;
    IF blobs = '{}' AND p_pids <> '{}' THEN
        meta := meta || queen.log_pop_outlook_v1(p_pids, p_group);
    END IF;
END
$$;

-- The same answer as one document, each segment with its blob in base64, on one
-- line: encode() breaks lines as MIME does.
CREATE OR REPLACE FUNCTION queen.log_pop_inline_v1(p_meta JSONB, p_blobs BYTEA[])
RETURNS JSONB
LANGUAGE sql IMMUTABLE
AS $$
    SELECT jsonb_build_object('partitions', COALESCE(jsonb_agg(x.lane ORDER BY x.lane_ord), '[]'))
    FROM (
        SELECT n.lane_ord, n.lane || jsonb_build_object('segments', jsonb_agg(
                   n.segment || jsonb_build_object('blob', replace(encode(p_blobs[n.i], 'base64'), E'\n', '')) ORDER BY n.i)) AS lane
        FROM (
            SELECT l.ord AS lane_ord, l.value - 'segments' AS lane, s.value AS segment,
                   row_number() OVER (ORDER BY l.ord, s.ord)::int AS i
            FROM jsonb_array_elements(p_meta -> 'partitions') WITH ORDINALITY AS l (value, ord)
            CROSS JOIN LATERAL jsonb_array_elements(l.value -> 'segments') WITH ORDINALITY AS s (value, ord)
        ) AS n
        GROUP BY n.lane_ord, n.lane
    ) AS x
$$;

BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_specific_bin_v1(TEXT, TEXT, TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, TEXT, TEXT, UUID);
DROP FUNCTION IF EXISTS queen.log_pop_specific_bin_v1(TEXT, TEXT, TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, TEXT, TEXT, UUID,
                                                      UUID[], BIGINT[], TIMESTAMPTZ[]);
CREATE FUNCTION queen.log_pop_specific_bin_v1(
    p_queue         TEXT,
    p_partition     TEXT,
    p_group         TEXT,
    p_budget        INTEGER,
    p_lease_seconds INTEGER,
    p_worker        TEXT,
    p_auto_ack      BOOLEAN,
    p_sub_mode      TEXT,
    p_sub_from      TEXT,
    p_tenant        UUID DEFAULT '00000000-0000-0000-0000-000000000001',
    p_known_pids    UUID[] DEFAULT NULL,
    p_known_bases   BIGINT[] DEFAULT NULL,
    p_known_times   TIMESTAMPTZ[] DEFAULT NULL
)
RETURNS TABLE (meta JSONB, blobs BYTEA[])
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
    RETURN QUERY SELECT x.meta, x.blobs FROM queen.log_pop_pack_v1(
        ARRAY[queen.log_partition_id_v1(p_tenant, p_queue, p_partition)], p_group, p_budget, p_lease_seconds, p_worker,
        p_auto_ack, 1, p_sub_mode, p_sub_from, p_known_pids, p_known_bases, p_known_times) AS x;
END
$$;
COMMIT;

-- The partition id of an answer that carries messages is that of the claim. That
-- of an empty one is looked up in a later command, whose snapshot is at least as
-- new: no message is ever delivered with an empty id.
CREATE OR REPLACE FUNCTION queen.log_pop_specific_v1(
    p_queue         TEXT,
    p_partition     TEXT,
    p_group         TEXT,
    p_budget        INTEGER,
    p_lease_seconds INTEGER,
    p_worker        TEXT,
    p_auto_ack      BOOLEAN,
    p_sub_mode      TEXT,
    p_sub_from      TEXT,
    p_tenant        UUID DEFAULT '00000000-0000-0000-0000-000000000001'
)
RETURNS JSONB
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_lane JSONB;
BEGIN
    SELECT queen.log_pop_inline_v1(x.meta, x.blobs) -> 'partitions' -> 0 INTO v_lane
    FROM queen.log_pop_specific_bin_v1(p_queue, p_partition, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack,
                                       p_sub_mode, p_sub_from, p_tenant) AS x;
    RETURN jsonb_build_object(
        'segments', COALESCE(v_lane -> 'segments', '[]'),
        'partitionId', COALESCE(v_lane ->> 'partitionId', queen.log_partition_id_v1(p_tenant, p_queue, p_partition)::text, ''),
        'deliveryAttempt', COALESCE(v_lane -> 'deliveryAttempt', '1'));
END
$$;
