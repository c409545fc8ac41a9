-- Finding the offsets of acknowledged transaction ids.
--
-- Locks and re-applying: see 005_log_ack.sql.

-- For each hash the lowest offset in [p_low, p_high] at which the sidecar rows
-- with p_from <= base_offset <= p_to hold it; NULL where they do not.
--
-- One hash join whose built side is the submitted hashes: the planner takes an
-- unnest for ten rows and log_unnest_hashes for a thousand. The outer OFFSET 0 and
-- the settings keep it so for any statistics; the nested loop over that function
-- is unavoidable, and the price that enable_nestloop puts on it would start the
-- JIT compiler (measured: 240 ms for one hash). "|| ''" behind the inner OFFSET 0
-- fetches a blob stored out of line once; slicing the column itself fetches it
-- once per frame. Measured: 1000 hashes of a batch of 10 segments, 2.4 ms.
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

-- The lowest offset from p_low up to p_high (without it, without end) of each
-- hash. A span with an end is a batch, and one page; one without is read upwards
-- in pages that double, until every hash is found. Ranges are disjoint and
-- ascending, so the first page that has a hash has its lowest offset.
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
        -- One hash needs no join, and no settings against a bad one.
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

-- Which hashes occur at or below the cursor; a NULL hash asks nothing. Read
-- downwards in the same way: what is acked twice was mostly acked just before.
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

-- Checks the offsets that the items of an ack carry, with the result codes of
-- log_ack_locate_v1. An item without one (a negative or NULL element) gets NULL.
-- p_old_ids are the hashes from offset p_old_first on, and stand in for the sidecar
-- below p_old_end, which is NULL if the caller has none. An offset down there for which
-- no id is stored any more cannot be checked, and is believed.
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

-- Gives the k-th mention of a hash its k-th offset in (p_after, p_high], leaving out the
-- offsets in p_taken. Further mentions get the last one. A hash that occurs only at or
-- below p_after gets -1; any other, and a NULL hash, gets NULL. The sidecar is read from
-- p_low on, and below that p_old_ids, the hashes from offset p_old_first on.
--
-- There is no join, so no plan is quadratic: mentions and messages are sorted together,
-- and each IN is a hashed subplan (IS TRUE keeps the planner from making it a join).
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
            SELECT array_agg(e.ord ORDER BY e.ord) FILTER (WHERE e.ord IS NOT NULL) AS mentions,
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
        CROSS JOIN LATERAL unnest(i.mentions) WITH ORDINALITY AS m (ord, k)
    );
END
$$;

-- Finds the message that each item of an ack names. An element of o_offs is its offset,
-- or -1: it is at or below the cursor; -2: the item's offset holds another id; -3: the
-- item's offset is beyond the batch; NULL: it was not found. p_first is where the leased
-- batch began. For p_seen and p_seen_offs see log_ack_settled_v1.
--
-- Below txns_start the ids are only in the segments, which SQL cannot decode. A caller
-- that can decode them passes in p_old the offsets it has read so far, at first an empty
-- range, and in p_old_ids their hashes. Those end with the range, and begin later where
-- retention has deleted segments. If the batch has purged offsets outside p_old, the
-- result is only o_purged: the range to read before calling again. With p_old NULL
-- purged ids are not found.
--
-- STABLE, like all that it calls: a purge must not commit between the read of txns_start
-- and the read of the sidecar.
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
    -- Without a batch, repeats of an id are sought this far beyond the first occurrences.
    c_reach     CONSTANT INT := 10000;
    v_start     BIGINT := COALESCE((SELECT p.txns_start FROM queen.log_partitions AS p WHERE p.id = p_pid), 0);
    -- A batch begins above the cursor where retention has deleted what lay between.
    v_after     BIGINT := greatest(p_committed, CASE WHEN p_batch_end IS NOT NULL THEN p_first - 1 END);
    v_low       BIGINT := greatest(v_after + 1, v_start);
    v_high      BIGINT := p_batch_end;
    v_purged    INT8RANGE;
    v_old_first BIGINT;
    v_checked   BIGINT[];
    v_sought    BYTEA[] := p_hashes;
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
        SELECT array_agg(CASE WHEN (u.off >= 0) IS NOT TRUE THEN u.h END ORDER BY u.ord) INTO v_sought
        FROM unnest(p_hashes, p_offsets) WITH ORDINALITY AS u (h, off, ord);
    ELSIF cardinality(p_hashes) > 1 THEN
        SELECT count(DISTINCT u.h) = count(*) INTO v_distinct FROM unnest(p_hashes) AS u (h);
    END IF;

    IF v_distinct AND v_purged IS NULL AND v_checked IS NULL THEN
        o_offs := queen.log_ack_resolve_v1(p_pid, v_low, v_high, p_hashes);
    ELSE
        IF v_high IS NULL THEN
            SELECT COALESCE(max(u.off) + c_reach, v_after) INTO v_high
            FROM unnest(queen.log_ack_resolve_v1(p_pid, v_low, NULL, p_hashes)) AS u (off);
        END IF;
        o_offs := queen.log_ack_assign_v1(p_pid, v_after, v_low, v_high, v_sought, v_checked, v_old_first, p_old_ids);
    END IF;
    IF array_position(o_offs, NULL) IS NULL THEN
        RETURN;
    END IF;

    o_offs := queen.log_ack_settled_v1(p_pid, v_after, v_sought, o_offs, p_seen, p_seen_offs);
    IF v_checked IS NOT NULL OR v_old_first > v_after + 1 THEN
        -- Where retention has deleted leased messages together with their ids, the ids
        -- that are found nowhere are taken to be theirs. The cursor passes nothing that
        -- could still be delivered.
        SELECT array_agg(CASE
                   WHEN i.has_offset THEN i.checked
                   WHEN i.off IS NULL AND v_after + i.unknown < v_old_first THEN v_after + i.unknown
                   ELSE i.off END ORDER BY i.ord)
        INTO o_offs
        FROM (
            SELECT u.ord, u.off, u.checked, u.h IS NULL AS has_offset,
                   count(*) FILTER (WHERE u.off IS NULL AND u.h IS NOT NULL) OVER (ORDER BY u.ord) AS unknown
            FROM unnest(v_sought, o_offs, v_checked) WITH ORDINALITY AS u (h, off, checked, ord)
        ) AS i;
    END IF;
END
$$;

-- log_ack_locate_v1 for the cursor as it is now, without a lock. An id that is not in
-- the batch is searched through the whole partition (200 to 500 ms for a million
-- frames), too long to keep a cursor locked. For a lease that would be rejected nothing
-- is searched, and the result has no cursor. Segments count only while the batch is
-- under a live lease, whether or not the ack names it.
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
    SELECT l.committed, l.attempt_offset, l.batch_end, l.worker_id, l.lease_expires_at INTO c
    FROM queen.log_consumers AS l
    WHERE l.partition_id = p_partition_id AND l.consumer_group = p_group;
    IF NOT FOUND OR queen.log_lease_fault_v1(p_worker, c.worker_id, c.lease_expires_at) IS NOT NULL
       OR COALESCE(cardinality(p_hashes), 0) = 0 THEN
        RETURN;
    END IF;
    f := queen.log_ack_locate_v1(p_partition_id, c.committed, c.attempt_offset, c.batch_end, p_hashes, p_offsets,
        CASE WHEN c.lease_expires_at >= clock_timestamp() THEN p_old END, p_old_ids, NULL, NULL);
    o_committed := c.committed;
    o_batch_end := c.batch_end;
    o_offs := f.o_offs;
    o_purged := f.o_purged;
END
$$;
