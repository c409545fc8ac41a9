-- Fetch: reading partitions from an offset, without a lease or a cursor.
--
-- Locks: only those of a SELECT.

-- Returns the watermarks of each position, and one of these states:
--
--   unknown       the tenant has no such queue
--   out of range  the offset is below r_start or above r_high
--   empty         no message is there yet, or delayedProcessing still hides it
--   ready         there is a message to read
--
-- A partition that does not exist counts as one that was never written. Segments whose delay starts
-- after r_visible are hidden.
--
-- Unless p_replays is set, replays for one group are left out: r_next is the first offset after those at the position,
-- and r_high ends before those at the end of the partition, so that a reader reaches it.
--
-- The body is a single SELECT, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_fetch_positions_v2(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[], p_replays BOOLEAN)
RETURNS TABLE (r_ord INT, r_state TEXT, r_start BIGINT, r_high BIGINT, r_pid UUID, r_visible TIMESTAMPTZ, r_next BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT u.ord::INT,
           CASE WHEN q.id IS NULL THEN 'unknown'
                WHEN u.off NOT BETWEEN w.low AND w.high THEN 'out of range'
                WHEN n.next = w.high THEN 'empty'
                WHEN q.visible IS NULL THEN 'ready'
                WHEN queen.log_next_delay_start_v1(p.id, n.next, q.delayed_processing) > q.visible THEN 'empty'
                ELSE 'ready' END,
           w.low,
           CASE WHEN p.replay_end = p.last_offset AND NOT p_replays THEN greatest(w.low, least(u.off, w.high), queen.log_before_replays_v1(p.id) + 1)
                ELSE w.high END,
           p.id, COALESCE(q.visible, 'infinity'), n.next
    FROM unnest(p_tenants, p_queues, p_partitions, p_offsets) WITH ORDINALITY AS u (tenant, queue, name, off, ord)
    LEFT JOIN LATERAL (
        SELECT x.id, x.delayed_processing,
               CASE WHEN x.delayed_processing > 0 THEN statement_timestamp() - make_interval(secs => x.delayed_processing) END AS visible
        FROM queen.queues AS x
        WHERE x.tenant_id = u.tenant AND x.name = u.queue
        OFFSET 0
    ) AS q ON TRUE
    LEFT JOIN LATERAL queen.log_one_log_named_v1(q.id, u.name) AS p ON TRUE
    CROSS JOIN LATERAL (SELECT COALESCE(p.log_start, 0) AS low, COALESCE(p.last_offset + 1, 0) AS high) AS w
    CROSS JOIN LATERAL (SELECT CASE WHEN p.replay_end >= u.off AND NOT p_replays THEN queen.log_step_over_v1(p.id, NULL, u.off) ELSE u.off END) AS n (next)
$$;

-- Returns the indexes, from 1, of the positions at which a fetch has no reason to wait. log_fetch_v3 describes p_pids.
CREATE OR REPLACE FUNCTION queen.log_fetch_probe_v2(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_offsets BIGINT[], p_pids UUID[])
RETURNS INT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT p.r_ord FROM queen.log_fetch_positions_v2(p_tenants, p_queues, p_partitions, p_offsets, FALSE) AS p
        WHERE p.r_state <> 'empty' OR COALESCE(p_pids[p.r_ord], p.r_pid) IS DISTINCT FROM p.r_pid);
END
$$;

-- Reads the entries of a fetch in one snapshot. Each entry has a row with its state and watermarks. The state is
-- 'replaced' if p_pids names a partition for the entry, and that is not the one which has the name now.
-- A ready one also has its share of the response in r_bytes, and is followed by these rows:
--
--   segment    a segment to read, in the order of offsets
--   missing    no segment contains the entry's offset
--   no key     the session lacks the key r_key_id for the entry's offset
--   too large  the first segment of the response needs r_bytes of memory, more than p_memory. No
--              further segment is returned, and the caller repeats the call with that much.
--
-- If the ready entries ask for more than p_bytes together, each gets a proportional share. An entry's
-- first message may exceed its share, so the entries are visited from p_first on, which the caller
-- varies. With p_bytes = 0, no segment is returned.
--
-- Sizes come from the headers of the blobs, so a blob is read only if it is returned (invariant
-- byte-bounds). The caller needs memory for two copies of every blob, and to decode one at a time.
CREATE OR REPLACE FUNCTION queen.log_fetch_v3(
    p_tenant     UUID,
    p_queues     TEXT[],
    p_partitions TEXT[],
    p_offsets    BIGINT[],
    p_pids       UUID[],
    p_max_bytes  BIGINT[],
    p_first      INT,
    p_bytes      BIGINT,
    p_memory     BIGINT,
    p_segments   INT, -- shared equally among the ready entries
    p_replays    BOOLEAN -- see log_fetch_positions_v2; without it, the first segment may start after the entry's offset
)
RETURNS TABLE (r_ord INT, r_kind TEXT, r_start BIGINT, r_high BIGINT, r_bytes BIGINT,
               r_base BIGINT, r_end BIGINT, r_created_at TEXT, r_key_id TEXT, r_blob BYTEA, r_pid UUID)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
SET work_mem = '64MB' -- so that the largest result needs no temporary file, which a full disk would reject
AS $$
DECLARE
    -- A record in a response is about this much larger than its frame.
    c_overhead CONSTANT INT := 48;
    -- A reader rejects a segment that declares more, without decoding it.
    c_largest  CONSTANT INT := 268435456;
    e          RECORD;
    s          RECORD;
    v_left     BIGINT := p_bytes; -- of the response
    v_share    BIGINT;            -- what is left of the entry's share
    v_next     BIGINT;            -- the offset that the entry needs next
    v_stored   BIGINT := 0;
    v_decoded  BIGINT := 0;
    v_size     BIGINT;
    v_each     BIGINT;
    v_cost     BIGINT;
BEGIN
    FOR e IN
        SELECT p.*, p.r_next AS off, p_max_bytes[p.r_ord] AS wanted,
               CASE WHEN isfinite(p.r_visible) THEN extract(EPOCH FROM statement_timestamp() - p.r_visible)::INT END AS delay,
               sum(p_max_bytes[p.r_ord]) FILTER (WHERE p.r_state = 'ready') OVER () AS all_wanted,
               count(*) FILTER (WHERE p.r_state = 'ready') OVER () AS all_ready
        FROM queen.log_fetch_positions_v2(array_fill(p_tenant, ARRAY[cardinality(p_queues)]), p_queues, p_partitions, p_offsets, p_replays) AS p
        ORDER BY p.r_ord < p_first, p.r_ord
    LOOP
        r_ord := e.r_ord;
        r_pid := e.r_pid;
        r_kind := CASE WHEN e.r_state <> 'unknown' AND COALESCE(p_pids[r_ord], r_pid) IS DISTINCT FROM r_pid THEN 'replaced' ELSE e.r_state END;
        r_start := e.r_start;
        r_high := e.r_high;
        r_bytes := CASE WHEN e.all_wanted > p_bytes THEN e.wanted * p_bytes / e.all_wanted ELSE e.wanted END;
        r_blob := NULL;
        RETURN NEXT;
        CONTINUE WHEN r_kind <> 'ready' OR v_left <= 0;

        v_share := r_bytes;
        v_next := e.off;
        r_base := (SELECT g.r_base FROM queen.log_segment_at_v1(e.r_pid, e.off) AS g);
        IF r_base IS NULL THEN
            r_kind := 'missing';
            RETURN NEXT;
            CONTINUE;
        END IF;
        FOR s IN
            SELECT g.base_offset, g.end_offset, g.created_at, g.clock_at, g.key_id, g.blob, g.only_group
            FROM queen.log_segments AS g
            WHERE g.partition_id = e.r_pid AND g.base_offset >= r_base
            ORDER BY g.base_offset
            LIMIT GREATEST(p_segments / e.all_ready, 1)
        LOOP
            -- The records end before a gap and before a hidden segment (invariant delay-is-a-prefix).
            EXIT WHEN s.base_offset > v_next OR queen.log_delay_start_v1(s.created_at, s.clock_at, e.delay) > e.r_visible;
            EXIT WHEN s.only_group IS NOT NULL AND NOT p_replays;
            IF s.key_id IS NOT NULL AND NOT queen.has_key_v1(s.key_id) THEN
                IF v_next = e.off THEN
                    r_kind := 'no key';
                    r_key_id := s.key_id;
                    RETURN NEXT;
                END IF;
                EXIT;
            END IF;

            -- SQL cannot decode a segment, so all its messages count as equally large.
            v_size := LEAST(queen.log_blob_size(s.blob), c_largest);
            v_each := v_size / (s.end_offset - s.base_offset + 1) + c_overhead;
            EXIT WHEN v_stored > 0 AND v_each > v_left OR v_next > e.off AND v_each > v_share;
            v_size := GREATEST(v_decoded, v_size + CASE WHEN s.key_id IS NULL THEN 0 ELSE v_each END);
            r_bytes := 2 * (v_stored + octet_length(s.blob)) + v_size;
            IF r_bytes > p_memory THEN
                IF v_stored = 0 THEN
                    r_kind := 'too large';
                    v_left := 0;
                    RETURN NEXT;
                END IF;
                EXIT;
            END IF;

            r_kind := 'segment';
            r_base := s.base_offset;
            r_end := s.end_offset;
            r_created_at := queen.iso_us_v1(s.created_at);
            r_blob := s.blob;
            RETURN NEXT;
            v_stored := v_stored + octet_length(s.blob);
            v_decoded := v_size;
            v_cost := LEAST(v_each * (s.end_offset - v_next + 1), GREATEST(v_share, v_each));
            v_share := v_share - v_cost;
            v_left := v_left - v_cost;
            v_next := s.end_offset + 1;
            EXIT WHEN v_share <= 0;
        END LOOP;
    END LOOP;
END
$$;
