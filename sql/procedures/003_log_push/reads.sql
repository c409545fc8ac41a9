-- Reads of the log by offset: the segments that contain given offsets, and the sidecar rows from which
-- a broker fills its dedup cache.
--
-- Locks: only those of a SELECT. A partition's rows become visible in offset order, because a
-- writer holds the partition lock from assigning offsets until it commits. So when a row is
-- visible, all earlier rows are too. Rows never change and are deleted only from the front.

-- Returns the segment that contains an offset, or no row if retention has deleted it. The
-- end_offset test is outside the LIMIT 1 subquery; inside it, a miss would scan back to the start
-- of the partition.
CREATE OR REPLACE FUNCTION queen.log_segment_at_v1(p_pid UUID, p_off BIGINT)
RETURNS TABLE (r_base BIGINT, r_end BIGINT, r_created TIMESTAMPTZ, r_blob BYTEA)
LANGUAGE sql STABLE
AS $$
    SELECT s.base_offset, s.end_offset, s.created_at, s.blob
    FROM (
        SELECT g.base_offset, g.end_offset, g.created_at, g.blob
        FROM queen.log_segments AS g
        WHERE g.partition_id = queen.log_pid_v1(p_pid) AND g.base_offset <= p_off
        ORDER BY g.base_offset DESC
        LIMIT 1
    ) AS s
    WHERE s.end_offset >= p_off
$$;

-- Returns the first offset at or above p_floor whose sidecar row is not older than p_since, or
-- p_last + 1 if there is none. created_at never decreases with the offset, so a binary search
-- works. A linear scan would be slow, because a partition may keep a day of rows for acks while its
-- dedup window is a minute.
CREATE OR REPLACE FUNCTION queen.log_sidecar_start_v1(
    p_pid   UUID,
    p_floor BIGINT,
    p_last  BIGINT,
    p_since TIMESTAMPTZ
)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_low  BIGINT := p_floor;    -- rows that start below this are too old
    v_high BIGINT := p_last + 1; -- rows that start at or above this are recent enough
    v_mid  BIGINT;
    v_base BIGINT;
    v_at   TIMESTAMPTZ;
BEGIN
    WHILE v_low < v_high LOOP
        v_mid := v_low + (v_high - v_low) / 2;
        SELECT t.base_offset, t.created_at
        INTO v_base, v_at
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset >= v_low AND t.base_offset <= v_mid
        ORDER BY t.base_offset DESC
        LIMIT 1;
        IF v_at >= p_since THEN
            v_high := v_base;
        ELSE
            v_low := v_mid + 1;
        END IF;
    END LOOP;
    RETURN v_high;
END
$$;

-- Looks up partitions by name. For each it returns the queue's dedup window, the partition's id and
-- last offset, and the sidecar offset at which the window, extended by p_slack seconds, starts.
-- r_ord is the position in the arrays. There is no row for an unknown queue, and the partition's
-- columns are NULL for an unknown partition. r_start is NULL if the window is 0, or if the caller
-- already knows the partition (p_known) for a window at least as long (p_windows).
--
-- The caller lacks the sidecar rows from r_start on, or else those above p_verified. If they have between
-- 1 and p_max offsets, r_loaded is true and they follow in the format of log_sidecar_page_v1. That saves
-- a query for each partition of a queue whose partitions have few messages.
CREATE OR REPLACE FUNCTION queen.log_dedup_states_v1(
    p_tenants    UUID[],
    p_queues     TEXT[],
    p_partitions TEXT[],
    p_slack      INT,
    p_known      UUID[],
    p_windows    INT[],
    p_verified   BIGINT[] DEFAULT NULL,
    p_max        INT DEFAULT 0
)
RETURNS TABLE (r_ord INT, r_window INT, r_pid UUID, r_last BIGINT, r_start BIGINT,
               r_loaded BOOLEAN, r_bases BIGINT[], r_ends BIGINT[], r_newest TIMESTAMPTZ, r_hashes BYTEA)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT s.ord, s.seconds, s.id, s.last_offset, s.start, g.few IS TRUE, r.bases, r.ends, r.newest, r.hashes
    FROM (
        SELECT u.ord::INT, q.seconds, p.id, p.last_offset,
               CASE
                   WHEN q.seconds <= 0 OR p.id IS NULL THEN NULL
                   WHEN p.id = u.known AND q.seconds <= u.seconds THEN NULL
                   -- The search is needed only if the sidecar has rows from before the window.
                   WHEN p.txns_start > p.last_offset OR p.oldest_txn_at >= q.since THEN p.txns_start
                   ELSE queen.log_sidecar_start_v1(p.id, p.txns_start, p.last_offset, q.since)
               END AS start
        FROM unnest(p_tenants, p_queues, p_partitions, p_known, p_windows)
             WITH ORDINALITY AS u (tenant, queue, partition, known, seconds, ord)
        CROSS JOIN LATERAL (
            SELECT x.id, x.dedup_window_seconds AS seconds,
                   statement_timestamp() - make_interval(secs => x.dedup_window_seconds::FLOAT8 + p_slack) AS since
            FROM queen.queues AS x
            WHERE x.tenant_id = u.tenant AND x.name = u.queue
            OFFSET 0) AS q
        LEFT JOIN LATERAL queen.log_partition_named_v1(q.id, u.partition) AS p ON TRUE
        OFFSET 0) AS s
    CROSS JOIN LATERAL (SELECT COALESCE(s.start - 1, p_verified[s.ord])) AS a (after)
    CROSS JOIN LATERAL (SELECT s.seconds > 0 AND s.last_offset - a.after BETWEEN 1 AND p_max) AS g (few)
    CROSS JOIN LATERAL (
        SELECT array_agg(t.base_offset), array_agg(t.end_offset), max(t.created_at), string_agg(t.hashes, ''::BYTEA)
        FROM (
            SELECT x.* FROM queen.log_txns AS x WHERE g.few AND x.partition_id = s.id AND x.base_offset > a.after ORDER BY x.base_offset) AS t
    ) AS r (bases, ends, newest, hashes);
END
$$;

-- Returns one page of a partition's sidecar: the rows after p_after, in order, that start within
-- p_max offsets of the first. p_max therefore also bounds the bytes, apart from the length of the
-- last row. The hashes are concatenated for the caller to compare, which is much faster than
-- matching them here. The result is always one row, all NULL if nothing follows p_after.
CREATE OR REPLACE FUNCTION queen.log_sidecar_page_v1(p_pid UUID, p_after BIGINT, p_max INT)
RETURNS TABLE (r_bases BIGINT[], r_ends BIGINT[], r_newest TIMESTAMPTZ, r_hashes BYTEA)
LANGUAGE sql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET max_parallel_workers_per_gather = 0
AS $$
    SELECT array_agg(s.base_offset), array_agg(s.end_offset), max(s.created_at), string_agg(s.hashes, ''::BYTEA)
    FROM (
        SELECT t.base_offset, t.end_offset, t.created_at, t.hashes
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset > p_after
          AND t.base_offset < p_max + (
              SELECT f.base_offset
              FROM queen.log_txns AS f
              WHERE f.partition_id = p_pid AND f.base_offset > p_after
              ORDER BY f.base_offset
              LIMIT 1)
        ORDER BY t.base_offset
    ) AS s
$$;

-- Returns the sidecar rows that start at the given offsets, in the format of log_sidecar_page_v1.
-- Missing rows are omitted.
CREATE OR REPLACE FUNCTION queen.log_sidecar_rows_v1(p_pid UUID, p_bases BIGINT[])
RETURNS TABLE (r_bases BIGINT[], r_ends BIGINT[], r_newest TIMESTAMPTZ, r_hashes BYTEA)
LANGUAGE sql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET max_parallel_workers_per_gather = 0
AS $$
    SELECT array_agg(s.base_offset), array_agg(s.end_offset), max(s.created_at), string_agg(s.hashes, ''::BYTEA)
    FROM (
        SELECT t.base_offset, t.end_offset, t.created_at, t.hashes
        FROM (SELECT DISTINCT u.base FROM unnest(p_bases) AS u (base)) AS b
        JOIN queen.log_txns AS t ON t.partition_id = p_pid AND t.base_offset = b.base
        ORDER BY t.base_offset
    ) AS s
$$;

-- Returns one row for each range of offsets, in order, with the stored segments that overlap it. It
-- stops after the row with which the blobs reach p_bytes.
CREATE OR REPLACE FUNCTION queen.log_span_segments_v1(p_pids UUID[], p_firsts BIGINT[], p_lasts BIGINT[], p_bytes BIGINT)
RETURNS TABLE (r_bases BIGINT[], r_ends BIGINT[], r_blobs BYTEA[])
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_bytes BIGINT := 0;
BEGIN
    FOR i IN 1..cardinality(p_pids) LOOP
        SELECT array_agg(g.base_offset), array_agg(g.end_offset), array_agg(g.blob), v_bytes + COALESCE(sum(octet_length(g.blob)), 0)
        INTO r_bases, r_ends, r_blobs, v_bytes
        FROM queen.log_segments AS g
        WHERE g.partition_id = queen.log_pid_v1(p_pids[i]) AND g.base_offset <= p_lasts[i]
          AND g.base_offset >= COALESCE((SELECT h.r_base FROM queen.log_segment_at_v1(p_pids[i], p_firsts[i]) AS h), p_firsts[i]);
        RETURN NEXT;
        EXIT WHEN v_bytes >= p_bytes;
    END LOOP;
END
$$;
