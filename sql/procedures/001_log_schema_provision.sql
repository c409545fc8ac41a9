-- Creating queues and partitions on first use, which pushes, pops, timers and replays share.
--
-- Locks: queue rows FOR KEY SHARE and the inserts, each ordered by its unique key. Callers take them
-- before they lock any partition (invariant lock-order).
-- Re-applying is safe: CREATE OR REPLACE only.
--
-- 003_log_push.sql explains why plan_cache_mode and enable_seqscan are pinned.

-- Creates missing queues and partitions. Namespace and task come from the dotted queue name. Empty
-- queue names are skipped, so the caller sees them as unresolved.
--
-- Existing partitions are filtered out first, so that provisioning never blocks on a concurrent
-- writer (invariant no-head-of-line-blocking). If a queue is being deleted, the call waits and
-- creates it again. If it is deleted between the two inserts, the KEY SHARE lock skips it and its
-- partitions stay unresolved; the foreign key alone would raise an error.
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
    v_tenants    UUID[];
    v_queues     TEXT[];
    v_partitions TEXT[];
BEGIN
    SELECT array_agg(u.tenant), array_agg(u.queue), array_agg(u.name) INTO v_tenants, v_queues, v_partitions
    FROM unnest(p_tenants, p_queues, p_partitions) AS u (tenant, queue, name)
    LEFT JOIN queen.queues AS q ON q.tenant_id = u.tenant AND q.name = u.queue
    LEFT JOIN LATERAL queen.log_partition_named_v1(q.id, u.name) AS p ON TRUE
    WHERE p.id IS NULL;

    INSERT INTO queen.queues (tenant_id, name, namespace, task)
    SELECT d.tenant, d.name, split_part(d.name, '.', 1), split_part(d.name, '.', 2)
    FROM (
        SELECT DISTINCT u.tenant, u.name
        FROM unnest(v_tenants, v_queues) AS u (tenant, name)
        WHERE u.name <> '' AND u.tenant IS NOT NULL
    ) AS d
    ORDER BY d.tenant, d.name COLLATE "C"
    ON CONFLICT (tenant_id, name) DO NOTHING;

    INSERT INTO queen.log_partitions (queue_id, name)
    SELECT k.queue_id, k.name
    FROM (
        SELECT q.id AS queue_id, d.name
        FROM (
            SELECT DISTINCT u.tenant, u.queue, u.name
            FROM unnest(v_tenants, v_queues, v_partitions) AS u (tenant, queue, name)
            WHERE u.name IS NOT NULL
        ) AS d
        JOIN queen.queues AS q ON q.tenant_id = d.tenant AND q.name = d.queue
        ORDER BY q.tenant_id, q.name COLLATE "C"
        FOR KEY SHARE OF q
    ) AS k
    ORDER BY k.queue_id, k.name COLLATE "C"
    ON CONFLICT (queue_id, name) DO NOTHING;
END
$$;

-- Returns the ids of partitions, and creates those that are missing. An id in p_known is taken as it is.
CREATE OR REPLACE FUNCTION queen.log_resolve_partitions_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[], p_known UUID[])
RETURNS UUID[]
LANGUAGE plpgsql
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
AS $$
DECLARE
    v_pids UUID[] := p_known;
BEGIN
    FOR v_try IN 1..2 LOOP
        v_pids := ARRAY(
            SELECT COALESCE(v_pids[i], (
                SELECT p.id FROM queen.queues AS q CROSS JOIN LATERAL queen.log_partition_named_v1(q.id, p_partitions[i]) AS p
                WHERE q.tenant_id = p_tenants[i] AND q.name = p_queues[i]))
            FROM generate_series(1, cardinality(p_queues)) AS i);
        IF array_position(v_pids, NULL) IS NULL THEN
            RETURN v_pids;
        ELSIF v_try = 1 THEN
            PERFORM queen.log_provision_v1(p_tenants, p_queues, p_partitions);
        END IF;
    END LOOP;
    -- With valid names, only a concurrent deletion can cause this.
    RAISE EXCEPTION 'QMULTI resolved % of % segments', cardinality(array_remove(v_pids, NULL)), cardinality(p_queues)
        USING ERRCODE = CASE WHEN '' = ANY (p_queues) OR array_position(p_queues, NULL) IS NOT NULL
                OR array_position(p_partitions, NULL) IS NOT NULL OR array_position(p_tenants, NULL) IS NOT NULL
            THEN 'invalid_parameter_value' ELSE 'serialization_failure' END;
END
$$;

-- The same for partitions of which no id is known.
CREATE OR REPLACE FUNCTION queen.log_timers_lanes_v1(p_tenants UUID[], p_queues TEXT[], p_partitions TEXT[])
RETURNS UUID[]
LANGUAGE sql
AS $$
    SELECT queen.log_resolve_partitions_v1(p_tenants, p_queues, p_partitions, NULL)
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
