-- Retention, eviction and the sidecar purge. Each step deletes a bounded amount from one partition
-- and commits on its own. The caller decides the policy by passing cutoffs, and a NULL cutoff
-- disables its rule. shared.sql applies the same rules to many partitions at once.
--
-- log_partitions.oldest_live_at and oldest_txn_at (the age watermarks) are created_at of the first
-- segment and the first sidecar row. A push sets them when it writes to an empty partition and a
-- step updates them when it deletes, both under the partition lock.
--
-- Deleting needs no new space (invariant deleting-needs-no-space). On a full disk a step leaves out its history
-- row, and as much of the partition's update as does not fit. Later steps and the rescan make up for the update.
--
-- Locks: a step locks exactly one partition row FOR NO KEY UPDATE, so it cannot deadlock with
-- transactions that lock several. Segments, sidecar rows and history rows come after it, and so do
-- the locks of sqs_trim_v1.
--
-- The PL/pgSQL functions force index scans in key order. A plan made on a small table would scan or
-- sort, and would keep doing so on a partition with a million segments. log_retention_reach_v1 and
-- log_retention_decide_v1 inherit these settings from their callers, because setting them again
-- would noticeably slow down small steps.

-- Reports whether a queue's tenant is suspended. Maintenance leaves such a queue alone (invariant suspended-tenants).
CREATE OR REPLACE FUNCTION queen.queue_suspended_v1(p_queue_id UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p_queue_id));
END
$$;

-- Returns the base offset of the first segment at or above p_from that is not older than the
-- cutoff. created_at never decreases, so all earlier segments are older. If every segment is older,
-- returns the last end offset + 1; if there is no segment, returns p_from.
CREATE OR REPLACE FUNCTION queen.log_retention_boundary_v1(
    p_partition_id UUID,
    p_from         BIGINT,
    p_cutoff       TIMESTAMPTZ
)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    v_bound BIGINT;
BEGIN
    SELECT s.base_offset INTO v_bound
    FROM queen.log_segments AS s
    WHERE s.partition_id = p_partition_id AND s.base_offset >= p_from AND s.created_at >= p_cutoff
    ORDER BY s.base_offset
    LIMIT 1;
    IF v_bound IS NULL THEN
        SELECT s.end_offset + 1 INTO v_bound
        FROM queen.log_segments AS s
        WHERE s.partition_id = p_partition_id AND s.base_offset >= p_from
        ORDER BY s.base_offset DESC
        LIMIT 1;
    END IF;
    RETURN COALESCE(v_bound, p_from);
END
$$;

-- Like log_retention_boundary_v1, but reads at most p_rows + 1 segments. If the first p_rows are
-- all older than the cutoff, it returns the base of the next one. A large backlog is therefore
-- scanned once in total rather than once per step.
CREATE OR REPLACE FUNCTION queen.log_retention_reach_v1(
    p_partition_id UUID,
    p_from         BIGINT,
    p_cutoff       TIMESTAMPTZ,
    p_rows         INT
)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_bound BIGINT;
BEGIN
    SELECT w.base_offset INTO v_bound
    FROM (
        SELECT s.base_offset, s.created_at
        FROM queen.log_segments AS s
        WHERE s.partition_id = p_partition_id AND s.base_offset >= p_from
        ORDER BY s.base_offset
        LIMIT p_rows::BIGINT + 1
    ) AS w
    WHERE w.created_at >= p_cutoff
    ORDER BY w.base_offset
    LIMIT 1;
    IF v_bound IS NULL THEN
        SELECT s.base_offset INTO v_bound
        FROM queen.log_segments AS s
        WHERE s.partition_id = p_partition_id AND s.base_offset >= p_from
        ORDER BY s.base_offset
        OFFSET p_rows
        LIMIT 1;
    END IF;
    IF v_bound IS NULL THEN
        SELECT s.end_offset + 1 INTO v_bound
        FROM queen.log_segments AS s
        WHERE s.partition_id = p_partition_id AND s.base_offset >= p_from
        ORDER BY s.base_offset DESC
        LIMIT 1;
    END IF;
    RETURN COALESCE(v_bound, p_from);
END
$$;

-- Returns the subscribers of a queue, with the time from which each wants messages.
CREATE OR REPLACE FUNCTION queen.log_queue_groups_v1(p_queue_id UUID)
RETURNS TABLE (r_group TEXT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET jit = off
AS $$
BEGIN
    RETURN QUERY SELECT s.r_group, s.r_at FROM queen.log_queue_subscribers_v1(p_queue_id) AS s;
END
$$;

-- Returns the first offset that some group has not consumed (the lowest cursor + 1), or NULL if no
-- group has read the partition. A subscribed group that has no cursor here yet counts as
-- having consumed nothing that its subscription covers.
CREATE OR REPLACE FUNCTION queen.log_consumed_v1(p_pid UUID, p_from BIGINT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_cap       BIGINT;
    v_no_cursor BIGINT;
BEGIN
    SELECT min(queen.log_passed_v1(p_pid, p.replay_end, c.consumer_group, c.committed)) + 1 INTO v_cap
    FROM queen.log_partition_of_v1(p_pid) AS p, queen.log_consumers AS c WHERE c.partition_id = p_pid;
    IF v_cap > p_from THEN
        SELECT min(queen.log_seed_offset_v1(p.id, p.log_start, p.last_offset, g.r_at)) + 1 INTO v_no_cursor
        FROM queen.log_partition_of_v1(p_pid) AS p
        CROSS JOIN LATERAL queen.log_queue_groups_v1(p.queue_id) AS g
        WHERE NOT EXISTS (SELECT 1 FROM queen.log_consumer_of_v1(p.id, g.r_group) AS c);
    END IF;
    RETURN least(v_cap, v_no_cursor);
END
$$;

-- Returns the offset below which segments may be deleted, and the rule that allows it. The higher
-- bound wins. The 'retention' rule depends only on age. The 'completed_retention' rule also stops
-- at the slowest group's cursor (r_cap), and deletes nothing if no group has read the partition.
-- p_rows limits how many segments are examined; NULL means no limit.
CREATE OR REPLACE FUNCTION queen.log_retention_decide_v1(
    p_pid              UUID,
    p_from             BIGINT,
    p_all_cutoff       TIMESTAMPTZ,
    p_completed_cutoff TIMESTAMPTZ,
    p_rows             INT,
    OUT r_bound        BIGINT,
    OUT r_cap          BIGINT,
    OUT r_rule         TEXT
)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_bound BIGINT;
BEGIN
    r_bound := p_from;
    r_rule := 'retention';
    IF p_all_cutoff IS NOT NULL THEN
        r_bound := greatest(r_bound, CASE WHEN p_rows IS NULL
            THEN queen.log_retention_boundary_v1(p_pid, p_from, p_all_cutoff)
            ELSE queen.log_retention_reach_v1(p_pid, p_from, p_all_cutoff, p_rows) END);
    END IF;
    IF p_completed_cutoff IS NULL THEN
        RETURN;
    END IF;
    r_cap := queen.log_consumed_v1(p_pid, r_bound);
    IF r_cap > r_bound THEN
        v_bound := least(r_cap, CASE WHEN p_rows IS NULL
            THEN queen.log_retention_boundary_v1(p_pid, p_from, p_completed_cutoff)
            ELSE queen.log_retention_reach_v1(p_pid, p_from, p_completed_cutoff, p_rows) END);
        IF v_bound > r_bound THEN
            r_bound := v_bound;
            r_rule := 'completed_retention';
        END IF;
    END IF;
END
$$;

-- Writes a history row, unless the disk is full. p_pid is NULL for a shared step.
CREATE OR REPLACE FUNCTION queen.log_retention_record_v1(p_queue_id UUID, p_pid UUID, p_type TEXT, p_messages BIGINT, p_partitions INT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    INSERT INTO queen.retention_history (queue_id, tenant_id, partition_id, retention_type, messages_deleted, partitions)
    VALUES (p_queue_id, (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p_queue_id), p_pid, p_type, p_messages, p_partitions);
EXCEPTION WHEN disk_full THEN
    NULL;
END
$$;

-- Moves only the offsets of a locked partition, after its whole update has failed on a full disk. No index has
-- them, so the new row version needs only the room that the fillfactor leaves in its page. If that is taken too,
-- the offsets stay behind, and pops pass over the missing segments. NULL leaves an offset as it is.
CREATE OR REPLACE FUNCTION queen.log_move_offsets_v1(p_pid UUID, p_log_start BIGINT, p_txns_start BIGINT, p_purged_below BIGINT)
RETURNS VOID
LANGUAGE plpgsql
AS $$
BEGIN
    UPDATE queen.log_partitions AS p
    SET log_start = greatest(p.log_start, p_log_start), txns_start = greatest(p.txns_start, p_txns_start),
        purged_below = greatest(p.purged_below, p_purged_below)
    WHERE p.ctid = (SELECT n.r_row FROM queen.log_partition_row_v1(p_pid) AS n) AND (p.log_start < p_log_start OR p.txns_start < p_txns_start);
EXCEPTION WHEN disk_full THEN
    PERFORM nextval('queen.offsets_left_behind');
END
$$;

-- Runs one retention step on one partition. It deletes whole segments: at most p_max_rows of them
-- and about 32 MiB of blobs, but at least one. The byte limit keeps the lock time similar for large
-- and small segments.
--
-- Segments are chosen from the oldest and deleted as one range of base offsets; because segments do
-- not overlap, the range contains no others. log_start then moves to the base of the first
-- remaining segment, never into the middle of one. The delete, the history row and the partition
-- update are one transaction. A call that deletes nothing still corrects a wrong age watermark.
CREATE OR REPLACE FUNCTION queen.log_retention_step_v1(
    p_pid              UUID,
    p_all_cutoff       TIMESTAMPTZ,
    p_completed_cutoff TIMESTAMPTZ,
    p_max_rows         INT,
    p_history_type     TEXT DEFAULT NULL
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    v_rows    INT := greatest(COALESCE(p_max_rows, 1), 1);
    v_from    BIGINT;
    v_oldest  TIMESTAMPTZ;
    v_start   BIGINT;
    v_rule    RECORD;
    v_top     BIGINT;
    v_end     BIGINT;
    v_frames  BIGINT := 0;
    v_bytes   BIGINT := 0;
    v_deleted BIGINT := 0;
    v_next    RECORD;
    v_queue   UUID;
BEGIN
    PERFORM queen.register_writer_v1();
    SELECT p.log_start, p.oldest_live_at, p.queue_id INTO v_from, v_oldest, v_queue
    FROM queen.log_partitions AS p
    WHERE queen.log_is_partition_v1(p, p_pid) AND NOT queen.queue_suspended_v1(p.queue_id)
    ORDER BY p.epoch DESC LIMIT 1 FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('deleted', 0, 'new_log_start', NULL, 'done', TRUE, 'messages', 0, 'bytes', 0);
    END IF;
    v_start := v_from;

    SELECT d.r_bound, d.r_cap, d.r_rule INTO v_rule
    FROM queen.log_retention_decide_v1(p_pid, v_from, p_all_cutoff, p_completed_cutoff, v_rows) AS d;
    IF v_rule.r_bound > v_from THEN
        -- octet_length reads the size from the TOAST pointer and does not fetch the blob.
        SELECT max(c.base_offset), max(c.end_offset), sum(c.end_offset - c.base_offset + 1), sum(c.size)
        INTO v_top, v_end, v_frames, v_bytes
        FROM (
            SELECT w.base_offset, w.end_offset, w.size,
                   sum(w.size) OVER (ORDER BY w.base_offset ROWS UNBOUNDED PRECEDING) - w.size AS before
            FROM (
                SELECT s.base_offset, s.end_offset, octet_length(s.blob) AS size
                FROM queen.log_segments AS s
                WHERE s.partition_id = p_pid AND s.base_offset >= v_from
                  AND s.base_offset < v_rule.r_bound AND s.end_offset < v_rule.r_bound
                ORDER BY s.base_offset
                LIMIT v_rows
            ) AS w
        ) AS c
        WHERE c.before < 33554432;
    END IF;
    IF v_top IS NOT NULL THEN
        DELETE FROM queen.log_segments AS s
        WHERE s.partition_id = p_pid AND s.base_offset >= v_from AND s.base_offset <= v_top;
        GET DIAGNOSTICS v_deleted = ROW_COUNT;
        v_start := greatest(v_from, v_end + 1);
        PERFORM queen.log_retention_record_v1(v_queue, p_pid, COALESCE(p_history_type, v_rule.r_rule), v_frames, 1);
    END IF;

    SELECT s.end_offset, s.created_at INTO v_next
    FROM queen.log_segments AS s
    WHERE s.partition_id = p_pid AND s.base_offset >= v_start
    ORDER BY s.base_offset
    LIMIT 1;
    IF v_start > v_from OR v_next.created_at IS DISTINCT FROM v_oldest THEN
        BEGIN
            UPDATE queen.log_partitions AS p
            SET log_start = greatest(p.log_start, v_start), oldest_live_at = v_next.created_at
            WHERE p.ctid = (SELECT n.r_row FROM queen.log_partition_row_v1(p_pid) AS n);
            PERFORM queen.sqs_trim_v1(v_queue, ARRAY[p_pid]);
        EXCEPTION WHEN disk_full THEN
            PERFORM queen.log_move_offsets_v1(p_pid, v_start, NULL, NULL);
        END;
    END IF;
    -- done is false if the next call would delete the first remaining segment.
    RETURN jsonb_build_object('deleted', v_deleted, 'new_log_start', v_start,
        'done', v_deleted = 0 OR NOT COALESCE(v_next.created_at < p_all_cutoff, FALSE)
            AND NOT COALESCE(v_next.created_at < p_completed_cutoff AND v_next.end_offset < v_rule.r_cap, FALSE),
        'messages', COALESCE(v_frames, 0), 'bytes', COALESCE(v_bytes, 0));
END
$$;

-- Runs one purge step on a partition's sidecar, with a single cutoff and no history row. txns_start
-- is updated under the partition lock because the dedup probe reads it under that lock.
CREATE OR REPLACE FUNCTION queen.log_txns_purge_step_v1(
    p_pid      UUID,
    p_cutoff   TIMESTAMPTZ,
    p_max_rows INT
)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    v_rows    INT := greatest(COALESCE(p_max_rows, 1), 1);
    v_from    BIGINT;
    v_oldest  TIMESTAMPTZ;
    v_start   BIGINT;
    v_fresh   BIGINT;
    v_top     BIGINT;
    v_end     BIGINT;
    v_frames  BIGINT := 0;
    v_bytes   BIGINT := 0;
    v_deleted BIGINT := 0;
    v_next    TIMESTAMPTZ;
BEGIN
    PERFORM queen.register_writer_v1();
    SELECT p.txns_start, p.oldest_txn_at INTO v_from, v_oldest
    FROM queen.log_partitions AS p
    WHERE queen.log_is_partition_v1(p, p_pid) AND NOT queen.queue_suspended_v1(p.queue_id)
    ORDER BY p.epoch DESC LIMIT 1 FOR NO KEY UPDATE;
    IF NOT FOUND THEN
        RETURN jsonb_build_object('deleted', 0, 'new_txns_start', NULL, 'done', TRUE, 'messages', 0, 'bytes', 0);
    END IF;
    v_start := v_from;

    -- Find the first row to keep, if it is within this step's rows.
    SELECT w.base_offset INTO v_fresh
    FROM (
        SELECT t.base_offset, t.created_at
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset >= v_from
        ORDER BY t.base_offset
        LIMIT v_rows
    ) AS w
    WHERE p_cutoff IS NULL OR w.created_at >= p_cutoff
    ORDER BY w.base_offset
    LIMIT 1;
    SELECT max(w.base_offset), max(w.end_offset), sum(w.end_offset - w.base_offset + 1), sum(w.size)
    INTO v_top, v_end, v_frames, v_bytes
    FROM (
        SELECT t.base_offset, t.end_offset, octet_length(t.hashes) AS size
        FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset >= v_from
          AND t.base_offset < COALESCE(v_fresh, 9223372036854775807)
        ORDER BY t.base_offset
        LIMIT v_rows
    ) AS w;
    IF v_top IS NOT NULL THEN
        DELETE FROM queen.log_txns AS t
        WHERE t.partition_id = p_pid AND t.base_offset >= v_from AND t.base_offset <= v_top;
        GET DIAGNOSTICS v_deleted = ROW_COUNT;
        v_start := greatest(v_from, v_end + 1);
    END IF;

    SELECT t.created_at INTO v_next
    FROM queen.log_txns AS t
    WHERE t.partition_id = p_pid AND t.base_offset >= v_start
    ORDER BY t.base_offset
    LIMIT 1;
    IF v_start > v_from OR v_next IS DISTINCT FROM v_oldest THEN
        BEGIN
            UPDATE queen.log_partitions AS p
            SET txns_start = greatest(p.txns_start, v_start), oldest_txn_at = v_next
            WHERE p.ctid = (SELECT n.r_row FROM queen.log_partition_row_v1(p_pid) AS n);
        EXCEPTION WHEN disk_full THEN
            PERFORM queen.log_move_offsets_v1(p_pid, NULL, v_start, NULL);
        END;
    END IF;
    RETURN jsonb_build_object('deleted', v_deleted, 'new_txns_start', v_start,
        'done', v_deleted = 0 OR NOT COALESCE(v_next < p_cutoff, FALSE),
        'messages', COALESCE(v_frames, 0), 'bytes', COALESCE(v_bytes, 0));
END
$$;

-- Enforces maxWaitTimeSeconds. Segments are deleted by age alone, for all groups, even if they are
-- leased and regardless of retention_enabled. The data loss is intended, and nothing is
-- dead-lettered.
CREATE OR REPLACE FUNCTION queen.log_evict_max_wait_step_v1(
    p_pid      UUID,
    p_cutoff   TIMESTAMPTZ,
    p_max_rows INT
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN queen.log_retention_step_v1(p_pid, p_cutoff, NULL, p_max_rows, 'max_wait_time_eviction');
END
$$;
