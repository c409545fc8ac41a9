-- Queues, the defaults of new ones, and the state of the installation.

-- One row per queue. Other tables refer to a queue by id; the API refers to it by (tenant_id,
-- name). A queue that a push or a pop creates takes the column defaults. The room in each page lets
-- retention be switched on while the disk is full.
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
    created_at                  TIMESTAMPTZ NOT NULL DEFAULT now(),
    partition_idle_seconds      INTEGER NOT NULL DEFAULT 0,
    fairness_separator          TEXT NOT NULL DEFAULT '',
    fairness_weights            JSONB NOT NULL DEFAULT '{}',
    -- The tenant that a deleted queue had, whose erasure must also remove it.
    former_tenant_id            UUID,
    -- Only migrations/009/procedures.sql reads these two flags of generations 6 to 8.
    retry_delay_active          BOOLEAN NOT NULL DEFAULT FALSE,
    max_size_active             BOOLEAN NOT NULL DEFAULT FALSE,
    retry_backoff               DOUBLE PRECISION NOT NULL DEFAULT 2,
    retry_max_delay             INTEGER NOT NULL DEFAULT 300000,
    max_deliveries              INTEGER NOT NULL DEFAULT 0,
    on_exhausted                TEXT NOT NULL DEFAULT 'dlq',
    -- TRUE while the queue may have rows in log_pauses. It spares the claims of other queues the lookups.
    has_pauses                  BOOLEAN NOT NULL DEFAULT FALSE,
    -- Whether a broker of generation 6 to 8 had a key when it configured encryptionEnabled. Only the check before an upgrade reads it.
    encryption_active           BOOLEAN NOT NULL DEFAULT FALSE,
    -- TRUE while the queue has a row in sqs_queues. It spares the pushes of other queues the lookup.
    has_sqs                     BOOLEAN NOT NULL DEFAULT FALSE,
    -- TRUE while the queue may have rows in log_limits. It spares the claims of other queues the lookups.
    has_limits                  BOOLEAN NOT NULL DEFAULT FALSE
) WITH (fillfactor = 70);

CREATE UNIQUE INDEX IF NOT EXISTS queues_tenant_name_uk ON queen.queues (tenant_id, name);
CREATE INDEX IF NOT EXISTS idx_queues_encrypting ON queen.queues (id) WHERE encryption_enabled;
CREATE INDEX IF NOT EXISTS idx_queues_partition_idle ON queen.queues (id) WHERE partition_idle_seconds > 0;
CREATE INDEX IF NOT EXISTS idx_queues_max_size ON queen.queues (id) WHERE max_queue_size > 0;

-- A tenant's defaults for new queues. Those of the installation are the row queue_defaults of system_state, an object with the same two members.
CREATE TABLE IF NOT EXISTS queen.queue_defaults (
    tenant_id UUID PRIMARY KEY,
    options   JSONB NOT NULL, -- as they were given
    columns   JSONB NOT NULL  -- what they mean for a row of queues
);

-- The names of deleted queues that encrypted although the defaults do not. A producer or a polling worker creates such a
-- queue again, and it must then encrypt too. Only queue_end_encryption_v1 and the tenant's erasure remove a name.
CREATE TABLE IF NOT EXISTS queen.encrypting_names (
    tenant_id UUID NOT NULL,
    queue     TEXT NOT NULL,
    PRIMARY KEY (tenant_id, queue)
);

-- Values that every process reads: maintenance modes, kill switches and the cluster id.
CREATE TABLE IF NOT EXISTS queen.system_state (
    key        TEXT PRIMARY KEY,
    value      JSONB NOT NULL,
    updated_at TIMESTAMPTZ NOT NULL DEFAULT now()
);
