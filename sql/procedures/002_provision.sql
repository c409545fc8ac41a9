-- Creating queues and partitions on first use, which pushes, pops, timers and replays share.
--
-- Locks: queue rows FOR KEY SHARE and the inserts, each ordered by its unique key. Callers take them
-- before they lock any partition (invariant lock-order). The locks of log_hold_groups_v1 are only tried.
--
-- 003_log_push/push.sql explains why plan_cache_mode and enable_seqscan are pinned. The functions that do not pin them rely on
-- their callers for that.

-- Returns the ids of partitions, and NULL for those that do not exist. An id in p_known is taken as it is.
CREATE OR REPLACE FUNCTION queen.log_partition_ids_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_known UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN ARRAY(
        SELECT COALESCE(u.pid, (
            SELECT p.id FROM queen.queues AS q CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, u.name) AS p
            WHERE q.tenant_id = u.tenant AND q.name = u.queue))
        FROM (SELECT unnest(p_tenants), unnest(p_queues), unnest(p_partitions), unnest(p_known)) AS u (tenant, queue, name, pid));
END
$$;

-- Two of the keys of 004_log_pop/advisory_locks.sql. A push needs them as soon as this file is applied.
CREATE OR REPLACE FUNCTION queen.log_group_key_v1(p_tenant UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_tenant::text || '/' || p_group, 47)
$$;

CREATE OR REPLACE FUNCTION queen.log_registration_key_v1(p_queue_id UUID, p_group TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_queue_id::text || '/' || p_group, 43)
$$;

-- Returns the registrations of some queues that a seek or deletion of their group cannot change until the transaction ends. Nobody else
-- sees a new partition, so it only tries the locks. A group that is locked or exceeds the limit gets its cursor at its first contact.
CREATE OR REPLACE FUNCTION queen.log_hold_groups_v1(p_queue_ids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
DECLARE
    c_max_groups CONSTANT INTEGER := 64; -- each takes up to two entries of the server's lock table
BEGIN
    RETURN ARRAY(
        SELECT g.id
        FROM (
            SELECT m.id, m.tenant_id, m.queue_id, m.consumer_group FROM queen.consumer_groups_metadata AS m
            WHERE m.queue_id = ANY (p_queue_ids) AND m.partition_name = '' AND m.consumer_group <> '__sqs__'
            LIMIT c_max_groups) AS g
        WHERE pg_try_advisory_xact_lock_shared(queen.log_group_key_v1(g.tenant_id, g.consumer_group))
          AND pg_try_advisory_xact_lock_shared(queen.log_registration_key_v1(g.queue_id, g.consumer_group)));
END
$$;

-- Lists the cursors that new partitions get for those registrations, without groups that start in the future. It must be in a later
-- statement than log_hold_groups_v1, to see what the previous holder of a lock has committed. The body is inlined.
CREATE OR REPLACE FUNCTION queen.log_first_cursors_v1(p_held UUID[], p_queue_ids UUID[], p_pids UUID[])
RETURNS TABLE (id UUID, consumer_group TEXT)
LANGUAGE sql STABLE
AS $$
    SELECT p_pids[unnest(array_positions(p_queue_ids, m.queue_id))], m.consumer_group
    FROM queen.consumer_groups_metadata AS m
    WHERE m.id = ANY (p_held) AND COALESCE(m.seed_from, m.subscription_timestamp) <= now()
$$;

-- Gives the groups of some queues their cursors in partitions that this transaction has just created. A round that will claim
-- from them sets queen.new_partitions to '{}' first. The ids are then left there, and log_pop_round_v2 inserts the cursors with their leases.
CREATE OR REPLACE FUNCTION queen.log_create_cursors_v1(p_queue_ids UUID[], p_pids UUID[])
RETURNS VOID
LANGUAGE plpgsql
AS $$
DECLARE
    v_held UUID[];
BEGIN
    IF current_setting('queen.new_partitions', TRUE) = '{}' THEN
        PERFORM set_config('queen.new_queues', p_queue_ids::TEXT, TRUE), set_config('queen.new_partitions', p_pids::TEXT, TRUE);
        RETURN;
    END IF;
    v_held := queen.log_hold_groups_v1(p_queue_ids);
    IF v_held <> '{}' THEN
        INSERT INTO queen.log_consumers (partition_id, consumer_group) SELECT * FROM queen.log_first_cursors_v1(v_held, p_queue_ids, p_pids);
    END IF;
END
$$;

-- Creates the partitions that have no id in p_pids, with their queues and cursors. A new queue gets new_queue_options_v1, and
-- otherwise takes namespace and task from its dotted name. Empty queue names are skipped, so the caller sees them as unresolved.
--
-- Existing partitions are left out, so that provisioning never blocks on a concurrent writer (invariant
-- no-head-of-line-blocking). If a queue is being deleted, the call waits and creates it again. If it is
-- deleted between the two inserts, the KEY SHARE lock skips it and its partitions stay unresolved; the
-- foreign key alone would raise an error.
--
-- r_pids has the ids of all partitions, or NULL for an unresolved one, and r_new is TRUE for those that the call has created.
--
-- With p_counts, the caller must store a segment of that many messages in each new partition before it commits. The
-- rows are then inserted as that push leaves them (invariant last-write).
CREATE OR REPLACE FUNCTION queen.log_create_partitions_v2(
    p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_pids UUID[], p_counts INT[], OUT r_pids UUID[], OUT r_new BOOLEAN[])
LANGUAGE plpgsql
AS $$
DECLARE
    v_missing   INT[] := array_positions(p_pids, NULL);
    i           INT;
    v_queue     UUID;
    v_tenant    UUID;
    v_name      TEXT;
    v_at        TIMESTAMPTZ;
    v_queue_ids UUID[];
    v_created   UUID[];
BEGIN
    PERFORM queen.require_active_tenant_v1(u.id) FROM unnest(p_tenants) AS u (id) GROUP BY u.id;
    FOR v_queue, v_tenant, v_name IN
        INSERT INTO queen.queues (tenant_id, name, namespace, task)
        SELECT d.tenant, d.name, split_part(d.name, '.', 1), split_part(d.name, '.', 2)
        FROM (
            SELECT DISTINCT u.tenant, u.name COLLATE "C"
            FROM (SELECT unnest(p_tenants), unnest(p_queues), unnest(p_pids)) AS u (tenant, name, pid)
            WHERE u.pid IS NULL AND u.name <> '' AND u.tenant IS NOT NULL
            ORDER BY 1, 2
        ) AS d
        ON CONFLICT (tenant_id, name) DO NOTHING
        RETURNING id, tenant_id, name
    LOOP
        PERFORM queen.queue_set_columns_v1(v_queue, d.r_columns) FROM queen.new_queue_options_v1(v_tenant, v_name) AS d WHERE d.r_columns <> '{}';
    END LOOP;

    r_pids := p_pids;
    FOREACH i IN ARRAY v_missing LOOP
        r_pids[i] := queen.log_new_partition_id_v1(p_partitions[i]);
        r_new[i] := TRUE;
    END LOOP;
    -- The outer sort locks all queues before the first insert.
    v_at := CASE WHEN p_counts IS NOT NULL THEN clock_timestamp() END;
    WITH created AS (
        INSERT INTO queen.log_partitions (id, queue_id, name, last_offset, last_write_at, written_at, oldest_live_at, oldest_txn_at)
        SELECT r_pids[d.ord], q.id, d.name, COALESCE(p_counts[d.ord], 0) - 1, COALESCE(v_at, now()), v_at, v_at, v_at
        FROM (
            SELECT u.*
            FROM (SELECT generate_subscripts(p_pids, 1), unnest(p_tenants), unnest(p_queues), unnest(p_partitions)) AS u (ord, tenant, queue, name)
            WHERE r_new[u.ord] AND u.name IS NOT NULL
            ORDER BY u.tenant, u.queue COLLATE "C"
        ) AS d
        CROSS JOIN LATERAL (SELECT k.id FROM queen.queues AS k WHERE k.tenant_id = d.tenant AND k.name = d.queue FOR KEY SHARE) AS q
        ORDER BY q.id, d.name COLLATE "C"
        ON CONFLICT (queue_id, name) DO NOTHING
        RETURNING queue_id, id
    )
    SELECT array_agg(c.queue_id), array_agg(c.id) INTO v_queue_ids, v_created FROM created AS c;
    IF v_created IS NOT NULL THEN
        PERFORM queen.log_create_cursors_v1(v_queue_ids, v_created);
    END IF;
    IF cardinality(v_created) IS DISTINCT FROM cardinality(v_missing) THEN
        r_pids := queen.log_partition_ids_v1(p_tenants, p_queues, p_partitions, p_pids);
        r_new := ARRAY(SELECT u.pid IN (SELECT unnest(v_created)) FROM unnest(r_pids) AS u (pid));
    END IF;
END
$$;

-- Creates missing queues and partitions. A queue without a partition name is created alone.
CREATE OR REPLACE FUNCTION queen.log_provision_v1(
    p_tenants    UUID[],
    p_queues     TEXT[],
    p_partitions TEXT[]
)
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_pids UUID[] := queen.log_partition_ids_v1(p_tenants, p_queues, p_partitions, NULL);
BEGIN
    IF array_position(v_pids, NULL) IS NOT NULL THEN
        PERFORM queen.log_create_partitions_v2(p_tenants, p_queues, p_partitions, v_pids, NULL);
    END IF;
END
$$;

-- Is log_provision_v1 for a pop, which must not wait in its slot. Returns FALSE if another transaction is creating the
-- same queue or partition and does not end at once.
CREATE OR REPLACE FUNCTION queen.log_try_provision_v1(p_tenant UUID, p_queue TEXT, p_partition TEXT)
RETURNS BOOLEAN
LANGUAGE plpgsql
SET lock_timeout = '5ms'
AS $$
BEGIN
    PERFORM queen.log_provision_v1(ARRAY[p_tenant], ARRAY[p_queue], ARRAY[p_partition]);
    RETURN TRUE;
EXCEPTION WHEN lock_not_available THEN
    RETURN FALSE;
END
$$;

-- Returns the ids that log_create_partitions_v2 has returned, and raises an error if one is missing.
CREATE OR REPLACE FUNCTION queen.log_require_resolved_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_pids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
AS $$
BEGIN
    IF array_position(p_pids, NULL) IS NULL THEN
        RETURN p_pids;
    END IF;
    -- With valid names, only a concurrent deletion can cause this.
    RAISE EXCEPTION 'QMULTI resolved % of % segments', cardinality(array_remove(p_pids, NULL)), cardinality(p_queues)
        USING ERRCODE = CASE WHEN '' = ANY (p_queues) OR array_position(p_queues, NULL) IS NOT NULL
                OR array_position(p_partitions, NULL) IS NOT NULL OR array_position(p_tenants, NULL) IS NOT NULL
            THEN 'invalid_parameter_value' ELSE 'serialization_failure' END;
END
$$;

-- Returns the ids of partitions, and creates those that are missing. p_known is as in log_partition_ids_v1.
CREATE OR REPLACE FUNCTION queen.log_resolve_partitions_v2(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_known UUID[] DEFAULT NULL)
RETURNS UUID[]
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_pids UUID[] := queen.log_partition_ids_v1(p_tenants, p_queues, p_partitions, p_known);
BEGIN
    IF array_position(v_pids, NULL) IS NOT NULL THEN
        v_pids := (queen.log_create_partitions_v2(p_tenants, p_queues, p_partitions, v_pids, NULL)).r_pids;
    END IF;
    RETURN queen.log_require_resolved_v1(p_tenants, p_queues, p_partitions, v_pids);
END
$$;

-- Locks the queues of the given partitions. Call it before locking any partition, in a transaction
-- that will update a partition twice. The second update rechecks the foreign key, which would lock
-- the queue after the partition and could deadlock with queue deletion.
CREATE OR REPLACE FUNCTION queen.log_hold_queues_v1(p_pids UUID[])
RETURNS VOID
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
BEGIN
    PERFORM FROM queen.queues AS q
    WHERE q.id = ANY (ARRAY(SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = ANY (p_pids)))
    ORDER BY q.tenant_id, q.name COLLATE "C"
    FOR KEY SHARE;
END
$$;
