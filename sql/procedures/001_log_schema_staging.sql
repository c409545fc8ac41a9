-- The tables of messages on their way into the log: those that queen.send has staged, and schedules.
--
-- Locks: none on existing tables.
-- Re-applying is safe: IF NOT EXISTS only.

-- Returns the shard of a partition. All rows of a partition have the same one.
CREATE OR REPLACE FUNCTION queen.log_staged_shard_v1(p_queue TEXT, p_partition TEXT)
RETURNS SMALLINT
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
    SELECT (hashtextextended(p_partition COLLATE "C", hashtextextended(p_queue COLLATE "C", 0)) & 63)::SMALLINT
$$;

-- Messages that are ready to be moved. The id gives their order, so its sequence must not be cached
-- per session. A sent row enters a single index and has no foreign key, which keeps its insert cheap and
-- free of locks on the log. A NULL txn stands for the message id.
-- With a key_id, which only a schedule sets, the payload is an envelope.
CREATE TABLE IF NOT EXISTS queen.log_staged (
    id           BIGINT GENERATED ALWAYS AS IDENTITY (CACHE 1),
    created_at   TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    shard        SMALLINT NOT NULL,
    tenant_id    UUID NOT NULL,
    message_id   UUID NOT NULL,
    queue        TEXT NOT NULL,
    "partition"  TEXT NOT NULL,
    txn          TEXT,
    payload      TEXT NOT NULL,
    headers      JSONB,
    producer_sub TEXT,
    key_id       TEXT,
    PRIMARY KEY (shard, id)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

CREATE INDEX IF NOT EXISTS idx_log_staged_key ON queen.log_staged (key_id) WHERE key_id IS NOT NULL;

-- Messages that were sent with a later deliver_at. A sweeper transfers them to log_staged when they
-- are due, so that moving never reads past them.
CREATE TABLE IF NOT EXISTS queen.log_staged_delayed (
    id          BIGINT GENERATED ALWAYS AS IDENTITY (CACHE 1),
    deliver_at  TIMESTAMPTZ NOT NULL,
    created_at  TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    tenant_id   UUID NOT NULL,
    message_id  UUID NOT NULL,
    queue       TEXT NOT NULL,
    "partition" TEXT NOT NULL,
    txn         TEXT,
    payload     TEXT NOT NULL,
    headers     JSONB,
    PRIMARY KEY (deliver_at, id)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

-- A sweeper locks the row of a shard while it stores that shard's messages.
CREATE TABLE IF NOT EXISTS queen.log_staged_shards (
    shard SMALLINT PRIMARY KEY
);

INSERT INTO queen.log_staged_shards (shard) SELECT generate_series(0, 63) ON CONFLICT DO NOTHING;
