-- Finding, renewing, reading and transferring leases.
--
-- Locks: a renewal takes log_consumers rows FOR UPDATE in the order given in 005_log_ack.sql. A transfer
-- takes them FOR UPDATE SKIP LOCKED and updates each twice, so it also takes the partition rows FOR KEY
-- SHARE. The other functions take none.
--
-- Re-applying is safe because each function is replaced, or dropped and created in one transaction.

-- Returns the cursors on which the workers hold live leases, by scanning all cursors. An index on
-- worker_id would prevent HOT updates and add over half to the WAL of every lease and ack, while few
-- leases are ever renewed. A broker knows the cursors of the leases it granted. It looks up any other
-- lease only once, and batches those lookups.
CREATE OR REPLACE FUNCTION queen.log_find_leases_v1(p_workers TEXT[])
RETURNS TABLE (worker_id TEXT, partition_id UUID, consumer_group TEXT)
LANGUAGE sql VOLATILE
AS $$
    SELECT c.worker_id, c.partition_id, c.consumer_group
    FROM queen.log_consumers AS c
    WHERE c.worker_id = ANY (p_workers) AND c.worker_id <> '' AND c.lease_expires_at > statement_timestamp()
$$;

-- Renews the live leases of a worker on the given cursors. It never shortens a lease or revives an
-- expired one. Without p_wait, locked cursors are skipped, and "locked" is their number if there are any.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_renew_lanes_v1(TEXT, INTEGER, UUID[], TEXT[]);
CREATE OR REPLACE FUNCTION queen.log_renew_lanes_v1(
    p_worker TEXT, p_seconds INTEGER, p_pids UUID[], p_groups TEXT[], p_wait BOOLEAN DEFAULT TRUE)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_now     TIMESTAMPTZ := clock_timestamp();
    v_until   TIMESTAMPTZ := v_now + make_interval(secs => greatest(COALESCE(p_seconds, 60), 1));
    v_renewed INT;
    v_locked  INT;
    v_expires TIMESTAMPTZ;
BEGIN
    p_pids := queen.log_hide_deleted_v1(p_pids);
    IF p_wait THEN
        PERFORM FROM unnest(p_pids, p_groups) AS u (pid, grp)
        JOIN queen.log_consumers AS c ON c.partition_id = u.pid AND c.consumer_group = u.grp
        WHERE c.worker_id = p_worker AND p_worker <> '' AND c.lease_expires_at > v_now
        ORDER BY c.partition_id, c.consumer_group COLLATE "C"
        FOR UPDATE OF c;
    END IF;
    WITH live AS MATERIALIZED (
        SELECT DISTINCT c.partition_id, c.consumer_group
        FROM unnest(p_pids, p_groups) AS u (pid, grp)
        CROSS JOIN LATERAL queen.log_consumer_of_v1(u.pid, u.grp) AS c
        WHERE c.worker_id = p_worker AND p_worker <> '' AND c.lease_expires_at > v_now
    ), held AS (
        SELECT c.partition_id, c.consumer_group
        FROM live AS l
        JOIN queen.log_consumers AS c USING (partition_id, consumer_group)
        WHERE c.worker_id = p_worker AND c.lease_expires_at > v_now
        FOR UPDATE OF c SKIP LOCKED
    ), renewed AS (
        UPDATE queen.log_consumers AS c
        SET lease_expires_at = greatest(c.lease_expires_at, v_until),
            lease_renewal = CASE WHEN v_until > c.lease_expires_at THEN tstzrange(v_now, v_until) ELSE c.lease_renewal END
        FROM held AS h
        WHERE c.partition_id = h.partition_id AND c.consumer_group = h.consumer_group
        RETURNING c.lease_expires_at
    )
    SELECT count(*), (SELECT count(*) FROM live) - count(*), min(r.lease_expires_at) INTO v_renewed, v_locked, v_expires FROM renewed AS r;
    RETURN jsonb_build_object('renewed', v_renewed, 'expiresAt', queen.iso_us_v1(v_expires))
        || CASE WHEN v_locked > 0 THEN jsonb_build_object('locked', v_locked) ELSE '{}' END;
END
$$;
COMMIT;

-- Renews every live lease of a worker.
CREATE OR REPLACE FUNCTION queen.log_renew_lease_v1(p_worker TEXT, p_seconds INTEGER)
RETURNS JSONB
LANGUAGE sql VOLATILE
AS $$
    SELECT queen.log_renew_lanes_v1(p_worker, p_seconds, array_agg(f.partition_id), array_agg(f.consumer_group))
    FROM queen.log_find_leases_v1(ARRAY[p_worker]) AS f
$$;

-- Returns the committed offset of a group, or NULL if it has no cursor.
CREATE OR REPLACE FUNCTION queen.log_cursor_v1(p_partition_id UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.committed FROM queen.log_consumers AS c WHERE c.partition_id = p_partition_id AND c.consumer_group = p_group
$$;

-- Returns the end of the batch that a worker holds under a live lease, if the batch has p_count messages
-- and none is committed. Otherwise it returns NULL.
CREATE OR REPLACE FUNCTION queen.log_batch_end_v1(p_partition_id UUID, p_group TEXT, p_worker TEXT, p_count INTEGER)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.batch_end FROM queen.log_consumers AS c
    WHERE c.partition_id = p_partition_id AND c.consumer_group = p_group
      AND c.worker_id = p_worker AND c.lease_expires_at >= statement_timestamp()
      AND c.committed < c.attempt_offset AND CASE WHEN c.conflated THEN 1 ELSE c.batch_end - c.attempt_offset + 1 END = p_count
$$;

-- Reports whether the hash of p_first has been purged from the sidecar. If so, it also returns the
-- segments that hold p_first to p_last, from which the caller can decode the ids.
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

-- Acknowledges whole batches and leases each partition again at once, for a broker of generation 5
-- that has the next messages in memory. p_next is the new lease id and p_until the end of the new
-- batch, which must lie in the one segment that p_bases and p_times identify. No cursor may occur twice.
--
-- A row is left unchanged if its cursor is locked, if its lease is not the one described, or if the
-- claim yields any other batch. handed holds the positions of the other rows, and lasts the last
-- offsets of their partitions.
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
AS $$
DECLARE
    v_last BIGINT;
BEGIN
    FOR i IN 1..COALESCE(cardinality(p_pids), 0) LOOP
        PERFORM FROM queen.log_consumers AS c
        WHERE c.partition_id = p_pids[i] AND c.consumer_group = p_groups[i] AND c.worker_id = p_workers[i] AND c.batch_end = p_ends[i]
        FOR UPDATE SKIP LOCKED;
        CONTINUE WHEN NOT FOUND OR p_until[i] <= p_ends[i];
        BEGIN
            CONTINUE WHEN queen.log_ack_at_v1(p_pids[i], p_groups[i], p_workers[i], p_ends[i], TRUE, p_counts[i], TRUE) -> 'ok' <> 'true';
            SELECT c.r_last_offset INTO STRICT v_last
            FROM queen.log_claim_v1(p_groups[i], ARRAY[p_pids[i]], NULL, NULL, ARRAY[p_next[i]], ARRAY[LEAST(p_until[i] - p_ends[i], 2147483647)::int],
                                    '{9223372036854775807}', ARRAY[p_leases[i]], ARRAY[p_skip[i]], FALSE, 1, FALSE, NULL, NULL) AS c
            WHERE c.r_pid IS NOT NULL AND c.r_base = p_bases[i] AND c.r_created_at = p_times[i]
              AND c.r_base + c.r_start_idx = p_ends[i] + 1 AND c.r_take = p_until[i] - p_ends[i];
            handed := handed || i;
            lasts := lasts || v_last;
        EXCEPTION WHEN no_data_found THEN
            NULL; -- the ack and the claim of this row are rolled back
        END;
    END LOOP;
END
$$;
