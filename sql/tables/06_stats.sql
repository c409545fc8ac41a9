-- Statistics, the backlog over time, and the history of retention.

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
CREATE INDEX IF NOT EXISTS idx_stats_tenant ON queen.stats (tenant_id) WHERE stat_type IN ('namespace', 'task');

-- The statistics of each tenant. One without queues has no row.
CREATE TABLE IF NOT EXISTS queen.tenant_stats (
    tenant_id         UUID PRIMARY KEY,
    queues            BIGINT NOT NULL,
    partitions        BIGINT NOT NULL,
    pending_messages  BIGINT NOT NULL,
    dead_letters      BIGINT NOT NULL,
    retained_bytes    BIGINT NOT NULL,
    pushed_per_second NUMERIC NOT NULL,
    popped_per_second NUMERIC NOT NULL
) WITH (fillfactor = 50);

-- One row per statistics refresh that has recorded the pending messages in backlog_counts.
CREATE TABLE IF NOT EXISTS queen.backlog_samples (
    sampled_at TIMESTAMPTZ PRIMARY KEY,
    keep_until TIMESTAMPTZ NOT NULL
);

-- A count of 0 has no row. The queue_id of a tenant's total is the nil UUID.
CREATE TABLE IF NOT EXISTS queen.backlog_counts (
    sampled_at TIMESTAMPTZ NOT NULL REFERENCES queen.backlog_samples (sampled_at) ON DELETE CASCADE,
    tenant_id  UUID NOT NULL,
    queue_id   UUID NOT NULL,
    pending    BIGINT NOT NULL,
    PRIMARY KEY (sampled_at, tenant_id, queue_id)
);

-- One row per retention step and rule that deleted something. No foreign key on
-- partition_id: the step that deletes a partition writes its own audit row.
CREATE TABLE IF NOT EXISTS queen.retention_history (
    id               BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    partition_id     UUID,
    messages_deleted BIGINT NOT NULL DEFAULT 0,
    retention_type   TEXT NOT NULL,
    executed_at      TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The owner of a history row after its partition has been deleted. NULL means the default tenant.
    tenant_id        UUID,
    -- The row of a shared step, or of a cleanup by partitionIdleSeconds, names only its queue, and counts its partitions.
    -- queue_id is NULL in other partition events and in rows from before generation 7.
    queue_id         UUID,
    partitions       INT NOT NULL DEFAULT 1
);

CREATE INDEX IF NOT EXISTS idx_retention_history_partition ON queen.retention_history (partition_id);
CREATE INDEX IF NOT EXISTS idx_retention_history_queue ON queen.retention_history (queue_id) WHERE queue_id IS NOT NULL;

-- Used by the retention analytics and by the purge of old history.
CREATE INDEX IF NOT EXISTS idx_retention_history_executed_at ON queen.retention_history (executed_at DESC);

CREATE INDEX IF NOT EXISTS idx_retention_history_tenant ON queen.retention_history (tenant_id);
