-- Consumer groups: their subscriptions, cursors, pauses and limits.

-- The subscription of a consumer group, written at its first pop. queue_id is NULL only for
-- subscriptions by namespace or task, which name no queue. partition_name tells three kinds of row apart:
--   ''      a registration
--   '*'     only a conflation policy, for a group that pops partitions by name
--   'seek'  only a subscription, for a group that a seek created; its first pop registers it
CREATE TABLE IF NOT EXISTS queen.consumer_groups_metadata (
    id                     UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    tenant_id              UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    consumer_group         TEXT NOT NULL,
    queue_id               UUID REFERENCES queen.queues (id) ON DELETE CASCADE,
    partition_name         TEXT NOT NULL DEFAULT '',
    namespace              TEXT NOT NULL DEFAULT '',
    task                   TEXT NOT NULL DEFAULT '',
    subscription_mode      TEXT NOT NULL,
    subscription_timestamp TIMESTAMPTZ NOT NULL,
    created_at             TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The next page of partitions for which log_seed_next_v1 creates cursors, and the subscription
    -- time that all pages use even if the subscription changes. Both are NULL when seeding is done.
    seed_page              SMALLINT,
    seed_from              TIMESTAMPTZ,
    -- When an operator last moved or deleted the group's cursors; NULL if never.
    moved_at               TIMESTAMPTZ,
    -- Whether the group gets only the newest message of each partition. The first pop decides.
    conflation             BOOLEAN NOT NULL DEFAULT FALSE,
    -- On a subscription by namespace or task: the queues from which the group was deleted. It has no backlog
    -- in them unless a pop registers it there again.
    deleted_from           UUID[] NOT NULL DEFAULT '{}',
    CONSTRAINT cgm_identity_uk UNIQUE NULLS NOT DISTINCT
        (tenant_id, consumer_group, queue_id, partition_name, namespace, task)
);

-- The cascade from queues looks rows up by queue_id alone.
CREATE INDEX IF NOT EXISTS idx_cgm_queue ON queen.consumer_groups_metadata (queue_id);

-- The cursor and lease of one consumer group on one partition. A row has at most one lease, which
-- covers the offsets (committed, batch_end]. The ranges of an unordered partition are rows too, with ids of their own
-- (001_log_schema/ranges.sql), so a trigger takes the place of a foreign key (030_queue_deletion.sql).
CREATE TABLE IF NOT EXISTS queen.log_consumers (
    partition_id      UUID NOT NULL,
    consumer_group    TEXT NOT NULL DEFAULT '__QUEUE_MODE__',
    committed         BIGINT NOT NULL DEFAULT -1,
    batch_end         BIGINT,
    worker_id         TEXT,
    lease_expires_at  TIMESTAMPTZ,
    lease_acquired_at TIMESTAMPTZ,
    batch_retry_count INTEGER NOT NULL DEFAULT 0,
    attempt_offset    BIGINT,
    attempt_count     INTEGER NOT NULL DEFAULT 0,
    total_consumed    BIGINT NOT NULL DEFAULT 0,
    created_at        TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- Retries spent, by offset. Read it through log_retry_counts_v1.
    retry_counts      JSONB,
    -- The time of the last renewal and the expiry that it set. Nothing clears it: it counts only while that
    -- expiry is the lease's.
    lease_renewal     TSTZRANGE,
    -- The state of the partition's rate limit. It has no meaning without one, and no index, so that claims remain HOT updates.
    limited_until     TIMESTAMPTZ,
    -- The partition waits until this time. The next claim clears it.
    retry_at          TIMESTAMPTZ,
    -- The message at which the partition is halted. The cursor stays below it.
    halted_offset     BIGINT,
    -- The failure that caused the last wait or halt: its time, its error text, and how many attempts
    -- the message had had by then.
    failed_at         TIMESTAMPTZ,
    last_error        TEXT,
    failed_attempts   INTEGER,
    -- The envelope of last_error, or NULL (033_encryption/errors.sql).
    sealed_error      JSONB,
    -- TRUE if the lease delivered only the message at batch_end. It has no meaning without a lease.
    conflated         BOOLEAN,
    -- TRUE if the lease is that of a pop with concurrent=true, whose consumer handles other messages at the same time.
    -- It has no meaning without a lease.
    concurrent        BOOLEAN,
    -- The state of maxDeliveries (004_log_pop/deliveries.sql). alone is TRUE if the leased message is the only one
    -- that its consumer handles, so that an expiry counts against it. It has no meaning without a lease.
    alone             BOOLEAN,
    -- The end of the last batch whose lease expired. Messages up to it are delivered alone.
    suspect_end       BIGINT,
    -- The last message whose lease expired while it was alone, and how often that has happened.
    expired_offset    BIGINT,
    expired_count     INTEGER,
    -- The message that is given up and still needs its dead letter. It has no meaning at or below the cursor.
    given_up_offset   BIGINT,
    -- The highest offset that was leased since the last seek, or NULL.
    delivered_end     BIGINT,
    -- The messages that were completed only by the ack of a later one, and whose own failure may still arrive: an array
    -- of [first offset, last offset, hash of the lease id] in ascending order, or NULL. A null hash stands for any lease.
    implicit_acks     JSONB,
    -- How many leases of the batch at attempt_offset have expired, or NULL for none, and when the first one did. Acks leave
    -- both as they are, so they have no meaning once the cursor has reached that offset.
    expiries          INTEGER,
    first_expiry_at   TIMESTAMPTZ,
    -- What the cursor has passed although no consumer completed it: an array of [first offset, last offset, reason]
    -- in ascending order, or NULL.
    skipped           JSONB,
    -- One range that covers the offsets which the cursor passes without any ack for them, because retention has deleted them,
    -- conflation leaves them out, or a later message is given up. It is written early, with the lease. Offsets between
    -- two gaps are in it too, so that a conflating group adds nothing to the row.
    gaps              INT8RANGE,
    -- The hashes of the ids of the last leases that ended without completing their batch, newest first. Recording
    -- these and not the completed ones costs an ack nothing, and later acks cannot displace the record.
    superseded        INTEGER[],
    -- The last autoAck claim of a round: a hash of its lease id, its first offset and its last. While the cursor is still
    -- there, log_return_leases_v1 can undo a claim whose messages reached no consumer.
    auto_acked        BIGINT[],
    -- The message that the partition waits for. It has no meaning without retry_at.
    failed_offset     BIGINT,
    -- The digests of the latest transactions and stream cycles whose repeat must be recognised, newest first, and
    -- the result of log_digest_scope_v1 for which they are valid.
    digests           BYTEA[],
    digest_scope      TEXT,
    -- When an ack last moved the cursor and left the lease. It has no meaning before lease_acquired_at.
    progress_at       TIMESTAMPTZ,
    -- The name that the holder of the lease has sent, or NULL. It has no meaning without a lease.
    worker_name       TEXT,
    -- The number of claims, renewals and acks that are not of a whole batch, and what log_epoch_v1 makes of it (001_log_schema/rows.sql).
    writes            BIGINT NOT NULL DEFAULT 0,
    epoch             BIGINT NOT NULL DEFAULT 0,
    -- In an unordered partition: the last offset that a claim has assigned to a range, and when log_review_ranges_v1 is due.
    assigned_end      BIGINT,
    review_at         TIMESTAMPTZ,
    -- The last offset of a range, or NULL for the cursor of a partition.
    range_end         BIGINT,
    PRIMARY KEY (partition_id, consumer_group)
) WITH (
    fillfactor = 50,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- It finds the current version of a cursor (001_log_schema/rows.sql).
CREATE INDEX IF NOT EXISTS idx_log_consumers_newest
    ON queen.log_consumers (hashtextextended(consumer_group, uuid_hash_extended(partition_id, 0)), epoch);

-- The hashes get no statistics. In a table with few rows and many old versions, their correlation is a matter of
-- chance, and a high one makes the planner read all versions of a row and sort them.
DO $$
DECLARE
    v_index REGCLASS;
BEGIN
    FOR v_index IN
        SELECT a.attrelid FROM pg_catalog.pg_attribute AS a
        WHERE a.attrelid = ANY ('{queen.idx_log_partitions_newest, queen.idx_log_partitions_named_newest, queen.idx_log_consumers_newest}'::regclass[])
          AND a.attnum = 1 AND a.attstattarget IS DISTINCT FROM 0
    LOOP
        EXECUTE format('ALTER INDEX %s ALTER COLUMN 1 SET STATISTICS 0', v_index);
    END LOOP;
END
$$;

-- Claims and acks that succeed leave the columns in these conditions NULL, so they remain HOT updates.
CREATE INDEX IF NOT EXISTS idx_log_consumers_waiting
    ON queen.log_consumers (consumer_group, retry_at) WHERE retry_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_consumers_halted
    ON queen.log_consumers (consumer_group, partition_id) WHERE halted_offset IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_consumers_error_key
    ON queen.log_consumers ((sealed_error ->> 'kid')) WHERE sealed_error IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_consumers_expiries
    ON queen.log_consumers (consumer_group, partition_id) WHERE expiries IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_consumers_review ON queen.log_consumers (review_at) WHERE review_at IS NOT NULL;

-- The waiting ranges of each unordered partition, whose ids share ten bytes. The collation keeps a query for them off idx_log_consumers_waiting.
CREATE INDEX IF NOT EXISTS idx_log_consumers_ranges_due
    ON queen.log_consumers (substr(uuid_send(partition_id), 1, 10), consumer_group COLLATE "C", retry_at)
    WHERE retry_at IS NOT NULL AND get_byte(uuid_send(partition_id), 6) = 143;

-- The empty-scan watermark of a queue and group. The scan for candidate partitions starts at
-- last_empty_scan_at. updated_at is when a scan that ignored leases last found nothing.
CREATE TABLE IF NOT EXISTS queen.consumer_watermarks (
    queue_id           UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    consumer_group     TEXT NOT NULL,
    last_empty_scan_at TIMESTAMPTZ NOT NULL DEFAULT '1970-01-01T00:00:00Z',
    updated_at         TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- A held partition has messages, so last_empty_scan_at cannot pass it. This second watermark can:
    -- every partition with messages that was last written before unheld_from stays held until
    -- unheld_until. Whatever ends a hold early deletes the row (log_group_moved_v1).
    unheld_from        TIMESTAMPTZ,
    unheld_until       TIMESTAMPTZ,
    PRIMARY KEY (queue_id, consumer_group)
);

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

CREATE INDEX IF NOT EXISTS idx_log_pauses_until ON queen.log_pauses (queue_id, consumer_group, paused_until);

-- The limits of a group. queue_id has no foreign key. An ack of several partitions can update a row twice,
-- and the second check of the key would wait for the queue's deletion while the ack holds cursors.
CREATE TABLE IF NOT EXISTS queen.log_limits (
    queue_id        UUID NOT NULL,
    consumer_group  TEXT NOT NULL,
    rate            DOUBLE PRECISION, -- NULL: the group as a whole has no limit
    burst           INTEGER,
    partition_rate  DOUBLE PRECISION, -- NULL: its partitions have none
    partition_burst INTEGER,
    limited_until   TIMESTAMPTZ,      -- NULL: nothing has been delivered under the limit
    max_running     INTEGER,
    running         UUID[],           -- under max_running, the cursors that may be leased (001_log_schema/running.sql)
    share_max_running INTEGER,
    share_rate      DOUBLE PRECISION,
    share_burst     INTEGER,
    PRIMARY KEY (queue_id, consumer_group)
);

-- What a share has used of its limits, while that matters. The lock of its group's row in log_limits protects a row.
-- share is a hash of the name, which could be too long for an index together with that of the group.
CREATE TABLE IF NOT EXISTS queen.log_share_limits (
    queue_id       UUID NOT NULL,
    consumer_group TEXT NOT NULL,
    share          BIGINT NOT NULL,
    limited_until  TIMESTAMPTZ,
    running        UUID[],
    PRIMARY KEY (queue_id, consumer_group, share)
) WITH (fillfactor = 50);

-- When each group last sent a pop. target is the result of consumer_poll_target_v1. Rows do not refer to queues,
-- because a pop can wait for a queue that does not exist yet.
CREATE TABLE IF NOT EXISTS queen.consumer_polls (
    tenant_id      UUID NOT NULL,
    consumer_group TEXT NOT NULL,
    target         BIGINT NOT NULL,
    polled_at      TIMESTAMPTZ NOT NULL,
    -- The time of the last poll by the name of each worker that is polling, or NULL.
    workers        JSONB,
    PRIMARY KEY (tenant_id, consumer_group, target)
) WITH (fillfactor = 50);
