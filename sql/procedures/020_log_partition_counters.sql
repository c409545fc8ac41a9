-- The trigger functions that count created and deleted partitions. triggers.sql attaches them to log_partitions.
--
-- Locks: none, because they only insert new rows.

-- The trigger functions that 020_log_partition_counters.sql attaches. They run per statement, so
-- creating many partitions of a queue writes one row.
CREATE OR REPLACE FUNCTION queen.count_partitions_created_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
AS $$
BEGIN
    INSERT INTO queen.partition_events (bucket_time, queue_id, created, deleted)
    SELECT date_trunc('minute', now()), n.queue_id, count(*), 0
    FROM created AS n
    GROUP BY n.queue_id;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION queen.count_partitions_deleted_v1()
RETURNS TRIGGER
LANGUAGE plpgsql
AS $$
BEGIN
    INSERT INTO queen.partition_events (bucket_time, queue_id, created, deleted)
    SELECT date_trunc('minute', now()), o.queue_id, 0, count(*)
    FROM deleted AS o
    GROUP BY o.queue_id;
    RETURN NULL;
EXCEPTION WHEN disk_full THEN
    RETURN NULL; -- invariant deleting-needs-no-space
END
$$;
