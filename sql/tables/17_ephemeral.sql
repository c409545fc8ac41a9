-- The declarations and quotas of ephemeral queues.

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
