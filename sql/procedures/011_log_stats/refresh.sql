-- The statistics refresh, which reads all partitions page by page and writes the queue rows of
-- queen.stats. The rollups follow in 018_stats/rollups.sql.
--
-- Locks: the refresh reads without locks, then writes rows of queen.stats by ascending queue id. It
-- never waits for a queue. SKIP LOCKED passes over the statistics row of a queue that is being
-- deleted, and over a new queue that is being deleted or configured. Those operations in turn wait
-- at most for the rest of the refresh.
--
-- A queue is locked before its first statistics row is inserted, so that a concurrent deletion is
-- not an error. That lock is FOR SHARE, because FOR KEY SHARE on a recently updated row waits for
-- the holder of its new version. Only one refresh at a time inserts first rows, under the advisory
-- lock hashtextextended('stats', 46), because an insert cannot skip a row that another transaction
-- is inserting.
--
-- The advisory lock 737002 allows one scheduled refresh across all replicas.
-- log_refresh_all_stats_v1 does not take it, and skips the rows that a concurrent refresh is
-- writing.

-- Returns the rows of log_stats_page_v1 for SQS queues, which need nested loops.
CREATE OR REPLACE FUNCTION queen.sqs_stats_page_v1(p_queues UUID[], p_first UUID, p_last UUID)
RETURNS TABLE (r_queue UUID, r_partitions BIGINT, r_total BIGINT, r_pending BIGINT, r_leased BIGINT, r_dead_letter BIGINT, r_oldest TIMESTAMPTZ)
LANGUAGE sql STABLE
SET enable_nestloop = on
SET enable_seqscan = off
AS $$
    SELECT q.id, count(*), sum(f.r_total)::BIGINT, sum(b.r_pending)::BIGINT,
           sum(COALESCE(c.r_leased, 0) + COALESCE(b.r_in_flight, 0))::BIGINT,
           sum((SELECT count(*) FROM queen.log_dlq AS d WHERE d.partition_id = p.id))::BIGINT,
           min(b.r_since)
    FROM (
        SELECT x.queue_id AS id, array_agg(x) AS parts FROM queen.log_partitions AS x
        WHERE x.id BETWEEN p_first AND p_last AND x.queue_id IN (SELECT unnest(p_queues))
        GROUP BY x.queue_id
    ) AS q
    CROSS JOIN LATERAL queen.log_queue_starts_v2(q.id) AS s
    CROSS JOIN LATERAL unnest(q.parts) AS p
    CROSS JOIN LATERAL queen.log_progress_v1(p.id, p.log_start, p.last_offset, p.oldest_live_at, p.last_write_at, s.r_groups, s.r_starts, s.r_checksum) AS c
    CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, NULL, c.r_slowest) AS f
    CROSS JOIN LATERAL queen.log_backlog_v1(p.id, f.r_wanted, f.r_pending, NULL, NULL, p.log_start, s.r_groups, s.r_starts) AS b
    GROUP BY q.id
$$;

-- Sums one page of at most p_limit partitions, by ascending id from p_first, into one row per
-- queue. r_next is where the next page starts, or NULL on the last page. Ids never change, so no
-- partition is counted twice, whatever is pushed or deleted between pages.
--
-- If nothing in a partition was consumed, its oldest pending message dates from oldest_live_at and
-- no segment is read. Otherwise, or if the watermark is NULL,
-- log_oldest_of_v1 looks up the segment. Its lookups are limited because they are expensive, so a
-- queue that retains consumed messages and lags in thousands of partitions may report too small an
-- age.
--
-- Each call is planned afresh, because a sequential scan with hash aggregation is faster for a page
-- that covers much of the table and an index scan is faster otherwise. Nested loops are disabled
-- because they are too slow over thousands of queues.
CREATE OR REPLACE FUNCTION queen.log_stats_page_v1(p_first UUID, p_limit INTEGER)
RETURNS TABLE (
    r_queue       UUID,
    r_partitions  BIGINT,
    r_total       BIGINT,
    r_pending     BIGINT,
    r_leased      BIGINT,
    r_dead_letter BIGINT,
    r_oldest      TIMESTAMPTZ,
    r_next        UUID
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_nestloop = off
SET enable_sort = off
SET work_mem = '32MB'
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
DECLARE
    v_sqs  UUID[] := (SELECT array_agg(s.queue_id) FROM queen.sqs_queues AS s);
    v_size INTEGER := queen.sqs_page_size_v1(p_limit);
    v_ends UUID[];
    v_last UUID;
BEGIN
    -- Find the last id of this page and the first id of the next.
    SELECT array_agg(e.id ORDER BY e.id) INTO v_ends
    FROM (
        SELECT p.id FROM queen.log_partitions AS p
        WHERE p.id >= p_first
        ORDER BY p.id
        OFFSET v_size - 1 LIMIT 2
    ) AS e;
    v_last := COALESCE(v_ends[1], 'ffffffff-ffff-ffff-ffff-ffffffffffff');

    IF v_sqs IS NOT NULL THEN
        RETURN QUERY SELECT s.*, v_ends[2] FROM queen.sqs_stats_page_v1(v_sqs, p_first, v_last) AS s;
    END IF;
    RETURN QUERY
    SELECT s.queue_id, s.partitions, s.total::BIGINT, s.pending::BIGINT, COALESCE(s.leased, 0)::BIGINT,
           COALESCE(s.dead_letter, 0)::BIGINT, o.r_at, v_ends[2]
    FROM (
        SELECT l.queue_id, count(*) AS partitions, sum(l.total) AS total, sum(l.pending) AS pending,
               sum(l.leased) AS leased, sum(l.dead_letter) AS dead_letter,
               min(l.bound) FILTER (WHERE l.pending > 0 AND l.exact) AS oldest,
               array_agg(l.id) FILTER (WHERE l.pending > 0 AND NOT l.exact) AS ids,
               array_agg(l.wanted) FILTER (WHERE l.pending > 0 AND NOT l.exact) AS wanted,
               array_agg(l.bound) FILTER (WHERE l.pending > 0 AND NOT l.exact) AS bounds
        FROM (
            SELECT p.id, p.queue_id, COALESCE(p.oldest_live_at, '-infinity') AS bound,
                   p.r_leased AS leased, d.n AS dead_letter, f.r_wanted AS wanted, f.r_total AS total, f.r_pending AS pending,
                   p.oldest_live_at IS NOT NULL AND f.r_wanted = p.log_start AS exact
            FROM (
                SELECT x.id, x.queue_id, x.log_start, x.last_offset, x.replay_end, x.oldest_live_at, w.r_slowest, c.r_leased
                FROM queen.log_partitions AS x
                LEFT JOIN (
                    -- A function in the select list needs no nested loop, and OFFSET 0 calls it once for each queue.
                    SELECT y.queue_id, queen.log_queue_starts_v2(y.queue_id) AS starts
                    FROM queen.log_partitions AS y WHERE y.id >= p_first AND y.id <= v_last GROUP BY y.queue_id OFFSET 0
                ) AS g ON g.queue_id = x.queue_id
                LEFT JOIN (SELECT k.* FROM queen.log_cursor_sums_v1() AS k WHERE k.r_pid >= p_first AND k.r_pid <= v_last) AS c ON c.r_pid = x.id
                CROSS JOIN LATERAL queen.log_slowest_v1(x.id, x.log_start, x.last_offset, x.oldest_live_at, x.last_write_at,
                    (g.starts).r_groups, (g.starts).r_starts, (g.starts).r_checksum, c.r_named, c.r_any, c.r_count, c.r_checksum) AS w
                WHERE x.id >= p_first AND x.id <= v_last AND (v_sqs IS NULL OR x.queue_id <> ALL (v_sqs))
                OFFSET 0
            ) AS p
            LEFT JOIN (
                SELECT x.partition_id, count(*) AS n
                FROM queen.log_dlq AS x
                WHERE x.partition_id >= p_first AND x.partition_id <= v_last
                GROUP BY x.partition_id
            ) AS d ON d.partition_id = p.id
            CROSS JOIN LATERAL queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, NULL, p.r_slowest) AS f
            OFFSET 0 -- so that the counts of an unordered partition are computed once
        ) AS l
        GROUP BY l.queue_id
    ) AS s
    CROSS JOIN LATERAL queen.log_oldest_of_v1(s.ids, s.wanted, s.bounds, s.oldest) AS o;
END
$$;

-- Ids of all queues, ascending.
CREATE OR REPLACE FUNCTION queen.log_stats_queues_v1()
RETURNS UUID[]
LANGUAGE sql STABLE
AS $$
    SELECT COALESCE(array_agg(q.id ORDER BY q.id), '{}') FROM queen.queues AS q WHERE q.tenant_id <> queen.deleted_tenant_v1()
$$;

-- Locks the statistics rows of the given queues until the transaction ends, and returns the ids of
-- the queues whose rows may be written. With p_create this includes queues that have no row yet,
-- unless another refresh is creating rows. It never waits for a lock.
--
-- Rows are looked up one by one in subqueries that cannot become a join. A plan made on a small or
-- unanalysed table would otherwise filter by stat_type alone and take quadratic time.
CREATE OR REPLACE FUNCTION queen.log_stats_hold_v1(p_queues UUID[], p_create BOOLEAN)
RETURNS UUID[]
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_old     UUID[];
    v_missing UUID[];
    v_new     UUID[];
BEGIN
    SELECT COALESCE(array_agg(h.queue_id), '{}') INTO v_old
    FROM unnest(p_queues) AS u (id)
    CROSS JOIN LATERAL (
        SELECT s.queue_id FROM queen.stats AS s
        WHERE s.stat_type = 'queue' AND s.stat_key = u.id::TEXT AND s.consumer_group = '__QUEUE_MODE__'
        FOR NO KEY UPDATE SKIP LOCKED
    ) AS h;
    IF NOT p_create THEN
        RETURN v_old;
    END IF;
    v_missing := ARRAY(
        SELECT u.id FROM unnest(p_queues) AS u (id)
        WHERE (SELECT s.queue_id FROM queen.queue_figures_v1(u.id) AS s) IS NULL);
    IF v_missing = '{}' THEN
        RETURN v_old;
    END IF;
    IF NOT pg_try_advisory_xact_lock(hashtextextended('stats', 46)) THEN
        RETURN v_old;
    END IF;
    -- The previous holder of the advisory lock may have created some of the rows.
    SELECT COALESCE(array_agg(h.id), '{}') INTO v_new
    FROM (
        SELECT q.id FROM queen.queues AS q
        WHERE q.id = ANY (v_missing) AND (SELECT s.queue_id FROM queen.queue_figures_v1(q.id) AS s) IS NULL
          AND q.tenant_id <> queen.deleted_tenant_v1()
        ORDER BY q.id
        FOR SHARE SKIP LOCKED
    ) AS h;
    RETURN v_old || v_new;
END
$$;

-- Writes the statistics of some queues from aligned arrays of the sums over all pages, and returns
-- the number of rows written. The values of the last refresh move to the prev_ columns. Processing
-- is capped at pending, and completed at 0, per queue rather than per partition. Retained bytes are
-- left unchanged.
CREATE OR REPLACE FUNCTION queen.log_stats_write_v1(
    p_queues      UUID[],
    p_partitions  BIGINT[],
    p_total       BIGINT[],
    p_pending     BIGINT[],
    p_leased      BIGINT[],
    p_dead_letter BIGINT[],
    p_oldest      TIMESTAMPTZ[]
)
RETURNS INTEGER
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_locked UUID[] := queen.log_stats_hold_v1(p_queues, TRUE);
    v_rows INTEGER;
BEGIN
    INSERT INTO queen.stats AS t (
        stat_type, stat_key, tenant_id, queue_id, namespace, task, child_count, total_messages, pending_messages,
        processing_messages, completed_messages, dead_letter_messages, avg_lag_seconds, max_lag_seconds,
        avg_offset_lag, max_offset_lag, oldest_pending_at, newest_message_at, last_computed_at)
    SELECT 'queue', q.id::TEXT, q.tenant_id, q.id, q.namespace, q.task, f.partitions, f.total, f.pending,
           least(f.leased, f.pending), queen.log_completed_v1(f.total, f.pending, f.dead_letter), f.dead_letter, g.seconds, g.seconds,
           f.pending, f.pending, f.oldest, NULL, now()
    FROM unnest(p_queues, p_partitions, p_total, p_pending, p_leased, p_dead_letter, p_oldest)
        AS f (queue, partitions, total, pending, leased, dead_letter, oldest)
    CROSS JOIN LATERAL (SELECT n.* FROM queen.queues AS n WHERE n.id = f.queue OFFSET 0) AS q
    CROSS JOIN LATERAL (
        SELECT COALESCE(greatest(floor(EXTRACT(EPOCH FROM now() - f.oldest)), 0), 0)::DOUBLE PRECISION AS seconds
    ) AS g
    WHERE f.queue = ANY (v_locked)
    ORDER BY q.id
    ON CONFLICT (stat_type, stat_key, consumer_group) DO UPDATE SET
        namespace = EXCLUDED.namespace,
        task = EXCLUDED.task,
        child_count = EXCLUDED.child_count,
        total_messages = EXCLUDED.total_messages,
        pending_messages = EXCLUDED.pending_messages,
        processing_messages = EXCLUDED.processing_messages,
        completed_messages = EXCLUDED.completed_messages,
        dead_letter_messages = EXCLUDED.dead_letter_messages,
        avg_lag_seconds = EXCLUDED.avg_lag_seconds,
        max_lag_seconds = EXCLUDED.max_lag_seconds,
        avg_offset_lag = EXCLUDED.avg_offset_lag,
        max_offset_lag = EXCLUDED.max_offset_lag,
        oldest_pending_at = EXCLUDED.oldest_pending_at,
        newest_message_at = NULL,
        prev_total = t.total_messages,
        prev_completed = t.completed_messages,
        prev_at = t.last_computed_at,
        last_computed_at = EXCLUDED.last_computed_at;
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    RETURN v_rows;
END
$$;

-- Reads the schedule of the statistics job p_lane from system_state. r_since is the milliseconds
-- since its last run started, and r_wait the milliseconds until the next is due (0 or less if it is
-- due). Returns no row before the first run or if the clock was set back. A run is due p_every
-- after the last one started, but no sooner than 20 times its duration after it ended, so the job
-- uses at most 5% of the time.
CREATE OR REPLACE FUNCTION queen.log_stats_clock_v1(p_lane TEXT, p_every BIGINT)
RETURNS TABLE (r_since BIGINT, r_wait BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT a.since, greatest(p_every, 21 * (c.value ->> 'elapsedMs')::BIGINT) - a.since
    FROM queen.system_state AS c
    CROSS JOIN LATERAL (
        SELECT floor(1000 * EXTRACT(EPOCH FROM clock_timestamp() - c.updated_at))::BIGINT AS since
    ) AS a
    WHERE c.key = p_lane AND a.since >= 0
      AND a.since + 1000 >= (c.value ->> 'elapsedMs')::BIGINT -- otherwise the clock was ahead when the run ended
$$;

-- Records that a run of the statistics job p_lane started with this transaction.
CREATE OR REPLACE FUNCTION queen.log_stats_began_v1(p_lane TEXT)
RETURNS VOID
LANGUAGE sql
AS $$
    INSERT INTO queen.system_state (key, value, updated_at)
    VALUES (p_lane, jsonb_build_object('elapsedMs', ceil(1000 * EXTRACT(EPOCH FROM clock_timestamp() - now()))), now())
    ON CONFLICT (key) DO UPDATE SET value = EXCLUDED.value, updated_at = EXCLUDED.updated_at
$$;

-- Starts a refresh transaction by trying the advisory lock. It also sets timeouts, so that a
-- stopped or unreachable replica loses the lock.
CREATE OR REPLACE FUNCTION queen.log_stats_lock_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM set_config('statement_timeout', '5s', TRUE),
        set_config('idle_in_transaction_session_timeout', '5s', TRUE);
    RETURN pg_try_advisory_xact_lock(737002);
END
$$;

-- Finishes a refresh: computes the rollups, samples the backlog and returns a summary. segPartitions is the
-- number of partitions that the pages read.
CREATE OR REPLACE FUNCTION queen.log_stats_finish_v1(p_queues BIGINT, p_partitions BIGINT)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_rows JSONB := queen.log_stats_rollup_v1(p_partitions);
BEGIN
    PERFORM queen.tenant_stats_refresh_v1();
    PERFORM queen.backlog_sample_v1(clock_timestamp());
    RETURN jsonb_build_object('engine', 'segments', 'queuesUpdated', p_queues, 'segPartitions', p_partitions,
        'namespaces', COALESCE(v_rows -> 'namespace', '0'), 'tasks', COALESCE(v_rows -> 'task', '0'), 'system', v_rows -> 'system',
        'refreshedAt', queen.iso_ms_v1(now()));
END
$$;

-- Runs a whole refresh in one call, for an operator who does not want to wait for the scheduled
-- one. It does not take the advisory lock or change the schedule.
CREATE OR REPLACE FUNCTION queen.log_refresh_all_stats_v1()
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    c_page       CONSTANT INTEGER := 50000; -- partitions
    c_write      CONSTANT INTEGER := 500;   -- queues
    v_first      UUID := '00000000-0000-0000-0000-000000000000';
    -- Start with zeros for every queue, so that a queue without partitions also gets a row.
    v_queues     UUID[] := queen.log_stats_queues_v1();
    v_partitions BIGINT[] := array_fill(0::BIGINT, ARRAY[cardinality(v_queues)]);
    v_total      BIGINT[] := v_partitions;
    v_pending    BIGINT[] := v_partitions;
    v_leased     BIGINT[] := v_partitions;
    v_dead       BIGINT[] := v_partitions;
    v_oldest     TIMESTAMPTZ[] := array_fill(NULL::TIMESTAMPTZ, ARRAY[cardinality(v_queues)]);
    v_chunk      RECORD;
    v_rows       BIGINT := 0;
    v_seen       BIGINT := 0;
BEGIN
    LOOP
        SELECT v_queues || array_agg(s.r_queue), v_partitions || array_agg(s.r_partitions), v_total || array_agg(s.r_total),
               v_pending || array_agg(s.r_pending), v_leased || array_agg(s.r_leased), v_dead || array_agg(s.r_dead_letter),
               v_oldest || array_agg(s.r_oldest), (array_agg(s.r_next))[1], v_seen + COALESCE(sum(s.r_partitions), 0)
        INTO v_queues, v_partitions, v_total, v_pending, v_leased, v_dead, v_oldest, v_first, v_seen
        FROM queen.log_stats_page_v1(v_first, c_page) AS s;
        EXIT WHEN v_first IS NULL;
    END LOOP;

    FOR v_chunk IN
        SELECT array_agg(m.queue ORDER BY m.queue) AS queues, array_agg(m.partitions ORDER BY m.queue) AS partitions,
               array_agg(m.total ORDER BY m.queue) AS total, array_agg(m.pending ORDER BY m.queue) AS pending,
               array_agg(m.leased ORDER BY m.queue) AS leased, array_agg(m.dead ORDER BY m.queue) AS dead,
               array_agg(m.oldest ORDER BY m.queue) AS oldest
        FROM (
            SELECT u.queue, sum(u.partitions)::BIGINT AS partitions, sum(u.total)::BIGINT AS total,
                   sum(u.pending)::BIGINT AS pending, sum(u.leased)::BIGINT AS leased, sum(u.dead)::BIGINT AS dead,
                   min(u.oldest) AS oldest, (row_number() OVER (ORDER BY u.queue) - 1) / c_write AS chunk
            FROM unnest(v_queues, v_partitions, v_total, v_pending, v_leased, v_dead, v_oldest)
                AS u (queue, partitions, total, pending, leased, dead, oldest)
            GROUP BY u.queue
        ) AS m
        GROUP BY m.chunk
        ORDER BY m.chunk
    LOOP
        v_rows := v_rows + queen.log_stats_write_v1(v_chunk.queues, v_chunk.partitions, v_chunk.total,
            v_chunk.pending, v_chunk.leased, v_chunk.dead, v_chunk.oldest);
    END LOOP;
    RETURN queen.log_stats_finish_v1(v_rows, v_seen);
END
$$;

-- Sums one page of at most p_limit segments after the key (p_partition, p_base) into a segment
-- count and stored bytes per queue. Blob sizes come from the row, so large blobs are not fetched.
-- r_partition and r_base are the last key of the page, or NULL at the end.
CREATE OR REPLACE FUNCTION queen.log_stats_bytes_page_v1(p_partition UUID, p_base BIGINT, p_limit INTEGER)
RETURNS TABLE (r_queue UUID, r_segments BIGINT, r_bytes BIGINT, r_partition UUID, r_base BIGINT)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET max_parallel_workers_per_gather = 0
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    WITH page AS MATERIALIZED (
        SELECT s.partition_id, s.base_offset, octet_length(s.blob) AS bytes
        FROM queen.log_segments AS s
        WHERE (s.partition_id, s.base_offset) > (p_partition, p_base)
        ORDER BY s.partition_id, s.base_offset
        LIMIT p_limit
    ),
    last AS (
        SELECT g.partition_id, g.base_offset
        FROM page AS g
        WHERE (SELECT count(*) FROM page) = p_limit
        ORDER BY g.partition_id DESC, g.base_offset DESC
        LIMIT 1
    )
    SELECT p.queue_id, sum(n.segments)::BIGINT, sum(n.bytes)::BIGINT, l.partition_id, l.base_offset
    FROM (
        SELECT g.partition_id, count(*) AS segments, sum(g.bytes) AS bytes
        FROM page AS g
        GROUP BY g.partition_id
    ) AS n
    JOIN queen.log_partitions AS p ON p.id = n.partition_id
    LEFT JOIN last AS l ON TRUE
    GROUP BY p.queue_id, l.partition_id, l.base_offset;
END
$$;

-- Writes the retained bytes and segment counts into the existing statistics rows of some queues,
-- and returns the number of rows written.
CREATE OR REPLACE FUNCTION queen.log_stats_bytes_write_v1(p_queues UUID[], p_segments BIGINT[], p_bytes BIGINT[])
RETURNS INTEGER
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_locked UUID[] := queen.log_stats_hold_v1(p_queues, FALSE);
    v_rows INTEGER;
BEGIN
    -- The rows exist, so nothing is inserted. ON CONFLICT serves as a lookup by primary key.
    INSERT INTO queen.stats (stat_type, stat_key, segment_count, retained_bytes, retained_bytes_at)
    SELECT 'queue', f.queue::TEXT, f.segments, f.bytes, now()
    FROM unnest(p_queues, p_segments, p_bytes) AS f (queue, segments, bytes)
    WHERE f.queue = ANY (v_locked)
    ON CONFLICT (stat_type, stat_key, consumer_group) DO UPDATE SET
        segment_count = EXCLUDED.segment_count,
        retained_bytes = EXCLUDED.retained_bytes,
        retained_bytes_at = EXCLUDED.retained_bytes_at;
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    RETURN v_rows;
END
$$;
