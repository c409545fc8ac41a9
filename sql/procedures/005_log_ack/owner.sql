-- Which tenant owns what. The ack and lease procedures address a partition by id and take no tenant,
-- so their caller checks ownership first. The result cannot become wrong, because a partition never
-- passes to another tenant and ids are never reused.
--
-- Locks: only those of a SELECT.

-- Returns those of p_pids that exist and belong to the tenant, in no particular order.
CREATE OR REPLACE FUNCTION queen.log_owned_partitions_v1(p_tenant UUID, p_pids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN ARRAY(
        SELECT DISTINCT u.pid FROM unnest(p_pids) AS u (pid) CROSS JOIN LATERAL queen.log_partition_of_v1(u.pid) AS p
        WHERE (SELECT q.tenant_id FROM queen.queues AS q WHERE q.id = p.queue_id) = p_tenant);
END
$$;

-- Reports whether any queue belongs to a tenant other than the default one. The ranges use the index, and
-- deleted queues do not count.
CREATE OR REPLACE FUNCTION queen.has_other_tenants_v1()
RETURNS BOOLEAN
LANGUAGE sql STABLE
AS $$
    SELECT EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id > '00000000-0000-0000-0000-000000000001' AND q.tenant_id <> queen.deleted_tenant_v1())
        OR EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id < '00000000-0000-0000-0000-000000000001')
$$;
