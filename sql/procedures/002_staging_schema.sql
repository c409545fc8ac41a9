-- The tables of messages on their way into the log: those that queen.send has staged, and schedules.
--
-- Locks: only those of a SELECT.

-- Returns the shard of a partition. All rows of a partition have the same one.
CREATE OR REPLACE FUNCTION queen.log_staged_shard_v1(p_queue TEXT, p_partition TEXT)
RETURNS SMALLINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT (hashtextextended(p_partition COLLATE "C", hashtextextended(p_queue COLLATE "C", 0)) & 63)::SMALLINT
$$;
