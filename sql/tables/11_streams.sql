-- Stream processing: registered queries, their keyed state, and the grants of tenants.

CREATE TABLE IF NOT EXISTS queen_streams.queries (
    id           UUID PRIMARY KEY DEFAULT gen_random_uuid(),
    tenant_id    UUID NOT NULL DEFAULT '00000000-0000-0000-0000-000000000001',
    name         TEXT NOT NULL,
    source_queue TEXT NOT NULL,
    sink_queue   TEXT,
    config_hash  TEXT NOT NULL,
    created_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- True while a reset or a deletion has removed only a part of the query's state. Cycles then fail,
    -- and reads return nothing.
    clearing     BOOLEAN NOT NULL DEFAULT FALSE,
    UNIQUE (tenant_id, name)
);

-- partition_id has no foreign key, because deleting a partition must not silently drop state.
-- Instead, cleanup keeps any partition that has state.
CREATE TABLE IF NOT EXISTS queen_streams.state (
    query_id     UUID NOT NULL REFERENCES queen_streams.queries (id) ON DELETE CASCADE,
    partition_id UUID NOT NULL,
    key          TEXT NOT NULL,
    value        JSONB NOT NULL,
    updated_at   TIMESTAMPTZ NOT NULL DEFAULT now(),
    -- The version is at least the id of the transaction that wrote the row, so a row that is deleted
    -- and created again never repeats one.
    version      BIGINT NOT NULL DEFAULT 1,
    -- The size of the row, stored so that it is known without reading the value. It is NULL if no cycle
    -- wrote the row. Read it through streams_row_bytes_v1.
    bytes        INTEGER,
    PRIMARY KEY (query_id, partition_id, key)
);

CREATE INDEX IF NOT EXISTS idx_streams_state_partition ON queen_streams.state (partition_id);

-- A tenant other than the default one needs an enabled row to register a new query. Only operators
-- write this table.
CREATE TABLE IF NOT EXISTS queen_streams.quota (
    tenant_id   UUID PRIMARY KEY,
    enabled     BOOLEAN NOT NULL DEFAULT TRUE,
    max_queries BIGINT,
    created_at  TIMESTAMPTZ NOT NULL DEFAULT now(),
    updated_at  TIMESTAMPTZ NOT NULL DEFAULT now()
);
