-- Finding, renewing, reading and returning leases.
--
-- Locks: a renewal and a return take log_consumers rows FOR UPDATE in the order given in
-- ack.sql. log_isolate_lease_v2 takes one with SKIP LOCKED. The other functions take none.

-- Returns the cursors on which the workers hold live leases, by scanning all cursors. An index on
-- worker_id would prevent HOT updates and add over half to the WAL of every lease and ack, while few
-- leases are ever renewed. A broker knows the cursors of the leases it granted. It looks up any other
-- lease only once, and combines those lookups.
--
-- If old versions take several pages for each cursor, it is cheaper to go from one current version to the next in the index of
-- 001_log_schema/rows.sql. The function tries that first, because statistics may be missing or outdated.
CREATE OR REPLACE FUNCTION queen.log_find_leases_v1(p_workers TEXT[])
RETURNS TABLE (worker_id TEXT, partition_id UUID, consumer_group TEXT)
LANGUAGE plpgsql STABLE -- a cursor has another ctid in a later snapshot
SET plan_cache_mode = force_custom_plan
SET jit = off
AS $$
DECLARE
    c_pages_per_cursor CONSTANT INTEGER := 8;
    v_rows TID[] := queen.log_cursor_rows_v1(pg_relation_size('queen.log_consumers') / current_setting('block_size')::INT / c_pages_per_cursor);
BEGIN
    RETURN QUERY
    SELECT c.worker_id, c.partition_id, c.consumer_group
    FROM (SELECT * FROM queen.log_consumers AS k WHERE v_rows IS NULL UNION ALL SELECT * FROM queen.log_consumers AS k WHERE k.ctid = ANY (v_rows)) AS c
    WHERE c.worker_id = ANY (p_workers) AND c.worker_id <> '' AND c.lease_expires_at > statement_timestamp();
END
$$;

-- Renews the live leases of a worker on the given cursors. It never shortens a lease or revives an
-- expired one. Without p_wait, locked cursors are skipped, and "locked" is their number if there are any.
CREATE OR REPLACE FUNCTION queen.log_renew_lanes_v1(
    p_worker TEXT, p_seconds INTEGER, p_pids UUID[], p_groups TEXT[], p_wait BOOLEAN DEFAULT TRUE)
RETURNS JSONB
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_now     TIMESTAMPTZ := clock_timestamp();
    v_until   TIMESTAMPTZ := v_now + make_interval(secs => greatest(COALESCE(p_seconds, 60), 1));
    v_rows    TID[];
    v_renewed INT;
    v_locked  INT;
    v_expires TIMESTAMPTZ;
BEGIN
    PERFORM queen.require_active_partitions_v1(p_pids);
    p_pids := queen.log_hide_deleted_v1(p_pids);
    IF p_wait THEN
        PERFORM FROM (SELECT u.pid, u.grp FROM unnest(p_pids, p_groups) AS u (pid, grp) ORDER BY u.pid, u.grp COLLATE "C") AS u
        CROSS JOIN LATERAL (
            SELECT FROM queen.log_consumers AS c
            WHERE queen.log_is_cursor_v1(c, u.pid, u.grp) AND c.worker_id = p_worker AND p_worker <> '' AND c.lease_expires_at > v_now
            ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE) AS x;
    END IF;
    SELECT array_agg(x.ctid), count(*) - count(x.ctid) INTO v_rows, v_locked
    FROM (SELECT DISTINCT * FROM unnest(p_pids, p_groups)) AS u (pid, grp)
    CROSS JOIN LATERAL queen.log_consumer_of_v1(u.pid, u.grp) AS l
    LEFT JOIN LATERAL (
        SELECT c.ctid FROM queen.log_consumers AS c
        WHERE queen.log_is_cursor_v1(c, l.partition_id, l.consumer_group) AND c.worker_id = p_worker AND c.lease_expires_at > v_now
        ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE SKIP LOCKED) AS x ON TRUE
    WHERE l.worker_id = p_worker AND p_worker <> '' AND l.lease_expires_at > v_now;
    WITH renewed AS (
        UPDATE queen.log_consumers AS c
        SET lease_expires_at = greatest(c.lease_expires_at, v_until),
            lease_renewal = CASE WHEN v_until > c.lease_expires_at THEN tstzrange(v_now, v_until) ELSE c.lease_renewal END,
            writes = c.writes + 1, epoch = queen.log_epoch_v1(c.writes)
        WHERE c.ctid = ANY (v_rows)
        RETURNING c.lease_expires_at
    )
    SELECT count(*), min(r.lease_expires_at) INTO v_renewed, v_expires FROM renewed AS r;
    RETURN jsonb_build_object('renewed', v_renewed, 'expiresAt', queen.iso_us_v1(v_expires))
        || CASE WHEN v_locked > 0 THEN jsonb_build_object('locked', v_locked) ELSE '{}' END;
END
$$;

-- Returns the committed offset of a group, or NULL if it has no cursor.
CREATE OR REPLACE FUNCTION queen.log_cursor_v1(p_partition_id UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.committed FROM queen.log_consumer_of_v1(p_partition_id, p_group) AS c
$$;

-- Returns the end of the batch that a worker holds under a live lease, if the batch has p_count messages
-- and none is committed. Otherwise it returns NULL.
CREATE OR REPLACE FUNCTION queen.log_batch_end_v1(p_partition_id UUID, p_group TEXT, p_worker TEXT, p_count INTEGER)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT c.batch_end FROM queen.log_consumer_of_v1(p_partition_id, p_group) AS c
    WHERE c.worker_id = p_worker AND c.lease_expires_at >= statement_timestamp()
      AND c.committed < c.attempt_offset AND CASE WHEN c.conflated THEN 1 ELSE c.batch_end - c.attempt_offset + 1 END = p_count
$$;

-- Ends leases whose messages reached no consumer, and takes back their delivery attempt and allowance. An autoAck claim of a round is
-- undone too, unless its cursor has moved on. The arrays have an element for each cursor of a lease. The cursors of the
-- leases in p_lost are searched for. Those can be thousands, so each cursor is looked up in an object, from the hash of a lease to
-- its id. A join would be planned as a nested loop while the table has no statistics.
CREATE OR REPLACE FUNCTION queen.log_return_leases_v1(p_workers TEXT[], p_pids UUID[], p_groups TEXT[], p_lost TEXT[])
RETURNS TABLE (r_tenant UUID, r_queue TEXT, r_partition TEXT, r_pid UUID, r_group TEXT)
LANGUAGE sql VOLATILE
SET jit = off
AS $$
    SELECT queen.register_writer_v1();
    WITH lost AS MATERIALIZED (
        SELECT jsonb_object_agg(hashtextextended(w.id, 0), w.id) AS ids FROM unnest(p_lost) AS w (id)
    ), leases AS MATERIALIZED (
        SELECT * FROM unnest(p_workers, p_pids, p_groups) AS u (worker, pid, grp)
        UNION ALL
        SELECT w.id, c.partition_id, c.consumer_group
        FROM queen.log_consumers AS c
        CROSS JOIN LATERAL (SELECT (SELECT ids FROM lost) ->> CASE
            WHEN c.worker_id IS NULL THEN c.auto_acked[1]
            WHEN c.lease_expires_at > statement_timestamp() THEN hashtextextended(c.worker_id, 0) END::text) AS w (id)
        WHERE cardinality(p_lost) > 0 AND w.id IS NOT NULL
    ), returned AS (
        UPDATE queen.log_consumers AS l
        SET worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, auto_acked = NULL,
            retry_at = COALESCE(queen.log_due_again_v1(l.range_end, l.committed), l.retry_at),
            limited_until = queen.log_refund_v1(l, CASE WHEN l.conflated THEN 1 ELSE l.batch_end - GREATEST(l.committed, l.attempt_offset - 1) END),
            attempt_count = CASE WHEN l.worker_id IS NULL THEN l.attempt_count ELSE greatest(l.attempt_count - 1, 0) END,
            committed = CASE WHEN l.worker_id IS NULL THEN l.auto_acked[2] - 1 ELSE l.committed END,
            total_consumed = l.total_consumed - CASE WHEN l.worker_id IS NULL THEN l.committed - l.auto_acked[2] + 1 ELSE 0 END
        WHERE l.ctid = ANY (ARRAY(
            SELECT locked.ctid FROM (SELECT * FROM leases ORDER BY pid, grp COLLATE "C") AS u
            CROSS JOIN LATERAL (
                SELECT c.ctid FROM queen.log_consumers AS c
                WHERE queen.log_is_cursor_v1(c, u.pid, u.grp)
                  AND (c.worker_id = u.worker OR c.worker_id IS NULL AND c.auto_acked[1] = hashtextextended(u.worker, 0) AND c.auto_acked[3] = c.committed)
                  AND NOT EXISTS (SELECT FROM queen.suspended_tenants AS s
                                  WHERE s.tenant_id = (SELECT (p.queue).tenant_id FROM queen.log_candidate_v1(u.pid, NULL, NULL) AS p))
                ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE) AS locked))
        RETURNING l.partition_id, l.consumer_group
    )
    SELECT (p.queue).tenant_id, (p.queue).name, p.name, p.id, r.consumer_group
    FROM returned AS r
    CROSS JOIN LATERAL queen.log_candidate_v1(r.partition_id, NULL, NULL) AS p
$$;

-- What a consumer asks and reports while it works on a leased batch.

-- Returns the state of each lease on its cursor: held, paused (held, but the group is paused there) or ended.
-- A lease on a missing partition, or on one of another tenant, has ended.
CREATE OR REPLACE FUNCTION queen.log_lease_states_v1(p_tenant UUID, p_workers TEXT[], p_pids UUID[], p_groups TEXT[])
RETURNS TEXT[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT COALESCE((
            SELECT CASE WHEN (p.queue).has_pauses AND queen.log_paused_until_v1((p.queue).id, u.grp, p.name) > statement_timestamp()
                        THEN 'paused' ELSE 'held' END
            FROM queen.log_consumer_of_v1(u.pid, u.grp) AS c
            CROSS JOIN queen.log_candidate_v1(u.pid, NULL, NULL) AS p
            WHERE c.worker_id = u.worker AND c.lease_expires_at >= statement_timestamp() AND (p.queue).tenant_id = p_tenant), 'ended')
        FROM unnest(p_workers, p_pids, p_groups) WITH ORDINALITY AS u (worker, pid, grp, ord)
        ORDER BY u.ord);
END
$$;

-- Makes an expiry of a live lease count against its message, and returns the state of the lease. It returns
-- 'locked' if the caller must try again, and 'batch' if the lease has several messages in the partition.
--
-- With p_shared the consumer also runs messages of other queues, which may cause the crash. Such an expiry must not
-- give the message up, so if it would, nothing changes and the result is 'last'.
--
-- p_stopping reverses the call, because a process that is killed during its stop has not crashed.
CREATE OR REPLACE FUNCTION queen.log_isolate_lease_v2(p_tenant UUID, p_worker TEXT, p_pid UUID, p_group TEXT, p_shared BOOLEAN, p_stopping BOOLEAN)
RETURNS TEXT
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_state  TEXT := (queen.log_lease_states_v1(p_tenant, ARRAY[p_worker], ARRAY[p_pid], ARRAY[p_group]))[1];
    v_single BOOLEAN;
    v_count  INTEGER;
BEGIN
    PERFORM queen.require_active_tenant_v1(p_tenant);
    IF v_state = 'ended' OR v_state = 'paused' AND NOT p_stopping THEN
        RETURN v_state;
    END IF;
    SELECT c.conflated OR c.attempt_offset = c.batch_end, CASE WHEN c.expired_offset = c.batch_end THEN c.expired_count ELSE 0 END INTO v_single, v_count
    FROM queen.log_consumers AS c WHERE queen.log_is_cursor_v1(c, p_pid, p_group) AND c.worker_id = p_worker
    ORDER BY c.epoch DESC LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN 'locked';
    ELSIF v_single IS NOT TRUE THEN
        RETURN 'batch';
    ELSIF p_shared AND v_count + 1 >= (SELECT NULLIF((p.queue).max_deliveries, 0) FROM queen.log_candidate_v1(p_pid, NULL, NULL) AS p) THEN
        RETURN 'last';
    END IF;
    UPDATE queen.log_consumers AS c SET alone = NOT p_stopping WHERE c.ctid = (SELECT n.r_row FROM queen.log_cursor_row_v1(p_pid, p_group) AS n);
    RETURN v_state;
END
$$;
