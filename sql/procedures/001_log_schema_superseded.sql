-- Telling whether an ack whose response was lost has taken effect (invariant lost-acks).
--
-- Locks: only those of a SELECT.

-- Returns log_consumers.superseded after a lease has ended that way. p_worker is NULL if there was no lease.
-- The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_supersede_v1(p_superseded INTEGER[], p_worker TEXT)
RETURNS INTEGER[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT CASE WHEN p_worker IS NULL THEN p_superseded ELSE array_prepend(hashtext(p_worker), p_superseded[1:31]) END
$$;

-- Reports whether a lease has ended by completing the messages with the given hashes. p_end is the offset of
-- the last one, or NULL if the caller does not know it.
CREATE OR REPLACE FUNCTION queen.log_lease_completed_v1(p_pid UUID, p_group TEXT, p_worker TEXT, p_end BIGINT, p_hashes BYTEA[])
RETURNS BOOLEAN
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN (SELECT COALESCE(c.committed >= p_end, TRUE = ALL (queen.log_ack_below_v1(p_pid, c.committed, p_hashes)))
            FROM queen.log_consumers AS c
            WHERE c.partition_id = p_pid AND c.consumer_group = p_group AND c.worker_id IS DISTINCT FROM p_worker
              AND (hashtext(p_worker) = ANY (c.superseded)) IS NOT TRUE) IS TRUE;
END
$$;
