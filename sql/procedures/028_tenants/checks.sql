-- Suspended tenants, and the checks that keep every procedure from writing for them (invariant suspended-tenants).
-- suspension.sql suspends and resumes.
--
-- Locks: the shared advisory locks (737003, 0) and (737004, hash of the tenant). Nobody takes them exclusively, so they
-- never wait and have no place in the lock order. They only show in pg_locks for which transactions a suspension must wait.

-- Makes later suspensions wait for the calling transaction. It must then read suspended_tenants in a
-- new statement, whose snapshot has all earlier suspensions.
CREATE OR REPLACE FUNCTION queen.register_writer_v1()
RETURNS BOOLEAN
LANGUAGE sql
AS $$
    SELECT pg_catalog.pg_advisory_xact_lock_shared(737003, 0) IS NOT NULL
$$;

-- Raises QC001, with the tenant as its detail.
CREATE OR REPLACE FUNCTION queen.reject_suspended_v1(p_tenant UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    RAISE EXCEPTION 'the tenant is suspended' USING ERRCODE = 'QC001', DETAIL = p_tenant,
        HINT = 'An operator has suspended the tenant, or moved it to another database.';
END
$$;

-- Raises QC001 if a tenant is suspended. Otherwise the transaction may write for it. Frequent callers assign the
-- result to a variable, which is cheaper than PERFORM.
CREATE OR REPLACE FUNCTION queen.require_active_tenant_v1(p_tenant UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    IF queen.register_writer_v1() THEN
        PERFORM FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant;
    END IF;
    IF FOUND THEN
        PERFORM queen.reject_suspended_v1(p_tenant);
    END IF;
    RETURN TRUE;
END
$$;

-- require_active_tenant_v1 for the tenant of a queue.
CREATE OR REPLACE FUNCTION queen.require_active_queue_v1(p_queue_id UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    RETURN queen.require_active_tenant_v1((SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p_queue_id));
END
$$;

-- Lists the queues of some partitions.
CREATE OR REPLACE FUNCTION queen.log_queues_of_v1(p_pids UUID[])
RETURNS SETOF UUID
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
    RETURN QUERY SELECT DISTINCT (SELECT p.queue_id FROM queen.log_partition_of_v1(u.id) AS p) FROM unnest(p_pids) AS u (id);
END
$$;

-- require_active_tenant_v1 for the tenants of some partitions, which it looks up only while a suspended tenant has data.
CREATE OR REPLACE FUNCTION queen.require_active_partitions_v1(p_pids UUID[])
RETURNS BOOLEAN
LANGUAGE plpgsql
AS $$
BEGIN
    IF queen.register_writer_v1() THEN
        PERFORM FROM queen.suspended_tenants AS s WHERE s.state <> 'erased' LIMIT 1;
    END IF;
    IF FOUND THEN
        PERFORM queen.require_active_queue_v1(q.id) FROM queen.log_queues_of_v1(p_pids) AS q (id);
    END IF;
    RETURN TRUE;
END
$$;

-- require_active_tenant_v1 for the transaction of an application, which may be long and have any isolation level.
-- It returns the tenant.
CREATE OR REPLACE FUNCTION queen.application_require_active_v1(p_tenant UUID)
RETURNS UUID
LANGUAGE plpgsql
AS $$
BEGIN
    -- Unlike a service, an application may connect to the copy of a split before the other cell's tenants are suspended
    -- in it. Both conditions need the same snapshot, because one commit replaces the second with the first.
    IF pg_advisory_xact_lock_shared(737004, uuid_hash(p_tenant)) IS NOT NULL THEN
        PERFORM FROM queen.suspended_tenants AS s WHERE s.tenant_id = p_tenant
        UNION ALL
        SELECT FROM queen.system_state AS s
        WHERE s.key = 'split_has_standby' AND CASE WHEN s.value = 'true' THEN (queen.split_cell_v1()).r_inactive END;
    END IF;
    IF FOUND THEN
        PERFORM queen.reject_suspended_v1(p_tenant);
    END IF;
    IF current_setting('transaction_isolation') = 'read committed' THEN
        RETURN p_tenant;
    END IF;
    -- The snapshot may be older than a suspension. xmax shows whether there has been one since, and only the
    -- unique index can then tell whose.
    PERFORM FROM queen.system_state AS s WHERE s.key = 'suspensions' AND s.xmax = '0';
    IF NOT FOUND THEN
        BEGIN
            INSERT INTO queen.suspended_tenants (tenant_id) VALUES (p_tenant);
            RAISE EXCEPTION 'undo the insert' USING ERRCODE = 'QS001';
        EXCEPTION
            WHEN SQLSTATE 'QS001' THEN NULL;
            WHEN unique_violation THEN PERFORM queen.reject_suspended_v1(p_tenant);
        END;
    END IF;
    RETURN p_tenant;
END
$$;
