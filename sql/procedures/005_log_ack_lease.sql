-- Renewing, reading and transferring leases.
--
-- Locks and re-applying: see 005_log_ack.sql.

-- The cursors on which workers hold live leases, by one pass over all cursors:
-- 50 to 60 ms of CPU for a million (180 MB). There is no index of workers: with it a lease and its ack
-- cost 800 bytes of WAL, without it 510, and two index entries each (they are no
-- HOT updates then), while few leases are ever renewed. A broker knows the cursors
-- of the leases it has given out, and asks for others once in the life of a
-- lease, all that it is asked for at the time together.
CREATE OR REPLACE FUNCTION queen.log_find_leases_v1(p_workers TEXT[])
RETURNS TABLE (worker_id TEXT, partition_id UUID, consumer_group TEXT)
LANGUAGE sql VOLATILE
AS $$
    SELECT c.worker_id, c.partition_id, c.consumer_group
    FROM queen.log_consumers AS c
    WHERE c.worker_id = ANY (p_workers) AND c.worker_id <> '' AND c.lease_expires_at > statement_timestamp()
$$;

-- Renews the live leases of a worker on the cursors at which they can be. Never
-- shortens one, never revives one.
CREATE OR REPLACE FUNCTION queen.log_renew_lanes_v1(p_worker TEXT, p_seconds INTEGER, p_pids UUID[], p_groups TEXT[])
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_now     TIMESTAMPTZ := clock_timestamp();
    v_renewed INT;
    v_expires TIMESTAMPTZ;
BEGIN
    WITH held AS (
        SELECT c.partition_id, c.consumer_group
        FROM unnest(p_pids, p_groups) AS u (pid, grp)
        JOIN queen.log_consumers AS c ON c.partition_id = u.pid AND c.consumer_group = u.grp
        WHERE c.worker_id = p_worker AND p_worker <> '' AND c.lease_expires_at > v_now
        ORDER BY c.partition_id, c.consumer_group COLLATE "C"
        FOR UPDATE OF c
    ), renewed AS (
        UPDATE queen.log_consumers AS c
        SET lease_expires_at = greatest(c.lease_expires_at,
                v_now + make_interval(secs => greatest(COALESCE(p_seconds, 60), 1)))
        FROM held AS h
        WHERE c.partition_id = h.partition_id AND c.consumer_group = h.consumer_group
        RETURNING c.lease_expires_at
    )
    SELECT count(*), min(r.lease_expires_at) INTO v_renewed, v_expires FROM renewed AS r;
    RETURN jsonb_build_object('renewed', v_renewed, 'expiresAt', queen.iso_us_v1(v_expires));
END
$$;

-- Renews every live lease of a worker, wherever it is.
CREATE OR REPLACE FUNCTION queen.log_renew_lease_v1(p_worker TEXT, p_seconds INTEGER)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_renew_lanes_v1(p_worker, p_seconds, array_agg(f.partition_id), array_agg(f.consumer_group))
    FROM queen.log_find_leases_v1(ARRAY[p_worker]) AS f
$$;

-- Where the cursor of a group is; NULL when it has none.
CREATE OR REPLACE FUNCTION queen.log_cursor_v1(p_partition_id UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.committed FROM queen.log_consumers AS c WHERE c.partition_id = p_partition_id AND c.consumer_group = p_group
$$;

-- The end of the batch that a worker holds under a live lease, if it has p_count messages
-- and none of them is committed; else NULL.
CREATE OR REPLACE FUNCTION queen.log_batch_end_v1(p_partition_id UUID, p_group TEXT, p_worker TEXT, p_count INTEGER)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.batch_end FROM queen.log_consumers AS c
    WHERE c.partition_id = p_partition_id AND c.consumer_group = p_group
      AND c.worker_id = p_worker AND c.lease_expires_at >= statement_timestamp()
      AND c.committed < c.attempt_offset AND c.batch_end - c.attempt_offset + 1 = p_count
$$;

-- Whether the sidecar has lost the hash of p_first, and then the segments that hold offsets
-- from there to p_last: the ids are in them too, for a caller who can read them.
CREATE OR REPLACE FUNCTION queen.log_purged_span_v1(
    p_pid UUID, p_first BIGINT, p_last BIGINT,
    OUT r_purged BOOLEAN, OUT r_bases BIGINT[], OUT r_ends BIGINT[], OUT r_blobs BYTEA[])
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    r_purged := (SELECT s.hashes IS NULL FROM queen.log_span_hashes_v1(p_pid, p_first - 1, p_first) AS s)
        OR EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = p_pid AND p.txns_start > p_first);
    IF r_purged THEN
        SELECT array_agg(g.base_offset), array_agg(g.end_offset), array_agg(g.blob) INTO r_bases, r_ends, r_blobs
        FROM queen.log_segments AS g
        WHERE g.partition_id = p_pid AND g.base_offset <= p_last
          AND g.base_offset >= COALESCE((SELECT h.r_base FROM queen.log_segment_at_v1(p_pid, p_first) AS h), p_first);
    END IF;
END
$$;

-- Ends leased batches and leases each partition anew in the same update, to a consumer whose
-- next messages the caller has in memory: p_next is that consumer's lease id, p_until
-- the end of his batch, which lies in the one segment that p_bases and p_times name.
-- A row whose lease is not as the caller thinks, or whose next messages may not be
-- delivered as they are (retention took them, the segment is not the one that comes
-- next, the queue holds messages back), is left as it is; so is one that somebody has
-- locked. No cursor is named twice.
--
-- handed are the places of the rows, lasts the newest offsets of their partitions. What is
-- left is for log_ack_multi_v1 and log_pop_multi_v1, which do the same in two statements.
-- Whether the group has its record for the queue is not asked, since nothing is seeded
-- here: a handover serves a pop that waits, for which log_hotlist_watch_v1 looks at that.
--
-- Consumers of single messages wait for this call once for each message, and most of its
-- time goes to starting the nodes of its plan: hence subscripts (there are few rows), and
-- no aggregate. The subqueries, OFFSET 0 and the settings make every plan look each row up
-- by its key, also one that a session has made, and keeps, while the tables were empty. A
-- cursor is locked last, so that nothing is locked that is refused.
CREATE OR REPLACE FUNCTION queen.log_handover_v1(
    p_pids    UUID[],
    p_groups  TEXT[],
    p_ends    BIGINT[],
    p_workers TEXT[],
    p_counts  INT[],
    p_next    TEXT[],
    p_until   BIGINT[],
    p_leases  INT[],
    p_bases   BIGINT[],
    p_times   TIMESTAMPTZ[],
    p_skip    BOOLEAN[],
    OUT handed INT[],
    OUT lasts  BIGINT[]
)
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now  TIMESTAMPTZ := clock_timestamp();
    v_row  INT;
    v_last BIGINT;
BEGIN
    FOR v_row, v_last IN
        UPDATE queen.log_consumers AS c
        SET committed = p_ends[i], batch_end = p_until[i], worker_id = p_next[i], lease_acquired_at = v_now,
            lease_expires_at = v_now + INTERVAL '1 second' * q.lease,
            batch_retry_count = 0, attempt_offset = p_ends[i] + 1, attempt_count = 1,
            total_consumed = c.total_consumed + greatest(p_counts[i], 0)
        FROM generate_subscripts(p_pids, 1) AS i
        CROSS JOIN LATERAL (
            SELECT p.last_offset, (
                SELECT CASE WHEN p_leases[i] > 0 THEN p_leases[i] WHEN y.lease_time > 0 THEN y.lease_time ELSE 60 END
                FROM queen.queues AS y
                WHERE y.id = p.queue_id AND COALESCE(y.delayed_processing, 0) <= 0 AND (p_skip[i] OR COALESCE(y.window_buffer, 0) <= 0)) AS lease
            FROM queen.log_partitions AS p
            WHERE p.id = p_pids[i] AND p_bases[i] <= p_ends[i] + 1 AND p_until[i] > p_ends[i] AND (
                SELECT s.created_at = p_times[i] AND s.end_offset >= p_until[i]
                FROM queen.log_segments AS s WHERE s.partition_id = p.id AND s.base_offset = p_bases[i])
            OFFSET 0) AS q
        WHERE c.ctid = (
            SELECT h.ctid FROM queen.log_consumers AS h
            WHERE h.partition_id = p_pids[i] AND h.consumer_group = p_groups[i] AND q.lease IS NOT NULL
              AND h.worker_id = p_workers[i] AND h.lease_expires_at >= v_now AND h.batch_end = p_ends[i] AND h.committed < h.attempt_offset
            FOR UPDATE SKIP LOCKED)
        RETURNING i, q.last_offset
    LOOP
        handed := handed || v_row;
        lasts := lasts || v_last;
    END LOOP;
END
$$;
