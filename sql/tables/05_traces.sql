-- Message traces.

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
    created_at     TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The queue of a trace, which still identifies it after cleanup has removed its partition. It is NULL
    -- in traces from before generation 7, and in those of an unknown partition.
    queue_id       UUID,
    -- The name of its partition, for a purge. It is NULL before generation 9.
    partition_name TEXT,
    -- The owner of a trace after its partition has been deleted. NULL means the default tenant.
    tenant_id      UUID,
    -- If it is not NULL, data is an envelope under this key (invariant encryption-in-sql).
    key_id         TEXT
);

CREATE INDEX IF NOT EXISTS idx_message_traces_address
    ON queen.message_traces (partition_id, transaction_id, created_at);
CREATE INDEX IF NOT EXISTS idx_message_traces_queue ON queen.message_traces (queue_id) WHERE queue_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_message_traces_key ON queen.message_traces (key_id) WHERE key_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_message_traces_created_at ON queen.message_traces (created_at);

-- An erasure cannot go by queue, because older generations did not record it.
CREATE INDEX IF NOT EXISTS idx_message_traces_tenant ON queen.message_traces (tenant_id);

CREATE TABLE IF NOT EXISTS queen.message_trace_names (
    trace_id   UUID NOT NULL REFERENCES queen.message_traces (id) ON DELETE CASCADE,
    trace_name TEXT NOT NULL,
    PRIMARY KEY (trace_id, trace_name)
);

CREATE INDEX IF NOT EXISTS idx_message_trace_names_name ON queen.message_trace_names (trace_name);
