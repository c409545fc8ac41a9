-- The rows that a listing covers, as constants for the planner (invariant own-cost). It takes the queue of a join for
-- an average one, and so would read all rows of a large neighbour to find the few of a small queue. A custom plan that
-- also has the ids in a condition gets the statistics of those very ids.
--
-- Locks: only those of a SELECT.

-- Returns the ids of a tenant's queues or, unless p_queue is NULL, of the one with that name.
CREATE OR REPLACE FUNCTION queen.queue_ids_v1(p_tenant UUID, p_queue TEXT DEFAULT NULL)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
AS $$
BEGIN
    RETURN ARRAY(SELECT q.id FROM queen.queues AS q WHERE q.tenant_id = p_tenant AND (p_queue IS NULL OR q.name = p_queue));
END
$$;

-- Returns the partitions of some queues that have dead letters. p_partition filters unless it is NULL. The result is
-- NULL if there are many such partitions, or if reading the dead letters is cheaper than asking about each partition.
CREATE OR REPLACE FUNCTION queen.log_dlq_partitions_v1(p_queues UUID[], p_partition TEXT DEFAULT NULL)
RETURNS UUID[]
LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
    c_most   CONSTANT INTEGER := 1000;
    c_newest CONSTANT INTEGER := 128;
    v_most   BIGINT := c_most;
    v_pids   UUID[];
BEGIN
    FOR pass IN 1 .. 2 LOOP
        v_pids := ARRAY(
            SELECT p.id FROM queen.log_partitions AS p WHERE p.queue_id = ANY (p_queues) AND (p_partition IS NULL OR p.name = ANY (queen.log_stored_names_v1(p_partition))) LIMIT v_most + 1);
        IF cardinality(v_pids) <= v_most THEN
            v_pids := ARRAY(
                SELECT u.id FROM unnest(v_pids) AS u (id) WHERE (SELECT TRUE FROM queen.log_dlq AS d WHERE d.partition_id = u.id LIMIT 1) LIMIT c_most + 1);
            RETURN CASE WHEN cardinality(v_pids) <= c_most THEN v_pids END;
        END IF;
        -- If nearly all of the newest dead letters belong to other queues, a scan by time could read the whole table.
        v_most := (SELECT c.reltuples FROM pg_catalog.pg_class AS c WHERE c.oid = 'queen.log_dlq'::regclass);
        EXIT WHEN v_most <= c_most OR EXISTS (
            SELECT FROM (SELECT d.partition_id FROM queen.log_dlq AS d ORDER BY d.failed_at DESC LIMIT c_newest) AS n
            WHERE (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = n.partition_id) = ANY (p_queues) OFFSET c_newest / 8);
    END LOOP;
    RETURN NULL;
END
$$;
