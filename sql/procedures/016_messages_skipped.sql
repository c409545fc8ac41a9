-- Which groups have passed a message without completing it (001_log_schema_skipped.sql).
--
-- Locks: only those of a SELECT.

-- Describes those of some messages that a group has skipped, naming up to p_groups groups for each. r_ord is
-- the position in the aligned arrays.
--
-- Acks do not record what conflation left out, so only the message at the cursor is known to be completed.
-- Generations before 7 recorded nothing. Their skips show where a cursor has consumed nothing or a dead letter remains.
CREATE OR REPLACE FUNCTION queen.log_messages_skipped_v1(p_pids UUID[], p_offsets BIGINT[], p_groups INTEGER)
RETURNS TABLE (r_ord INTEGER, r_skipped JSONB)
LANGUAGE sql STABLE
SET enable_seqscan = off
SET jit = off
AS $$
    WITH readers AS MATERIALIZED (
        SELECT r.r_pid, r.r_group COLLATE "C" AS name, r.r_committed, c.skipped, c.total_consumed, m.offsets, m.ords, m.only_groups,
               (SELECT queen.log_conflates_v1(q.tenant_id, q.id, r.r_group)
                FROM queen.queues AS q WHERE q.id = (SELECT p.queue_id FROM queen.log_partitions AS p WHERE p.id = r.r_pid)) AS conflates
        FROM (
            SELECT u.pid, array_agg(u.off ORDER BY u.ord) AS offsets, array_agg(u.ord ORDER BY u.ord) AS ords,
                   array_agg(queen.log_only_group_v1(u.pid, u.off) ORDER BY u.ord) AS only_groups
            FROM unnest(p_pids, p_offsets) WITH ORDINALITY AS u (pid, off, ord)
            GROUP BY u.pid
        ) AS m
        JOIN queen.log_readers_of_v1(p_pids) AS r ON r.r_pid = m.pid AND r.r_committed >= ANY (m.offsets)
        LEFT JOIN LATERAL queen.log_consumer_of_v1(r.r_pid, r.r_group) AS c ON TRUE
    ), passed AS MATERIALIZED (
        SELECT m.ord, r.name, COALESCE(
                   (SELECT e ->> 2 FROM jsonb_array_elements(r.skipped) AS e WHERE m.off BETWEEN (e -> 0)::BIGINT AND (e -> 1)::BIGINT LIMIT 1),
                   (SELECT 'dead_letter' FROM queen.log_dlq AS d
                    WHERE d.partition_id = r.r_pid AND d."offset" = m.off AND d.consumer_group = r.name LIMIT 1),
                   CASE WHEN COALESCE(r.total_consumed, 0) = 0 THEN 'start' WHEN r.conflates AND m.off < r.r_committed THEN 'conflation' END) AS reason
        FROM readers AS r
        CROSS JOIN LATERAL unnest(r.offsets, r.ords, r.only_groups) AS m (off, ord, only_group)
        WHERE m.off <= r.r_committed AND (m.only_group IS NULL OR m.only_group = r.name COLLATE "default")
    )
    SELECT p.ord::INTEGER, jsonb_build_object(
               'groups', (array_agg(jsonb_build_object('group', p.name, 'reason', p.reason) ORDER BY p.name) FILTER (WHERE p.reason IS NOT NULL))[:p_groups],
               'total', count(p.reason), 'completedBy', count(*) - count(p.reason))
    FROM passed AS p
    GROUP BY p.ord
    HAVING count(p.reason) > 0
$$;
