-- What a broker needs for a caller whose token or key is limited to some queues.
--
-- Locks: only those of a SELECT.

-- Returns the regular expression that the names in a list must match. A broker sets it for one transaction. It is
-- otherwise empty, which matches every name and leaves the planner's estimates as they are.
CREATE OR REPLACE FUNCTION queen.listed_queues_v1()
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT COALESCE(current_setting('queen.listed_queues', TRUE), '')
$$;

-- Returns the queue of each id that names a tenant's partition, dead letter, stream query or SQS move task.
-- r_partition is empty except for a partition.
CREATE OR REPLACE FUNCTION queen.queues_of_ids_v1(p_tenant UUID, p_ids UUID[])
RETURNS TABLE (r_id UUID, r_queue TEXT, r_partition TEXT)
LANGUAGE plpgsql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    RETURN QUERY
    SELECT x.id, q.name::TEXT, x.name::TEXT
    FROM (
        SELECT p.id, p.queue_id, p.name FROM queen.log_partitions AS p WHERE p.id = ANY (p_ids)
        UNION ALL
        SELECT d.id, (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = d.partition_id), '' FROM queen.log_dlq AS d WHERE d.id = ANY (p_ids)
        UNION ALL
        SELECT t.id, t.queue_id, '' FROM queen.sqs_move_tasks AS t WHERE t.id = ANY (p_ids)
    ) AS x
    CROSS JOIN LATERAL (SELECT n.name, n.tenant_id FROM queen.queues AS n WHERE n.id = x.queue_id OFFSET 0) AS q
    WHERE q.tenant_id = p_tenant
    UNION ALL
    SELECT s.id, s.source_queue::TEXT, '' FROM queen_streams.queries AS s WHERE s.id = ANY (p_ids) AND s.tenant_id = p_tenant;
END
$$;
