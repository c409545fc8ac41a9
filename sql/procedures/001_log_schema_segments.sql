-- Deleting the segments of a deleted partition. A foreign key would do that too, but would check every
-- insert, although log_push_multi_v2 already holds the partition's row.
--
-- Locks: none on an up-to-date database. An upgrade takes ACCESS EXCLUSIVE on log_partitions and
-- log_segments to drop the foreign key of earlier generations, and changes only the catalogue.
-- Re-applying is safe: the trigger is only created, and the foreign key is dropped only if it exists.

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

DO $$
BEGIN
    IF NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_trigger
        WHERE tgrelid = 'queen.log_partitions'::regclass AND tgname = 'trg_partitions_deleted_segments'
    ) THEN
        CREATE TRIGGER trg_partitions_deleted_segments
            AFTER DELETE ON queen.log_partitions
            REFERENCING OLD TABLE AS deleted
            FOR EACH STATEMENT EXECUTE FUNCTION queen.log_delete_segments_v1();
    END IF;
END
$$;

-- Pushes and pops lock log_partitions first, and so does this block. A reader that began with log_segments
-- could still deadlock with it, so the last wait is short and the upgrade tries again. The first lock blocks
-- no traffic. It cancels an autovacuum, which the short wait would not.
DO $$
DECLARE
    v_name NAME := (
        SELECT c.conname FROM pg_catalog.pg_constraint AS c
        WHERE c.conrelid = 'queen.log_segments'::regclass AND c.confrelid = 'queen.log_partitions'::regclass LIMIT 1);
BEGIN
    IF v_name IS NOT NULL THEN
        LOCK TABLE queen.log_segments IN SHARE UPDATE EXCLUSIVE MODE;
        LOCK TABLE queen.log_partitions IN ACCESS EXCLUSIVE MODE;
        PERFORM set_config('lock_timeout', '100ms', TRUE);
        EXECUTE format('ALTER TABLE queen.log_segments DROP CONSTRAINT %I', v_name);
    END IF;
END
$$;
