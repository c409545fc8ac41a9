-- The advisory locks under which a pop creates cursors. An insert would wait if it conflicted with an
-- uncommitted one, and these locks let a pop skip the partition instead.
--
-- Locks: all last for the transaction, and a pop only tries them. The number is the hash seed.
--
--   47  tenant and group      These three form a hierarchy. An exclusive lock covers
--   43  queue and group       the levels below it, and needs shared locks on the
--   42  partition and group   levels above it.
--   45  queue                 Shared for a new cursor, exclusive for deleting the queue. A pop that
--                             has locked the whole group takes the queue row FOR SHARE SKIP LOCKED instead.
--   44  group and page        Only while a queue is seeded in pages. Shared for a first contact,
--                             exclusive for seeding the page.
--
-- The server's lock table has about 7,800 entries by default, for 100 connections. A pop holds at most
-- 78 advisory locks: 70 on queues and partitions, the group in both modes, four on pages, one for a
-- registration by labels or for a conflation policy, and that of register_writer_v1. A pop that would need
-- more takes one lock on the next level up.

-- log_group_key_v1 and log_registration_key_v1 are in 002_provision.sql.
CREATE OR REPLACE FUNCTION queen.log_deletion_key_v1(p_queue_id UUID)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_queue_id::text, 45)
$$;

-- This key is locked shared to seed a page, and exclusively to seek or delete the group. It differs
-- from the registration key, so that a pop can lock the whole queue while pages are being seeded.
CREATE OR REPLACE FUNCTION queen.log_seeding_key_v1(p_queue_id UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_queue_id::text || '/' || p_group, 48)
$$;

-- The most advisory locks on queues and partitions that the pops of one transaction take.
CREATE OR REPLACE FUNCTION queen.log_pop_locks_max_v1()
RETURNS INTEGER
LANGUAGE sql IMMUTABLE
AS $$
    SELECT 70
$$;

-- The advisory locks on queues that this transaction holds, each as its key and x (exclusive) or
-- s (shared). They are listed in a transaction setting, because reading pg_locks would lock the
-- whole lock table.
CREATE OR REPLACE FUNCTION queen.log_queue_locks_v1()
RETURNS TEXT[]
LANGUAGE sql VOLATILE
AS $$
    SELECT string_to_array(COALESCE(current_setting('queen.queue_locks', TRUE), ''), ',')
$$;

-- The number of advisory locks on partitions that this transaction holds.
CREATE OR REPLACE FUNCTION queen.log_partition_locks_v1()
RETURNS INTEGER
LANGUAGE sql VOLATILE
AS $$
    SELECT COALESCE(NULLIF(current_setting('queen.partition_locks', TRUE), ''), '0')::int
$$;

-- The number of further locks on queues that this transaction may take. It holds 24 at most.
CREATE OR REPLACE FUNCTION queen.log_queue_locks_left_v1()
RETURNS INTEGER
LANGUAGE sql VOLATILE
AS $$
    SELECT LEAST(24, queen.log_pop_locks_max_v1() - queen.log_partition_locks_v1()) - cardinality(queen.log_queue_locks_v1())
$$;

-- Tries an advisory lock on a queue. Returns FALSE also when the transaction has reached its limit.
CREATE OR REPLACE FUNCTION queen.log_try_queue_key_v1(p_key BIGINT, p_exclusive BOOLEAN)
RETURNS BOOLEAN
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
    v_taken TEXT[] := queen.log_queue_locks_v1();
    v_lock TEXT := p_key::text || CASE WHEN p_exclusive THEN 'x' ELSE 's' END;
BEGIN
    IF v_lock = ANY (v_taken) THEN
        RETURN TRUE;
    ELSIF queen.log_queue_locks_left_v1() <= 0 THEN
        RETURN FALSE;
    ELSIF NOT (CASE WHEN p_exclusive THEN pg_try_advisory_xact_lock(p_key) ELSE pg_try_advisory_xact_lock_shared(p_key) END) THEN
        RETURN FALSE;
    END IF;
    RETURN set_config('queen.queue_locks', array_to_string(v_taken || v_lock, ','), TRUE) IS NOT NULL;
END
$$;

-- Reports whether this transaction has locked a group in all queues of a tenant.
CREATE OR REPLACE FUNCTION queen.log_holds_group_v1(p_tenant UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT current_setting('queen.locked_group', TRUE) IS NOT DISTINCT FROM queen.log_group_key_v1(p_tenant, p_group)::text
$$;

-- Tries to lock a group in all queues of a tenant.
CREATE OR REPLACE FUNCTION queen.log_try_lock_group_v1(p_tenant UUID, p_group TEXT)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN pg_try_advisory_xact_lock(queen.log_group_key_v1(p_tenant, p_group))
                THEN set_config('queen.locked_group', queen.log_group_key_v1(p_tenant, p_group)::text, TRUE) IS NOT NULL
                ELSE FALSE END
$$;

-- Tries to lock a group in one queue.
CREATE OR REPLACE FUNCTION queen.log_try_lock_queue_v1(p_tenant UUID, p_queue_id UUID, p_group TEXT, p_exclusive BOOLEAN)
RETURNS BOOLEAN
LANGUAGE sql VOLATILE
AS $$
    SELECT CASE WHEN queen.log_holds_group_v1(p_tenant, p_group) THEN TRUE
                WHEN pg_try_advisory_xact_lock_shared(queen.log_group_key_v1(p_tenant, p_group))
                THEN queen.log_try_queue_key_v1(queen.log_registration_key_v1(p_queue_id, p_group), p_exclusive)
                ELSE FALSE END
$$;

-- A queue has 256 pages of partitions; the page is the first byte of the random partition id. All pages
-- of a group share four keys, which limits the locks of a pop that touches many pages.
CREATE OR REPLACE FUNCTION queen.log_page_key_v1(p_queue_id UUID, p_group TEXT, p_page INTEGER)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_group || '/' || ((get_byte(uuid_send(p_queue_id), 0) + p_page) % 4)::text, 44)
$$;

-- Returns the start time of a group in a queue while pages of its cursors remain to be seeded, else NULL.
CREATE OR REPLACE FUNCTION queen.log_seeding_from_v1(p_queue_id UUID, p_group TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT queen.log_subscription_start_v1(m.subscription_mode, m.created_at, m.seed_from) FROM queen.consumer_groups_metadata AS m
            WHERE m.queue_id = p_queue_id AND m.consumer_group = p_group AND m.seed_page IS NOT NULL);
END
$$;

-- Takes the locks under which a group's cursors are inserted, and returns the partitions for
-- which it got them. It locks each partition if the transaction's limit allows that, else each
-- queue, else the group. If the wider lock is taken, it locks a few partitions and leaves the
-- others to the next pop.
--
-- The limit admits a full call of fused pops. With a lower one, concurrent consumers of
-- new partitions would each need the whole queue, and all but one would come back empty.
CREATE OR REPLACE FUNCTION queen.log_lock_new_cursors_v1(p_pids UUID[], p_group TEXT)
RETURNS UUID[]
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
DECLARE
    v_left   INTEGER := queen.log_queue_locks_left_v1();
    v_queues INTEGER := cardinality(queen.log_queue_locks_v1());
    v_taken  INTEGER := queen.log_partition_locks_v1();
    v_room   INTEGER; -- the most partition locks that the transaction may hold
    v_queue  RECORD;
    v_whole  BOOLEAN; -- one lock covers all partitions of the queue
    v_paged  BOOLEAN;
    v_pid    UUID;
    v_locked UUID[] := '{}';
BEGIN
    FOR v_queue IN
        SELECT p.queue_id AS id, (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p.queue_id) AS tenant,
               array_agg(p.id) AS pids, 2 * count(*) OVER () AS queue_locks
        -- OFFSET 0 keeps the planner from reading all partitions in the order of their queues.
        FROM (SELECT x.id, x.queue_id FROM queen.log_partitions AS x WHERE x.id = ANY (p_pids) OFFSET 0) AS p
        GROUP BY p.queue_id
    LOOP
        v_whole := queen.log_holds_group_v1(v_queue.tenant, p_group);
        IF NOT v_whole AND v_queue.queue_locks > v_left THEN
            v_whole := queen.log_try_lock_group_v1(v_queue.tenant, p_group);
        END IF;
        IF v_whole THEN
            PERFORM 1 FROM queen.queues AS q WHERE q.id = v_queue.id FOR SHARE SKIP LOCKED;
            CONTINUE WHEN NOT FOUND;
        ELSE
            CONTINUE WHEN NOT queen.log_try_queue_key_v1(queen.log_deletion_key_v1(v_queue.id), FALSE);
            -- Four are kept in reserve, so that a later call can still lock the queue.
            v_room := queen.log_pop_locks_max_v1() - 4 - v_queues - v_queue.queue_locks;
            IF queen.log_partition_locks_v1() + cardinality(p_pids) > v_room THEN
                v_room := LEAST(v_room, queen.log_partition_locks_v1() + 16);
                v_whole := queen.log_try_lock_queue_v1(v_queue.tenant, v_queue.id, p_group, TRUE);
            END IF;
            IF NOT v_whole THEN
                CONTINUE WHEN NOT queen.log_try_lock_queue_v1(v_queue.tenant, v_queue.id, p_group, FALSE);
            END IF;
        END IF;
        -- The lock excludes a concurrent registration, which could start the seeding in pages.
        SELECT queen.log_seeding_from_v1(v_queue.id, p_group) IS NOT NULL INTO v_paged;
        FOREACH v_pid IN ARRAY v_queue.pids LOOP
            IF v_paged THEN
                CONTINUE WHEN NOT pg_try_advisory_xact_lock_shared(queen.log_page_key_v1(v_queue.id, p_group, get_byte(uuid_send(v_pid), 0)));
            END IF;
            IF NOT v_whole THEN
                EXIT WHEN v_taken >= v_room;
                CONTINUE WHEN NOT pg_try_advisory_xact_lock(hashtextextended(v_pid::text || '/' || p_group, 42));
                v_taken := v_taken + 1;
            END IF;
            v_locked := v_locked || v_pid;
        END LOOP;
    END LOOP;
    PERFORM set_config('queen.partition_locks', v_taken::text, TRUE);
    RETURN v_locked;
END
$$;
