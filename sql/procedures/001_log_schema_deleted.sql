-- How a deleted queue is recognised while its rows are being removed (invariant deleted-queues). The
-- deletion itself is in 013_queue_deletion.sql.
--
-- Locks: only those of a SELECT.

-- Returns the tenant of deleted queues. Brokers reject it in requests, so every query by tenant leaves
-- them out. It is not the nil UUID, under which programs that use services/internal/store may have queues.
CREATE OR REPLACE FUNCTION queen.deleted_tenant_v1()
RETURNS UUID
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT 'de1e7ed0-7c3b-4f69-a1d4-52e08b96c7f3'::pg_catalog.uuid
$$;

-- Reports whether any deleted queue still has rows. A query over many partitions asks this once,
-- before it examines each of them.
CREATE OR REPLACE FUNCTION queen.has_deleted_queues_v1()
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    RETURN EXISTS (SELECT FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1());
END
$$;

-- Reports whether a partition belongs to a deleted queue.
CREATE OR REPLACE FUNCTION queen.log_partition_deleted_v1(p_pid UUID)
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
AS $$
BEGIN
    -- Acks call this function, and the first query is the cheaper one.
    PERFORM FROM queen.queues AS q WHERE q.tenant_id = queen.deleted_tenant_v1() LIMIT 1;
    IF NOT FOUND THEN
        RETURN FALSE;
    END IF;
    RETURN EXISTS (
        SELECT FROM queen.queues AS q
        WHERE q.id = (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = p_pid) AND q.tenant_id = queen.deleted_tenant_v1());
END
$$;

-- Returns p_pids with NULL in place of the partitions of deleted queues, so that no cursor is found for them.
CREATE OR REPLACE FUNCTION queen.log_hide_deleted_v1(p_pids UUID[])
RETURNS UUID[]
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    IF NOT queen.has_deleted_queues_v1() THEN
        RETURN p_pids;
    END IF;
    RETURN ARRAY(
        SELECT CASE WHEN NOT queen.log_partition_deleted_v1(u.pid) THEN u.pid END
        FROM unnest(p_pids) WITH ORDINALITY AS u (pid, ord) ORDER BY u.ord);
END
$$;

-- Writers lock this key shared, so that a deletion can wait for them without locking every partition.
-- All queues share 64 keys, which bounds the locks of a transaction that writes to many queues.
CREATE OR REPLACE FUNCTION queen.log_writers_key_v1(p_queue_id UUID)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashint4extended(uuid_hash(p_queue_id) & 63, 49)
$$;
