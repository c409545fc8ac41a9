-- The state that holds a partition back from a consumer group: a retry delay, a halt, a pause or a rate limit.
-- Such a partition is "held". Also the queue options that lead to a delay or a halt.
--
-- Locks: none on an up-to-date database. An upgrade adds each missing column in its own transaction,
-- which takes ACCESS EXCLUSIVE and changes only the catalogue, and builds each index under SHARE.
-- Re-applying is safe: existing objects are left alone, and the functions keep their signatures.

-- Only the conversion in 012_configure.sql reads these two flags of generations 6 to 8.
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS retry_delay_active BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS max_size_active BOOLEAN NOT NULL DEFAULT FALSE;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS retry_backoff DOUBLE PRECISION NOT NULL DEFAULT 2;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS retry_max_delay INTEGER NOT NULL DEFAULT 300000;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS max_deliveries INTEGER NOT NULL DEFAULT 0;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS on_exhausted TEXT NOT NULL DEFAULT 'dlq';

-- TRUE while the queue may have rows in log_pauses or log_limits. It spares the claims of other queues the lookups.
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS has_pauses BOOLEAN NOT NULL DEFAULT FALSE;

-- The partition waits until this time. The next claim clears it.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS retry_at TIMESTAMPTZ;
-- The message at which the partition is halted. The cursor stays below it.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS halted_offset BIGINT;
-- The failure that caused the last wait or halt: its time, its error text, and how many attempts
-- the message had had by then.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS failed_at TIMESTAMPTZ;
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS last_error TEXT;
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS failed_attempts INTEGER;
-- The envelope of last_error, or NULL (001_log_schema_keys_errors.sql).
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS sealed_error JSONB;
-- TRUE if the lease delivered only the message at batch_end. It has no meaning without a lease.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS conflated BOOLEAN;

-- The state of maxDeliveries (004_log_pop_deliveries.sql). alone is TRUE if the leased message is the only one
-- that its consumer handles, so that an expiry counts against it. It has no meaning without a lease.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS alone BOOLEAN;
-- The end of the last batch whose lease expired. Messages up to it are delivered alone.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS suspect_end BIGINT;
-- The last message whose lease expired while it was alone, and how often that has happened.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS expired_offset BIGINT;
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS expired_count INTEGER;
-- The message that is given up and still needs its dead letter. It has no meaning at or below the cursor.
ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS given_up_offset BIGINT;

-- Claims and acks that succeed leave both columns NULL, so they remain HOT updates.
CREATE INDEX IF NOT EXISTS idx_log_consumers_waiting
    ON queen.log_consumers (consumer_group, retry_at) WHERE retry_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_consumers_halted
    ON queen.log_consumers (consumer_group, partition_id) WHERE halted_offset IS NOT NULL;

-- Pauses are kept apart from cursors and partitions, so that a pause can precede both and outlives
-- their cleanup.
CREATE TABLE IF NOT EXISTS queen.log_pauses (
    id             UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    queue_id       UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    consumer_group TEXT NOT NULL,
    partition_name TEXT, -- NULL: every partition of the queue
    paused_at      TIMESTAMPTZ NOT NULL DEFAULT now(),
    paused_until   TIMESTAMPTZ NOT NULL DEFAULT 'infinity',
    UNIQUE NULLS NOT DISTINCT (queue_id, consumer_group, partition_name)
);
SELECT queen.grant_added_table_v1('queen.log_pauses', '{INSERT,UPDATE,DELETE}');

-- Returns the end of the pause of a group in a partition or in its whole queue, whichever is later,
-- or NULL if there is none. The time may lie in the past.
CREATE OR REPLACE FUNCTION queen.log_paused_until_v1(p_queue_id UUID, p_group TEXT, p_partition TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE
AS $$
BEGIN
    RETURN GREATEST(
        (SELECT z.paused_until FROM queen.log_pauses AS z
         WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name IS NULL),
        (SELECT z.paused_until FROM queen.log_pauses AS z
         WHERE z.queue_id = p_queue_id AND z.consumer_group = p_group AND z.partition_name = p_partition));
END
$$;

-- Returns the time until which a partition is held for a group: infinity if only an operator can
-- release it, and NULL or a past time if it is not held. c is NULL for a group without a cursor.
-- The body is a single expression, so that the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_held_until_v1(
    p_queue_id UUID, p_has_pauses BOOLEAN, p_group TEXT, p_partition TEXT, c queen.log_consumers)
RETURNS TIMESTAMPTZ
LANGUAGE sql STABLE
AS $$
    SELECT CASE WHEN c.halted_offset IS NOT NULL THEN 'infinity'
                WHEN p_has_pauses THEN GREATEST(
                    c.retry_at, queen.log_paused_until_v1(p_queue_id, p_group, p_partition), queen.log_limited_until_v1(p_queue_id, p_group, c.limited_until))
                ELSE c.retry_at END
$$;

-- Ends the wait and the halt of cursors that the caller has locked, and resets their retry and delivery
-- counts. Leases and pauses stay. If p_group is NULL, it applies to every group. Cursors with nothing
-- to reset are not written.
CREATE OR REPLACE FUNCTION queen.log_release_holds_v1(p_pids UUID[], p_group TEXT)
RETURNS VOID
LANGUAGE plpgsql VOLATILE
SET plan_cache_mode = force_custom_plan
SET enable_seqscan = off
SET jit = off
AS $$
BEGIN
    UPDATE queen.log_consumers AS c
    SET retry_at = NULL, halted_offset = NULL, failed_at = NULL, last_error = NULL, sealed_error = NULL, failed_attempts = NULL,
        batch_retry_count = 0, retry_counts = NULL,
        suspect_end = NULL, expired_offset = NULL, expired_count = NULL, given_up_offset = NULL,
        -- Acks find the start of a leased batch in attempt_offset.
        attempt_offset = CASE WHEN c.batch_end IS NOT NULL THEN c.attempt_offset END,
        attempt_count = CASE WHEN c.batch_end IS NOT NULL THEN 1 ELSE 0 END
    WHERE c.partition_id = ANY (p_pids) AND (p_group IS NULL OR c.consumer_group = p_group)
      AND (num_nonnulls(c.retry_at, c.halted_offset, c.failed_at, c.suspect_end, c.expired_offset, c.given_up_offset) > 0
           OR c.batch_retry_count > 0 OR c.attempt_count > 0);
END
$$;
