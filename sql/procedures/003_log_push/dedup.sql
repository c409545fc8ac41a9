-- Finding the messages of a push whose ids are known: the dedup probe for stored ones, and a lookup of delayed ones.
--
-- Locks: only those of a SELECT. The caller holds the partitions.

-- The dedup probe. For each partition whose p_from is not NULL, it finds the incoming messages that
-- are already stored above p_from and not before p_since, with the lowest offset of each. Below
-- p_from it reads only the sidecar rows named by p_suspect_ords (the partition's position) and
-- p_suspect_bases. It returns one row of JSON text per partition that has duplicates. Probing a
-- whole window is slow, so callers should pass a recent p_from (invariant
-- no-dedup-scan-under-lock).
--
-- The intended plan builds a hash table of the incoming hashes and streams the stored ones through
-- it. Two things keep that plan regardless of statistics. The outer OFFSET 0 unnests the stored
-- hashes before the join; otherwise a plan made on a small sidecar uses a nested loop over the
-- window. And the incoming hashes are passed as an array, which the planner estimates at ten rows,
-- against a thousand for log_unnest_hashes.
--
-- "|| ''" inside the inner OFFSET 0 detoasts each value once. Slicing the column directly would
-- detoast it once per message.
CREATE OR REPLACE FUNCTION queen.log_push_probe_v1(
    p_pids          UUID[],
    p_hashes        BYTEA[],
    p_from          BIGINT[],
    p_floor         BIGINT[],
    p_since         TIMESTAMPTZ[],
    p_suspect_ords  INT[],
    p_suspect_bases BIGINT[]
)
RETURNS TABLE (r_ord BIGINT, r_verdict TEXT)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_mergejoin = off
SET enable_memoize = off
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
DECLARE
    v_ords BIGINT[];
    v_idxs INT[];
    v_hs   BYTEA[];
BEGIN
    SELECT array_agg(u.ord), array_agg(x.idx), array_agg(x.h)
    INTO v_ords, v_idxs, v_hs
    FROM unnest(p_hashes, p_from) WITH ORDINALITY AS u (hashes, from_off, ord)
    CROSS JOIN LATERAL queen.log_unnest_hashes(u.hashes) AS x
    WHERE u.from_off IS NOT NULL;

    RETURN QUERY
    SELECT d.ord, concat('{"status":"duplicate","partitionId":"', p_pids[d.ord::INT], '","dups":[',
                         string_agg(concat('{"i":', d.idx, ',"off":', d.off, '}'), ',' ORDER BY d.idx), ']}')
    FROM (
        SELECT i.ord, i.idx, min(f.off) AS off
        FROM (
            SELECT s.ord, s.base_offset + x.idx AS off, x.h
            FROM (
                SELECT u.ord, w.base_offset, w.hashes
                FROM unnest(p_pids, p_from, p_floor, p_since)
                     WITH ORDINALITY AS u (pid, from_off, floor_off, since, ord)
                -- Start at the row that contains from_off, because it may extend beyond it.
                LEFT JOIN LATERAL (
                    SELECT t.base_offset
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = u.pid AND t.base_offset >= u.floor_off AND t.base_offset <= u.from_off
                    ORDER BY t.base_offset DESC
                    LIMIT 1
                ) AS b ON TRUE
                CROSS JOIN LATERAL (
                    SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = u.pid
                      AND t.base_offset >= COALESCE(b.base_offset, u.floor_off)
                      AND t.end_offset > u.from_off
                      AND COALESCE(t.clock_at, t.created_at) >= u.since
                    OFFSET 0
                ) AS w
                WHERE u.from_off IS NOT NULL
                UNION ALL
                SELECT u.ord, w.base_offset, w.hashes
                FROM unnest(p_suspect_ords, p_suspect_bases) AS u (ord, base)
                CROSS JOIN LATERAL (
                    SELECT t.base_offset, t.hashes || ''::BYTEA AS hashes
                    FROM queen.log_txns AS t
                    WHERE t.partition_id = p_pids[u.ord]
                      AND t.base_offset = u.base
                      AND t.base_offset >= p_floor[u.ord]
                      AND t.end_offset <= p_from[u.ord]
                      AND COALESCE(t.clock_at, t.created_at) >= p_since[u.ord]
                    OFFSET 0
                ) AS w
            ) AS s
            CROSS JOIN LATERAL queen.log_unnest_hashes(s.hashes) AS x
            OFFSET 0
        ) AS f
        JOIN unnest(v_ords, v_idxs, v_hs) AS i (ord, idx, h) ON i.ord = f.ord AND i.h = f.h
        GROUP BY i.ord, i.idx
    ) AS d
    GROUP BY d.ord;
END
$$;

-- Runs the probe for the positions p_ords of a call of log_push_multi_v2, whose parameters it has. p_known
-- has the ids that the caller has passed. A watermark that does not count is ignored.
CREATE OR REPLACE FUNCTION queen.log_push_duplicates_v1(
    p_ords INT[], p_pids UUID[], p_hashes BYTEA[], p_verified BIGINT[], p_known UUID[], p_windows INT[], p_dedup_seconds INT[],
    p_suspect_ords INT[], p_suspect_bases BIGINT[], p_now TIMESTAMPTZ)
RETURNS TABLE (r_ord BIGINT, r_duplicates TEXT)
LANGUAGE plpgsql
AS $$
DECLARE
    v_from   BIGINT[] := array_fill(NULL::BIGINT, ARRAY[cardinality(p_pids)]);
    v_floors BIGINT[] := v_from;
    v_since  TIMESTAMPTZ[] := array_fill(NULL::TIMESTAMPTZ, ARRAY[cardinality(p_pids)]);
    p        RECORD;
BEGIN
    FOR p IN
        SELECT i, x.last_offset, x.txns_start,
               COALESCE(p_dedup_seconds[i], (SELECT q.dedup_window_seconds FROM queen.queues AS q WHERE q.id = x.queue_id)) AS seconds
        FROM unnest(p_ords) AS i
        CROSS JOIN LATERAL queen.log_partition_of_v1(p_pids[i]) AS x
    LOOP
        v_from[p.i] := greatest(p.txns_start - 1,
            CASE WHEN p_known[p.i] IS NOT NULL AND p_verified[p.i] <= p.last_offset AND p.seconds <= p_windows[p.i] THEN p_verified[p.i] END);
        v_floors[p.i] := p.txns_start;
        v_since[p.i] := p_now - make_interval(secs => p.seconds);
    END LOOP;
    RETURN QUERY SELECT * FROM queen.log_push_probe_v1(p_pids, p_hashes, v_from, v_floors, v_since, p_suspect_ords, p_suspect_bases);
END
$$;

-- Returns the id of a delayed message that waits with the given transaction id, or NULL. It counts if it is due within
-- p_window of p_due, or was sent after p_sent_since. One that is left over from a deleted queue does not count.
CREATE OR REPLACE FUNCTION queen.log_delayed_original_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_txn TEXT, p_due TIMESTAMPTZ, p_window INTERVAL, p_sent_since TIMESTAMPTZ)
RETURNS UUID
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN (
        SELECT w.message_id FROM queen.log_staged_delayed AS w
        WHERE hashtextextended(w."partition" || w.txn, 0) = hashtextextended(p_partition || p_txn, 0)
          AND w.txn = p_txn AND w."partition" = p_partition AND w.queue = p_queue
          -- This form keeps the planner from reading all delayed messages of the queue.
          AND (w.tenant_id = p_tenant AND (w.created_at >= p_sent_since OR w.deliver_at - p_due BETWEEN -p_window AND p_window)) IS TRUE
          AND NOT EXISTS (SELECT FROM queen.log_staged_deletions AS k
                          WHERE k.tenant_id = p_tenant AND k.queue = p_queue AND queen.log_staged_precedes_v1(w.created_at, w.sent_in, k))
        LIMIT 1);
END
$$;
