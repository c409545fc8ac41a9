-- The tables of the disk spool. 031_spool.sql and 031_spool_tenants.sql have their functions.
--
-- Locks: only those of a SELECT.

-- Returns the id under which the deletion of a queue is recorded. A push from before that time may have been stored,
-- although nothing of it is left.
CREATE OR REPLACE FUNCTION queen.log_deletion_fence_v1(p_tenant UUID, p_queue TEXT)
RETURNS BIGINT
LANGUAGE sql IMMUTABLE
AS $$
    SELECT hashtextextended(p_queue, uuid_hash_extended(p_tenant, 0)) | (1::BIGINT << 63)
$$;

-- Deletes the fences that are older than 30 days.
CREATE OR REPLACE FUNCTION queen.spool_purge_fences_v1()
RETURNS VOID
LANGUAGE sql
AS $$
    DELETE FROM queen.spool_fences AS f WHERE f.id IN (
        SELECT o.id FROM queen.spool_fences AS o WHERE o.revoked_at < now() - INTERVAL '30 days' FOR UPDATE SKIP LOCKED)
$$;
