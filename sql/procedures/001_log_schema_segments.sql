-- Deleting the segments of a deleted partition. A foreign key would do that too, but would check every
-- insert, although log_push_multi_v2 already holds the partition's row.
--
-- Locks: only those of a SELECT.

CREATE OR REPLACE FUNCTION queen.log_delete_segments_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    DELETE FROM queen.log_segments AS s WHERE s.partition_id = ANY (ARRAY(SELECT d.id FROM deleted AS d));
    RETURN NULL;
END
$$;
