-- Shared tables: queues, consumer group subscriptions, statistics, traces and system flags. The
-- message log is defined in procedures/001_log_schema.sql.
--
-- Locks: CREATE ... IF NOT EXISTS does not block readers or writers when the object exists. Adding
-- a missing column takes ACCESS EXCLUSIVE briefly and changes only the catalogue.
-- Re-applying is safe: every statement does nothing when its object exists, and no table is
-- dropped.
--
-- Requires PostgreSQL 15 or newer, because cgm_identity_uk uses NULLS NOT DISTINCT.

-- IF NOT EXISTS would need CREATE on the database even where the schema exists.
DO $$
BEGIN
    IF to_regnamespace('queen') IS NULL THEN
        CREATE SCHEMA queen;
    END IF;
END
$$;

-- Records the applied SQL files. A binary that finds its own checksums here runs no DDL.
-- min_compatible is the oldest generation of binary that may run on this database.
CREATE TABLE IF NOT EXISTS queen.schema_files (
    name           TEXT PRIMARY KEY,
    sha256         TEXT NOT NULL,
    generation     INTEGER NOT NULL,
    min_compatible INTEGER NOT NULL,
    applied_at     TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- One row per queue. Other tables refer to a queue by id; the API refers to it by (tenant_id,
-- name). A queue that a push or a pop creates takes the column defaults.
CREATE TABLE IF NOT EXISTS queen.queues (
    id                          UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    tenant_id                   UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    name                        VARCHAR(255) NOT NULL,
    namespace                   VARCHAR(255),
    task                        VARCHAR(255),
    priority                    INTEGER DEFAULT 0,
    lease_time                  INTEGER DEFAULT 60,
    retry_limit                 INTEGER DEFAULT 10,
    retry_delay                 INTEGER DEFAULT 2000,
    max_queue_size              INTEGER DEFAULT 0,
    ttl                         INTEGER DEFAULT 3600,
    dead_letter_queue           BOOLEAN DEFAULT TRUE,
    dlq_after_max_retries       BOOLEAN DEFAULT TRUE,
    delayed_processing          INTEGER DEFAULT 0,
    window_buffer               INTEGER DEFAULT 0,
    retention_enabled           BOOLEAN DEFAULT FALSE,
    retention_seconds           INTEGER DEFAULT 0,
    completed_retention_seconds INTEGER DEFAULT 0,
    max_wait_time_seconds       INTEGER DEFAULT 0,
    min_pop_wait_time           INTEGER DEFAULT 0,
    encryption_enabled          BOOLEAN DEFAULT FALSE,
    dedup_window_seconds        INTEGER NOT NULL DEFAULT 3600,
    created_at                  TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- The column of a new queue option goes here, not into CREATE TABLE, so that one statement serves
-- new and existing databases. services/internal/schema skips the statement when the column exists:
--   ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS paused BOOLEAN DEFAULT FALSE;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS partition_idle_seconds INTEGER NOT NULL DEFAULT 0;
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS fairness_separator TEXT NOT NULL DEFAULT '';
ALTER TABLE queen.queues ADD COLUMN IF NOT EXISTS fairness_weights JSONB NOT NULL DEFAULT '{}';

-- The room in each page lets a queue's retention be switched on while the disk is full. The update spreads the
-- existing rows, and waits for none: those that it leaves out gain the room of their neighbours.
DO $$
BEGIN
    IF NOT EXISTS (
        SELECT FROM pg_catalog.pg_class AS c CROSS JOIN unnest(c.reloptions) AS o (setting)
        WHERE c.oid = 'queen.queues'::regclass AND starts_with(o.setting, 'fillfactor=')
    ) THEN
        ALTER TABLE queen.queues SET (fillfactor = 70);
        UPDATE queen.queues SET name = name WHERE id IN (SELECT q.id FROM queen.queues AS q FOR NO KEY UPDATE SKIP LOCKED);
    END IF;
END
$$;

CREATE UNIQUE INDEX IF NOT EXISTS queues_tenant_name_uk ON queen.queues (tenant_id, name);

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
    CONSTRAINT cgm_identity_uk UNIQUE NULLS NOT DISTINCT
        (tenant_id, consumer_group, queue_id, partition_name, namespace, task)
);

-- Adds the columns of generation 5 to an older table.
DO $$
BEGIN
    IF 3 > (
        SELECT count(*) FROM pg_catalog.pg_attribute
        WHERE attrelid = 'queen.consumer_groups_metadata'::regclass AND attname IN ('seed_page', 'seed_from', 'moved_at')
    ) THEN
        ALTER TABLE queen.consumer_groups_metadata
            ADD COLUMN IF NOT EXISTS seed_page SMALLINT,
            ADD COLUMN IF NOT EXISTS seed_from TIMESTAMPTZ,
            ADD COLUMN IF NOT EXISTS moved_at TIMESTAMPTZ;
    END IF;
END
$$;

-- Whether the group gets only the newest message of each partition. The first pop decides.
ALTER TABLE queen.consumer_groups_metadata ADD COLUMN IF NOT EXISTS conflation BOOLEAN NOT NULL DEFAULT FALSE;

-- On a subscription by namespace or task: the queues from which the group was deleted. It has no backlog
-- in them unless a pop registers it there again.
ALTER TABLE queen.consumer_groups_metadata ADD COLUMN IF NOT EXISTS deleted_from UUID[] NOT NULL DEFAULT '{}';

-- The cascade from queues looks rows up by queue_id alone.
CREATE INDEX IF NOT EXISTS idx_cgm_queue ON queen.consumer_groups_metadata (queue_id);

-- The empty-scan watermark of a queue and group. The scan for candidate partitions starts at
-- last_empty_scan_at. updated_at is when a scan that ignored leases last found nothing.
CREATE TABLE IF NOT EXISTS queen.consumer_watermarks (
    queue_id           UUID NOT NULL REFERENCES queen.queues (id) ON DELETE CASCADE,
    consumer_group     TEXT NOT NULL,
    last_empty_scan_at TIMESTAMPTZ NOT NULL DEFAULT '1970-01-01T00:00:00Z',
    updated_at         TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (queue_id, consumer_group)
);

-- The results of the statistics refresh: one row per queue, namespace and task, and one for the
-- system. partition_id has no foreign key. Every refresh writes every row, so half of each page is
-- left free to keep the updates HOT.
CREATE TABLE IF NOT EXISTS queen.stats (
    stat_type            TEXT NOT NULL,
    stat_key             TEXT NOT NULL,
    consumer_group       TEXT NOT NULL DEFAULT '__QUEUE_MODE__',
    tenant_id            UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    queue_id             UUID REFERENCES queen.queues (id) ON DELETE CASCADE,
    partition_id         UUID,
    namespace            TEXT,
    task                 TEXT,
    child_count          BIGINT NOT NULL DEFAULT 0,
    total_messages       BIGINT NOT NULL DEFAULT 0,
    pending_messages     BIGINT NOT NULL DEFAULT 0,
    processing_messages  BIGINT NOT NULL DEFAULT 0,
    completed_messages   BIGINT NOT NULL DEFAULT 0,
    dead_letter_messages BIGINT NOT NULL DEFAULT 0,
    segment_count        BIGINT NOT NULL DEFAULT 0,
    retained_bytes       BIGINT NOT NULL DEFAULT 0,
    retained_bytes_at    TIMESTAMPTZ,
    avg_lag_seconds      DOUBLE PRECISION,
    median_lag_seconds   DOUBLE PRECISION,
    min_lag_seconds      DOUBLE PRECISION,
    max_lag_seconds      DOUBLE PRECISION,
    avg_offset_lag       BIGINT,
    median_offset_lag    BIGINT,
    min_offset_lag       BIGINT,
    max_offset_lag       BIGINT,
    oldest_pending_at    TIMESTAMPTZ,
    newest_message_at    TIMESTAMPTZ,
    prev_total           BIGINT NOT NULL DEFAULT 0,
    prev_completed       BIGINT NOT NULL DEFAULT 0,
    prev_at              TIMESTAMPTZ,
    last_computed_at     TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (stat_type, stat_key, consumer_group)
) WITH (fillfactor = 50);

CREATE INDEX IF NOT EXISTS idx_stats_queue ON queen.stats (queue_id);

-- One row per retention step and rule that deleted something. No foreign key on
-- partition_id: the step that deletes a partition writes its own audit row.
CREATE TABLE IF NOT EXISTS queen.retention_history (
    id               BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    partition_id     UUID,
    messages_deleted BIGINT NOT NULL DEFAULT 0,
    retention_type   TEXT NOT NULL,
    executed_at      TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- Traces outlive the segments and partitions that they describe, so they have no foreign keys into
-- the log.
CREATE TABLE IF NOT EXISTS queen.message_traces (
    id             UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    message_id     UUID,
    partition_id   UUID NOT NULL,
    transaction_id TEXT NOT NULL,
    consumer_group TEXT,
    event_type     TEXT NOT NULL DEFAULT 'info',
    data           JSONB NOT NULL DEFAULT '{}',
    worker_id      TEXT,
    created_at     TIMESTAMPTZ NOT NULL DEFAULT now()
);

CREATE INDEX IF NOT EXISTS idx_message_traces_address
    ON queen.message_traces (partition_id, transaction_id, created_at);

CREATE TABLE IF NOT EXISTS queen.message_trace_names (
    trace_id   UUID NOT NULL REFERENCES queen.message_traces (id) ON DELETE CASCADE,
    trace_name TEXT NOT NULL,
    PRIMARY KEY (trace_id, trace_name)
);

CREATE INDEX IF NOT EXISTS idx_message_trace_names_name ON queen.message_trace_names (trace_name);

-- Values that every process reads: maintenance modes, kill switches and the cluster id.
CREATE TABLE IF NOT EXISTS queen.system_state (
    key        TEXT PRIMARY KEY,
    value      JSONB NOT NULL,
    updated_at TIMESTAMPTZ NOT NULL DEFAULT now()
);

-- This grants no access to tables, because every function runs with its caller's privileges.
GRANT USAGE ON SCHEMA queen TO PUBLIC;

-- One row per declared ephemeral queue, with the options as they were sent.
CREATE TABLE IF NOT EXISTS queen.ephemeral_queues (
    tenant_id  UUID NOT NULL,
    queue      TEXT COLLATE "C" NOT NULL,
    options    JSONB NOT NULL DEFAULT '{}',
    updated_at TIMESTAMPTZ NOT NULL DEFAULT now(),
    PRIMARY KEY (tenant_id, queue)
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    vacuum_truncate = off
);

-- The grant and the limits of each tenant for ephemeral queues. NULL means no limit. Only operators
-- write this table.
CREATE TABLE IF NOT EXISTS queen.ephemeral_quota (
    tenant_id        UUID PRIMARY KEY,
    updated_at       TIMESTAMPTZ NOT NULL DEFAULT now(),
    enabled          BOOLEAN NOT NULL DEFAULT TRUE,
    max_bytes        BIGINT,
    max_queues       INTEGER,
    max_msgs_per_sec INTEGER
) WITH (
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 500,
    vacuum_truncate = off
);
