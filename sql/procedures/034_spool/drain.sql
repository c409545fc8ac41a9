-- The disk spool of the brokers: how far each spool file is drained, and the fences that keep an
-- abandoned push from committing after a retry or the spool has taken over its messages.
--
-- Locks: spool_drain_v1 locks the row of its file and then takes the locks of log_push_multi_v1.
-- spool_check_fences_v1 takes shared advisory locks in ascending order, before those of a push, and
-- spool_revoke_fence_v1 takes one of them exclusively while it holds no other. The purge of fences skips locked rows.

-- Raises an error if one of the fences, which must ascend, was revoked. Otherwise they cannot be revoked
-- until the transaction ends.
CREATE OR REPLACE FUNCTION queen.spool_check_fences_v1(p_fences BIGINT[])
RETURNS BOOLEAN
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_fence  BIGINT;
    v_locked BOOLEAN;
BEGIN
    FOREACH v_fence IN ARRAY p_fences LOOP
        v_locked := pg_advisory_xact_lock_shared(v_fence) IS NOT NULL; -- PERFORM would start the executor
    END LOOP;
    PERFORM FROM queen.spool_fences AS f WHERE f.id = ANY (p_fences);
    IF FOUND THEN
        RAISE EXCEPTION 'QSPOOL the broker has abandoned this push' USING ERRCODE = 'serialization_failure';
    END IF;
    RETURN TRUE;
END
$$;

-- Waits for the pushes that have passed a fence, and rejects all later ones. It always writes, so a
-- broker also calls it, with a fence that no push uses, to test whether the database can commit.
CREATE OR REPLACE FUNCTION queen.spool_revoke_fence_v1(p_fence BIGINT)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(p_fence);
    INSERT INTO queen.spool_fences (id, revoked_at) VALUES (p_fence, now())
    ON CONFLICT (id) DO UPDATE SET revoked_at = EXCLUDED.revoked_at;
    PERFORM queen.spool_purge_fences_v1(); -- nothing else does without a spool
    RETURN TRUE;
END
$$;

-- Returns how far a file is drained. It waits for a drain of that file that is still running.
CREATE OR REPLACE FUNCTION queen.spool_position_v1(p_file UUID)
RETURNS BIGINT
LANGUAGE sql
AS $$
    INSERT INTO queen.spool_files AS f (id) VALUES (p_file)
    ON CONFLICT (id) DO UPDATE SET drained_bytes = f.drained_bytes
    RETURNING f.drained_bytes
$$;

-- Stores the segments that contain the bytes p_from to p_to of a file, and records the new position.
-- It does all of that or nothing, and returns the results of log_push_multi_v1. If one of them names
-- duplicates, nothing was stored. It returns NULL if the position was not p_from. p_last says that
-- the file ends at p_to. The other parameters are those of log_push_multi_v1.
CREATE OR REPLACE FUNCTION queen.spool_drain_v1(
    p_file          UUID,
    p_from          BIGINT,
    p_to            BIGINT,
    p_last          BOOLEAN,
    p_queues        TEXT[],
    p_partitions    TEXT[],
    p_msg_counts    INT[],
    p_hashes        BYTEA[],
    p_verified      BIGINT[],
    p_blobs         BYTEA[],
    p_tenants       UUID[],
    p_pids          UUID[],
    p_windows       INT[],
    p_suspect_segs  INT[],
    p_suspect_bases BIGINT[],
    p_wait_ms       INT
)
RETURNS JSONB
LANGUAGE plpgsql
AS $$
DECLARE
    v_results JSONB;
BEGIN
    IF queen.spool_position_v1(p_file) <> p_from THEN
        RETURN NULL;
    END IF;
    BEGIN
        v_results := queen.log_push_multi_v1(p_queues, p_partitions, p_msg_counts, p_hashes, p_verified, p_blobs,
            p_tenants, p_pids, p_windows, p_suspect_segs, p_suspect_bases, p_wait_ms);
        IF v_results @? '$[*] ? (@.status != "queued")' THEN
            RAISE EXCEPTION 'undo the other segments' USING ERRCODE = 'QS001';
        END IF;
    EXCEPTION WHEN SQLSTATE 'QS001' THEN
        RETURN v_results;
    END;
    UPDATE queen.spool_files AS f SET drained_bytes = p_to, finished_at = CASE WHEN p_last THEN now() END WHERE f.id = p_file;
    RETURN v_results;
END
$$;

-- Deletes the rows of finished files and of fences that are older than 30 days.
CREATE OR REPLACE FUNCTION queen.spool_purge_v1()
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    DELETE FROM queen.spool_files AS f WHERE f.id IN (
        SELECT o.id FROM queen.spool_files AS o WHERE o.finished_at < now() - INTERVAL '30 days' FOR UPDATE SKIP LOCKED);
    SELECT queen.spool_purge_fences_v1();
    SELECT TRUE
$$;

-- Describes what was written to a partition in the last p_seconds, for the search after a push whose response was lost.
-- That is the offsets r_first to r_last, of which those from r_sidecar on have sidecar rows. A missing partition has the
-- nil UUID and no offsets. r_complete is false if further messages of that time may have been deleted without a trace.
-- r_deduplicated says that all of that time is within the queue's dedup window.
CREATE OR REPLACE FUNCTION queen.log_recent_writes_v1(
    p_tenant UUID, p_queue TEXT, p_partition TEXT, p_seconds FLOAT8,
    OUT r_pid UUID, OUT r_first BIGINT, OUT r_sidecar BIGINT, OUT r_last BIGINT, OUT r_complete BOOLEAN, OUT r_deduplicated BOOLEAN)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    c_slack CONSTANT INT := 5; -- seconds, in case a clock was adjusted meanwhile
    v_since TIMESTAMPTZ := now() - make_interval(secs => p_seconds + c_slack);
    p       RECORD;
BEGIN
    r_complete := NOT EXISTS (
        SELECT FROM queen.spool_fences AS f
        WHERE f.id = queen.log_deletion_fence_v1(p_tenant, p_queue) AND f.revoked_at >= now() - make_interval(secs => p_seconds));
    SELECT l.*, q.dedup_window_seconds INTO p
    FROM queen.queues AS q JOIN queen.log_partitions AS l ON l.queue_id = q.id AND l.name = p_partition
    WHERE q.tenant_id = p_tenant AND q.name = p_queue;
    r_pid := COALESCE(p.id, '00000000-0000-0000-0000-000000000000');
    r_last := COALESCE(p.last_offset, -1);
    r_deduplicated := (p.dedup_window_seconds >= p_seconds + c_slack) IS TRUE;
    r_sidecar := COALESCE(queen.log_sidecar_start_v1(p.id, p.txns_start, p.last_offset, v_since), 0);
    r_first := r_sidecar;

    -- Unless an older sidecar row is left, retention may have deleted some of that time. Their segments can outlast them.
    IF r_sidecar = p.txns_start AND r_sidecar > 0 AND queen.log_written_since_v1(p.last_write_at, p.written_at, v_since) THEN
        SELECT least(n.r_next, r_sidecar) INTO r_first FROM queen.log_start_offset_v1(p.id, p.log_start, p.last_offset, NULL, NULL, v_since) AS n;
        -- Retention keeps sidecar rows for the dedup window, and for at least 15 minutes.
        r_complete := r_complete AND (r_first = 0 OR r_first > p.log_start
            OR r_sidecar <= r_last AND p_seconds < greatest(p.dedup_window_seconds, 900));
    END IF;
END
$$;

-- Returns, for each partition, the most transaction ids that a dedup probe without a watermark would
-- read. That is 0 for a partition that does not exist or has no dedup window.
CREATE OR REPLACE FUNCTION queen.spool_probe_sizes_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[])
RETURNS BIGINT[]
LANGUAGE sql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
    SELECT array_agg(COALESCE((
        SELECT p.last_offset - p.txns_start + 1 FROM queen.log_partitions AS p
        WHERE p.queue_id = q.id AND p.name = u.partition AND q.dedup_window_seconds > 0), 0) ORDER BY u.ord)
    FROM unnest(p_tenants, p_queues, p_partitions) WITH ORDINALITY AS u (tenant, queue, partition, ord)
    LEFT JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
$$;

-- Returns the id under which the deletion of a queue is recorded. A push from before that time may have been stored,
-- although nothing of it is left.
CREATE OR REPLACE FUNCTION queen.log_deletion_fence_v1(p_tenant UUID, p_queue TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_queue, uuid_hash_extended(p_tenant, 0)) | (1::BIGINT << 63)
$$;

-- Deletes the fences that are older than 30 days.
CREATE OR REPLACE FUNCTION queen.spool_purge_fences_v1()
RETURNS VOID
LANGUAGE sql
AS $$
    DELETE FROM queen.spool_fences AS f WHERE f.id IN (
        SELECT o.id FROM queen.spool_fences AS o WHERE o.revoked_at < now() - INTERVAL '30 days' FOR UPDATE SKIP LOCKED)
$$;
