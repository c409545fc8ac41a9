-- Finding the rows of a page of list_messages_v1.
--
-- No index orders the messages of all partitions by time, because every push would pay for it.
-- Instead, partitions are indexed by their last write, and within a partition offset order is time
-- order. A page is a merge of the partitions that can contribute to it. Those can be identified
-- because a row's created_at is at most a second after its partition's log_written_at_v1.
--
-- Locks: only those of a SELECT.

-- Returns the range of offsets in a partition that can contain messages with p_status, or no row if
-- there is none. A NULL status matches every message. In an unordered partition and from the first open SQS message on, any status can occur,
-- and a replay for one group can be completed behind pending messages. The last three parameters are the result of log_queue_starts_v2.
--
-- The sidecar outlasts the messages that retention deletes. If one of those was not completed, the range begins after
-- them, because it will never be delivered.
CREATE OR REPLACE FUNCTION queen.log_browse_span_v2(
    p_pid UUID, p_floor BIGINT, p_last BIGINT, p_status TEXT,
    p_log_start BIGINT, p_oldest TIMESTAMPTZ, p_written TIMESTAMPTZ, p_groups TEXT[], p_starts TIMESTAMPTZ[], p_checksum BIGINT)
RETURNS TABLE (r_high BIGINT, r_low BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_status = 'completed' AND NOT s.open THEN least(greatest(g.r_slowest, g.replay_end), p_last) ELSE p_last END,
           CASE WHEN p_status IN ('pending', 'processing') THEN greatest(g.r_slowest + 1, f.low) ELSE f.low END
    FROM (SELECT) AS x
    LEFT JOIN LATERAL (
        -- A cursor can stand in front of a replay for another group, which its status does not wait for.
        SELECT CASE WHEN r.replay_end > k.r_slowest THEN (SELECT c.r_done FROM queen.log_consumption_v1(ARRAY[p_pid]) AS c)
                    ELSE k.r_slowest END AS r_slowest, k.r_leased, r.replay_end
        FROM queen.log_progress_v1(p_pid, p_log_start, p_last, p_oldest, p_written, p_groups, p_starts, p_checksum) AS k
        CROSS JOIN LATERAL (
            SELECT CASE WHEN COALESCE(k.r_slowest, -1) < p_last THEN (SELECT p.replay_end FROM queen.log_partitions AS p WHERE p.id = p_pid) END
            OFFSET 0) AS r (replay_end)
        WHERE p_status IS NOT NULL OR p_log_start > p_floor
        OFFSET 0) AS g ON TRUE
    CROSS JOIN LATERAL (
        SELECT CASE WHEN p_status = 'completed' OR g.r_slowest + 1 >= p_log_start THEN p_floor ELSE greatest(p_floor, p_log_start) END AS low) AS f
    CROSS JOIN LATERAL (SELECT CASE WHEN '__sqs__' = ANY (p_groups) THEN queen.sqs_first_open_v1(p_pid) END IS NOT NULL
        OR queen.log_unordered_v1(p_pid) AS open) AS s
    WHERE p_last >= f.low AND CASE p_status
        WHEN 'completed' THEN greatest(g.r_slowest, g.replay_end) >= p_floor OR s.open
        WHEN 'pending' THEN COALESCE(g.r_slowest, -1) < p_last AND (g.r_leased IS NULL OR queen.log_unordered_v1(p_pid))
        WHEN 'processing' THEN g.r_slowest < p_last AND (g.r_leased IS NOT NULL OR s.open)
        ELSE TRUE END
$$;

-- The same for a single partition.
CREATE OR REPLACE FUNCTION queen.log_browse_span_v1(p_pid UUID, p_floor BIGINT, p_last BIGINT, p_status TEXT)
RETURNS TABLE (r_high BIGINT, r_low BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT s.r_high, s.r_low
    FROM queen.log_partitions AS p
    CROSS JOIN LATERAL queen.log_queue_starts_v2(p.queue_id) AS g
    CROSS JOIN LATERAL queen.log_browse_span_v2(p.id, p_floor, p_last, p_status,
        p.log_start, p.oldest_live_at, p.last_write_at, g.r_groups, g.r_starts, g.r_checksum) AS s
    WHERE p.id = p_pid
$$;

-- Returns the p_lanes most recently written partitions of some queues, not before p_since, with
-- their offset ranges. r_floor is the first offset in a partition's sidecar.
--
-- It first reads a few partitions per queue to find a write time above which there are certainly
-- enough, which avoids reading all partitions of hundreds of queues. If no queue has even that many
-- matches, the first read has found them all.
CREATE OR REPLACE FUNCTION queen.log_browse_lanes_v1(
    p_queues    UUID[],
    p_partition TEXT,
    p_since     TIMESTAMPTZ,
    p_status    TEXT,
    p_lanes     BIGINT
)
RETURNS TABLE (r_pid UUID, r_written TIMESTAMPTZ, r_high BIGINT, r_low BIGINT, r_floor BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
SET enable_seqscan = off
AS $$
DECLARE
    v_since   TIMESTAMPTZ := p_since - INTERVAL '1 second';
    -- The first read takes up to v_few partitions per queue. v_most is the most that any queue had.
    v_few     BIGINT := 4 * p_lanes / greatest(cardinality(p_queues), 1) + 1;
    v_most    BIGINT;
    v_pids    UUID[];
    v_written TIMESTAMPTZ[];
    v_highs   BIGINT[];
    v_lows    BIGINT[];
    v_floors  BIGINT[];
BEGIN
    IF p_partition IS NOT NULL THEN
        RETURN QUERY
        SELECT p.id, queen.log_written_at_v1(p.last_write_at, p.written_at), s.r_high, s.r_low, p.txns_start
        FROM unnest(p_queues) AS q (id)
        CROSS JOIN LATERAL queen.log_logs_named_v1(q.id, p_partition) AS p
        CROSS JOIN LATERAL queen.log_browse_span_v1(p.id, greatest(p.txns_start, p.purged_below), p.last_offset, p_status) AS s
        WHERE queen.log_written_since_v1(p.last_write_at, p.written_at, v_since)
        ORDER BY 2 DESC, p.id DESC
        LIMIT p_lanes;
        RETURN;
    END IF;

    LOOP
        SELECT array_agg(f.id), array_agg(f.written), array_agg(f.r_high), array_agg(f.r_low), array_agg(f.txns_start), max(f.n)
        INTO v_pids, v_written, v_highs, v_lows, v_floors, v_most
        FROM (
            SELECT l.*, row_number() OVER (PARTITION BY u.id) AS n
            FROM unnest(p_queues) AS u (id)
            CROSS JOIN LATERAL queen.log_queue_starts_v2(u.id) AS g
            CROSS JOIN LATERAL (
                SELECT p.id, queen.log_written_at_v1(p.last_write_at, p.written_at) AS written, p.txns_start, s.r_high, s.r_low
                FROM queen.log_partitions AS p
                CROSS JOIN LATERAL queen.log_browse_span_v2(p.id, greatest(p.txns_start, p.purged_below), p.last_offset, p_status,
                    p.log_start, p.oldest_live_at, p.last_write_at, g.r_groups, g.r_starts, g.r_checksum) AS s
                WHERE p.queue_id = u.id AND queen.log_written_since_v1(p.last_write_at, p.written_at, v_since)
                ORDER BY p.last_write_at DESC
                LIMIT v_few
            ) AS l
        ) AS f;
        IF COALESCE(v_most, 0) < v_few THEN
            RETURN QUERY
            SELECT u.* FROM unnest(v_pids, v_written, v_highs, v_lows, v_floors) AS u (pid, written, high, low, floor_off)
            ORDER BY u.written DESC, u.pid DESC
            LIMIT p_lanes;
            RETURN;
        END IF;
        EXIT WHEN cardinality(v_pids) >= p_lanes;
        v_few := p_lanes;
    END LOOP;
    SELECT u.written INTO v_since FROM unnest(v_written) AS u (written) ORDER BY u.written DESC OFFSET p_lanes - 1 LIMIT 1;

    -- The partitions are sorted before their status is checked, which reads their cursors.
    RETURN QUERY
    SELECT l.id, l.written, l.r_high, l.r_low, l.txns_start
    FROM unnest(p_queues) AS q (id)
    CROSS JOIN LATERAL queen.log_queue_starts_v2(q.id) AS g
    CROSS JOIN LATERAL (
        SELECT p.id, p.written, p.txns_start, s.r_high, s.r_low
        FROM (
            SELECT x.*, queen.log_written_at_v1(x.last_write_at, x.written_at) AS written FROM queen.log_partitions AS x
            WHERE x.queue_id = q.id AND queen.log_written_since_v1(x.last_write_at, x.written_at, v_since)
            ORDER BY written DESC, x.id DESC
        ) AS p
        CROSS JOIN LATERAL queen.log_browse_span_v2(p.id, greatest(p.txns_start, p.purged_below), p.last_offset, p_status,
            p.log_start, p.oldest_live_at, p.last_write_at, g.r_groups, g.r_starts, g.r_checksum) AS s
        ORDER BY p.written DESC, p.id DESC
        LIMIT p_lanes
    ) AS l
    ORDER BY l.written DESC, l.id DESC
    LIMIT p_lanes;
END
$$;

-- Returns the newest sidecar rows of some partitions, enough to contain the first p_want messages
-- in descending (created_at, offset) order. It reads in rounds, and each round continues only in
-- the partitions that can still contribute. r_low and r_high are the wanted offsets within each
-- row.
CREATE OR REPLACE FUNCTION queen.log_browse_rows_v1(
    p_pids   UUID[],
    p_highs  BIGINT[],
    p_lows   BIGINT[],
    p_floors BIGINT[],
    p_since  TIMESTAMPTZ,
    p_want   BIGINT
)
RETURNS TABLE (r_pid UUID, r_base BIGINT, r_low BIGINT, r_high BIGINT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
SET enable_seqscan = off
AS $$
DECLARE
    -- The partitions still being read, each from v_next downwards.
    v_pids   UUID[] := p_pids;
    v_next   BIGINT[] := p_highs;
    v_lows   BIGINT[] := p_lows;
    v_floors BIGINT[] := p_floors;
    v_take   BIGINT := greatest(1, least(64, p_want / greatest(cardinality(p_pids), 1)));
    -- v_ords to v_ats are the rows of one round, b_* those of them that match, and a_* all
    -- matches.
    v_ords   INT[];
    v_bases  BIGINT[];
    v_ends   BIGINT[];
    v_ats    TIMESTAMPTZ[];
    a_pids   UUID[] := '{}';
    a_bases  BIGINT[] := '{}';
    a_lows   BIGINT[] := '{}';
    a_highs  BIGINT[] := '{}';
    a_ats    TIMESTAMPTZ[] := '{}';
    b_pids   UUID[];
    b_bases  BIGINT[];
    b_lows   BIGINT[];
    b_highs  BIGINT[];
    b_ats    TIMESTAMPTZ[];
    -- The position of the p_want-th message found so far. Older rows are not needed.
    v_at     TIMESTAMPTZ;
    v_off    BIGINT;
BEGIN
    WHILE cardinality(v_pids) > 0 LOOP
        SELECT array_agg(u.ord::INT), array_agg(t.base_offset), array_agg(t.end_offset), array_agg(t.created_at)
        INTO v_ords, v_bases, v_ends, v_ats
        FROM unnest(v_pids, v_next, v_floors) WITH ORDINALITY AS u (pid, next, floor_off, ord)
        CROSS JOIN LATERAL (
            SELECT x.base_offset, x.end_offset, x.created_at
            FROM queen.log_txns AS x
            WHERE x.partition_id = u.pid AND x.base_offset <= u.next AND x.base_offset >= u.floor_off
            ORDER BY x.base_offset DESC
            LIMIT v_take
        ) AS t;

        SELECT array_agg(v_pids[u.ord]), array_agg(u.base), array_agg(greatest(u.base, v_lows[u.ord])),
               array_agg(least(u.tip, v_next[u.ord])), array_agg(u.at)
        INTO b_pids, b_bases, b_lows, b_highs, b_ats
        FROM unnest(v_ords, v_bases, v_ends, v_ats) AS u (ord, base, tip, at)
        WHERE u.at >= p_since AND least(u.tip, v_next[u.ord]) >= v_lows[u.ord];
        a_pids := a_pids || b_pids;
        a_bases := a_bases || b_bases;
        a_lows := a_lows || b_lows;
        a_highs := a_highs || b_highs;
        a_ats := a_ats || b_ats;

        SELECT s.at, s.low INTO v_at, v_off
        FROM (
            SELECT u.at, u.low, sum(u.high - u.low + 1) OVER (ORDER BY u.at DESC, u.low DESC, u.pid DESC) AS total
            FROM unnest(a_pids, a_lows, a_highs, a_ats) AS u (pid, low, high, at)
        ) AS s
        WHERE s.total >= p_want
        ORDER BY s.at DESC, s.low DESC
        LIMIT 1;

        SELECT array_agg(v_pids[m.ord]), array_agg(m.base - 1), array_agg(v_lows[m.ord]), array_agg(v_floors[m.ord])
        INTO v_pids, v_next, v_lows, v_floors
        FROM (
            SELECT u.ord, min(u.base) AS base, min(u.at) AS at, count(*) AS n
            FROM unnest(v_ords, v_bases, v_ats) AS u (ord, base, at)
            GROUP BY u.ord
        ) AS m
        WHERE m.n = v_take AND m.base > v_lows[m.ord] AND m.at >= p_since
          AND (v_at IS NULL OR (m.at, m.base - 1) >= (v_at, v_off));
        v_take := least(v_take * 4, 256);
    END LOOP;
    RETURN QUERY
    SELECT u.pid, u.base, u.low, u.high, u.at
    FROM unnest(a_pids, a_bases, a_lows, a_highs, a_ats) AS u (pid, base, low, high, at)
    WHERE v_at IS NULL OR (u.at, u.high) >= (v_at, v_off);
END
$$;

-- Returns, in the format of log_browse_rows_v1, the rows of dead-lettered messages created between
-- p_since and p_until. It can filter on failed_at because a message fails after it is created. At
-- most p_most dead letters are examined.
CREATE OR REPLACE FUNCTION queen.log_browse_dead_v1(
    p_queues    UUID[],
    p_partition TEXT,
    p_since     TIMESTAMPTZ,
    p_until     TIMESTAMPTZ,
    p_most      BIGINT
)
RETURNS TABLE (r_pid UUID, r_base BIGINT, r_low BIGINT, r_high BIGINT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
DECLARE
    v_pids UUID[] := queen.log_dlq_partitions_v1(p_queues, p_partition);
BEGIN
    RETURN QUERY
    SELECT d.partition_id, t.base_offset, d.off, d.off, t.created_at
    FROM (
        SELECT DISTINCT x.partition_id, x."offset" AS off
        FROM (
            SELECT l.partition_id, l."offset"
            FROM queen.log_dlq AS l
            JOIN queen.log_partitions AS p ON p.id = l.partition_id
            WHERE l.failed_at >= p_since AND l."offset" >= 0
              AND p.queue_id = ANY (p_queues) AND (p_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_partition)))
              AND (v_pids IS NULL OR l.partition_id = ANY (v_pids))
            ORDER BY l.failed_at DESC
            LIMIT p_most
        ) AS x
    ) AS d
    CROSS JOIN LATERAL (
        SELECT x.base_offset, x.end_offset, x.created_at
        FROM queen.log_txns AS x
        WHERE x.partition_id = d.partition_id AND x.base_offset <= d.off
        ORDER BY x.base_offset DESC
        LIMIT 1
    ) AS t
    WHERE t.end_offset >= d.off AND t.created_at >= p_since AND t.created_at < p_until;
END
$$;

-- Returns the highest offset of a partition that was created before p_until and, in listing order,
-- follows the page token (p_at, p_off, p_mark).
CREATE OR REPLACE FUNCTION queen.log_browse_high_v1(
    p_pid   UUID,
    p_floor BIGINT,
    p_high  BIGINT,
    p_until TIMESTAMPTZ,
    p_at    TIMESTAMPTZ,
    p_off   BIGINT,
    p_mark  UUID
)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_high BIGINT := queen.log_sidecar_start_v1(p_pid, p_floor, p_high, p_until) - 1;
    v_same BIGINT;
BEGIN
    IF p_at IS NULL OR v_high < p_floor THEN
        RETURN v_high;
    END IF;
    v_high := least(v_high, queen.log_sidecar_start_v1(p_pid, p_floor, v_high, p_at + INTERVAL '1 microsecond') - 1);
    -- Among messages with the same timestamp, those with lower offsets follow the token.
    v_same := queen.log_sidecar_start_v1(p_pid, p_floor, v_high, p_at);
    IF v_same > v_high THEN
        RETURN v_high;
    END IF;
    RETURN greatest(least(v_high, CASE WHEN p_pid < p_mark THEN p_off ELSE p_off - 1 END), v_same - 1);
END
$$;

-- Returns the sidecar rows that contain the first p_want messages of a list_messages_v1 page, each
-- trimmed to at most that many messages.
CREATE OR REPLACE FUNCTION queen.log_browse_v1(
    p_queues    UUID[],
    p_partition TEXT,
    p_status    TEXT,
    p_since     TIMESTAMPTZ,
    p_until     TIMESTAMPTZ,
    p_at        TIMESTAMPTZ,
    p_off       BIGINT,
    p_mark      UUID,
    p_want      BIGINT
)
RETURNS TABLE (r_pid UUID, r_base BIGINT, r_low BIGINT, r_high BIGINT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    -- The maximum number of partitions to examine. If more were written within a second of the
    -- page's end, the most recently written ones are taken.
    c_most     CONSTANT BIGINT := 16384;
    v_too_many CONSTANT TEXT := format('more than %s partitions were written since the end of this time: name a queue or a partition', c_most);
    v_until    TIMESTAMPTZ := least(p_until, p_at + INTERVAL '1 microsecond');
    v_n        BIGINT := 64;
    v_want     BIGINT;
    v_pids     UUID[];
    v_written  TIMESTAMPTZ[];
    v_highs    BIGINT[];
    v_lows     BIGINT[];
    v_floors   BIGINT[];
    v_found    BIGINT;
    v_kth      TIMESTAMPTZ;
    v_oldest   TIMESTAMPTZ;
    v_need     BIGINT;
    a_pids     UUID[];
    a_bases    BIGINT[];
    a_lows     BIGINT[];
    a_highs    BIGINT[];
    a_ats      TIMESTAMPTZ[];
BEGIN
    -- Every partition written after the window would have to be searched, so reject too many.
    IF p_partition IS NULL AND c_most < (
        SELECT count(*)
        FROM (
            SELECT FROM queen.log_partitions AS p
            WHERE p.queue_id = ANY (p_queues) AND queen.log_written_since_v1(p.last_write_at, p.written_at, v_until)
            LIMIT c_most + 1
        ) AS x
    ) THEN
        RAISE EXCEPTION USING MESSAGE = v_too_many, ERRCODE = 'QB001';
    END IF;
    LOOP
        SELECT array_agg(l.r_pid), array_agg(l.r_written), array_agg(l.r_low), array_agg(l.r_floor), count(*),
               array_agg(CASE WHEN l.r_written + INTERVAL '1 second' < v_until THEN l.r_high
                   ELSE queen.log_browse_high_v1(l.r_pid, l.r_floor, l.r_high, p_until, p_at, p_off, p_mark) END)
        INTO v_pids, v_written, v_lows, v_floors, v_found, v_highs
        FROM queen.log_browse_lanes_v1(p_queues, p_partition, p_since, p_status, v_n) AS l;

        -- Dead letters are filtered out later, so read that many more messages.
        v_want := p_want;
        IF p_status IS NOT NULL THEN
            v_want := v_want + (SELECT count(*) FROM queen.log_dlq AS d WHERE d.partition_id = ANY (v_pids) AND d."offset" >= 0);
            IF EXISTS (SELECT FROM queen.sqs_queues AS s WHERE s.queue_id = ANY (p_queues))
                OR EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids) AND (p.replay_end IS NOT NULL OR queen.log_unordered_v1(p.id))) THEN
                SELECT array_agg(u.pid), array_agg(r.r_low), array_agg(r.r_high), array_agg(u.floor_off) INTO v_pids, v_lows, v_highs, v_floors
                FROM unnest(v_pids, v_lows, v_highs, v_floors) AS u (pid, low, high, floor_off)
                CROSS JOIN LATERAL queen.log_status_ranges_v1(u.pid, u.low, u.high, p_status, v_want) AS r;
            END IF;
        END IF;
        SELECT array_agg(r.r_pid), array_agg(r.r_base), array_agg(r.r_low), array_agg(r.r_high), array_agg(r.r_at)
        INTO a_pids, a_bases, a_lows, a_highs, a_ats
        FROM queen.log_browse_rows_v1(v_pids, v_highs, v_lows, v_floors, p_since, v_want) AS r;
        EXIT WHEN v_found < v_n;

        SELECT s.at INTO v_kth
        FROM (
            SELECT u.at, sum(u.high - u.low + 1) OVER (ORDER BY u.at DESC, u.low DESC, u.pid DESC) AS total
            FROM unnest(a_pids, a_lows, a_highs, a_ats) AS u (pid, low, high, at)
        ) AS s
        WHERE s.total >= v_want
        ORDER BY s.at DESC
        LIMIT 1;
        v_oldest := (SELECT min(u.at) FROM unnest(v_written) AS u (at));
        EXIT WHEN v_kth > v_oldest + INTERVAL '1 second';
        -- Count the partitions that could still contribute to the page.
        v_need := (
            SELECT count(*)
            FROM (
                SELECT FROM queen.log_partitions AS p
                WHERE p.queue_id = ANY (p_queues) AND queen.log_written_since_v1(p.last_write_at, p.written_at, v_kth - INTERVAL '1 second')
                LIMIT c_most + 1
            ) AS x);
        EXIT WHEN v_need > c_most AND v_kth >= v_oldest;
        IF v_n > c_most THEN
            RAISE EXCEPTION USING MESSAGE = v_too_many, ERRCODE = 'QB001';
        END IF;
        v_n := least(v_n * 4, c_most + 1, CASE WHEN v_need BETWEEN v_n AND c_most THEN v_need + 1 END);
    END LOOP;
    RETURN QUERY
    SELECT u.pid, u.base, greatest(u.low, u.high - v_want + 1), u.high, u.at
    FROM unnest(a_pids, a_bases, a_lows, a_highs, a_ats) AS u (pid, base, low, high, at);
END
$$;
