-- Finds the offsets of the messages that an ack names by the hashes of their transaction ids. The
-- hashes are stored in the sidecar, queen.log_txns. log_ack_seek_v2 is the entry point.
--
-- Locks: none.

-- Returns, for each hash, the lowest offset in [p_low, p_high] at which it occurs in the sidecar rows
-- with p_from <= base_offset <= p_to, or NULL.
--
-- The plan is one hash join built from the submitted hashes, because the planner estimates ten rows for
-- unnest and a thousand for log_unnest_hashes. The outer OFFSET 0 and the settings keep that plan under
-- any statistics. JIT is off because the penalty of enable_nestloop on the unavoidable loop over that
-- function would trigger it. "|| ''" inside the inner OFFSET 0 detoasts a value once; slicing the column
-- itself would fetch it once per message.
CREATE OR REPLACE FUNCTION queen.log_ack_match_v1(
    p_pid    UUID,
    p_from   BIGINT,
    p_to     BIGINT,
    p_low    BIGINT,
    p_high   BIGINT,
    p_hashes BYTEA[]
)
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_nestloop = off
SET enable_mergejoin = off
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT array_agg(f.off ORDER BY i.ord)
        FROM unnest(p_hashes) WITH ORDINALITY AS i (h, ord)
        LEFT JOIN (
            SELECT w.h, min(e.off) AS off
            FROM (
                SELECT s.base_offset + x.idx AS off, x.h
                FROM (
                    SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = p_pid AND t.base_offset BETWEEN p_from AND p_to
                    OFFSET 0
                ) AS s
                CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
                WHERE s.base_offset + x.idx BETWEEN p_low AND p_high
                OFFSET 0
            ) AS e
            JOIN (SELECT DISTINCT u.h FROM unnest(p_hashes) AS u (h)) AS w ON w.h = e.h
            GROUP BY w.h
        ) AS f ON f.h = i.h
    );
END
$$;

-- Returns the lowest offset of each hash from p_low up to p_high. A bounded range is a batch and is read
-- at once. If p_high is NULL, the sidecar is read upwards in pages of doubling size until every hash is
-- found. The pages are disjoint and ascending, so the first match of a hash is its lowest offset.
CREATE OR REPLACE FUNCTION queen.log_ack_resolve_v1(p_pid UUID, p_low BIGINT, p_high BIGINT, p_hashes BYTEA[])
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_high BIGINT := COALESCE(p_high, 9223372036854775807);
    v_from BIGINT;
    v_to   BIGINT;
    v_page INT := 64;
    v_part BIGINT[];
    v_offs BIGINT[] := array_fill(NULL::BIGINT, ARRAY[cardinality(p_hashes)]);
BEGIN
    -- The row that covers p_low may begin below it.
    SELECT t.base_offset INTO v_from
    FROM queen.log_txns AS t
    WHERE t.partition_id = p_pid AND t.base_offset <= p_low
    ORDER BY t.base_offset DESC
    LIMIT 1;
    v_from := COALESCE(v_from, p_low);
    IF p_high IS NOT NULL AND cardinality(p_hashes) = 1 THEN
        -- A single hash needs no join, and so none of the planner settings of log_ack_match_v1.
        RETURN ARRAY[(
            SELECT min(s.base_offset + x.idx)
            FROM (
                SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                FROM queen.log_txns AS t
                WHERE t.partition_id = p_pid AND t.base_offset BETWEEN v_from AND p_high
                OFFSET 0
            ) AS s
            CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
            WHERE x.h = p_hashes[1] AND s.base_offset + x.idx BETWEEN p_low AND p_high
        )];
    END IF;
    IF p_high IS NOT NULL THEN
        RETURN queen.log_ack_match_v1(p_pid, v_from, p_high, p_low, p_high, p_hashes);
    END IF;

    LOOP
        SELECT max(g.base_offset) INTO v_to
        FROM (
            SELECT t.base_offset
            FROM queen.log_txns AS t
            WHERE t.partition_id = p_pid AND t.base_offset >= v_from
            ORDER BY t.base_offset
            LIMIT v_page
        ) AS g;
        EXIT WHEN v_to IS NULL;
        v_part := queen.log_ack_match_v1(p_pid, v_from, v_to, p_low, v_high, p_hashes);
        SELECT array_agg(COALESCE(u.off, u.part) ORDER BY u.ord) INTO v_offs
        FROM unnest(v_offs, v_part) WITH ORDINALITY AS u (off, part, ord);
        EXIT WHEN array_position(v_offs, NULL) IS NULL;
        v_from := v_to + 1;
        v_page := least(v_page * 2, 4096);
    END LOOP;
    RETURN v_offs;
END
$$;

-- Reports which hashes occur at or below the cursor; NULL hashes are ignored. It reads downwards in
-- pages of doubling size, because a repeated ack usually follows the first one closely.
CREATE OR REPLACE FUNCTION queen.log_ack_below_v1(p_pid UUID, p_committed BIGINT, p_hashes BYTEA[])
RETURNS BOOLEAN[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_wanted INT := cardinality(array_remove(p_hashes, NULL));
    v_from   BIGINT;
    v_to     BIGINT := p_committed;
    v_page   INT := 64;
    v_part   BIGINT[];
    v_found  BOOLEAN[] := array_fill(FALSE, ARRAY[cardinality(p_hashes)]);
BEGIN
    LOOP
        SELECT min(g.base_offset) INTO v_from
        FROM (
            SELECT t.base_offset
            FROM queen.log_txns AS t
            WHERE t.partition_id = p_pid AND t.base_offset <= v_to
            ORDER BY t.base_offset DESC
            LIMIT v_page
        ) AS g;
        EXIT WHEN v_from IS NULL;
        v_part := queen.log_ack_match_v1(p_pid, v_from, v_to, 0, p_committed, p_hashes);
        SELECT array_agg(u.found OR u.part IS NOT NULL ORDER BY u.ord) INTO v_found
        FROM unnest(v_found, v_part) WITH ORDINALITY AS u (found, part, ord);
        EXIT WHEN cardinality(array_positions(v_found, TRUE)) >= v_wanted;
        v_to := v_from - 1;
        v_page := least(v_page * 2, 4096);
    END LOOP;
    RETURN v_found;
END
$$;

-- Replaces each NULL in p_offs by -1 if its hash occurs at or below the cursor. p_seen
-- and p_seen_offs are the cursor and the result of an earlier search, or NULL. With them
-- only the offsets that the cursor has passed since are read, unless it has moved back.
CREATE OR REPLACE FUNCTION queen.log_ack_settled_v1(
    p_pid       UUID,
    p_committed BIGINT,
    p_hashes    BYTEA[],
    p_offs      BIGINT[],
    p_seen      BIGINT,
    p_seen_offs BIGINT[]
)
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_below BOOLEAN[];
    v_moved BIGINT[];
BEGIN
    IF array_position(p_offs, NULL) IS NULL OR p_committed < 0 THEN
        RETURN p_offs;
    END IF;
    IF p_seen IS NULL OR p_committed < p_seen THEN
        v_below := queen.log_ack_below_v1(p_pid, p_committed, (
            SELECT array_agg(CASE WHEN u.off IS NULL THEN u.h END ORDER BY u.ord)
            FROM unnest(p_hashes, p_offs) WITH ORDINALITY AS u (h, off, ord)));
    ELSE
        v_moved := queen.log_ack_resolve_v1(p_pid, p_seen + 1, p_committed, p_hashes);
        SELECT array_agg(u.was BETWEEN -1 AND p_committed OR u.moved IS NOT NULL ORDER BY u.ord) INTO v_below
        FROM unnest(p_seen_offs, v_moved) WITH ORDINALITY AS u (was, moved, ord);
    END IF;
    RETURN (SELECT array_agg(CASE WHEN u.off IS NULL AND u.below THEN -1 ELSE u.off END ORDER BY u.ord)
            FROM unnest(p_offs, v_below) WITH ORDINALITY AS u (off, below, ord));
END
$$;

-- Checks the offsets that the items of an ack carry, and returns the codes of log_ack_locate_v1. An item
-- without an offset (a negative or NULL element) gets NULL. p_old_ids has the hashes from offset
-- p_old_first on and replaces the sidecar below p_old_end, which is NULL if the caller has no such
-- hashes. An offset below p_old_end whose id is no longer stored cannot be checked and is accepted.
CREATE OR REPLACE FUNCTION queen.log_ack_check_offsets_v1(
    p_pid       UUID,
    p_after     BIGINT,
    p_batch_end BIGINT,
    p_hashes    BYTEA[],
    p_offsets   BIGINT[],
    p_old_first BIGINT,
    p_old_end   BIGINT,
    p_old_ids   BYTEA
)
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT array_agg(CASE
                   WHEN (u.off >= 0) IS NOT TRUE THEN NULL
                   WHEN u.off > p_batch_end THEN -3
                   WHEN s.h <> u.h THEN -2
                   WHEN s.h IS NULL AND (u.off < p_old_end) IS NOT TRUE THEN NULL
                   WHEN u.off <= p_after THEN -1
                   ELSE u.off END ORDER BY u.ord)
        FROM unnest(p_hashes, p_offsets) WITH ORDINALITY AS u (h, off, ord)
        CROSS JOIN LATERAL (
            SELECT CASE WHEN u.off >= p_old_first AND u.off < p_old_end
                THEN NULLIF(substr(p_old_ids, 1 + 16 * (u.off - p_old_first)::INT, 16), '')
                ELSE (
                    SELECT CASE WHEN t.end_offset >= u.off THEN substr(t.hashes, 1 + 16 * (u.off - t.base_offset)::INT, 16) END
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = p_pid AND t.base_offset <= u.off
                    ORDER BY t.base_offset DESC
                    LIMIT 1)
                END AS h
            OFFSET 0) AS s
    );
END
$$;

-- Maps the k-th item with a hash to the k-th offset of that hash in (p_after, p_high], excluding the
-- offsets in p_taken. Surplus items get the last offset. A hash that occurs only at or below p_after
-- gets -1; an unknown or NULL hash gets NULL. Hashes come from the sidecar from p_low on, and below that
-- from p_old_ids, which starts at offset p_old_first.
--
-- The query has no join, so no plan is quadratic. Items and messages are sorted together, and each IN
-- is a hashed subplan (IS TRUE keeps the planner from turning it into a join).
CREATE OR REPLACE FUNCTION queen.log_ack_assign_v1(
    p_pid       UUID,
    p_after     BIGINT,
    p_low       BIGINT,
    p_high      BIGINT,
    p_hashes    BYTEA[],
    p_taken     BIGINT[],
    p_old_first BIGINT,
    p_old_ids   BYTEA
)
RETURNS BIGINT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        WITH stored AS (
            SELECT p_old_first + x.idx AS off, x.h
            FROM queen.log_unnest_hashes(p_old_ids) AS x
            WHERE p_old_first + x.idx < p_low
            UNION ALL
            SELECT s.base_offset + x.idx, x.h
            FROM (
                SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                FROM queen.log_txns AS t
                WHERE t.partition_id = p_pid AND t.base_offset <= p_high AND t.base_offset >= COALESCE((
                    SELECT f.base_offset FROM queen.log_txns AS f
                    WHERE f.partition_id = p_pid AND f.base_offset <= p_low
                    ORDER BY f.base_offset DESC LIMIT 1), p_low)
                OFFSET 0
            ) AS s
            CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
            WHERE s.base_offset + x.idx >= p_low
        ), ids AS (
            SELECT array_agg(e.ord ORDER BY e.ord) FILTER (WHERE e.ord IS NOT NULL) AS items,
                   array_agg(e.off ORDER BY e.off)
                       FILTER (WHERE e.off > p_after AND (e.off IN (SELECT unnest(p_taken))) IS NOT TRUE) AS free,
                   max(e.off) AS last
            FROM (
                SELECT s.h, s.off, NULL::BIGINT AS ord FROM stored AS s
                WHERE s.off <= p_high AND (s.h IN (SELECT unnest(p_hashes))) IS TRUE
                UNION ALL
                SELECT u.h, NULL, u.ord FROM unnest(p_hashes) WITH ORDINALITY AS u (h, ord)
            ) AS e
            GROUP BY e.h
        )
        SELECT array_agg(COALESCE(i.free[least(m.k, cardinality(i.free))],
                   CASE WHEN i.last > p_after THEN i.last WHEN i.last IS NOT NULL THEN -1 END) ORDER BY m.ord)
        FROM ids AS i
        CROSS JOIN LATERAL unnest(i.items) WITH ORDINALITY AS m (ord, k)
    );
END
$$;

-- Finds the message that each item of an ack names. An element of o_offs is its offset, or:
--   -1    the message is at or below the cursor
--   -2    the item's offset has another id
--   -3    the item's offset is beyond the batch
--   NULL  the message was not found
-- p_first is the start of the leased batch, which is its end if the lease is conflated. For p_seen and
-- p_seen_offs, see log_ack_settled_v1.
--
-- Below txns_start, ids exist only in the segments, which SQL cannot decode. A caller that can decode
-- them passes the range it has read in p_old (empty at first) and the hashes in p_old_ids. The hashes
-- end with the range, but start later if retention has deleted segments. If the batch has purged offsets
-- outside p_old, only o_purged is set: the range to read before calling again. If p_old is NULL, purged
-- ids are not found.
--
-- This function and its callees are STABLE, so that txns_start and the sidecar are read under one
-- snapshot and a purge cannot commit in between.
CREATE OR REPLACE FUNCTION queen.log_ack_locate_v1(
    p_pid       UUID,
    p_committed BIGINT,
    p_first     BIGINT,
    p_batch_end BIGINT,
    p_hashes    BYTEA[],
    p_offsets   BIGINT[],
    p_old       INT8RANGE,
    p_old_ids   BYTEA,
    p_seen      BIGINT,
    p_seen_offs BIGINT[],
    OUT o_offs   BIGINT[],
    OUT o_purged INT8RANGE
)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    -- Without a leased batch, repeats of an id are searched for up to this far beyond the first matches.
    c_lookahead CONSTANT INT := 10000;
    v_start     BIGINT := COALESCE((SELECT p.txns_start FROM queen.log_partition_of_v1(p_pid) AS p), 0);
    -- A batch starts above the cursor if retention has deleted the messages in between.
    v_after     BIGINT := greatest(p_committed, CASE WHEN p_batch_end IS NOT NULL THEN p_first - 1 END);
    v_low       BIGINT := greatest(v_after + 1, v_start);
    v_high      BIGINT := p_batch_end;
    v_purged    INT8RANGE;
    v_old_first BIGINT;
    v_checked   BIGINT[];
    v_searched  BYTEA[] := p_hashes;
    v_distinct  BOOLEAN := TRUE;
BEGIN
    IF p_old IS NOT NULL AND p_batch_end IS NOT NULL AND least(p_first, v_after + 1) < v_start THEN
        v_purged := int8range(least(p_first, v_after + 1), least(v_start, p_batch_end + 1));
        IF NOT p_old @> v_purged THEN
            o_purged := v_purged;
            RETURN;
        END IF;
        v_old_first := upper(p_old) - COALESCE(octet_length(p_old_ids), 0) / 16;
    END IF;

    IF 0 <= ANY (p_offsets) THEN
        v_checked := queen.log_ack_check_offsets_v1(p_pid, v_after, p_batch_end, p_hashes, p_offsets,
            v_old_first, CASE WHEN p_old IS NOT NULL THEN least(v_start, p_batch_end + 1) END, p_old_ids);
        IF 0 <= ALL (p_offsets) THEN
            o_offs := v_checked;
            RETURN;
        END IF;
        SELECT array_agg(CASE WHEN (u.off >= 0) IS NOT TRUE THEN u.h END ORDER BY u.ord) INTO v_searched
        FROM unnest(p_hashes, p_offsets) WITH ORDINALITY AS u (h, off, ord);
    ELSIF cardinality(p_hashes) > 1 THEN
        SELECT count(DISTINCT u.h) = count(*) INTO v_distinct FROM unnest(p_hashes) AS u (h);
    END IF;

    IF v_distinct AND v_purged IS NULL AND v_checked IS NULL THEN
        o_offs := queen.log_ack_resolve_v1(p_pid, v_low, v_high, p_hashes);
    ELSE
        IF v_high IS NULL THEN
            SELECT COALESCE(max(u.off) + c_lookahead, v_after) INTO v_high
            FROM unnest(queen.log_ack_resolve_v1(p_pid, v_low, NULL, p_hashes)) AS u (off);
        END IF;
        o_offs := queen.log_ack_assign_v1(p_pid, v_after, v_low, v_high, v_searched, v_checked, v_old_first, p_old_ids);
    END IF;
    IF array_position(o_offs, NULL) IS NULL THEN
        RETURN;
    END IF;

    o_offs := queen.log_ack_settled_v1(p_pid, v_after, v_searched, o_offs, p_seen, p_seen_offs);
    IF v_checked IS NOT NULL OR v_old_first > v_after + 1 THEN
        -- If retention has deleted leased messages together with their ids, unknown ids are assumed to
        -- be theirs. The cursor still passes no message that could be delivered.
        SELECT array_agg(CASE
                   WHEN i.has_offset THEN i.checked
                   WHEN i.off IS NULL AND v_after + i.unknown < v_old_first THEN v_after + i.unknown
                   ELSE i.off END ORDER BY i.ord)
        INTO o_offs
        FROM (
            SELECT u.ord, u.off, u.checked, u.h IS NULL AS has_offset,
                   count(*) FILTER (WHERE u.off IS NULL AND u.h IS NOT NULL) OVER (ORDER BY u.ord) AS unknown
            FROM unnest(v_searched, o_offs, v_checked) WITH ORDINALITY AS u (h, off, checked, ord)
        ) AS i;
    END IF;
END
$$;

-- Runs log_ack_locate_v1 for the current cursor without locking it. An id outside the batch is searched
-- for in the whole partition, which takes too long to do under a lock. If the lease would be rejected,
-- nothing is searched and all results are NULL. Ids from segments are used only while the batch is
-- under a live lease, whether or not the ack names that lease.
CREATE OR REPLACE FUNCTION queen.log_ack_seek_v2(
    p_partition_id UUID,
    p_group        TEXT,
    p_worker       TEXT,
    p_hashes       BYTEA[],
    p_offsets      BIGINT[],
    p_old          INT8RANGE,
    p_old_ids      BYTEA,
    OUT o_committed BIGINT,
    OUT o_batch_end BIGINT,
    OUT o_offs      BIGINT[],
    OUT o_purged    INT8RANGE
)
LANGUAGE plpgsql
AS $$
DECLARE
    c RECORD;
    f RECORD;
BEGIN
    SELECT l.committed, CASE WHEN l.conflated THEN l.batch_end ELSE l.attempt_offset END AS first, l.batch_end,
           l.worker_id, l.lease_expires_at INTO c
    FROM queen.log_consumer_of_v1(p_partition_id, p_group) AS l;
    IF NOT FOUND OR queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at) IS NOT NULL
       OR COALESCE(cardinality(p_hashes), 0) = 0 THEN
        RETURN;
    END IF;
    f := queen.log_ack_locate_v1(queen.log_pid_v1(p_partition_id), c.committed, c.first, c.batch_end, p_hashes, p_offsets,
        CASE WHEN c.lease_expires_at >= clock_timestamp() THEN p_old END, p_old_ids, NULL, NULL);
    o_committed := c.committed;
    o_batch_end := c.batch_end;
    o_offs := f.o_offs;
    o_purged := f.o_purged;
END
$$;
