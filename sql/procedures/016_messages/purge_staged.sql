-- The first two passes of a purge: deleting the delayed and the ready messages that wait for a
-- sweeper. Each step examines p_rows rows of the queue in key order and commits on
-- its own. r_id is NULL after the last step, and otherwise the key from which the next one continues.
--
-- Only what was staged before the cutoff is deleted. The first step of a pass passes NULL and returns
-- the cutoff for the others. The passes run in the order in which a message is transferred (delayed,
-- ready, log), so the next pass finds a message that a sweeper has transferred in the meantime.
--
-- A row that is dated ahead of the clock was written before the clock was set back, and counts as old.
--
-- Locks: the rows that it deletes from one staging table, in key order. A step takes no lock of the
-- log, because a move locks staged rows first (invariant lock-order).

-- Deletes, or with p_dry_run counts, one page of delayed messages. A NULL p_partition means all.
CREATE OR REPLACE FUNCTION queen.log_purge_delayed_step_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_dry_run BOOLEAN, p_cutoff TIMESTAMPTZ, p_deliver_at TIMESTAMPTZ, p_id BIGINT, p_rows INT,
    OUT r_cutoff TIMESTAMPTZ, OUT r_deliver_at TIMESTAMPTZ, OUT r_id BIGINT, OUT r_deleted BIGINT)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_times TIMESTAMPTZ[];
    v_ids   BIGINT[];
    v_key   BIGINT := hashtextextended(p_queue, 0);
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    r_cutoff := COALESCE(p_cutoff, clock_timestamp());
    SELECT array_agg(x.deliver_at ORDER BY x.n) FILTER (WHERE x.chosen), array_agg(x.id ORDER BY x.n) FILTER (WHERE x.chosen),
           min(x.deliver_at) FILTER (WHERE x.n = p_rows), min(x.id) FILTER (WHERE x.n = p_rows), count(*) FILTER (WHERE x.chosen)
    INTO v_times, v_ids, r_deliver_at, r_id, r_deleted
    FROM (
        SELECT d.deliver_at, d.id, row_number() OVER (ORDER BY hashtextextended(d.queue, 0), d.deliver_at, d.id) AS n,
               d.queue = p_queue AND (p_partition IS NULL OR queen.log_user_name_v1(d."partition") = p_partition)
                   AND d.created_at NOT BETWEEN r_cutoff AND clock_timestamp() AS chosen
        FROM queen.log_staged_delayed AS d
        WHERE d.tenant_id = p_tenant AND hashtextextended(d.queue, 0) <= v_key
          AND (hashtextextended(d.queue, 0), d.deliver_at, d.id) > (v_key, COALESCE(p_deliver_at, '-infinity'), COALESCE(p_id, 0))
        ORDER BY hashtextextended(d.queue, 0), d.deliver_at, d.id
        LIMIT p_rows
    ) AS x;
    IF r_deleted > 0 AND NOT p_dry_run THEN
        DELETE FROM queen.log_staged_delayed AS d USING unnest(v_times, v_ids) AS u (deliver_at, id)
        WHERE d.deliver_at = u.deliver_at AND d.id = u.id;
        GET DIAGNOSTICS r_deleted = ROW_COUNT;
    END IF;
END
$$;

-- Deletes, or with p_dry_run counts, one page of ready messages. A NULL p_partition means all.
CREATE OR REPLACE FUNCTION queen.log_purge_staged_step_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_dry_run BOOLEAN, p_cutoff TIMESTAMPTZ, p_shard SMALLINT, p_id BIGINT, p_rows INT,
    OUT r_cutoff TIMESTAMPTZ, OUT r_shard SMALLINT, OUT r_id BIGINT, OUT r_deleted BIGINT)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_shards SMALLINT[];
    v_ids    BIGINT[];
    v_key    BIGINT := hashtextextended(p_queue, 0);
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    r_cutoff := COALESCE(p_cutoff, clock_timestamp());
    SELECT array_agg(x.shard ORDER BY x.n) FILTER (WHERE x.chosen), array_agg(x.id ORDER BY x.n) FILTER (WHERE x.chosen),
           min(x.shard) FILTER (WHERE x.n = p_rows), min(x.id) FILTER (WHERE x.n = p_rows), count(*) FILTER (WHERE x.chosen)
    INTO v_shards, v_ids, r_shard, r_id, r_deleted
    FROM (
        SELECT s.shard, s.id, row_number() OVER () AS n,
               s.queue = p_queue AND (p_partition IS NULL OR queen.log_user_name_v1(s."partition") = p_partition)
                   AND s.created_at NOT BETWEEN r_cutoff AND clock_timestamp() AS chosen
        FROM (SELECT x FROM queen.log_staged_shards_of_v1(p_queue, p_partition) AS x WHERE x >= COALESCE(p_shard, 0)) AS g (shard)
        CROSS JOIN LATERAL (
            SELECT r.shard, r.id, r.queue, r."partition", r.created_at FROM queen.log_staged AS r
            WHERE r.shard = g.shard AND r.tenant_id = p_tenant AND hashtextextended(r.queue, 0) <= v_key
              AND (hashtextextended(r.queue, 0), r.id) > (v_key, CASE WHEN g.shard = p_shard THEN p_id ELSE 0 END)
            ORDER BY hashtextextended(r.queue, 0), r.id LIMIT p_rows) AS s
        LIMIT p_rows
    ) AS x;
    IF r_deleted > 0 AND NOT p_dry_run THEN
        -- This waits for a move that has locked one of the rows, so the purge of the log sees its segment.
        DELETE FROM queen.log_staged AS s USING unnest(v_shards, v_ids) AS u (shard, id) WHERE s.shard = u.shard AND s.id = u.id;
        GET DIAGNOSTICS r_deleted = ROW_COUNT;
    END IF;
END
$$;
