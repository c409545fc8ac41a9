-- The tables of the message log (partitions, segments, the hash sidecar and consumer cursors), and
-- helper functions for reading them.
--
-- Locks: none on an up-to-date database. An upgrade adds each missing column or index in its own
-- transaction, which waits only briefly for its lock. A column takes ACCESS EXCLUSIVE and changes
-- only the catalogue. An index is built under SHARE, which blocks pushes for up to about a second
-- per million partitions. CONCURRENTLY is not used because it waits for every open transaction,
-- including a long pg_dump, and leaves an invalid index when it fails. If that pause is too long,
-- add the columns and build the indexes CONCURRENTLY by hand before the upgrade.
-- Re-applying is safe: existing objects are left alone, and the functions keep their signatures.

-- One row per partition. Its row lock serialises writes to the partition.
-- Every push updates the row, hence the fillfactor and the fixed vacuum threshold. vacuum_truncate
-- is off because truncation takes ACCESS EXCLUSIVE, which would block all pushes and pops, and the
-- table does not shrink anyway.
CREATE TABLE IF NOT EXISTS queen.log_partitions (
    id            UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    queue_id      UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    name          TEXT NOT NULL DEFAULT 'Default',
    last_offset   BIGINT NOT NULL DEFAULT -1,
    log_start     BIGINT NOT NULL DEFAULT 0,
    txns_start    BIGINT NOT NULL DEFAULT 0,
    last_write_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    created_at    TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The age watermarks: created_at of the first segment and of the first sidecar row, or NULL if
    -- there is none.
    oldest_live_at TIMESTAMPTZ,
    oldest_txn_at  TIMESTAMPTZ,
    UNIQUE (queue_id, name)
) WITH (
    fillfactor = 70,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Adds the age watermarks of generation 3 to an older table; log_watermark_walk_step_v1 fills them
-- in later. The catalogue is checked first because ALTER takes ACCESS EXCLUSIVE even when it has
-- nothing to add.
DO $$
BEGIN
    IF 2 > (
        SELECT count(*) FROM pg_catalog.pg_attribute
        WHERE attrelid = 'queen.log_partitions'::regclass AND attname IN ('oldest_live_at', 'oldest_txn_at')
    ) THEN
        ALTER TABLE queen.log_partitions
            ADD COLUMN IF NOT EXISTS oldest_live_at TIMESTAMPTZ,
            ADD COLUMN IF NOT EXISTS oldest_txn_at TIMESTAMPTZ;
    END IF;
END
$$;

-- The first offset that no purge has deleted, or NULL if there was no purge. The sidecar keeps purged
-- messages for the dedup window, but the listing leaves them out.
ALTER TABLE queen.log_partitions ADD COLUMN IF NOT EXISTS purged_below BIGINT;

-- The exact time of the last write (001_log_schema_writes.sql).
ALTER TABLE queen.log_partitions ADD COLUMN IF NOT EXISTS written_at TIMESTAMPTZ;

-- Lets a wildcard pop scan only recently written partitions. last_write_at changes at most once a
-- minute, so that most pushes are HOT updates (001_log_schema_writes.sql).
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

-- The messages. Pops read them by primary key, and there is no other index. A trigger deletes them with
-- their partition (001_log_schema_segments.sql).
CREATE TABLE IF NOT EXISTS queen.log_segments (
    partition_id UUID NOT NULL,
    base_offset  BIGINT NOT NULL,
    end_offset   BIGINT NOT NULL,
    created_at   TIMESTAMPTZ NOT NULL,
    blob         BYTEA NOT NULL,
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
    IF EXISTS (
        SELECT 1 FROM pg_catalog.pg_attribute
        WHERE attrelid = 'queen.log_segments'::regclass AND attname = 'blob' AND attstorage <> 'e'
    ) THEN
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
    PRIMARY KEY (partition_id, base_offset)
);

-- The cursor and lease of one consumer group on one partition. A row has at most one lease, which
-- covers the offsets (committed, batch_end].
CREATE TABLE IF NOT EXISTS queen.log_consumers (
    partition_id      UUID NOT NULL REFERENCES queen.log_partitions (id) ON DELETE CASCADE,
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
    PRIMARY KEY (partition_id, consumer_group)
) WITH (
    fillfactor = 50,
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- Adds retry_counts (generation 6) to an older table. The catalogue is checked first because ALTER
-- takes ACCESS EXCLUSIVE even when it has nothing to add.
DO $$
BEGIN
    IF NOT EXISTS (
        SELECT FROM pg_catalog.pg_attribute
        WHERE attrelid = 'queen.log_consumers'::regclass AND attname = 'retry_counts'
    ) THEN
        ALTER TABLE queen.log_consumers ADD COLUMN IF NOT EXISTS retry_counts JSONB;
    END IF;
END
$$;

-- How far last_write_at may be behind the last write. A longer lag would make more updates HOT,
-- but every search by time reads the partitions of that period.
CREATE OR REPLACE FUNCTION queen.log_write_lag_v1()
RETURNS INTERVAL
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT INTERVAL '1 minute'
$$;

-- Slices a blob at a 16-byte stride into (idx from 0, hash); trailing partial
-- bytes are ignored. A single SELECT, so the planner inlines it.
CREATE OR REPLACE FUNCTION queen.log_unnest_hashes(p BYTEA)
RETURNS TABLE (idx INT, h BYTEA)
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT g, substring(p FROM g * 16 + 1 FOR 16)
    FROM generate_series(0, octet_length(p) / 16 - 1) AS g
$$;

-- Returns the partition with a given name, for use in lateral joins. The body is a single SELECT so
-- that the planner inlines it.
--
-- The range condition and ORDER BY force the unique index. With a plain equality and no statistics,
-- the planner may choose idx_log_partitions_queue_write and scan every partition of the queue. The
-- upper bound stops the scan from comparing the rest of the index page.
CREATE OR REPLACE FUNCTION queen.log_partition_named_v1(p_queue_id UUID, p_name TEXT)
RETURNS SETOF queen.log_partitions
LANGUAGE sql STABLE
AS $$
    SELECT p.* FROM queen.log_partitions AS p
    WHERE p.queue_id = p_queue_id AND p.name BETWEEN p_name AND p_name
    ORDER BY p.name
    LIMIT 1
$$;

-- Formats a timestamp for push and pop responses: UTC, microseconds, trailing Z.
CREATE OR REPLACE FUNCTION queen.iso_us_v1(p_at TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT to_char(p_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')
$$;

-- Formats a timestamp for management responses: UTC, milliseconds, trailing Z.
CREATE OR REPLACE FUNCTION queen.iso_ms_v1(p_at TIMESTAMPTZ)
RETURNS TEXT
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
    SELECT to_char(p_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')
$$;

-- Parses an RFC 3339 or ISO 8601 timestamp, in UTC if it has no zone. It returns NULL for anything
-- else, including forms such as "yesterday" that PostgreSQL would accept. A plus sign that query-string
-- decoding has turned into a space is restored.
CREATE OR REPLACE FUNCTION queen.try_timestamptz(p TEXT)
RETURNS TIMESTAMPTZ
LANGUAGE plpgsql STABLE STRICT
SET TimeZone = 'UTC'
AS $$
BEGIN
    IF p !~ '^\s*\d{4}-\d{2}-\d{2}([Tt ]\d{2}:\d{2}(:\d{2}(\.\d+)?)?\s*([Zz]|[+ -]\d{2}(:?\d{2})?)?)?\s*$' THEN
        RETURN NULL;
    END IF;
    RETURN regexp_replace(btrim(p), '(\d{2}:\d{2}\S*) (\d{2}(:?\d{2})?)$', '\1+\2')::timestamptz;
EXCEPTION WHEN data_exception THEN
    RETURN NULL; -- well formed, but not a valid date
END
$$;
