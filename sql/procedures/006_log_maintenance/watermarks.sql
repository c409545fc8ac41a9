-- The rescan that checks and repairs the age watermarks of partitions (oldest_live_at and
-- oldest_txn_at), on which all other maintenance relies.
--
-- Locks: the partitions to repair FOR NO KEY UPDATE SKIP LOCKED, by ascending id in one statement, then
-- the locks of sqs_trim_v1.

-- Runs one step of the rescan that repairs age watermarks. It checks the next p_limit partitions by
-- id against their offsets: a partition is empty exactly when its start offset is above
-- last_offset. With p_deep it also checks the first segment and the first sidecar row.
--
-- It repairs at most 100 partitions per call, under their locks, and the next call continues after
-- them. Locked partitions are left for the next rescan. The start offsets are also moved forward
-- over rows that no longer exist.
CREATE OR REPLACE FUNCTION queen.log_watermark_walk_step_v1(
    p_after UUID,
    p_limit INT,
    p_deep  BOOLEAN DEFAULT FALSE
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    c_repairs  CONSTANT INT := 100;
    v_limit    INT := greatest(COALESCE(p_limit, 1), 1);
    v_page     RECORD;
    v_last     UUID;
    v_wrong    UUID[];
    v_locked   UUID[];
    v_repaired BIGINT := 0;
BEGIN
    SELECT count(*) AS n, (array_agg(l.id ORDER BY l.id DESC))[1] AS last,
           COALESCE(array_agg(l.id ORDER BY l.id) FILTER (
               WHERE l.wrong AND NOT queen.log_partition_deleted_v1(l.id) AND NOT queen.queue_suspended_v1(l.queue_id)), '{}') AS wrong
    INTO v_page
    FROM (
        SELECT p.id, p.queue_id,
               (p.oldest_live_at IS NULL) <> (p.log_start > p.last_offset)
               OR (p.oldest_txn_at IS NULL) <> (p.txns_start > p.last_offset)
               OR p_deep AND (live.created_at IS DISTINCT FROM p.oldest_live_at OR live.base_offset > p.log_start
                   OR txn.created_at IS DISTINCT FROM p.oldest_txn_at OR txn.base_offset > p.txns_start) AS wrong
        FROM (
            SELECT x.id, x.queue_id, x.last_offset, x.log_start, x.txns_start, x.oldest_live_at, x.oldest_txn_at
            FROM queen.log_partitions AS x
            WHERE x.id > p_after
            ORDER BY x.id
            LIMIT v_limit
        ) AS p
        LEFT JOIN LATERAL (
            SELECT s.base_offset, s.created_at FROM queen.log_segments AS s
            WHERE p_deep AND s.partition_id = p.id AND s.base_offset >= p.log_start
            ORDER BY s.base_offset
            LIMIT 1
        ) AS live ON TRUE
        LEFT JOIN LATERAL (
            SELECT t.base_offset, t.created_at FROM queen.log_txns AS t
            WHERE p_deep AND t.partition_id = p.id AND t.base_offset >= p.txns_start
            ORDER BY t.base_offset
            LIMIT 1
        ) AS txn ON TRUE
    ) AS l;

    v_wrong := v_page.wrong[1:c_repairs];
    v_last := CASE WHEN cardinality(v_page.wrong) > c_repairs THEN v_wrong[c_repairs] ELSE v_page.last END;
    IF cardinality(v_wrong) > 0 THEN
        PERFORM queen.register_writer_v1();
        SELECT COALESCE(array_agg(l.id), '{}') INTO v_locked
        FROM (
            SELECT p.id FROM queen.log_partitions AS p
            WHERE p.id = ANY (v_wrong) AND NOT queen.queue_suspended_v1(p.queue_id)
            ORDER BY p.id
            FOR NO KEY UPDATE SKIP LOCKED
        ) AS l;
        UPDATE queen.log_partitions AS p
        SET log_start = f.log_start, oldest_live_at = f.live_at, txns_start = f.txns_start, oldest_txn_at = f.txn_at
        FROM (
            SELECT o.id,
                   greatest(o.log_start, COALESCE(live.base_offset, o.last_offset + 1)) AS log_start, live.created_at AS live_at,
                   greatest(o.txns_start, COALESCE(txn.base_offset, o.last_offset + 1)) AS txns_start, txn.created_at AS txn_at
            FROM queen.log_partitions AS o
            LEFT JOIN LATERAL (
                SELECT s.base_offset, s.created_at FROM queen.log_segments AS s
                WHERE s.partition_id = o.id AND s.base_offset >= o.log_start
                ORDER BY s.base_offset
                LIMIT 1
            ) AS live ON TRUE
            LEFT JOIN LATERAL (
                SELECT t.base_offset, t.created_at FROM queen.log_txns AS t
                WHERE t.partition_id = o.id AND t.base_offset >= o.txns_start
                ORDER BY t.base_offset
                LIMIT 1
            ) AS txn ON TRUE
            WHERE o.id = ANY (v_locked)
        ) AS f
        WHERE p.id = f.id
          AND (p.log_start, p.oldest_live_at, p.txns_start, p.oldest_txn_at)
              IS DISTINCT FROM (f.log_start, f.live_at, f.txns_start, f.txn_at);
        GET DIAGNOSTICS v_repaired = ROW_COUNT;
        -- Retention skips this trim on a full disk, so it is made up for here. OFFSET 0 keeps the planner
        -- from reading all partitions in the order of their queues.
        PERFORM queen.sqs_trim_v1(p.queue_id, array_agg(p.id))
        FROM (SELECT x.id, x.queue_id FROM queen.log_partitions AS x WHERE x.id = ANY (v_locked) OFFSET 0) AS p
        GROUP BY p.queue_id ORDER BY p.queue_id;
    END IF;
    RETURN jsonb_build_object('last', v_last, 'examined', v_page.n, 'repaired', v_repaired,
        'skipped', cardinality(v_wrong) - COALESCE(cardinality(v_locked), 0),
        'end', v_page.n < v_limit AND v_last IS NOT DISTINCT FROM v_page.last);
END
$$;
