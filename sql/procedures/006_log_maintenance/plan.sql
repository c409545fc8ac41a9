-- Finding maintenance work: which queues and partitions have something due, and how much would be
-- deleted. The search uses only the age watermarks, so a queue with nothing due costs one index
-- probe per kind of work, whatever its size. The functions force index scans, because a plan made
-- on a small table would keep scanning it after it has grown.
--
-- Locks: only those of a SELECT, except that maintenance_clock_due_v1 locks one row of
-- queen.system_state.

-- Returns the maintenance work list: one row for each queue that has something due, with its
-- cutoffs computed from a single now(). It costs two index probes per queue and reads no segments.
-- The sidecar always has a cutoff, at least 15 minutes back, because the dedup probe and late acks
-- need its rows. r_overdue is how many seconds ago the oldest segment first became due, or NULL if
-- it is not due. r_oldest_txn_at is the time of the oldest sidecar row if that is due, reported as
-- in log_retention_page_v1. Nothing is due for a suspended tenant.
--
-- Every pass starts here, so this is where it fails if row-level security makes a table look empty.
CREATE OR REPLACE FUNCTION queen.log_retention_plan_v2()
RETURNS TABLE (
    r_queue_id         UUID,
    r_queue            TEXT,
    r_all_cutoff       TIMESTAMPTZ,
    r_completed_cutoff TIMESTAMPTZ,
    r_txns_cutoff      TIMESTAMPTZ,
    r_max_wait_cutoff  TIMESTAMPTZ,
    r_live_due         BOOLEAN,
    r_txns_due         BOOLEAN,
    r_evict_due        BOOLEAN,
    r_overdue          DOUBLE PRECISION,
    r_oldest_txn_at    TIMESTAMPTZ
)
LANGUAGE sql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
    SELECT d.id, d.name, d.all_cutoff, d.completed_cutoff, d.txns_cutoff, d.max_wait_cutoff,
           d.live_due, d.txns_due, d.evict_due,
           CASE WHEN (d.live_due OR d.evict_due) AND isfinite(d.live_at)
               THEN EXTRACT(EPOCH FROM greatest(d.all_cutoff, d.completed_cutoff, d.max_wait_cutoff) - d.live_at)::DOUBLE PRECISION END,
           CASE WHEN d.txns_due THEN greatest(d.txn_at, '0001-01-01T00:00:00Z') END
    FROM (
        SELECT q.id, q.name, c.*, live.at AS live_at, txn.at AS txn_at,
               COALESCE(live.at < greatest(c.all_cutoff, c.completed_cutoff), FALSE) AS live_due,
               COALESCE(txn.at < c.txns_cutoff, FALSE) AS txns_due,
               COALESCE(live.at < c.max_wait_cutoff, FALSE) AS evict_due
        FROM queen.queues AS q
        CROSS JOIN LATERAL (
            SELECT CASE WHEN q.retention_enabled AND q.retention_seconds > 0
                       THEN now() - make_interval(secs => q.retention_seconds) END AS all_cutoff,
                   CASE WHEN q.retention_enabled AND q.completed_retention_seconds > 0
                       THEN now() - make_interval(secs => q.completed_retention_seconds)
                       WHEN q.has_sqs THEN (SELECT queen.sqs_own_cutoff_v1(q.id) FROM queen.sqs_queues AS s WHERE s.queue_id = q.id AND NOT s.adopted)
                   END AS completed_cutoff,
                   now() - make_interval(secs => greatest(q.dedup_window_seconds, q.completed_retention_seconds, 900)) AS txns_cutoff,
                   CASE WHEN q.max_wait_time_seconds > 0
                       THEN now() - make_interval(secs => q.max_wait_time_seconds) END AS max_wait_cutoff
        ) AS c
        LEFT JOIN LATERAL (
            SELECT p.oldest_live_at AS at
            FROM queen.log_partitions AS p
            WHERE p.queue_id = q.id AND p.oldest_live_at IS NOT NULL
              AND COALESCE(c.all_cutoff, c.completed_cutoff, c.max_wait_cutoff) IS NOT NULL
            ORDER BY p.oldest_live_at
            LIMIT 1
        ) AS live ON TRUE
        LEFT JOIN LATERAL (
            SELECT p.oldest_txn_at AS at
            FROM queen.log_partitions AS p
            WHERE p.queue_id = q.id AND p.oldest_txn_at IS NOT NULL
            ORDER BY p.oldest_txn_at
            LIMIT 1
        ) AS txn ON TRUE
        WHERE (SELECT s.state FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id) IS NULL
    ) AS d
    WHERE queen.require_visible_rows_v1() AND (d.live_due OR d.txns_due OR d.evict_due)
    ORDER BY d.id
$$;

-- Examines one page of a queue's partitions whose oldest segment is past a cutoff, in
-- (oldest_live_at, id) order, after one position and up to another (NULL means up to the cutoff).
--
-- r_due lists, by ascending id, those on which a step may delete something. The others are kept
-- for consumers: p_all_cutoff does not apply, and no group has read them, a group has not
-- consumed the first segment, or a group of the queue has no cursor there yet. No segment is read
-- to decide this. Eviction passes its cutoff as p_all_cutoff and no other. A watermark of
-- -infinity, which only a manual edit can produce, is reported as the year 1 so that callers can
-- represent it.
CREATE OR REPLACE FUNCTION queen.log_retention_page_v1(
    p_queue_id         UUID,
    p_all_cutoff       TIMESTAMPTZ,
    p_completed_cutoff TIMESTAMPTZ,
    p_after_at         TIMESTAMPTZ,
    p_after_id         UUID,
    p_until_at         TIMESTAMPTZ,
    p_until_id         UUID,
    p_limit            INT,
    OUT r_due          UUID[],
    OUT r_examined     INT,
    OUT r_last_at      TIMESTAMPTZ,
    OUT r_last_id      UUID
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET enable_hashjoin = off
SET enable_mergejoin = off
SET jit = off
AS $$
DECLARE
    v_after  TIMESTAMPTZ := CASE WHEN p_after_at > '0001-01-01T00:00:00Z' THEN p_after_at ELSE '-infinity' END;
    v_groups TEXT[] := '{}';
    v_since  TIMESTAMPTZ[] := '{}';
BEGIN
    IF p_completed_cutoff IS NOT NULL THEN
        SELECT COALESCE(array_agg(g.r_group), '{}'), COALESCE(array_agg(g.r_at), '{}') INTO v_groups, v_since
        FROM queen.log_queue_groups_v1(p_queue_id) AS g;
    END IF;
    SELECT COALESCE(array_agg(l.id ORDER BY l.id) FILTER (WHERE l.due), '{}'), count(*),
           CASE WHEN count(*) > 0 THEN greatest(max(l.at), '0001-01-01T00:00:00Z') END, (array_agg(l.id ORDER BY l.at DESC, l.id DESC))[1]
    INTO r_due, r_examined, r_last_at, r_last_id
    FROM (
        SELECT p.id, p.at, COALESCE(p.at < p_all_cutoff, FALSE) OR COALESCE(c.slowest >= p.log_start, FALSE) AND (
                   c.known = cardinality(v_groups) OR NOT EXISTS (
                       SELECT 1 FROM unnest(v_groups, v_since) AS g (name, since)
                       WHERE g.since <= p.at AND NOT EXISTS (
                           SELECT 1 FROM queen.log_consumers AS k WHERE k.partition_id = p.id AND k.consumer_group = g.name))) AS due
        FROM (
            SELECT x.id, x.oldest_live_at AS at, x.log_start, x.replay_end
            FROM queen.log_partitions AS x
            WHERE x.queue_id = p_queue_id AND NOT queen.queue_suspended_v1(p_queue_id)
              AND x.oldest_live_at < greatest(p_all_cutoff, p_completed_cutoff)
              AND (x.oldest_live_at, x.id) > (v_after, p_after_id)
              AND (x.oldest_live_at, x.id) <= (COALESCE(p_until_at, 'infinity'), COALESCE(p_until_id, 'ffffffff-ffff-ffff-ffff-ffffffffffff'))
            ORDER BY x.oldest_live_at, x.id
            LIMIT p_limit
        ) AS p
        LEFT JOIN LATERAL (
            SELECT min(queen.log_passed_v1(p.id, p.replay_end, k.consumer_group, k.committed)) AS slowest,
                   count(*) FILTER (WHERE k.consumer_group = ANY (v_groups)) AS known
            FROM queen.log_consumers AS k
            WHERE k.partition_id = p.id AND NOT COALESCE(p.at < p_all_cutoff, FALSE)
        ) AS c ON TRUE
    ) AS l;
END
$$;

-- Like log_retention_page_v1, for the sidecar. Consumers never delay the deletion of sidecar rows.
CREATE OR REPLACE FUNCTION queen.log_txns_page_v1(
    p_queue_id     UUID,
    p_cutoff       TIMESTAMPTZ,
    p_after_at     TIMESTAMPTZ,
    p_after_id     UUID,
    p_limit        INT,
    OUT r_due      UUID[],
    OUT r_examined INT,
    OUT r_last_at  TIMESTAMPTZ,
    OUT r_last_id  UUID
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
DECLARE
    v_after TIMESTAMPTZ := CASE WHEN p_after_at > '0001-01-01T00:00:00Z' THEN p_after_at ELSE '-infinity' END;
BEGIN
    SELECT COALESCE(array_agg(l.id ORDER BY l.id), '{}'), count(*),
           CASE WHEN count(*) > 0 THEN greatest(max(l.at), '0001-01-01T00:00:00Z') END, (array_agg(l.id ORDER BY l.at DESC, l.id DESC))[1]
    INTO r_due, r_examined, r_last_at, r_last_id
    FROM (
        SELECT x.id, x.oldest_txn_at AS at
        FROM queen.log_partitions AS x
        WHERE x.queue_id = p_queue_id AND x.oldest_txn_at < p_cutoff AND NOT queen.queue_suspended_v1(p_queue_id)
          AND (x.oldest_txn_at, x.id) > (v_after, p_after_id)
        ORDER BY x.oldest_txn_at, x.id
        LIMIT p_limit
    ) AS l;
END
$$;

-- Returns the seconds until the next segment exceeds maxWaitTimeSeconds, 0 if one already has, or
-- NULL if no queue with that option has segments.
CREATE OR REPLACE FUNCTION queen.log_next_eviction_v1()
RETURNS DOUBLE PRECISION
LANGUAGE sql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
SET jit = off
AS $$
    SELECT greatest(0, EXTRACT(EPOCH FROM min(greatest(live.at, '0001-01-01T00:00:00Z') + make_interval(secs => q.max_wait_time_seconds)) - now()))::DOUBLE PRECISION
    FROM queen.queues AS q
    CROSS JOIN LATERAL (
        SELECT p.oldest_live_at AS at
        FROM queen.log_partitions AS p
        WHERE p.queue_id = q.id AND p.oldest_live_at IS NOT NULL
        ORDER BY p.oldest_live_at
        LIMIT 1
    ) AS live
    WHERE q.max_wait_time_seconds > 0 AND (SELECT s.state FROM queen.suspended_tenants AS s WHERE s.tenant_id = q.tenant_id) IS NULL
    HAVING count(*) > 0
$$;

-- Returns how much an unbounded retention step would delete from a partition. It takes no lock, so
-- the result is an estimate.
CREATE OR REPLACE FUNCTION queen.log_retention_forecast_v1(
    p_pid              UUID,
    p_all_cutoff       TIMESTAMPTZ,
    p_completed_cutoff TIMESTAMPTZ,
    OUT r_segments     BIGINT,
    OUT r_messages     BIGINT,
    OUT r_bytes        BIGINT,
    OUT r_rule         TEXT
)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_sort = off
AS $$
DECLARE
    v_from BIGINT;
    v_rule RECORD;
BEGIN
    SELECT p.log_start INTO v_from FROM queen.log_partitions AS p WHERE p.id = p_pid;
    SELECT d.r_bound, d.r_rule INTO v_rule
    FROM queen.log_retention_decide_v1(p_pid, v_from, p_all_cutoff, p_completed_cutoff, NULL) AS d;
    SELECT count(*), COALESCE(sum(s.end_offset - s.base_offset + 1), 0), COALESCE(sum(octet_length(s.blob)), 0)
    INTO r_segments, r_messages, r_bytes
    FROM queen.log_segments AS s
    WHERE s.partition_id = p_pid AND s.base_offset >= v_from
      AND s.base_offset < v_rule.r_bound AND s.end_offset < v_rule.r_bound;
    r_rule := CASE WHEN r_segments > 0 THEN v_rule.r_rule END;
END
$$;

-- Returns how many sidecar rows an unbounded purge would delete from a partition. It finds the
-- cutoff by binary search and counts the earlier rows in the index.
CREATE OR REPLACE FUNCTION queen.log_txns_forecast_v1(p_pid UUID, p_cutoff TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE sql STABLE
AS $$
    SELECT count(*)
    FROM queen.log_partitions AS p
    CROSS JOIN LATERAL (SELECT queen.log_sidecar_start_v1(p.id, p.txns_start, p.last_offset, p_cutoff) AS base OFFSET 0) AS s
    JOIN queen.log_txns AS t ON t.partition_id = p.id AND t.base_offset >= p.txns_start AND t.base_offset < s.base
    WHERE p.id = p_pid
$$;

-- A timer in database time that all maintainers share, because leadership moves between them.
-- Returns true and restarts the timer if p_every seconds have passed since it last returned true. A
-- timestamp in the future, left when the server clock steps back, also counts as due. The clock is
-- read after the row is locked; otherwise the slower of two concurrent callers would see the
-- other's timestamp as being in the future.
CREATE OR REPLACE FUNCTION queen.maintenance_clock_due_v1(p_name TEXT, p_every DOUBLE PRECISION)
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    WITH restarted AS (
        INSERT INTO queen.system_state AS s (key, value, updated_at)
        VALUES ('maintenance_clock:' || p_name, to_jsonb(clock_timestamp()), clock_timestamp())
        ON CONFLICT (key) DO UPDATE SET value = to_jsonb(clock_timestamp()), updated_at = clock_timestamp()
        WHERE s.updated_at <= clock_timestamp() - make_interval(secs => p_every) OR s.updated_at > clock_timestamp()
        RETURNING TRUE
    )
    SELECT EXISTS (SELECT 1 FROM restarted)
$$;
