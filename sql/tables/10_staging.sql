-- Messages on their way into the log: those of queen.send, of delayed pushes and of schedules.

-- Messages that are ready to be moved. The id gives their order, so its sequence must not be cached
-- per session. A sent row has no foreign key, which keeps its insert cheap and free of locks on the log.
-- A NULL txn stands for the message id.
-- With a key_id, which a schedule or a delayed push sets, the payload is an envelope.
CREATE TABLE IF NOT EXISTS queen.log_staged (
    id               BIGINT GENERATED ALWAYS AS IDENTITY (CACHE 1),
    created_at       TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    shard            SMALLINT NOT NULL,
    tenant_id        UUID NOT NULL,
    message_id       UUID NOT NULL,
    queue            TEXT NOT NULL,
    "partition"      TEXT NOT NULL,
    txn              TEXT,
    payload          TEXT NOT NULL,
    headers          JSONB,
    producer_sub     TEXT,
    key_id           TEXT,
    -- Set for a queen.send with deliver_at, whose sender cannot know whether its id is in the dedup window. If it is a
    -- duplicate when it is due, it becomes a dead letter instead of being dropped.
    report_duplicate BOOLEAN NOT NULL DEFAULT FALSE,
    -- The sender's transaction. The deletion of a queue spares the messages that commit after it.
    sent_in          XID8 NOT NULL DEFAULT pg_current_xact_id(),
    PRIMARY KEY (shard, id)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

CREATE INDEX IF NOT EXISTS idx_log_staged_key ON queen.log_staged (key_id) WHERE key_id IS NOT NULL;

-- This index leads to the rows of each queue, past a backlog of other queues. The hash keeps the entries
-- small. The condition is always true, and keeps queries that name no tenant on the primary key.
CREATE INDEX IF NOT EXISTS idx_log_staged_queue
    ON queen.log_staged (shard, tenant_id, hashtextextended(queue, 0), id) WHERE tenant_id IS NOT NULL;

-- Messages that were sent with a later deliver_at, or pushed with a delay. A sweeper transfers them to log_staged
-- when they are due, so that moving never reads past them. The columns of both tables mean the same.
CREATE TABLE IF NOT EXISTS queen.log_staged_delayed (
    id               BIGINT GENERATED ALWAYS AS IDENTITY (CACHE 1),
    deliver_at       TIMESTAMPTZ NOT NULL,
    created_at       TIMESTAMPTZ NOT NULL DEFAULT clock_timestamp(),
    tenant_id        UUID NOT NULL,
    message_id       UUID NOT NULL,
    queue            TEXT NOT NULL,
    "partition"      TEXT NOT NULL,
    txn              TEXT,
    payload          TEXT NOT NULL,
    headers          JSONB,
    producer_sub     TEXT,
    key_id           TEXT,
    report_duplicate BOOLEAN NOT NULL DEFAULT FALSE,
    sent_in          XID8 NOT NULL DEFAULT pg_current_xact_id(),
    PRIMARY KEY (deliver_at, id)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    autovacuum_vacuum_cost_delay = 0,
    vacuum_truncate = off
);

CREATE INDEX IF NOT EXISTS idx_log_staged_delayed_key ON queen.log_staged_delayed (key_id) WHERE key_id IS NOT NULL;

-- As idx_log_staged_queue.
CREATE INDEX IF NOT EXISTS idx_log_staged_delayed_queue
    ON queen.log_staged_delayed (tenant_id, hashtextextended(queue, 0), deliver_at, id) WHERE tenant_id IS NOT NULL;

-- A delayed push or queen.send finds a waiting message with its id here.
CREATE INDEX IF NOT EXISTS idx_log_staged_delayed_txn ON queen.log_staged_delayed (hashtextextended("partition" || txn, 0)) WHERE txn IS NOT NULL;

-- One row per deleted queue that still has staged or delayed messages (031_staging/discard.sql).
CREATE TABLE IF NOT EXISTS queen.log_staged_deletions (
    tenant_id  UUID NOT NULL,
    queue      TEXT NOT NULL,
    deleted_at TIMESTAMPTZ NOT NULL,
    committed  PG_SNAPSHOT NOT NULL,
    PRIMARY KEY (tenant_id, queue, deleted_at)
);

-- A sweeper locks the row of a shard while it stores that shard's messages.
CREATE TABLE IF NOT EXISTS queen.log_staged_shards (
    shard SMALLINT PRIMARY KEY
);

INSERT INTO queen.log_staged_shards (shard) SELECT generate_series(0, 63) EXCEPT SELECT shard FROM queen.log_staged_shards ON CONFLICT DO NOTHING;
