-- Attaches the counters of created and deleted partitions to queen.log_partitions,
-- which exists since 001, with the functions of 019.
--
-- Locks: none where the triggers exist. Attaching one takes SHARE ROW EXCLUSIVE on
-- the hottest table of the engine, and dropping it ACCESS EXCLUSIVE; done at every
-- boot, that would hold up all pushes behind each rolling restart. So re-applying
-- changes nothing: a changed function body takes effect without touching the
-- table, a changed definition needs a drop by hand.
--
-- Statement triggers with transition tables, which count a cascade and the cleanup
-- like any other deletion. Measured (PostgreSQL 15, two cores, fsync off), least of
-- several runs, microseconds per created partition without and with the trigger:
--
--   100,000 partitions by one statement   10.8   12.1
--   20,000 partitions, one statement each 16.6   28.8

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
