-- The message log: partitions, segments and the hash sidecar.

-- One row per partition. Its row lock serialises writes to the partition.
-- Every push updates the row, hence the fillfactor and the fixed vacuum threshold. vacuum_truncate
-- is off because truncation takes ACCESS EXCLUSIVE, which would block all pushes and pops, and the
-- table does not shrink anyway.
CREATE TABLE IF NOT EXISTS queen.log_partitions (
    id               UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    queue_id         UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    name             TEXT NOT NULL DEFAULT 'Default',
    last_offset      BIGINT NOT NULL DEFAULT -1,
    log_start        BIGINT NOT NULL DEFAULT 0,
    txns_start       BIGINT NOT NULL DEFAULT 0,
    last_write_at    TIMESTAMPTZ NOT NULL DEFAULT now(),
    created_at       TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The age watermarks: created_at of the first segment and of the first sidecar row, or NULL if
    -- there is none.
    oldest_live_at   TIMESTAMPTZ,
    oldest_txn_at    TIMESTAMPTZ,
    -- The first offset that no purge has deleted, or NULL if there was no purge. The sidecar keeps purged
    -- messages for the dedup window, but the listing leaves them out.
    purged_below     BIGINT,
    -- The exact time of the last write (001_log_schema/writes.sql).
    written_at       TIMESTAMPTZ,
    -- The last offset of the newest segment with only_group, or NULL.
    replay_end       BIGINT,
    -- The offset up to which a partition has had only SQS sends, or NULL.
    sqs_sent_through BIGINT,
    -- The number of pushes, and what log_epoch_v1 makes of it (001_log_schema/rows.sql).
    writes           BIGINT NOT NULL DEFAULT 0,
    epoch            BIGINT NOT NULL DEFAULT 0,
    UNIQUE (queue_id, name)
) WITH (
    fillfactor = 70,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- They find the current version of a partition, by id and by name (001_log_schema/rows.sql).
CREATE INDEX IF NOT EXISTS idx_log_partitions_newest
    ON queen.log_partitions (uuid_hash_extended(id, 0), epoch);
CREATE INDEX IF NOT EXISTS idx_log_partitions_named_newest
    ON queen.log_partitions (hashtextextended(name, uuid_hash_extended(queue_id, 0)), epoch);

-- Lets a wildcard pop scan only recently written partitions. last_write_at changes at most once a
-- minute, so that most pushes are HOT updates (001_log_schema/writes.sql).
CREATE INDEX IF NOT EXISTS idx_log_partitions_queue_write
    ON queen.log_partitions (queue_id, last_write_at);

-- These indexes let maintenance find due partitions without reading the others: partitions with old
-- segments, with old sidecar rows, and empty ones that have been idle. A push sets an age watermark
-- only when the partition is empty, so steady pushes remain HOT updates. Only the push that moves
-- last_write_at writes index entries.
CREATE INDEX IF NOT EXISTS idx_log_partitions_oldest_live
    ON queen.log_partitions (queue_id, oldest_live_at, id) WHERE oldest_live_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_partitions_oldest_txn
    ON queen.log_partitions (queue_id, oldest_txn_at, id) WHERE oldest_txn_at IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_log_partitions_empty
    ON queen.log_partitions (last_write_at, id) WHERE oldest_live_at IS NULL;
CREATE INDEX IF NOT EXISTS idx_log_partitions_empty_by_queue
    ON queen.log_partitions (queue_id, last_write_at, id) WHERE oldest_live_at IS NULL;

-- The messages. Pops read them by primary key, and there is no other index. A trigger deletes them with
-- their partition (030_queue_deletion.sql).
CREATE TABLE IF NOT EXISTS queen.log_segments (
    partition_id        UUID NOT NULL,
    base_offset         BIGINT NOT NULL,
    end_offset          BIGINT NOT NULL,
    created_at          TIMESTAMPTZ NOT NULL,
    blob                BYTEA NOT NULL,
    -- What the clock showed at the push, if that was before created_at, which never decreases within a
    -- partition. Otherwise NULL. Delays and the dedup window count from it.
    clock_at            TIMESTAMPTZ,
    -- The key that all payloads of the segment are encrypted with, or NULL if they are in the clear.
    key_id              TEXT,
    -- The only group that receives the segment, or NULL for all.
    only_group          TEXT,
    -- With only_group, the last offset of the previous such segment, or NULL.
    previous_replay_end BIGINT,
    -- With only_group, the span of replays that ends here, or NULL if that is this one alone (001_log_schema/replays.sql).
    replay_span         JSONB,
    PRIMARY KEY (partition_id, base_offset)
) WITH (
    autovacuum_vacuum_scale_factor = 0.1,
    autovacuum_vacuum_insert_scale_factor = 0.3,
    autovacuum_vacuum_cost_limit = 4000,
    autovacuum_vacuum_cost_delay = 0,
    toast.autovacuum_vacuum_scale_factor = 0.1,
    toast.autovacuum_vacuum_insert_scale_factor = 0.3,
    toast.autovacuum_vacuum_cost_limit = 4000,
    toast.autovacuum_vacuum_cost_delay = 0
);

-- PostgreSQL 15 cannot set column storage in CREATE TABLE. The catalogue is checked first because
-- ALTER takes ACCESS EXCLUSIVE.
DO $$
BEGIN
    IF EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = 'queen.log_segments'::regclass AND attname = 'blob' AND attstorage <> 'e') THEN
        ALTER TABLE queen.log_segments ALTER COLUMN blob SET STORAGE EXTERNAL;
    END IF;
END
$$;

-- The hash sidecar: one row per segment with a 16-byte hash per message, written by every push. It
-- has no foreign key, so that purging avoids the trigger cost. Code that deletes a partition must
-- delete these rows too.
CREATE TABLE IF NOT EXISTS queen.log_txns (
    partition_id UUID NOT NULL,
    base_offset  BIGINT NOT NULL,
    end_offset   BIGINT NOT NULL,
    created_at   TIMESTAMPTZ NOT NULL,
    hashes       BYTEA NOT NULL,
    clock_at     TIMESTAMPTZ, -- as in log_segments
    PRIMARY KEY (partition_id, base_offset)
);

-- The newest segment of each key and partition. Segments are deleted from the front, so a key is
-- needed exactly while it has a row here. An index on log_segments would show the same, but building
-- it would block pushes on a large table.
CREATE TABLE IF NOT EXISTS queen.log_segment_keys (
    key_id       TEXT NOT NULL,
    partition_id UUID NOT NULL,
    base_offset  BIGINT NOT NULL,
    PRIMARY KEY (key_id, partition_id)
) WITH (
    fillfactor = 70,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- One row for each call of log_push_multi_v2. The arrays are aligned, and the offset of a partition that was not
-- written is NULL. toast_tuple_target keeps the row of a large bundle from being compressed.
CREATE TABLE IF NOT EXISTS queen.log_writes (
    written_at    TIMESTAMPTZ NOT NULL,
    queue_ids     UUID[] NOT NULL,
    partition_ids UUID[] NOT NULL,
    last_offsets  BIGINT[] NOT NULL,
    -- Completes the key, without which a logical subscriber would scan the table for each deleted row.
    nonce         DOUBLE PRECISION NOT NULL DEFAULT random(),
    PRIMARY KEY (written_at, nonce)
) WITH (
    toast_tuple_target = 8160,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Its value means nothing. PostgreSQL waits for a standby only if a transaction has an id and has
-- written to the write-ahead log. setval causes both, and neither locks a row nor leaves a dead one.
CREATE SEQUENCE IF NOT EXISTS queen.commit_check;

-- Counts the partitions whose offsets a full disk has left behind. Unlike a row, a sequence needs no new space.
CREATE SEQUENCE IF NOT EXISTS queen.offsets_left_behind;
