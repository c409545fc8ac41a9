-- Pops of partitions that the broker names.
--
-- Locks and re-applying: see 004_log_pop.sql.

-- Claims from one partition for each of several pops of a group, which share a
-- transaction: the claims are parallel arrays, and no partition is named twice. It does
-- what queen.log_pop_lanes_v1 does for partitions that hold nothing back and whose
-- cursors exist and are free; the others are left alone and get no row. lane_at and
-- seg_at are positions among the claims, the slices of a claim ascend, and blobs
-- holds NULL for what the caller says it holds, one segment of each partition.
--
-- Starting its statements is most of what a small pop costs: so there is one that reads
-- and one that writes, both plain, and the budgets are counted down in between. Offsets
-- have no holes from the first segment that is read, so that a budget bounds the range.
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
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now    TIMESTAMPTZ := clock_timestamp();
    v_seg    RECORD;
    v_n      INTEGER := 0; -- partitions that gave something
    v_take   INTEGER;
    v_bytes  BIGINT;       -- that the claim at hand has left
    v_moved  INTEGER;
    l_rows   TID[];
    l_firsts BIGINT[];
    l_ends   BIGINT[];
    l_took   INTEGER[];
BEGIN
    FOR v_seg IN
        SELECT u.at, q.lease_time, p.id, p.last_offset, c.ctid AS cursor_row, c.attempt_offset, c.attempt_count, s.*
        FROM (SELECT x.id, x.lease_time, x.window_buffer FROM queen.queues AS x
              WHERE x.tenant_id = p_tenant AND x.name = p_queue AND COALESCE(x.delayed_processing, 0) <= 0
                AND EXISTS (SELECT FROM queen.consumer_groups_metadata AS m
                            WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = x.id
                              AND m.partition_name = '' AND m.namespace = '' AND m.task = '' OFFSET 0)
              OFFSET 0) AS q
        CROSS JOIN LATERAL (
            SELECT i AS at FROM generate_subscripts(p_partitions, 1) AS i
            WHERE p_skip_window[i] OR COALESCE(q.window_buffer, 0) <= 0 OFFSET 0) AS u
        CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, p_partitions[u.at]) AS p
        CROSS JOIN LATERAL (
            SELECT x.ctid, x.attempt_offset, x.attempt_count, GREATEST(x.committed + 1, p.log_start) AS wanted
            FROM queen.log_consumers AS x
            WHERE x.partition_id = p.id AND x.consumer_group = p_group AND x.committed < p.last_offset
              AND (x.worker_id IS NULL OR x.lease_expires_at IS NULL OR x.lease_expires_at < v_now)
            FOR UPDATE SKIP LOCKED) AS c
        CROSS JOIN LATERAL (
            SELECT g.base_offset AS base, g.created_at, g.blob, LEAST(queen.log_blob_size(g.blob), 2147483647) AS size,
                   (g.end_offset - g.base_offset + 1)::int AS count, GREATEST(c.wanted, g.base_offset) AS first,
                   LEAST(g.end_offset + 1, c.wanted + GREATEST(p_budgets[u.at], 1)) AS beyond
            FROM queen.log_segments AS g
            WHERE g.partition_id = p.id AND g.end_offset >= c.wanted AND g.base_offset < c.wanted + GREATEST(p_budgets[u.at], 1)
              AND g.base_offset >= COALESCE((
                  SELECT h.base_offset FROM queen.log_segments AS h
                  WHERE h.partition_id = p.id AND h.base_offset <= c.wanted
                  ORDER BY h.base_offset DESC LIMIT 1), c.wanted)
            ORDER BY g.base_offset) AS s
    LOOP
        IF lane_at[v_n] IS DISTINCT FROM v_seg.at THEN
            v_n := v_n + 1;
            v_bytes := p_max_bytes[v_seg.at];
            lane_at[v_n] := v_seg.at;
            lane_pid[v_n] := v_seg.id;
            lane_last[v_n] := v_seg.last_offset;
            lane_try[v_n] := CASE WHEN NOT p_auto_ack AND v_seg.attempt_offset = v_seg.first THEN v_seg.attempt_count + 1 ELSE 1 END;
            l_rows[v_n] := v_seg.cursor_row;
            l_firsts[v_n] := v_seg.first;
        END IF;
        v_take := (v_seg.beyond - v_seg.first)::int;
        v_bytes := v_bytes - v_seg.size * v_take / v_seg.count;
        IF v_bytes < 0 THEN
            -- As many as the rest pays for; the first message of a claim in any case.
            v_take := GREATEST(GREATEST(v_bytes + v_seg.size * v_take / v_seg.count, 0) * v_seg.count / GREATEST(v_seg.size, 1),
                               (l_firsts[v_n] = v_seg.first)::int);
            CONTINUE WHEN v_take = 0;
        END IF;
        l_ends[v_n] := v_seg.first + v_take - 1;
        l_took[v_n] := COALESCE(l_took[v_n], 0) + v_take;
        seg_at := seg_at || v_seg.at;
        seg_base := seg_base || v_seg.base;
        seg_start := seg_start || (v_seg.first - v_seg.base)::int;
        seg_take := seg_take || v_take;
        seg_count := seg_count || v_seg.count;
        seg_time := seg_time || queen.iso_us_v1(v_seg.created_at);
        blobs := blobs || CASE WHEN p_known_bases[array_position(p_known_pids, v_seg.id)] = v_seg.base
                                    AND p_known_times[array_position(p_known_pids, v_seg.id)] = v_seg.created_at
                               THEN NULL ELSE v_seg.blob END;
    END LOOP;

    IF v_n = 0 THEN
        RETURN;
    ELSIF p_auto_ack THEN
        UPDATE queen.log_consumers AS c
        SET committed = l_ends[i], batch_end = NULL, worker_id = NULL, lease_acquired_at = NULL, lease_expires_at = NULL,
            total_consumed = c.total_consumed + l_took[i]
        FROM generate_series(1, v_n) AS i
        WHERE c.ctid = l_rows[i];
    ELSE
        UPDATE queen.log_consumers AS c
        SET batch_end = l_ends[i], worker_id = p_workers[lane_at[i]], attempt_count = lane_try[i], attempt_offset = l_firsts[i],
            lease_acquired_at = v_now, lease_expires_at = v_now + INTERVAL '1 second' * CASE
                WHEN p_leases[lane_at[i]] > 0 THEN p_leases[lane_at[i]] WHEN v_seg.lease_time > 0 THEN v_seg.lease_time ELSE 60 END
        FROM generate_series(1, v_n) AS i
        WHERE c.ctid = l_rows[i];
    END IF;
    GET DIAGNOSTICS v_moved = ROW_COUNT;
    ASSERT v_moved = v_n, 'QPOP a locked cursor has moved';
END
$$;
COMMIT;

-- Whether a caller says that it holds the segment of a partition and a time. The segments of a
-- bundle share their time; without p_pids it counts in every partition.
CREATE OR REPLACE FUNCTION queen.log_pop_known_v1(p_pid UUID, p_at TIMESTAMPTZ, p_pids UUID[], p_times TIMESTAMPTZ[])
RETURNS BOOLEAN
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT p_at = ANY (p_times) AND (array_positions(p_times, p_at) && array_positions(p_pids, p_pid)) IS NOT FALSE
$$;

-- The claim of queen.log_pop_list_v1, in rows. p_partitions names
-- no candidate twice. Kinds of rows:
--   slice     a part of a segment to deliver, in serve order. r_ord is the place of
--             the partition among the candidates. In the place of a blob that
--             log_pop_known_v1 names there is NULL: the caller holds such a segment,
--             and looks whether it is this one
--   took      the last offset of a partition, where its slices do not say it
--   empty, leased (until a time), locked (leased, but by no lease that is known)
--             the other candidates that were come to. r_base of a leased one that only
--             the delay or the window of its queue hides is how many microseconds that goes on
--   unseeded  the group has no record for the queue
-- This one is for every queue, by the statements of the set.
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
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_pids UUID[];
    v_now  TIMESTAMPTZ;
    v_row  RECORD;
    v_rest INTEGER[] := '{}';
    v_held INTEGER[] := '{}';
BEGIN
    SELECT array_agg(p.id ORDER BY u.ord) INTO v_pids
    FROM unnest(p_partitions) WITH ORDINALITY AS u (name, ord)
    LEFT JOIN LATERAL queen.log_partition_named_v1(p_queue_id, u.name) AS p ON TRUE;
    FOR v_row IN
        SELECT * FROM queen.log_pop_lanes_v1(v_pids, p_group, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions,
                                             p_sub_mode, p_sub_from, p_skip_window, TRUE)
    LOOP
        IF v_row.r_kind IN ('idle', 'locked') THEN
            v_rest := v_rest || v_row.r_ord;
            v_held := v_held || CASE WHEN v_row.r_kind = 'locked' THEN v_row.r_ord END;
            CONTINUE;
        END IF;
        r_kind := v_row.r_kind;
        r_ord := v_row.r_ord;
        r_pid := v_row.r_pid;
        r_last_offset := v_row.r_last_offset;
        r_attempt := v_row.r_attempt;
        r_base := v_row.r_base;
        r_start_idx := v_row.r_start_idx;
        r_take := v_row.r_take;
        r_msg_count := v_row.r_msg_count;
        r_created_at := v_row.r_created_at;
        r_blob := CASE WHEN queen.log_pop_known_v1(v_row.r_pid, v_row.r_created_at, p_known_pids, p_known) THEN NULL ELSE v_row.r_blob END;
        RETURN NEXT;
    END LOOP;

    -- Read again, in a snapshot after the claim.
    v_now := clock_timestamp();
    RETURN QUERY
    SELECT CASE WHEN x.leased THEN 'leased' WHEN x.pending IS NOT TRUE THEN 'empty'
                WHEN x.held AND (x.due > v_now) IS NOT TRUE THEN 'locked' ELSE 'leased' END,
           x.ord, NULL::uuid, NULL::bigint, NULL::int,
           CASE WHEN x.leased IS NOT TRUE THEN (1e6 * extract(epoch FROM x.due - v_now))::bigint END,
           NULL::int, NULL::int, NULL::int, NULL::timestamptz,
           CASE WHEN x.leased THEN x.lease_expires_at WHEN x.pending THEN v_now + interval '250 milliseconds' END, NULL::bytea
    FROM (
        SELECT t.ord, t.ord = ANY (v_held) AS held, c.lease_expires_at,
               c.worker_id IS NOT NULL AND c.lease_expires_at >= v_now AS leased, p.last_offset > COALESCE(c.committed, -1) AS pending,
               queen.log_due_at_v1(p.id, c.committed, q.delayed_processing, q.window_buffer, p_skip_window) AS due
        FROM unnest(v_rest) AS t (ord)
        LEFT JOIN queen.log_partitions AS p ON p.id = v_pids[t.ord]
        LEFT JOIN queen.queues AS q ON q.id = p.queue_id
        LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = p_group
    ) AS x;
END
$$;
COMMIT;

-- The same, quick where a queue holds nothing back. It is one statement that is read
-- row by row, so that it locks no partition and reads no segment beyond the budgets; a
-- test holds it to the answers of the set. That it is chosen for any number of partitions
-- rests on a loop on one session, with the commit, in us of processor time:
--   partitions and segments of each    the set, as JSON   this
--    1, 1 of one message                        610    140
--    4, 1 of one message                        700    210
--   16, 1 of one message                       1120    350
--   64, 1 of one message                       2700    890
--    1, 2 of 100 messages, 22 KB                660    200
--    4, 2 of 100 messages                       980    370
--   16, 2 of 100 messages                      4200    950
--   64, 2 of 100 messages                     16300   2600
-- The documents of log_pop_list_v1 come on top of that (BenchmarkPopList): about 15 us a
-- segment, and 3 us for each KB of blobs that the caller does not hold.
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
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now   TIMESTAMPTZ := clock_timestamp();
    v_left  INTEGER := GREATEST(COALESCE(p_budget, 1), 1);
    v_bytes BIGINT := CASE WHEN p_max_bytes > 0 THEN LEAST(p_max_bytes, 2147483647) ELSE queen.log_pop_max_bytes() END;
    v_max   INTEGER := CASE WHEN p_max_partitions > 0 THEN p_max_partitions ELSE 2147483647 END;
    v_count INTEGER := COALESCE(cardinality(p_partitions), 0);
    v_queue UUID;
    v_lease INTEGER;
    v_plain BOOLEAN;
    v_known BOOLEAN;
    c_next  REFCURSOR;
    v_room  INTEGER;      -- partitions that the open statement may still lock
    v_lane  INTEGER := 0; -- the last candidate that was come to
    v_asked INTEGER := 0; -- up to which one those without a cursor were sought
    v_fresh UUID[];
    v_row   TID;
    v_moved INTEGER;
    v_from  BIGINT;
    v_tries INTEGER;
    v_size  BIGINT;
    v_cost  BIGINT;
    -- The partitions that gave something.
    v_n     INTEGER := 0;
    l_ords INTEGER[] := '{}'; l_rows TID[]; l_firsts BIGINT[]; l_ends BIGINT[]; l_took INTEGER[];
BEGIN
    SELECT q.id, CASE WHEN p_lease_seconds > 0 THEN p_lease_seconds WHEN q.lease_time > 0 THEN q.lease_time ELSE 60 END,
           COALESCE(q.delayed_processing, 0) <= 0 AND (p_skip_window OR COALESCE(q.window_buffer, 0) <= 0), m.queue_id IS NOT NULL
    INTO v_queue, v_lease, v_plain, v_known
    FROM queen.queues AS q
    LEFT JOIN queen.consumer_groups_metadata AS m ON m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = q.id
         AND m.partition_name = '' AND m.namespace = '' AND m.task = ''
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    IF NOT FOUND OR v_count = 0 THEN
        RETURN;
    ELSIF NOT (v_plain AND v_known) THEN
        PERFORM set_config('queen.pop_max_bytes', v_bytes::text, TRUE);
        RETURN QUERY
        SELECT * FROM queen.log_pop_span_set_v1(v_queue, p_group, p_partitions, p_budget, p_lease_seconds, p_worker, p_auto_ack,
                                                p_max_partitions, p_sub_mode, p_sub_from, p_skip_window, p_known, p_known_pids);
        IF NOT v_known THEN
            r_kind := 'unseeded';
            RETURN NEXT;
        END IF;
        RETURN;
    END IF;

    r_kind := 'slice';
    <<claim>>
    WHILE v_lane < v_count AND v_n < v_max AND v_left > 0 AND v_bytes > 0 LOOP
        v_room := v_max - v_n;
        -- A fetch locks a partition when the one before it has been read to its end. Segments have
        -- to come in the order of the index: a bitmap scan would fetch and sort the whole backlog.
        OPEN c_next NO SCROLL FOR
            SELECT l.ord::int, l.id, l.last_offset, l.cursor_row, l.attempt_offset, l.attempt_count, s.base_offset,
                   GREATEST(l.wanted - s.base_offset, 0)::int, (s.end_offset - s.base_offset + 1)::int, s.created_at,
                   CASE WHEN queen.log_pop_known_v1(l.id, s.created_at, p_known_pids, p_known) THEN NULL ELSE s.blob END,
                   LEAST(queen.log_blob_size(s.blob), 2147483647)
            FROM (
                SELECT u.ord, p.id, p.last_offset, c.ctid AS cursor_row, c.committed + 1 AS wanted, c.attempt_offset, c.attempt_count
                FROM unnest(p_partitions) WITH ORDINALITY AS u (name, ord)
                CROSS JOIN LATERAL queen.log_partition_named_v1(v_queue, u.name) AS p
                CROSS JOIN LATERAL (
                    SELECT x.ctid, x.committed, x.attempt_offset, x.attempt_count FROM queen.log_consumers AS x
                    WHERE x.partition_id = p.id AND x.consumer_group = p_group AND x.committed < p.last_offset
                      AND (x.worker_id IS NULL OR x.lease_expires_at IS NULL OR x.lease_expires_at < v_now)
                    FOR UPDATE SKIP LOCKED) AS c
                WHERE u.ord > v_lane
                ORDER BY u.ord
                LIMIT v_room
            ) AS l
            LEFT JOIN LATERAL (
                SELECT g.base_offset, g.end_offset, g.created_at, g.blob
                FROM queen.log_segments AS g
                WHERE g.partition_id = l.id AND g.end_offset >= l.wanted
                  AND g.base_offset >= COALESCE((
                      SELECT h.base_offset FROM queen.log_segments AS h
                      WHERE h.partition_id = l.id AND h.base_offset <= l.wanted
                      ORDER BY h.base_offset DESC LIMIT 1), l.wanted)
                ORDER BY g.base_offset
            ) AS s ON TRUE;
        LOOP
            FETCH c_next INTO r_ord, r_pid, r_last_offset, v_row, v_from, v_tries, r_base, r_start_idx, r_msg_count, r_created_at, r_blob, v_size;
            IF (r_ord IS NULL AND v_room > 0 OR r_ord > v_lane + 1) AND v_asked < COALESCE(r_ord - 1, v_count) THEN
                -- Candidates were passed over. Those that are new to the group get their
                -- cursors, no more at a time than can be served, and are come to in their turn.
                SELECT array_agg(x.id), CASE WHEN count(*) = LEAST(v_room, v_left) THEN max(x.ord) ELSE COALESCE(r_ord - 1, v_count) END
                INTO v_fresh, v_asked
                FROM (
                    SELECT p.id, u.ord FROM unnest(p_partitions[:COALESCE(r_ord - 1, v_count)]) WITH ORDINALITY AS u (name, ord)
                    CROSS JOIN LATERAL queen.log_partition_named_v1(v_queue, u.name) AS p
                    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
                    WHERE u.ord > GREATEST(v_lane, v_asked) AND c.partition_id IS NULL
                    ORDER BY u.ord
                    LIMIT LEAST(v_room, v_left)
                ) AS x;
                IF v_fresh IS NOT NULL THEN
                    CLOSE c_next;
                    PERFORM queen.log_first_contact_v1(v_fresh, p_group, p_sub_mode, p_sub_from);
                    CONTINUE claim;
                END IF;
            END IF;
            EXIT WHEN r_ord IS NULL;
            IF r_base IS NULL THEN
                -- Retention emptied the partition: the cursor goes where the log is.
                UPDATE queen.log_consumers AS c SET committed = r_last_offset
                WHERE c.partition_id = r_pid AND c.consumer_group = p_group AND c.committed < r_last_offset
                  AND NOT EXISTS (SELECT 1 FROM queen.log_segments AS s WHERE s.partition_id = r_pid);
                v_lane := r_ord;
                v_room := v_room - 1;
                CONTINUE;
            END IF;
            r_take := LEAST(r_msg_count - r_start_idx, v_left);
            v_cost := v_size * r_take / r_msg_count;
            IF v_cost > v_bytes THEN
                r_take := LEAST(r_take, v_bytes * r_msg_count / v_size);
                v_cost := v_bytes;
                IF r_take < 1 AND v_n > 0 THEN
                    v_bytes := 0;
                    EXIT;
                END IF;
                r_take := GREATEST(r_take, 1);
            END IF;
            v_bytes := v_bytes - v_cost;
            v_left := v_left - r_take;
            IF r_ord > v_lane THEN
                v_lane := r_ord;
                v_room := v_room - 1;
                v_n := v_n + 1;
                l_ords[v_n] := r_ord;
                l_rows[v_n] := v_row;
                l_firsts[v_n] := r_base + r_start_idx;
                r_attempt := CASE WHEN p_auto_ack OR v_from IS DISTINCT FROM r_base + r_start_idx THEN 1 ELSE v_tries + 1 END;
            END IF;
            l_ends[v_n] := r_base + r_start_idx + r_take - 1;
            IF p_auto_ack THEN
                l_took[v_n] := COALESCE(l_took[v_n], 0) + r_take;
            END IF;
            RETURN NEXT;
            EXIT WHEN v_left <= 0 OR v_bytes <= 0;
        END LOOP;
        CLOSE c_next;
        EXIT WHEN r_ord IS NULL AND v_room > 0; -- else partitions that gave nothing took the room of others
    END LOOP;

    IF v_n = 0 THEN
        NULL;
    ELSIF p_auto_ack THEN
        UPDATE queen.log_consumers AS c
        SET committed = t.upto, batch_end = NULL, worker_id = NULL, lease_expires_at = NULL, lease_acquired_at = NULL,
            total_consumed = c.total_consumed + t.took
        FROM unnest(l_rows, l_ends, l_took) AS t (cursor_row, upto, took)
        WHERE c.ctid = t.cursor_row;
    ELSE
        UPDATE queen.log_consumers AS c
        SET worker_id = p_worker, lease_acquired_at = v_now, batch_end = t.upto,
            lease_expires_at = v_now + make_interval(secs => v_lease),
            attempt_count = CASE WHEN c.attempt_offset = t.start THEN c.attempt_count + 1 ELSE 1 END,
            attempt_offset = t.start
        FROM unnest(l_rows, l_firsts, l_ends) AS t (cursor_row, start, upto)
        WHERE c.ctid = t.cursor_row;
    END IF;
    GET DIAGNOSTICS v_moved = ROW_COUNT;
    ASSERT v_n = 0 OR v_moved = v_n, 'QPOP a locked cursor has moved';

    -- Of the candidates that gave nothing, those after the end of a budget get no
    -- verdict. None is pending and free: another transaction has it.
    v_lane := CASE WHEN v_left > 0 AND v_bytes > 0 AND v_n < v_max THEN v_count ELSE l_ords[v_n] END;
    IF v_n < v_lane THEN
        v_now := clock_timestamp();
        RETURN QUERY
        SELECT CASE WHEN x.leased THEN 'leased' WHEN x.pending THEN 'locked' ELSE 'empty' END,
               x.ord, NULL::uuid, NULL::bigint, NULL::int, NULL::bigint, NULL::int, NULL::int, NULL::int, NULL::timestamptz,
               CASE WHEN x.leased THEN x.lease_expires_at WHEN x.pending THEN v_now + interval '250 milliseconds' END, NULL::bytea
        FROM (
            SELECT u.ord::int AS ord, c.lease_expires_at, c.worker_id IS NOT NULL AND c.lease_expires_at >= v_now AS leased,
                   p.last_offset > COALESCE(c.committed, -1) AS pending
            FROM unnest(p_partitions) WITH ORDINALITY AS u (name, ord)
            LEFT JOIN LATERAL queen.log_partition_named_v1(v_queue, u.name) AS p ON TRUE
            LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
            WHERE u.ord <= v_lane AND u.ord <> ALL (l_ords)
        ) AS x;
    END IF;
END
$$;
COMMIT;

-- Claims from the caller's candidates and judges each one it comes to: took (with
-- lastOff), empty, or leased until a time. A candidate that gave nothing but has
-- offsets beyond its cursor is never called empty: a concurrent auto-acking pop
-- leaves no lease to see. It is looked at again after 250 ms, or sooner when
-- locked says that another transaction merely held its row. unseeded marks every
-- state while the group has no record for the queue: the caller then owes a
-- wildcard pop, which registers it. No provisioning, no bulk seed, no watermark.
--
-- delayedUs of a leased one is how much longer the delay or the window of its queue hides it.
-- meta and blobs are as in log_pop_pack_v1, p_known_* as in log_pop_known_v1. work_mem
-- holds the largest reply, which would be written to a file and read back.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_pop_swift_v1(UUID, TEXT, TEXT, INTEGER, INTEGER, TEXT, BOOLEAN, BOOLEAN, BIGINT, UUID[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              UUID[], BIGINT[], TIMESTAMPTZ[]);
DROP FUNCTION IF EXISTS queen.log_pop_list_v1(TEXT, TEXT, TEXT[], INTEGER, INTEGER, TEXT, BOOLEAN, INTEGER, TEXT, TEXT, BOOLEAN, UUID,
                                              UUID[], BIGINT[], TIMESTAMPTZ[], BIGINT);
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
    p_max_bytes      BIGINT DEFAULT NULL
)
RETURNS TABLE (meta JSONB, blobs BYTEA[], states JSONB)
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET jit = off
SET work_mem = '64MB'
AS $$
DECLARE
    v_names  TEXT[] := '{}';
    v_name   TEXT;
    v_row    RECORD;
    v_lane   INTEGER; -- the place of the last one that gave a slice
    v_common TEXT := '';
    -- The documents are written as text: jsonb_build_object looks up the types of its
    -- arguments for every row.
    v_meta   TEXT[] := '{}';
    v_states TEXT[] := '{}'; -- by the place of the candidate, without their closing braces
BEGIN
    FOREACH v_name IN ARRAY COALESCE(p_partitions, '{}') LOOP
        IF v_name IS NOT NULL AND v_name <> ALL (v_names) THEN
            v_names := v_names || v_name;
        END IF;
    END LOOP;
    blobs := '{}';
    FOR v_row IN
        SELECT * FROM queen.log_pop_span_v1(p_queue, p_group, v_names, p_budget, p_lease_seconds, p_worker, p_auto_ack, p_max_partitions,
                                            p_sub_mode, p_sub_from, p_skip_window, p_tenant, p_max_bytes, p_known_times, p_known_pids)
    LOOP
        v_name := to_json(v_names[v_row.r_ord])::text;
        IF v_row.r_kind = 'slice' THEN
            v_meta := v_meta || concat(
                CASE WHEN v_row.r_ord = v_lane THEN ',' ELSE concat(CASE WHEN v_lane > 0 THEN ']},' END,
                    '{"partition":', v_name, ',"partitionId":"', v_row.r_pid, '","deliveryAttempt":', v_row.r_attempt, ',"segments":[') END,
                '{"seq":', v_row.r_base, ',"startOff":', v_row.r_start_idx, ',"take":', v_row.r_take, ',"msgCount":', v_row.r_msg_count,
                ',"createdAt":"', queen.iso_us_v1(v_row.r_created_at), '"}');
            blobs := blobs || v_row.r_blob;
            v_lane := v_row.r_ord;
        END IF;
        IF v_row.r_last_offset IS NOT NULL THEN
            v_states[v_row.r_ord] := concat('{"p":', v_name, ',"s":"took","lastOff":', v_row.r_last_offset);
        ELSIF v_row.r_kind = 'empty' THEN
            v_states[v_row.r_ord] := concat('{"p":', v_name, ',"s":"empty"');
        ELSIF v_row.r_until IS NOT NULL THEN
            v_states[v_row.r_ord] := concat('{"p":', v_name, ',"s":"leased","until":"', queen.iso_us_v1(v_row.r_until), '"',
                CASE WHEN v_row.r_kind = 'locked' THEN ',"locked":true' WHEN v_row.r_base > 0 THEN ',"delayedUs":' || v_row.r_base END);
        ELSIF v_row.r_kind = 'unseeded' THEN
            v_common := ',"unseeded":true';
        END IF;
    END LOOP;
    meta := concat('{"partitions":[', array_to_string(v_meta, ''), CASE WHEN v_lane > 0 THEN ']}' END, ']}')::jsonb;
    states := concat('[', NULLIF(array_to_string(v_states, v_common || '},'), '') || v_common || '}', ']')::jsonb;
    RETURN NEXT;
END
$$;
COMMIT;
