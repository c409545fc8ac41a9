-- Attaches the triggers that count created and deleted partitions to queen.log_partitions. Their
-- functions are in 019_worker_metrics.sql. They are statement triggers with transition tables, so
-- cascades and cleanup are counted like any other deletion.
--
-- Locks: none when the triggers exist. Creating one takes SHARE ROW EXCLUSIVE on the busiest table,
-- and dropping one takes ACCESS EXCLUSIVE; doing so at every start would stall pushes during each
-- rolling restart.
-- Re-applying therefore changes nothing. A new function body takes effect without touching the
-- table, but a new trigger definition needs a manual drop.

DO $$
BEGIN
    IF NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_trigger
        WHERE tgrelid = 'queen.log_partitions'::regclass AND tgname = 'trg_partitions_created_counter'
    ) THEN
        CREATE TRIGGER trg_partitions_created_counter
            AFTER INSERT ON queen.log_partitions
            REFERENCING NEW TABLE AS created
            FOR EACH STATEMENT EXECUTE FUNCTION queen.count_partitions_created_v1();
    END IF;
    IF NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_trigger
        WHERE tgrelid = 'queen.log_partitions'::regclass AND tgname = 'trg_partitions_deleted_counter'
    ) THEN
        CREATE TRIGGER trg_partitions_deleted_counter
            AFTER DELETE ON queen.log_partitions
            REFERENCING OLD TABLE AS deleted
            FOR EACH STATEMENT EXECUTE FUNCTION queen.count_partitions_deleted_v1();
    END IF;
END
$$;
