-- Subscriptions of consumer groups and their first cursors.
--
-- Locks and re-applying: see 004_log_pop.sql.

-- The subscription that a first wildcard or discovery pop registers. Queue mode,
-- and whatever asks for the whole backlog, stores the epoch.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_subscription_v1(TEXT, TEXT, TEXT);
CREATE FUNCTION queen.log_subscription_v1(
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
COMMIT;

-- The durable subscription of a group to a queue: its own record, else that of a
-- namespace or task registration which covers the queue, the earliest of them.
-- The latter decides for a queue that appeared after the registration. No row
-- when there is none; r_own tells the first kind.
BEGIN;
DROP FUNCTION IF EXISTS queen.log_subscription_record_v1(UUID, TEXT);
CREATE FUNCTION queen.log_subscription_record_v1(p_queue_id UUID, p_group TEXT)
RETURNS TABLE (r_own BOOLEAN, r_mode TEXT, r_at TIMESTAMPTZ)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
    v_queue RECORD;
BEGIN
    SELECT q.tenant_id, q.namespace, q.task INTO v_queue FROM queen.queues AS q WHERE q.id = p_queue_id;
    RETURN QUERY
    SELECT TRUE, m.subscription_mode, COALESCE(m.seed_from, m.subscription_timestamp)
    FROM queen.consumer_groups_metadata AS m
    WHERE m.tenant_id = v_queue.tenant_id AND m.consumer_group = p_group AND m.queue_id = p_queue_id
      AND m.partition_name = '' AND m.namespace = '' AND m.task = '';
    IF NOT FOUND THEN
        RETURN QUERY
        SELECT FALSE, m.subscription_mode, m.subscription_timestamp
        FROM queen.consumer_groups_metadata AS m
        WHERE m.tenant_id = v_queue.tenant_id AND m.consumer_group = p_group AND m.queue_id IS NULL
          AND m.partition_name = '' AND m.namespace IN ('', v_queue.namespace) AND m.task IN ('', v_queue.task)
        ORDER BY m.subscription_timestamp
        LIMIT 1;
    END IF;
END
$$;
COMMIT;

-- Whether a group has a record of its own for a queue: it was registered there.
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

-- Whether a group has a registration for exactly these labels.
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

-- Cursor of a subscription that starts at p_at: just before the first retained
-- segment not older than that, else the end. One forward walk on the primary key
-- from log_start, no sort; the look at the newest segment first spares the walk
-- over a backlog that is older as a whole.
CREATE OR REPLACE FUNCTION queen.log_seed_offset_v1(p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_at TIMESTAMPTZ)
RETURNS BIGINT
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    IF (SELECT s.created_at >= p_at FROM queen.log_segments AS s
        WHERE s.partition_id = p_pid ORDER BY s.base_offset DESC LIMIT 1) THEN
        RETURN (SELECT s.base_offset - 1 FROM queen.log_segments AS s
                WHERE s.partition_id = p_pid AND s.base_offset >= p_log_start AND s.created_at >= p_at
                ORDER BY s.base_offset LIMIT 1);
    END IF;
    RETURN p_last;
END
$$;

-- Where a group starts in a partition it has no cursor for: the durable record first,
-- then what the pop carries, then the whole backlog. A timestamp that cannot be
-- read is ignored here; the mode decides. STABLE, so that the partition and its
-- segments are read under the snapshot of the calling statement.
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
        WHEN p_sub_from = 'now' OR p_sub_mode IN ('new', 'new-only') THEN p_last
        ELSE -1 END;
END
$$;

-- Seeds the cursors of a group that starts at p_at in some partitions, in one statement. Partitions
-- that are being deleted are passed over; a partition left out for any reason is
-- seeded from the record at its first contact, with the same result. p_tail: the
-- registration of mode new happens now, so its cursors stand at the ends.
CREATE OR REPLACE FUNCTION queen.log_seed_lanes_v1(p_pids UUID[], p_group TEXT, p_at TIMESTAMPTZ, p_tail BOOLEAN)
RETURNS VOID
LANGUAGE sql VOLATILE
SET enable_seqscan = off
SET jit = off
AS $$
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed)
    SELECT l.id, p_group,
           CASE WHEN p_at <= '1970-01-01T00:00:00Z' THEN GREATEST(l.log_start - 1, -1)
                WHEN p_tail THEN l.last_offset
                ELSE queen.log_seed_offset_v1(l.id, l.log_start, l.last_offset, p_at) END
    FROM (
        SELECT p.id, p.log_start, p.last_offset FROM queen.log_partitions AS p
        WHERE p.id = ANY (p_pids)
        ORDER BY p.id
        FOR KEY SHARE SKIP LOCKED
    ) AS l
    LEFT JOIN LATERAL queen.log_consumer_of_v1(l.id, p_group) AS c ON TRUE
    WHERE c.partition_id IS NULL
    ON CONFLICT DO NOTHING
$$;

-- Registers a group on a queue at its first contact. Up to 10000 partitions get their cursors
-- with the record. Of more, none does: the record says that they are owed, and once it has
-- committed log_seed_next_v1 makes them (design rule 12). Answers whether the queue is
-- there; while it is being deleted nothing can be claimed from it.
--
-- Exactly one concurrent caller registers. The others do not wait: they go on
-- with the partitions that have cursors, and cannot make any before it has committed,
-- so nothing is delivered from a position that the record does not give. The
-- record is looked up after the lock, in a statement that sees the commit of the
-- previous holder.
CREATE OR REPLACE FUNCTION queen.log_subscribe_v1(
    p_tenant UUID, p_queue_id UUID, p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT, p_tail BOOLEAN)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    c_most   CONSTANT INTEGER := 10000;
    v_stored RECORD;
    v_paged  BOOLEAN;
    v_pids   UUID[];
    v_mode   TEXT;
    v_at     TIMESTAMPTZ;
    v_tail   BOOLEAN := p_tail;
BEGIN
    PERFORM 1 FROM queen.queues AS q WHERE q.id = p_queue_id FOR KEY SHARE SKIP LOCKED;
    IF NOT FOUND OR NOT queen.log_try_lock_queue_v1(p_tenant, p_queue_id, p_group, TRUE) THEN
        RETURN FOUND;
    END IF;
    SELECT * INTO v_stored FROM queen.log_subscription_record_v1(p_queue_id, p_group);
    IF v_stored.r_own THEN
        RETURN TRUE;
    END IF;
    v_mode := v_stored.r_mode;
    v_at := v_stored.r_at;
    IF v_mode IS NULL THEN
        SELECT s.r_mode, s.r_at INTO v_mode, v_at FROM queen.log_subscription_v1(p_group, p_sub_mode, p_sub_from) AS s;
        v_tail := TRUE;
    END IF;
    v_pids := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = p_queue_id LIMIT c_most + 1);
    v_paged := cardinality(v_pids) > c_most;
    INSERT INTO queen.consumer_groups_metadata
        (tenant_id, consumer_group, queue_id, subscription_mode, subscription_timestamp, seed_page, seed_from)
    VALUES (p_tenant, p_group, p_queue_id, v_mode, v_at, CASE WHEN v_paged THEN 0 END, CASE WHEN v_paged THEN v_at END)
    ON CONFLICT DO NOTHING;
    IF FOUND AND NOT v_paged THEN
        PERFORM queen.log_seed_lanes_v1(v_pids, p_group, v_at, v_mode = 'new' AND v_tail);
    END IF;
    RETURN TRUE;
END
$$;

-- Whether a partition without a cursor is worth a first contact. While pages are owed (p_from is
-- what log_seeding_from_v1 says) those that hold nothing for the group are left to them, or
-- a million would stand before the one that has a message. last_write_at is up to a second
-- late. A single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_worth_contact_v1(
    p_pid UUID, p_log_start BIGINT, p_last BIGINT, p_written TIMESTAMPTZ, p_from TIMESTAMPTZ)
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN p_from IS NULL THEN TRUE
                WHEN p_last < p_log_start OR p_written + interval '1 second' < p_from THEN FALSE
                ELSE p_written >= p_from OR queen.log_seed_offset_v1(p_pid, p_log_start, p_last, p_from) < p_last END
$$;

-- Seeds one page of any record that owes some, and answers whether to call again: not
-- when nothing is owed, nor while another caller is at it. Any broker can go on where one
-- has stopped. First contacts with three quarters of the pages go on meanwhile; a seek or
-- a deletion of the group is before or after.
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
    SELECT m.id, m.tenant_id, m.queue_id, m.consumer_group AS name INTO v_group
    FROM queen.consumer_groups_metadata AS m
    JOIN queen.queues AS q ON q.id = m.queue_id
    WHERE m.seed_page IS NOT NULL
    ORDER BY random() -- so that none waits for all pages of another
    LIMIT 1
    FOR KEY SHARE OF q SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    PERFORM pg_advisory_xact_lock_shared(queen.log_group_key_v1(v_group.tenant_id, v_group.name));
    PERFORM pg_advisory_xact_lock_shared(queen.log_seeding_key_v1(v_group.queue_id, v_group.name));
    SELECT m.seed_page INTO v_page FROM queen.consumer_groups_metadata AS m WHERE m.id = v_group.id FOR NO KEY UPDATE SKIP LOCKED;
    IF v_page IS NULL THEN -- held, or done or deleted meanwhile
        RETURN queen.log_seeding_from_v1(v_group.queue_id, v_group.name) IS NULL;
    END IF;
    PERFORM pg_advisory_xact_lock(queen.log_page_key_v1(v_group.queue_id, v_group.name, v_page));
    v_byte := lpad(to_hex(v_page), 2, '0');
    -- IS TRUE keeps the plan from an index of the queue, all of which every page would read.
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

-- First contact of a group with some partitions: makes the cursors it can without
-- waiting. The seed is computed in a statement after the locks, so it knows a
-- record, and the cursors, of a transaction that held them.
CREATE OR REPLACE FUNCTION queen.log_first_contact_v1(p_pids UUID[], p_group TEXT, p_sub_mode TEXT, p_sub_from TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_free UUID[] := queen.log_lock_new_cursors_v1(p_pids, p_group);
BEGIN
    IF v_free = '{}' THEN
        RETURN;
    END IF;
    v_free := ARRAY(SELECT p.id FROM queen.log_partitions AS p WHERE p.id = ANY (v_free) ORDER BY p.id FOR KEY SHARE SKIP LOCKED);
    INSERT INTO queen.log_consumers (partition_id, consumer_group, committed)
    SELECT p.id, p_group,
           queen.log_pop_seed_v1(p.id, p.queue_id, p_group, p.log_start, p.last_offset, p_sub_mode, p_sub_from)
    FROM queen.log_partitions AS p
    LEFT JOIN LATERAL queen.log_consumer_of_v1(p.id, p_group) AS c ON TRUE
    WHERE p.id = ANY (v_free) AND c.partition_id IS NULL
    ORDER BY p.id
    ON CONFLICT DO NOTHING;
END
$$;
