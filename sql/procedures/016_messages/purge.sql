-- Purge: deleting the messages of a queue or a partition and, on request, its dead letters and
-- traces. Each step deletes a bounded amount from a page of partitions and commits on its own.
--
-- The sidecar is left to retention. It has only hashes, and it keeps the dedup window intact, so
-- that a producer's retry does not bring a purged message back.
--
-- Locks, in this order, each set ascending in one statement (invariant lock-order):
--   1. The queue row FOR KEY SHARE, which excludes queue deletion.
--   2. For messages: partition rows FOR NO KEY UPDATE, cursors by (partition_id, consumer_group),
--      subscription rows with SKIP LOCKED, their empty-scan watermarks, and the open messages and row of an SQS queue.
--   3. For dead letters or traces: only those rows, by id.
--
-- log_purge_step_v1 forces index scans in key order, as retention does, and the functions that it
-- calls inherit its settings. They take the partitions of a page as p_pids.

-- Returns, for each partition, the last offset that was written before the cutoff. The scan runs
-- backwards, so it reads only the segments that were written since the purge began.
CREATE OR REPLACE FUNCTION queen.log_purge_bounds_v1(p_pids UUID[], p_cutoff TIMESTAMPTZ)
RETURNS TABLE (r_ord INT, r_pid UUID, r_start BIGINT, r_last BIGINT)
LANGUAGE sql STABLE
AS $$
    SELECT u.ord::INT, u.pid, p.log_start, COALESCE((
               SELECT s.end_offset FROM queen.log_segments AS s
               WHERE s.partition_id = u.pid AND s.base_offset >= p.log_start AND s.created_at < p_cutoff
               ORDER BY s.base_offset DESC
               LIMIT 1), p.log_start - 1)
    FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord)
    CROSS JOIN LATERAL (SELECT x.log_start FROM queen.log_partitions AS x WHERE x.id = u.pid OFFSET 0) AS p
$$;

-- Moves the cursors of locked partitions past the offsets p_lasts, and ends their leases, waits and
-- halts. It also clears older failure records, whose error text may quote a payload. Returns the
-- groups that had a lease or a hold, because brokers have set those partitions aside.
CREATE OR REPLACE FUNCTION queen.log_purge_cursors_v1(p_queue_id UUID, p_pids UUID[], p_lasts BIGINT[], p_cutoff TIMESTAMPTZ)
RETURNS TEXT[]
LANGUAGE plpgsql
AS $$
DECLARE
    v_group  RECORD;
    v_groups TEXT[] := '{}';
BEGIN
    PERFORM queen.log_lock_ranges_v1(p_pids, NULL);
    -- The lateral join finds the cursors by key. With one ORDER BY for both columns, the planner
    -- would read the whole index in order. A locked row keeps its ctid.
    FOR v_group IN
        SELECT c.consumer_group AS name, array_agg(c.partition_id) AS pids, array_agg(least(u.last, c.range_end)) AS lasts,
               array_agg(c.row_id) AS row_id,
               bool_or(c.blocked) AS blocked
        FROM (SELECT * FROM unnest(p_pids, p_lasts) AS x (pid, last) ORDER BY x.pid) AS u
        CROSS JOIN LATERAL (
            SELECT x.ctid AS row_id, x.partition_id, x.consumer_group, x.range_end,
                   num_nonnulls(x.worker_id, x.retry_at, x.halted_offset, x.given_up_offset) > 0 AS blocked
            FROM queen.log_consumers AS x
            WHERE x.partition_id BETWEEN u.pid AND queen.log_last_cursor_id_v1(u.pid)
              AND (x.committed < least(u.last, x.range_end) OR x.failed_at < p_cutoff)
            ORDER BY x.partition_id, x.consumer_group COLLATE "C"
            FOR UPDATE
        ) AS c
        GROUP BY c.consumer_group
    LOOP
        UPDATE queen.log_consumers AS c
        SET committed = u.last, batch_end = NULL, worker_id = NULL, lease_expires_at = NULL, lease_acquired_at = NULL,
            attempt_offset = NULL, attempt_count = 0, implicit_acks = NULL, superseded = queen.log_supersede_v1(c.superseded, c.worker_id),
            skipped = CASE WHEN c.assigned_end > c.committed THEN queen.log_skipped_merged_v1(c.skipped, jsonb_build_array(jsonb_build_array(c.committed + 1, u.last, 'unknown')))
                           ELSE queen.log_skipped_after_v1(c.skipped, c.committed, u.last, 'unknown') END,
            total_consumed = queen.log_total_consumed_v1(c), retry_at = COALESCE(queen.log_due_again_v1(c.range_end, u.last), c.retry_at)
        FROM unnest(v_group.row_id, v_group.lasts) AS u (row_id, last)
        WHERE c.ctid = u.row_id AND c.committed < u.last;
        PERFORM queen.log_release_holds_v1(v_group.pids, v_group.name);
        CONTINUE WHEN NOT v_group.blocked;
        v_groups := v_groups || v_group.name;
        -- Seeding holds this row while it may wait for a cursor, so waiting for it could deadlock.
        PERFORM FROM queen.consumer_groups_metadata AS m
        WHERE m.queue_id = p_queue_id AND m.consumer_group = v_group.name AND m.partition_name = ''
        FOR NO KEY UPDATE SKIP LOCKED;
        IF FOUND THEN
            PERFORM queen.log_group_moved_v1(p_queue_id, v_group.name);
        END IF;
    END LOOP;
    RETURN v_groups;
END
$$;

-- Deletes up to p_rows segments and about 32 MiB, but at least one segment. It updates log_start and
-- the age watermark as log_retention_step_v1 does, but for all partitions in one statement.
--
-- The segments are chosen before any lock is taken, so that only the partitions up to the last of
-- them are locked. Their cursors move past all that the purge will delete, because a group must not
-- get the messages behind a halted one between two steps.
--
-- On a full disk, a step on one partition leaves out the updates that do not fit, as retention does. A step on several
-- fails instead, and the caller goes on with one at a time, because each commit frees the room for the next update.
CREATE OR REPLACE FUNCTION queen.log_purge_messages_v1(
    p_queue_id UUID, p_pids UUID[], p_cutoff TIMESTAMPTZ, p_rows INT,
    OUT r_deleted BIGINT, OUT r_resume INT, OUT r_groups TEXT[])
LANGUAGE plpgsql
AS $$
DECLARE
    v_pids   UUID[] := '{}';
    v_lasts  BIGINT[] := '{}';
    v_ends   BIGINT[] := '{}'; -- the last offset that this step deletes
    v_rows   BIGINT := p_rows;
    v_bytes  BIGINT := 33554432;
    v_bound  RECORD;
    v_chosen RECORD;
BEGIN
    FOR v_bound IN SELECT * FROM queen.log_purge_bounds_v1(p_pids, p_cutoff) LOOP
        SELECT COALESCE(max(c.end_offset), v_bound.r_start - 1) AS last, count(*) AS n, COALESCE(sum(c.size), 0) AS size INTO v_chosen
        FROM (
            SELECT s.end_offset, octet_length(s.blob) AS size,
                   sum(octet_length(s.blob)) OVER (ORDER BY s.base_offset ROWS UNBOUNDED PRECEDING) AS total
            FROM queen.log_segments AS s
            WHERE s.partition_id = v_bound.r_pid AND s.base_offset BETWEEN v_bound.r_start AND v_bound.r_last
            ORDER BY s.base_offset
            LIMIT v_rows
        ) AS c
        WHERE c.total - c.size < v_bytes;
        v_pids := v_pids || v_bound.r_pid;
        v_lasts := v_lasts || v_bound.r_last;
        v_ends := v_ends || v_chosen.last;
        v_rows := v_rows - v_chosen.n;
        v_bytes := v_bytes - v_chosen.size;
        IF v_rows <= 0 OR v_bytes <= 0 THEN
            r_resume := v_bound.r_ord;
            EXIT;
        END IF;
    END LOOP;

    PERFORM FROM queen.log_partitions AS p WHERE p.id = ANY (v_pids) ORDER BY p.id FOR NO KEY UPDATE;
    WITH deleted AS (
        DELETE FROM queen.log_segments AS s
        USING unnest(v_pids, v_ends) AS u (pid, last)
        CROSS JOIN LATERAL (SELECT x.log_start FROM queen.log_partitions AS x WHERE x.id = u.pid OFFSET 0) AS b
        WHERE s.partition_id = u.pid AND s.base_offset BETWEEN b.log_start AND u.last
        RETURNING s.end_offset - s.base_offset + 1 AS n
    )
    SELECT COALESCE(sum(d.n), 0) INTO r_deleted FROM deleted AS d;
    BEGIN
        r_groups := queen.log_purge_cursors_v1(p_queue_id, v_pids, v_lasts, p_cutoff);
    EXCEPTION WHEN disk_full THEN
        IF cardinality(p_pids) > 1 THEN
            RAISE;
        END IF;
    END;
    BEGIN
        PERFORM queen.sqs_trim_v1(p_queue_id, v_pids, v_lasts);
        UPDATE queen.log_partitions AS p
        SET log_start = u.last + 1, purged_below = u.last + 1, oldest_live_at = (
            SELECT s.created_at FROM queen.log_segments AS s
            WHERE s.partition_id = u.pid AND s.base_offset > u.last
            ORDER BY s.base_offset
            LIMIT 1)
        FROM unnest(v_pids, v_ends) AS u (pid, last)
        WHERE p.id = u.pid AND p.log_start <= u.last;
    EXCEPTION WHEN disk_full THEN
        IF cardinality(p_pids) > 1 THEN
            RAISE;
        END IF;
        PERFORM queen.log_move_offsets_v1(v_pids[1], v_ends[1] + 1, NULL, v_ends[1] + 1);
    END;
END
$$;

-- Lists the dead letters or traces that a purge deletes, in the order of the partitions. A dead
-- letter that was stored after the cutoff is included if its message has been purged. With p_queue, the traces of its
-- removed partitions follow, or of those named p_partition.
CREATE OR REPLACE FUNCTION queen.log_purge_rows_v1(p_what TEXT, p_pids UUID[], p_cutoff TIMESTAMPTZ, p_queue UUID, p_partition TEXT)
RETURNS TABLE (r_ord INT, r_id UUID)
LANGUAGE sql STABLE
AS $$
    SELECT u.ord::INT, x.id
    FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord)
    CROSS JOIN LATERAL (
        SELECT d.id FROM queen.log_dlq AS d
        WHERE p_what = 'deadLetters' AND d.partition_id = u.pid
          AND (d.failed_at < p_cutoff OR d."offset" >= 0 AND d."offset" < (SELECT p.log_start FROM queen.log_partitions AS p WHERE p.id = u.pid))
        UNION ALL
        SELECT t.id FROM queen.message_traces AS t
        WHERE p_what = 'traces' AND t.partition_id = u.pid AND t.created_at < p_cutoff
        OFFSET 0
    ) AS x
    UNION ALL
    SELECT greatest(cardinality(p_pids), 1), t.id FROM queen.message_traces AS t
    WHERE p_what = 'traces' AND t.queue_id = p_queue AND (p_partition IS NULL OR t.partition_name = p_partition)
      AND (t.created_at < p_cutoff) IS TRUE -- keeps the planner off the index of all queues' times
      AND NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = t.partition_id)
$$;

-- Runs one step of a purge: it deletes, or with p_dry_run counts, the 'messages', 'deadLetters' or
-- 'traces' of up to p_partitions partitions whose names are not below p_from. A step deletes at most
-- p_rows rows. r_next is p_from for the next step, or NULL after the last one. r_missing is 'queue'
-- or 'partition' if there is no such object.
--
-- Only what was written before the cutoff is deleted. The first step passes NULL and returns the
-- cutoff for the others. It is the current time, unless the clock has stepped back and stored
-- segments lie ahead of it.
CREATE OR REPLACE FUNCTION queen.log_purge_step_v1(
    p_tenant      UUID,
    p_queue       TEXT,
    p_partition   TEXT, -- NULL: all
    p_what        TEXT,
    p_dry_run     BOOLEAN,
    p_cutoff      TIMESTAMPTZ,
    p_from        TEXT,
    p_partitions  INT,
    p_rows        INT,
    OUT r_missing TEXT,
    OUT r_cutoff  TIMESTAMPTZ,
    OUT r_next    TEXT,
    OUT r_deleted BIGINT,
    OUT r_groups  TEXT[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_queue  UUID;
    v_pids   UUID[];
    v_names  TEXT[];
    v_ids    UUID[];
    v_resume INT;
    v_removed UUID; -- the queue, in the step for its last partitions
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    r_deleted := 0;
    SELECT q.id INTO v_queue FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND q.name = p_queue FOR KEY SHARE;
    IF NOT FOUND THEN
        r_missing := 'queue';
        RETURN;
    END IF;
    r_cutoff := p_cutoff;
    IF r_cutoff IS NULL THEN
        SELECT CASE WHEN w.at > clock_timestamp() THEN w.at + INTERVAL '2 seconds' ELSE clock_timestamp() END INTO r_cutoff
        FROM (SELECT max(queen.log_written_at_v1(p.last_write_at, p.written_at)) FROM queen.log_partitions AS p
              WHERE p.queue_id = v_queue AND p.last_write_at >= now() - queen.log_write_lag_v1()) AS w (at);
    END IF;
    IF p_partition IS NULL THEN
        SELECT array_agg(l.id ORDER BY l.name), array_agg(l.name ORDER BY l.name) INTO v_pids, v_names
        FROM (
            SELECT p.id, p.name FROM queen.log_partitions AS p
            WHERE p.queue_id = v_queue AND p.name >= p_from
            ORDER BY p.name
            LIMIT p_partitions + 1
        ) AS l;
        v_pids := v_pids[:p_partitions];
    ELSE
        SELECT array_agg(p.id), array_agg(p.name) INTO v_pids, v_names FROM queen.log_logs_named_v1(v_queue, p_partition) AS p WHERE p.name >= p_from;
        v_pids := v_pids[:p_partitions];
        -- After the first step, cleanup may have removed the emptied partition.
        IF v_pids IS NULL AND p_cutoff IS NULL
           AND NOT EXISTS (SELECT FROM queen.message_traces AS t WHERE t.queue_id = v_queue AND t.partition_name = p_partition) THEN
            r_missing := 'partition';
            RETURN;
        END IF;
    END IF;

    v_removed := CASE WHEN v_names[p_partitions + 1] IS NULL THEN v_queue END;
    IF p_what = 'messages' AND p_dry_run THEN
        SELECT COALESCE(sum(b.r_last - b.r_start + 1), 0) INTO r_deleted FROM queen.log_purge_bounds_v1(v_pids, r_cutoff) AS b;
    ELSIF p_what = 'messages' THEN
        SELECT m.r_deleted, m.r_resume, m.r_groups INTO r_deleted, v_resume, r_groups
        FROM queen.log_purge_messages_v1(v_queue, v_pids, r_cutoff, p_rows) AS m;
        BEGIN
            UPDATE queen.sqs_queues AS s SET dedup_epoch = s.dedup_epoch + 1 WHERE s.queue_id = v_queue AND p_partition IS NULL AND p_from = '';
        EXCEPTION WHEN disk_full THEN
            NULL; -- the deduplication ids then last until they expire
        END;
    ELSIF p_dry_run THEN
        SELECT count(*) INTO r_deleted FROM queen.log_purge_rows_v1(p_what, v_pids, r_cutoff, v_removed, p_partition);
    ELSE
        SELECT array_agg(x.r_id), CASE WHEN count(*) = p_rows THEN max(x.r_ord) END INTO v_ids, v_resume
        FROM (SELECT * FROM queen.log_purge_rows_v1(p_what, v_pids, r_cutoff, v_removed, p_partition) LIMIT p_rows) AS x;
        IF p_what = 'traces' THEN
            -- The index scan visits the rows by id. FOR UPDATE would need the right to update traces.
            DELETE FROM queen.message_traces AS t WHERE t.id = ANY (v_ids);
        ELSE
            DELETE FROM queen.log_dlq AS d
            WHERE d.id = ANY (ARRAY(SELECT l.id FROM queen.log_dlq AS l WHERE l.id = ANY (v_ids) ORDER BY l.id FOR UPDATE));
        END IF;
        GET DIAGNOSTICS r_deleted = ROW_COUNT;
    END IF;
    r_next := CASE WHEN v_resume IS NULL THEN v_names[p_partitions + 1] ELSE COALESCE(v_names[v_resume], p_from) END;
END
$$;
