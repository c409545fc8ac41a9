-- Subscriptions: where a consumer group starts, and how its cursors are created ("seeded"). A group
-- gets its cursors when it registers on a queue, or one at a time when a pop first meets a partition
-- ("first contact").
--
-- A pop in the mode 'registered' never starts a subscription, so it cannot bring back a group that was
-- deleted a moment ago. Only consumers inside a broker use that mode.
--
-- Locks: the queue row FOR KEY SHARE SKIP LOCKED, the locks of advisory_locks.sql, then
-- partition rows FOR KEY SHARE SKIP LOCKED, ascending by id. Only log_seed_next_v1, which is not a pop,
-- waits for advisory locks. Existing cursors are filtered out before every insert, because ON CONFLICT
-- would wait for a transaction that is updating them.

-- Returns the subscription that a first wildcard or discovery pop registers. The time is the epoch for
-- queue mode and for a group that wants the whole backlog.
CREATE OR REPLACE FUNCTION queen.log_subscription_v1(
    p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT, OUT r_mode TEXT, OUT r_at TIMESTAMPTZ)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_from TEXT := COALESCE(p_sub_from, '');
BEGIN
    r_mode := 'all';
    r_at := '1970-01-01T00:00:00Z';
    IF p_group = '__QUEUE_MODE__' THEN
        RETURN;
    END IF;
    IF v_from NOT IN ('', 'now') THEN
        r_mode := 'timestamp';
        r_at := queen.try_timestamptz(v_from);
    END IF;
    IF r_at IS NULL OR v_from = 'now' OR v_from = '' AND p_sub_mode IN ('new', 'new-only') THEN
        r_mode := 'new';
        r_at := clock_timestamp();
    END IF;
END
$$;

-- Returns the subscription of a group to a queue, or no row.
CREATE OR REPLACE FUNCTION queen.log_subscription_record_v1(p_queue_id UUID, p_group TEXT)
RETURNS TABLE (r_own BOOLEAN, r_mode TEXT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_tenant UUID := (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p_queue_id);
BEGIN
    RETURN QUERY
    SELECT s.r_own, s.r_mode, s.r_at FROM queen.log_subscribers_v1(TRUE) AS s
    WHERE s.r_tenant = v_tenant AND s.r_queue_id = p_queue_id AND s.r_group = p_group;
END
$$;

-- Reports whether a group is registered on a queue.
CREATE OR REPLACE FUNCTION queen.log_group_known_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (
        SELECT 1 FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id = p_queue_id
          AND m.partition_name = '' AND m.namespace = '' AND m.task = '');
END
$$;

-- Reports whether a group is registered for exactly these labels.
CREATE OR REPLACE FUNCTION queen.log_discovery_known_v1(p_tenant UUID, p_group TEXT, p_namespace TEXT, p_task TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN EXISTS (
        SELECT 1 FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = p_tenant AND m.consumer_group = p_group AND m.queue_id IS NULL
          AND m.partition_name = '' AND m.namespace = p_namespace AND m.task = p_task);
END
$$;

-- Returns the cursor of a subscription that starts at p_at.
CREATE OR REPLACE FUNCTION queen.log_seed_offset_v1(p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    RETURN (SELECT n.r_next - 1 FROM queen.log_start_offset_v1(p_pid, p_log_start, p_last, NULL, NULL, p_at) AS n);
END
$$;

-- Returns the first cursor of a group in a partition. The stored subscription decides if there is one,
-- else the pop's parameters, else the group gets the whole backlog. An unreadable timestamp is ignored.
-- The function is STABLE so that it reads the segments under the snapshot of the calling statement.
CREATE OR REPLACE FUNCTION queen.log_pop_seed_v1(
    p_pid UUID, p_queue_id UUID, p_group TEXT, p_log_start BIGINT, p_last BIGINT, p_sub_mode TEXT, p_sub_from TEXT)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_at TIMESTAMPTZ;
BEGIN
    IF p_group = '__QUEUE_MODE__' THEN
        RETURN -1;
    END IF;
    SELECT r.r_at INTO v_at FROM queen.log_subscription_record_v1(p_queue_id, p_group) AS r;
    IF NOT FOUND THEN
        v_at := queen.try_timestamptz(p_sub_from);
    END IF;
    RETURN CASE
        WHEN v_at IS NOT NULL THEN queen.log_seed_offset_v1(p_pid, p_log_start, p_last, v_at)
        WHEN p_sub_mode = 'registered' THEN NULL -- no cursor
        WHEN p_sub_from = 'now' OR p_sub_mode IN ('new', 'new-only') THEN p_last
        ELSE -1 END;
END
$$;

-- Creates the cursors of a group that starts at p_at, in one statement. It skips partitions that are
-- being deleted; a skipped partition gets the same cursor at its first contact. p_tail means that a
-- group in mode new is registering right now, so its cursors start at the end of each log.
CREATE OR REPLACE FUNCTION queen.log_seed_lanes_v1(p_pids UUID[], p_group TEXT, p_at TIMESTAMPTZ, p_tail BOOLEAN)
RETURNS VOID
LANGUAGE sql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, skipped)
    SELECT l.id, p_group, n.committed, queen.log_skipped_at_start_v1(l.log_start, n.committed, 'start')
    FROM (
        SELECT p.id, p.log_start, p.last_offset FROM queen.log_partitions AS p
        WHERE p.id = ANY (p_pids)
        ORDER BY p.id
        FOR KEY SHARE SKIP LOCKED
    ) AS l
    LEFT JOIN LATERAL queen.log_consumer_of_v1(l.id, p_group) AS c ON TRUE
    CROSS JOIN LATERAL (
        SELECT CASE WHEN p_at <= '1970-01-01T00:00:00Z' THEN GREATEST(l.log_start - 1, -1)
                    WHEN p_tail THEN l.last_offset
                    ELSE queen.log_seed_offset_v1(l.id, l.log_start, l.last_offset, p_at) END
        WHERE c.partition_id IS NULL
        OFFSET 0
    ) AS n (committed)
    ON CONFLICT DO NOTHING
$$;

-- Registers a group on a queue. It returns FALSE if the queue is missing or is being deleted. Up to
-- 10,000 partitions get their cursors in the same transaction. For a larger queue, the record notes
-- that seeding is pending, and log_seed_next_v1 does it later (invariant seeding-in-sql).
--
-- Exactly one concurrent caller registers. The others do not wait. They continue with the partitions
-- that have cursors and cannot create any until the registration commits, so every cursor agrees with
-- the record. The record is read after the lock, in a statement that sees the previous holder's commit.
-- p_asked becomes the group's policy of conflation, unless one is stored.
CREATE OR REPLACE FUNCTION queen.log_subscribe_v1(
    p_tenant UUID, p_queue_id UUID, p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT, p_tail BOOLEAN, p_asked BOOLEAN DEFAULT FALSE)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    c_max_at_once CONSTANT INTEGER := 10000;
    v_stored      RECORD;
    v_paged       BOOLEAN;
    v_pids        UUID[];
    v_mode        TEXT;
    v_at          TIMESTAMPTZ;
    v_tail        BOOLEAN;
BEGIN
    IF p_sub_mode = 'registered' THEN
        RETURN FALSE;
    END IF;
    PERFORM 1 FROM queen.queues AS q WHERE q.id = p_queue_id AND q.tenant_id <> queen.deleted_tenant_v1() FOR KEY SHARE SKIP LOCKED;
    IF NOT FOUND OR NOT queen.log_try_lock_queue_v1(p_tenant, p_queue_id, p_group, TRUE) THEN
        RETURN FOUND;
    END IF;
    SELECT * INTO v_stored FROM queen.log_subscription_record_v1(p_queue_id, p_group);
    IF v_stored.r_own THEN
        RETURN TRUE;
    END IF;
    v_mode := v_stored.r_mode;
    v_at := v_stored.r_at;
    v_tail := p_tail AND v_at >= now(); -- an earlier subscription has a backlog
    IF v_mode IS NULL THEN
        SELECT s.r_mode, s.r_at INTO v_mode, v_at FROM queen.log_subscription_v1(p_group, p_sub_mode, p_sub_from) AS s;
        v_tail := TRUE;
    END IF;
    v_pids := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id LIMIT c_max_at_once + 1);
    v_paged := cardinality(v_pids) > c_max_at_once;
    INSERT INTO queen.consumer_groups_metadata
        (tenant_id, consumer_group, queue_id, subscription_mode, subscription_timestamp, seed_page, seed_from, conflation)
    VALUES (p_tenant, p_group, p_queue_id, v_mode, v_at, CASE WHEN v_paged THEN 0 END, CASE WHEN v_paged THEN v_at END,
            COALESCE(queen.log_conflates_v1(p_tenant, p_queue_id, p_group), p_asked))
    ON CONFLICT DO NOTHING;
    IF FOUND AND NOT v_paged THEN
        PERFORM queen.log_seed_lanes_v1(v_pids, p_group, v_at, v_mode = 'new' AND v_tail);
    END IF;
    RETURN TRUE;
END
$$;

-- Reports whether a partition without a cursor should get one now. While pages are being seeded (p_from
-- comes from log_seeding_from_v1), partitions with no message for the group are left to that process;
-- otherwise a million of them could hide the one that has a message. p_written is the partition's
-- last_write_at. The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_worth_contact_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_written TIMESTAMPTZ, p_from TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_from IS NULL THEN TRUE
                WHEN p_last < p_log_start OR p_written + queen.log_write_lag_v1() < p_from THEN FALSE
                ELSE p_written >= p_from OR queen.log_seed_offset_v1(p_pid, p_log_start, p_last, p_from) < p_last END
$$;

-- Seeds one page of any registration that has pages left, and returns whether to call again. It returns
-- FALSE when no page is left or another caller is seeding. Any broker can resume the work of another.
-- First contacts continue in three quarters of the pages; a seek or deletion of the group is excluded.
CREATE OR REPLACE FUNCTION queen.log_seed_next_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
SET jit = off
AS $$
DECLARE
    v_group RECORD;
    v_page  INTEGER;
    v_byte  TEXT;
BEGIN
    PERFORM queen.register_writer_v1();
    SELECT m.id, m.tenant_id, m.queue_id, m.consumer_group AS name INTO v_group
    FROM queen.consumer_groups_metadata AS m
    JOIN queen.queues AS q ON q.id = m.queue_id
    WHERE m.seed_page IS NOT NULL AND NOT EXISTS (SELECT FROM queen.suspended_tenants AS s WHERE s.tenant_id = m.tenant_id)
    ORDER BY random() -- so that no group waits for all pages of another
    LIMIT 1
    FOR KEY SHARE OF q SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    PERFORM pg_advisory_xact_lock_shared(queen.log_group_key_v1(v_group.tenant_id, v_group.name));
    PERFORM pg_advisory_xact_lock_shared(queen.log_seeding_key_v1(v_group.queue_id, v_group.name));
    SELECT m.seed_page INTO v_page FROM queen.consumer_groups_metadata AS m WHERE m.id = v_group.id FOR NO KEY UPDATE SKIP LOCKED;
    IF v_page IS NULL THEN -- locked, finished or deleted in the meantime
        RETURN queen.log_seeding_from_v1(v_group.queue_id, v_group.name) IS NULL;
    END IF;
    PERFORM pg_advisory_xact_lock(queen.log_page_key_v1(v_group.queue_id, v_group.name, v_page));
    v_byte := lpad(to_hex(v_page), 2, '0');
    -- IS TRUE keeps the planner from using an index on queue_id, which would read the whole queue for every page.
    PERFORM queen.log_seed_lanes_v1(
        ARRAY(SELECT p.id FROM queen.log_partitions AS p
              WHERE p.id BETWEEN rpad(v_byte, 32, '0')::uuid AND rpad(v_byte, 32, 'f')::uuid AND (p.queue_id = v_group.queue_id) IS TRUE),
        v_group.name, queen.log_seeding_from_v1(v_group.queue_id, v_group.name), FALSE);
    UPDATE queen.consumer_groups_metadata AS m
    SET seed_page = CASE WHEN v_page < 255 THEN v_page + 1 END, seed_from = CASE WHEN v_page < 255 THEN m.seed_from END
    WHERE m.id = v_group.id;
    RETURN TRUE;
END
$$;

-- Creates those cursors of a group that it can create without waiting, at the position of log_pop_seed_v1.
-- The positions are computed in a statement after the locks, which sees the record and the cursors that
-- the previous holder wrote. A new partition usually lies wholly after the start of the subscription, and
-- checking its first segment for that costs a fraction of the call.
CREATE OR REPLACE FUNCTION queen.log_first_contact_v1(p_pids UUID[], p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    v_locked UUID[] := queen.log_lock_new_cursors_v1(p_pids, p_group);
BEGIN
    IF v_locked = '{}' THEN
        RETURN;
    END IF;
    WITH locked AS MATERIALIZED (
        SELECT p.id, p.queue_id, p.log_start, p.last_offset FROM queen.log_partitions AS p
        WHERE p.id = ANY (v_locked)
        ORDER BY p.id
        FOR KEY SHARE SKIP LOCKED
    ), starts AS MATERIALIZED (
        SELECT q.queue_id, (SELECT r.r_at FROM queen.log_subscription_record_v1(q.queue_id, p_group) AS r) AS at
        FROM (SELECT DISTINCT l.queue_id FROM locked AS l) AS q
    )
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, skipped)
    SELECT p.id, p_group, n.committed, queen.log_skipped_at_start_v1(p.log_start, n.committed, 'start')
    FROM locked AS p
    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
    CROSS JOIN LATERAL (
        SELECT CASE WHEN p.log_start = 0 AND (
                        SELECT s.created_at FROM queen.log_segments AS s WHERE s.partition_id = p.id AND s.base_offset = 0
                    ) >= (SELECT t.at FROM starts AS t WHERE t.queue_id = p.queue_id) THEN -1
                    ELSE queen.log_pop_seed_v1(p.id, p.queue_id, p_group, p.log_start, p.last_offset, p_sub_mode, p_sub_from) END
        WHERE c.partition_id IS NULL
        OFFSET 0
    ) AS n (committed)
    WHERE n.committed IS NOT NULL
    ON CONFLICT DO NOTHING;
END
$$;
